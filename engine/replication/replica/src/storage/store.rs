//! The log, the hard state and the snapshots of one replica: recovery at startup, and the commands of the core.

use super::exclusion;
use crate::{
    SharedFiles, StateMachine, StoreError,
    snapshot::{self, Incoming, SnapshotFile},
    state::State,
};
use holdfast_host::Disk;
use holdfast_log::{Log, LogError, Register, oldest_segment};
use holdfast_planted::planted;
use holdfast_raft::{Entry, HardState, Index, LogRead, NodeId, SnapshotMeta};
use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

/// Kind byte of a log record that holds an ordinary entry. Membership changes will get their own.
const KIND_ENTRY: u8 = 1;
/// The default chunk size for snapshot transfers.
pub const SNAPSHOT_CHUNK_BYTES: usize = 256 * 1024;
/// The number of chunks of an incoming snapshot between fsyncs. A restarted process resumes from the last fsync.
const CHUNKS_PER_SYNC: u64 = 32;

/// The payload size at which staged entries are written without waiting for the sync.
const MAX_STAGED_BYTES: usize = 512 << 10;

/// Options for a replica's [`Store`].
#[derive(Clone, Debug)]
pub struct StoreOptions {
    /// The size in bytes at which the log starts a new segment.
    pub segment_bytes: u64,
    /// Maximum payload size of one entry, including the envelope.
    pub max_entry_bytes: u32,
    /// The group's identity. It is included in snapshot checksums, so another group's snapshots fail validation.
    pub group: u64,
    /// The node id. Together with the group, it is included in the log and hard state checksums, so another node's log
    /// and votes fail validation.
    pub node: NodeId,
    /// The chunk size in bytes for snapshot transfers, normally [`SNAPSHOT_CHUNK_BYTES`].
    pub snapshot_chunk_bytes: usize,
}

impl StoreOptions {
    fn identity(&self) -> u64 {
        self.group ^ self.node.wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }
}

/// A storage command from the core. Commands are executed sequentially, in order.
#[derive(Clone, Debug)]
pub enum StoreCommand<S> {
    /// Make term, vote and entries durable.
    Persist {
        /// The id reported in [`StoreDone::Persisted`].
        id: u64,
        /// The term and vote, if they changed.
        hard_state: Option<HardState>,
        /// A durable snapshot that replaces the log. The log is discarded and continues after the snapshot.
        install: Option<SnapshotMeta>,
        /// Entries to append. They replace all existing entries from the first one's index onwards.
        entries: Vec<Entry>,
    },
    /// Write a snapshot of `state`.
    TakeSnapshot {
        /// The snapshot's metadata.
        meta: SnapshotMeta,
        /// The state after `meta.index`.
        state: Box<State<S>>,
    },
    /// Drop log segments that end before `before`, and snapshots before `snapshots_before`.
    Compact {
        /// The first log index to keep.
        before: Index,
        /// The index of the oldest snapshot to keep: the latest one, or one that is being sent.
        snapshots_before: Index,
    },
    /// Read a snapshot chunk for sending.
    ReadChunk {
        /// The recipient.
        to: NodeId,
        /// The snapshot.
        file: SnapshotFile,
        /// The chunk's offset.
        offset: u64,
    },
    /// Store a snapshot chunk received from the leader.
    ReceiveChunk {
        /// The sender.
        from: NodeId,
        /// The snapshot.
        file: SnapshotFile,
        /// The chunk's offset.
        offset: u64,
        /// The chunk's data.
        bytes: bytes::Bytes,
    },
}

/// The result of a storage command.
#[derive(Clone, Debug)]
pub enum StoreDone<S> {
    /// A [`StoreCommand::Persist`] is durable, as are all before it.
    Persisted {
        /// As in the command.
        id: u64,
    },
    /// A snapshot is durable under its final name.
    SnapshotTaken(SnapshotFile),
    /// A snapshot chunk to send.
    Chunk {
        /// The recipient.
        to: NodeId,
        /// The snapshot.
        file: SnapshotFile,
        /// The chunk's offset.
        offset: u64,
        /// The chunk's data.
        bytes: bytes::Bytes,
    },
    /// The snapshot no longer exists because a newer one has replaced it.
    ChunkGone {
        /// The intended recipient.
        to: NodeId,
    },
    /// A chunk was processed, whether or not it was the next one. `received` bytes are now stored.
    Received {
        /// The sender.
        from: NodeId,
        /// The snapshot. Once the transfer is complete, this describes the locally stored file.
        file: SnapshotFile,
        /// The number of bytes received. It is reset to zero if the complete snapshot fails its checksum.
        received: u64,
        /// Whether this chunk resumed a transfer that an earlier process had started.
        resumed: bool,
        /// The snapshot's state, once it is complete, durable and verified.
        complete: Option<Box<State<S>>>,
    },
}

