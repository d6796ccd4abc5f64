//! The deterministic core of a replica: Raft, the applied [`State`], pending requests and snapshot transfers.
//!
//! It performs no I/O and reads no clock. Each input is a method of [`Replica`], and each effect is an [`Output`].

mod catch_up;
mod compaction;
mod group;
mod message;
mod output;
mod settings;
mod snapshots;
mod transfer;

pub use message::Message;
pub use output::{DiskApplied, Event, Output};
pub use settings::{Consistency, Rejection, Settings};

use crate::{
    Applied, DiskCommand, Envelope, Outcome, Recovered, RequestId, SnapshotFile, State,
    StateMachine, StoreCommand, StoreDone, Target,
    state::{control::Control, envelope::ENVELOPE_BYTES},
};
use bytes::Bytes;
use holdfast_raft::{
    Body, ConfigError, Entry, Index, Nanos, NodeId, Proposal, ProposeError, Raft, Role, Term,
};
use rand_chacha::ChaCha8Rng;
use snapshots::TransferSnapshot;
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ops::Range,
};
use transfer::Transfers;

/// Maximum unapplied payload bytes queued for the disk state machine. Above this limit, no further log entries are
/// applied.
const MAX_DISK_BACKLOG: usize = 32 << 20;
/// The number of further request timeouts for which a committed command waits for the disk state machine.
const APPLY_EXTENSIONS: u8 = 23;

/// A pending request.
#[derive(Clone, Copy, Debug)]
struct Waiting {
    kind: Kind,
    /// The number of times that its deadline may still be extended.
    extensions: u8,
    /// The term in which the request was made. Only that term's leader can execute it. `None` if a snapshot replaced
    /// entries that may have contained the request.
    term: Option<Term>,
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    Command,
    Read,
}

/// The I/O-free core of a replica: Raft, the replicated state, client sessions, pending requests and snapshot
/// transfers. It is deterministic and `Clone`.
///
/// *Inputs* (`handle_*`) report events, and *commands* (`propose`, `read`, `transfer_leader`) request actions. Both
/// take the monotonic time, which must not decrease. After each such call, drain the *outputs* in order with
/// `poll_output`, and check `timeout` for when to call `handle_timeout`. *Getters* do not change any state.
#[derive(Clone, Debug)]
pub struct Replica<S> {
    settings: Settings,
    raft: Raft,
    state: State<S>,
    origin: u64,
    next_request: u64,
    pending: BTreeMap<u64, Waiting>,
    deadlines: VecDeque<(Nanos, u64)>,
    /// The range of request numbers in each forwarded proposal, kept while any of them may be pending.
    forwarded: VecDeque<(u64, Range<u64>)>,
    /// Reads that may be served once this index is applied.
    ready_reads: BTreeSet<(Index, u64)>,
    /// Messages held until the write that they depend on is durable, ordered by write id.
    withheld: VecDeque<(u64, Vec<holdfast_raft::Message>)>,
    snapshot: Option<SnapshotFile>,
    taking_snapshot: bool,
    transfer_snapshot: Option<TransferSnapshot>,
    /// Whether a snapshot of a file-backed state is being prepared for transfer.
    is_preparing_transfer: bool,
    /// Whether entries that only lagging followers need are read from the stored log, instead of staying in memory.
    evicts: bool,
    /// The size of the last full snapshot that was prepared for a follower.
    transfer_snapshot_bytes: u64,
    /// Whether a member needs a snapshot and none is available.
    wants_snapshot: bool,
    /// Peers known to support membership changes.
    capable_peers: BTreeSet<NodeId>,
    /// The last term in which this replica proposed `AllAble`.
    all_able_term: Term,
    /// The data directory ids reported by peers and by this replica.
    directory_ids: BTreeMap<NodeId, u64>,
    /// The members whose directory ids were in the replicated state at its last change.
    had_directory_ids: BTreeSet<NodeId>,
    /// The term in which this leader last requested directory ids.
    directory_ids_term: Term,
    /// The highest log index that may contain a directory id, as far as this leader knows.
    directory_ids_until: Index,
    unasked_directories: Vec<NodeId>,
    next_directory_id_request: Nanos,
    /// The time at which each directory id was last proposed.
    directory_ids_proposed_at: BTreeMap<(NodeId, u64), Nanos>,
    /// The last term in which this replica proposed a data id.
    marked: Term,
    /// While a removal is pending: this leader's term, and its last heartbeat round before the removal became due.
    removal: Option<(Term, u64)>,
    bytes_since_snapshot: u64,
    applied_before: (Index, Term),
    /// Payload bytes that the disk state machine has not yet applied.
    disk_backlog: usize,
    /// An applied index that is not yet reported to Raft, so that Raft emits no more entries (backpressure).
    deferred_applied: Option<Index>,
    transfers: Transfers,
    /// The peers without a leader that have requested a snapshot, each with the time at which its request expires.
    peer_transfers: BTreeMap<NodeId, Nanos>,
    outputs: VecDeque<Output<S>>,
    /// The applied control entries, each with the state after it.
    controls: VecDeque<(Index, Control, State<S>)>,
}

