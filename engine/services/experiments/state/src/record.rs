//! The stored form and the API form of an experiment.

use holdfast_events::format_time;
use holdfast_experiment::{Design, Plan, SLOTS, Sizing};
use holdfast_planted::planted;
use holdfast_tables::{
    Reader, Row, SqlError, params,
    rejection::{Class, Rejection},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The state of an experiment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ExperimentState")]
pub enum State {
    /// The experiment has not started, and its plan can still change.
    Draft,
    /// The experiment's flags are assigning variants.
    Running,
    /// The experiment has ended. Later exposures and events do not count.
    Stopped,
}

/// An experiment.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Experiment {
    /// The experiment ID.
    pub id: String,
    /// The experiment's state.
    pub state: State,
    /// The API key that saved the plan.
    pub author: String,
    /// The start time.
    pub started: Option<String>,
    /// The stop time.
    pub stopped: Option<String>,
    /// The reason for stopping.
    pub reason: Option<String>,
    /// The variant that was rolled out to the whole audience.
    pub shipped: Option<String>,
    /// The required sample size and duration.
    pub sizing: Sizing,
    /// The plan.
    pub plan: Plan,
}

/// The stored form of an experiment.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Record {
    /// The experiment ID.
    pub id: String,
    /// The plan, as JSON.
    pub plan: String,
    /// The actor who saved the plan.
    pub author: String,
    /// The start time, in microseconds since the Unix epoch.
    pub started: Option<i64>,
    /// The time at which it stopped.
    pub stopped: Option<i64>,
    /// Its slots.
    pub allocation: Allocation,
    /// The reason why it stopped.
    pub reason: Option<String>,
    /// The variant that all users receive.
    pub shipped: Option<String>,
}

/// A running experiment's allocation of the layer and holdout that it shares with others.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Allocation {
    /// The layer.
    pub layer: Option<String>,
    /// The first slot.
    pub first_slot: u32,
    /// The number of slots.
    pub slots: u32,
    /// The attribute by which units are assigned.
    pub drawn_by: Option<String>,
    /// The name and the share of the holdout.
    pub holdout: Option<(String, f64)>,
}

/// A stored plan that this version cannot parse.
#[derive(Debug)]
pub struct UnreadablePlan {
    id: String,
    reason: String,
}

impl Rejection for UnreadablePlan {
    fn classify(self) -> (Class, String) {
        let UnreadablePlan { id, reason } = self;
        let message = format!(
            "this node cannot parse the plan of `{id}` and may be running an older version: {reason}"
        );
        (Class::Unavailable, message)
    }
}

macro_rules! select {
    ($rest:literal) => {
        concat!(
            "SELECT id, plan, author, started_at, stopped_at, layer, first_slot, slots, drawn_by, holdout, holdout_share, reason, shipped \
             FROM experiments ",
            $rest
        )
    };
}

impl Record {
    fn read(row: &Row<'_>) -> Result<Record, SqlError> {
        Ok(Record {
            id: row.get(0)?,
            plan: row.get(1)?,
            author: row.get(2)?,
            started: row.get(3)?,
            stopped: row.get(4)?,
            allocation: Allocation {
                layer: row.get(5)?,
                first_slot: row.get(6)?,
                slots: row.get(7)?,
                drawn_by: row.get(8)?,
                holdout: row.get::<_, Option<String>>(9)?.zip(row.get(10)?),
            },
            reason: row.get(11)?,
            shipped: row.get(12)?,
        })
    }

    /// Returns the experiment with this ID.
    pub fn find(tables: Reader<'_>, id: &str) -> Result<Option<Record>, SqlError> {
        tables.first(select!("WHERE id = ?1"), params![id], Record::read)
    }

    /// Returns up to `limit` experiments whose IDs follow `after`.
    pub fn page(tables: Reader<'_>, after: &str, limit: usize) -> Result<Vec<Record>, SqlError> {
        tables.all(
            select!("WHERE id > ?1 ORDER BY id LIMIT ?2"),
            params![after, limit as i64],
            Record::read,
        )
    }

