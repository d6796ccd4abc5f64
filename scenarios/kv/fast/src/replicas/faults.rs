//! Injects the plan's faults into the cluster.

use super::{
    cluster::{Cluster, Event},
    storage::RESTART_NS,
    workload::Workload,
};
use holdfast_planted::planted;
use holdfast_raft::Body;
use holdfast_record::TimelineEvent;
use holdfast_replica::Message;
use holdfast_sim::{
    disk::DiskFault,
    draw::{Domain, SeededRng},
    link::Disturbance,
    plan::{Affliction, Fault, Loss, Outcast, Phase, Step, Strike, display},
};

/// Maximum time in nanoseconds that a power cut waits for its machine to start a disk operation.
const WAIT_FOR_OPERATION_NS: u64 = 50_000_000;
/// Time after a membership change by which all members are certain to know of it.
const SETTLED_NS: u64 = 2_000_000_000;
/// Maximum time that a power cut waits for a term or a vote to be written.
const WAIT_FOR_VOTE_NS: u64 = 2_000_000_000;
/// Maximum number of disk operations before a power cut takes effect. Lower counts are more likely.
const WAIT_FOR_OPERATIONS: u64 = 20;
/// The same limit for a recovering node, which performs more operations at once.
const WAIT_FOR_RECOVERY: u64 = 100;
/// The fraction of seeds in which leadership transfer messages may be delayed, and the fraction of messages that are.
const LATE: (f64, f64) = (1.0 / 8.0, 1.0 / 2.0);
/// The entity of [`Domain::Packet`] that draws these delays.
const ORDERS: u64 = u64::MAX;
/// Maximum time in flight of a leadership transfer message, and its maximum arrival time after a fault.
const MAX_TRANSFER_DELAY: (u64, u64) = (10_000_000_000, 200_000_000);
/// The first disturbance id used to isolate outcasts; above all fault ids.
const OUTCASTS: u32 = u32::MAX - holdfast_sim::plan::MAX_NODES;

impl<W: Workload> Cluster<W> {
    pub(super) fn fault_step(&mut self, step: Step) {
        match step.phase {
            Phase::Begin => self.fault_begins(step.fault),
            Phase::End => self.fault_ends(step.fault),
        }
    }

    /// Returns the arrival time of a deliberately delayed message: just after the next fault begins. This applies to
    /// messages that are sent only once. They are so rare that a random delay would never coincide with a fault.
    pub(super) fn late_until(&self, message: &Message) -> Option<u64> {
        let Message::Raft(message) = message else {
            return None;
        };
        let is_order = matches!(message.body, Body::TimeoutNow | Body::TransferLeader { .. });
        let plan = &self.setup.plan;
        let mut rng = SeededRng::new(plan.chance(), Domain::Packet, ORDERS);
        if !is_order || !rng.chance(LATE.0) {
            return None;
        }
        let mut rng = SeededRng::new(plan.chance() ^ self.now, Domain::Packet, ORDERS);
        let times = plan.faults.iter().map(|fault| fault.at_ns);
        let next = times.filter(|at| *at > self.now).min()?;
        let is_late = rng.chance(LATE.1) && next - self.now < MAX_TRANSFER_DELAY.0;
        is_late.then(|| next + rng.magnitude(1, MAX_TRANSFER_DELAY.1))
    }

    /// Returns the current leader, if any.
    pub(super) fn leader(&self) -> Option<u32> {
        // A deposed leader that has not stepped down yet has an older term.
        let leaders = self.nodes.iter().enumerate().filter(|(_, n)| n.is_leader());
        leaders
            .max_by_key(|(_, n)| n.running.as_ref().map(|r| r.replica.raft().term()))
            .map(|(at, _)| at as u32)
    }