impl<S: StateMachine> Replica<S> {
    /// Creates a replica from the state that the store recovered. `origin` is a random id, chosen at every start, that
    /// identifies this incarnation's requests.
    pub fn new(
        settings: Settings,
        recovered: Recovered<S>,
        origin: u64,
        rng: ChaCha8Rng,
        now: Nanos,
    ) -> Result<Self, ConfigError> {
        let snapshot = recovered.snapshot;
        let state = recovered.state;
        let raft = Raft::new(
            settings.raft.clone(),
            holdfast_raft::Recovered {
                hard_state: recovered.hard_state,
                snapshot: snapshot
                    .as_ref()
                    .map(|s| s.meta.clone())
                    .unwrap_or_default(),
                entries: recovered.entries,
                applied: state.applied(),
            },
            rng,
            now,
        )?;
        let transfers = Transfers::new(settings.snapshot_retry, settings.snapshot_window);
        let mut replica = Replica {
            applied_before: (state.applied(), state.applied_term()),
            settings,
            raft,
            state,
            origin,
            next_request: 1,
            pending: BTreeMap::new(),
            deadlines: VecDeque::new(),
            forwarded: VecDeque::new(),
            ready_reads: BTreeSet::new(),
            withheld: VecDeque::new(),
            snapshot,
            taking_snapshot: false,
            transfer_snapshot: None,
            is_preparing_transfer: false,
            evicts: false,
            transfer_snapshot_bytes: 0,
            wants_snapshot: false,
            capable_peers: BTreeSet::new(),
            all_able_term: 0,
            marked: 0,
            directory_ids: BTreeMap::new(),
            had_directory_ids: BTreeSet::new(),
            directory_ids_term: 0,
            directory_ids_until: 0,
            unasked_directories: Vec::new(),
            next_directory_id_request: 0,
            directory_ids_proposed_at: BTreeMap::new(),
            removal: None,
            bytes_since_snapshot: 0,
            disk_backlog: 0,
            deferred_applied: None,
            transfers,
            peer_transfers: BTreeMap::new(),
            outputs: VecDeque::new(),
            controls: VecDeque::new(),
        };
        let group = replica.raft.configuration().clone();
        // Without a snapshot, only Raft knows the initial members.
        replica.state.set_group(group.clone());
        replica.update_sendable();
        if group.is_alone(replica.raft.id()) {
            // The only voter can campaign immediately, unless it must query other replicas first.
            replica.raft.campaign_soon(now);
        }
        replica.drain_raft(now);
        Ok(replica)
    }

    /// Enables quiescence after the group has been idle for `quiet`. See [`Raft::rest_after`].
    pub fn rest_after(&mut self, now: Nanos, quiet: Nanos) {
        self.raft.rest_after(now, quiet);
    }

