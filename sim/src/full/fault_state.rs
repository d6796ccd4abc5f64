//! The state of a plan's faults and events during a run.

use super::statements::StatementFaults;
use crate::{disk::DiskFault, draw::SeededRng, plan::Trigger};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Identifies a fault or an event of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultId {
    /// The fault with this id.
    Fault(u32),
    /// The event with this index.
    Event(usize),
}

/// Disk activity that shows that a fault has taken effect.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DiskSignal {
    /// A job used the device.
    Job,
    /// An operation failed with an injected error.
    Error(DiskFault),
    /// An operation failed on a disk that fails all of its kind.
    LastingError(DiskFault),
    /// An operation or a query found the disk short of space.
    LowSpace,
}

/// A disk fault that has not taken effect yet.
pub(super) struct Watch {
    pub(super) id: FaultId,
    pub(super) node: u32,
    pub(super) signal: DiskSignal,
    pub(super) until: u64,
}

/// The record of a fault that has started.
#[derive(Default)]
pub(super) struct Entry {
    pub(super) at_ns: u64,
    pub(super) detail: String,
    /// Whether it has affected a machine.
    pub(super) has_effect: bool,
    /// Its id in the links, if it is a network fault.
    pub(super) link_fault: Option<u32>,
    /// The reasons why it did less than planned.
    pub(super) limitations: Vec<String>,
    /// The number of times that a matching task has reached the point of the trigger that a chain has armed last.
    pub(super) reached: u32,
    /// The number of times that the triggers of a chain fired.
    pub(super) fired: u32,
    /// The ids of the faults that a trigger started.
    pub(super) triggered: Vec<u32>,
    /// Whether it is a triggered power cut that is meant to have happened in a disk job before it begins.
    pub(super) is_cut_in_job: bool,
}

#[derive(Default)]
pub(super) struct Outcomes {
    pub(super) entries: BTreeMap<FaultId, Entry>,
    pub(super) watches: Vec<Watch>,
}

/// The trigger of a chain that waits for its point.
pub(super) struct Armed {
    /// The index of the chain's event.
    pub(super) event: usize,
    /// Its `skip` and `times` count down.
    pub(super) trigger: Trigger,
    /// The node on which the previous trigger of the chain last fired.
    pub(super) previous_node: Option<u32>,
}

/// An [`Action::SlowTasks`](crate::plan::Action::SlowTasks) that has begun.
pub(super) struct TaskDelays {
    pub(super) event: usize,
    pub(super) one_in: u32,
    pub(super) max_ns: u64,
    /// One generator per node, so that a change on one node does not move the delays of the others.
    pub(super) rngs: Vec<SeededRng>,
}

/// An [`Action::StallGroup`](crate::plan::Action::StallGroup) that has begun.
pub(super) struct GroupStall {
    pub(super) event: usize,
    pub(super) node: u32,
    pub(super) group: u64,
    pub(super) until: u64,
}

/// The parts of the program that a run has reached.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    /// The operations that nodes served between the first fault and the horizon, each with its number of successes.
    pub operations: BTreeMap<&'static str, u64>,
    /// The number of times that a trigger fired, by fault point.
    pub points: BTreeMap<&'static str, u64>,
    /// The time at which each abstract state was first reached. A state is a fault point or mark, with the task, the
    /// node's role and the number of nodes that are down.
    pub states: BTreeMap<u32, u64>,
}

/// The events of a run, and the triggers that are armed.
#[derive(Default)]
pub(super) struct Events {
    pub(super) armed: Vec<Armed>,
    pub(super) task_delays: Option<TaskDelays>,
    /// The ids of the Raft groups whose messages have been seen.
    pub(super) group_ids: BTreeSet<u64>,
    pub(super) group_stalls: Vec<GroupStall>,
    /// The index of the [`Action::ProbeRestarts`](crate::plan::Action::ProbeRestarts) that has begun, if any.
    pub(super) probing: Option<usize>,
    /// The node that has restarted last, and the time at which it did.
    pub(super) last_restart: Option<(u32, u64)>,
    /// The machines and clients of each region.
    pub(super) regions: BTreeMap<String, Vec<u32>>,
    pub(super) coverage: Coverage,
    pub(super) statements: StatementFaults,
}
