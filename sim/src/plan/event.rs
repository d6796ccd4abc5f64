//! Events of the full lane: faults that wait for a fault point, disk errors, and operator actions.

use super::{
    Partition, Plan, Trigger,
    check::{FieldError, MAX_DELAY_NS, MAX_FACTOR, MAX_FAULTS, MAX_RUN_NS, require, within},
};
use crate::disk::DiskFault;
use serde::{Deserialize, Serialize};

/// The longest delay of one wake-up. A longer one is a pause.
const MAX_TASK_DELAY_NS: u64 = 1_000_000_000;

/// An action and its start time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Event {
    /// The start time, which must be in the safety phase.
    pub at_ns: u64,
    /// The action.
    pub action: Action,
}

/// The action of an [`Event`]. The world performs faults. The scenario performs
/// [operator actions](Action::needs_operator), one at a time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[allow(missing_docs, reason = "the variants describe their fields")]
pub enum Action {
    /// Arms a trigger, until the end of the safety phase.
    On(Trigger),
    /// The next read from the node's disk fails.
    ReadError { node: u32 },
    /// The next write to the node's disk fails.
    WriteError { node: u32 },
    /// The node's files cannot grow for `for_ns`.
    FullDisk { node: u32, for_ns: u64 },
    /// The node's disk reports almost no free space for `for_ns`, but its writes succeed.
    NearlyFullDisk { node: u32, for_ns: u64 },
    /// For the rest of the run, the node's disk is `factor` times slower, and its packets take `delay_ns` longer.
    SlowNode {
        node: u32,
        factor: u32,
        delay_ns: u64,
    },
    /// The operator shuts the node down gracefully, and it restarts.
    Restart { node: u32 },
    /// The operator transfers leadership to the node.
    TransferLeadership { node: u32 },
    /// The operator removes the member, erases its disk, and adds it again. It catches up as a learner.
    ReplaceMember { node: u32 },
    /// The operator takes a backup of all groups from the node, and verifies it.
    Backup { node: u32 },
    /// Before the final checks, the operator takes a backup from the node, erases all disks, and restores the cluster.
    Restore { node: u32 },
    /// All nodes report the data version `from`, until the operator has restarted them in turn.
    Upgrade { from: u32 },
    /// The node's replicated data is silently corrupted, if a majority of the disks stays intact.
    Corrupt { node: u32, kind: Corruption },
    /// Before the final checks, a row of the node's tables changes outside the log, if two other nodes can outvote it.
    Diverge { node: u32 },
    /// The member has a fault until the workload has ended, if two other members remain. The workload must not notice it.
    FaultyMember { node: u32, fault: MemberFault },
    /// The network is partitioned into any number of groups, which may include clients.
    Partition(Partition),
    /// A swarm option: each `partition` or `bridge` fault that starts from now on also puts each client on one side, the
    /// other, or both. The choice depends on the seed, the fault's id and the client's number.
    PartitionClients,
    /// Every such operation of the node's disk fails for `for_ns`, also after a restart.
    FailingDisk {
        node: u32,
        operation: DiskFault,
        for_ns: u64,
    },
    /// The messages of one Raft group to and from the node are withheld for `for_ns`. Its other groups are not affected.
    /// The main group is 0, and the others are numbered in the order of their creation.
    StallGroup { node: u32, group: u64, for_ns: u64 },
    /// Until the end of the safety phase, one in `one_in` of the nodes' task wake-ups and blocking jobs is late by up to
    /// `max_ns`.
    SlowTasks { one_in: u32, max_ns: u64 },
    /// A swarm option: from now on, clients prefer a node that has just restarted; see
    /// [`World::pick_node`](crate::full::World::pick_node).
    ProbeRestarts,
}

/// A fault of one member that outlasts the safety phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum MemberFault {
    /// Its process is down.
    Absent,
    /// Its disk has less free space than the reserve.
    FullDisk,
    /// Its wall clock is ahead by this many hours, or behind.
    WrongClock(i16),
    /// It is removed, but keeps running.
    Removed,
}

/// The way in which a disk corrupts data. The file and the block are drawn from the seed and the event's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Corruption {
    /// One bit changes.
    BitFlip,
    /// A block of 4 KiB reads as zeros.
    ZeroedPage,
    /// A block has the contents of another, from the same or another file.
    MisdirectedWrite,
    /// A block has its earlier contents again.
    LostWrite,
    /// All files of one Raft group disappear.
    MissingDirectory,
    /// The whole disk returns to an image from before the node's last restart.
    Rollback,
}

impl Corruption {
    /// All kinds.
    pub const ALL: &[Corruption] = &[
        Corruption::BitFlip,
        Corruption::ZeroedPage,
        Corruption::MisdirectedWrite,
        Corruption::LostWrite,
        Corruption::MissingDirectory,
        Corruption::Rollback,
    ];