    /// Wakes the group, or keeps it awake, because there is work to do.
    pub fn wake(&mut self, now: Nanos) {
        self.raft.wake(now);
        self.drain_raft(now);
    }

    // ---- Inputs ----

    /// Handles a message from a peer. `wall` is this host's wall-clock time in nanoseconds since the epoch. A leader
    /// uses it to timestamp forwarded proposals.
    pub fn handle_message(&mut self, now: Nanos, wall: u64, message: Message) {
        match message {
            Message::Raft(mut message) => {
                // The leader replaces the follower's timestamp, so that a follower's clock cannot move the log's time.
                if let Body::Propose { payloads, .. } = &mut message.body
                    && self.raft.role() == Role::Leader
                {
                    payloads.retain_mut(|payload| match Envelope::stamp(payload, wall) {
                        Some(stamped) => {
                            *payload = stamped;
                            true
                        }
                        None => false,
                    });
                }
                // Ignore a bare snapshot message, because its data has not been received. Snapshots are sent as chunks.
                if !matches!(message.body, Body::Snapshot { .. }) {
                    self.raft.handle_message(now, message);
                }
            }
            Message::SnapshotChunk {
                from,
                term,
                meta,
                total,
                checksum,
                offset,
                bytes,
            } => {
                let file = SnapshotFile {
                    meta,
                    bytes: total,
                    checksum,
                    is_whole: true,
                };
                self.receive_chunk(now, from, term, file, offset, bytes);
            }
            Message::SnapshotReceived {
                from,
                index,
                received,
                complete,
            } => self.continue_transfer(now, from, index, received, complete),
        }
        self.drain_raft(now);
    }

    /// Handles the expiry of [`timeout`](Replica::timeout). Calling it early has no effect.
    pub fn handle_timeout(&mut self, now: Nanos) {
        if self.raft.timeout().is_some_and(|at| at <= now) {
            self.raft.handle_timeout(now);
        }
        while let Some((_, number)) = self.deadlines.pop_front_if(|(at, _)| *at <= now) {
            self.expire(now, number);
        }
        self.end_unwanted_transfers(now);
        while let Some(retry) = self.transfers.due(now) {
            self.request_chunk(retry);
        }
        self.release_if_unused(now);
        self.release_evicted_if_unused();
        self.advance_membership_change(now);
        self.drain_raft(now);
    }

    /// Handles the completion of a store command.
    pub fn handle_stored(&mut self, now: Nanos, done: StoreDone<S>) {
        match done {
            StoreDone::Persisted { id } => {
                let (expected, promises) = self.withheld.pop_front().expect("one per persist");
                assert_eq!(expected, id, "writes must complete in order");
                self.raft.handle_persisted(now, id);
                // These messages depend on the write. Had a vote or an acknowledgement been sent earlier, a crash could
                // make this replica forget what its peer has already counted.
                for message in promises {
                    self.send_raft(now, message);
                }
            }
            StoreDone::SnapshotTaken(file) => self.snapshot_taken(now, file),
            StoreDone::Chunk {
                to,
                file,
                offset,
                bytes,
            } => {
                // The transfer or the leadership may have ended while the chunk was being read.
                let is_needed = self
                    .transfers
                    .was_read(to, &file, offset, bytes.len() as u64);
                if is_needed && let Some(term) = self.chunk_term(to) {
                    let message = Message::chunk(self.raft.id(), term, file, offset, bytes);
                    self.outputs.push_back(Output::Send { to, message });
                    if let Some(chunk) = self.transfers.next_chunk(to) {
                        self.request_chunk(chunk);
                    }
                }
            }
            // Retrying the read cannot succeed. After the failure, Raft probes the follower again.
            StoreDone::ChunkGone { to } => {
                self.transfers.end(to);
                self.take_back();
                self.raft
                    .report_snapshot(now, to, holdfast_raft::SnapshotStatus::Failed);
            }
            StoreDone::Received {
                from,
                file,
                received,
                resumed,
                complete,
            } => {
                let index = file.meta.index;
                let is_complete = complete.is_some();
                if self.transfers.note_source(from, &file) || resumed {
                    let event = Event::SnapshotResumed { offset: received };
                    self.outputs.push_back(Output::Event(event));
                }
                if let Some(state) = complete {
                    self.install(file, *state);
                }
                let message = Message::SnapshotReceived {
                    from: self.raft.id(),
                    index,
                    received,
                    complete: is_complete,
                };
                self.outputs.push_back(Output::Send { to: from, message });
            }
        }
        self.drain_raft(now);
    }

