//! The commands and their effect on the tables. A command carries precomputed rules, so that all versions apply it
//! identically.

use crate::record::{Allocation, Record, unknown, unstarted};
use holdfast_experiment::{Design, SLOTS};
use holdfast_planted::planted;
use holdfast_tables::{
    ApplyError, Change, Migration, Reader, Schema, SqlError, TableService, params,
    rejection::{Class, Rejection},
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The maximum number of concurrently running experiments.
const MAX_RUNNING: usize = 200;

/// A rule that an experiment lays over a flag's own rules.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FlagRule {
    /// The flag.
    pub flag: String,
    /// The variants that the flag must have.
    pub variants: Vec<String>,
    /// The condition under which the rule applies, as JSON.
    pub condition: String,
    /// The rule, as JSON.
    pub choice: String,
}

/// A change to an experiment's flags.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FlagChange {
    /// The flag set.
    pub set: String,
    /// The experiment.
    pub holder: String,
    /// The author, for the set's history.
    pub author: String,
    /// The note, for the set's history.
    pub note: String,
    /// Whether the change may modify a protected set.
    pub is_approved: bool,
    /// The rules.
    pub rules: Vec<FlagRule>,
}

/// The interface to the flag tables. Errors are message strings.
pub trait FlagTables: Send + Sync + 'static {
    /// Installs the rules and locks them against changes. Each evaluation is reported to
    /// `ExperimentsHandle::witness` with `terms`.
    fn hold(
        &self,
        change: &mut Change<'_>,
        flags: &FlagChange,
        terms: &str,
    ) -> Result<(), ApplyError<String>>;
    /// Removes the experiment's rules, and installs these rules without locking them.
    fn release(
        &self,
        change: &mut Change<'_>,
        flags: &FlagChange,
    ) -> Result<(), ApplyError<String>>;
    /// Returns whether a flag in a set is disabled.
    fn is_off(&self, tables: Reader<'_>, set: &str, flag: &str) -> Result<bool, SqlError>;

    /// Replaces the rules that the experiment holds. `phase` names the old ones.
    fn replace(
        &self,
        _change: &mut Change<'_>,
        _flags: &FlagChange,
        _terms: &str,
        _phase: &str,
    ) -> Result<(), ApplyError<String>> {
        Err(ApplyError::Rejected(
            "these flags do not support ramps".to_owned(),
        ))
    }

    /// Returns the state of a flag that determines which units an experiment may enrol, as the JSON of the flags'
    /// `Eligibility`, or `true` if the flag excludes none.
    fn eligibility(&self, _tables: Reader<'_>, _set: &str, _flag: &str) -> Result<Value, SqlError> {
        Ok(true.into())
    }

    /// Returns the times since `since` at which a flag was disabled, each with the time at which it was enabled again.
    /// Times are microseconds since 1970.
    fn pauses(
        &self,
        _tables: Reader<'_>,
        _set: &str,
        _flag: &str,
        _since: i64,
    ) -> Result<Vec<(i64, Option<i64>)>, SqlError> {
        Ok(Vec::new())
    }
}

/// The table of experiments, and the commands that change it.
#[derive(Clone, Copy)]
pub struct Experiments {
    /// The flags.
    pub flags: &'static dyn FlagTables,
}

/// A change to one experiment.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command {
    /// The experiment ID.
    pub id: String,
    /// The change.
    pub order: Order,
}

/// A change to an experiment.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Order {
    /// Saves the plan.
    Put {
        /// The plan, as JSON.
        plan: String,
        /// The actor who saves it.
        author: String,
    },
    /// Deletes the experiment.
    Delete,
    /// Starts the experiment, if its plan is unchanged.
    Start {
        /// The plan that the handler has read.
        plan: String,
        /// The slots to reserve.
        allocation: Allocation,
        /// The change to its flags.
        flags: Option<FlagChange>,
    },
    /// Stops the experiment. One that is already stopped changes only if a user ships a variant.
    Stop {
        /// The reason for stopping.
        reason: String,
        /// The variant that all users receive.
        shipped: Option<String>,
        /// Whether the node stops it, and not a user.
        is_automatic: bool,
        /// The change to its flags.
        flags: Option<FlagChange>,
    },
}

/// The reason why a command is rejected.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ExperimentsError {
    /// The experiment does not exist. Holds the message.
    NotFound(String),
    /// The command conflicts with the current state. Holds the message.
    Conflict(String),
}

impl Rejection for ExperimentsError {
    fn classify(self) -> (Class, String) {
        match self {
            ExperimentsError::NotFound(message) => (Class::NotFound, message),
            ExperimentsError::Conflict(message) => (Class::Conflict, message),
        }
    }
}

pub(crate) fn conflict(words: String) -> ApplyError<ExperimentsError> {
    ApplyError::Rejected(ExperimentsError::Conflict(words))
}

pub(crate) fn of_flags(fault: ApplyError<String>) -> ApplyError<ExperimentsError> {
    match fault {
        ApplyError::Rejected(words) => conflict(words),
        ApplyError::Sql(error) => ApplyError::Sql(error),
    }
}

impl FlagChange {
    /// Returns a change without rules, if the design has flags.
    pub fn of(design: &Design, author: &str, action: &str) -> Option<FlagChange> {
        design.has_flags().then(|| FlagChange {
            set: design.set().to_owned(),
            holder: design.plan.id.clone(),
            author: author.to_owned(),
            note: format!("experiment {} {action}", design.plan.id),
            is_approved: true,
            rules: Vec::new(),
        })
    }
}

