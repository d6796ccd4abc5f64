//! Combines the ledger entries of concurrent tasks into batches.

use super::{Books, NotBooked};
use holdfast_host::{Host, TaskHandle};
use holdfast_invoices_state::{apply::Invoices, types::Entry};
use holdfast_tables::{PoolSettings, TableService};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

/// The prefix of the outbox lanes for ledger entries.
const LEDGER_LANE_PREFIX: &str = "ledger ";
/// The maximum number of entries in flight per ledger lane. All 24 lanes together fill one batch.
const ENTRIES_PER_LANE: usize = 40;
/// The maximum number of entries in a batch.
const MAX_BATCH: usize = 1_000;

/// Returns the outbox settings that let a whole batch be in flight. [`LaneLimits`] keeps the other lanes at the default.
pub(super) fn pool_settings() -> PoolSettings {
    let default = PoolSettings::default();
    PoolSettings {
        in_flight: default.in_flight / default.per_lane * ENTRIES_PER_LANE,
        per_lane: ENTRIES_PER_LANE,
        ..default
    }
}

/// Limits the concurrent emails, charges and calls of each webhook.
#[derive(Default)]
pub(super) struct LaneLimits(Mutex<BTreeMap<String, Arc<Semaphore>>>);

impl LaneLimits {
    /// Waits until a task of the lane may run. Ledger entries need no permit.
    pub async fn acquire(&self, lane: &str) -> Option<OwnedSemaphorePermit> {
        if lane.starts_with(LEDGER_LANE_PREFIX) {
            return None;
        }

        let permit = self.semaphore(lane).acquire_owned().await;
        Some(permit.expect("the semaphore is never closed"))
    }

    fn semaphore(&self, lane: &str) -> Arc<Semaphore> {
        let mut lanes = self.0.lock().expect("no holder panics");
        lanes.retain(|_, semaphore| Arc::strong_count(semaphore) > 1);
        let new = || Arc::new(Semaphore::new(PoolSettings::default().per_lane));
        lanes.entry(lane.to_owned()).or_insert_with(new).clone()
    }
}

/// An entry with its id, and the receiver of its result.
type Request = ((String, Entry), oneshot::Sender<Result<(), NotBooked>>);

/// The queue of the task that books entries. Entries that arrive during one batch form the next.
pub(super) struct Batcher(mpsc::Sender<Request>);

impl Batcher {
    /// Starts the task.
    pub fn spawn(host: &Host, books: Arc<dyn Books>) -> (Batcher, TaskHandle) {
        let (sender, receiver) = mpsc::channel(MAX_BATCH);
        let task = host.spawn(Invoices::SCHEMA.name, run(books, receiver));
        (Batcher(sender), task)
    }

    /// Books an entry with the next batch.
    pub async fn book(&self, id: &str, entry: &Entry) -> Result<(), NotBooked> {
        let stopped = || NotBooked("the booking task has stopped".to_owned());
        let (sender, result) = oneshot::channel();
        let request = ((id.to_owned(), entry.clone()), sender);
        self.0.send(request).await.map_err(|_| stopped())?;
        result.await.map_err(|_| stopped())?
    }
}

async fn run(books: Arc<dyn Books>, mut queue: mpsc::Receiver<Request>) {
    let mut requests = Vec::new();
    while queue.recv_many(&mut requests, MAX_BATCH).await > 0 {
        // An attempt is cancelled when its node loses the lease. The next holder repeats it.
        let waiting = requests.drain(..).filter(|(_, sender)| !sender.is_closed());
        let (entries, senders): (Vec<_>, Vec<_>) = waiting.unzip();
        for (sender, result) in senders.into_iter().zip(books.book_all(&entries).await) {
            let _ = sender.send(result);
        }
    }
}
