//! Taking, sending, receiving and installing snapshots.

use super::{Event, Output, Replica, transfer::ChunkRead};
use crate::{Message, SnapshotFile, State, StateFiles, StateMachine, StoreCommand};
use bytes::Bytes;
use holdfast_planted::planted;
use holdfast_raft::{Body, Configuration, Index, Nanos, NodeId, Role, Term};
use std::sync::Arc;

/// A full snapshot kept for followers, because the replica's local snapshots omit the disk state machine's data.
#[derive(Clone, Debug)]
pub(super) struct TransferSnapshot {
    file: SnapshotFile,
    /// The last time that the snapshot was found to be in use.
    needed_at: Nanos,
}

impl<S: StateMachine> Replica<S> {
    /// Takes a snapshot if one is due. Snapshot points depend only on the log, not on batch boundaries, so replicas
    /// take identical snapshots and one can resume a transfer that another started.
    pub(super) fn take_snapshot_if_due(&mut self) {
        let (last, bytes) = self
            .snapshot
            .as_ref()
            .map_or((0, 0), |s| (s.meta.index, s.bytes));
        // Scale the threshold with the snapshot size, so that a large state is not rewritten too often.
        let enough = self.settings.snapshot_bytes.max(bytes);
        let due = self.wants_snapshot
            || self.machine_wants_snapshot()
            || self
                .state
                .applied()
                .is_multiple_of(self.settings.snapshot_entries)
            || self.bytes_since_snapshot >= enough;
        // A snapshot of a halted state would let compaction remove the command that halted it, which a fixed program
        // must still apply.
        let is_halted = self.state.halted().is_some();
        if !due || is_halted || self.taking_snapshot || self.state.applied() <= last {
            return;
        }
        self.taking_snapshot = true;
        self.wants_snapshot = false;
        self.bytes_since_snapshot = 0;
        self.state.seal();
        let mut state = Box::new(self.state.clone());
        if planted!("applied-index-behind-state") && self.applied_before.0 > last {
            let (applied, term) = self.applied_before;
            *state = state.with_applied_index_behind(applied, term);
        }
        let mut meta = state.meta();
        if planted!("founders-in-snapshot") {
            meta.membership = Arc::new(self.settings.raft.membership.clone());
        }
        self.outputs
            .push_back(Output::Store(StoreCommand::TakeSnapshot { meta, state }));
    }

    fn machine_wants_snapshot(&self) -> bool {
        let files = self.state.machine().files();
        files.is_some_and(StateFiles::wants_snapshot)
    }

    pub(super) fn snapshot_taken(&mut self, now: Nanos, file: SnapshotFile) {
        self.taking_snapshot = false;
        self.refresh_files();
        // Raft may not have been given this applied index yet; see `deferred_applied`.
        self.raft.handle_applied(now, file.meta.index);
        self.adopt_snapshot(file);
        // The state machine may have filled up during the write, and no further entry may come to trigger the check.
        if self.machine_wants_snapshot() {
            self.take_snapshot_if_due();
        }
    }

    /// Makes the state machine [switch to](StateFiles::refresh) its newly written files.
    pub fn refresh_files(&mut self) {
        self.state.refresh_files();
    }

    /// Creates a snapshot for a follower that needs one when none is available to send.
    pub(super) fn want_snapshot(&mut self) {
        if self.state.halted().is_some() {
            return;
        }
        // A local snapshot that contains the full state can be sent as it is, so no second file is needed.
        if self.snapshot.as_ref().is_none_or(|own| own.is_whole) {
            self.wants_snapshot = true;
            return self.take_snapshot_if_due();
        }
        // An earlier snapshot may still be in flight to another follower.
        if !self.taking_snapshot && !self.is_preparing_transfer && self.transfer_snapshot.is_none()
        {
            self.taking_snapshot = true;
            self.state.seal();
            self.is_preparing_transfer = self.state.files().is_some();
            let state = Box::new(self.state.clone());
            self.outputs.push_back(Output::TakeWholeSnapshot {
                meta: state.meta(),
                state,
            });
        }
    }

