//! Access to a service's disk-backed Raft group.

use holdfast_host::Host;
use holdfast_replica::{DiskHandle, Rejection, RequestError};
use std::time::Duration;
use tokio::sync::watch;

/// The maximum time that a request waits for the group to start.
const START_TIMEOUT: Duration = Duration::from_secs(5);

/// A handle to the local replica of a disk-backed Raft group, usable while the group starts. Clones share the replica.
#[derive(Clone)]
pub struct DiskGroup(watch::Receiver<Option<Result<DiskHandle, String>>>);

impl DiskGroup {
    /// Creates a handle. `started` receives the running replica, or the error that makes the group unusable.
    pub fn new(started: watch::Receiver<Option<Result<DiskHandle, String>>>) -> Self {
        DiskGroup(started)
    }

    /// Returns the error that makes the group unusable, if any.
    pub fn error(&self) -> Option<String> {
        self.0.borrow().clone()?.err()
    }

    /// Returns the replica if the group has started. It may have no leader.
    pub fn begun(&self) -> Option<DiskHandle> {
        self.0.borrow().clone()?.ok()
    }

    /// Waits until the group has started. Returns `None` if it is unusable.
    pub async fn started(&self) -> Option<DiskHandle> {
        self.0.clone().wait_for(Option::is_some).await.ok()?;
        self.begun()
    }

    /// Waits until the group has started and has a leader.
    ///
    /// # Errors
    /// [`Rejection::NoLeader`] on timeout, [`RequestError::Stopped`] if the group is unusable.
    pub async fn replica(&self, host: &Host) -> Result<DiskHandle, RequestError> {
        let mut started = self.0.clone();
        let started = host.timeout(START_TIMEOUT, async {
            let started = started.wait_for(Option::is_some).await;
            let started =
                started.map(|started| started.clone().expect("`wait_for` returned a value"));
            if let Ok(Ok(replica)) = &started {
                let mut status = replica.standing();
                let _ = status.wait_for(|status| status.leader.is_some()).await;
            }
            started
        });
        match started.await {
            Ok(Ok(Ok(replica))) => Ok(replica),
            Ok(Ok(Err(_)) | Err(_)) => Err(RequestError::Stopped),
            Err(_) => Err(Rejection::NoLeader.into()),
        }
    }
}
