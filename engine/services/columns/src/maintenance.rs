//! The background tasks of a node: merges, expiry of old versions, and cleanup.

use crate::{Columns, Due, handle::BackgroundTask, job::JobLimits, session::Session};
use holdfast_api::Consistency;
use holdfast_columnar::{Command, Merge, MergePolicy};
use holdfast_host::{BoxFuture, Disk};
use holdfast_replica::{
    DiskHandle,
    tasks::{Next, Schedule, Task, TaskResult},
};
use holdfast_sql::{Name, Result, time::HOUR};
use std::{path::PathBuf, time::Duration};

/// The minimum interval between runs, which coalesces bursts of changes.
const MIN_INTERVAL: Duration = Duration::from_millis(500);
/// The retry delay after a failure, and the polling interval while work is pending.
const PAUSE: Duration = Duration::from_secs(10);
/// The store is saved if that frees at least this many bytes.
const MIN_FREED_BYTES: u64 = 1 << 20;

/// The interval at which expired and replaced rows are deleted, in microseconds.
const EXPIRY_INTERVAL: i64 = HOUR;

struct Maintenance<'a> {
    columns: &'a Columns,
    replica: &'a DiskHandle,
    next_row_expiry: i64,
}

impl Task for Maintenance<'_> {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            let columns = self.columns;
            columns.merge(MergePolicy::Usual).await?;

            let state = columns.with_store(Consistency::Stale, |store, _| {
                let expiring = store
                    .catalog()
                    .tables()
                    .filter(|(_, table)| table.schema().details.expires_rows());
                let expiring: Vec<Name> = expiring.map(|(name, _)| name.clone()).collect();
                Ok((
                    store.next_expiry(),
                    store.has_readers_of_old_files(),
                    expiring,
                ))
            });
            let (expiry, has_readers, expiring) = state.await?.unwrap_or_default();
            let leads = self.replica.standing().borrow().leads;
            if leads && expiry.is_some_and(|expiry| expiry <= columns.now()) {
                columns.propose(&Command::Tick).await?;
            }

            if leads && !expiring.is_empty() && self.next_row_expiry <= columns.now() {
                self.next_row_expiry = columns.now() + EXPIRY_INTERVAL;
                for table in &expiring {
                    if let Err(error) = Session::expire(columns, table.clone()).await {
                        tracing::warn!(%error, %table, "failed to delete expired rows");
                    }
                }
            }

            if expiry.is_some() || has_readers || !expiring.is_empty() {
                Ok(Next::Idle)
            } else {
                Ok(Next::OnWakeup)
            }
        })
    }
}

impl Columns {
    /// Removes the spool files and uploads of finished requests, for as long as the node runs.
    pub fn clear_up(&self) -> BoxFuture<'static, ()> {
        let columns = self.clone();
        let background_tasks = self
            .task_receiver
            .lock()
            .expect("no panic under this lock")
            .take();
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
                    // If this fails, the uploads expire after a few hours.
                    BackgroundTask::Abandon(uploads) => {
                        drop(columns.propose(&Command::Abandon(uploads)).await)
                    }
                }
            }
        })
    }

    /// Removes the files that a previous process left in the scratch directory. Must be called before requests are
    /// served.
    pub fn empty_scratch(disk: &mut dyn Disk, scratch: PathBuf) {
        for name in disk.list(&scratch).unwrap_or_default() {
            // A failure is retried at the next startup.
            let _ = disk.remove(&scratch.join(name));
        }
    }

    /// Runs maintenance as it becomes due, until the tables are closed.
    pub fn run_maintenance(&self, due: Due) -> BoxFuture<'static, ()> {
        let columns = self.clone();
        Box::pin(async move {
            let Some(replica) = columns.group.group.started().await else {
                return;
            };
            let mut task = Maintenance {
                columns: &columns,
                replica: &replica,
                next_row_expiry: 0,
            };
            Schedule::on_every_node("columns-maintenance", PAUSE)
                .woken_by(due, MIN_INTERVAL)
                .run(columns.host(), &replica, &mut task)
                .await;
        })
    }

    /// Merges files until no merge is due, and frees the space of the old ones.
    pub(crate) async fn merge(&self, policy: MergePolicy) -> Result<()> {
        let _turn = self.merging.acquire().await;
        let options = &self.options;
        let sizes = options.sizes;
        let min_freed_bytes = if policy == MergePolicy::Usual {
            MIN_FREED_BYTES
        } else {
            1
        };
        while let Some(replica) = self.group.group.begun() {
            let catalog = self.with_store(Consistency::Stale, move |store, disk| {
                if store.obsolete_bytes() >= min_freed_bytes {
                    store.save(disk)?;
                } else if policy != MergePolicy::Usual {
                    store.flush(disk)?;
                }
                Ok(store.catalog().clone())
            });
            let catalog = catalog.await?.unwrap_or_default();
            let merged = self.job(JobLimits::default(), move |job| {
                Merge::plan(&catalog, policy, sizes)
                    .map(|merge| job.read(|files| merge.run(files)))
                    .transpose()
            });
            let Some(merged) = merged.await? else {
                return Ok(());
            };
            // A repair may have replaced the store meanwhile. The new one must not receive rows of the old one.
            self.with_store(Consistency::Stale, move |store, disk| {
                if replica.standing().has_changed().is_err() {
                    return Ok(());
                }
                store.finish_merge(disk, merged)
            })
            .await?;
        }
        Ok(())
    }
}
