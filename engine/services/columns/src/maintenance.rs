//! The background work of a node: merges, the end of old versions, and clearing up.

use crate::{Columns, Due, job::Cancellation, spool::BackgroundTask};
use holdfast_api::Consistency;
use holdfast_columnar::{Command, Merge, Urge, sql::Result};
use holdfast_host::{BoxFuture, Disk};
use holdfast_replica::{
    DiskHandle,
    tasks::{Next, Schedule, Task, TaskResult},
};
use std::{path::PathBuf, time::Duration};

/// The shortest time between two runs, so that many changes cause only one.
const CALM: Duration = Duration::from_millis(500);
/// The pause after a failure, and between two looks while something waits for its time.
const PAUSE: Duration = Duration::from_secs(10);
/// The store is saved if that frees so many bytes.
const WORTH_SAVING: u64 = 1 << 20;

struct Maintenance<'a> {
    columns: &'a Columns,
    replica: &'a DiskHandle,
}

impl Task for Maintenance<'_> {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            let columns = self.columns;
            columns.merge(Urge::Usual).await?;

            let state = columns.with_store(Consistency::Stale, |store, _| {
                Ok((store.next_expiry(), store.has_readers_of_old_files()))
            });
            let (expiry, has_readers) = state.await?.unwrap_or_default();
            let leads = self.replica.standing().borrow().leads;
            if leads && expiry.is_some_and(|expiry| expiry <= columns.now()) {
                columns.propose(&Command::Tick).await?;
            }

            if expiry.is_some() || has_readers {
                Ok(Next::Idle)
            } else {
                Ok(Next::OnWakeup)
            }
        })
    }
}

impl Columns {
    /// Removes what ended requests have left, as long as the node runs.
    pub fn clear_up(&self) -> BoxFuture<'static, ()> {
        let (columns, background_tasks) = (
            self.clone(),
            self.task_receiver
                .lock()
                .expect("no panic under this lock")
                .take(),
        );
        Box::pin(async move {
            let Some(mut background_tasks) = background_tasks else {
                return;
            };
            while let Some(task) = background_tasks.recv().await {
                match task {
                    BackgroundTask::Remove(path) => drop(
                        columns
                            .host()
                            .blocking(move |disk| disk.remove(&path))
                            .await,
                    ),
                    // An upload that this does not reach ends by itself some hours later.
                    BackgroundTask::Abandon(uploads) => {
                        drop(columns.propose(&Command::Abandon(uploads)).await)
                    }
                }
            }
        })
    }

    /// Removes what an earlier process has left in the scratch folder. It must be called before requests are served.
    pub fn empty_scratch(disk: &mut dyn Disk, scratch: PathBuf) {
        for name in disk.list(&scratch).unwrap_or_default() {
            // The next start tries again.
            let _ = disk.remove(&scratch.join(name));
        }
    }

    /// Does the work that is due, until the tables are closed.
    pub fn keep_up(&self, due: Due) -> BoxFuture<'static, ()> {
        let columns = self.clone();
        Box::pin(async move {
            let Some(replica) = columns.group.group.started().await else {
                return;
            };
            let mut task = Maintenance {
                columns: &columns,
                replica: &replica,
            };
            Schedule::on_every_node("columns-maintenance", PAUSE)
                .woken_by(due, CALM)
                .run(columns.host(), &replica, &mut task)
                .await;
        })
    }

    /// Merges files until no merge is due, and frees the space of the old ones.
    pub(crate) async fn merge(&self, urge: Urge) -> Result<()> {
        let (_turn, options) = (self.merging.acquire().await, &self.options);
        let (sizes, mutant, worth_saving) = (
            options.sizes,
            options.mutant,
            if urge == Urge::Usual { WORTH_SAVING } else { 1 },
        );
        loop {
            let catalog = self.with_store(Consistency::Stale, move |store, disk| {
                if store.obsolete_bytes() >= worth_saving {
                    store.save(disk)?;
                } else if urge != Urge::Usual {
                    store.flush(disk)?;
                }
                Ok(store.catalog().clone())
            });
            let catalog = catalog.await?.unwrap_or_default();
            let merged = self.job(Cancellation::default(), move |job| {
                Merge::plan(&catalog, urge, sizes, mutant)
                    .map(|merge| job.read(|files| merge.run(files)))
                    .transpose()
            });
            let Some(merged) = merged.await? else {
                return Ok(());
            };
            self.with_store(Consistency::Stale, |store, disk| {
                store.finish_merge(disk, merged)
            })
            .await?;
        }
    }
}
