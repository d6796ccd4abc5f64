//! Injects the plan's faults into the world.
//!
//! Each scheduled action is a [`Command`] in the event queue. When due, it is handed to one task, the injector (the
//! nemesis), because processes are stopped and started outside the world's lock. That task runs on no machine, so
//! faults do not affect it.

use super::{
    command::Command,
    core::{Core, Event, Machine, SlowDisk, next_tick},
    fault_state::FaultId,
    gate::Gate,
    world::World,
};
use crate::{
    disk::{DiskFault, Space},
    draw::{Domain, SeededRng},
    plan::{Fault, Loss, Phase, Strike, display},
};
use std::{
    future::poll_fn,
    task::{Context, Poll},
};

/// Maximum time in nanoseconds that a power cut waits for its machine to start a disk job.
pub(super) const WAIT_FOR_JOB_NS: u64 = 50_000_000;
/// Nanoseconds after which a term that a process has reported is certain to be durable.
const SETTLED_NS: u64 = 500_000_000;
/// Maximum number of disk operations before a power cut takes effect. Lower counts are more likely.
const WAIT_FOR_OPERATIONS: u64 = 20;

/// Executes commands as they become due, for the lifetime of the world.
pub(super) async fn injector(world: World) {
    loop {
        match poll_fn(|cx| world.with(|core| core.poll_order(cx))).await {
            Command::Step(step) => match step.phase {
                Phase::Begin => world.fault_begins(step.fault),
                Phase::End => world.fault_ends(step.fault),
            },
            Command::Event(index) => world.event_begins(index),
            Command::FreeSpace { node } => world.free_space(node),
            Command::RepairDisk { node, operation } => world.repair_disk(node, operation),
            Command::HealLinks(fault) => world.links(|links| links.heal(fault)),
            Command::Fork(seed_offset) => world.fork(seed_offset),
            Command::Heal => world.heal(),
            Command::Start { node, incarnation } => {
                if world.with(|core| core.is_dead(node, incarnation)) {
                    world.start_next_incarnation(node);
                }
            }
            Command::CutPower { node, incarnation } => {
                if world.with(|core| core.awaits_cut(node, incarnation)) {
                    world.end_process(node, Machine::Off);
                }
            }
            Command::Assassinate {
                fault,
                node,
                incarnation,
                down_ns,
            } => {
                if world.with(|core| core.try_kill_leader(fault, node, incarnation, down_ns)) {
                    world.end_process(node, Machine::Dead);
                }
            }
        }
    }
}

/// Scheduling of the plan's faults.
impl Core {
    pub(super) fn schedule_faults(&mut self) {
        for step in self.plan.clone().steps() {
            self.schedule_command(step.at_ns, Command::Step(step));
        }
        if let Some(fork) = self.plan.fork {
            self.schedule_command(fork.at_ns, Command::Fork(fork.seed_offset));
        }
        self.schedule_command(self.plan.horizon_ns, Command::Heal);
    }

    pub(super) fn schedule_command(&mut self, at: u64, command: Command) {
        self.event_queue
            .insert(next_tick(at), Event::Command(command));
    }

    /// Hands a due command to the injector task.
    pub(super) fn enqueue_command(&mut self, command: Command) {
        let created = self.nodes.len();
        let planned = self.plan.nodes as usize;
        if created < planned && matches!(command, Command::Step(_) | Command::Event(_)) {
            let message = format!(
                "the plan is for {planned} machines, but the scenario created {created}; create `World::plan().nodes` \
                 machines, or set the menu's `node_counts` to the number created"
            );
            return self.stop("setup", &message);
        }
        self.commands.push_back(command);
        let injector = self.injector.take();
        self.effects.wake(injector);
    }

    fn poll_order(&mut self, cx: &Context<'_>) -> Poll<Command> {
        match self.commands.pop_front() {
            Some(command) => Poll::Ready(command),
            None => {
                self.effects.park(&mut self.injector, cx);
                Poll::Pending
            }
        }
    }