/// The state that a replica recovers from disk.
#[derive(Clone, Debug)]
pub struct Recovered<S> {
    /// The term, the vote, and a lower bound on the commit index.
    pub hard_state: HardState,
    /// The latest snapshot.
    pub snapshot: Option<SnapshotFile>,
    /// The log after the snapshot.
    pub entries: Vec<Entry>,
    /// The state as of the snapshot.
    pub state: State<S>,
    /// A description of the torn write that was truncated from the log, if any. Those bytes had never been
    /// acknowledged.
    pub repaired: Option<String>,
}

/// A replica's durable state: log, hard state and snapshots. It holds no I/O handle; the disk is passed to each call,
/// so that the simulator can clone its worlds by value.
///
/// Writing has two steps, so that many commands share one fsync (group commit): [`write`](Store::write) each command,
/// then call [`sync`](Store::sync) once and pass its results to the core.
#[derive(Clone, Debug)]
pub struct Store<S> {
    directory: PathBuf,
    options: StoreOptions,
    template: S,
    log: Log,
    register: Register,
    durable: HardState,
    staged: Option<HardState>,
    log_dirty: bool,
    /// The payload bytes that are only in the log's buffer.
    staged_bytes: usize,
    incoming: Option<Incoming>,
    /// The disk state machine's local files, which an incoming snapshot may also contain.
    own_files: Option<Arc<dyn SharedFiles>>,
    done: Vec<StoreDone<S>>,
}

impl<S: StateMachine> Store<S> {
    /// Opens or creates the storage in `directory`, which must exist, and recovers its contents.
    pub fn open(
        disk: &mut dyn Disk,
        directory: &Path,
        options: StoreOptions,
        template: S,
    ) -> Result<(Self, Recovered<S>), StoreError> {
        // Check before the register is opened, because that creates the missing file.
        if !planted!("lost-vote-forgiven") {
            check_vote_not_lost(disk, directory)?;
        }
        let (mut register, value) = Register::open(
            disk,
            &directory.join("hard-state"),
            register_options(&options),
        )?;
        Store::recover(
            disk,
            directory,
            options,
            template,
            (register.clone(), value),
        )
        .inspect_err(|_| register.close(disk))
    }

    fn recover(
        disk: &mut dyn Disk,
        directory: &Path,
        options: StoreOptions,
        template: S,
        (register, value): (Register, Option<Vec<u8>>),
    ) -> Result<(Self, Recovered<S>), StoreError> {
        if value.is_some() && !planted!("lost-log-forgiven") {
            check_log_not_lost(disk, directory)?;
        }
        let hard_state = value.map_or(Ok(HardState::default()), |bytes| decode(&bytes))?;
        let (snapshot, state) = newest_snapshot(disk, directory, &options, &template)?;
        let base = snapshot.as_ref().map_or(0, |s| s.meta.index);
        let log_directory = directory.join("log");
        disk.create_dir(&log_directory)?;
        let mut entries = Vec::new();
        let mut unexpected = None;
        let (mut log, recovery) = Log::open(
            disk,
            &log_directory,
            log_options(&options),
            base + 1,
            // Entries covered by the snapshot need not be in the log.
            if hard_state.commit > base {
                hard_state.commit
            } else {
                0
            },
            &mut |record| match decode_entry(record.position, record.kind, record.payload) {
                // A leader may have retained more of these than fit in memory.
                Some(entry) if entry.index < base => {}
                Some(entry) => entries.push(entry),
                None => unexpected = unexpected.or(Some((record.position, record.kind))),
            },
        )?;
        // An unknown record is an error, because skipping it would leave a gap in the entries.
        let fitted = match (unexpected, &snapshot) {
            (Some((position, kind)), _) => Err(StoreError::Inconsistent(format!(
                "log record {position} has unknown kind {kind}"
            ))),
            (None, Some(file)) => fit_log_to_snapshot(disk, &mut log, &mut entries, &file.meta),
            (None, None) if log.first() != 1 => Err(uncovered(log.first())),
            (None, None) => Ok(()),
        };
        fitted.inspect_err(|_| log.abandon(disk))?;
        let recovered = Recovered {
            hard_state,
            snapshot,
            entries,
            state,
            repaired: recovery.torn.map(|torn| torn.to_string()),
        };
        let store = Store {
            directory: directory.to_path_buf(),
            options,
            template,
            log,
            register,
            durable: hard_state,
            staged: None,
            log_dirty: false,
            staged_bytes: 0,
            incoming: None,
            own_files: None,
            done: Vec::new(),
        };
        Ok((store, recovered))
    }

