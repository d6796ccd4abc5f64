//! The background work of a replica: merges, and the end of old versions.

use crate::machine::{encode, with_store};
use holdfast_fulltext::{Command, Store};
use holdfast_host::{BoxFuture, Host};
use holdfast_replica::{Consistency, DiskHandle};
use std::time::Duration;
use tokio::sync::watch;

/// The pause after a merge has failed, and between two looks at the clock.
const PAUSE: Duration = Duration::from_secs(10);
/// After a merge, the store is saved if that frees so many bytes.
const WORTH_SAVING: u64 = 1 << 20;

/// The work that indexes ask for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Due {
    merge: bool,
    /// The time at which a pin or an old version ends.
    expiry: Option<i64>,
}

impl Due {
    pub(crate) fn of(store: &Store) -> Due {
        Due {
            merge: store.wants_merge(),
            expiry: store.next_expiry(),
        }
    }
}

/// The wall clock, in milliseconds since 1970.
pub(crate) fn now(host: &Host) -> i64 {
    (host.unix_time().as_nanos() / 1_000_000) as i64
}

/// Does the work that is due, until the indexes are closed.
pub fn keep_up(
    host: Host,
    replica: DiskHandle,
    mut due: watch::Receiver<Due>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        while due.has_changed().is_ok() {
            let work = *due.borrow_and_update();
            if work.merge {
                if let Err(error) = merge(&host, &replica).await {
                    tracing::warn!(
                        error,
                        "parts of a search index could not be merged; this is tried again"
                    );
                    host.sleep(PAUSE).await;
                }
                continue;
            }
            let Some(expiry) = work.expiry else {
                let _ = due.changed().await;
                continue;
            };
            // Any command lets time pass, so this one is needed only when nobody writes.
            let is_quiet = host.timeout(PAUSE, due.changed()).await.is_err();
            if is_quiet && expiry <= now(&host) && replica.standing().borrow().leads {
                let _ = replica.propose(encode(&Command::Tick)).await;
            }
        }
    })
}

async fn merge(
    host: &Host,
    replica: &DiskHandle,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let Some(merge) = with_store(replica.clone(), Consistency::Stale, Store::begin_merge).await??
    else {
        return Ok(());
    };
    let merged = host.blocking(|disk| merge.run(disk)).await;
    let finished = with_store(replica.clone(), Consistency::Stale, |store, disk| {
        store.finish_merge(disk, merged)?;
        if store.obsolete_bytes() >= WORTH_SAVING {
            store.save(disk)
        } else {
            Ok(())
        }
    });
    Ok(finished.await??)
}