    /// Reports that the disk state machine has applied commands, in submission order. Commands that it had already
    /// applied before a restart are skipped and have no outcome.
    pub fn handle_disk_applied(&mut self, now: Nanos, done: Vec<DiskApplied>) {
        for done in done {
            // A skipped command was counted in the backlog too.
            self.disk_backlog -= done.bytes;
            let Some(outcome) = done.outcome else {
                continue;
            };
            // Request numbers are unique only within an incarnation, and the log has those of all replicas.
            if done.request.origin == self.origin
                && self.pending.remove(&done.request.number).is_some()
            {
                self.outputs.push_back(Output::Reply {
                    request: done.request,
                    result: Ok((done.index, Outcome::Applied(outcome))),
                });
            }
        }
        if self.disk_backlog <= MAX_DISK_BACKLOG
            && let Some(index) = self.deferred_applied.take()
        {
            self.raft.handle_applied(now, index);
        }
        self.drain_raft(now);
    }

    /// Reports that `peer` is unreachable, because its queue is full or its connection failed.
    pub fn handle_unreachable(&mut self, now: Nanos, peer: NodeId) {
        self.raft.report_unreachable(now, peer);
        self.drain_raft(now);
    }

    /// Reports that part of a large message was received from `peer`.
    pub fn handle_partial(&mut self, now: Nanos, peer: NodeId) {
        self.raft.report_partial(now, peer);
        self.drain_raft(now);
    }

    /// Reports that part of a large message was delivered to `peer`. Only a leader counts that as contact: a follower's
    /// upload does not show that the peer still leads it. The peer may have been deposed, or have removed this node.
    pub fn handle_delivered(&mut self, now: Nanos, peer: NodeId) {
        if self.raft.role() == Role::Leader {
            self.handle_partial(now, peer);
        }
    }

    // ---- Commands ----

    /// Proposes a batch of commands. Returns one result per command, in order: either the request id that
    /// [`Output::Reply`] will carry, or an immediate rejection.
    pub fn propose<T: Into<Target>>(
        &mut self,
        now: Nanos,
        wall: u64,
        commands: impl IntoIterator<Item = (T, Bytes)>,
    ) -> Vec<Result<RequestId, Rejection>> {
        let mut results = Vec::new();
        let mut payloads = Vec::new();
        for (target, payload) in commands {
            if payload.len() > self.settings.max_command_bytes {
                results.push(Err(Rejection::TooLarge));
            } else if self.pending.len() + payloads.len() >= self.settings.max_pending {
                results.push(Err(Rejection::Overloaded));
            } else {
                let request = self.name();
                results.push(Ok(request));
                payloads.push(
                    Envelope {
                        time: wall,
                        request,
                        target: target.into(),
                        payload,
                    }
                    .encode(),
                );
            }
        }
        if payloads.is_empty() {
            return results;
        }
        let count = payloads.len() as u64;
        let rejected = match self.raft.propose(now, payloads) {
            Ok(Proposal::Appended { .. }) => None,
            Ok(Proposal::Forwarded { number, .. }) => {
                // The leader rejects a forwarded proposal as a whole. Only accepted commands were numbered, so their
                // numbers are consecutive.
                let requests = self.next_request - count..self.next_request;
                self.forwarded.push_back((number, requests));
                None
            }
            Err(ProposeError::NoLeader | ProposeError::Transferring) => Some(Rejection::NoLeader),
            Err(_) => Some(Rejection::Overloaded),
        };
        for result in &mut results {
            match (*result, rejected) {
                (Ok(_), Some(rejection)) => *result = Err(rejection),
                (Ok(request), None) => self.await_outcome(now, request.number, Kind::Command),
                (Err(_), _) => {}
            }
        }
        self.drain_raft(now);
        results
    }

