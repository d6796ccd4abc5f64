//! The records produced by a simulated run.
//!
//! Seed runners write them and `holdfast-reports` reads them. This is a separate crate so that runners do not link
//! polars, and editing a protocol does not rebuild the reports. The wire format is one JSON object per line.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub mod comparison;
pub mod coverage;
pub mod log_line;
pub mod needs;
mod overlay_summary;
pub mod what_if;
pub mod worker;

pub use overlay_summary::{Moment, Portrait, PortraitNode, Walk, WalkStep};

/// The simulator that ran a seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Lane {
    /// Pure cores on an event heap.
    Fast,
    /// The whole engine on madsim.
    Full,
}

impl std::str::FromStr for Lane {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        match name {
            "fast" => Ok(Lane::Fast),
            "full" => Ok(Lane::Full),
            other => Err(format!("unknown lane `{other}`: expected `fast` or `full`")),
        }
    }
}

impl std::fmt::Display for Lane {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Lane::Fast => "fast",
            Lane::Full => "full",
        })
    }
}

/// The outcome of one seed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SeedRecord {
    /// The scenario's name, as on the command line.
    pub scenario: String,
    /// The lane in which it ran.
    pub lane: Lane,
    /// The seed.
    pub seed: u64,
    /// The number of simulated nodes.
    pub nodes: u32,
    /// The simulated time, in nanoseconds.
    pub simulated_ns: u64,
    /// The CPU time (user and system) of the run, in nanoseconds.
    pub cpu_ns: u64,
    /// Messages handled by nodes (fast lane: protocol messages; full lane: segments and datagrams delivered).
    pub messages: u64,
    /// Client operations that received a response.
    pub operations: u64,
    /// Client operations whose outcome the client never learned.
    pub unknown: u64,
    /// Faults that took effect, by kind.
    pub faults: BTreeMap<String, u64>,
    /// The hit count of each `sometimes!` mark. A declared mark that was not reached has the count 0.
    pub marks: BTreeMap<String, u64>,
    /// The abstract states that the run reached, each with the time of its first visit in nanoseconds. Empty if the
    /// lane defines none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub states: BTreeMap<u32, u64>,
    /// The chained 64-bit hash of all events, in hexadecimal.
    pub trace_hash: String,
    /// The first property violation.
    pub failure: Option<Failure>,
}

/// A property violation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Failure {
    /// The property's name, e.g. `linearizability`.
    pub property: String,
    /// A human-readable description of the violation.
    pub message: String,
    /// The simulated time, in nanoseconds.
    pub at_ns: u64,
    /// The affected node, if known.
    pub node: Option<u32>,
}

impl Failure {
    /// Returns whether two failures appear to be the same bug: the same property and, for a panic, the same source
    /// location.
    pub fn is_like(&self, other: &Failure) -> bool {
        let location = |failure: &Failure| {
            let words = failure.message.split_whitespace();
            let mut locations = words.filter(|word| word.contains(".rs:"));
            locations.next().map(str::to_owned)
        };
        self.property == other.property
            && (self.property != "no-panic" || location(self) == location(other))
    }
}

/// The contents of one run's page, in time order.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Timeline {
    /// Names of the lanes: nodes first, then clients.
    pub lanes: Vec<String>,
    /// The events.
    pub events: Vec<TimelineEvent>,
    /// The number of events dropped because the timeline was full.
    pub dropped: u64,
    /// The fault plan as JSON, for `--replay`. Empty if the run is defined only by its seed.
    pub plan: String,
    /// A summary of the overlay, if there are too many nodes to draw as lanes.
    #[serde(default)]
    pub portrait: Option<Portrait>,
    /// The client calls, if a plan can specify them.
    #[serde(default)]
    pub calls: Vec<PlannedCall>,
    /// A table of the nodes' state at the end of the run, with headings in the first row. Empty if the lane cannot
    /// inspect nodes.
    #[serde(default)]
    pub nodes: Vec<Vec<String>>,
}

/// A client call, identified by its index among the calls that the seed generates for that client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlannedCall {
    /// The start time in simulated nanoseconds. The call is delayed if the client is busy.
    pub at_ns: u64,
    /// The zero-based client index.
    pub client: u32,
    /// The zero-based call index.
    pub number: u32,
}

/// One event of a [`Timeline`]; times are simulated nanoseconds, lanes index [`Timeline::lanes`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum TimelineEvent {
    /// A message that was sent at `at` and arrived at `arrives` (`None`: lost).
    Message {
        /// The send time.
        at: u64,
        /// Sender's lane.
        from: u32,
        /// Receiver's lane.
        to: u32,
        /// The arrival time.
        arrives: Option<u64>,
        /// A short description, e.g. `append 3 @17`. Labels that begin with `heartbeat` can be filtered out.
        label: String,
    },
    /// A node's role or term changed.
    State {
        /// The time.
        at: u64,
        /// The node's lane.
        lane: u32,
        /// `leader`, `follower`, `candidate`, `pre-candidate`, `down`, `paused`, `recovering`.
        state: String,
        /// Its term.
        term: u64,
    },
    /// A fault began, or occurred instantaneously.
    Fault {
        /// The start time.
        at: u64,
        /// The end time, if the fault has a duration.
        until: Option<u64>,
        /// The affected lanes. Empty means all.
        lanes: Vec<u32>,
        /// `partition`, `kill`, `power_cut`, `pause`, `clock_step`, ...
        fault: String,
        /// A human-readable description.
        detail: String,
    },
    /// A client's operation.
    Operation {
        /// The call time.
        at: u64,
        /// The response time, or `None` if there was no response.
        until: Option<u64>,
        /// The client's lane.
        lane: u32,
        /// The operation and its result, e.g. `put a=3 -> rev 17`.
        label: String,
    },
    /// A notable event, drawn as a dot: a commit, a snapshot, a repair, a mark.
    Note {
        /// The time.
        at: u64,
        /// The lane.
        lane: u32,
        /// A human-readable description.
        label: String,
    },
    /// A property violation.
    Violation {
        /// The time.
        at: u64,
        /// The lane, if known.
        lane: Option<u32>,
        /// The property.
        property: String,
        /// A description of the violation.
        message: String,
    },
}

impl TimelineEvent {
    /// Returns the time at which the event occurred or began.
    pub fn at(&self) -> u64 {
        match self {
            TimelineEvent::Message { at, .. }
            | TimelineEvent::State { at, .. }
            | TimelineEvent::Fault { at, .. }
            | TimelineEvent::Operation { at, .. }
            | TimelineEvent::Note { at, .. }
            | TimelineEvent::Violation { at, .. } => *at,
        }
    }
}
