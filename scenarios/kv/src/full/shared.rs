//! State shared by the node observers, the clients and the checker.
//!
//! An observer in each node's replica sees the core's actions as they happen. This provides the Raft safety checks, the
//! coverage marks, the current leader (for faults that target leaders), and the changes made by the committed log.

use holdfast_kv_core::Kv;
use holdfast_kv_fast_lane::{
    check::{
        kv::{Change, Watch},
        raft::RaftChecker,
    },
    fast::{changes_since, watch_from},
};
use holdfast_observer::{describe, role_name};
use holdfast_raft::{Event as RaftEvent, Role, Term};
use holdfast_replica::{Event, Observer, Outcome, Output, Replica, StoreCommand};
use holdfast_sim::{check::Violation, full::World};
use holdfast_worker::BLACK_BOX;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// The shared state of one run. Clones refer to the same state.
#[derive(Clone)]
pub(super) struct SharedState {
    /// The simulation.
    pub(super) world: World,
    /// Whether only the properties in [`BLACK_BOX`] are checked.
    black_box: bool,
    observations: Arc<Mutex<Observations>>,
    /// The member list that a node starts with, for nodes whose list is incomplete.
    lists: Arc<Mutex<BTreeMap<u32, Vec<u32>>>>,
}

/// The observations so far.
struct Observations {
    checker: RaftChecker,
    nodes: Vec<NodeObservations>,
    /// Whether a violation was found. Follow-on violations are not reported.
    is_broken: bool,
    /// Every change of the committed log, up to revision `collected`.
    changes: Vec<Change>,
    collected: u64,
    /// The number of in-flight client writes.
    writes: u64,
    /// The highest revision returned to a client.
    acknowledged: u64,
    /// The value of `acknowledged` when the last fault ended.
    acknowledged_at_horizon: u64,
}

#[derive(Clone, Default)]
struct NodeObservations {
    /// The last index that was compared with the entries applied by other nodes.
    checked: u64,
    /// Its term and commit index when it was last observed as leader.
    led: Option<(Term, u64)>,
    /// Whether the leader requested that it campaign.
    was_ordered: bool,
}

impl SharedState {
    /// Creates the initial state.
    pub(super) fn new(world: World, black_box: bool) -> Self {
        let nodes = vec![NodeObservations::default(); world.plan().nodes as usize];
        SharedState {
            world,
            black_box,
            observations: Arc::new(Mutex::new(Observations {
                checker: RaftChecker::default(),
                nodes,
                is_broken: false,
                changes: Vec::new(),
                collected: 1,
                writes: 0,
                acknowledged: 1,
                acknowledged_at_horizon: 1,
            })),
            lists: Arc::default(),
        }
    }

    /// Sets the member list that a node uses from its next start. `None` means all members.
    pub(super) fn set_members(&self, node: u32, members: Option<Vec<u32>>) {
        let mut lists = self.lists.lock().unwrap_or_else(PoisonError::into_inner);
        match members {
            Some(members) => lists.insert(node, members),
            None => lists.remove(&node),
        };
    }

    /// Returns whether `other` is in the member list that `node` would start with now.
    pub(super) fn lists_member(&self, node: u32, other: u32) -> bool {
        let lists = self.lists.lock().unwrap_or_else(PoisonError::into_inner);
        lists
            .get(&node)
            .is_none_or(|members| members.contains(&other))
    }

    /// Returns the observer for `node`.
    pub(super) fn observer(&self, node: u32) -> Arc<dyn Observer<Kv>> {
        Arc::new(NodeObserver {
            shared: self.clone(),
            node,
        })
    }

    fn observations(&self) -> MutexGuard<'_, Observations> {
        self.observations
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the start of a client write.
    pub(super) fn write_begins(&self) {
        self.observations().writes += 1;
    }

    /// Records the end of a client write, regardless of its outcome.
    pub(super) fn write_ends(&self) {
        self.observations().writes -= 1;
    }

    /// Records that a revision was returned to a client.
    pub(super) fn acknowledge(&self, revision: u64) {
        let by_horizon = self.world.now() <= self.world.horizon();
        let mut observations = self.observations();
        observations.acknowledged = observations.acknowledged.max(revision);
        if by_horizon {
            observations.acknowledged_at_horizon = observations.acknowledged;
        }
    }

    /// Returns the highest revision returned to a client.
    pub(super) fn acknowledged(&self) -> u64 {
        self.observations().acknowledged
    }