    /// Records that the process behind `gate` exited on its own, and schedules its restart as a supervisor would.
    pub(super) fn process_exited(&mut self, gate: &Gate) {
        if gate.node >= self.plan.nodes {
            return;
        }
        self.counts.exits += 1;
        if let Some(after) = self.restart_after {
            let node = gate.node;
            let incarnation = gate.incarnation;
            self.schedule_command(self.after(after), Command::Start { node, incarnation });
        }
    }

    /// Schedules a power failure during a disk job that has used `used_ns` of device time. Power fails after that time
    /// plus a random part of a sync's duration. Until then the rest of the machine keeps running, as it does during
    /// disk I/O.
    pub(super) fn power_fails_in_job(&mut self, node: u32, used_ns: u64) {
        let began = self.occupy_device(node, used_ns);
        let disk = &self.plan.disk;
        let sync = disk.sync_min_ns + disk.sync_tail_ns;
        let state = &mut self.nodes[node as usize];
        state.power_failing = true;
        // Use entities distinct from those of the faults, which are identified by their ids.
        let entity = 1 << 63 | u64::from(node) << 32 | u64::from(state.incarnation);
        let part = SeededRng::new(self.seed, Domain::Instant, entity).range(0, sync.max(1));
        let incarnation = state.incarnation;
        self.schedule_command(began + part, Command::CutPower { node, incarnation });
    }

    fn is_dead(&self, node: u32, incarnation: u32) -> bool {
        let node = &self.nodes[node as usize];
        node.machine == Machine::Dead && node.incarnation == incarnation && !node.stays_down
    }

    /// Schedules the kill of a newly elected leader for each active ambush.
    pub(super) fn elected(&mut self, node: u32) {
        let incarnation = self.nodes[node as usize].incarnation;
        let strikes = self.faults.iter().zip(&self.strikes);
        let ambushes: Vec<(u32, u64, u64)> = strikes
            .filter_map(|(fault, strike)| match strike {
                Some(Strike::Ambush { lives_ns, down_ns }) => Some((fault.id, *lives_ns, *down_ns)),
                _ => None,
            })
            .collect();
        for (fault, lives_ns, down_ns) in ambushes {
            let command = Command::Assassinate {
                fault,
                node,
                incarnation,
                down_ns,
            };
            self.schedule_command(self.now + lives_ns, command);
        }
    }

    /// Returns whether an ambushed leader can be killed. If so, counts the fault and schedules the restart.
    fn try_kill_leader(&mut self, fault: u32, node: u32, incarnation: u32, down_ns: u64) -> bool {
        let state = &self.nodes[node as usize];
        let is_there = state.machine == Machine::Running && state.incarnation == incarnation;
        if !is_there || self.now >= self.plan.horizon_ns {
            return false;
        }
        self.count_fault("ambush");
        self.entry(FaultId::Fault(fault)).has_effect = true;
        self.schedule_command(self.now + down_ns, Command::Start { node, incarnation });
        true
    }

    fn awaits_cut(&self, node: u32, incarnation: u32) -> bool {
        let node = &self.nodes[node as usize];
        node.incarnation == incarnation && (node.crash_after.is_some() || node.power_failing)
    }

    /// Schedules a power cut for these machines during their next disk jobs, or after a short timeout.
    fn arm_power_cut(&mut self, fault: &Fault, nodes: &[u32], rng: &mut SeededRng) {
        let lasts = fault.ends(self.plan.horizon_ns) - fault.at_ns;
        let latest = self.now + WAIT_FOR_JOB_NS.min(lasts / 2);
        for &node in nodes {
            let state = &mut self.nodes[node as usize];
            state.crash_after = Some(rng.magnitude(1, WAIT_FOR_OPERATIONS) - 1);
            let incarnation = state.incarnation;
            self.schedule_command(latest, Command::CutPower { node, incarnation });
        }
    }

