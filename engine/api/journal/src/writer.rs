//! Keeps the pending entries on the disk.

use crate::{Journal, journal::lock, store::Store};
use holdfast_host::Disk;
use holdfast_planted::planted;
use std::{io, time::Duration};

/// The minimum time between two syncs, unless a request is waiting.
const SYNC_INTERVAL: Duration = Duration::from_millis(8);
/// The time without a write after which an empty journal's files are cleared, and another's are verified.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// The delay before retrying after a disk error.
const RETRY_DELAY: Duration = Duration::from_secs(1);

impl Journal {
    async fn with_store<T: Send + 'static>(
        &self,
        operation: impl FnOnce(&mut Store, &mut dyn Disk) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let shared = self.0.clone();
        let result = self.0.backend.host.blocking(move |disk| {
            let mut store = lock(&shared.store);
            let store = store
                .as_mut()
                .ok_or_else(|| io::Error::other("the journal is closed"))?;
            let result = operation(store, disk);
            lock(&shared.health)
                .corruption
                .clone_from(&store.corruption);
            result
        });
        let result = result.await;
        lock(&self.0.health).disk_error = result.as_ref().err().map(io::Error::to_string);
        result
    }

    /// Opens the journal's files, if there are any, and adds their entries.
    pub(crate) async fn load(&self) -> io::Result<()> {
        let entries = self.with_store(|store, disk| {
            if store.is_open() || !store.exists(disk)? {
                return Ok(Vec::new());
            }
            store.open(disk)
        });
        self.receive(entries.await?);
        Ok(())
    }

    /// Keeps the pending entries on the disk. After an error, it opens the files again and rewrites all entries.
    pub(crate) async fn write(&self, mut result: io::Result<()>) {
        let host = &self.0.backend.host;
        let mut written = self.positions().stored;
        let mut has_records = written > 0;
        loop {
            if let Err(error) = result {
                tracing::warn!(service = self.0.service, %error, "cannot write the journal");
                host.sleep(RETRY_DELAY).await;
                // It is unknown what the failed operation left on the disk. Entries that are stored twice are ignored
                // when loaded.
                written = 0;
                result = self.load().await;
                continue;
            }

            // Entries that are already committed need no write, so they do not wake the writer.
            let has_new_entries =
                self.wait_for(|progress| progress.last > written.max(progress.committed));
            if !has_records {
                has_new_entries.await;
            } else if host.timeout(IDLE_TIMEOUT, has_new_entries).await.is_err() {
                has_records = self.queue().len() > 0;
                result = self
                    .with_store(if has_records {
                        Store::scrub
                    } else {
                        Store::clear
                    })
                    .await;
                continue;
            }

            result = self.sync(written).await.map(|last| written = last);
            has_records = true;
            self.batch_for(SYNC_INTERVAL).await;
        }
    }

    /// Makes the entries after `position` durable. Returns the last position.
    async fn sync(&self, position: u64) -> io::Result<u64> {
        // One lock for all three: `last` is reported as stored below, so it must not include an entry that the batch
        // lacks.
        let (batch, last, committed) = {
            let queue = self.queue();
            (
                Vec::from_iter(queue.after(position).cloned()),
                queue.last_position(),
                queue.committed_position(),
            )
        };
        let synced = self.with_store(move |store, disk| {
            if !store.is_open() {
                store.open(disk)?;
            }
            store.append(
                disk,
                if planted!("journal-not-written") || planted!("saved-in-memory") {
                    &[]
                } else {
                    &batch
                },
                committed,
            )
        });

        synced.await?;
        self.0
            .progress
            // A commit during the write may have advanced `stored` beyond `last`.
            .send_modify(|progress| progress.stored = progress.stored.max(last));
        Ok(last)
    }
}
