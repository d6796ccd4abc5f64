//! A machine and its process, and the handling and checking of its replica's outputs.

use super::{
    chains::Trigger,
    cluster::{Cluster, Event},
    replication::Monitor,
    storage::{HARD_STATE, LOG},
    workload::Workload,
};
use crate::check::raft::{acknowledged_prefix, durable_commit, durable_promise, single_change};
use holdfast_host::{Disk, Moment};
use holdfast_planted::planted;
use holdfast_raft::{Entry, GroupChange, HardState, Index, NodeId, Role, Term};
use holdfast_replica::{
    Applied, Envelope, Event as ReplicaEvent, Message, Outcome, Output, Recovered, Replica, State,
    StateMachine, Store, StoreCommand,
};
use holdfast_sim::{
    check::Violation,
    clock::NodeClock,
    disk::SimDisk,
    draw::bytes_hash,
    plan::{Loss, Plan},
    trace::content_hash,
};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    path::Path,
};

/// Applies an entry to the reference state. A bug in the state machine affects it too, but one in the replica must not.
fn apply_to_reference<S: StateMachine>(reference: &mut State<S>, entry: &Entry) -> Applied {
    let _correct = planted!("large-outcome-forgotten").then(|| holdfast_planted::select(None));
    reference.apply(entry)
}

/// Removes a file, or all files in a directory, from a disk.
pub(super) fn take_from(disk: &mut SimDisk, loss: Loss) {
    let path = Path::new(match loss {
        Loss::Everything => return disk.replace(),
        Loss::Log => LOG,
        Loss::Vote => HARD_STATE,
    });
    let names = disk.list(path).unwrap_or_default();
    let inside = names.iter().map(|name| path.join(name));
    for file in inside.chain([path.to_path_buf()]) {
        // The directory itself stays; only its contents are removed.
        let _ = disk.remove(&file);
    }
}

/// A machine. Its disk and clock outlive its processes.
#[derive(Clone)]
pub(super) struct Node<W: Workload> {
    pub incarnation: u32,
    pub disk: SimDisk,
    pub clock: NodeClock,
    /// A process that is still recovering from disk. It joins the group when recovery completes.
    pub starting: Option<Box<Starting<W>>>,
    pub running: Option<Running<W>>,
    /// The time until which the process is paused and receives no events.
    pub paused_until: u64,
    /// The time until which its disk completes no writes.
    pub stalled_until: u64,
    /// The time of its last message to a peer.
    pub sent_at: u64,
    /// The reading at which the monotonic clock is frozen, if a planted bug has stopped it.
    pub clock_stopped: Option<Moment>,
    /// The slowdown factor of its disk.
    pub slowness: u64,
    /// The number of operations after which power fails in the next batch that contains a term or a vote.
    pub cut_at_vote: Option<u64>,
    /// Failed disk operations that have stopped a process.
    pub errors_seen: u64,
    /// Every term and vote that its replica tried to persist, and the last one that became durable.
    pub votes: BTreeSet<(Term, Option<NodeId>)>,
    pub durable: HardState,
    /// The index up to which the store has reported the log as durable, excluding entries overwritten since.
    pub promised: Index,
    /// The index of the newest snapshot known to its replica.
    pub snapshot: Index,
    /// Files to remove before the next start. The process must then refuse to start.
    pub missing: Option<Loss>,
}

/// A recovering process and its initial state.
#[derive(Clone)]
pub(super) struct Starting<W: Workload> {
    pub store: Store<W::Machine>,
    pub recovered: Recovered<W::Machine>,
    /// The recovery reads, modelled as a single device batch.
    pub device: Device,
}

/// A process on a machine.
#[derive(Clone)]
pub(super) struct Running<W: Workload> {
    pub replica: Replica<W::Machine>,
    pub store: Store<W::Machine>,
    pub queue: VecDeque<StoreCommand<W::Machine>>,
    /// The state of its storage device.
    pub device: Device,
    /// The client, attempt and call of each pending request.
    pub waiting: BTreeMap<u64, Waiting<W::Call>>,
    /// Its term and commit index at the last check, if it was leader then.
    pub led: Option<(Term, Index)>,
    pub monitor: Monitor,
    /// The index up to which entries have been compared with those of other nodes.
    checked: u64,
    /// The generation and time of the current timer event. All others are stale.
    timer: (u32, u64),
    /// The replica deadline for which that timer was set.
    deadline: u64,
    /// Whether it is campaigning because of a leadership transfer.
    is_ordered: bool,
}

