//! The trait of a state machine in memory.

use crate::{CorruptSnapshot, ReadError, SnapshotSource, StateFiles};
use bytes::Bytes;
use std::{io, path::Path};

/// The name under which a panic in the state machine of the first group is reported to a
/// [`Supervisor`](holdfast_host::Supervisor). Other groups report their own names.
pub const FIRST_MACHINE: &str = "machine";

/// One committed command, as every replica's state machine sees it.
#[derive(Clone, Debug)]
pub struct Command<'a> {
    /// The command's log index.
    pub index: u64,
    /// The leader's wall-clock time at proposal, in nanoseconds since the epoch. It never decreases from one command to
    /// the next.
    pub time: u64,
    /// The command as encoded by the service's client.
    pub payload: &'a Bytes,
}

/// An in-memory state machine that applies the commands in the log.
///
/// `apply` must be a pure function of (state, command): no clock, randomness, I/O or iteration over a hash map. Cloning
/// must be cheap (use persistent collections), because snapshots are written from a clone while commands continue to be
/// applied, and because the simulator clones its worlds. A state machine with [files](StateFiles) reads them as if they
/// were memory.
pub trait StateMachine: Clone + Send + Sync + 'static {
    /// Applies a command and returns the response for its proposer. A payload that fails to decode must not panic or
    /// change the state; it must produce the same error response on every replica.
    fn apply(&mut self, command: Command<'_>) -> Bytes;

    /// Returns a hash of all content, equal on replicas that applied the same commands. O(content).
    fn digest(&self) -> u64;

    /// Writes the full state, in writes of any size.
    fn write_snapshot(&self, sink: &mut dyn io::Write) -> io::Result<()>;

    /// Reads a state written by [`write_snapshot`](StateMachine::write_snapshot). The checksum has already been
    /// verified. Returns [`CorruptSnapshot`] if the data still fails to decode.
    fn read_snapshot(&self, source: &mut dyn io::Read) -> Result<Self, CorruptSnapshot>;

    /// Like `read_snapshot`, for the snapshot at `index`. The snapshot may reference files in `directory`, or may be too
    /// large for memory, in which case its state is written there.
    fn read_with_files(
        &self,
        source: &mut dyn SnapshotSource,
        directory: &Path,
        index: u64,
    ) -> Result<Self, ReadError> {
        let _ = (directory, index);
        Ok(self.read_snapshot(source)?)
    }

    /// Returns the file storage interface, if the state can grow larger than memory.
    fn files(&self) -> Option<&dyn StateFiles> {
        None
    }

    /// Returns the file storage interface for modification.
    fn files_mut(&mut self) -> Option<&mut dyn StateFiles> {
        None
    }

    /// Returns whether a learner may become a voter once it has caught up.
    fn may_promote(&self, node: holdfast_raft::NodeId) -> bool {
        let _ = node;
        true
    }
}

/// Returns true if local snapshots of this state reference files.
pub(crate) fn has_files(machine: &impl StateMachine) -> bool {
    machine.files().is_some_and(StateFiles::has_files)
}

/// A stateless state machine, for replicas that keep all data in their [`DiskMachine`](crate::DiskMachine).
impl StateMachine for () {
    fn apply(&mut self, _: Command<'_>) -> Bytes {
        Bytes::new()
    }

    fn digest(&self) -> u64 {
        0
    }

    fn write_snapshot(&self, _: &mut dyn io::Write) -> io::Result<()> {
        Ok(())
    }

    fn read_snapshot(&self, _: &mut dyn io::Read) -> Result<Self, CorruptSnapshot> {
        Ok(())
    }
}