    /// Returns the running experiments.
    pub fn running(tables: Reader<'_>) -> Result<Vec<Record>, SqlError> {
        tables.all(
            select!("WHERE started_at IS NOT NULL AND stopped_at IS NULL ORDER BY id"),
            [],
            Record::read,
        )
    }

    /// Returns the design. With flags, exposures count from the start time; without them, the experiment may have begun
    /// in another system.
    pub fn design(&self) -> Result<Design, UnreadablePlan> {
        let mut design = Design::read(&self.plan).map_err(|error| UnreadablePlan {
            id: self.id.clone(),
            reason: error.to_string(),
        })?;
        design.start = design.start.or(self.started.filter(|_| design.has_flags()));
        Ok(design)
    }

    /// Returns the experiment as the API shows it.
    pub fn view(self) -> Result<Experiment, UnreadablePlan> {
        let design = self.design()?;
        Ok(Experiment {
            state: match (self.started, self.stopped) {
                (None, _) => State::Draft,
                (_, None) => State::Running,
                _ => State::Stopped,
            },
            id: self.id,
            author: self.author,
            started: self.started.map(format_time),
            stopped: self.stopped.map(format_time),
            reason: self.reason,
            shipped: self.shipped,
            sizing: Sizing::of(&design).unwrap_or_default(),
            plan: design.plan.abridged(),
        })
    }
}

/// Returns the message for an experiment that does not exist.
pub fn unknown(id: &str) -> String {
    format!("experiment `{id}` not found: create it with `engine experiments apply PLAN`")
}

/// Returns the message for an experiment that has not started.
pub fn unstarted(id: &str) -> String {
    format!(
        "experiment `{id}` is a draft: run `engine experiments start {id}` to freeze its plan and start it"
    )
}

impl Allocation {
    /// Finds the first free slots for a design among the running experiments. If there are none, the result overlaps
    /// another experiment.
    pub fn among(design: &Design, running: &[Record]) -> Allocation {
        let mut allocation = Allocation {
            layer: design.plan.layer.clone(),
            first_slot: 0,
            slots: design.reserved_slots(),
            drawn_by: Some(design.drawn_by().to_owned()),
            holdout: design
                .plan
                .holdout
                .as_ref()
                .map(|holdout| (holdout.name.clone(), holdout.share.0)),
        };
        let mut others: Vec<&Allocation> = running.iter().map(|other| &other.allocation).collect();
        others.sort_by_key(|other| other.first_slot);
        for other in others {
            if allocation.overlaps(other) && !planted!("slots-overlap") {
                allocation.first_slot =
                    (other.first_slot + other.slots).min(SLOTS - allocation.slots);
            }
        }
        allocation
    }

    fn shares_layer(&self, other: &Allocation) -> bool {
        self.layer.is_some() && self.layer == other.layer
    }

    /// Returns whether two allocations share a slot.
    pub fn overlaps(&self, other: &Allocation) -> bool {
        self.shares_layer(other)
            && self.first_slot < other.first_slot + other.slots
            && other.first_slot < self.first_slot + self.slots
    }

    /// Returns why an experiment with this allocation cannot run alongside another, regardless of its slots.
    pub fn clash(&self, other: &Record) -> Option<String> {
        let id = &other.id;
        let theirs = &other.allocation;
        let same_holdout = self
            .holdout
            .as_ref()
            .zip(theirs.holdout.as_ref())
            .filter(|(ours, theirs)| ours.0 == theirs.0);
        match same_holdout {
            Some((ours, (name, share))) if ours.1 != *share => Some(format!(
                "the holdout `{name}` has a share of {share} in the running experiment `{id}`"
            )),
            _ if (same_holdout.is_some() || self.shares_layer(theirs))
                && self.drawn_by != theirs.drawn_by =>
            {
                Some(format!(
                    "the running experiment `{id}` uses the same layer or holdout, but randomizes by a different attribute: `{}`",
                    theirs.drawn_by.as_deref().unwrap_or_default()
                ))
            }
            _ => None,
        }
    }
}