    fn fault_begins(&mut self, index: usize) {
        let fault = self.setup.plan.faults[index].clone();
        let strike = self.setup.plan.strike(&fault, self.leader());
        let now = self.now;
        self.trace
            .record(now, 0, 8, u64::from(fault.id), endpoint_mask(&strike));
        let horizon = self.setup.plan.horizon_ns;
        let until = fault.until_ns.unwrap_or(horizon).min(horizon);
        let nodes = self.setup.plan.nodes;
        self.trace.timeline(|t| {
            t.push(TimelineEvent::Fault {
                at: now,
                until: fault.kind.lasts().then_some(until),
                lanes: strike.endpoints(),
                fault: fault.kind.name().into(),
                detail: display::strike(&strike, display::numbered(nodes)),
            });
        });
        self.strikes[index] = Some(ActiveFault {
            strike: strike.clone(),
            stopped: self.stopped_packets(),
        });
        if !self.inject(&fault, strike, until) {
            return;
        }
        self.count_fault(fault.kind.name());
    }

    /// Applies a fault. Returns whether it had an immediate effect, such as killing a process or stepping a clock.
    /// Network faults, sync errors and ambushes are counted later.
    fn inject(&mut self, fault: &Fault, strike: Strike, until: u64) -> bool {
        match strike {
            Strike::Network(disturbance) => {
                self.links.disturb(fault.id, disturbance);
                false
            }
            // Ambushes are triggered by elections.
            Strike::Ambush { .. } => false,
            Strike::WithholdNewTerms | Strike::CutCandidates { .. } => {
                self.election_faults.begin(&strike, until);
                self.chains.arm(self.setup.plan.seed);
                false
            }
            Strike::Kill(nodes) => {
                let any = self.any_is_up(&nodes);
                for node in nodes {
                    self.crash(node, Crash::Kill);
                }
                any
            }
            Strike::PowerCut(nodes) => {
                let any = self.any_is_up(&nodes);
                self.cut_power(fault, &nodes, until);
                any
            }
            Strike::Pause(nodes) => {
                let any = self.any_is_up(&nodes);
                let stops_clocks = planted!("suspended-time-not-counted");
                for node in nodes {
                    let node = &mut self.nodes[node as usize];
                    // A stopped clock is set back at `until`, which must precede the process's next event.
                    node.paused_until = node.paused_until.max(until + u64::from(stops_clocks));
                    if stops_clocks && node.is_up() {
                        let reading = node.clock.monotonic(self.now);
                        node.clock_stopped.get_or_insert(reading);
                    }
                }
                any
            }
            Strike::SlowDisk { nodes, factor } => {
                let any = factor > 1 && self.any_is_up(&nodes);
                for node in nodes {
                    self.slow_down(node);
                }
                any
            }
            Strike::SyncError(nodes) => {
                for node in nodes {
                    self.nodes[node as usize].disk.inject(DiskFault::Sync);
                }
                false
            }
            Strike::LoseDisk { nodes, loss } => {
                let mut any = false;
                for node in nodes {
                    if self.may_lose(node) {
                        self.lose(node, loss);
                        any = true;
                    }
                }
                any
            }
            Strike::ClockStep { nodes, delta_ns } => {
                if delta_ns < 0 {
                    self.mark("wall-clock-went-back");
                }
                for node in nodes {
                    self.nodes[node as usize].clock.step(delta_ns);
                }
                delta_ns != 0
            }
            Strike::ClockDrift { nodes, drift_ppm } => {
                let mut any = false;
                for node in nodes {
                    any |= self.setup.plan.clocks[node as usize].drift_ppm != drift_ppm;
                    self.adjust_clock(node);
                }
                any
            }
        }
    }

    /// Returns whether a majority with intact disks would remain, allowing for membership changes and permanently
    /// faulty nodes.
    fn may_lose(&self, node: u32) -> bool {
        let group = self.reference.group();
        let members = self.reference.members();
        let is_settled = self.now >= self.regrouped + SETTLED_NS;
        if members.has_work(group) || !is_settled {
            return false;
        }
        let voters = group.voters.iter().map(|id| *id as u32 - 1);
        let is_lost = |other: &u32| {
            *other == node || self.nodes[*other as usize].is_blank() || !self.is_in_core(*other)
        };
        let count = group.voters.len();
        let lost = voters.filter(is_lost).count();
        lost * 2 < count
    }