    /// Returns whether a majority with intact disks would remain.
    fn may_lose(&self, node: u32) -> bool {
        let nodes = &self.nodes[..self.plan.nodes as usize];
        let is_settled = |since: u64| self.now >= since + SETTLED_NS;
        let groups = nodes.iter().map(|state| state.groups).max().unwrap_or(0);
        let lost = nodes.iter().enumerate().filter(|(other, state)| {
            *other == node as usize
                || !state.has_term_since.is_some_and(is_settled)
                || state.groups_with_data < groups
        });
        let ever_lost = self.lost_disks.iter().flatten();
        let others_ever_lost = ever_lost.filter(|other| **other != node).count();
        let keeps_majority = lost.count().max(others_ever_lost + 1) * 2 < nodes.len();
        (keeps_majority || self.is_disk_loss_unlimited) && !nodes[node as usize].is_disk_protected
    }

    /// Returns whether a fault injected now has any effect. A node that is already down cannot be killed or paused.
    fn has_effect(&self, strike: &Strike) -> bool {
        let any = |nodes: &[u32], machines: &[Machine]| {
            let mut affected = nodes.iter().map(|node| self.nodes[*node as usize].machine);
            affected.any(|machine| machines.contains(&machine))
        };
        match strike {
            Strike::Kill(nodes) | Strike::Pause(nodes) => any(nodes, &[Machine::Running]),
            Strike::PowerCut(nodes) => any(nodes, &[Machine::Running, Machine::Dead]),
            Strike::LoseDisk { nodes, .. } => !nodes.is_empty(),
            // Its kills are counted as they happen.
            Strike::Ambush { .. } => false,
            Strike::WithholdNewTerms | Strike::CutCandidates { .. } => false,
            _ => true,
        }
    }

    /// Records a fault that begins: counts it if it has an effect, and adds the targets that it affects to the timeline.
    fn note_strike(&mut self, fault: &Fault, strike: &Strike) {
        let kind = fault.kind.name();
        if self.has_effect(strike) {
            self.count_fault(kind);
        }
        let Some(strike) = self.note_effect(fault, strike) else {
            return;
        };

        let mut parts = vec![display::strike(&strike, |machine| self.name(machine))];
        parts.extend(self.cut_clients(fault, &strike, self.plan.nodes));
        let detail = parts.join("; ");
        let until = fault.kind.lasts().then(|| fault.ends(self.plan.horizon_ns));
        self.draw_fault(kind, strike.endpoints(), until, &detail);
        self.entry(FaultId::Fault(fault.id)).detail = detail;
    }
}

impl World {
    fn fork(&self, seed_offset: u32) {
        self.links(|links| links.branch(seed_offset));
        let machines = self.with(|core| core.nodes.len() as u32);
        for node in 0..machines {
            self.disk(node, |disk| disk.branch(seed_offset));
        }
    }

    fn fault_begins(&self, index: usize) {
        let (fault, strike) = self.with(|core| {
            let fault = core.faults[index].clone();
            let strike = core.plan.strike(&fault, core.leader());
            core.trace_strike(fault.id, &strike);
            // Whether a disk may be lost depends on the loss of those before it.
            if !matches!(strike, Strike::LoseDisk { .. }) {
                core.note_strike(&fault, &strike);
            }
            (fault, strike)
        });
        match &strike {
            Strike::Network(disturbance) => {
                self.with(|core| match core.sides(&fault, &strike) {
                    Some(sides) => core.links.split(fault.id, &sides),
                    None => core.links.disturb(fault.id, disturbance.clone()),
                });
            }
            Strike::Kill(nodes) => {
                for &node in nodes {
                    if self.is_running(node) {
                        self.end_process(node, Machine::Dead);
                    }
                }
            }
            // Ambushes are triggered when a leader is reported.
            Strike::Ambush { .. } => {}
            // This lane sees only bytes, not terms or votes.
            Strike::WithholdNewTerms | Strike::CutCandidates { .. } => {}
            Strike::PowerCut(nodes) => self.cut_power(&fault, nodes),
            Strike::Pause(nodes) => self.pause_until(nodes, &fault),
            Strike::SlowDisk { nodes, factor } => {
                self.with(|core| {
                    let slow = SlowDisk {
                        factor: u64::from(*factor),
                        until: fault.ends(core.plan.horizon_ns),
                    };
                    for &node in nodes {
                        core.nodes[node as usize].slow_disk = Some(slow);
                    }
                });
            }
            Strike::SyncError(nodes) => {
                for &node in nodes {
                    self.disk(node, |disk| disk.inject(DiskFault::Sync));
                }
            }
            // Partial loss of files is tested only in the fast lane.
            Strike::LoseDisk { nodes, .. } => self.lose_disks(&fault, nodes),
            Strike::ClockStep { nodes, delta_ns } => {
                if *delta_ns < 0 {
                    self.mark_if_declared("wall-clock-went-back");
                }
                for &node in nodes {
                    self.clock(node, |clock, _| clock.step(*delta_ns));
                }
            }
            Strike::ClockDrift { nodes, drift_ppm } => {
                for &node in nodes {
                    self.clock(node, |clock, now| clock.set_drift(now, *drift_ppm));
                }
            }
        }
        self.with(|core| core.strikes[index] = Some(strike));
    }