/// The storage device of a process, which handles one batch at a time.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Device {
    /// Whether a batch is in flight.
    pub is_busy: bool,
    /// The number of batches so far.
    pub batches: u64,
    /// The completion time of the current batch.
    pub due: u64,
    /// The generation of the current completion event. All others are stale.
    pub generation: u32,
}

impl<W: Workload> Running<W> {
    pub fn new(replica: Replica<W::Machine>, store: Store<W::Machine>, monitor: Monitor) -> Self {
        let checked = replica.state().applied();
        Running {
            replica,
            store,
            queue: VecDeque::new(),
            device: Device::default(),
            waiting: BTreeMap::new(),
            led: None,
            monitor,
            checked,
            timer: (0, u64::MAX),
            deadline: u64::MAX,
            is_ordered: false,
        }
    }

    /// Checks that no client waits for a command that can no longer commit, because a later term has begun.
    fn check_lost_commands(&self, node: u32) -> Result<(), Violation> {
        let term = self.replica.state().applied_term();
        let oldest = self.waiting.values().next();
        match oldest.filter(|waiting| waiting.term.is_some_and(|proposed_in| proposed_in < term)) {
            Some(waiting) => {
                let message = format!(
                    "{} is still pending although term {term} has begun",
                    waiting.call
                );
                Err(Violation::new("request-timeout", message).at(node))
            }
            None => Ok(()),
        }
    }
}

/// A request that a replica has accepted.
#[derive(Clone, Debug)]
pub(super) struct Waiting<C> {
    /// The client's endpoint.
    pub client: u32,
    pub attempt: u64,
    pub call: C,
    /// The minimum index that a linearizable read must observe: the commit index when it was received.
    pub floor: Index,
    /// The simulated time at which a linearizable read was received.
    pub read_began: Option<u64>,
    /// The node's monotonic time when it was received.
    pub received_at: u64,
    /// The term in which a command was proposed, unless a snapshot that may include it has been installed since.
    pub term: Option<Term>,
}

impl<W: Workload> Node<W> {
    pub fn new(id: u32, plan: &Plan) -> Self {
        Node {
            incarnation: 0,
            disk: SimDisk::new(plan.chance(), id, &plan.disk),
            clock: NodeClock::new(&plan.clocks[id as usize]),
            starting: None,
            running: None,
            paused_until: 0,
            stalled_until: 0,
            sent_at: 0,
            clock_stopped: None,
            slowness: 1,
            cut_at_vote: None,
            errors_seen: 0,
            votes: BTreeSet::new(),
            durable: HardState::default(),
            promised: 0,
            snapshot: 0,
            missing: None,
        }
    }

    /// Returns whether the node has no stored term.
    pub fn is_blank(&self) -> bool {
        self.durable.term == 0
    }

    /// Loses the disk now, or some of its files at the next start, and resets the expected durable state.
    pub fn lose(&mut self, loss: Loss) {
        // Without a stored term, missing files cannot be detected.
        self.missing = Some(loss).filter(|loss| *loss != Loss::Everything && !self.is_blank());
        if self.missing.is_none() {
            self.disk.replace();
        }
        self.durable = HardState::default();
        self.votes.clear();
        self.promised = 0;
        self.snapshot = 0;
    }

    /// Returns whether a process exists, recovering or running.
    pub fn is_up(&self) -> bool {
        self.running.is_some() || self.starting.is_some()
    }

    /// Returns whether a disk operation has failed without stopping a process.
    pub fn has_new_errors(&self) -> bool {
        self.disk.counts().errors > self.errors_seen
    }

    pub fn is_leader(&self) -> bool {
        self.running
            .as_ref()
            .is_some_and(|r| r.replica.raft().role() == Role::Leader)
    }
}

