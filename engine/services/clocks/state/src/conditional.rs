//! Writes and deletes whose preconditions are evaluated in the log, so that only one of several concurrent writers succeeds.

use crate::{Clocks, ClocksError, Command, Outcome, Values, rules::values_with_tombstones};
use holdfast_causality::Clock;
use holdfast_tables::{ApplyError, Change, Schema, TableService};
use serde::{Deserialize, Serialize};

const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// A condition on the current values of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Precondition {
    /// The key has a value.
    Exists,
    /// The key has no value.
    Absent,
    /// The key has a single value, with one of these [tags](tag).
    OneOf(Vec<u64>),
    /// The opposite of `OneOf`.
    NoneOf(Vec<u64>),
    /// No value was written after this second since the epoch.
    UnmodifiedSince(u64),
    /// The key has a value, and exactly this context.
    Context(Clock<u64>),
}

/// Returns the number that identifies a value in entity tags. Actors are random, so those of different dots do not collide.
pub fn tag((actor, number): (u64, u64)) -> u64 {
    actor ^ number
}

impl Precondition {
    /// Returns whether a key with these values satisfies the precondition.
    pub fn holds(&self, current: &Values) -> bool {
        let values = current.values();
        let is_one_of =
            |numbers: &[u64]| matches!(values, [(dot, _)] if numbers.contains(&tag(*dot)));
        match self {
            Precondition::Exists => !values.is_empty(),
            Precondition::Absent => values.is_empty(),
            Precondition::OneOf(numbers) => is_one_of(numbers),
            Precondition::NoneOf(numbers) => !is_one_of(numbers),
            Precondition::UnmodifiedSince(second) => values
                .iter()
                .all(|(_, value)| value.written_at / NANOS_PER_SECOND <= *second),
            Precondition::Context(context) => !values.is_empty() && current.context() == *context,
        }
    }
}

/// A command that is applied only if all preconditions hold for `key`.
#[derive(Debug, Serialize, Deserialize)]
pub struct ConditionalCommand {
    /// The key that is checked.
    pub key: String,
    /// The conditions on its values.
    pub preconditions: Vec<Precondition>,
    /// The command to apply.
    pub command: Command,
}

/// The reason a [`ConditionalCommand`] was not applied.
#[derive(Debug, Serialize, Deserialize)]
pub enum ConditionalError {
    /// This precondition does not hold.
    Failed(Precondition),
    /// The command itself was rejected.
    Command(ClocksError),
}

/// Applies conditional commands to the tables of [`Clocks`]. This is a separate service because it needs a newer data
/// version.
pub struct Conditional(pub Clocks);

impl TableService for Conditional {
    type Command = ConditionalCommand;
    type Outcome = Outcome;
    type Rejection = ConditionalError;

    const SINCE: u32 = 17;
    const SCHEMA: Schema = Schema {
        name: "clocks-conditional",
        migrations: &[],
    };

    fn apply(
        &self,
        change: &mut Change<'_>,
        conditional: ConditionalCommand,
    ) -> Result<Outcome, ApplyError<ConditionalError>> {
        let current = values_with_tombstones(change, &conditional.key)?;
        let mut preconditions = conditional.preconditions.into_iter();
        if let Some(failed) = preconditions.find(|precondition| !precondition.holds(&current)) {
            return Err(ApplyError::Rejected(ConditionalError::Failed(failed)));
        }

        let applied = self.0.apply(change, conditional.command);
        applied.map_err(|fault| match fault {
            ApplyError::Rejected(error) => ApplyError::Rejected(ConditionalError::Command(error)),
            ApplyError::Sql(error) => ApplyError::Sql(error),
        })
    }
}
