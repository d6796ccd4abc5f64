//! Fires a plan's [triggers](Trigger) when nodes reach their fault points.

use super::{
    command::Command,
    core::{Core, TICK},
    entropy,
    fault_state::{Armed, FaultId},
    faults::WAIT_FOR_JOB_NS,
};
use crate::plan::{Fault, FaultKind, Loss, NodeFilter, Phase, Reaction, Step, Target, Trigger};
use holdfast_host::Injection;
use std::time::Duration;

/// The id of the first triggered fault. The plan's own faults have lower ids.
const FIRST_TRIGGERED_ID: u32 = 1 << 31;

impl Armed {
    fn matches(&self, node: u32, task: &str, point: &str) -> bool {
        let is_on_node = match self.trigger.nodes {
            NodeFilter::Any => true,
            NodeFilter::Same => self.previous_node == Some(node),
            NodeFilter::Other => self.previous_node != Some(node),
        };
        is_on_node && self.trigger.point == point && task.starts_with(&self.trigger.task)
    }
}

impl Core {
    /// Arms the first trigger of the chain that is the event with this index.
    pub(super) fn arm(&mut self, event: usize, trigger: Trigger) {
        self.entry(FaultId::Event(event));
        if trigger.times == 0 {
            return;
        }
        self.events.armed.push(Armed {
            event,
            trigger,
            previous_node: None,
        });
    }

    /// Reports that the running task has reached a point that the simulator provides for every program. These are so
    /// frequent that they are not recorded as states.
    pub(super) fn reach_builtin_point(&mut self, node: u32, point: &'static str) -> Injection {
        if self.events.armed.is_empty() || node >= self.plan.nodes || !self.is_in_safety_phase() {
            return Injection::None;
        }
        self.fire(node, entropy::current_task(), point)
    }

    /// Reports that `task` on `node` has reached a point in the program's code.
    pub(super) fn reach_point(&mut self, node: u32, task: &str, point: &'static str) -> Injection {
        if node >= self.plan.nodes || !self.is_in_safety_phase() {
            return Injection::None;
        }
        self.reach_state(point, task, self.nodes[node as usize].role.0);
        self.fire(node, task, point)
    }

    /// Fires the first trigger that is due at `point`.
    fn fire(&mut self, node: u32, task: &str, point: &'static str) -> Injection {
        let mut due = None;
        let mut reached = Vec::new();
        for (position, armed) in self.events.armed.iter_mut().enumerate() {
            if !armed.matches(node, task, point) {
                continue;
            }
            reached.push(armed.event);
            if armed.trigger.skip > 0 {
                armed.trigger.skip -= 1;
            } else {
                due = due.or(Some(position));
            }
        }
        for event in reached {
            self.entry(FaultId::Event(event)).reached += 1;
        }

        let Some(position) = due else {
            return Injection::None;
        };
        let armed = &mut self.events.armed[position];
        let event = armed.event;
        let then = armed.trigger.then;
        armed.trigger.times = armed.trigger.times.saturating_sub(1);
        if armed.trigger.times == 0 {
            if let Some(next) = armed.trigger.next.take() {
                armed.trigger = *next;
                armed.previous_node = Some(node);
                self.entry(FaultId::Event(event)).reached = 0;
            } else {
                self.events.armed.remove(position);
            }
        }
        self.react(event, node, task, point, then)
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
            Reaction::Continue => {
                self.draw_instant("trigger", &[node], site);
                return Injection::None;
            }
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