    /// Returns the highest revision returned to a client before the last fault ended.
    pub(super) fn acknowledged_at_horizon(&self) -> u64 {
        self.observations().acknowledged_at_horizon
    }

    /// Returns all changes made by the committed log.
    pub(super) fn changes(&self) -> Vec<Change> {
        self.observations().changes.clone()
    }

    /// Disables the checks inside the nodes. Client-visible behaviour is still checked.
    pub(super) fn look_away(&self) {
        let mut observations = self.observations();
        observations.is_broken = true;
        observations.collected = u64::MAX;
    }

    fn check(&self, checked: Result<(), Violation>) {
        let Err(violation) = checked else { return };
        if self.black_box && !BLACK_BOX.contains(&violation.property) {
            return;
        }
        let is_first = !std::mem::replace(&mut self.observations().is_broken, true);
        if is_first {
            let property = violation.property;
            self.world.fail(property, violation.message, violation.node);
        }
    }
}

/// A watch and its key range.
pub(super) struct Watched {
    /// The watched keys, or `None` for all keys.
    pub(super) keys: Option<std::ops::Range<u32>>,
    /// The events received.
    pub(super) watch: Watch,
}

impl Watched {
    /// Creates a watch that starts at revision `from`.
    pub(super) fn new(keys: Option<std::ops::Range<u32>>, from: u64) -> Self {
        let watch = watch_from(from);
        Watched { keys, watch }
    }

    /// Checks the watch against the log's changes to its keys.
    pub(super) fn check(&self, changes: &[Change]) -> Result<(), Violation> {
        let watch = std::slice::from_ref(&self.watch);
        let Some(keys) = &self.keys else {
            return holdfast_kv_fast_lane::check::kv::watches(watch, changes);
        };
        let among = changes.iter().filter(|change| keys.contains(&change.key));
        let changes: Vec<Change> = among.copied().collect();
        holdfast_kv_fast_lane::check::kv::watches(watch, &changes)
    }
}

struct NodeObserver {
    shared: SharedState,
    node: u32,
}

impl Observer<Kv> for NodeObserver {
    fn started(&self, replica: &Replica<Kv>, repaired: bool) {
        let id = self.id();
        let mut observations = self.shared.observations();
        observations.checker.restarted(id);
        observations.nodes[self.node as usize] = NodeObservations {
            checked: replica.state().applied(),
            ..NodeObservations::default()
        };
        drop(observations);
        if repaired {
            self.shared.world.mark("torn-tail-repaired");
        }
        let term = replica.raft().term();
        self.shared.world.note_state(self.node, "follower", term);
    }

    fn output(&self, replica: &Replica<Kv>, output: &Output<Kv>) {
        match output {
            Output::Store(StoreCommand::Persist { entries, .. }) => {
                let Some(first) = entries.first() else { return };
                // Later inputs of the same batch may have replaced these entries, and the one before them.
                let raft = replica.raft();
                let is_there = raft.term_at(first.index) == Some(first.term);
                let before = raft.term_at(first.index - 1).filter(|_| is_there);
                let checked =
                    self.shared
                        .observations()
                        .checker
                        .appended(self.id(), before, entries);
                self.shared.check(checked);
            }
            Output::Reply {
                result: Ok((_, Outcome::Duplicate(_))),
                ..
            } => self.shared.world.mark("session-retry-answered"),
            Output::Event(event) => self.event(replica, event),
            _ => {}
        }
    }

    /// Checks the invariants that must hold after every step.
    fn settled(&self, replica: &Replica<Kv>) {
        let raft = replica.raft();
        let commit = raft.commit();
        let term = raft.term();
        let last = raft.last_index();
        let leads = (raft.role() == Role::Leader).then_some((term, commit));
        let mut observations = self.shared.observations();
        let before = std::mem::replace(&mut observations.nodes[self.node as usize].led, leads);
        let checked = observations.checker.progress(self.id(), commit, term, last);
        let checked = checked.and_then(|()| match (before, leads) {
            (Some((old_term, old)), Some(_)) if old_term == term && commit > old => {
                let committed = raft.term_at(commit);
                observations
                    .checker
                    .committed_by_leader(self.id(), term, committed)
            }
            _ => Ok(()),
        });
        drop(observations);
        self.shared.check(checked);
    }
}

impl NodeObserver {
    fn id(&self) -> u64 {
        u64::from(self.node) + 1
    }

