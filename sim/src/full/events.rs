//! Performs a plan's [events](crate::plan::Event), and records what the run has covered.

use super::{
    core::{Core, Machine, TICK},
    faults::{Command, WAIT_FOR_JOB_NS},
    outcomes::{DiskSignal, FaultId},
    statements::StatementFaults,
    world::World,
};
use crate::{
    disk::{DiskFault, Space},
    plan::{Action, Event, Fault, FaultKind, Loss, Phase, Reaction, Step, Target, Trigger},
    trace::content_hash,
};
use holdfast_host::Injection;
use holdfast_record::TimelineEvent;
use std::{collections::BTreeMap, time::Duration};

/// The id of the first triggered fault. The plan's own faults have lower ids.
const FIRST_TRIGGERED_ID: u32 = 1 << 31;

/// The parts of the program that a run has reached.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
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
    pub(super) planned: Vec<Event>,
    /// The triggers, with their event indexes. `skip` and `times` count down.
    armed: Vec<(usize, Trigger)>,
    /// The machines and clients of each region.
    pub(super) regions: BTreeMap<String, Vec<u32>>,
    pub(super) coverage: Coverage,
    pub(super) statements: StatementFaults,
}

impl World {
    /// Schedules the events of a [`Plan`](crate::plan::Plan), except for operator actions. Call it once, at the start.
    pub fn schedule(&self, events: &[Event]) {
        self.with(|core| {
            core.events.planned = events.to_vec();
            let end = core.plan.fork.map_or(u64::MAX, |fork| fork.at_ns);
            for (index, event) in events.iter().enumerate() {
                let is_option = event.action == Action::PartitionClients;
                if !event.action.needs_operator() && !is_option && event.at_ns <= end {
                    core.schedule_command(event.at_ns, Command::Event(index));
                }
            }
        });
    }

