//! The bank book with its participants, as a table service.

use holdfast_bank_state::{
    SINCE, apply,
    command::{Command, Imported},
    participant::Participant,
};
use holdfast_tables::{
    Change, Schema, TableService,
    rejection::{Applied, CommandError},
};
use std::sync::Arc;

/// The bank book, as a table service.
#[derive(Clone)]
pub struct Bank {
    pub(crate) participants: Arc<[Box<dyn Participant>]>,
}

impl Bank {
    /// Creates the service. Each line is offered to the participants in this order, until one claims it.
    pub fn new(participants: Vec<Box<dyn Participant>>) -> Bank {
        Bank {
            participants: participants.into(),
        }
    }
}

impl TableService for Bank {
    type Command = Command;
    type Outcome = Vec<Imported>;
    type Rejection = CommandError;

    const SCHEMA: Schema = apply::SCHEMA;
    const SINCE: u32 = SINCE;

    fn apply(&self, change: &mut Change<'_>, command: Command) -> Applied<Vec<Imported>> {
        apply::apply(change, &self.participants, command)
    }
}