    fn lose(&mut self, node: u32, loss: Loss) {
        self.crash(node, Crash::Kill);
        let machine = &mut self.nodes[node as usize];
        machine.lose(loss);
        self.mark("disk-lost");
    }

    /// Cuts power either now or, with equal probability, during the machines' next disk operations.
    fn cut_power(&mut self, fault: &Fault, nodes: &[u32], until: u64) {
        if nodes.len() == self.nodes.len() {
            self.mark("all-nodes-lost-power");
        }
        let seed = self.setup.plan.chance();
        let mut rng = SeededRng::new(seed, Domain::Instant, u64::from(fault.id));
        let in_an_operation = rng.chance(0.5);
        let at_a_vote = rng.chance(0.5);
        let half = (until - self.now) / 2;
        for &node in nodes {
            let left = rng.magnitude(1, WAIT_FOR_OPERATIONS) - 1;
            let machine = &mut self.nodes[node as usize];
            if !in_an_operation || !machine.is_up() {
                self.crash(node, Crash::Power);
                continue;
            }
            // Term and vote are in one file and entries in another, so the window between the two writes is worth
            // waiting for.
            let wait = if at_a_vote {
                WAIT_FOR_VOTE_NS
            } else {
                WAIT_FOR_OPERATION_NS
            };
            if at_a_vote {
                machine.cut_at_vote = Some(left);
            } else {
                machine.disk.cut_after(left);
            }
            let latest = self.now + wait.min(half);
            self.heap.push(latest, Event::CutPower { node });
        }
    }

    /// Executes a power cut that was still waiting for a disk operation.
    pub(super) fn finish_power_cut(&mut self, node: u32) {
        let machine = &self.nodes[node as usize];
        if machine.cut_at_vote.is_some() || machine.disk.awaits_cut() {
            self.crash(node, Crash::Power);
        }
    }

    /// Restores power, and sometimes cuts it again during recovery.
    fn restore_power(&mut self, fault: u32, nodes: Vec<u32>) {
        let seed = self.setup.plan.chance();
        // Use entities distinct from those of the cuts, which are identified by their fault ids.
        let mut rng = SeededRng::new(seed, Domain::Instant, (1 << 32) | u64::from(fault));
        let again = rng.chance(0.3);
        for node in nodes {
            let left = rng.magnitude(1, WAIT_FOR_RECOVERY) - 1;
            let latest = self.now + WAIT_FOR_OPERATION_NS;
            let back = latest + RESTART_NS;
            if again && !self.nodes[node as usize].is_up() && back < self.setup.plan.horizon_ns {
                self.nodes[node as usize].disk.cut_after(left);
                self.heap.push(latest, Event::CutPower { node });
                self.heap.push(back, Event::Restart { node });
            }
            self.bring_up(node);
        }
    }

    fn any_is_up(&self, nodes: &[u32]) -> bool {
        nodes.iter().any(|node| self.nodes[*node as usize].is_up())
    }

    /// Returns the number of packets that network faults have stopped so far.
    fn stopped_packets(&self) -> u64 {
        let counts = self.links.counts();
        counts.blocked + counts.delayed + counts.lost
    }

    fn fault_ends(&mut self, index: usize) {
        let Some(active) = self.strikes[index].take() else {
            return;
        };
        let id = self.setup.plan.faults[index].id;
        self.count_stopped(index, &active);
        match active.strike {
            Strike::Network(_) => self.links.heal(id),
            Strike::PowerCut(nodes) => self.restore_power(id, nodes),
            Strike::Kill(nodes) | Strike::SyncError(nodes) | Strike::LoseDisk { nodes, .. } => {
                for node in nodes {
                    self.bring_up(node);
                }
            }
            // A paused process resumes on its own: its events were deferred until now.
            Strike::Pause(nodes) => {
                for node in nodes {
                    let node = &mut self.nodes[node as usize];
                    if let Some(reading) = node
                        .clock_stopped
                        .take_if(|_| node.paused_until <= self.now + 1)
                    {
                        node.clock.resume(self.now, reading);
                    }
                }
                self.check(self.check_leases());
            }
            Strike::ClockStep { .. }
            | Strike::Ambush { .. }
            | Strike::WithholdNewTerms
            | Strike::CutCandidates { .. } => {}
            Strike::SlowDisk { nodes, .. } => {
                for node in nodes {
                    self.slow_down(node);
                }
            }
            Strike::ClockDrift { nodes, .. } => {
                for node in nodes {
                    self.adjust_clock(node);
                }
            }
        }
    }

