//! The leader role: log replication, heartbeats, reads and leadership transfer.

use crate::{
    Body, Entry, Event, GroupChange, Index, LogRead, Message, Nanos, NodeId, Output, Progress,
    Raft, ReadError, Role, SnapshotMeta, Term, progress::Mode, quorum, reads::Read,
};
use holdfast_planted::planted;

impl Raft {
    pub(crate) fn tick_leader(&mut self, now: Nanos) {
        if now >= self.contact.saturating_add(self.config.election_timeout) {
            self.contact = now;
            // A leader that is cut off would otherwise keep accepting requests that it cannot commit (dissertation,
            // 6.2).
            if self.config.check_quorum && !self.is_quorum_active() {
                self.push(Output::Event(Event::LostQuorum));
                self.become_follower(now, self.term, None);
                return;
            }
        }
        // Abort a leadership transfer that has not completed within an election timeout.
        if self
            .transfer
            .is_some_and(|transfer| now >= transfer.deadline)
        {
            self.transfer = None;
            self.auto_leave(now);
        }
        if now >= self.next_heartbeat {
            self.broadcast_heartbeat(now);
        }
    }

    /// Returns whether a quorum has responded since the previous call.
    fn is_quorum_active(&mut self) -> bool {
        let own = self.config.id;
        let progress = &self.progress;
        let result = quorum::joint_vote_result(self.configuration.halves(), |id| {
            let is_active = |p: &Progress| p.id == id && (p.has_new_ack() || id == own);
            Some(progress.iter().any(is_active))
        });
        let mut events = Vec::new();
        for progress in &mut self.progress {
            let node = progress.id;
            let is_silent = !progress.has_new_ack() && progress.id != own;
            progress.mark_checked();
            progress.is_receiving = false;
            if std::mem::replace(&mut progress.is_silent, is_silent) != is_silent {
                events.push(if is_silent {
                    Event::Silent { node }
                } else {
                    Event::Responsive { node }
                });
            }
            progress.active = progress.id == own;
        }
        for event in events {
            self.push(Output::Event(event));
        }
        result == quorum::VoteResult::Won
    }

    pub(crate) fn step_leader(&mut self, now: Nanos, message: Message) {
        let from = message.from;
        // A sender that is not a member would never see the result.
        let is_outside = self.at(from).is_none();
        match message.body {
            Body::Propose {
                incarnation,
                number,
                mut payloads,
            } => {
                // Only `take_change` may append a membership change, whatever the sender has checked.
                payloads.retain(|payload| !GroupChange::is_marked(payload));
                let is_new = self.seen_proposals.take(from, incarnation, number)
                    || planted!("proposal-taken-twice");
                // A rejected proposal is also recorded as seen, so that a duplicate of it is never appended.
                if is_new
                    && !payloads.is_empty()
                    && (is_outside || self.propose_as_leader(now, payloads).is_err())
                {
                    let rejection = Body::ProposalRejected {
                        incarnation,
                        number,
                    };
                    self.send(from, rejection);
                }
            }
            Body::ReadIndex {
                incarnation,
                context,
            } => {
                let read = Read {
                    from,
                    incarnation,
                    context,
                };
                if is_outside || self.take_read(now, read).is_err() {
                    let rejection = Body::ReadRejected {
                        incarnation,
                        context,
                    };
                    self.send(from, rejection);
                }
            }
            Body::TransferLeader { to } => self.begin_transfer(now, to),
            Body::Appended { matched } => self.handle_appended(now, from, matched),
            Body::AppendRejected {
                prev_index,
                hint_index,
                hint_term,
            } => self.handle_rejected(now, from, prev_index, hint_index, hint_term),
            Body::HeartbeatReply { round } => self.handle_heartbeat_reply(now, from, round),
            _ => {}
        }
    }

    fn at(&self, id: NodeId) -> Option<usize> {
        self.progress.iter().position(|p| p.id == id)
    }

