//! Attributes the node's memory to services, from the sizes that they track for their own limits.

use super::{Maintenance, POLL_INTERVAL};
use holdfast_api::{
    budget::{Budgets, SHARED_TABLES},
    telemetry::SYSTEM,
};
use holdfast_replica::{Consistency, DiskAccess};
use std::collections::BTreeMap;

impl Maintenance {
    /// Returns the estimated memory of each service that uses any. A group that is stopped or busy is left out.
    pub(super) async fn measure_memory(&self) -> BTreeMap<String, u64> {
        let mut sizes = BTreeMap::new();
        let mut add = |service: &str, bytes: u64| {
            if bytes > 0 {
                *sizes.entry(service.to_owned()).or_default() += bytes;
            }
        };

        if let Ok(store) = self.replica.read(Consistency::Stale).await {
            add("kv", store.memory_bytes());
        }
        for (name, group) in self.all_groups() {
            let disk = group.disk();
            let measure = disk.call(Consistency::Stale, |access: DiskAccess<'_>| {
                access.machine.memory_bytes()
            });
            if let Ok(Ok(bytes)) = self.host.timeout(POLL_INTERVAL, measure).await {
                add(name.as_deref().unwrap_or(SHARED_TABLES), bytes);
            }
        }
        for service in self.services().iter() {
            add(service.name(), service.memory_bytes());
        }
        for (service, bytes) in Budgets::of(&self.host).memory.reserved_by_service() {
            add(if service.is_empty() { SYSTEM } else { service }, bytes);
        }
        sizes
    }
}