    /// Counts a network fault if it affected any packet.
    fn count_stopped(&mut self, index: usize, active: &ActiveFault) {
        let is_network = matches!(active.strike, Strike::Network(_));
        if is_network && self.stopped_packets() > active.stopped {
            self.count_fault(self.setup.plan.faults[index].kind.name());
        }
    }

    /// Counts the faults still active at the end of the run, and the effects on links and disks.
    pub(super) fn count_fault_effects(&mut self) {
        for index in 0..self.strikes.len() {
            if let Some(active) = self.strikes[index].take() {
                self.count_stopped(index, &active);
            }
        }
        let links = self.links.counts();
        let mut counts = vec![
            ("packets_lost", links.lost),
            ("packets_duplicated", links.duplicated),
            ("packets_held", links.delayed),
            ("packets_blocked", links.blocked),
        ];
        for node in &self.nodes {
            let cuts = node.disk.cut_counts();
            counts.extend([
                ("sectors_lost", cuts.lost),
                ("sectors_torn", cuts.torn),
                ("sectors_garbled", cuts.garbled),
                ("lengths_lost", cuts.lengths_lost),
                ("names_lost", cuts.names_lost),
            ]);
        }
        for (kind, count) in counts.into_iter().filter(|(_, count)| *count > 0) {
            *self.counts.faults.entry(kind).or_default() += count;
        }
    }

    /// Sets a disk's slowdown to the largest factor among its active faults.
    fn slow_down(&mut self, node: u32) {
        let lasting = self.strikes.iter().flatten().map(|active| &active.strike);
        let factors = lasting.filter_map(|strike| match strike {
            Strike::SlowDisk { nodes, factor } if nodes.contains(&node) => Some(*factor),
            _ => None,
        });
        let factor = u64::from(factors.max().unwrap_or(1));
        self.set_slowness(node, factor);
    }

    /// Sets a clock's drift to that of its last active fault, or to its default.
    fn adjust_clock(&mut self, node: u32) {
        let lasting = self.strikes.iter().flatten().map(|active| &active.strike);
        let mut drifts = lasting.filter_map(|strike| match strike {
            Strike::ClockDrift { nodes, drift_ppm } if nodes.contains(&node) => Some(*drift_ppm),
            _ => None,
        });
        let usual = self.setup.plan.clocks[node as usize].drift_ppm;
        let drift_ppm = drifts.next_back().unwrap_or(usual);
        self.set_drift(node, drift_ppm);
    }

    /// Schedules the kill of a newly elected leader for each active ambush.
    pub(super) fn elected(&mut self, node: u32) {
        let incarnation = self.nodes[node as usize].incarnation;
        for active in self.strikes.iter().flatten() {
            if let Strike::Ambush { lives_ns, down_ns } = &active.strike {
                let at = self.now + lives_ns;
                let back = self.now + lives_ns + down_ns;
                let death = Event::Assassinate { node, incarnation };
                self.heap.push(at, death);
                self.heap.push(back, Event::Restart { node });
            }
        }
    }

    pub(super) fn assassinate(&mut self, node: u32, incarnation: u32) {
        let is_alive = self.nodes[node as usize].running.is_some();
        if is_alive && self.nodes[node as usize].incarnation == incarnation && !self.is_healed() {
            self.count_fault("ambush");
            self.crash(node, Crash::Kill);
        }
    }

    pub(super) fn is_healed(&self) -> bool {
        self.now >= self.setup.plan.horizon_ns
    }