    // ---- Replication ----

    pub(crate) fn broadcast_append(&mut self, _now: Nanos) {
        for at in 0..self.progress.len() {
            if self.progress[at].id != self.config.id {
                self.send_append(at, Empty::Send);
            }
        }
    }

    /// Sends missing entries to every follower that can accept more.
    pub(crate) fn send_new_entries(&mut self) {
        for at in 0..self.progress.len() {
            if self.progress[at].id != self.config.id {
                self.send_append(at, Empty::Skip);
            }
        }
    }

    /// Sends a follower its missing entries, limited by the message size and the in-flight window. Returns whether a
    /// message was sent.
    fn send_append(&mut self, at: usize, empty: Empty) -> bool {
        let progress = &mut self.progress[at];
        if progress.is_paused() {
            return false;
        }
        let prev_index = progress.next - 1;
        // The log does not record the membership before its first entry, so send a snapshot, which does.
        if prev_index == 0 && self.has_changed {
            return self.send_snapshot(at);
        }
        let Some(prev_term) = self.log.retained_term_at(prev_index) else {
            return self.send_snapshot(at);
        };
        let full = progress.mode == Mode::Replicate && progress.is_window_full();
        // The entries are evicted. Only one read per follower is outstanding, and `send_evicted` resumes from it.
        if !full && progress.next < self.log.first_index() {
            if !std::mem::replace(&mut progress.is_reading, true) {
                self.log_reads.push_back(LogRead {
                    to: progress.id,
                    first: progress.next,
                    last: self.log.first_index() - 1,
                    max_bytes: self.config.max_append_bytes,
                });
            }
            return false;
        }
        // With a full window, an empty append still goes out. If all appends in flight were lost, its rejection is what
        // restarts replication.
        let entries = if full {
            Vec::new()
        } else {
            let last = self.log.last_index();
            self.log
                .slice(prev_index + 1, last, self.config.max_append_bytes)
        };
        if entries.is_empty() && empty == Empty::Skip {
            return false;
        }
        self.send_entries(at, prev_term, entries);
        true
    }

    /// Sends entries that begin at a follower's next index.
    fn send_entries(&mut self, at: usize, prev_term: Term, entries: Vec<Entry>) {
        let progress = &mut self.progress[at];
        let prev_index = progress.next - 1;
        let commit = self.log.commit;
        let bytes = entries.iter().map(|e| e.payload.len() as u64).sum();
        progress.sent(entries.len(), bytes, self.reads.round());
        progress.sent_commit = commit;
        let to = progress.id;
        self.send(
            to,
            Body::Append {
                prev_index,
                prev_term,
                commit,
                entries,
            },
        );
    }

    /// Sends evicted entries, unless the follower's progress has changed since they were requested.
    pub(crate) fn send_evicted(&mut self, read: LogRead, entries: Vec<Entry>) {
        let is_valid = |(entry, index): (&Entry, Index)| {
            entry.index == index && self.log.evicted.term_at(index) == Some(entry.term)
        };
        let is_usable = !entries.is_empty() && entries.iter().zip(read.first..).all(is_valid);
        // Without this, the follower would wait for entries that cannot be read, instead of receiving a snapshot.
        if !is_usable && read.first >= self.log.evicted.first_index() {
            self.log.evicted.release(Index::MAX);
        }

        let Some(at) = self.at(read.to) else { return };
        let progress = &mut self.progress[at];
        progress.is_reading = false;
        let has_room = !progress.is_paused() && !progress.is_window_full();
        if is_usable
            && has_room
            && progress.next == read.first
            && let Some(prev_term) = self.log.evicted.term_at(read.first - 1)
        {
            self.send_entries(at, prev_term, entries);
        }
        while self.send_append(at, Empty::Skip) {}
    }