    /// Reports that a snapshot of a file-backed state could not be prepared for transfer. Another attempt is made when
    /// a follower next needs one.
    pub fn handle_no_whole_snapshot(&mut self) {
        self.is_preparing_transfer = false;
    }

    /// Reports that a full snapshot is ready to send. See [`Output::TakeWholeSnapshot`].
    pub fn handle_whole_snapshot(&mut self, now: Nanos, file: SnapshotFile) {
        let was_preparing = std::mem::take(&mut self.is_preparing_transfer);
        self.transfer_snapshot_bytes = file.bytes;
        if was_preparing && self.evicts && !self.has_log_after(&file) {
            // The log reached its limit meanwhile, so a follower would need another snapshot after this one.
            return self.outputs.push_back(Output::DropWholeSnapshot);
        }
        self.transfer_snapshot = Some(TransferSnapshot {
            file,
            needed_at: now,
        });
        self.update_sendable();
    }

    /// Returns the index of the full snapshot in transfer, if the log after it is still retained.
    pub(super) fn transfer_index(&self) -> Option<Index> {
        let file = &self.transfer_snapshot.as_ref()?.file;
        (self.evicts && self.has_log_after(file) && self.transfers.is_sending(file))
            .then_some(file.meta.index)
    }

    fn has_log_after(&self, snapshot: &SnapshotFile) -> bool {
        snapshot.meta.index + 1 >= self.raft.first_retained()
    }

    /// Returns the snapshot to send to followers.
    pub(super) fn sendable(&self) -> Option<SnapshotFile> {
        let full = self.transfer_snapshot.as_ref().map(|full| &full.file);
        full.or(self.snapshot.as_ref()).cloned()
    }

    /// Notifies Raft of the snapshot that can be sent.
    pub(super) fn update_sendable(&mut self) {
        let is_partial = self.snapshot.as_ref().is_some_and(|own| !own.is_whole);
        let full = || {
            self.transfer_snapshot
                .as_ref()
                .map(|full| full.file.meta.clone())
        };
        // A partial local snapshot must never be offered. Index 0 makes Raft request a full one when a follower needs
        // it.
        let other = is_partial.then(|| full().unwrap_or_default());
        self.raft.send_other_snapshot(other);
    }

    /// Returns when to next check whether the full snapshot is still needed.
    pub(super) fn transfer_snapshot_deadline(&self) -> Option<Nanos> {
        let timeout = 2 * self.settings.raft.election_timeout;
        let full = self.transfer_snapshot.as_ref();
        full.map(|full| full.needed_at.saturating_add(timeout))
    }

    pub(super) fn release_if_unused(&mut self, now: Nanos) {
        if self
            .transfer_snapshot_deadline()
            .is_none_or(|until| until > now)
        {
            return;
        }
        match &mut self.transfer_snapshot {
            Some(full) if self.transfers.is_sending(&full.file) => full.needed_at = now,
            _ => self.take_back(),
        }
    }

    /// Drops a full snapshot whose recipients are unresponsive, once the log after it is gone. It would keep obsolete
    /// files on disk, and prevent a newer snapshot for another follower.
    fn release_if_abandoned(&mut self) {
        let Some(TransferSnapshot { file, .. }) = &self.transfer_snapshot else {
            return;
        };
        let is_stalled =
            self.transfers.is_sending(file) && self.raft.oldest_snapshot_sent().is_none();
        if self.evicts && !self.has_log_after(file) && is_stalled {
            self.take_back();
        }
    }

    pub(super) fn take_back(&mut self) {
        if self.transfer_snapshot.take().is_some() {
            self.update_sendable();
            self.outputs.push_back(Output::DropWholeSnapshot);
        }
    }

    /// Records a durable snapshot and compacts the log.
    pub(super) fn adopt_snapshot(&mut self, file: SnapshotFile) {
        // A newer snapshot from the leader may have been installed while this one was being written.
        let index = file.meta.index;
        if self
            .snapshot
            .as_ref()
            .is_some_and(|s| s.meta.index >= index)
        {
            return;
        }
        // Compaction starts only now that the snapshot is durable. Until then, a restart needs the entries that it
        // covers.
        self.raft.handle_snapshot_durable(file.meta.clone());
        let before = self.compact_log(&file);
        self.snapshot = Some(file);
        self.release_if_abandoned();
        self.update_sendable();
        self.compact_files(before);
        self.outputs
            .push_back(Output::Event(Event::SnapshotTaken { index }));
    }

