use crate::{ReadError, SnapshotSource, StateFiles};
use bytes::Bytes;
use std::{io, path::Path};

/// The name under which a panic in the state machine of the first group is reported to a
/// [`Supervisor`](holdfast_host::Supervisor). Other groups report their own names.
pub const FIRST_MACHINE: &str = "machine";

/// One committed command, as every replica's state machine sees it.
#[derive(Clone, Debug)]
pub struct Command<'a> {
    /// Its place in the log.
    pub index: u64,
    /// The leader's wall clock when it was proposed, nanoseconds since the epoch; never less than that of an
    /// earlier command.
    pub time: u64,
    /// What the service's client encoded.
    pub payload: &'a Bytes,
}

/// A snapshot that cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("snapshot is corrupt: {0}")]
pub struct CorruptSnapshot(pub String);

/// What a log of commands is applied to.
///
/// `apply` is a pure function of (state, command): no clock, no randomness, no I/O, no iteration over a hash map.
/// Cloning must be cheap (persistent collections), since snapshots are written from a clone while commands go on
/// being applied, and since simulated worlds are cloned. A machine with [files](StateFiles) reads them as it would read memory.
pub trait StateMachine: Clone + Send + Sync + 'static {
    /// Applies a command and returns what its proposer is told. A payload that does not decode is answered with an
    /// outcome that says so, on every replica alike; it never panics and changes nothing.
    fn apply(&mut self, command: Command<'_>) -> Bytes;

    /// A hash over the whole content; replicas that applied the same commands have the same. O(content).
    fn digest(&self) -> u64;

    /// Writes the whole state in pieces of any size.
    fn write_snapshot(&self, sink: &mut dyn io::Write) -> io::Result<()>;

    /// The state that [`write_snapshot`](StateMachine::write_snapshot) wrote. The bytes have passed a checksum;
    /// what still does not decode is [`CorruptSnapshot`].
    fn read_snapshot(&self, source: &mut dyn io::Read) -> Result<Self, CorruptSnapshot>;

    /// The same for a snapshot of entry `index` that may name files in `folder`, or that may be too large for memory and is then
    /// written there.
    fn read_with_files(
        &self,
        source: &mut dyn SnapshotSource,
        folder: &Path,
        index: u64,
    ) -> Result<Self, ReadError> {
        let _ = (folder, index);
        Ok(self.read_snapshot(source)?)
    }

    /// Its side that keeps files, if it can outgrow memory.
    fn files(&self) -> Option<&dyn StateFiles> {
        None
    }

    /// The same, to change it.
    fn files_mut(&mut self) -> Option<&mut dyn StateFiles> {
        None
    }
}

/// Returns true if the replica's own snapshots of this state name files.
pub(crate) fn has_files(machine: &impl StateMachine) -> bool {
    machine.files().is_some_and(StateFiles::has_files)
}

/// A state machine without a state, for replicas that have everything in their [`DiskMachine`](crate::DiskMachine).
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