    /// Executes a command. Its changes to the log and hard state are durable after the next [`sync`](Store::sync).
    pub fn write(
        &mut self,
        disk: &mut dyn Disk,
        command: StoreCommand<S>,
    ) -> Result<(), StoreError> {
        let has_entries =
            matches!(&command, StoreCommand::Persist { entries, .. } if !entries.is_empty());
        self.stage(disk, command)?;
        if has_entries {
            self.flush(disk)?;
        }
        Ok(())
    }

    fn flush(&mut self, disk: &mut dyn Disk) -> Result<(), LogError> {
        self.staged_bytes = 0;
        self.log.flush(disk)
    }

    /// Like [`write`](Store::write), but entries may stay in memory until the sync, so that a batch needs one write.
    pub(crate) fn stage(
        &mut self,
        disk: &mut dyn Disk,
        command: StoreCommand<S>,
    ) -> Result<(), StoreError> {
        match command {
            StoreCommand::Persist {
                id,
                hard_state,
                install,
                entries,
            } => {
                self.persist(disk, hard_state, install, entries)?;
                // Only `sync` hands this to the core, so nothing is acknowledged before it is durable.
                self.done.push(StoreDone::Persisted { id });
            }
            StoreCommand::TakeSnapshot { meta, state } => {
                let group = self.options.group;
                let file = snapshot::write(disk, &self.directory, group, &meta, &state, 0)?;
                self.done.push(StoreDone::SnapshotTaken(file));
            }
            StoreCommand::Compact {
                before,
                snapshots_before,
            } => {
                self.log.truncate_prefix(disk, before)?;
                // `remove_before` also deletes old partial snapshots, so a transfer that is writing to one must end
                // first.
                let is_old = |i: &mut Incoming| i.file.meta.index < snapshots_before;
                if let Some(old) = self.incoming.take_if(is_old) {
                    old.abandon(disk)?;
                }
                snapshot::remove_before(disk, &self.directory, snapshots_before)?;
            }
            StoreCommand::ReadChunk { to, file, offset } => {
                let done = match snapshot::read_chunk(
                    disk,
                    &self.directory,
                    &file,
                    offset,
                    self.options.snapshot_chunk_bytes,
                ) {
                    // The file has an unexpected length, so it is not the snapshot being sent.
                    Ok(bytes) if bytes.is_empty() => StoreDone::ChunkGone { to },
                    Ok(bytes) => StoreDone::Chunk {
                        to,
                        file,
                        offset,
                        bytes: bytes.into(),
                    },
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {
                        StoreDone::ChunkGone { to }
                    }
                    Err(error) => return Err(error.into()),
                };
                self.done.push(done);
            }
            StoreCommand::ReceiveChunk {
                from,
                file,
                offset,
                bytes,
            } => {
                let done = self.receive(disk, from, file, offset, bytes)?;
                self.done.push(done);
            }
        }
        Ok(())
    }

