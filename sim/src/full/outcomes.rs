//! Records the effect of each fault and event of a plan.

use super::{
    core::Core,
    fault_state::{DiskSignal, Entry, FaultId, Watch},
    world::World,
};
use crate::{
    disk::DiskFault,
    plan::{Action, Trigger},
};
use serde::{Deserialize, Serialize};

/// How much of a fault took effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultEffect {
    /// It did all that the plan describes.
    Full,
    /// It did less, for this reason.
    Partial(String),
    /// It did nothing, for this reason.
    None(String),
}

/// The recorded effect of one fault or event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultOutcome {
    /// The fault or event.
    pub id: FaultId,
    /// The name of its kind in a plan.
    pub kind: String,
    /// The time at which it started or first fired, or else its planned time.
    pub at_ns: u64,
    /// The machines that it was applied to, and how. It may be empty.
    pub detail: String,
    /// How much of it took effect.
    pub effect: FaultEffect,
}

impl World {
    /// Returns what each of the plan's faults, and then each event, has done so far. It also works after the run.
    pub fn fault_outcomes(&self) -> Vec<FaultOutcome> {
        self.quietly(|core| {
            let faults = core.plan.faults.iter().map(|fault| {
                let id = FaultId::Fault(fault.id);
                core.outcome(id, fault.kind.name(), fault.at_ns)
            });
            let events = core.plan.events.iter().enumerate();
            let events = events.map(|(index, event)| {
                core.outcome(FaultId::Event(index), event.action.name(), event.at_ns)
            });
            faults.chain(events).collect()
        })
    }

    /// Records the effect of the operator action with this index, replacing an earlier record. The first call gives
    /// its start time.
    pub fn note_event_effect(&self, index: usize, effect: FaultEffect) {
        self.quietly(|core| {
            let node = core.plan.events[index].action.node();
            let name = node.map(|node| core.name(node));
            let entry = core.entry(FaultId::Event(index));
            entry.detail = name.unwrap_or_default();
            entry.has_effect = !matches!(effect, FaultEffect::None(_));
            entry.limitations = match effect {
                FaultEffect::Full => Vec::new(),
                FaultEffect::Partial(reason) | FaultEffect::None(reason) => vec![reason],
            };
        });
    }
}

impl Core {
    pub(super) fn name(&self, machine: u32) -> String {
        match self.nodes.get(machine as usize) {
            Some(machine) => machine.name.clone(),
            None => format!("a client not yet created ({machine})"),
        }
    }

    /// Returns the record of a fault, which starts now unless it has started.
    pub(super) fn entry(&mut self, id: FaultId) -> &mut Entry {
        let at_ns = self.now;
        self.outcomes.entries.entry(id).or_insert_with(|| Entry {
            at_ns,
            ..Entry::default()
        })
    }

    /// Records why a fault does less than planned.
    pub(super) fn note_limitation(&mut self, id: FaultId, reason: String) {
        self.entry(id).limitations.push(reason);
    }

    /// Records that the trigger with this event index fires.
    pub(super) fn note_fired(&mut self, index: usize, detail: impl FnOnce() -> String) {
        let now = self.now;
        let entry = self.entry(FaultId::Event(index));
        if entry.fired == 0 {
            entry.at_ns = now;
            entry.detail = detail();
        }
        entry.fired += 1;
    }

    /// Makes a fault take effect if the node's disk gives `signal` before `until`.
    pub(super) fn watch_disk(&mut self, id: FaultId, node: u32, signal: DiskSignal, until: u64) {
        self.entry(id);
        self.outcomes.watches.push(Watch {
            id,
            node,
            signal,
            until,
        });
    }

    pub(super) fn observe_disk(&mut self, node: u32, signal: DiskSignal) {
        let now = self.now;
        let is_met =
            |watch: &Watch| watch.node == node && watch.signal == signal && now < watch.until;
        while let Some(index) = self.outcomes.watches.iter().position(is_met) {
            let watch = self.outcomes.watches.remove(index);
            self.entry(watch.id).has_effect = true;
            // Each injected error fails one operation.
            if matches!(signal, DiskSignal::Error(_)) {
                break;
            }
        }
    }