    /// Erases those of the disks that may be lost.
    fn lose_disks(&self, fault: &Fault, nodes: &[u32]) {
        let mut erased = Vec::new();
        for &node in nodes {
            if self.reserve_disk_loss(node) {
                self.lose_disk(node);
                erased.push(node);
                continue;
            }
            self.with(|core| {
                let cause = if core.nodes[node as usize].is_disk_protected {
                    "the scenario protects it"
                } else {
                    "a majority must keep its data"
                };
                let reason = format!("the disk of {} was not erased: {cause}", core.name(node));
                core.note_limitation(FaultId::Fault(fault.id), reason);
            });
        }
        let strike = Strike::LoseDisk {
            nodes: erased,
            loss: Loss::Everything,
        };
        self.with(|core| core.note_strike(fault, &strike));
    }

    /// Lets faults erase any number of disks. Use it if the nodes are independent of each other.
    pub fn allow_any_disk_loss(&self) {
        self.with(|core| core.is_disk_loss_unlimited = true);
    }

    /// Allows only a minority of the nodes to lose disks during the rest of the run. Use it if the nodes hold data that the
    /// reported terms say nothing about, such as additional Raft groups.
    pub fn limit_disk_loss(&self) {
        self.with(|core| {
            core.lost_disks.get_or_insert_default();
        });
    }

    /// Records how many Raft groups a node knows of, and of how many its disk has data. A node that lacks the data of a
    /// group cannot vote in it, so it counts as one that has lost its disk.
    pub fn note_groups(&self, node: u32, known: usize, with_data: usize) {
        self.with(|core| {
            let state = &mut core.nodes[node as usize];
            state.groups = state.groups.max(known);
            state.groups_with_data = state.groups_with_data.max(with_data);
        });
    }

    /// Exempts a node from the loss of its disk for the rest of the run.
    pub fn protect_disk(&self, node: u32) {
        self.with(|core| core.nodes[node as usize].is_disk_protected = true);
    }

    /// Returns whether the node may lose its disk now. If so, it counts towards the [limit](World::limit_disk_loss).
    pub fn reserve_disk_loss(&self, node: u32) -> bool {
        self.with(|core| {
            let may_lose = core.may_lose(node);
            if may_lose && let Some(lost) = &mut core.lost_disks {
                lost.insert(node);
            }
            may_lose
        })
    }

    /// Kills the node's process and erases its disk. The node stays down until it is restarted.
    pub fn lose_disk(&self, node: u32) {
        if self.is_running(node) {
            self.end_process(node, Machine::Dead);
        }
        self.disk(node, |disk| disk.replace());
        self.with(|core| {
            let state = &mut core.nodes[node as usize];
            state.has_term_since = None;
            state.groups_with_data = 0;
            state.disk_losses += 1;
        });
        self.mark_if_declared("disk-lost");
    }

    /// Returns the number of times that the node's disk has been lost.
    pub fn disk_losses(&self, node: u32) -> u32 {
        self.with(|core| core.nodes[node as usize].disk_losses)
    }