    /// Returns the name used in plans and reports.
    pub fn name(self) -> &'static str {
        match self {
            Corruption::BitFlip => "bit_flip",
            Corruption::ZeroedPage => "zeroed_page",
            Corruption::MisdirectedWrite => "misdirected_write",
            Corruption::LostWrite => "lost_write",
            Corruption::MissingDirectory => "missing_directory",
            Corruption::Rollback => "rollback",
        }
    }
}

impl Action {
    /// Returns the name used in plans and reports.
    pub fn name(&self) -> &'static str {
        match self {
            Action::On(_) => "trigger",
            Action::ReadError { .. } => "read_error",
            Action::WriteError { .. } => "write_error",
            Action::FullDisk { .. } => "full_disk",
            Action::NearlyFullDisk { .. } => "nearly_full_disk",
            Action::SlowNode { .. } => "slow_node",
            Action::Restart { .. } => "restart",
            Action::TransferLeadership { .. } => "transfer_leadership",
            Action::ReplaceMember { .. } => "replace_member",
            Action::Backup { .. } => "backup",
            Action::Restore { .. } => "restore",
            Action::Upgrade { .. } => "upgrade",
            Action::Corrupt { .. } => "corrupt",
            Action::Diverge { .. } => "diverge",
            Action::FaultyMember { .. } => "faulty_member",
            Action::Partition(_) => "partition",
            Action::PartitionClients => "partition_clients",
            Action::FailingDisk { .. } => "failing_disk",
            Action::StallGroup { .. } => "stall_group",
            Action::SlowTasks { .. } => "slow_tasks",
            Action::ProbeRestarts => "probe_restarts",
        }
    }

    /// Returns whether the scenario must perform this action, because the world does not know the nodes' program.
    pub fn needs_operator(&self) -> bool {
        use Action::*;
        !matches!(
            self,
            On(_)
                | ReadError { .. }
                | WriteError { .. }
                | FullDisk { .. }
                | NearlyFullDisk { .. }
                | SlowNode { .. }
                | Partition(_)
                | PartitionClients
                | FailingDisk { .. }
                | StallGroup { .. }
                | SlowTasks { .. }
                | ProbeRestarts
        )
    }

    /// Returns the node that the action names, if any.
    pub fn node(&self) -> Option<u32> {
        match *self {
            Action::On(_)
            | Action::Upgrade { .. }
            | Action::Partition(_)
            | Action::PartitionClients
            | Action::SlowTasks { .. }
            | Action::ProbeRestarts => None,
            Action::ReadError { node }
            | Action::WriteError { node }
            | Action::FullDisk { node, .. }
            | Action::NearlyFullDisk { node, .. }
            | Action::FailingDisk { node, .. }
            | Action::StallGroup { node, .. }
            | Action::SlowNode { node, .. }
            | Action::Restart { node }
            | Action::TransferLeadership { node }
            | Action::ReplaceMember { node }
            | Action::Backup { node }
            | Action::Corrupt { node, .. }
            | Action::Diverge { node }
            | Action::FaultyMember { node, .. }
            | Action::Restore { node } => Some(node),
        }
    }

    /// Returns whether the action makes this node's data wrong, so that the node must repair it.
    pub fn corrupts(&self, node: u32) -> bool {
        matches!(self, Action::Corrupt { .. } | Action::Diverge { .. }) && self.node() == Some(node)
    }

    /// Returns whether the run differs before the action's time too.
    fn affects_start(&self) -> bool {
        matches!(self, Action::Upgrade { .. } | Action::FaultyMember { .. })
    }

    fn check(&self, nodes: u32, field: impl Fn(&str) -> String) -> Result<(), FieldError> {
        match self {
            Action::On(trigger) => trigger.check(&field("on")),
            Action::SlowTasks { one_in, max_ns } => {
                within(*one_in, 1, u32::MAX, field("slow_tasks.one_in"))?;
                within(*max_ns, 1, MAX_TASK_DELAY_NS, field("slow_tasks.max_ns"))
            }
            Action::FullDisk { for_ns, .. }
            | Action::NearlyFullDisk { for_ns, .. }
            | Action::FailingDisk { for_ns, .. }
            | Action::StallGroup { for_ns, .. } => within(
                *for_ns,
                1,
                MAX_RUN_NS,
                field(&format!("{}.for_ns", self.name())),
            ),
            Action::SlowNode {
                factor, delay_ns, ..
            } => {
                within(*factor, 1, MAX_FACTOR, field("slow_node.factor"))?;
                within(*delay_ns, 0, MAX_DELAY_NS, field("slow_node.delay_ns"))
            }
            Action::Partition(partition) => partition.check(nodes, &field("partition")),
            Action::Upgrade { from } => within(*from, 1, u8::MAX.into(), field("upgrade.from")),
            _ => Ok(()),
        }
    }
}

impl Plan {
    /// Adds an event, keeping the list in time order.
    pub fn add_event(&mut self, at_ns: u64, action: Action) {
        self.events.push(Event { at_ns, action });
        self.events.sort_by_key(|event| event.at_ns);
    }

