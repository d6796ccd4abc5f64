//! Leadership transfer, shutdown and fatal errors.

use super::Driver;
use crate::{Mutant, StateMachine, StoreError, disk_task::Work, exclusion, storage::Stored};
use holdfast_host::Moment;
use holdfast_planted::planted;
use holdfast_raft::{Index, Role};
use std::time::Duration;
use tokio::sync::oneshot;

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
    pub(super) fn is_done_stopping(&self) -> bool {
        self.stopping.as_ref().is_some_and(|stopping| {
            let raft = self.replica.raft();
            let is_handed_over = raft.leader().is_some_and(|leader| leader != raft.id());
            is_handed_over || self.host.now() >= stopping.deadline
        })
    }
}

impl<S: StateMachine> Driver<S> {
    /// Stops the replica after a fatal error, and reports the error.
    pub(super) async fn fail(&mut self, error: StoreError) {
        let is_sound = matches!(error, StoreError::Inconsistent(_) | StoreError::Refused(_));
        match is_sound {
            true => tracing::error!(%error, "stopping the replica"),
            false => tracing::error!(%error, "storage failed; stopping the replica"),
        }
        if is_sound {
            self.close().await;
        }
        let forgets = planted!(self.replica.settings().mutant, RefusalForgotten);
        if let StoreError::Refused(why) = &error
            && !forgets
        {
            let (why, directory) = (why.clone(), self.directory.clone());
            let marked = self
                .host
                .blocking(move |disk| exclusion::refuse(disk, &directory, &why));
            if let Err(error) = marked.await {
                tracing::error!(%error, "failed to mark the data as unusable");
            }
        }
        self.failed.send_replace(Some(error.to_string()));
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

/// Returns the error for a committed entry that conflicts with the leader's log.
pub(super) fn contradicted(index: Index) -> StoreError {
    StoreError::Refused(format!(
        "entry {index} was committed here, but the other members have a different entry at that index; their data \
         directories may have been restored from older copies. To join them, move this data directory aside and start \
         with an empty one. To keep this node's data instead, stop them and run `engine cluster recover` on this node"
    ))
}
