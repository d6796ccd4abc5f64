//! The bank book with its participants, as a table service.

use crate::{Command, Imported, Mutant, SINCE, apply, participant::Participant};
use holdfast_tables::{
    Change, Schema, Service,
    rejection::{Applied, CommandError},
};
use std::sync::Arc;

/// The bank book, as a table service.
#[derive(Clone)]
pub struct Bank {
    pub(crate) participants: Arc<[Box<dyn Participant>]>,
    mutant: Option<Mutant>,
}

impl Bank {
    /// Creates the service. Each line is offered to the participants in this order, until one claims it.
    pub fn new(participants: Vec<Box<dyn Participant>>, mutant: Option<Mutant>) -> Bank {
        Bank {
            participants: participants.into(),
            mutant,
        }
    }
}

impl Service for Bank {
    type Command = Command;
    type Outcome = Vec<Imported>;
    type Refusal = CommandError;

    const SCHEMA: Schema = apply::SCHEMA;
    const SINCE: u32 = SINCE;

    fn apply(&self, change: &mut Change<'_>, command: Command) -> Applied<Vec<Imported>> {
        apply::apply(change, &self.participants, command, self.mutant)
    }
}
