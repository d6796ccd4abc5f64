//! Capturing a group's state for a backup, and bootstrapping a new group from such a state.

use crate::{
    DiskAccess, DiskMachineError, GroupRecord, PinnedFile, RequestError, State, StateMachine,
    Store, StoreCommand, StoreError, StoreOptions, snapshot,
};
use holdfast_host::Disk;
use holdfast_raft::{HardState, Index, Term};
use std::{collections::BTreeMap, path::Path};
use tokio::sync::oneshot;

/// The complete state of a replica as of one log index.
#[derive(Debug)]
pub struct Captured<S> {
    /// The state in memory.
    pub state: State<S>,
    /// The index of the last entry for the disk state machine.
    pub on_disk: Index,
    /// The disk state machine's data.
    pub file: PinnedFile,
}

impl<S> Captured<S> {
    pub(crate) fn new(
        state: State<S>,
        access: DiskAccess<'_>,
        spare: &Path,
    ) -> Result<Self, DiskMachineError> {
        Ok(Captured {
            state,
            file: access.machine.pin(access.disk, access.now, spare)?,
            on_disk: access.machine.applied(),
        })
    }
}

/// A capture whose log index is fixed, and whose disk state machine may still be copying its data.
#[derive(Debug)]
pub struct PendingCapture<S>(
    pub(crate) oneshot::Receiver<Result<Result<Captured<S>, DiskMachineError>, RequestError>>,
);

impl<S> PendingCapture<S> {
    /// Waits for the data.
    pub async fn finish(self) -> Result<Result<Captured<S>, DiskMachineError>, RequestError> {
        self.0.await.unwrap_or(Err(RequestError::Stopped))
    }
}

/// The data from which a single-member group is bootstrapped.
#[derive(Debug)]
pub struct Restored<S> {
    /// The state machine in memory.
    pub machine: S,
    /// The index of the last entry included in the data. The log continues after it.
    pub index: Index,
    /// That entry's term.
    pub term: Term,
    /// The timestamp of the last command, in nanoseconds since the epoch.
    pub time: u64,
    /// The index of the last entry for the disk state machine.
    pub on_disk: Index,
    /// A new [data id](crate::Members::data_id), which keeps members of the source cluster from connecting.
    pub birth: u64,
    /// The additional groups, if this is the first group.
    pub groups: BTreeMap<String, GroupRecord>,
}

impl<S: StateMachine> Restored<S> {
    /// Writes a replica's files into `directory`, which must not contain any yet. `file` is the disk state machine's
    /// data file, already synced and in that directory. The state machine adopts it at the first start.
    ///
    /// # Errors
    /// Returns an error if a disk operation fails.
    pub fn write(
        self,
        disk: &mut dyn Disk,
        directory: &Path,
        options: StoreOptions,
        file: &Path,
    ) -> Result<(), StoreError> {
        let group = options.group;
        let node = options.node;
        let on_disk = self.on_disk;
        let (mut store, _) = Store::open(disk, directory, options, self.machine.clone())?;
        let mut state = State::restored(self, node);
        state.seal();
        let meta = state.meta();
        let checksum = snapshot::file_checksum(disk, file)?;
        snapshot::publish_machine_file(disk, file, checksum, directory, &meta)?;
        snapshot::write(disk, directory, group, &meta, &state, on_disk, None)?;
        let hard_state = HardState {
            term: meta.term,
            vote: None,
            commit: meta.index,
        };
        let command = StoreCommand::Persist {
            id: 1,
            hard_state: Some(hard_state),
            install: Some(meta),
            entries: Vec::new(),
        };
        store.write(disk, command)?;
        store.close(disk, hard_state.commit)
    }
}