    fn send_snapshot(&mut self, at: usize) -> bool {
        let progress = &mut self.progress[at];
        // A snapshot is expensive, and would be outdated by the time an unresponsive follower returns.
        if !progress.active {
            return false;
        }
        let first = self.log.evicted.first_index();
        let meta = match &self.log.to_send {
            // The log no longer continues from this snapshot, so the follower would need another one right away.
            Some(meta) if meta.index + 1 < first => SnapshotMeta::default(),
            Some(meta) => meta.clone(),
            None => self.log.snapshot.clone(),
        };
        if meta.index == 0 {
            self.push(Output::Event(Event::SnapshotRequested));
            return false;
        }
        assert!(
            meta.index + 1 >= first,
            "the snapshot must cover all compacted entries"
        );
        progress.become_snapshot(meta.index);
        let to = progress.id;
        let index = meta.index;
        self.push(Output::Event(Event::SnapshotNeeded { to, index }));
        self.send(to, Body::Snapshot { meta });
        true
    }

    fn handle_appended(&mut self, now: Nanos, from: NodeId, matched: Index) {
        let Some(at) = self.at(from) else { return };
        // A follower cannot match beyond the end of the leader's log.
        if matched > self.log.last_index() {
            return;
        }
        let first = self.log.evicted.first_index();
        let progress = &mut self.progress[at];
        progress.active = true;
        let advanced = progress.acknowledge(matched);
        // Other acknowledgements that add nothing are duplicated or reordered. This one answers a probe that had no new
        // entries, and without it the follower would stay in `Probe`.
        let ends_probe = progress.mode == Mode::Probe && progress.matched == matched;
        if !advanced && !ends_probe {
            return;
        }
        match progress.mode {
            Mode::Probe => progress.become_replicate(),
            // The follower can continue from the log, whether it got there by this snapshot or another.
            Mode::Snapshot(_) if progress.matched + 1 >= first => progress.become_replicate(),
            // The follower has the snapshot, but the entries after it have since been compacted. The next probe detects
            // this.
            Mode::Snapshot(index) if progress.matched >= index => progress.become_probe(),
            Mode::Snapshot(_) => {}
            Mode::Replicate => progress.free_to(matched),
        }
        if self.advance_commit() {
            // The first commit of a term unblocks the reads that a quorum has already confirmed.
            self.release_reads(now);
            self.broadcast_append(now);
        } else if self.can_send_commit(at) {
            self.send_append(at, Empty::Send);
        }
        while self.send_append(at, Empty::Skip) {}
        // The target has caught up, so no voter can reject it for its log (dissertation, 3.10).
        if self.transferee() == Some(from) && self.progress[at].matched == self.log.last_index() {
            self.send_timeout_now(from);
        }
    }

    fn can_send_commit(&self, at: usize) -> bool {
        let progress = &self.progress[at];
        // The second condition skips a follower that already knows the commit of everything that it has been sent.
        self.log.commit > progress.sent_commit && progress.sent_commit < progress.next - 1
    }

    fn handle_rejected(
        &mut self,
        _now: Nanos,
        from: NodeId,
        prev_index: Index,
        hint_index: Index,
        hint_term: u64,
    ) {
        let Some(at) = self.at(from) else { return };
        // The follower's terms up to `hint_index` are at most `hint_term`, so entries here with a higher term cannot
        // match. Skipping them saves a probe for each.
        let hint = if hint_term > 0 {
            self.log.find_conflict_by_term(hint_index, hint_term).index
        } else {
            hint_index
        };
        let trusting = planted!("acknowledge-last-index");
        let progress = &mut self.progress[at];
        progress.active = true;
        let had = progress.matched;
        if trusting && hint_index <= self.log.last_index() {
            progress.acknowledge(hint_index);
        }
        if progress.handle_rejection(prev_index, hint) {
            if progress.matched < had {
                let has = progress.matched;
                let event = Event::Forgot {
                    node: from,
                    had,
                    has,
                };
                self.push(Output::Event(event));
            }
            self.send_append(at, Empty::Send);
        }
    }