    fn persist(
        &mut self,
        disk: &mut dyn Disk,
        hard_state: Option<HardState>,
        install: Option<SnapshotMeta>,
        entries: Vec<Entry>,
    ) -> Result<(), StoreError> {
        if let Some(new) = hard_state {
            let last = self.staged.unwrap_or(self.durable);
            assert!(
                new.term >= last.term,
                "the term must not decrease: {last:?} -> {new:?}"
            );
            assert!(
                new.term > last.term || last.vote.is_none() || new.vote == last.vote,
                "a node votes at most once per term: {last:?} -> {new:?}"
            );
            // The commit index is a hint. It is written along with the term or vote, and after a membership change.
            if new != last {
                self.register.stage(disk, &encode(&new))?;
                self.staged = Some(new);
            }
        }
        if let Some(meta) = install {
            self.flush(disk)?;
            self.log.reset(disk, meta.index + 1)?;
        }
        if let Some(first) = entries.first() {
            // The leader's entries replace a conflicting suffix, which was never committed.
            if first.index < self.log.next() {
                self.log.truncate_suffix(disk, first.index)?;
            }
            for entry in &entries {
                // A record's index is implied by its position, so a gap would renumber all later entries.
                assert_eq!(
                    entry.index,
                    self.log.next(),
                    "appended entries must not leave a gap"
                );
                self.log
                    .append(KIND_ENTRY, &[&entry.term.to_le_bytes(), &entry.payload])?;
                self.staged_bytes += entry.payload.len();
            }
            if self.staged_bytes >= MAX_STAGED_BYTES {
                self.flush(disk)?;
            }
            self.log_dirty = true;
        }
        Ok(())
    }

    /// Reads entries for a lagging follower. Returns none after an error: a snapshot can replace them, and the scrub reports
    /// corruption.
    pub(crate) fn read_entries(&self, disk: &mut dyn Disk, read: LogRead) -> Vec<Entry> {
        let mut entries = Vec::new();
        let result = self
            .log
            .read_from(disk, read.first, read.max_bytes, &mut |record| {
                if record.position <= read.last {
                    entries.extend(decode_entry(record.position, record.kind, record.payload));
                }
            });
        if let Err(error) = result {
            tracing::warn!(target: "holdfast_replica::store", %error, member = read.to, "cannot read the log entries that a member needs");
            entries.clear();
        }
        entries
    }

