//! The commands that need data version 19. They are proposed only once the journal is active.

use crate::{DocumentsError, Outcome, service, store, versions};
use holdfast_tables::{ApplyError, Change, Schema, TableService, params};
use serde::{Deserialize, Serialize};

/// A command for authors, automatic versions, the change feed or tokens.
#[derive(Serialize, Deserialize)]
pub enum ExtendedCommand {
    /// Appends a user's update.
    Edit {
        /// The document.
        name: String,
        /// The Yjs update.
        update: Vec<u8>,
        /// Its author.
        user: String,
    },
    /// Saves a version unless the document is unchanged since its last one, and deletes the oldest automatic versions beyond a limit.
    KeepAutomatic {
        /// The document.
        name: String,
        /// The number of automatic versions to retain.
        max_versions: u32,
    },
    /// Moves a consumer's cursor in the change feed forward.
    Advance {
        /// The consumer's name.
        consumer: String,
        /// The number of the last update that it has processed.
        number: i64,
    },
    /// Sets the key that signs tokens, unless there is one.
    CreateSecret([u8; 32]),
}

/// The table service for [`ExtendedCommand`].
pub struct Extended;

impl TableService for Extended {
    type Command = ExtendedCommand;
    type Outcome = Outcome;
    type Rejection = DocumentsError;

    const SINCE: u32 = holdfast_tables::merge::SINCE;
    const SCHEMA: Schema = Schema {
        name: "documents-extended",
        migrations: &[],
    };

    fn apply(
        &self,
        change: &mut Change<'_>,
        command: ExtendedCommand,
    ) -> Result<Outcome, ApplyError<DocumentsError>> {
        match command {
            ExtendedCommand::Edit { name, update, user } => {
                let tombstone = store::tombstone(**change, &name)?;
                service::append(change, &name, &[update], &tombstone)?;
                service::note_author(change, &name, &user)?;
            }
            ExtendedCommand::KeepAutomatic { name, max_versions } => {
                versions::save_automatic_version(change, &name, max_versions)?
            }
            ExtendedCommand::Advance { consumer, number } => {
                let sql = "INSERT INTO document_cursors (consumer, number) VALUES (?1, ?2)
                           ON CONFLICT (consumer) DO UPDATE SET number = max(number, ?2)";
                change.execute(sql, params![consumer, number])?;
            }
            ExtendedCommand::CreateSecret(secret) => {
                change.execute(
                    "INSERT OR IGNORE INTO document_secret (id, secret) VALUES (1, ?1)",
                    [&secret[..]],
                )?;
            }
        }
        Ok(Outcome)
    }
}
