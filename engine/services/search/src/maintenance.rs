//! The background work of a replica: merges and the expiry of old versions.

use crate::machine::{Due, encode, with_store};
use holdfast_fulltext::{Command, Store};
use holdfast_host::{BoxFuture, Host};
use holdfast_replica::{
    Consistency, DiskHandle,
    tasks::{Next, Schedule, Task, TaskError, TaskResult},
};
use std::time::Duration;
use tokio::sync::watch;

/// The retry delay after a failed merge, and the interval between expiry checks.
const PAUSE: Duration = Duration::from_secs(10);
/// After a merge, the store is saved if that frees at least this many bytes.
const MIN_FREED_BYTES: u64 = 1 << 20;

/// Returns the wall clock, in milliseconds since 1970.
pub(crate) fn now(host: &Host) -> i64 {
    (host.unix_time().as_nanos() / 1_000_000) as i64
}

/// Runs maintenance until the indexes are closed.
pub fn run_maintenance(
    host: Host,
    replica: DiskHandle,
    due: watch::Receiver<Due>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let schedule = Schedule::on_every_node("search-maintenance", PAUSE)
            .woken_by(due.clone(), Duration::ZERO);
        let mut task = Maintenance {
            host: &host,
            replica: &replica,
            due,
            previous: None,
        };
        schedule.run(&host, &replica, &mut task).await;
    })
}

struct Maintenance<'a> {
    host: &'a Host,
    replica: &'a DiskHandle,
    due: watch::Receiver<Due>,
    /// The work that was pending at the last run.
    previous: Option<Due>,
}

impl Task for Maintenance<'_> {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            let due = *self.due.borrow();
            let is_quiet = self.previous.replace(due) == Some(due);
            if due.merge {
                merge(self.host, self.replica).await?;
                return Ok(Next::Now);
            }
            let Some(expiry) = due.expiry else {
                return Ok(Next::OnWakeup);
            };

            // Every command advances the time, so a tick is needed only when there are no writes.
            if is_quiet && expiry <= now(self.host) && self.replica.standing().borrow().leads {
                self.replica.propose(encode(&Command::Tick)).await?;
            }
            Ok(Next::Idle)
        })
    }
}

async fn merge(host: &Host, replica: &DiskHandle) -> Result<(), TaskError> {
    let Some(merge) = with_store(replica.clone(), Consistency::Stale, Store::begin_merge).await??
    else {
        return Ok(());
    };
    let merged = host.blocking(|disk| merge.run(disk)).await;
    let finished = with_store(replica.clone(), Consistency::Stale, |store, disk| {
        store.finish_merge(disk, merged)?;
        if store.obsolete_bytes() >= MIN_FREED_BYTES {
            store.save(disk)
        } else {
            Ok(())
        }
    });
    Ok(finished.await??)
}