impl<W: Workload> Cluster<W> {
    pub(super) fn timer(&mut self, node: u32, generation: u32) {
        let now = self.now;
        let machine = &mut self.nodes[node as usize];
        let Some(running) = &mut machine.running else {
            return;
        };
        if running.timer.0 != generation {
            return;
        }
        running.timer.1 = u64::MAX;
        running.deadline = u64::MAX;
        let mono = machine.clock.monotonic(now).as_nanos();
        if running.replica.timeout().is_some_and(|at| at <= mono) {
            self.trace.record(now, node, 5, mono, 0);
            running.replica.handle_timeout(mono);
        }
        self.drain(node);
        self.check(self.check_request_timeout(node, mono));
        self.check(self.check_leases().and_then(|()| self.check_failover()));
        if let Some(running) = &mut self.nodes[node as usize].running {
            let checked = running
                .monitor
                .check_deadlines(mono, running.replica.raft());
            self.check(checked);
        }
    }

    /// Checks, after a timer, that no request is older than the timeout. Clients have their own timeouts, so they would
    /// not notice a request that the replica has lost.
    fn check_request_timeout(&self, node: u32, now: u64) -> Result<(), Violation> {
        let running = self.nodes[node as usize].running.as_ref();
        let Some(oldest) = running.and_then(|running| running.waiting.values().next()) else {
            return Ok(());
        };
        let age = now - oldest.received_at;
        let timeout = self.setup.settings.request_timeout;
        if age <= timeout {
            return Ok(());
        }
        let message = format!(
            "expected a response to {} within {timeout} ns; it is still pending after {age} ns",
            oldest.call
        );
        Err(Violation::new("request-timeout", message).at(node))
    }

    /// Processes the replica's outputs, then checks its state.
    pub(super) fn drain(&mut self, node: u32) {
        let mono = self.nodes[node as usize]
            .clock
            .monotonic(self.now)
            .as_nanos();
        while let Some(running) = &mut self.nodes[node as usize].running {
            let Some(output) = running.replica.poll_output() else {
                break;
            };
            match output {
                Output::Send { to, message } => {
                    if let Message::Raft(message) = &message {
                        let conforms = running.monitor.send(message);
                        let hard_state = running.store.durable_hard_state();
                        let index = running.store.durable_index();
                        let checked = durable_promise(message, hard_state, index)
                            .and_then(|()| self.check_acknowledgement(node, message))
                            .and(conforms);
                        self.check(checked);
                        match message.body {
                            holdfast_raft::Body::VoteReply {
                                pre: false,
                                granted: true,
                            } => {
                                self.votes.insert((message.term, message.to, message.from));
                            }
                            holdfast_raft::Body::Vote { .. } => {
                                self.trigger(node, Trigger::VoteRequested);
                            }
                            _ => {}
                        }
                    }
                    self.send_peer(node, to, message);
                }
                Output::Store(command) => {
                    let conforms = running.monitor.store(&command);
                    self.queue_for_disk(node, command);
                    self.check(conforms);
                }
                Output::Reply { request, result } => match &result {
                    Ok((_, outcome)) => self.respond(node, request, Ok(Some(outcome))),
                    Err(rejection) => self.respond(node, request, Err(*rejection)),
                },
                Output::ReadReady { request } => self.respond(node, request, Ok(None)),
                Output::ReadRejected { request, rejection } => {
                    self.respond(node, request, Err(rejection));
                }
                Output::ApplyOnDisk { .. }
                | Output::InstallOnDisk { .. }
                | Output::TakeWholeSnapshot { .. }
                | Output::DropWholeSnapshot => {
                    // No node in this lane has an on-disk state machine.
                }
                Output::Event(event) => {
                    if let ReplicaEvent::Raft(event) = event {
                        running.monitor.event(mono, event);
                    }
                    self.event(node, event);
                }
            }
        }
        self.observe(node);
        self.pump(node);
        self.arm(node);
    }

