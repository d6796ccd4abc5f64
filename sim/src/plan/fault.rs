//! Individual faults: their kinds and targets, and their resolution to nodes once the leader is known.

use crate::draw::{Domain, SeededRng};
use serde::{Deserialize, Serialize};

/// The target of a fault. It is resolved to nodes when the fault begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    /// A specific node.
    Node(u32),
    /// The current leader, or a random node if there is none.
    Leader,
    /// A random node that is not the leader and not yet a target of this fault.
    Follower,
    /// Every node.
    All,
}

/// The kind of a fault. Faults with a duration end at `until_ns`, or at the end of the safety phase.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum FaultKind {
    /// The nodes in `side` cannot communicate with the others; clients reach all nodes. Has a duration.
    Partition {
        /// One side.
        side: Vec<Target>,
    },
    /// A partition in which one node reaches both sides. Has a duration.
    Bridge {
        /// One side.
        side: Vec<Target>,
        /// The node that reaches both sides.
        bridge: Target,
    },
    /// The targets cannot communicate with any node or client. Has a duration.
    Isolate {
        /// The affected nodes.
        targets: Vec<Target>,
    },
    /// Packets from `from` to `to` are dropped; the other direction works. Has a duration.
    OneWay {
        /// Senders.
        from: Vec<Target>,
        /// Receivers.
        to: Vec<Target>,
    },
    /// Packets from `from` to `to` are held until the fault ends. Has a duration.
    Hold {
        /// Senders.
        from: Vec<Target>,
        /// Receivers.
        to: Vec<Target>,
    },
    /// Packets from `from` to `to` suffer additional loss. Has a duration.
    Loss {
        /// Senders.
        from: Vec<Target>,
        /// Receivers.
        to: Vec<Target>,
        /// The loss probability per packet, in addition to the profile's.
        probability: f64,
    },
    /// The processes are killed; their writes stay in the page cache. They restart when the fault ends.
    Kill {
        /// The affected nodes.
        targets: Vec<Target>,
    },
    /// Every leader elected during the fault is killed shortly afterwards, and then restarted.
    Ambush {
        /// The time from election to kill, in nanoseconds.
        lives_ns: u64,
        /// The downtime, in nanoseconds.
        down_ns: u64,
    },
    /// Messages from a later term are withheld from a leader until the fault ends. Fast lane only.
    #[serde(rename = "late_news")]
    WithholdNewTerms,
    /// During the fault, a candidate is partitioned from the other nodes when it receives its first vote. Fast lane
    /// only.
    CutCandidates {
        /// The duration of each partition, in nanoseconds.
        cut_ns: u64,
    },
    /// The machines lose power simultaneously, and may lose unsynced data. They restart when the fault ends.
    PowerCut {
        /// The affected nodes.
        targets: Vec<Target>,
    },
    /// The processes are paused, and resume without being notified. Has a duration.
    Pause {
        /// The affected nodes.
        targets: Vec<Target>,
    },
    /// Disk operations are slowed by a factor. Has a duration.
    SlowDisk {
        /// The affected nodes.
        targets: Vec<Target>,
        /// The slowdown factor.
        factor: u32,
    },
    /// The next fsync fails. A node that stops as a result restarts when the fault ends.
    SyncError {
        /// The affected nodes.
        targets: Vec<Target>,
    },
    /// The processes are killed and their disks lose files. They restart when the fault ends. A node is skipped if its
    /// loss would not leave a majority with intact disks.
    LoseDisk {
        /// The affected nodes.
        targets: Vec<Target>,
        /// The data that is lost.
        loss: Loss,
    },
    /// The wall clocks are stepped once.
    ClockStep {
        /// The affected nodes.
        targets: Vec<Target>,
        /// The step in nanoseconds. Negative means backwards.
        delta_ns: i64,
    },
    /// Both clocks drift at this rate instead of the profile's. Has a duration.
    ClockDrift {
        /// The affected nodes.
        targets: Vec<Target>,
        /// The drift in parts per million. Negative means slow.
        drift_ppm: i32,
    },
}

/// The data that a disk loses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Loss {
    /// Everything: the disk is replaced with an empty one.
    Everything,
    /// The log. The node must detect the loss, and is then given an empty disk.
    Log,
    /// The term and vote. The node must detect the loss, and is then given an empty disk.
    Vote,
}

