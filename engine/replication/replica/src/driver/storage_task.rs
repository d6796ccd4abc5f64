//! The task that owns the store, and performs group commit.

use super::completion::Done;
use crate::{StateMachine, Store, StoreCommand, StoreDone, StoreError, node::writes::Writes};
use holdfast_host::{Disk, Host};
use holdfast_raft::{Index, LogRead};
use std::time::Duration;
use tokio::sync::mpsc;

/// Maximum number of store commands in one group commit.
const STORE_BATCH: usize = 256;

/// The snapshot size above which reading a snapshot takes long enough to be mistaken for a slow disk.
const LARGE_SNAPSHOT_BYTES: u64 = 4 << 20;

/// The storage task. It executes the queued store commands in batches, with one fsync per batch.
pub(crate) struct Storage<S> {
    pub host: Host,
    /// Boxed, because each batch moves it to another thread and back.
    pub store: Box<Store<S>>,
    /// The group's number.
    pub number: u64,
    pub writes: Writes,
    pub queue: mpsc::UnboundedReceiver<Stored<S>>,
    pub done: mpsc::UnboundedSender<Done<S>>,
}

/// A request to the storage task.
pub(crate) enum Stored<S> {
    Command(StoreCommand<S>),
    Read(LogRead),
    Close { commit: Index },
}

impl<S> Stored<S> {
    fn ends_large_snapshot(&self) -> bool {
        let Stored::Command(StoreCommand::ReceiveChunk {
            file,
            offset,
            bytes,
            ..
        }) = self
        else {
            return false;
        };
        file.bytes >= LARGE_SNAPSHOT_BYTES
            && offset.saturating_add(bytes.len() as u64) == file.bytes
    }
}

impl<S: StateMachine> Storage<S> {
    /// Processes commands until it receives `Close`, an error occurs, or the queue is closed.
    pub async fn run(mut self) {
        let mut commands = Vec::new();
        while self.queue.recv_many(&mut commands, STORE_BATCH).await > 0 {
            let batch = std::mem::take(&mut commands);
            self.host.delay_point("log-write").await;
            let started = self.host.now();
            // The last chunk makes the store verify and load the whole snapshot. That time must not count as a stalled
            // or slow disk.
            let is_reading = batch.iter().any(Stored::ends_large_snapshot);
            if is_reading {
                tracing::info!(target: "holdfast_replica::storage", "loading the snapshot received from the leader");
            } else {
                self.writes.begin(self.number, started);
            }
            let count = batch.len() as u64;
            let mut store = self.store;
            let closing = batch.iter().any(|c| matches!(c, Stored::Close { .. }));
            let done = self.done.clone();
            let execute = move |disk: &mut dyn Disk| {
                let result = execute(&mut store, disk, batch, &done);
                (store, result)
            };
            let (store, result) = self.host.blocking(execute).await;
            self.writes.end(self.number);
            self.store = store;
            self.host.delay_point("log-synced").await;
            let message = match result {
                Ok(done) => Done::Batch {
                    done,
                    commands: count,
                    elapsed: if is_reading {
                        Duration::ZERO
                    } else {
                        self.host.now().since(started)
                    },
                },
                Err(error) => Done::Failed(error),
            };
            let failed = matches!(message, Done::Failed(_));
            // After a failed write or fsync the contents of the files are unknown, so nothing is retried.
            if self.done.send(message).is_err() || failed || closing {
                return;
            }
        }
    }
}

/// Executes a batch with one write to the log and one fsync.
fn execute<S: StateMachine>(
    store: &mut Store<S>,
    disk: &mut dyn Disk,
    batch: Vec<Stored<S>>,
    done: &mpsc::UnboundedSender<Done<S>>,
) -> Result<Vec<StoreDone<S>>, StoreError> {
    for request in batch {
        match request {
            Stored::Command(command) => store.stage(disk, command)?,
            Stored::Read(read) => {
                // A read promises nothing about durability, so its result need not wait for the fsync.
                let _ = done.send(Done::Read(read, store.read_entries(disk, read)));
            }
            Stored::Close { commit } => store.close(disk, commit)?,
        }
    }
    store.sync(disk)
}
