//! Enforces the delay between requests to each host, across all jobs.
//!
//! The delay runs from the end of one response to the next request, so network latency cannot shorten it.

use holdfast_host::{Host, Moment};
use holdfast_replica::Consistency;
use holdfast_tables::{CallError, TablesHandle};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The maximum number of requests in flight to a host that requires no delay. Other hosts get one request at a time.
pub(super) const PER_HOST: u32 = 4;
/// The idle time after which a host is evicted.
const IDLE: Duration = Duration::from_secs(300);
/// The number of hosts at which eviction begins.
const EVICTION_THRESHOLD: usize = 1024;

pub(super) struct Pacer {
    host: Host,
    tables: TablesHandle,
    /// The latest time at which an earlier session may have sent a request to any host.
    inherited: Option<Moment>,
    /// The hosts, and the host count that triggers the next eviction of idle ones.
    hosts: Mutex<(BTreeMap<String, Arc<Slot>>, usize)>,
}

struct Slot {
    turns: Arc<Semaphore>,
    /// The end of the last request, and the end of the required delay.
    pace: Mutex<(Option<Moment>, Moment)>,
}

/// A permit to send one request. The delay starts when it is dropped.
pub(super) struct Turn {
    host: Host,
    slot: Arc<Slot>,
    /// The delay after the request.
    pub pause: Duration,
    _permit: OwnedSemaphorePermit,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no panic under this lock")
}

impl Pacer {
    pub fn new(host: &Host, tables: &TablesHandle, inherited: Option<Moment>) -> Pacer {
        let hosts = Mutex::new((BTreeMap::new(), EVICTION_THRESHOLD));
        Pacer {
            host: host.clone(),
            tables: tables.clone(),
            inherited,
            hosts,
        }
    }

    /// Waits until both `pause` and the delay set by the host's last request have elapsed since that request.
    pub async fn turn(&self, name: &str, pause: Duration) -> Result<Turn, CallError> {
        let slot = self.slot(name).await?;
        let turns = if pause.is_zero() { 1 } else { PER_HOST };
        let permit = slot
            .turns
            .clone()
            .acquire_many_owned(turns)
            .await
            .expect("it is never closed");
        loop {
            let (last, free) = *locked(&slot.pace);
            let until = last.map_or(free, |last| free.max(last.saturating_add(pause)));
            match until.since(self.host.now()) {
                Duration::ZERO => {
                    return Ok(Turn {
                        host: self.host.clone(),
                        slot,
                        pause,
                        _permit: permit,
                    });
                }
                wait => self.host.sleep(wait).await,
            }
        }
    }

    async fn slot(&self, name: &str) -> Result<Arc<Slot>, CallError> {
        if let Some(slot) = locked(&self.hosts).0.get(name) {
            return Ok(slot.clone());
        }
        let mut free = Moment::ORIGIN;
        if let Some(inherited) = self.inherited {
            let name = name.to_owned();
            let sql = "SELECT pause FROM crawl_hosts WHERE name = ?1";
            let owed = self.tables.read(Consistency::Stale, move |reader| {
                reader.first(sql, [name], |row| row.get(0))
            });
            free = inherited
                .saturating_add(Duration::from_millis(owed.await?.unwrap_or(0_i64) as u64));
        }
        let now = self.host.now();
        let (hosts, crowd) = &mut *locked(&self.hosts);
        if hosts.len() >= *crowd {
            hosts.retain(|_, slot| {
                Arc::strong_count(slot) > 1 || now.since(locked(&slot.pace).1) < IDLE
            });
            *crowd = EVICTION_THRESHOLD.max(2 * hosts.len());
        }
        let slot = hosts.entry(name.to_owned()).or_insert_with(|| {
            let turns = Arc::new(Semaphore::new(PER_HOST as usize));
            Arc::new(Slot {
                turns,
                pace: Mutex::new((self.inherited, free)),
            })
        });
        Ok(slot.clone())
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let now = self.host.now();
        let mut pace = locked(&self.slot.pace);
        *pace = (Some(now), pace.1.max(now.saturating_add(self.pause)));
    }
}
