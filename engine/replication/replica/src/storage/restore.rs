//! Bootstrapping a group's files from a backup.

use crate::{
    Restored, State, StateMachine, Store, StoreCommand, StoreError, StoreOptions, snapshot,
};
use holdfast_host::Disk;
use holdfast_raft::HardState;
use std::path::Path;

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
        // The same order as for a received snapshot: each step makes durable what the next one refers to.
        snapshot::publish_machine_file(disk, file, checksum, directory, &meta)?;
        snapshot::write(disk, directory, group, &meta, &state, on_disk)?;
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