    /// Checks a replica's storage command and queues it for the disk.
    fn queue_for_disk(&mut self, node: u32, command: StoreCommand<W::Machine>) {
        if let StoreCommand::Persist { entries, .. } = &command {
            self.check(self.check_timestamps(node, entries));
            for entry in entries {
                if let Some(change) = GroupChange::of(entry) {
                    self.change_appended(node, entry, &change);
                }
            }
        }
        let id = u64::from(node) + 1;
        let machine = &mut self.nodes[node as usize];
        let running = machine
            .running
            .as_mut()
            .expect("only a running node writes to storage");
        let raft = running.replica.raft();
        let mut checked = Ok(());
        if let StoreCommand::Persist {
            hard_state,
            entries,
            ..
        } = &command
        {
            if let Some(state) = hard_state {
                machine.votes.insert((state.term, state.vote));
                let durable = running.store.durable_index().max(raft.snapshot_index());
                checked = durable_commit(id, state.commit, durable);
            }
            if let Some(first) = entries.first() {
                let before = raft.term_at(first.index - 1);
                checked = checked.and(self.checker.appended(id, before, entries));
                self.trace
                    .record(self.now, node, 10, first.index, contents(entries));
            }
        }
        running.queue.push_back(command);
        self.check(checked);
    }

    /// Checks a membership change, if this node has just proposed it.
    fn change_appended(&mut self, node: u32, entry: &Entry, change: &GroupChange) {
        let running = self.nodes[node as usize].running.as_ref();
        let raft = running.expect("a running node").replica.raft();
        if raft.role() != Role::Leader || entry.term != raft.term() {
            return;
        }
        let unapplied = raft.entries(raft.applied() + 1, entry.index - 1);
        self.check(single_change(raft.id(), entry.index, unapplied));
        if change.configuration.is_joint() {
            self.trigger(node, Trigger::JointChangeProposed);
        } else {
            self.trigger(node, Trigger::ChangeProposed);
        }
    }

    /// Checks an acknowledgement sent by `node` against the receiving leader's log, if both are still in the message's
    /// term.
    fn check_acknowledgement(
        &self,
        node: u32,
        message: &holdfast_raft::Message,
    ) -> Result<(), Violation> {
        let holdfast_raft::Body::Appended { matched } = message.body else {
            return Ok(());
        };
        let raft = |node: u32| Some(self.nodes[node as usize].running.as_ref()?.replica.raft());
        let (Some(follower), Some(leader)) = (raft(node), raft(message.to as u32 - 1)) else {
            return Ok(());
        };
        let leads = leader.role() == Role::Leader && leader.term() == message.term;
        if !leads || follower.term() != message.term {
            return Ok(());
        }
        acknowledged_prefix(
            message.from,
            matched,
            follower.term_at(matched),
            leader.term_at(matched),
        )
    }

    fn event(&mut self, node: u32, event: ReplicaEvent) {
        match event {
            ReplicaEvent::Applied { index } => self.applied(node, index),
            ReplicaEvent::SnapshotInstalled { index } => {
                self.mark("snapshot-installed");
                self.trigger(node, Trigger::SnapshotInstalled);
                self.nodes[node as usize].snapshot = index;
                let running = self.nodes[node as usize].running.as_mut();
                let running = running.expect("an event of a running node");
                running.checked = index;
                for waiting in running.waiting.values_mut() {
                    waiting.term = None;
                }
                self.check(self.check_configuration(node));
            }
            ReplicaEvent::SnapshotTaken { index } => {
                self.mark("snapshot-taken");
                self.check(self.check_compaction(node, index));
                self.nodes[node as usize].snapshot = index;
            }
            ReplicaEvent::SnapshotResumed { .. } => self.mark("snapshot-resumed"),
            ReplicaEvent::DuplicateSuppressed { .. } => self.mark("duplicate-suppressed"),
            ReplicaEvent::Raft(event) => self.raft_event(node, event),
        }
        self.note(node, || holdfast_observer::describe(&event));
    }