pub(crate) fn now(change: &Change<'_>) -> i64 {
    (change.time().as_nanos() / 1_000).cast_signed()
}

impl Experiments {
    fn start(
        &self,
        change: &mut Change<'_>,
        record: &Record,
        allocation: &Allocation,
        flags: Option<&FlagChange>,
    ) -> Result<(), ApplyError<ExperimentsError>> {
        let running = Record::running(**change)?;
        if running.len() >= MAX_RUNNING {
            return Err(conflict(format!(
                "the limit of {MAX_RUNNING} running experiments is reached: stop one first"
            )));
        }
        if let Some(words) = running.iter().find_map(|other| allocation.clash(other)) {
            return Err(conflict(words));
        }
        if running
            .iter()
            .any(|other| allocation.overlaps(&other.allocation))
            && !planted!("slots-overlap")
        {
            let others = running
                .iter()
                .filter(|other| other.allocation.layer == allocation.layer);
            let shares: Vec<String> = others
                .map(|other| {
                    format!(
                        "`{}` has {} %",
                        other.id,
                        f64::from(other.allocation.slots * 100) / f64::from(SLOTS)
                    )
                })
                .collect();
            let layer = allocation.layer.as_deref().unwrap_or_default();
            return Err(conflict(format!(
                "layer `{layer}` has no contiguous free range large enough for this `traffic`: {}",
                shares.join(", ")
            )));
        }
        if let Some(flags) = flags {
            // Truncate to a whole second, because many clients send timestamps without a fraction.
            let terms = format!(
                "{} {} {}",
                now(change) / 1_000_000 * 1_000_000,
                allocation.first_slot,
                record.plan
            );
            self.flags.hold(change, flags, &terms).map_err(of_flags)?;
        }
        let (holdout, share) = allocation.holdout.clone().unzip();
        change.execute(
            "UPDATE experiments SET started_at = ?2, layer = ?3, first_slot = ?4, slots = ?5, drawn_by = ?6, holdout = ?7, holdout_share = ?8
             WHERE id = ?1",
            params![record.id, now(change) / 1_000_000 * 1_000_000, allocation.layer, allocation.first_slot, allocation.slots, allocation.drawn_by, holdout, share],
        )?;
        Ok(())
    }
}

impl TableService for Experiments {
    type Command = Command;
    /// The experiment after the command, or before its deletion.
    type Outcome = Record;
    type Rejection = ExperimentsError;

    const SINCE: u32 = 11;
    const SCHEMA: Schema = Schema {
        name: "experiments",
        migrations: &[Migration {
            number: 1,
            name: "experiments",
            sql: include_str!("schema/001-experiments.sql"),
        }],
    };

    fn apply(
        &self,
        change: &mut Change<'_>,
        Command { id, order }: Command,
    ) -> Result<Record, ApplyError<ExperimentsError>> {
        let found = Record::find(**change, &id)?;
        let is_started = found
            .as_ref()
            .is_some_and(|record| record.started.is_some());
        match (order, &found) {
            (Order::Put { plan, .. }, Some(record)) if record.plan == plan => {}
            (Order::Put { .. } | Order::Delete, _) if is_started => {
                return Err(conflict(format!(
                    "experiment `{id}` has been started, so its plan cannot be changed or deleted: use a different \
                     `id` for a new plan"
                )));
            }
            (Order::Put { plan, author }, _) => {
                change.execute(
                    "INSERT OR REPLACE INTO experiments (id, plan, author) VALUES (?1, ?2, ?3)",
                    params![id, plan, author],
                )?;
            }
            (_, None) => {
                return Err(ApplyError::Rejected(ExperimentsError::NotFound(unknown(
                    &id,
                ))));
            }
            (Order::Delete, _) => {
                change.execute("DELETE FROM experiments WHERE id = ?1", params![id])?;
            }
            (Order::Start { .. }, Some(record)) if record.stopped.is_some() => {
                return Err(conflict(format!(
                    "experiment `{id}` has ended: to run it again, use a different `id` in its plan"
                )));
            }
            (Order::Start { .. }, _) if is_started => {}
            (Order::Start { plan, .. }, Some(record)) if record.plan != plan => {
                return Err(conflict(format!(
                    "the plan of `{id}` was modified concurrently: review it and start the experiment again"
                )));
            }
            (
                Order::Start {
                    allocation, flags, ..
                },
                Some(record),
            ) => self.start(change, record, &allocation, flags.as_ref())?,
            (Order::Stop { .. }, _) if !is_started => return Err(conflict(unstarted(&id))),
            (
                Order::Stop {
                    shipped,
                    is_automatic,
                    ..
                },
                Some(record),
            ) if record.stopped.is_some()
                && (is_automatic || shipped.is_none() || shipped == record.shipped) => {}
            (
                Order::Stop {
                    reason,
                    shipped,
                    flags,
                    ..
                },
                _,
            ) => {
                flags
                    .iter()
                    .try_for_each(|flags| self.flags.release(change, flags))
                    .map_err(of_flags)?;
                change.execute(
                    "UPDATE experiments SET stopped_at = coalesce(stopped_at, ?2), reason = coalesce(reason, ?3), shipped = ?4 WHERE id = ?1",
                    params![id, now(change), reason, shipped],
                )?;
            }
        }
        change.concerns(format!("experiment {id}"));
        Ok(Record::find(**change, &id)?
            .or(found)
            .expect("it is there, or was"))
    }
}
