use holdfast_host::Host;
use holdfast_replica::{DiskHandle, Rejection, RequestError};
use std::time::Duration;
use tokio::sync::watch;

/// The longest time that a request waits while the group starts.
const STARTING: Duration = Duration::from_secs(5);

/// Reaches a node's replica of a group whose state is on the disk, also while it starts. Clones reach the same one.
#[derive(Clone)]
pub struct DiskGroup(watch::Receiver<Option<Result<DiskHandle, String>>>);

impl DiskGroup {
    /// `begun` becomes the replica's handle once the group has begun, or the reason why it cannot be used.
    pub fn new(begun: watch::Receiver<Option<Result<DiskHandle, String>>>) -> Self {
        DiskGroup(begun)
    }

    /// The reason why the group cannot be used, if there is one.
    pub fn fault(&self) -> Option<String> {
        self.0.borrow().clone()?.err()
    }

    /// The replica, if the group has begun. It may have no leader.
    pub fn begun(&self) -> Option<DiskHandle> {
        self.0.borrow().clone()?.ok()
    }

    /// Waits until the group has begun. Returns `None` if it cannot be used.
    pub async fn started(&self) -> Option<DiskHandle> {
        self.0.clone().wait_for(Option::is_some).await.ok()?;
        self.begun()
    }

    /// Waits until the group has begun and has a leader.
    ///
    /// # Errors
    /// [`Rejection::NoLeader`] if that takes too long, [`RequestError::Stopped`] if the group cannot be used.
    pub async fn replica(&self, host: &Host) -> Result<DiskHandle, RequestError> {
        let mut begun = self.0.clone();
        let begun = host.timeout(STARTING, async {
            let begun = begun.wait_for(Option::is_some).await;
            let begun = begun.map(|begun| begun.clone().expect("it was waited for"));
            if let Ok(Ok(replica)) = &begun {
                let mut standing = replica.standing();
                let _ = standing
                    .wait_for(|standing| standing.leader.is_some())
                    .await;
            }
            begun
        });
        match begun.await {
            Ok(Ok(Ok(replica))) => Ok(replica),
            Ok(Ok(Err(_)) | Err(_)) => Err(RequestError::Stopped),
            Err(_) => Err(Rejection::NoLeader.into()),
        }
    }
}