    fn raft_event(&mut self, node: u32, event: holdfast_raft::Event) {
        use holdfast_raft::Event;
        match event {
            Event::Role { role, term } => self.role_changed(node, role, term),
            Event::Conflict { .. } => {
                self.mark("append-conflict-repaired");
                self.trigger(node, Trigger::LogConflict);
            }
            Event::LeaseRead => {
                self.mark("lease-read-served");
                self.check(self.check_lease(node));
            }
            Event::QuorumRead { .. } => self.mark("quorum-read-served"),
            Event::ReadForwarded => self.mark("read-forwarded"),
            Event::LostQuorum => self.mark("leader-lost-quorum"),
            Event::CampaignOrdered => {
                let running = self.nodes[node as usize].running.as_mut();
                running.expect("an event of a running node").is_ordered = true;
                self.trigger(node, Trigger::CampaignOrdered);
            }
            Event::GroupChanged => {
                self.mark("group-changed");
                self.trigger(node, Trigger::ChangeApplied);
            }
            Event::Silent { .. } => self.trigger(node, Trigger::FollowerSilent),
            Event::Transfer { .. } => self.trigger(node, Trigger::TransferBegun),
            Event::Joining { .. } => self.mark("newcomer-met"),
            // The leader quiesces last.
            Event::Rests if self.leader() == Some(node) => {
                self.mark("all-rested");
                self.trigger(node, Trigger::Quiesced);
            }
            Event::Contradiction { index } => {
                let message = format!(
                    "entry {index} was committed on this node, but the leader has a different entry"
                );
                self.violate(Violation::new("committed-entries", message).at(node));
            }
            Event::SnapshotRequested
            | Event::Dismissed
            | Event::Forgot { .. }
            | Event::Responsive { .. }
            | Event::SnapshotNeeded { .. }
            | Event::Leader { .. }
            | Event::Rests
            | Event::Woke
            | Event::Commit { .. } => {}
        }
    }

    fn role_changed(&mut self, node: u32, role: Role, term: u64) {
        let now = self.now;
        self.active_at = now;
        self.trace.record(now, node, 9, term, role as u64);
        self.note_state(node, holdfast_observer::role_name(role), term);
        let Some(running) = &mut self.nodes[node as usize].running else {
            return;
        };
        let was_ordered = running.is_ordered;
        running.is_ordered &= role == Role::Candidate || role == Role::PreCandidate;
        if role == Role::Leader {
            let raft = running.replica.raft();
            let id = u64::from(node) + 1;
            let checked = self.checker.leader(id, term, |index| raft.term_at(index));
            self.check(checked.and_then(|()| self.check_election(node, term)));
            self.check(self.check_stable_leader(node));
            if self.writes_wait() {
                self.mark("leader-changed-during-write");
                if was_ordered {
                    self.mark("leadership-transferred-during-write");
                }
            }
            self.elected(node);
            self.trigger(node, Trigger::Elected);
        }
    }

    fn applied(&mut self, node: u32, index: u64) {
        let running = self.nodes[node as usize].running.as_mut();
        let running = running.expect("an event of a running node");
        let from = running.checked + 1;
        if index < from {
            return;
        }
        running.checked = index;
        let raft = running.replica.raft();
        let term = raft.term();
        let entries = || raft.entries(from, index);
        let mut checked = self.checker.apply(u64::from(node) + 1, term, entries());
        let mut has_grown = false;
        let mut changed = None;
        for entry in entries() {
            if GroupChange::of(entry).is_some() {
                running.monitor.apply_change(raft, entry.index);
            }
            if entry.index == self.reference.applied() + 1 {
                if let Some(change) = GroupChange::of(entry) {
                    self.configurations
                        .push((entry.index, change.configuration.clone()));
                    changed = Some(change.configuration);
                    self.regrouped = self.now;
                }
                let applied = apply_to_reference(&mut self.reference, entry);
                if let Applied::Here(_, Outcome::Applied(outcome)) = applied {
                    checked = checked.and(self.workload.check_applied(entry, &outcome));
                }
                has_grown = true;
            }
        }
        self.note(node, || {
            Some(format!(
                "commits new members: {}",
                super::display::members(&changed?)
            ))
        });
        if has_grown {
            self.workload.committed(self.reference.machine());
        }
        let checked = checked.and_then(|()| self.check_time(node));
        self.check(checked);
        let now = self.now;
        self.trace.record(now, node, 7, index, term);
    }

    /// Checks that a leader gives new commands the time of its own clock, also those that followers forward.
    fn check_timestamps(&self, node: u32, entries: &[Entry]) -> Result<(), Violation> {
        let machine = &self.nodes[node as usize];
        let Some(last) = entries.last().filter(|_| machine.is_leader()) else {
            return Ok(());
        };
        let wall = machine.clock.wall(self.now).as_nanos();
        // Zero stands for the time of the previous command.
        match Envelope::decode(&last.payload).filter(|command| ![0, wall].contains(&command.time)) {
            Some(command) => {
                let message = format!(
                    "entry {} has the time {}, expected {wall}",
                    last.index, command.time
                );
                Err(Violation::new("command-time", message).at(node))
            }
            None => Ok(()),
        }
    }