/// One fault of a plan.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    /// The fault's id, unique within the plan. Its random draws depend on the id, not on its position in the list, so
    /// removing other faults does not affect it.
    pub id: u32,
    /// The start time.
    pub at_ns: u64,
    /// The end time; if absent, the end of the safety phase. Always absent for faults without a duration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ns: Option<u64>,
    /// The kind of fault and its parameters.
    pub kind: FaultKind,
}

/// A node that stays faulty during the liveness phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Outcast {
    /// The node.
    pub node: u32,
    /// Its permanent fault.
    pub kind: Affliction,
}

/// A node's permanent fault in the liveness phase. Clients can still reach the node unless it is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Affliction {
    /// Its process is not running.
    Down,
    /// It can neither send to nor receive from other nodes.
    CutOff,
    /// It can send to other nodes, but not receive from them.
    Deaf,
    /// It can receive from other nodes, but not send to them.
    Mute,
    /// It can communicate with only one other node.
    Bridged {
        /// The node that it can reach.
        to: u32,
    },
}

/// A fault with resolved targets: the action that a simulation must perform.
#[derive(Clone, Debug, PartialEq)]
pub enum Strike {
    /// Pass it to [`Links::disturb`](crate::link::Links::disturb) under the fault's id, and heal it at the end.
    Network(Disturbance),
    /// Kill these processes, and restart them at the end.
    Kill(Vec<u32>),
    /// Until the end, kill each new leader after `lives_ns`, and restart it after `down_ns`.
    Ambush {
        /// The time from election to kill.
        lives_ns: u64,
        /// The downtime.
        down_ns: u64,
    },
    /// Until the end, withhold messages from a later term from leaders.
    WithholdNewTerms,
    /// Until the end, partition each candidate at its first vote.
    CutCandidates {
        /// The duration of each partition, in nanoseconds.
        cut_ns: u64,
    },
    /// Cut power to these machines, and restart them at the end.
    PowerCut(Vec<u32>),
    /// Pause these processes, and resume them at the end.
    Pause(Vec<u32>),
    /// Slow these disks down until the end.
    SlowDisk {
        /// The nodes.
        nodes: Vec<u32>,
        /// The slowdown factor.
        factor: u32,
    },
    /// Fail the next sync on these disks. At the end, restart the nodes that stopped as a result.
    SyncError(Vec<u32>),
    /// Kill these processes and remove data from their disks, then restart them at the end.
    LoseDisk {
        /// The nodes.
        nodes: Vec<u32>,
        /// The data that is lost.
        loss: Loss,
    },
    /// Step these wall clocks.
    ClockStep {
        /// The nodes.
        nodes: Vec<u32>,
        /// The step, in nanoseconds.
        delta_ns: i64,
    },
    /// Change the drift of these clocks until the end.
    ClockDrift {
        /// The nodes.
        nodes: Vec<u32>,
        /// Parts per million.
        drift_ppm: i32,
    },
}

/// A network fault, with its targets resolved to endpoints.
#[derive(Clone, Debug, PartialEq)]
pub enum Disturbance {
    /// Nodes inside and outside `side` cannot communicate. Unlisted clients reach both sides, as is common in real
    /// clusters, so a deposed leader still receives requests.
    Partition {
        /// One side.
        side: Vec<u32>,
    },
    /// The same, except that `bridge` reaches both sides.
    Bridge {
        /// One side.
        side: Vec<u32>,
        /// The node that reaches both sides.
        bridge: u32,
    },
    /// These endpoints cannot communicate with any other endpoint, including clients and each other.
    Isolate {
        /// The isolated endpoints.
        endpoints: Vec<u32>,
    },
    /// Packets from `from` to `to` are dropped; the other direction works.
    OneWay {
        /// Senders.
        from: Vec<u32>,
        /// Receivers.
        to: Vec<u32>,
    },
    /// Packets from `from` to `to` are held, then all delivered at once.
    Hold {
        /// Senders.
        from: Vec<u32>,
        /// Receivers.
        to: Vec<u32>,
        /// The time at which they are released.
        until: u64,
    },
    /// Packets from `from` to `to` are lost with this probability, in addition to the profile's loss.
    Loss {
        /// Senders.
        from: Vec<u32>,
        /// Receivers.
        to: Vec<u32>,
        /// In `0..=1`.
        probability: f64,
    },
}