    /// Cuts power either now or, with equal probability, during the machines' next disk operations.
    fn cut_power(&self, fault: &Fault, nodes: &[u32]) {
        if self.with(|core| nodes.len() == core.plan.nodes as usize) {
            self.mark_if_declared("all-nodes-lost-power");
        }
        let seed = self.with(|core| core.seed);
        let mut rng = SeededRng::new(seed, Domain::Instant, u64::from(fault.id));
        // A trigger has already chosen the moment.
        let in_a_job = rng.chance(0.5) && self.plan().faults.contains(fault);
        let (armed, at_once) = nodes
            .iter()
            .partition::<Vec<u32>, _>(|node| in_a_job && self.is_running(**node));
        self.with(|core| core.arm_power_cut(fault, &armed, &mut rng));
        for node in at_once {
            if self.with(|core| core.nodes[node as usize].machine) != Machine::Off {
                self.end_process(node, Machine::Off);
            }
        }
    }

    fn pause_until(&self, nodes: &[u32], fault: &Fault) {
        for &node in nodes {
            self.with(|core| {
                let until = fault.ends(core.plan.horizon_ns);
                let node = &mut core.nodes[node as usize];
                node.paused_until = node.paused_until.max(until);
            });
            self.stop(node);
        }
    }

    fn fault_ends(&self, index: usize) {
        let Some(strike) = self.with(|core| core.strikes[index].take()) else {
            return;
        };
        match strike {
            Strike::Network(_) => {
                let fault = self.with(|core| core.faults[index].id);
                self.links(|links| links.heal(fault));
            }
            Strike::Kill(nodes)
            | Strike::PowerCut(nodes)
            | Strike::SyncError(nodes)
            | Strike::LoseDisk { nodes, .. } => {
                for node in nodes {
                    if !self.with(|core| core.nodes[node as usize].stays_down) {
                        self.start_if_down(node);
                    }
                }
            }
            Strike::Pause(nodes) => {
                for node in nodes {
                    if self.with(|core| core.nodes[node as usize].paused_until <= core.now) {
                        self.resume(node);
                    }
                }
            }
            // A slow disk tracks the end of its fault itself.
            Strike::ClockStep { .. }
            | Strike::Ambush { .. }
            | Strike::WithholdNewTerms
            | Strike::CutCandidates { .. }
            | Strike::SlowDisk { .. } => {}
            Strike::ClockDrift { nodes, .. } => {
                for node in nodes {
                    let usual = self.with(|core| {
                        core.drift_changes(node);
                        core.plan.clocks[node as usize].drift_ppm
                    });
                    self.clock(node, |clock, now| clock.set_drift(now, usual));
                }
            }
        }
    }

    /// Keeps a process that has ended down until it is [restarted](World::restart), or the safety phase ends.
    pub fn keep_down(&self, node: u32) {
        self.with(|core| core.nodes[node as usize].stays_down = true);
    }

    fn start_if_down(&self, node: u32) {
        if !self.is_running(node) {
            self.start_next_incarnation(node);
        }
    }

    /// Ends the safety phase: all faults end and all nodes are restarted.
    fn heal(&self) {
        self.links(|links| links.calm());
        let nodes = self.with(|core| core.plan.nodes.min(core.nodes.len() as u32));
        for node in 0..nodes {
            self.disk(node, |disk| disk.repair());
            self.free_space(node);
            self.resume(node);
            self.start_if_down(node);
        }
    }

    fn repair_disk(&self, node: u32, operation: DiskFault) {
        self.disk(node, |disk| {
            // Another fault of the same kind may still be active.
            let failing = disk.failing_mut();
            if let Some(index) = failing.iter().position(|other| *other == operation) {
                failing.remove(index);
            }
        });
    }

    fn free_space(&self, node: u32) {
        self.quietly(|core| core.space_is_freed(node));
        self.disk(node, |disk| {
            disk.set_space(Space::Free);
            disk.set_nearly_full(false);
        });
    }
}
