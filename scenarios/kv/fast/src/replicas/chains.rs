//! Fault chains: a state that a replica reaches starts the next fault.
//!
//! A plan's faults begin at fixed times, so they almost never hit a window of a few milliseconds, let alone two in a
//! row. Chains run from the plan's first election fault until the faults end, so a plan without one has none.

use super::{
    cluster::{Cluster, Event},
    faults::Crash,
    targeted_faults::Disposition,
    workload::Workload,
};
use holdfast_raft::Body;
use holdfast_record::TimelineEvent;
use holdfast_replica::Message;
use holdfast_sim::draw::{Domain, SeededRng, draw};

/// The entity of [`Domain::Scenario`] that selects the chains of a seed. The next one draws their timing and targets.
const ENTITY: u64 = 1 << 47;
/// The probability that a seed enables each of [`CHAINS`].
const SHARE: f64 = 0.7;
/// The number of election timeouts for which a chain waits for its next state, before it starts again.
const STEP_TIMEOUTS: u64 = 6;
/// The range of election timeouts between two runs of a chain, in which the cluster can make progress.
const PAUSE_TIMEOUTS: (u64, u64) = (6, 20);

/// A state that a node has just reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trigger {
    VoteRequested,
    Elected,
    TransferBegun,
    CampaignOrdered,
    ChangeProposed,
    JointChangeProposed,
    ChangeApplied,
    FollowerSilent,
    Quiesced,
    LogConflict,
    SnapshotInstalled,
}

const TRIGGERS: &[Trigger] = &[
    Trigger::VoteRequested,
    Trigger::Elected,
    Trigger::TransferBegun,
    Trigger::CampaignOrdered,
    Trigger::ChangeProposed,
    Trigger::JointChangeProposed,
    Trigger::ChangeApplied,
    Trigger::FollowerSilent,
    Trigger::Quiesced,
    Trigger::LogConflict,
    Trigger::SnapshotInstalled,
];

/// A fault or request that follows a trigger.
#[derive(Clone, Copy, Debug)]
pub(super) enum Action {
    /// The leader is partitioned from all other nodes.
    IsolateLeader,
    /// The largest minority loses its links to the leader, but not those to the other followers.
    CutMinority,
    /// The triggering node's disk completes no writes.
    StallDisk,
    /// The triggering node loses power.
    CutPower,
    /// The operator requests a leadership transfer.
    Transfer,
    /// Orders to campaign arrive after their transfer has timed out.
    DelayOrders,
    /// Vote requests arrive after the next heartbeat.
    DelayVotes,
    /// Clients send nothing. Their requests would repair many omissions.
    IdleClients,
}

const ACTIONS: &[Action] = &[
    Action::IsolateLeader,
    Action::CutMinority,
    Action::StallDisk,
    Action::CutPower,
    Action::Transfer,
    Action::DelayOrders,
    Action::DelayVotes,
    Action::IdleClients,
];

type Step = (Trigger, &'static [Action]);

/// The chains that aim at known windows. Each seed also gets a random one.
const CHAINS: &[&[Step]] = &[
    // The other voters are faster than the candidate's disk.
    &[
        (Trigger::VoteRequested, &[Action::StallDisk]),
        (Trigger::Elected, &[Action::CutPower]),
    ],
    // The successor campaigns after the leader has given up on it, and the leader does not notice.
    &[
        (Trigger::TransferBegun, &[Action::DelayOrders]),
        (Trigger::CampaignOrdered, &[Action::IsolateLeader]),
    ],
    // A membership change stays unapplied for several of the leader's timers.
    &[(Trigger::ChangeProposed, &[Action::StallDisk])],
    // A failing transfer coincides with the second half of a membership change.
    &[(
        Trigger::JointChangeProposed,
        &[Action::Transfer, Action::DelayOrders, Action::IdleClients],
    )],
    // A candidate reaches followers that have just renewed the lease and quiesced.
    &[
        (Trigger::Quiesced, &[Action::CutMinority]),
        (Trigger::FollowerSilent, &[]),
        (
            Trigger::VoteRequested,
            &[Action::IdleClients, Action::DelayVotes],
        ),
    ],
];

/// The origin of an action, for the timeline.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cause {
    trigger: Trigger,
    is_random_chain: bool,
}

#[derive(Clone, Debug)]
struct Chain {
    is_random: bool,
    steps: Vec<Step>,
    next: usize,
    /// The time of the last step, or the time from which the first one is armed.
    since: u64,
}

/// The chains of a run and their active faults. Times are simulated nanoseconds.
#[derive(Clone, Debug, Default)]
pub(super) struct Chains {
    armed: Vec<Chain>,
    /// The pairs of nodes that cannot communicate, each with the end of that fault.
    cuts: Vec<([u32; 2], u64)>,
    orders_delayed_until: u64,
    votes_delayed_until: u64,
    pub clients_idle_until: u64,
}

impl Chains {
    /// Selects and arms the chains of a seed, unless that has been done.
    pub fn arm(&mut self, seed: u64) {
        if !self.armed.is_empty() {
            return;
        }
        let mut rng = SeededRng::new(seed, Domain::Scenario, ENTITY);
        let mut random_step = || (*rng.pick(TRIGGERS), std::slice::from_ref(rng.pick(ACTIONS)));
        let random = [random_step(), random_step()];
        let enabled = CHAINS.iter().copied().filter(|_| rng.chance(SHARE));
        let chain = |steps: &[Step]| Chain {
            is_random: false,
            steps: steps.to_vec(),
            next: 0,
            since: 0,
        };
        self.armed = enabled.map(chain).collect();
        self.armed.push(Chain {
            is_random: true,
            ..chain(&random)
        });
    }