impl Strike {
    /// Returns the affected endpoints. For a network fault, these are the ones it names, possibly with duplicates.
    pub fn endpoints(&self) -> Vec<u32> {
        match self {
            Strike::Network(disturbance) => disturbance.endpoints().collect(),
            Strike::Kill(nodes)
            | Strike::PowerCut(nodes)
            | Strike::Pause(nodes)
            | Strike::SyncError(nodes)
            | Strike::SlowDisk { nodes, .. }
            | Strike::LoseDisk { nodes, .. }
            | Strike::ClockStep { nodes, .. }
            | Strike::ClockDrift { nodes, .. } => nodes.clone(),
            Strike::Ambush { .. } | Strike::WithholdNewTerms | Strike::CutCandidates { .. } => {
                Vec::new()
            }
        }
    }
}

impl FaultKind {
    /// Returns the name used in the plan's JSON and in reports.
    pub fn name(&self) -> &'static str {
        match self {
            FaultKind::Partition { .. } => "partition",
            FaultKind::Bridge { .. } => "bridge",
            FaultKind::Isolate { .. } => "isolate",
            FaultKind::OneWay { .. } => "one_way",
            FaultKind::Hold { .. } => "hold",
            FaultKind::Loss { .. } => "loss",
            FaultKind::Kill { .. } => "kill",
            FaultKind::Ambush { .. } => "ambush",
            FaultKind::WithholdNewTerms => "late_news",
            FaultKind::CutCandidates { .. } => "cut_candidates",
            FaultKind::PowerCut { .. } => "power_cut",
            FaultKind::Pause { .. } => "pause",
            FaultKind::SlowDisk { .. } => "slow_disk",
            FaultKind::SyncError { .. } => "sync_error",
            FaultKind::LoseDisk { .. } => "lose_disk",
            FaultKind::ClockStep { .. } => "clock_step",
            FaultKind::ClockDrift { .. } => "clock_drift",
        }
    }

    /// Returns whether the fault has a duration, so that the simulation must act at its end.
    pub fn lasts(&self) -> bool {
        !matches!(self, FaultKind::ClockStep { .. })
    }

    /// Returns all targets, grouped by field name.
    pub(crate) fn targets(&self) -> Vec<(&'static str, &[Target])> {
        match self {
            FaultKind::Partition { side } => vec![("side", side)],
            FaultKind::Bridge { side, bridge } => {
                vec![("side", side), ("bridge", std::slice::from_ref(bridge))]
            }
            FaultKind::OneWay { from, to }
            | FaultKind::Hold { from, to }
            | FaultKind::Loss { from, to, .. } => vec![("from", from), ("to", to)],
            FaultKind::Isolate { targets }
            | FaultKind::Kill { targets }
            | FaultKind::PowerCut { targets }
            | FaultKind::Pause { targets }
            | FaultKind::SlowDisk { targets, .. }
            | FaultKind::SyncError { targets }
            | FaultKind::LoseDisk { targets, .. }
            | FaultKind::ClockStep { targets, .. }
            | FaultKind::ClockDrift { targets, .. } => vec![("targets", targets)],
            FaultKind::Ambush { .. }
            | FaultKind::WithholdNewTerms
            | FaultKind::CutCandidates { .. } => Vec::new(),
        }
    }
}

impl Fault {
    /// Returns the fault's end time in a plan with this horizon.
    pub fn ends(&self, horizon_ns: u64) -> u64 {
        self.until_ns.unwrap_or(horizon_ns).min(horizon_ns)
    }

