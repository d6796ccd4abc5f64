//! Derives a node's budgets from its configuration and its capacity.

use crate::config::Config;
use holdfast_api::budget::{Budgets, Capacity, DiskBudget, MemoryBudget};
use holdfast_host::{Disk, Entry, Host};
use std::path::Path;

/// The default disk reserve, unless the disk is small.
const RESERVE_BYTES: u64 = 1 << 30;
/// The depth below which directories are not measured. No service nests its files deeper.
const MAX_DEPTH: usize = 4;

/// Measures the disk. It is the nearest existing ancestor of the data directory that counts.
pub async fn capacity(host: &Host, config: &Config) -> Capacity {
    let data = config.node.data.clone();
    let measure = move |disk: &mut dyn Disk| {
        let free = data.ancestors().find_map(|path| disk.free_bytes(path))?;
        // The size of the data matters only on a small disk.
        let is_large = free >= 8 * RESERVE_BYTES;
        Some(free + if is_large { 0 } else { size_of(disk, &data) })
    };

    Capacity {
        memory_bytes: config.limits.memory_bytes,
        disk_bytes: host.blocking(measure).await,
    }
}

/// Returns a host that has the node's budgets.
pub fn attach(host: &Host, config: &Config, capacity: Capacity) -> Host {
    let limits = &config.limits;
    let total = capacity.memory_bytes.unwrap_or(u64::MAX);
    let memory = MemoryBudget::new(
        limits.request_memory_bytes.unwrap_or(total / 4),
        total / 2,
        limits.request_timeout,
    );

    let default_reserve = RESERVE_BYTES.min(capacity.disk_bytes.unwrap_or(u64::MAX) / 3);
    let disk = DiskBudget::new(
        config.node.data.clone(),
        limits.disk_reserve_bytes.unwrap_or(default_reserve),
        config.quotas.by_name(),
    );
    Budgets::attach(host, memory, disk)
}

/// Returns the size of a file, or of the files in a directory. Files that cannot be read, or have just been removed,
/// count as empty.
pub(crate) fn size_of(disk: &mut dyn Disk, path: &Path) -> u64 {
    size_within(disk, path, MAX_DEPTH)
}

fn size_within(disk: &mut dyn Disk, path: &Path, depth: usize) -> u64 {
    if let Ok(Entry::File { bytes, .. }) = disk.describe(path) {
        return bytes;
    }
    let names = disk
        .list(path)
        .ok()
        .filter(|_| depth > 0)
        .unwrap_or_default();
    names
        .iter()
        .map(|name| size_within(disk, &path.join(name), depth - 1))
        .sum()
}
