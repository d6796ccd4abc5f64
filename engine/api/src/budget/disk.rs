//! The disk reserve and the services' quotas. The reserve is the free space that only deletes, compaction, snapshots
//! and restarts may use.

use crate::protocol::problem::{Problem, ProblemKind};
use holdfast_host::Host;
use holdfast_units::format_bytes;
use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Mutex, MutexGuard},
};

/// The name of the quota for all services that store their state in the shared tables.
pub const SHARED_TABLES: &str = "tables";
/// The scope areas whose data is not in the shared tables.
const OWN_FILES: [&str; 9] = [
    "kv", "ledger", "search", "columns", "events", "crawl", "models", "dht", "gnutella",
];

/// A write is assumed to take this many times its size, plus a page, until the free space is measured again.
const WRITE_AMPLIFICATION: u64 = 4;
const PAGE_BYTES: u64 = 4096;

/// Whether a service stores its data outside the shared tables.
pub(crate) fn has_own_files(service: &str) -> bool {
    OWN_FILES.contains(&service)
}

/// Decides whether a node accepts writes that add data. The default accepts all.
#[derive(Default)]
pub struct DiskBudget {
    directory: PathBuf,
    reserve_bytes: u64,
    quotas: BTreeMap<&'static str, u64>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The bytes that may be written before the free space is measured again.
    headroom: u64,
    is_full: bool,
    full_member: Option<u64>,
    /// The size of each service that has a quota.
    usage: BTreeMap<&'static str, u64>,
}

impl DiskBudget {
    /// Keeps `reserve_bytes` free on the disk of `directory`. `quotas` has the maximum size of each limited service.
    pub fn new(
        directory: PathBuf,
        reserve_bytes: u64,
        quotas: BTreeMap<&'static str, u64>,
    ) -> DiskBudget {
        DiskBudget {
            directory,
            reserve_bytes,
            quotas,
            state: Mutex::default(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic under this lock")
    }

    /// Admits a write that adds about `bytes` to a service.
    ///
    /// # Errors
    /// `overloaded` if this node or a member that the quorum needs has reached its reserve, or `quota-reached`.
    pub async fn admit(&self, host: &Host, service: &str, bytes: u64) -> Result<(), Problem> {
        let quota = if has_own_files(service) {
            service
        } else {
            SHARED_TABLES
        };
        if let Some(detail) = self.exceeded_quota(quota) {
            return Err(Problem::new(ProblemKind::QuotaReached, detail));
        }
        self.reserve(host, bytes).await
    }

    /// Like [`admit`](Self::admit), but ignores the quotas.
    ///
    /// # Errors
    /// `overloaded` if this node or a member that the quorum needs has reached its reserve.
    pub async fn reserve(&self, host: &Host, bytes: u64) -> Result<(), Problem> {
        if let Some(member) = self.state().full_member {
            return Err(full(&format!("the disk of node {member}")));
        }
        if self.reserve_bytes == 0 || self.take(bytes) {
            return Ok(());
        }

        let directory = self.directory.clone();
        let free = host.blocking(move |disk| disk.free_bytes(&directory)).await;
        self.note_free(free);
        // A large write may use up to half of the reserve. Otherwise it could be rejected without an alarm.
        let fits = free.is_none_or(|free| bytes <= free.saturating_sub(self.reserve_bytes / 2));
        if self.is_full() || !fits {
            return Err(full("this node's disk"));
        }
        self.take(bytes);
        Ok(())
    }

    /// Deducts a write from the headroom. Returns whether it was sufficient.
    fn take(&self, bytes: u64) -> bool {
        let cost = bytes.saturating_mul(WRITE_AMPLIFICATION);
        let mut state = self.state();
        state.headroom = state
            .headroom
            .saturating_sub(cost.saturating_add(PAGE_BYTES));
        state.headroom > 0
    }

    /// Records the measured free space, if it is known.
    pub fn note_free(&self, free_bytes: Option<u64>) {
        let free = free_bytes.unwrap_or(u64::MAX);
        let mut state = self.state();
        state.headroom = free.saturating_sub(self.reserve_bytes);
        state.is_full = free < self.reserve_bytes;
    }

    /// Records a member that has reached its reserve and is needed for a quorum, or that there is none.
    pub fn note_full_member(&self, member: Option<u64>) {
        self.state().full_member = member;
    }

    /// Records the measured size of a service.
    pub fn note_usage(&self, service: &'static str, bytes: u64) {
        self.state().usage.insert(service, bytes);
    }

    /// Returns the size of the reserve.
    pub fn reserve_bytes(&self) -> u64 {
        self.reserve_bytes
    }

    /// Whether this node had reached its reserve at the last measurement.
    pub fn is_full(&self) -> bool {
        self.state().is_full
    }

    /// Returns the services that have a quota.
    pub fn limited_services(&self) -> impl Iterator<Item = &'static str> {
        self.quotas.keys().copied()
    }

    /// Returns a message if the service has reached its quota.
    pub fn exceeded_quota(&self, service: &str) -> Option<String> {
        let quota = *self.quotas.get(service)?;
        let used = *self.state().usage.get(service)?;
        (used >= quota).then(|| {
            format!(
                "`{service}` uses {} of its quota of {}, so it accepts only reads and deletes. Delete data, or raise \
                 quotas.{service}",
                format_bytes(used),
                format_bytes(quota)
            )
        })
    }
}

fn full(disk: &str) -> Problem {
    let detail = format!(
        "{disk} is nearly full (limits.disk_reserve_bytes), so only reads and deletes are accepted: delete data or \
         enlarge the disk"
    );
    Problem::new(ProblemKind::Overloaded, detail)
}
