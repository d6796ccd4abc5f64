//! Performs a plan's [events](crate::plan::Event), and records what the run has covered.

use super::{
    command::Command,
    core::{Core, Machine},
    fault_state::{Coverage, DiskSignal, FaultId},
    world::World,
};
use crate::{
    disk::{DiskFault, Space},
    draw::SeededRng,
    plan::{Action, Event},
    trace::content_hash,
};
use holdfast_record::TimelineEvent;

/// The time after a restart during which [`World::pick_node`] prefers a node.
const PROBE_WINDOW_NS: u64 = 2_000_000_000;

impl World {
    /// Schedules the plan's events, except for operator actions.
    pub(super) fn schedule_events(&self) {
        self.with(|core| {
            let plan = core.plan.clone();
            let end = plan.fork.map_or(u64::MAX, |fork| fork.at_ns);
            for (index, event) in plan.events.iter().enumerate() {
                let is_option = event.action == Action::PartitionClients;
                if !event.action.needs_operator() && !is_option && event.at_ns <= end {
                    core.schedule_command(event.at_ns, Command::Event(index));
                }
            }
        });
    }

    /// Returns the plan's events, including operator actions.
    pub fn events(&self) -> Vec<Event> {
        self.with(|core| core.plan.events.clone())
    }

    /// Returns what the run has covered so far.
    pub fn coverage(&self) -> Coverage {
        self.with(|core| core.events.coverage.clone())
    }

    /// Counts and describes a fault or operator action that the scenario performs itself.
    pub fn note_fault(&self, kind: &'static str, nodes: &[u32], detail: impl FnOnce() -> String) {
        self.with(|core| core.note_fault(kind, nodes, detail));
    }

    /// Sets the data version that a node reports to its peers. With `None`, it reports its real version.
    pub fn set_data_version(&self, node: u32, version: Option<u32>) {
        self.with(|core| core.nodes[node as usize].data_version = version);
    }

    /// Chooses the node for a client's next request, with one draw from `rng`.
    ///
    /// Under [`Action::ProbeRestarts`], it is the node that has restarted in the last two seconds, if there is one. A node
    /// that serves before it has caught up does so only briefly, and a uniform choice would rarely notice.
    pub fn pick_node(&self, rng: &mut SeededRng) -> u32 {
        self.with(|core| {
            let drawn = rng.range(0, core.plan.nodes.into()) as u32;
            core.node_to_probe().unwrap_or(drawn)
        })
    }

    pub(super) fn event_begins(&self, index: usize) {
        let action = self.with(|core| core.plan.events[index].action.clone());
        let effect = match action {
            Action::On(trigger) => return self.with(|core| core.arm(index, trigger)),
            Action::SlowTasks { one_in, max_ns } => {
                return self.with(|core| core.slow_down_tasks(index, one_in, max_ns));
            }
            Action::ProbeRestarts => {
                return self.with(|core| {
                    core.entry(FaultId::Event(index));
                    core.events.probing = Some(index);
                });
            }
            Action::Partition(partition) => {
                return self.with(|core| core.partition_begins(index, &partition));
            }
            Action::ReadError { node } => {
                self.disk(node, |disk| disk.inject(DiskFault::Read));
                "the next read fails".to_owned()
            }
            Action::WriteError { node } => {
                self.disk(node, |disk| disk.inject(DiskFault::Write));
                "the next write fails".to_owned()
            }
            Action::FailingDisk {
                node,
                operation,
                for_ns,
            } => {
                self.disk(node, |disk| disk.failing_mut().push(operation));
                let repair = Command::RepairDisk { node, operation };
                self.with(|core| core.schedule_command(core.now + for_ns, repair));
                let operation = format!("{operation:?}").to_lowercase();
                format!("every {operation} fails for {:.3} s", for_ns as f64 / 1e9)
            }
            Action::StallGroup {
                node,
                group,
                for_ns,
            } => {
                self.with(|core| core.stall_group(index, node, group, for_ns));
                let seconds = for_ns as f64 / 1e9;
                format!("the messages of Raft group {group} are withheld for {seconds:.3} s")
            }
            Action::FullDisk { node, for_ns } => {
                self.disk(node, |disk| disk.set_space(Space::Full));
                self.with(|core| {
                    core.schedule_command(core.now + for_ns, Command::FreeSpace { node })
                });
                format!("the disk is full for {:.3} s", for_ns as f64 / 1e9)
            }
            Action::NearlyFullDisk { node, for_ns } => {
                self.disk(node, |disk| disk.set_nearly_full(true));
                self.with(|core| {
                    core.schedule_command(core.now + for_ns, Command::FreeSpace { node })
                });
                format!("the disk is nearly full for {:.3} s", for_ns as f64 / 1e9)
            }
            Action::SlowNode {
                node,
                factor,
                delay_ns,
            } => {
                self.disk(node, |disk| disk.set_slowness(factor));
                self.links(|links| links.slow_down(node, delay_ns));
                let delay_ms = delay_ns as f64 / 1e6;
                format!(
                    "from now on, the disk is {factor} times as slow and packets take {delay_ms:.1} ms longer"
                )
            }
            _ => unreachable!("operator actions are not scheduled"),
        };

        let node = action.node().expect("these actions name a node");
        self.with(|core| {
            let detail = format!("{}: {effect}", core.name(node));
            core.note_fault(action.name(), &[node], || detail.clone());
            core.entry(FaultId::Event(index)).detail = detail;
            core.watch_event(FaultId::Event(index), node, &action);
        });
    }
}