    /// Checks the membership that a replica has read from a snapshot.
    pub(super) fn check_configuration(&self, node: u32) -> Result<(), Violation> {
        let running = self.nodes[node as usize].running.as_ref();
        let raft = running.expect("a running node").replica.raft();
        let mut changes = self.configurations.iter();
        match changes.rfind(|(index, _)| *index <= raft.applied()) {
            Some((index, expected)) if **raft.configuration() != *expected => {
                let found = raft.configuration();
                let message =
                    format!("the membership is {found:?}, but entry {index} sets {expected:?}");
                Err(Violation::new("equal-state", message).at(node))
            }
            _ => Ok(()),
        }
    }

    /// Checks that replicas agree on the time of the last command, which is the lower bound for the next command's
    /// time.
    fn check_time(&self, node: u32) -> Result<(), Violation> {
        let running = self.nodes[node as usize].running.as_ref();
        let state = running.expect("a running node").replica.state();
        let found = state.last_time();
        let expected = self.reference.last_time();
        if state.applied() != self.reference.applied() || found == expected {
            return Ok(());
        }
        let message = format!(
            "after entry {} the time of the last command is {found}, but the log gives {expected}",
            state.applied()
        );
        Err(Violation::new("equal-state", message).at(node))
    }

    /// Checks the invariants that must hold after every step.
    fn observe(&mut self, node: u32) {
        let Some(running) = &mut self.nodes[node as usize].running else {
            return;
        };
        let raft = running.replica.raft();
        let commit = raft.commit();
        let term = raft.term();
        let last = raft.last_index();
        let checked = self
            .checker
            .progress(u64::from(node) + 1, commit, term, last);
        let before = running.led;
        let leads = (raft.role() == Role::Leader).then_some((term, commit));
        let checked = checked.and_then(|()| match (before, leads) {
            (Some((old_term, old)), Some(_)) if old_term == term && commit > old => {
                let committed = raft.term_at(commit);
                self.checker
                    .committed_by_leader(u64::from(node) + 1, term, committed)
            }
            _ => Ok(()),
        });
        // Without an entry of its own term, an idle leader could not commit older entries or serve reads.
        let last_term = raft.term_at(last);
        let checked = checked.and_then(|()| match leads {
            Some(_) if last_term != Some(term) => {
                let message = format!(
                    "expected the leader's log to end in its term {term}, got {last_term:?}"
                );
                Err(Violation::new("leader-entry", message).at(node))
            }
            _ => Ok(()),
        });
        let checked = checked.and_then(|()| running.check_lost_commands(node));
        running.led = leads;
        let is_disk_idle = running.queue.is_empty() && !running.device.is_busy;
        let durable_commit = is_disk_idle.then(|| running.store.durable_hard_state().commit);
        let conforms = running.monitor.finish_step(raft, durable_commit);
        self.check(checked.and(conforms));
    }

    /// Resets the timer after a change of the clock rate.
    pub(super) fn rearm(&mut self, node: u32) {
        if let Some(running) = &mut self.nodes[node as usize].running {
            running.timer.1 = u64::MAX;
            running.deadline = u64::MAX;
        }
        self.arm(node);
    }

    /// Sets the timer. An early wake-up is cheaper than scheduling a new event for every heartbeat.
    fn arm(&mut self, node: u32) {
        let now = self.now;
        let machine = &mut self.nodes[node as usize];
        let Some(running) = &mut machine.running else {
            return;
        };
        let Some(deadline) = running.replica.timeout() else {
            return;
        };
        // The existing timer covers any deadline that is not earlier.
        if deadline >= running.deadline {
            return;
        }
        running.deadline = deadline;
        let at = machine
            .clock
            .true_time_at(Moment::from_nanos(deadline))
            .max(now);
        if at < running.timer.1 {
            running.timer = (running.timer.0.wrapping_add(1), at);
            let generation = running.timer.0;
            self.heap.push(at, Event::Timer { node, generation });
        }
    }
}

/// Hashes the contents of these entries.
fn contents(entries: &[Entry]) -> u64 {
    entries.iter().fold(0, |sum, entry| {
        content_hash(&(sum, entry.term, bytes_hash(&entry.payload)))
    })
}
