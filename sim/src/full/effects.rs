//! Determines which targets a timed fault affects as it begins, and which faults end early.

use super::{
    core::{Core, Machine},
    fault_state::{DiskSignal, FaultId},
};
use crate::{
    disk::DiskFault,
    plan::{Action, Fault, Strike, Target},
};

impl Core {
    /// Records the effect of a fault that is about to begin. Returns the fault without the targets that it skips, or
    /// `None` if it skips all. Disks that must be kept have been removed already.
    pub(super) fn note_effect(&mut self, fault: &Fault, strike: &Strike) -> Option<Strike> {
        let id = FaultId::Fault(fault.id);
        let targets = fault.kind.targets();
        self.note_missing_leader(id, targets.iter().flat_map(|(_, targets)| *targets));
        if let ([(_, targets)], false) = (&targets[..], matches!(strike, Strike::LoseDisk { .. })) {
            self.note_missed_roles(id, targets, &strike.endpoints());
        }

        let mut strike = strike.clone();
        match &mut strike {
            Strike::Network(_) => self.entry(id).link_fault = Some(fault.id),
            Strike::Kill(nodes) | Strike::Pause(nodes) => {
                self.skip_stopped(id, nodes, &[Machine::Dead, Machine::Off])?;
            }
            Strike::PowerCut(nodes) if self.entry(id).is_cut_in_job => {
                let node = &self.nodes[nodes[0] as usize];
                if node.machine != Machine::Off && !node.power_failing {
                    let reason = "the disk did too few operations, so power was cut outside a job";
                    self.note_limitation(id, reason.to_owned());
                }
                self.entry(id).has_effect = true;
            }
            Strike::PowerCut(nodes) => self.skip_stopped(id, nodes, &[Machine::Off])?,
            Strike::LoseDisk { nodes, .. } => self.skip_stopped(id, nodes, &[])?,
            Strike::SlowDisk { factor: 1, .. } | Strike::ClockStep { delta_ns: 0, .. } => {
                self.note_limitation(id, "its value changes nothing".to_owned());
                return None;
            }
            Strike::SlowDisk { nodes, .. } => {
                for &node in nodes.iter() {
                    self.cut_short(node, "got another slow disk", |other| {
                        matches!(other, Strike::SlowDisk { .. })
                    });
                    self.watch_disk(id, node, DiskSignal::Job, fault.ends(self.plan.horizon_ns));
                }
            }
            Strike::SyncError(nodes) => {
                for &node in nodes.iter() {
                    let signal = DiskSignal::Error(DiskFault::Sync);
                    self.watch_disk(id, node, signal, self.plan.horizon_ns);
                }
            }
            Strike::ClockStep { .. } => self.entry(id).has_effect = true,
            Strike::ClockDrift { nodes, drift_ppm } => {
                for &node in nodes.iter() {
                    self.drift_changes(node);
                    if self.plan.clocks[node as usize].drift_ppm == *drift_ppm {
                        let reason = format!("{} has that drift anyway", self.name(node));
                        self.note_limitation(id, reason);
                    } else {
                        self.entry(id).has_effect = true;
                    }
                }
            }
            // Its kills are recorded as they happen.
            Strike::Ambush { .. } => {}
            Strike::WithholdNewTerms | Strike::CutCandidates { .. } => {
                self.note_limitation(id, "only the fast lane has this fault".to_owned());
                return None;
            }
        }
        Some(strike)
    }

    /// Records that a fault aimed at the leader hits a random node, if there is no leader.
    pub(super) fn note_missing_leader<'a>(
        &mut self,
        id: FaultId,
        mut targets: impl Iterator<Item = &'a Target>,
    ) {
        if self.leader().is_none() && targets.any(|target| *target == Target::Leader) {
            let reason = "there was no leader, so a node was chosen at random";
            self.note_limitation(id, reason.to_owned());
        }
    }

    /// Records that roles were resolved to other `nodes` than they describe, because there were too few.
    fn note_missed_roles(&mut self, id: FaultId, targets: &[Target], nodes: &[u32]) {
        let is_new = |(index, target): &(usize, &Target)| {
            **target == Target::Follower || !targets[..*index].contains(target)
        };
        let count = targets.iter().enumerate().filter(is_new).count();
        let hits_leader_as_follower = self.leader().is_some_and(|leader| {
            let names_leader =
                |target: &Target| [Target::Leader, Target::Node(leader)].contains(target);
            nodes.contains(&leader) && !targets.iter().any(names_leader)
        });
        if !targets.contains(&Target::All) && (nodes.len() < count || hits_leader_as_follower) {
            let reason = "its targets were not distinct nodes with those roles";
            self.note_limitation(id, reason.to_owned());
        }
    }

    /// Removes the nodes that are in one of the `stopped` states. Returns `None` if none remains.
    fn skip_stopped(
        &mut self,
        id: FaultId,
        nodes: &mut Vec<u32>,
        stopped: &[Machine],
    ) -> Option<()> {
        nodes.retain(|node| {
            let is_stopped = stopped.contains(&self.nodes[*node as usize].machine);
            if is_stopped {
                self.note_limitation(id, format!("{} was already down", self.name(*node)));
            }
            !is_stopped
        });
        self.entry(id).has_effect = !nodes.is_empty();
        (!nodes.is_empty()).then_some(())
    }

    /// Records that the faults which keep a node down end early, because it starts.
    pub(super) fn node_restarts(&mut self, node: u32) {
        self.cut_short(node, "was restarted", |strike| {
            matches!(
                strike,
                Strike::Kill(_) | Strike::PowerCut(_) | Strike::LoseDisk { .. }
            )
        });
    }

    /// Records that the faults which set a node's drift end early, because another one sets it.
    pub(super) fn drift_changes(&mut self, node: u32) {
        self.cut_short(node, "got another drift", |strike| {
            matches!(strike, Strike::ClockDrift { .. })
        });
    }

    /// Records that the faults which fill a node's disk end early, because another one ends.
    pub(super) fn space_is_freed(&mut self, node: u32) {
        for (index, event) in self.plan.events.clone().iter().enumerate() {
            if let Action::FullDisk { for_ns, .. } | Action::NearlyFullDisk { for_ns, .. } =
                event.action
                && event.action.node() == Some(node)
                && event.at_ns < self.now
                && self.now < (event.at_ns + for_ns).min(self.plan.horizon_ns)
            {
                self.note_early_end(FaultId::Event(index), node, "got its space back");
            }
        }
    }

    fn cut_short(&mut self, node: u32, cause: &str, is_affected: impl Fn(&Strike) -> bool) {
        let active = self.faults.iter().zip(&self.strikes);
        let affected = active.filter(|(fault, strike)| {
            let has_node = |strike: &Strike| strike.endpoints().contains(&node);
            self.now < fault.ends(self.plan.horizon_ns)
                && strike
                    .as_ref()
                    .is_some_and(|strike| is_affected(strike) && has_node(strike))
        });
        for id in Vec::from_iter(affected.map(|(fault, _)| fault.id)) {
            self.note_early_end(FaultId::Fault(id), node, cause);
        }
    }

    fn note_early_end(&mut self, id: FaultId, node: u32, cause: &str) {
        let seconds = self.now as f64 / 1e9;
        let reason = format!(
            "{} {cause} at {seconds:.3} s, before this fault's end",
            self.name(node)
        );
        self.note_limitation(id, reason);
    }
}