    fn set_drift(&mut self, node: u32, drift_ppm: i32) {
        let now = self.now;
        self.nodes[node as usize].clock.set_drift(now, drift_ppm);
        self.rearm(node);
    }

    pub(super) fn crash(&mut self, node: u32, crash: Crash) {
        if self.nodes[node as usize].is_up() {
            self.stop_node(node);
        }
        let machine = &mut self.nodes[node as usize];
        match crash {
            Crash::Kill => machine.disk.kill(),
            Crash::Power => {
                machine.cut_at_vote = None;
                let counts = machine.disk.power_cut();
                let at = self.now;
                self.trace.timeline(|t| {
                    t.push(TimelineEvent::Note {
                        at,
                        lane: node,
                        label: counts.to_string(),
                    });
                });
            }
        }
    }

    /// Ends the safety phase: all faults end and all nodes are restarted, except for the plan's outcasts.
    pub(super) fn heal(&mut self) {
        self.links.calm();
        let now = self.now;
        for outcast in self.setup.plan.outcasts.clone() {
            self.apply_outcast(&outcast);
        }
        for node in 0..self.nodes.len() as u32 {
            let machine = &mut self.nodes[node as usize];
            machine.paused_until = now;
            machine.disk.repair();
            machine.cut_at_vote = None;
            machine.disk.keep_power();
            self.bring_up(node);
        }
        self.healed();
    }

    /// Applies an outcast's permanent fault. Without pre-vote and check-quorum, a partially connected node can disrupt
    /// the cluster indefinitely, so it is fully partitioned instead.
    fn apply_outcast(&mut self, outcast: &Outcast) {
        let node = outcast.node;
        let raft = &self.setup.settings.raft;
        let is_guarded = raft.pre_vote && raft.check_quorum;
        let others: Vec<u32> = (0..self.setup.plan.nodes).filter(|n| *n != node).collect();
        let side = vec![node];
        let disturbance = match outcast.kind {
            Affliction::Down => {
                self.crash(node, Crash::Kill);
                return;
            }
            Affliction::Deaf if is_guarded => Disturbance::OneWay {
                from: others,
                to: side,
            },
            Affliction::Mute if is_guarded => Disturbance::OneWay {
                from: side,
                to: others,
            },
            Affliction::Bridged { to } if is_guarded => Disturbance::Bridge { side, bridge: to },
            _ => Disturbance::Partition { side },
        };
        self.links.disturb(OUTCASTS + node, disturbance);
    }

    /// Returns whether the plan keeps this node down permanently.
    pub(super) fn is_permanently_down(&self, node: u32) -> bool {
        let mut outcasts = self.setup.plan.outcasts.iter();
        let is_down = outcasts.any(|o| o.node == node && o.kind == Affliction::Down);
        is_down && self.is_healed()
    }

    pub(super) fn fork(&mut self) {
        let seed_offset = self
            .setup
            .plan
            .fork
            .expect("the plan has a fork")
            .seed_offset;
        self.heap.branch(seed_offset);
        self.links.branch(seed_offset);
        for node in &mut self.nodes {
            node.disk.branch(seed_offset);
        }
    }

    pub(super) fn schedule_faults(&mut self) {
        for step in self.setup.plan.steps() {
            self.heap.push(step.at_ns, Event::Fault(step));
        }
        if let Some(fork) = self.setup.plan.fork {
            self.heap.push(fork.at_ns, Event::Fork);
        }
    }
}

/// The state of an active fault.
#[derive(Clone, Debug)]
pub(super) struct ActiveFault {
    pub strike: Strike,
    /// The number of stopped packets when the fault began.
    stopped: u64,
}

/// The way in which a process ends.
#[derive(Clone, Copy)]
pub(super) enum Crash {
    Kill,
    Power,
}

fn endpoint_mask(strike: &Strike) -> u64 {
    strike
        .endpoints()
        .into_iter()
        .fold(0, |mask, node| mask | 1 << (node % 64))
}