    fn outcome(&self, id: FaultId, kind: &str, planned_ns: u64) -> FaultOutcome {
        let entry = self.outcomes.entries.get(&id);
        let (has_effect, mut reasons) = self.assess(id);
        reasons.dedup();
        let reason = reasons.join("; ");
        FaultOutcome {
            id,
            kind: kind.to_owned(),
            at_ns: entry.map_or(planned_ns, |entry| entry.at_ns),
            detail: entry.map(|entry| entry.detail.clone()).unwrap_or_default(),
            effect: if !has_effect {
                FaultEffect::None(reason)
            } else if reasons.is_empty() {
                FaultEffect::Full
            } else {
                FaultEffect::Partial(reason)
            },
        }
    }

    /// Returns whether a fault has had any effect, and the reasons why it has not had all of it.
    fn assess(&self, id: FaultId) -> (bool, Vec<String>) {
        let action = match id {
            FaultId::Event(index) => Some(&self.plan.events[index].action),
            FaultId::Fault(_) => None,
        };
        let Some(entry) = self.outcomes.entries.get(&id) else {
            let reason = match action {
                Some(Action::PartitionClients) => "no partition separated a client from a machine",
                _ => "the run ended before it started",
            };
            return (false, vec![reason.to_owned()]);
        };

        let mut has_effect = entry.has_effect;
        let mut reasons = entry.limitations.clone();
        if let Some(fault) = entry.link_fault {
            has_effect = self.links.affected_packets(fault) > 0;
            reasons.extend((!has_effect).then(|| "it affected no packet".to_owned()));
        }
        let watches = self.outcomes.watches.iter().filter(|watch| watch.id == id);
        reasons.extend(watches.map(|watch| {
            let activity = match watch.signal {
                DiskSignal::Job => "did not use its disk",
                DiskSignal::Error(fault) | DiskSignal::LastingError(fault) => match fault {
                    DiskFault::Read => "did not read from its disk",
                    DiskFault::Write => "did not write to its disk",
                    DiskFault::Sync => "did not sync its disk",
                },
                DiskSignal::LowSpace => "did not notice the lack of space",
            };
            format!("{} {activity} in that time", self.name(watch.node))
        }));
        if let Some(Action::On(trigger)) = action {
            reasons.extend(missed_firings(trigger, entry));
        }
        for fault in &entry.triggered {
            let (has_own_effect, own_reasons) = self.assess(FaultId::Fault(*fault));
            has_effect |= has_own_effect;
            reasons.extend(own_reasons);
        }
        // Every other fault has recorded a reason.
        if !has_effect && reasons.is_empty() {
            let reason = match action {
                Some(Action::StallGroup { .. }) => "that group sent no message in that time",
                Some(Action::SlowTasks { .. }) => "it delayed no task",
                Some(Action::ProbeRestarts) => "no client chose a node just after its restart",
                _ => "no leader was elected and killed in that time",
            };
            reasons.push(reason.to_owned());
        }
        (has_effect, reasons)
    }
}

/// Explains why a chain of triggers fired less often than planned, if it did.
fn missed_firings(first: &Trigger, entry: &Entry) -> Option<String> {
    let mut fired = entry.fired;
    let mut trigger = first;
    while fired >= trigger.times {
        fired -= trigger.times;
        trigger = trigger.next.as_deref()?;
    }

    let Trigger {
        point,
        task,
        skip,
        times,
        ..
    } = trigger;
    if fired > 0 {
        Some(format!("it fired {fired} of {times} times"))
    } else if entry.reached > *skip {
        Some(format!("an earlier trigger took each `{point}`"))
    } else if entry.reached > 0 {
        let reached = entry.reached;
        Some(format!(
            "`{point}` was reached {reached} times, and `skip` is {skip}"
        ))
    } else if task.is_empty() {
        Some(format!("no task reached `{point}`"))
    } else {
        Some(format!(
            "no task whose name starts with `{task}` reached `{point}`"
        ))
    }
}