    /// Requests a read. [`Output::ReadReady`] or [`Output::ReadRejected`] follows, possibly immediately.
    pub fn read(&mut self, now: Nanos, consistency: Consistency) -> Result<RequestId, Rejection> {
        if self.pending.len() >= self.settings.max_pending {
            return Err(Rejection::Overloaded);
        }
        let request = self.name();
        match consistency {
            Consistency::Stale => self.outputs.push_back(Output::ReadReady { request }),
            Consistency::Linearizable => {
                match self.raft.read(now, request.number) {
                    Ok(()) => self.await_outcome(now, request.number, Kind::Read),
                    Err(holdfast_raft::ReadError::NoLeader) => return Err(Rejection::NoLeader),
                    Err(_) => return Err(Rejection::Overloaded),
                }
                self.drain_raft(now);
            }
        }
        Ok(request)
    }

    /// Requests a leadership transfer to `to`.
    pub fn transfer_leader(&mut self, now: Nanos, to: NodeId) {
        self.raft.transfer_leader(now, to);
        self.drain_raft(now);
    }

    // ---- Outputs ----

    /// Returns the next output, or `None` if there are no more.
    pub fn poll_output(&mut self) -> Option<Output<S>> {
        self.outputs.pop_front()
    }

    /// Returns when to call [`handle_timeout`](Replica::handle_timeout), on the monotonic clock.
    pub fn timeout(&self) -> Option<Nanos> {
        let raft = self.raft.timeout();
        let deadline = self.deadlines.front().map(|(at, _)| *at);
        let transfer = self.transfers.timeout();
        let first = |a: Option<Nanos>, b| a.zip(b).map(|(a, b)| a.min(b)).or(a).or(b);
        first(
            first(raft, deadline),
            first(transfer, self.transfer_snapshot_deadline()),
        )
    }

    // ---- Getters ----

    /// Returns the replicated state as of the last applied entry.
    pub fn state(&self) -> &State<S> {
        &self.state
    }

    /// Returns the Raft core.
    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    /// Returns the replica's settings.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Returns the latest durable snapshot.
    pub fn snapshot(&self) -> Option<&SnapshotFile> {
        self.snapshot.as_ref()
    }

    /// Returns whether the disk state machine's backlog exceeds its limit. If so, no more commands should be proposed
    /// for it.
    pub fn is_disk_behind(&self) -> bool {
        self.disk_backlog > MAX_DISK_BACKLOG
    }

    /// Returns the number of pending requests.
    pub fn pending(&self) -> usize {
        self.pending.len()
    }

    /// Returns this incarnation's id, as used in [`RequestId::origin`].
    pub fn origin(&self) -> u64 {
        self.origin
    }

    // ---- Requests ----

    fn name(&mut self) -> RequestId {
        let number = self.next_request;
        self.next_request += 1;
        self.request(number)
    }

    fn request(&self, number: u64) -> RequestId {
        RequestId {
            origin: self.origin,
            number,
        }
    }

    fn await_outcome(&mut self, now: Nanos, number: u64, kind: Kind) {
        let term = Some(self.raft.term());
        self.pending.insert(
            number,
            Waiting {
                kind,
                term,
                extensions: 0,
            },
        );
        let deadline = now.saturating_add(self.settings.request_timeout);
        // All requests have the same timeout and the clock is monotonic, so appending keeps the queue sorted.
        self.deadlines.push_back((deadline, number));
        assert!(self.pending.len() <= self.settings.max_pending);
    }