    /// Decides what happens to a message that has reached its node.
    pub fn disposition(&self, now: u64, from: u32, to: u32, message: &Message) -> Disposition {
        let is_cut = |(pair, until): &([u32; 2], u64)| {
            now < *until && pair.contains(&from) && pair.contains(&to)
        };
        if self.cuts.iter().any(is_cut) {
            return Disposition::Lost;
        }
        let Message::Raft(message) = message else {
            return Disposition::Handled;
        };
        match message.body {
            Body::TimeoutNow if now < self.orders_delayed_until => {
                Disposition::DelayedUntil(self.orders_delayed_until)
            }
            Body::Vote { .. } if now < self.votes_delayed_until => {
                Disposition::DelayedUntil(self.votes_delayed_until)
            }
            _ => Disposition::Handled,
        }
    }
}

impl<W: Workload> Cluster<W> {
    /// Advances the chains that wait for this state. Their actions follow the node's current step.
    pub(super) fn trigger(&mut self, node: u32, trigger: Trigger) {
        let now = self.now;
        if self.chains.armed.is_empty() || self.is_healed() {
            return;
        }
        let timeout = self.setup.settings.raft.election_timeout;
        let mut rng = self.chain_rng(0);
        for chain in &mut self.chains.armed {
            if now > chain.since + STEP_TIMEOUTS * timeout {
                chain.next = 0;
            }
            let (awaited, actions) = chain.steps[chain.next];
            if awaited != trigger || now < chain.since {
                continue;
            }
            let cause = Cause {
                trigger,
                is_random_chain: chain.is_random,
            };
            for &action in actions {
                self.heap.push(
                    now,
                    Event::Chain {
                        node,
                        action,
                        cause,
                    },
                );
            }
            chain.next = (chain.next + 1) % chain.steps.len();
            chain.since = now;
            if chain.next == 0 {
                chain.since += rng.range(PAUSE_TIMEOUTS.0 * timeout, PAUSE_TIMEOUTS.1 * timeout);
            }
        }
    }

    /// Performs an action that `node` has triggered.
    pub(super) fn act(&mut self, node: u32, action: Action, cause: Cause) {
        let at = self.now;
        let mut rng = self.chain_rng(1 + action as u64);
        let timeout = self.setup.settings.raft.election_timeout;
        let heartbeat = self.setup.settings.raft.heartbeat_interval;
        let duration = match action {
            Action::Transfer => 0,
            Action::DelayVotes => rng.range(heartbeat, 2 * heartbeat),
            Action::StallDisk | Action::CutPower => rng.magnitude(heartbeat, 3 * timeout),
            Action::IsolateLeader | Action::DelayOrders => rng.range(timeout, 4 * timeout),
            Action::IdleClients => rng.range(2 * timeout, 4 * timeout),
            Action::CutMinority => rng.range(4 * timeout, 7 * timeout),
        };
        let until = (at + duration).min(self.setup.plan.horizon_ns);

        let leader = self.leader().unwrap_or(node);
        let nodes = self.setup.plan.nodes;
        let mut followers: Vec<u32> = (0..nodes).filter(|other| *other != leader).collect();
        rng.shuffle(&mut followers);
        match action {
            Action::IsolateLeader => self.cut_links(leader, &followers, until),
            Action::CutMinority => self.cut_links(leader, &followers[..followers.len() / 2], until),
            Action::StallDisk => self.nodes[node as usize].stalled_until = until,
            Action::CutPower => {
                self.crash(node, Crash::Power);
                self.heap.push(until, Event::Restart { node });
            }
            Action::Transfer => {
                let voters = &self.reference.group().voters;
                let is_voter = |other: &u32| voters.contains(&(u64::from(*other) + 1));
                if let Some(to) = followers.into_iter().find(is_voter) {
                    self.request_transfer(leader, u64::from(to) + 1, 0);
                }
            }
            Action::DelayOrders => self.chains.orders_delayed_until = until,
            Action::DelayVotes => self.chains.votes_delayed_until = until,
            Action::IdleClients => self.chains.clients_idle_until = until,
        }

        self.count_fault("chain");
        let Cause {
            trigger,
            is_random_chain,
        } = cause;
        let kind = if is_random_chain { "random" } else { "fixed" };
        self.trace.timeline(|t| {
            t.push(TimelineEvent::Fault {
                at,
                until: Some(until),
                lanes: vec![node],
                fault: "chain".into(),
                detail: format!(
                    "in a {kind} chain, {trigger:?} on node {} triggers {action:?}",
                    node + 1
                ),
            });
        });
    }

    fn cut_links(&mut self, node: u32, peers: &[u32], until: u64) {
        let cuts = &mut self.chains.cuts;
        cuts.retain(|(_, end)| *end > self.now);
        cuts.extend(peers.iter().map(|peer| ([node, *peer], until)));
    }

    /// Returns a stream that depends only on the time and `purpose`, so that earlier chains do not shift it.
    fn chain_rng(&self, purpose: u64) -> SeededRng {
        let stream = draw(
            self.setup.plan.chance(),
            Domain::Scenario,
            ENTITY + 1,
            self.now,
        );
        SeededRng::new(stream, Domain::Scenario, purpose)
    }
}