    fn event(&self, replica: &Replica<Kv>, event: &Event) {
        let world = &self.shared.world;
        match event {
            Event::Applied { index } => self.applied(replica, *index),
            Event::SnapshotInstalled { index } => {
                world.mark("snapshot-installed");
                self.shared.observations().nodes[self.node as usize].checked = *index;
                self.collect(replica);
            }
            Event::SnapshotTaken { .. } => world.mark("snapshot-taken"),
            // A leader change during a transfer is rare at this rate; the fast lane covers it.
            Event::SnapshotResumed { .. } => {}
            Event::DuplicateSuppressed { .. } => world.mark("duplicate-suppressed"),
            Event::Raft(event) => self.raft_event(replica, *event),
        }
        let is_drawn = world.is_drawn();
        if is_drawn && let Some(words) = describe(event) {
            world.note(self.node, || words);
        }
    }

    fn raft_event(&self, replica: &Replica<Kv>, event: RaftEvent) {
        let world = &self.shared.world;
        match event {
            RaftEvent::Role { role, term } => self.role(replica, role, term),
            RaftEvent::Conflict { .. } => world.mark("append-conflict-repaired"),
            RaftEvent::LeaseRead => world.mark("lease-read-served"),
            RaftEvent::QuorumRead { .. } => world.mark("quorum-read-served"),
            RaftEvent::ReadForwarded => world.mark("read-forwarded"),
            RaftEvent::LostQuorum => world.mark("leader-lost-quorum"),
            RaftEvent::CampaignOrdered => {
                self.shared.observations().nodes[self.node as usize].was_ordered = true;
            }
            RaftEvent::Joining { .. } => world.mark("newcomer-met"),
            RaftEvent::GroupChanged
            | RaftEvent::SnapshotRequested
            | RaftEvent::Dismissed
            | RaftEvent::Contradiction { .. }
            | RaftEvent::Forgot { .. }
            | RaftEvent::Silent { .. }
            | RaftEvent::Responsive { .. }
            | RaftEvent::Transfer { .. }
            | RaftEvent::Rests
            | RaftEvent::Woke
            | RaftEvent::SnapshotNeeded { .. }
            | RaftEvent::Leader { .. }
            | RaftEvent::Commit { .. } => {}
        }
    }

    fn role(&self, replica: &Replica<Kv>, role: Role, term: Term) {
        let world = &self.shared.world;
        world.note_state(self.node, role_name(role), term);
        let mut observations = self.shared.observations();
        match role {
            Role::Leader => {}
            Role::Follower => {
                observations.nodes[self.node as usize].was_ordered = false;
                return;
            }
            Role::PreCandidate | Role::Candidate => return,
        }
        let raft = replica.raft();
        // Its log at election time can be checked only while it is still leader.
        let is_still = raft.role() == Role::Leader && raft.term() == term;
        let checked = if is_still {
            observations
                .checker
                .leader(self.id(), term, |index| raft.term_at(index))
        } else {
            Ok(())
        };
        let was_ordered = std::mem::take(&mut observations.nodes[self.node as usize].was_ordered);
        let writes = observations.writes;
        drop(observations);
        self.shared.check(checked);
        if writes > 0 {
            world.mark("leader-changed-during-write");
        }
        if was_ordered {
            world.mark("leadership-handed-over");
        }
    }

    fn applied(&self, replica: &Replica<Kv>, index: u64) {
        let raft = replica.raft();
        let mut observations = self.shared.observations();
        // A snapshot installed in the meantime may have replaced entries.
        let from = (observations.nodes[self.node as usize].checked + 1).max(raft.first_index());
        if index < from {
            return;
        }
        observations.nodes[self.node as usize].checked = index;
        let entries = raft.entries(from, index);
        let checked = observations.checker.apply(self.id(), raft.term(), entries);
        drop(observations);
        self.shared.check(checked);
        self.collect(replica);
    }

    /// Collects the log's new changes, if this node is the first to apply them.
    fn collect(&self, replica: &Replica<Kv>) {
        let machine = replica.state().machine();
        let mut observations = self.shared.observations();
        if machine.revision() < observations.collected {
            return;
        }
        match changes_since(machine, observations.collected, usize::MAX) {
            Ok((changes, next)) => {
                observations.changes.extend(changes);
                observations.collected = next;
            }
            // Clients compact only acknowledged revisions, which were collected when they were applied.
            Err(error) => {
                drop(observations);
                let message = format!("history was compacted before it was observed: {error}");
                self.shared
                    .check(Err(Violation::new("compaction", message).at(self.node)));
            }
        }
    }
}
