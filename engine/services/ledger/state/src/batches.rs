//! Applies many journal commands in one log entry.

use crate::{Command, Journal, JournalError};
use holdfast_tables::{ApplyError, Change, Schema, TableService};

/// The result of one command: see [`Journal`]'s outcome and rejection.
pub type Outcome = Result<Option<u32>, JournalError>;

/// The table service for batches of journal commands. Each command succeeds or is rejected on its own.
pub struct Batches;

impl TableService for Batches {
    type Command = Vec<Command>;
    type Outcome = Vec<Outcome>;
    type Rejection = JournalError;

    const SINCE: u32 = 20;
    const SCHEMA: Schema = Schema {
        name: "journal-batches",
        migrations: &[],
    };

    fn apply(
        &self,
        change: &mut Change<'_>,
        commands: Vec<Command>,
    ) -> Result<Vec<Outcome>, ApplyError<JournalError>> {
        let mut outcomes = Vec::with_capacity(commands.len());
        for command in commands {
            // A journal command writes nothing before it is rejected, so it needs no savepoint of its own.
            outcomes.push(match Journal.apply(change, command) {
                Ok(closed) => Ok(closed),
                Err(ApplyError::Rejected(rejection)) => Err(rejection),
                Err(error @ ApplyError::Sql(_)) => return Err(error),
            });
        }

        if outcomes.len() > 1 {
            change.concerns(format!("{} journal records", outcomes.len()));
        }
        Ok(outcomes)
    }
}