    /// Times a request out. A command that is committed and only waits for the disk state machine gets more time, because
    /// its client would send it again.
    fn expire(&mut self, now: Nanos, number: u64) {
        match self.pending.get_mut(&number) {
            Some(waiting) if waiting.extensions > 0 => {
                waiting.extensions -= 1;
                let deadline = now.saturating_add(self.settings.request_timeout);
                self.deadlines.push_back((deadline, number));
            }
            _ => self.reject(number, Rejection::TimedOut),
        }
    }

    /// Rejects a request if it is still pending.
    fn reject(&mut self, number: u64, rejection: Rejection) {
        let Some(waiting) = self.pending.remove(&number) else {
            return;
        };
        let request = self.request(number);
        self.outputs.push_back(match waiting.kind {
            Kind::Command => Output::Reply {
                request,
                result: Err(rejection),
            },
            Kind::Read => Output::ReadRejected { request, rejection },
        });
    }

    /// Rejects the requests in a forwarded proposal that the leader rejected. They will never be applied.
    fn reject_forwarded(&mut self, number: u64) {
        let passed_on = self.forwarded.iter().find(|(n, _)| *n == number);
        let requests = passed_on.map_or(0..0, |(_, requests)| requests.clone());
        for request in requests {
            self.reject(request, Rejection::Overloaded);
        }
    }

    /// Rejects requests made before `term`, whose first entry is about to be applied. No entry of an older term can
    /// follow it, and a forwarded proposal is accepted only in its own term, so these requests will never be applied.
    fn reject_older_than(&mut self, term: Term) {
        // A read that already has its index was confirmed by a leader, and stays valid in later terms.
        let ready: BTreeSet<u64> = self.ready_reads.iter().map(|(_, number)| *number).collect();
        let is_lost = |(number, waiting): &(&u64, &Waiting)| {
            waiting.term.is_some_and(|sent_in| sent_in < term) && !ready.contains(number)
        };
        let lost: Vec<u64> = self
            .pending
            .iter()
            .filter(is_lost)
            .map(|(number, _)| *number)
            .collect();
        for number in lost {
            self.reject(number, Rejection::LeaderChanged);
        }
    }

    /// Removes the deadlines of completed requests, so that the queue stays about as short as the list of pending
    /// requests.
    fn trim_deadlines(&mut self) {
        while self
            .deadlines
            .front()
            .is_some_and(|(_, number)| !self.pending.contains_key(number))
        {
            self.deadlines.pop_front();
        }
        let waiting = self.pending.keys().next().copied();
        while self
            .forwarded
            .front()
            .is_some_and(|(_, requests)| waiting.is_none_or(|first| requests.end <= first))
        {
            self.forwarded.pop_front();
        }
    }

    // ---- Raft's outputs ----

    fn drain_raft(&mut self, now: Nanos) {
        while let Some(output) = self.raft.poll_output() {
            match output {
                holdfast_raft::Output::Send(message) => self.send_raft(now, message),
                holdfast_raft::Output::Persist(persist) => {
                    self.withheld.push_back((persist.id, persist.after));
                    self.outputs.push_back(Output::Store(StoreCommand::Persist {
                        id: persist.id,
                        hard_state: persist.hard_state,
                        install: persist.snapshot,
                        entries: persist.entries,
                    }));
                }
                holdfast_raft::Output::Apply(entries) => self.apply(now, &entries),
                holdfast_raft::Output::ReadReady { context, index } => {
                    // The index is committed, but may not be applied here yet. Serving the read now could miss a write.
                    self.ready_reads.insert((index, context));
                }
                holdfast_raft::Output::ProposalRejected { number } => self.reject_forwarded(number),
                holdfast_raft::Output::ReadRejected { context } => {
                    self.reject(context, Rejection::Overloaded);
                }
                holdfast_raft::Output::Event(event) => self.handle_raft_event(event),
            }
        }
        self.serve_reads();
        self.trim_deadlines();
    }

