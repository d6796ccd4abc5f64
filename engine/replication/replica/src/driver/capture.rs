//! A group's state, captured for a backup.

use crate::{DiskAccess, DiskMachineError, PinnedFile, RequestError, State};
use holdfast_raft::Index;
use std::path::Path;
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