    /// Records that the leader's own log is durable up to `index`.
    pub(crate) fn acknowledge_own(&mut self, now: Nanos, index: Index) {
        let own = self.config.id;
        if self.role != Role::Leader {
            return;
        }
        let Some(at) = self.at(own) else { return };
        if self.progress[at].acknowledge(index) && self.advance_commit() {
            self.release_reads(now);
            self.broadcast_append(now);
        }
    }

    /// Advances the commit index to the highest index stored on a quorum, if that entry is from the current term
    /// (§5.4.2). Returns whether it advanced.
    pub(crate) fn advance_commit(&mut self) -> bool {
        let progress = &self.progress;
        let halves = if planted!("old-majority-ignored") {
            [&self.configuration.voters[..], &[]]
        } else {
            self.configuration.halves()
        };
        let index = quorum::joint_committed(halves, |id| {
            progress.iter().find(|p| p.id == id).map(|p| p.matched)
        });
        let index = index.min(self.log.last_index());
        if index <= self.log.commit {
            return false;
        }
        let by_counting = planted!("commit-old-term-by-counting");
        // An entry of an earlier term can be on a majority and still be overwritten by a later leader (figure 8).
        if !by_counting && self.log.term_at(index) != Some(self.term) {
            return false;
        }
        self.log.commit = index;
        true
    }

    // ---- Heartbeats and reads ----

    pub(crate) fn broadcast_heartbeat(&mut self, now: Nanos) {
        self.next_heartbeat = now.saturating_add(self.config.heartbeat_interval);
        let round = self.reads.begin_round(now);
        let is_quiesce = self.can_quiesce(now);
        self.record_quiesce_round(round, is_quiesce);
        for at in 0..self.progress.len() {
            let progress = &mut self.progress[at];
            if progress.id == self.config.id {
                progress.round = round;
                continue;
            }
            // The follower's log is known to match only up to `matched`. A higher commit index could make it commit
            // entries from a deposed leader.
            let commit = progress.matched.min(self.log.commit);
            progress.sent_commit = progress.sent_commit.max(commit);
            let to = progress.id;
            let body = self.heartbeat(to, commit, round, is_quiesce);
            self.send(to, body);
        }
        // A sole voter is its own quorum, and gets no reply that would confirm the round.
        self.confirm_rounds(now);
        self.quiesce_if_acknowledged();
    }

    fn handle_heartbeat_reply(&mut self, now: Nanos, from: NodeId, round: u64) {
        let Some(at) = self.at(from) else { return };
        let last = self.log.last_index();
        let progress = &mut self.progress[at];
        progress.active = true;
        progress.handle_heartbeat_reply(round);
        // Replies can be reordered. A round that has not been sent yet must not count, or it would confirm future
        // reads.
        progress.round = progress.round.max(round.min(self.reads.round()));
        // Appends have no retransmission timer. This one either repeats a lost probe or exposes a gap.
        if progress.matched < last || progress.mode == Mode::Probe {
            self.send_append(at, Empty::Send);
        }
        self.confirm_rounds(now);
        self.quiesce_if_acknowledged();
    }

    /// Confirms the highest heartbeat round that a quorum has acknowledged, and releases the reads waiting for it.
    fn confirm_rounds(&mut self, now: Nanos) {
        let progress = &self.progress;
        let round = quorum::joint_committed(self.configuration.halves(), |id| {
            progress.iter().find(|p| p.id == id).map(|p| p.round)
        });
        self.reads.confirm(round);
        self.release_reads(now);
    }