impl Core {
    fn node_to_probe(&mut self) -> Option<u32> {
        let event = self.events.probing?;
        let (node, at) = self.events.last_restart?;
        let is_recent = self.now < at + PROBE_WINDOW_NS && self.is_in_safety_phase();
        if !is_recent || !self.process_runs(node) {
            return None;
        }
        self.entry(FaultId::Event(event)).has_effect = true;
        Some(node)
    }

    /// Determines what shows that a fault of one node has taken effect.
    fn watch_event(&mut self, id: FaultId, node: u32, action: &Action) {
        let horizon = self.plan.horizon_ns;
        let (signal, until) = match *action {
            Action::ReadError { .. } => (DiskSignal::Error(DiskFault::Read), horizon),
            Action::WriteError { .. } => (DiskSignal::Error(DiskFault::Write), horizon),
            Action::FullDisk { for_ns, .. } | Action::NearlyFullDisk { for_ns, .. } => {
                (DiskSignal::LowSpace, horizon.min(self.now + for_ns))
            }
            Action::FailingDisk {
                operation, for_ns, ..
            } => (
                DiskSignal::LastingError(operation),
                horizon.min(self.now + for_ns),
            ),
            // It takes effect with the first message that it withholds.
            Action::StallGroup { .. } => return,
            Action::SlowNode { delay_ns: 1.., .. } => return self.entry(id).has_effect = true,
            Action::SlowNode { factor: 2.., .. } => (DiskSignal::Job, u64::MAX),
            _ => return self.note_limitation(id, "its values change nothing".to_owned()),
        };
        self.watch_disk(id, node, signal, until);
    }

    pub(super) fn note_fault(
        &mut self,
        kind: &'static str,
        nodes: &[u32],
        detail: impl FnOnce() -> String,
    ) {
        self.count_fault(kind);
        self.draw_instant(kind, nodes, detail);
    }

    pub(super) fn draw_instant(
        &mut self,
        kind: &str,
        nodes: &[u32],
        detail: impl FnOnce() -> String,
    ) {
        let at = self.now;
        self.trace.timeline(|timeline| {
            timeline.push(TimelineEvent::Fault {
                at,
                until: None,
                lanes: nodes.to_vec(),
                fault: kind.to_owned(),
                detail: detail(),
            });
        });
    }

    /// Returns whether faults are still being injected.
    pub(super) fn is_in_safety_phase(&self) -> bool {
        let end = self.plan.fork.map_or(u64::MAX, |fork| fork.at_ns + 1);
        self.now < self.plan.horizon_ns.min(end)
    }

    /// Records that a node has responded to a request.
    pub(super) fn served(&mut self, operation: &'static str, status: u16) {
        if self.is_in_safety_phase() && !self.counts.faults.is_empty() {
            let successes = self.events.coverage.operations.entry(operation);
            *successes.or_default() += u64::from(status < 400);
        }
    }

    /// Records the abstract state in which `site` is reached.
    pub(super) fn reach_state(&mut self, site: &str, task: &str, role: &str) {
        let nodes = self.nodes.iter().take(self.plan.nodes as usize);
        let down = nodes
            .filter(|node| node.machine != Machine::Running)
            .count();
        let state = content_hash(&(site, task, role, down.min(2))) as u32;
        self.events.coverage.states.entry(state).or_insert(self.now);
    }
}