    /// Returns the number of faults and events.
    pub fn fault_count(&self) -> usize {
        self.faults.len() + self.events.len()
    }

    /// Returns a copy that `change` has modified.
    #[must_use]
    pub fn with(&self, change: impl FnOnce(&mut Plan)) -> Plan {
        let mut plan = self.clone();
        change(&mut plan);
        plan
    }

    /// Returns a plan that equals this one until `at_ns`, and then has the faults and events of `other`, of which the
    /// first starts `gap_ns` later. Both plans must have the same number of nodes.
    #[must_use]
    pub fn spliced(&self, at_ns: u64, gap_ns: u64, other: &Plan) -> Plan {
        let faults = other.faults.iter().map(|fault| fault.at_ns);
        let first = faults
            .chain(other.events.iter().map(|event| event.at_ns))
            .min();
        let moved = |time: u64| time - first.unwrap_or(0) + at_ns + gap_ns;

        let mut plan = self.clone();
        plan.faults.retain(|fault| fault.at_ns <= at_ns);
        plan.events
            .retain(|event| event.at_ns <= at_ns || event.action.affects_start());
        let horizon = plan.horizon_ns;
        let fitting = other.faults.iter().take(MAX_FAULTS - plan.faults.len());
        for fault in fitting.filter(|fault| moved(fault.at_ns) < horizon) {
            let until = fault.until_ns.map(moved).filter(|until| *until < horizon);
            // Clocks must stay within the drift that this plan's nodes tolerate.
            if !matches!(fault.kind, super::FaultKind::ClockDrift { .. }) {
                plan.add(moved(fault.at_ns), until, fault.kind.clone());
            }
        }
        for event in &other.events {
            if moved(event.at_ns) < horizon && !event.action.affects_start() {
                plan.add_event(moved(event.at_ns), event.action.clone());
            }
        }
        plan
    }

    pub(super) fn check_events(&self) -> Result<(), FieldError> {
        within(self.events.len(), 0, MAX_FAULTS, "events")?;

        let mut latest = 0;
        for (index, event) in self.events.iter().enumerate() {
            let field = |name: &str| format!("events[{index}].action.{name}");
            let time = format!("events[{index}].at_ns");
            within(event.at_ns, latest, self.horizon_ns - 1, time)?;
            latest = event.at_ns;
            if let Some(node) = event.action.node() {
                let problem = format!("node {node}, but the plan has {} nodes", self.nodes);
                require(node < self.nodes, field(event.action.name()), problem)?;
            }
            event.action.check(self.nodes, field)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{Menu, Reaction};

    const SECOND: u64 = 1_000_000_000;

    fn with_events(seed: u64) -> Plan {
        let mut menu = Menu::new("events");
        menu.node_counts = vec![3];
        let mut plan = Plan::draw(seed, &menu);
        plan.add_event(seed * SECOND, Action::Backup { node: 2 });
        plan.add_event(
            50 * SECOND,
            Action::On(Trigger::new("commit", Reaction::Fail)),
        );
        plan
    }

    #[test]
    fn errors_in_events_name_their_field_and_line() {
        let json = with_events(1).to_short_json();
        let line = json
            .lines()
            .position(|line| line.contains("backup"))
            .unwrap()
            + 1;
        let error = |from: &str, to: &str| {
            let parsed = Plan::from_json("p", &json.replace(from, to));
            parsed.expect_err(to).to_string()
        };

        assert_eq!(
            error(r#""backup": { "node": 2"#, r#""backup": { "node": 3"#),
            format!("p: events[0].action.backup: node 3, but the plan has 3 nodes (line {line})")
        );
        assert!(error("backup", "backupp").starts_with(&format!("p:{line}:")));
        assert!(error(r#""events""#, r#""event""#).contains("unknown field `event`"));
        assert!(error(r#""times": 1"#, r#""times": 0"#).contains("events[1].action.on.times"));
    }

    #[test]
    fn a_plan_without_events_has_no_such_field() {
        let plan = with_events(1).with(|plan| plan.events.clear());
        assert!(!plan.to_json().contains(r#""events":"#));
        assert_eq!(Plan::from_json("p", &plan.to_json()).ok(), Some(plan));
    }

    #[test]
    fn splicing_preserves_the_plan_prefix() {
        const AT: u64 = 20 * SECOND;
        for seed in 1..40 {
            let first = with_events(seed);
            let second = with_events(seed + 1);
            let spliced = first.spliced(AT, 5, &second);

            assert_eq!(spliced.check(), Ok(()));
            let early = |plan: &Plan| {
                plan.with(|plan| {
                    plan.faults.retain(|fault| fault.at_ns <= AT);
                    plan.events.retain(|event| event.at_ns <= AT);
                })
            };
            assert_eq!(early(&spliced), early(&first));
            assert_ne!(spliced, first);
        }
    }
}
