//! The commands that need data version 29: generations of documents, epochs of the change feed, and revoked tokens.
//!
//! A name has one *generation* of its document after another, and each delete ends one. A generation is identified by the
//! update number of the delete before it, or 0. Every edit names the generation that it was made in, and is applied only to
//! that one.

use crate::{DocumentsError, Outcome, command::check_name, service, store};
use holdfast_tables::{
    ApplyError, Change, Migration, Reader, Schema, SqlError, TableService, params,
};
use serde::{Deserialize, Serialize};

/// The time for which a revocation is kept, in nanoseconds: twice the maximum lifetime of a token.
const REVOCATION_NANOS: i64 = 2 * 86_400_000_000_000;

/// A command for generations, the change feed or revocations.
#[derive(Serialize, Deserialize)]
pub enum LifecycleCommand {
    /// Makes all later merges of journals go by generation.
    EnableGenerations,
    /// Appends an update, unless its generation has ended.
    Edit {
        /// The document.
        name: String,
        /// The generation that was edited.
        generation: i64,
        /// The Yjs update.
        update: Vec<u8>,
        /// Its author, if known.
        user: Option<String>,
    },
    /// Invalidates all positions of the change feed.
    RestartFeed,
    /// Revokes the tokens that have been issued for a document, to one user or to all.
    RevokeTokens {
        /// The document.
        name: String,
        /// The user, or `None` for all.
        user: Option<String>,
    },
}

/// The table service for [`LifecycleCommand`].
pub struct Lifecycle;

impl TableService for Lifecycle {
    type Command = LifecycleCommand;
    type Outcome = Outcome;
    type Rejection = DocumentsError;

    const SINCE: u32 = 29;
    const SCHEMA: Schema = Schema {
        name: "documents-lifecycle",
        migrations: &[Migration {
            number: 1,
            name: "generations",
            sql: include_str!("schema/004-generations.sql"),
        }],
    };

    fn apply(
        &self,
        change: &mut Change<'_>,
        command: LifecycleCommand,
    ) -> Result<Outcome, ApplyError<DocumentsError>> {
        match command {
            LifecycleCommand::EnableGenerations => {
                change.execute("INSERT OR IGNORE INTO document_generations VALUES (1)", [])?;
            }
            LifecycleCommand::Edit {
                name,
                generation,
                update,
                user,
            } => {
                if !store::tombstone(**change, &name)?.is_current(generation) {
                    return Err(ApplyError::Rejected(DocumentsError::Deleted));
                }
                service::append(change, &name, &[update], &store::Tombstone::default())?;
                if let Some(user) = user {
                    service::note_author(change, &name, &user)?;
                }
            }
            LifecycleCommand::RestartFeed => restart_feed(change)?,
            LifecycleCommand::RevokeTokens { name, user } => {
                check_name(&name).map_err(ApplyError::Rejected)?;
                revoke_tokens(change, &name, &user.unwrap_or_default())?;
                change.concerns(name);
            }
        }
        Ok(Outcome)
    }

    fn restored(&self, change: &mut Change<'_>) -> Result<(), SqlError> {
        restart_feed(change)
    }
}

/// Returns the epoch of the change feed, which is 0 until the first restore or recovery.
pub fn feed_epoch(reader: Reader<'_>) -> Result<u64, SqlError> {
    let sql = "SELECT coalesce(max(epoch), 0) FROM document_feed";
    reader.one(sql, [], |row| row.get(0).map(i64::cast_unsigned))
}

fn restart_feed(change: &Change<'_>) -> Result<(), SqlError> {
    // The time distinguishes this epoch from those that were lost with the rest of the history.
    let sql = "INSERT INTO document_feed (id, epoch) VALUES (1, max(1, ?1))
               ON CONFLICT (id) DO UPDATE SET epoch = max(epoch + 1, ?1)";
    let now = change.time().as_nanos().cast_signed();
    change.execute(sql, [now]).map(drop)
}

/// Returns the number of the latest revocation, or 0. A token records it when it is issued.
pub fn last_revocation(reader: Reader<'_>) -> Result<i64, SqlError> {
    let sql = "SELECT coalesce(max(number), 0) FROM document_revocations";
    reader.one(sql, [], |row| row.get(0))
}

/// Returns whether a user's tokens for a document were revoked after revocation `known`.
pub fn is_revoked(
    reader: Reader<'_>,
    name: &str,
    user: &str,
    known: i64,
) -> Result<bool, SqlError> {
    let sql = "SELECT count(*) > 0 FROM document_revocations WHERE name = ?1 AND user IN (?2, '') AND number > ?3";
    reader.one(sql, params![name, user, known], |row| row.get(0))
}

fn revoke_tokens(change: &Change<'_>, name: &str, user: &str) -> Result<(), SqlError> {
    let now = change.time().as_nanos().cast_signed();
    let number = now.max(last_revocation(**change)? + 1);
    change.execute(
        "INSERT OR REPLACE INTO document_revocations (name, user, number) VALUES (?1, ?2, ?3)",
        params![name, user, number],
    )?;
    let sql = "DELETE FROM document_revocations WHERE number < ?1";
    change.execute(sql, [now - REVOCATION_NANOS]).map(drop)
}