    pub(crate) fn take_read(&mut self, now: Nanos, read: Read) -> Result<(), ReadError> {
        if self.reads.len() >= self.config.max_pending_reads {
            return Err(ReadError::TooManyReads);
        }
        if self.may_read() && self.holds_lease(now) {
            self.push(Output::Event(Event::LeaseRead));
            let index = self.log.commit;
            self.respond_to_read(read, index);
            return Ok(());
        }
        // Reads are batched: one heartbeat round at a time confirms all reads that arrived before it.
        let idle = self.reads.add(read);
        if planted!("read-joins-round") {
            self.reads.join_first_round();
        }
        if idle {
            self.broadcast_heartbeat(now);
        }
        Ok(())
    }

    /// Returns whether the leader has committed an entry in its own term. Until then, its commit index may be stale
    /// (§6.4).
    fn may_read(&self) -> bool {
        planted!("read-before-commit-in-term")
            || self.log.term_at(self.log.commit) == Some(self.term)
    }

    /// Returns whether the leader holds a lease, during which no other node can be elected.
    ///
    /// A voter that acknowledges a heartbeat round does not vote for the next election timeout E, measured on its own
    /// clock. If clocks drift from real time by at most d, that lasts at least E / (1 + d) of real time after the round
    /// was *sent*. This node's clock also drifts by at most d, so the lease ends when it has measured E * (1 - d) /
    /// (1 + d). Sending `TimeoutNow` voids the lease for the rest of the term, because that message may arrive at any
    /// time.
    pub fn holds_lease(&self, now: Nanos) -> bool {
        if !(self.config.lease_reads && self.config.check_quorum) || self.transferee().is_some() {
            return false;
        }
        let drift = if planted!("lease-without-drift-margin") {
            0
        } else {
            u128::from(self.config.max_clock_drift_ppm)
        };
        let million = 1_000_000_u128;
        let lease =
            u128::from(self.config.election_timeout) * (million - drift) / (million + drift);
        self.reads
            .lease_start()
            .is_some_and(|start| u128::from(now.saturating_sub(start)) < lease)
    }

    pub(crate) fn release_reads(&mut self, now: Nanos) {
        if !self.may_read() {
            return;
        }
        // The commit index is at least what it was when each read arrived, and a later index is still linearizable.
        let index = self.log.commit;
        let ready = self.reads.take_confirmed();
        if !ready.is_empty() {
            let reads = ready.len();
            self.push(Output::Event(Event::QuorumRead { reads }));
        }
        for read in ready {
            self.respond_to_read(read, index);
        }
        // Reads that arrived during the confirmed round would otherwise wait for the next periodic heartbeat.
        if self.reads.wants_round() {
            self.broadcast_heartbeat(now);
        }
    }

    fn respond_to_read(&mut self, read: Read, index: Index) {
        let Read {
            from,
            incarnation,
            context,
        } = read;
        if from == self.config.id {
            self.push(Output::ReadReady { context, index });
        } else {
            self.send(
                from,
                Body::ReadIndexReply {
                    incarnation,
                    context,
                    index,
                },
            );
        }
    }

    // ---- Leadership transfer ----

    pub(crate) fn begin_transfer(&mut self, now: Nanos, to: NodeId) {
        let Some(at) = self.at(to) else { return };
        if to == self.config.id || self.progress[at].is_learner || self.transferee() == Some(to) {
            return;
        }
        let deadline = now.saturating_add(self.config.election_timeout);
        self.transfer = Some(Transfer { to, deadline });
        self.push(Output::Event(Event::Transfer { to }));
        if self.progress[at].matched == self.log.last_index() {
            self.send_timeout_now(to);
        } else {
            self.send_append(at, Empty::Send);
        }
    }

    fn send_timeout_now(&mut self, to: NodeId) {
        // The target's vote requests bypass the voters' promises, on which the lease rests.
        if !planted!("lease-outlives-order") {
            self.reads.void_lease();
        }
        self.send(to, Body::TimeoutNow);
    }
}

/// A leadership transfer in progress.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Transfer {
    pub to: NodeId,
    /// The time at which the transfer is aborted.
    pub deadline: Nanos,
}

/// Whether to send an append message that has no entries.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Empty {
    Send,
    Skip,
}