    /// Returns the scheduled events, including operator actions.
    pub fn events(&self) -> Vec<Event> {
        self.with(|core| core.events.planned.clone())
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

    pub(super) fn event_begins(&self, index: usize) {
        let action = self.with(|core| core.events.planned[index].action.clone());
        let effect = match action {
            Action::On(trigger) => {
                return self.with(|core| {
                    core.entry(FaultId::Event(index));
                    core.events.armed.push((index, trigger));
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
    /// Determines what shows that a fault of one node has taken effect.
    fn watch_event(&mut self, id: FaultId, node: u32, action: &Action) {
        let horizon = self.plan.horizon_ns;
        let (signal, until) = match *action {
            Action::ReadError { .. } => (DiskSignal::Error(DiskFault::Read), horizon),
            Action::WriteError { .. } => (DiskSignal::Error(DiskFault::Write), horizon),
            Action::FullDisk { for_ns, .. } | Action::NearlyFullDisk { for_ns, .. } => {
                (DiskSignal::LowSpace, horizon.min(self.now + for_ns))
            }
            Action::SlowNode { delay_ns: 1.., .. } => return self.entry(id).has_effect = true,
            Action::SlowNode { factor: 2.., .. } => (DiskSignal::Job, u64::MAX),
            _ => return self.note_limitation(id, "its values change nothing".to_owned()),
        };
        self.watch_disk(id, node, signal, until);
    }

    fn note_fault(&mut self, kind: &'static str, nodes: &[u32], detail: impl FnOnce() -> String) {
        self.count_fault(kind);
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
    fn is_in_safety_phase(&self) -> bool {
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

    /// Records the abstract state in which `site` is reached, for guided search.
    pub(super) fn reach_state(&mut self, site: &str, task: &str, role: &str) {
        let nodes = self.nodes.iter().take(self.plan.nodes as usize);
        let down = nodes
            .filter(|node| node.machine != Machine::Running)
            .count();
        let state = content_hash(&(site, task, role, down.min(2))) as u32;
        self.events.coverage.states.entry(state).or_insert(self.now);
    }

    /// Fires the first trigger that is due when `task` on `node` reaches `point`.
    pub(super) fn reach_point(&mut self, node: u32, task: &str, point: &'static str) -> Injection {
        if node >= self.plan.nodes || !self.is_in_safety_phase() {
            return Injection::None;
        }
        self.reach_state(point, task, self.nodes[node as usize].role.0);

        let mut due = None;
        let mut reached = Vec::new();
        for (index, trigger) in &mut self.events.armed {
            if trigger.point != point || !task.starts_with(&trigger.task) || trigger.times == 0 {
                continue;
            }
            reached.push(*index);
            if trigger.skip > 0 {
                trigger.skip -= 1;
            } else if due.is_none() {
                trigger.times -= 1;
                due = Some((*index, trigger.then));
            }
        }
        for index in reached {
            self.entry(FaultId::Event(index)).reached += 1;
        }
        due.map_or(Injection::None, |(index, then)| {
            self.react(index, node, task, point, then)
        })
    }

    fn react(
        &mut self,
        index: usize,
        node: u32,
        task: &str,
        point: &'static str,
        then: Reaction,
    ) -> Injection {
        *self.events.coverage.points.entry(point).or_default() += 1;
        let name = self.nodes[node as usize].name.clone();
        let site = || format!("{name}: task `{task}` reaches `{point}`");
        self.note_fired(index, site);
        let id = FaultId::Event(index);
        let (mut after_ns, for_ns) = then.timing();
        let targets = vec![Target::Node(node)];

        let kind = match then {
            Reaction::Fail => {
                self.note_fault("injected_error", &[node], || {
                    format!("{}, which fails", site())
                });
                self.entry(id).has_effect = true;
                return Injection::Error;
            }
            Reaction::Delay { .. } => {
                let delay = Duration::from_nanos(for_ns.min(self.plan.horizon_ns - self.now));
                let detail = || format!("{}, and sleeps for {:.3} s", site(), delay.as_secs_f64());
                self.note_fault("delay", &[node], detail);
                self.entry(id).has_effect = true;
                return Injection::Delay(delay);
            }
            Reaction::Kill { .. } => FaultKind::Kill { targets },
            Reaction::PowerCut { .. } => FaultKind::PowerCut { targets },
            Reaction::PowerCutDuringIo { operations, .. } => {
                // The fault cuts the power if the disk stays idle, and restarts the machine in any case.
                after_ns = WAIT_FOR_JOB_NS;
                if self.now + after_ns + TICK < self.plan.horizon_ns {
                    self.nodes[node as usize].crash_after = Some(operations.into());
                }
                FaultKind::PowerCut { targets }
            }
            Reaction::LoseDisk { .. } => FaultKind::LoseDisk {
                targets,
                loss: Loss::Everything,
            },
            Reaction::Blackout { .. } => FaultKind::PowerCut {
                targets: vec![Target::All],
            },
            Reaction::Pause { .. } => FaultKind::Pause { targets },
            Reaction::Partition { .. } => FaultKind::Partition { side: targets },
        };
        self.note_fault("trigger", &[node], site);
        let fault = self.add_fault(id, self.now + after_ns, for_ns.max(TICK), kind);
        if let (Reaction::PowerCutDuringIo { .. }, Some(fault)) = (then, fault) {
            self.entry(FaultId::Fault(fault)).is_cut_in_job = true;
        }
        if after_ns == 0 {
            Injection::Delay(Duration::from_nanos(4 * TICK))
        } else {
            Injection::None
        }
    }

    /// Schedules a triggered fault, unless it would start after the safety phase. Returns its id.
    fn add_fault(
        &mut self,
        trigger: FaultId,
        at_ns: u64,
        for_ns: u64,
        kind: FaultKind,
    ) -> Option<u32> {
        if at_ns + TICK >= self.plan.horizon_ns {
            let reason = "its fault would have started after the end of all faults";
            self.note_limitation(trigger, reason.to_owned());
            return None;
        }
        let index = self.faults.len();
        let fault = Fault {
            id: FIRST_TRIGGERED_ID + (index - self.plan.faults.len()) as u32,
            at_ns,
            until_ns: Some(at_ns + for_ns),
            kind,
        };
        let end = fault.ends(self.plan.horizon_ns);
        for (at_ns, phase) in [(at_ns, Phase::Begin), (end, Phase::End)] {
            let step = Step {
                at_ns,
                phase,
                fault: index,
            };
            self.schedule_command(at_ns, Command::Step(step));
        }
        self.entry(trigger).triggered.push(fault.id);
        self.faults.push(fault);
        self.strikes.push(None);
        Some(self.faults[index].id)
    }
}