    fn receive(
        &mut self,
        disk: &mut dyn Disk,
        from: NodeId,
        file: SnapshotFile,
        offset: u64,
        bytes: bytes::Bytes,
    ) -> Result<StoreDone<S>, StoreError> {
        let mut resumed = false;
        // A transfer is identified by its file, not by its sender, so a new leader with the same snapshot continues it.
        if self.incoming.as_ref().is_none_or(|i| i.file != file) {
            if let Some(old) = self.incoming.take() {
                old.abandon(disk)?;
            }
            let stride = self.options.snapshot_chunk_bytes as u64 * CHUNKS_PER_SYNC;
            let own = self.own_files.clone();
            let incoming = Incoming::begin(disk, &self.directory, file.clone(), stride, own)?;
            resumed = incoming.received > 0;
            self.incoming = Some(incoming);
        }
        let incoming = self
            .incoming
            .as_mut()
            .expect("the transfer was started above");
        incoming.write(disk, offset, bytes)?;
        let mut file = file;
        let mut received = incoming.received;
        let mut complete = None;
        if incoming.is_complete() {
            let incoming = self
                .incoming
                .take()
                .expect("the transfer was started above");
            let group = self.options.group;
            match incoming.finish(disk, group, &self.template) {
                Ok((own, state)) => (file, complete) = (own, Some(Box::new(state))),
                // The snapshot was corrupted in transit or locally, and the leader resends it. A local file may be the
                // cause, so stop reusing local files.
                Err(StoreError::Snapshot { .. }) => {
                    received = 0;
                    self.own_files = None;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(StoreDone::Received {
            from,
            file,
            received,
            resumed,
            complete,
        })
    }

    /// Sets the disk state machine's local files, whose contents need not be received in a snapshot.
    pub fn sharing(mut self, files: Option<Arc<dyn SharedFiles>>) -> Self {
        self.own_files = files;
        self
    }

    /// Makes all previous writes durable. Returns the results of the completed commands, in order.
    pub fn sync(&mut self, disk: &mut dyn Disk) -> Result<Vec<StoreDone<S>>, StoreError> {
        // Sync the term and vote first, so that the log never has durable entries from a term later than the stored
        // one.
        if let Some(staged) = self.staged.take() {
            self.register.sync(disk)?;
            self.durable = staged;
        }
        if self.log_dirty {
            self.log.sync(disk)?;
            self.log_dirty = false;
            self.staged_bytes = 0;
        }
        Ok(std::mem::take(&mut self.done))
    }

    /// Syncs and marks the log as cleanly closed, so that the next start knows where it ends. `commit` is stored as a
    /// hint.
    pub fn close(&mut self, disk: &mut dyn Disk, commit: Index) -> Result<(), StoreError> {
        self.sync(disk)?;
        // A majority can commit entries that this log lacks. Recovery would take a stored commit index beyond the log's
        // end for lost data.
        let commit = commit.min(self.log.durable());
        let last = HardState {
            commit: commit.max(self.durable.commit),
            ..self.durable
        };
        self.register.stage(disk, &encode(&last))?;
        self.register.sync(disk)?;
        self.register.close(disk);
        self.log.close(disk)?;
        Ok(())
    }

    /// Returns the durable term and vote.
    pub fn durable_hard_state(&self) -> HardState {
        self.durable
    }

    /// Returns the last durable log index.
    pub fn durable_index(&self) -> Index {
        self.log.durable()
    }
}

/// Checks that none of a replica's files is missing. Returns true if they depend on data that the disk state machine
/// must have. This is read-only and loads neither the log nor the state, so it is safe while the replica is running.
///
/// # Errors
/// Returns the error that starting the replica would return.
pub fn check_files(
    disk: &mut dyn Disk,
    directory: &Path,
    options: &StoreOptions,
) -> Result<bool, StoreError> {
    match disk.list(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        listed => listed?,
    };
    if let Some(reason) = exclusion::unusable_reason(disk, directory)? {
        return Err(StoreError::Rejected(reason));
    }
    check_vote_not_lost(disk, directory)?;
    let hard_state = directory.join("hard-state");
    if Register::peek(disk, &hard_state, register_options(options))?.is_none() {
        return Ok(false);
    }
    check_log_not_lost(disk, directory)?;
    // Check the log first, because it is compacted only after the covering snapshot exists.
    let first = oldest_segment(disk, &directory.join("log"))?.unwrap_or(1);
    let newest = snapshot::list_names(disk, directory)?.pop();
    if first > newest.map_or(0, |(index, _)| index) + 1 {
        return Err(uncovered(first));
    }
    newest.map_or(Ok(false), |name| {
        snapshot::needs_machine(disk, directory, name)
    })
}

/// Reads the hard state without changing anything.
pub(crate) fn peek_hard_state(
    disk: &mut dyn Disk,
    directory: &Path,
    options: &StoreOptions,
) -> Result<HardState, StoreError> {
    let value = Register::peek(
        disk,
        &directory.join("hard-state"),
        register_options(options),
    )?;
    value.map_or(Ok(HardState::default()), |bytes| decode(&bytes))
}

fn uncovered(first: Index) -> StoreError {
    StoreError::Inconsistent(format!(
        "the log starts at index {first}, and no snapshot covers the earlier entries"
    ))
}

/// Fails if a log or snapshot exists without the hard state. The term and vote are always made durable first, so they
/// must have been lost, and the node could vote twice.
fn check_vote_not_lost(disk: &mut dyn Disk, directory: &Path) -> Result<(), StoreError> {
    let has_vote = disk
        .list(directory)?
        .iter()
        .any(|name| name == "hard-state");
    let has_log = match disk.list(&directory.join("log")) {
        Ok(names) => !names.is_empty(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => false,
        Err(error) => return Err(error.into()),
    };
    let has_snapshot = !snapshot::list_names(disk, directory)?.is_empty();
    if !has_vote && (has_log || has_snapshot) {
        return Err(StoreError::Inconsistent(
            "the file hard-state is missing although a log or snapshot exists: the node's term and vote are lost".into(),
        ));
    }
    Ok(())
}

/// Fails if the log is missing. It is created before the first vote is written, so it must have been lost, and the node
/// could help to elect a leader that lacks acknowledged entries.
fn check_log_not_lost(disk: &mut dyn Disk, directory: &Path) -> Result<(), StoreError> {
    match disk.list(&directory.join("log")) {
        Ok(names) if !names.is_empty() => Ok(()),
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error.into()),
        _ => Err(StoreError::Inconsistent(
            "the directory log is missing or empty although the file hard-state exists: the node's log is lost"
                .into(),
        )),
    }
}

fn newest_snapshot<S: StateMachine>(
    disk: &mut dyn Disk,
    directory: &Path,
    options: &StoreOptions,
    template: &S,
) -> Result<(Option<SnapshotFile>, State<S>), StoreError> {
    let has_state_directory = snapshot::remove_leftovers(disk, directory)?;
    let (file, state) = match snapshot::list_names(disk, directory)?.pop() {
        None => (None, State::new(template.clone())),
        // Do not fall back to an older snapshot: the log may have been compacted up to the latest one.
        Some(newest) => {
            let (file, state) = snapshot::load(disk, directory, options.group, newest, template)?;
            (Some(file), state)
        }
    };
    // Files without a snapshot belong to a restore in progress, whose first snapshot will reference them.
    if let Some(files) = state.machine().files()
        && has_state_directory
        && (file.is_some() || !files.has_files())
    {
        // The snapshot may have been renamed just before a crash, without a directory sync.
        disk.sync_dir(directory)?;
        files.clear_up(disk, &crate::state_directory(directory))?;
    }
    Ok((file, state))
}

/// Reconciles the log with the latest snapshot. A crash can occur between installing a snapshot and discarding the log
/// that it replaces.
fn fit_log_to_snapshot(
    disk: &mut dyn Disk,
    log: &mut Log,
    entries: &mut Vec<Entry>,
    meta: &SnapshotMeta,
) -> Result<(), StoreError> {
    if log.first() > meta.index + 1 {
        return Err(StoreError::Inconsistent(format!(
            "the log starts at index {}, but the latest snapshot ends at index {}",
            log.first(),
            meta.index
        )));
    }
    let at_snapshot = entries
        .iter()
        .find(|entry| entry.index == meta.index)
        .map(|entry| entry.term);
    // If the log has another term at the snapshot's index, the entries after it belong to a history that was
    // overwritten.
    let continues = log.first() == meta.index + 1 || at_snapshot == Some(meta.term);
    if log.next() <= meta.index || !continues {
        log.reset(disk, meta.index + 1)?;
        entries.clear();
    }
    entries.retain(|entry| entry.index > meta.index);
    Ok(())
}

pub(crate) fn log_options(options: &StoreOptions) -> holdfast_log::Options {
    holdfast_log::Options {
        segment_bytes: options.segment_bytes,
        max_record_bytes: options.max_entry_bytes + 8,
        identity: options.identity(),
    }
}

fn register_options(options: &StoreOptions) -> holdfast_log::RegisterOptions {
    holdfast_log::RegisterOptions {
        identity: options.identity(),
    }
}

fn decode_entry(position: u64, kind: u8, payload: &[u8]) -> Option<Entry> {
    if kind != KIND_ENTRY {
        return None;
    }
    let (term, payload) = payload.split_first_chunk::<8>()?;
    Some(Entry {
        term: u64::from_le_bytes(*term),
        index: position,
        payload: bytes::Bytes::copy_from_slice(payload),
    })
}

/// Encodes the term, vote (0 for none) and commit index as eight little-endian bytes each.
fn encode(state: &HardState) -> [u8; 24] {
    let mut bytes = [0; 24];
    bytes[..8].copy_from_slice(&state.term.to_le_bytes());
    bytes[8..16].copy_from_slice(&state.vote.unwrap_or(0).to_le_bytes());
    bytes[16..].copy_from_slice(&state.commit.to_le_bytes());
    bytes
}

fn decode(bytes: &[u8]) -> Result<HardState, StoreError> {
    let bytes: &[u8; 24] = bytes.try_into().map_err(|_| {
        StoreError::Inconsistent(format!(
            "invalid hard state: {} bytes, expected 24",
            bytes.len()
        ))
    })?;
    let word = |at: usize| u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"));
    Ok(HardState {
        term: word(0),
        vote: Some(word(8)).filter(|vote| *vote != 0),
        commit: word(16),
    })
}
