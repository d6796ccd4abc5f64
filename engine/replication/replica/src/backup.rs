//! The state of a group for a backup, and a new group that begins with such a state.

use crate::{
    DiskAccess, DiskMachineError, Founding, HeldFile, State, StateMachine, Store, StoreCommand,
    StoreError, StoreOptions, snapshot,
};
use holdfast_host::Disk;
use holdfast_raft::{HardState, Index, Term};
use std::{collections::BTreeMap, path::Path};

/// Everything that a replica had after one entry.
#[derive(Debug)]
pub struct Captured<S> {
    /// The state in memory.
    pub state: State<S>,
    /// The last entry that was for the disk machine.
    pub on_disk: Index,
    /// The disk machine's data.
    pub file: HeldFile,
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

/// The data with which a group of one member begins.
#[derive(Debug)]
pub struct Restored<S> {
    /// The state machine in memory.
    pub machine: S,
    /// The last entry that the data hold. The log goes on after it.
    pub index: Index,
    /// That entry's term.
    pub term: Term,
    /// The time of the last command, nanoseconds since the epoch.
    pub time: u64,
    /// The last entry that was for the disk machine.
    pub on_disk: Index,
    /// A new [birth mark](crate::Members::birth), which keeps out the members of the cluster that the data come from.
    pub birth: u64,
    /// The groups beside this one, if it is the first.
    pub groups: BTreeMap<String, Founding>,
}

impl<S: StateMachine> Restored<S> {
    /// Writes the files of a replica into `directory`, which has none yet. `file` is the disk machine's, synced, in that directory.
    /// The machine takes it over at the first start.
    ///
    /// # Errors
    /// If the disk refuses.
    pub fn write(
        self,
        disk: &mut dyn Disk,
        directory: &Path,
        options: StoreOptions,
        file: &Path,
    ) -> Result<(), StoreError> {
        let (group, node, on_disk) = (options.group, options.node, self.on_disk);
        let (mut store, _) = Store::open(disk, directory, options, self.machine.clone())?;
        let mut state = State::restored(self, node);
        state.seal();
        let meta = state.meta();
        disk.rename(file, &directory.join(snapshot::machine_name(&meta)))?;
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