    pub(super) fn request_chunk(&mut self, chunk: ChunkRead) {
        let ChunkRead { to, file, offset } = chunk;
        self.outputs
            .push_back(Output::Store(StoreCommand::ReadChunk { to, file, offset }));
    }

    pub(super) fn continue_transfer(
        &mut self,
        now: Nanos,
        from: NodeId,
        index: Index,
        received: u64,
        complete: bool,
    ) {
        if complete {
            // The follower acknowledges the installed snapshot separately, in a Raft message.
            if self.transfers.complete(from, index) {
                self.raft
                    .report_snapshot(now, from, holdfast_raft::SnapshotStatus::Finished);
            }
        } else if let Some(chunk) = self.transfers.advance(now, from, index, received) {
            self.request_chunk(chunk);
        }
    }

    pub(super) fn receive_chunk(
        &mut self,
        now: Nanos,
        from: NodeId,
        term: Term,
        file: SnapshotFile,
        offset: u64,
        bytes: Bytes,
    ) {
        let is_from_source = if term == 0 {
            self.raft.accepts_from_peer(from, file.meta.index)
        } else {
            // Treat a chunk as a heartbeat from the leader, so that a long transfer does not trigger an election.
            let heartbeat = holdfast_raft::Message {
                from,
                to: self.raft.id(),
                term,
                body: Body::Heartbeat {
                    commit: 0,
                    round: 0,
                },
            };
            self.raft.handle_message(now, heartbeat);
            // Submit a new term to storage before the snapshot that was received in it.
            self.drain_raft(now);
            term == self.raft.term()
        };
        let is_expected = is_from_source
            && self.raft.role() != Role::Leader
            && file.meta.index > self.raft.commit()
            && file.bytes <= crate::snapshot::MAX_SNAPSHOT_BYTES;
        if !is_expected {
            // This replica already has everything in the snapshot. Report it as complete, or the sender would keep
            // retrying.
            if is_from_source && file.meta.index <= self.raft.commit() {
                let message = Message::SnapshotReceived {
                    from: self.raft.id(),
                    index: file.meta.index,
                    received: file.bytes,
                    complete: true,
                };
                self.outputs.push_back(Output::Send { to: from, message });
            }
            return;
        }
        self.outputs
            .push_back(Output::Store(StoreCommand::ReceiveChunk {
                from,
                file,
                offset,
                bytes,
            }));
    }

    /// Passes a verified snapshot to the Raft core, and installs its state if the core accepts it.
    pub(super) fn install(&mut self, file: SnapshotFile, state: State<S>) {
        // The log may have caught up while the last chunk was being stored. Installing would then move the state
        // backwards.
        if file.meta.index <= self.raft.commit() {
            return;
        }
        let index = file.meta.index;
        assert_eq!(
            state.applied(),
            index,
            "a snapshot's state must match its index"
        );
        self.raft.handle_snapshot_received(file.meta.clone());
        // Raft can decline the snapshot, for example if this replica has become the leader.
        if self.raft.snapshot_index() != index {
            return;
        }
        self.state.install(state);
        let meta = &file.meta;
        let group = Configuration::join(&meta.membership, meta.joint.as_deref());
        self.state.set_group(Arc::new(group));
        // The snapshot may include pending commands, so their outcome is now unknown.
        for waiting in self.pending.values_mut() {
            waiting.term = None;
        }
        self.applied_before = (self.state.applied(), self.state.applied_term());
        self.bytes_since_snapshot = 0;
        // Raft continues from the snapshot, which is past the withheld applied index.
        self.deferred_applied = None;
        self.outputs
            .push_back(Output::InstallOnDisk { file: file.clone() });
        self.snapshot = Some(file);
        self.update_sendable();
        let event = Event::SnapshotInstalled { index };
        self.outputs.push_back(Output::Event(event));
        self.outputs
            .push_back(Output::Event(Event::Applied { index }));
    }
}