    pub(super) fn strike(
        &self,
        seed: u64,
        nodes: u32,
        leader: Option<u32>,
        horizon_ns: u64,
    ) -> Strike {
        let mut resolver = TargetResolver {
            nodes,
            leader,
            rng: SeededRng::new(seed, Domain::Target, u64::from(self.id)),
        };
        match &self.kind {
            FaultKind::Partition { side } => Strike::Network(Disturbance::Partition {
                side: resolver.nodes(side),
            }),
            FaultKind::Bridge { side, bridge } => {
                let side = resolver.nodes(side);
                let bridge = resolver.bridge(*bridge, &side);
                Strike::Network(Disturbance::Bridge { side, bridge })
            }
            FaultKind::Isolate { targets } => Strike::Network(Disturbance::Isolate {
                endpoints: resolver.nodes(targets),
            }),
            FaultKind::OneWay { from, to } => {
                let (from, to) = resolver.both(from, to);
                Strike::Network(Disturbance::OneWay { from, to })
            }
            FaultKind::Hold { from, to } => {
                let (from, to) = resolver.both(from, to);
                let until = self.ends(horizon_ns);
                Strike::Network(Disturbance::Hold { from, to, until })
            }
            FaultKind::Loss {
                from,
                to,
                probability,
            } => {
                let (from, to) = resolver.both(from, to);
                Strike::Network(Disturbance::Loss {
                    from,
                    to,
                    probability: *probability,
                })
            }
            FaultKind::Kill { targets } => Strike::Kill(resolver.nodes(targets)),
            FaultKind::Ambush { lives_ns, down_ns } => Strike::Ambush {
                lives_ns: *lives_ns,
                down_ns: *down_ns,
            },
            FaultKind::WithholdNewTerms => Strike::WithholdNewTerms,
            FaultKind::CutCandidates { cut_ns } => Strike::CutCandidates { cut_ns: *cut_ns },
            FaultKind::PowerCut { targets } => Strike::PowerCut(resolver.nodes(targets)),
            FaultKind::Pause { targets } => Strike::Pause(resolver.nodes(targets)),
            FaultKind::SlowDisk { targets, factor } => Strike::SlowDisk {
                nodes: resolver.nodes(targets),
                factor: *factor,
            },
            FaultKind::SyncError { targets } => Strike::SyncError(resolver.nodes(targets)),
            FaultKind::LoseDisk { targets, loss } => Strike::LoseDisk {
                nodes: resolver.nodes(targets),
                loss: *loss,
            },
            FaultKind::ClockStep { targets, delta_ns } => Strike::ClockStep {
                nodes: resolver.nodes(targets),
                delta_ns: *delta_ns,
            },
            FaultKind::ClockDrift { targets, drift_ppm } => Strike::ClockDrift {
                nodes: resolver.nodes(targets),
                drift_ppm: *drift_ppm,
            },
        }
    }
}

/// Resolves symbolic targets to nodes when a fault begins.
pub(super) struct TargetResolver {
    pub nodes: u32,
    pub leader: Option<u32>,
    pub rng: SeededRng,
}

impl TargetResolver {
    /// Resolves targets to nodes, sorted and without duplicates.
    fn nodes(&mut self, targets: &[Target]) -> Vec<u32> {
        self.nodes_beside(targets, &[])
    }

    /// Resolves senders and receivers. A randomly chosen receiver is not a sender.
    fn both(&mut self, from: &[Target], to: &[Target]) -> (Vec<u32>, Vec<u32>) {
        let from = self.nodes(from);
        let to = self.nodes_beside(to, &from);
        (from, to)
    }

    /// Resolves the bridge node. It is chosen outside `side`, since a bridge within the side would block nothing.
    pub fn bridge(&mut self, target: Target, side: &[u32]) -> u32 {
        let bridge = self.resolve_one(target, side);
        if matches!(target, Target::Node(_)) || !side.contains(&bridge) {
            return bridge;
        }
        self.resolve_one(Target::Follower, side)
    }

    pub fn nodes_beside(&mut self, targets: &[Target], others: &[u32]) -> Vec<u32> {
        let mut nodes: Vec<u32> = Vec::new();
        for target in targets {
            let mut hit = others.to_vec();
            hit.extend(&nodes);
            match target {
                Target::All => nodes.extend(0..self.nodes),
                target => nodes.push(self.resolve_one(*target, &hit)),
            }
        }
        nodes.sort_unstable();
        nodes.dedup();
        nodes
    }

    /// Resolves one target. A random choice avoids the nodes in `hit` if possible. Each symbolic target consumes
    /// exactly one draw, so that later choices do not depend on which node is leader.
    fn resolve_one(&mut self, target: Target, hit: &[u32]) -> u32 {
        let leader = match target {
            Target::Node(node) => return node,
            Target::Leader => None,
            Target::Follower | Target::All => self.leader,
        };
        let bits = self.rng.bits();
        if let (Target::Leader, Some(leader)) = (target, self.leader) {
            return leader;
        }
        let free: Vec<u32> = (0..self.nodes)
            .filter(|node| Some(*node) != leader && !hit.contains(node))
            .collect();
        if free.is_empty() {
            (bits % u64::from(self.nodes)) as u32
        } else {
            free[(bits % free.len() as u64) as usize]
        }
    }
}