    fn send_raft(&mut self, now: Nanos, message: holdfast_raft::Message) {
        let to = message.to;
        // The joining replica retries promptly.
        if matches!(message.body, Body::Admit { .. }) && !self.may_admit(now, to) {
            return;
        }
        // Raft's snapshot message has no data, so a chunked transfer replaces it. Term 0 marks one for a peer without a
        // leader.
        if matches!(message.body, Body::Snapshot { .. }) {
            if message.term == 0 {
                return self.send_snapshot_to_peer(now, to);
            }
            // From now on the chunks must carry this leader's term, which `chunk_term` omits for a peer transfer.
            self.peer_transfers.remove(&to);
            match self.sendable() {
                Some(file) => {
                    let chunk = self.transfers.begin(now, to, file);
                    self.request_chunk(chunk);
                }
                None => self
                    .raft
                    .report_snapshot(now, to, holdfast_raft::SnapshotStatus::Failed),
            }
            return;
        }
        self.outputs.push_back(Output::Send {
            to,
            message: Message::Raft(message),
        });
    }

    fn apply(&mut self, now: Nanos, entries: &[Entry]) {
        let changed = self.state.members().changed();
        for entry in entries {
            self.applied_before = (self.state.applied(), self.state.applied_term());
            self.bytes_since_snapshot += entry.payload.len() as u64;
            if entry.term > self.state.applied_term() {
                self.reject_older_than(entry.term);
            }
            match self.state.apply(entry) {
                Applied::Nothing => {}
                Applied::Here(request, outcome) => {
                    self.handle_applied_command(entry.index, request, outcome)
                }
                Applied::OnDisk(request, command) => self.apply_on_disk(request, command),
            }
            self.queue_control(entry);
            // This must follow the entry's command for the disk state machine, because the snapshot includes it.
            self.take_snapshot_if_due();
        }
        if self.state.members().changed() != changed {
            // The members and their addresses must be known again after a restart, without waiting for a leader.
            self.raft.keep_commit();
            self.forget_directory_ids();
        }
        if let Some(last) = entries.last() {
            let event = Event::Applied { index: last.index };
            self.outputs.push_back(Output::Event(event));
            // Raft limits the entries that are not reported as applied, so withholding the index bounds the disk state
            // machine's queue.
            if self.disk_backlog > MAX_DISK_BACKLOG {
                self.deferred_applied = Some(last.index);
            } else {
                self.raft.handle_applied(now, last.index);
            }
        }
    }

    fn handle_applied_command(&mut self, index: Index, request: RequestId, outcome: Outcome) {
        if matches!(outcome, Outcome::Duplicate(_) | Outcome::NotRetained) {
            let event = Event::DuplicateSuppressed { index };
            self.outputs.push_back(Output::Event(event));
        }
        if request.origin == self.origin && self.pending.remove(&request.number).is_some() {
            let result = Ok((index, outcome));
            self.outputs.push_back(Output::Reply { request, result });
        }
    }

    fn apply_on_disk(&mut self, request: RequestId, command: DiskCommand) {
        self.disk_backlog += command.payload.len();
        if request.origin == self.origin
            && let Some(waiting) = self.pending.get_mut(&request.number)
        {
            // The command is committed, so the disk state machine returns its outcome even if the leader changes.
            waiting.term = None;
            waiting.extensions = APPLY_EXTENSIONS;
        }
        self.outputs
            .push_back(Output::ApplyOnDisk { command, request });
    }

    fn serve_reads(&mut self) {
        while let Some(&(index, number)) = self.ready_reads.first() {
            if index > self.state.applied() {
                break;
            }
            self.ready_reads.pop_first();
            // Skip reads that have already timed out.
            if self.pending.remove(&number).is_some() {
                let request = self.request(number);
                self.outputs.push_back(Output::ReadReady { request });
            }
        }
    }

    /// Returns the maximum payload size of a log entry: one command and its envelope.
    pub fn max_entry_bytes(settings: &Settings) -> usize {
        settings.max_command_bytes + ENVELOPE_BYTES
    }
}
