//! Leadership transfer, shutdown and fatal errors.

use super::{Driver, disk_task::Work, storage_task::Stored};
use crate::{Mark, StateMachine, StoreError, membership::EMPTY_DIRECTORY, storage::exclusion};
use holdfast_host::{Disk, Moment};
use holdfast_planted::planted;
use holdfast_raft::{Index, NodeId, Role};
use std::{io, sync::atomic::Ordering, time::Duration};
use tokio::sync::oneshot;

/// The reason that a replica stops.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    /// An I/O error. The files are not touched again.
    #[error(transparent)]
    Storage(StoreError),
    /// A corrupt file that the replica cannot continue without.
    #[error(transparent)]
    Corrupt(StoreError),
    /// The replica has concluded from its peers' messages that it must not continue.
    #[error(transparent)]
    Decision(#[from] StoreError),
    #[error(
        "entry {0} was committed here, but the other members have a different entry at that index; their data \
         directories may have been restored from older copies. To join them, move this data directory aside and start \
         with an {EMPTY_DIRECTORY}. To keep this node's data instead, stop them and run `engine cluster recover` on this node"
    )]
    Contradicted(Index),
    #[error("the state at entry {0} differs from that of a majority of the members")]
    Diverged(Index),
    #[error("the data directory is an older copy: node {0} has seen a later state of it")]
    RolledBack(NodeId),
}

impl Failure {
    pub(super) fn of_storage(error: StoreError) -> Failure {
        if error.is_corruption() {
            Failure::Corrupt(error)
        } else {
            Failure::Storage(error)
        }
    }
}

/// A shutdown in progress: its waiters and the deadline for the leadership transfer.
pub(super) struct Stopping {
    pub(super) replies: Vec<oneshot::Sender<()>>,
    pub(super) deadline: Moment,
}

impl<S: StateMachine> Driver<S> {
    pub(super) fn begin_shutdown(&mut self, now: u64, reply: oneshot::Sender<()>) {
        if let Some(stopping) = &mut self.stopping {
            stopping.replies.push(reply);
            return;
        }
        let raft = self.replica.raft();
        // Only a leader with a successor waits. The transfer spares the group an election timeout without a leader.
        let mut deadline = Moment::from_nanos(now);
        if raft.role() == Role::Leader
            && let Some(successor) = raft.best_successor()
        {
            let timeout = Duration::from_nanos(self.replica.settings().raft.election_timeout);
            deadline = deadline.saturating_add(timeout);
            self.replica.transfer_leader(now, successor);
        }
        self.stopping = Some(Stopping {
            replies: vec![reply],
            deadline,
        });
    }

    /// Transfers leadership if the other members have committed entries that are not yet on this replica's disk.
    pub(super) fn give_way(&mut self, now: u64) {
        let raft = self.replica.raft();
        let own = raft.progress().iter().find(|own| own.id() == raft.id());
        if raft.role() == Role::Leader
            && own.is_some_and(|own| own.matched() < raft.commit())
            && let Some(successor) = raft.best_successor()
        {
            tracing::warn!(
                group = self.name(),
                successor,
                "disk is stalled; transferring leadership to another member"
            );
            self.replica.transfer_leader(now, successor);
        }
    }

    /// Returns whether another replica is the leader or the deadline has passed. Stepping down is not enough, because
    /// the successor may need this replica's vote.
    pub(super) fn is_ready_to_stop(&self) -> bool {
        self.stopping.as_ref().is_some_and(|stopping| {
            let raft = self.replica.raft();
            let is_handed_over = raft.leader().is_some_and(|leader| leader != raft.id());
            is_handed_over || self.host.now() >= stopping.deadline
        })
    }
}

impl<S: StateMachine> Driver<S> {
    /// Stops the replica after a fatal error, and reports the error.
    pub(super) async fn fail(&mut self, failure: Failure) {
        let error = failure.to_string();
        // If the replica restarts in this process, the files must be closed.
        let restarts = self.starts_again.load(Ordering::Relaxed);
        match failure {
            Failure::Storage(_) if !restarts => {
                tracing::error!(error, "storage failed; stopping the replica");
            }
            _ => {
                tracing::error!(error, "stopping the replica");
                self.close().await;
            }
        }

        let link = self.port.link().clone();
        let is_sole_voter = self.replica.raft().configuration().is_alone(link.id);
        let directory = self.directory.clone();
        let reason = error.clone();
        let marked = match failure {
            Failure::Contradicted(_) | Failure::Decision(StoreError::Rejected(_)) => {
                if matches!(failure, Failure::Contradicted(_)) {
                    self.findings.is_contradicted.store(true, Ordering::Relaxed);
                    link.announce_divergence().await;
                }
                // Without a durable marker, a restart would let this data vote again.
                let forgets = planted!("refusal-forgotten");
                let mark_unusable = move |disk: &mut dyn Disk| {
                    if forgets {
                        Ok(())
                    } else {
                        exclusion::mark_unusable(disk, &directory, &reason)
                    }
                };
                self.host.blocking(mark_unusable).await
            }
            Failure::Storage(_) | Failure::Decision(_) => Ok(()),
            // No other voter has a copy to replace the data with, so it is not marked.
            Failure::Corrupt(_) if is_sole_voter => {
                self.findings.note_corruption(&error);
                Ok(())
            }
            Failure::RolledBack(_) => {
                let marked = self.mark(Mark::RolledBack, reason).await;
                if marked.is_ok() {
                    link.node.epochs.forgive();
                    link.save_epochs().await;
                }
                marked
            }
            Failure::Corrupt(_) | Failure::Diverged(_) => self.mark(Mark::Unusable, reason).await,
        };
        if let Err(error) = marked {
            tracing::error!(%error, "failed to mark the data as unusable");
        }
        // Report the failure last, so that a restart that it triggers finds the marker.
        self.failed.send_replace(Some(error));
    }

    /// Marks the data, and requests the restart that replaces it.
    fn mark(&self, mark: Mark, reason: String) -> impl Future<Output = io::Result<()>> + use<S> {
        let host = self.host.clone();
        let directory = self.directory.clone();
        let starts_again = self.starts_again.clone();
        async move {
            host.blocking(move |disk| mark.set(disk, &directory, &reason))
                .await?;
            // Only after the marker is durable: a restart without it would reopen the same data.
            starts_again.store(true, Ordering::Relaxed);
            Ok(())
        }
    }

    /// Closes the log and the disk state machine cleanly.
    pub(super) async fn close(&mut self) {
        let commit = self.replica.raft().commit();
        let _ = self.store.send(Stored::Close { commit });
        if let Some((work, _)) = &self.disk_task {
            let _ = work.send(Work::Close);
        }
        if let Some(storage) = self.storage.take() {
            storage.await;
        }
        if let Some((_, task)) = self.disk_task.take() {
            task.await;
        }
    }
}
