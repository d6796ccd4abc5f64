//! Measures the services' files, and frees the unused pages of databases when space is short.

use super::Maintenance;
use crate::{
    budgets::size_of,
    data_dir::{TABLES, replica_of},
    wire::Alarm,
};
use holdfast_api::{
    budget::{Budgets, DiskBudget, SHARED_TABLES},
    launch::JOURNALS,
};
use holdfast_replica::{Consistency, DiskAccess};
use holdfast_tables::Tables;
use std::{any::Any, collections::BTreeMap, path::PathBuf};

/// The number of polls between two measurements of all services. Those with a quota are measured at each.
const POLLS_PER_SURVEY: u64 = 5;

impl Maintenance {
    fn disk_budget(&self) -> &DiskBudget {
        &Budgets::of(&self.host).disk
    }

    /// Returns the file or directory whose size counts against a quota.
    fn files_of(&self, service: &str) -> PathBuf {
        let mut groups = self
            .catalog
            .manifests
            .iter()
            .filter_map(|manifest| manifest.group);
        match groups.find(|group| group.name == service) {
            Some(group) => self.data.join("groups").join(group.name).join(group.files),
            None if service == SHARED_TABLES => self.data.join(TABLES),
            // This build does not have the service.
            None => self.data.join("groups").join(service),
        }
    }

    pub(super) async fn watch_space(&self) {
        let budget = self.disk_budget();
        for poll in 0..u64::MAX {
            if poll.is_multiple_of(POLLS_PER_SURVEY) {
                let sizes = self.measure_services().await;
                self.findings().disk_bytes = sizes;
                let sizes = self.measure_memory().await;
                self.findings().memory_bytes = sizes;
            }
            if budget.is_full() || !self.quota_alarms().is_empty() {
                self.shrink_databases().await;
            }
            for service in budget.limited_services() {
                let path = self.files_of(service);
                let bytes = self.host.blocking(move |disk| size_of(disk, &path)).await;
                budget.note_usage(service, bytes);
            }
            self.host.sleep(super::POLL_INTERVAL).await;
        }
    }

    /// Returns the size of each service that has files, including its log and snapshots.
    async fn measure_services(&self) -> BTreeMap<String, u64> {
        let mut paths = vec![
            ("kv", replica_of(&self.data)),
            (SHARED_TABLES, self.data.join(TABLES)),
            (SHARED_TABLES, self.data.join(format!("{TABLES}-wal"))),
        ];
        for manifest in self.catalog.manifests {
            let name = manifest.service.name;
            paths.push(match (manifest.group, manifest.journal) {
                (Some(group), _) => (name, self.data.join("groups").join(group.name)),
                (None, Some(_)) => (name, self.data.join(JOURNALS).join(name)),
                (None, None) => (name, self.data.join(name)),
            });
        }

        let sizes = self.host.blocking(move |disk| {
            let mut sizes = BTreeMap::new();
            for (service, path) in paths {
                *sizes.entry(service.to_owned()).or_default() += size_of(disk, &path);
            }
            sizes.retain(|_, bytes| *bytes > 0);
            sizes
        });
        sizes.await
    }

    async fn shrink_databases(&self) {
        let shrink = |access: DiskAccess<'_>| {
            let machine: &mut dyn Any = access.machine;
            let tables = machine.downcast_mut::<Tables>();
            tables.map_or(Ok(false), |tables| tables.shrink(access.disk, access.now))
        };
        for (name, group) in self.all_groups() {
            // A group that has stopped is reported elsewhere.
            while let Ok(result) = group.disk().call(Consistency::Stale, shrink).await {
                match result {
                    Ok(true) => {}
                    Ok(false) => break,
                    Err(error) => {
                        tracing::warn!(group = name, %error, "cannot shrink a database");
                        break;
                    }
                }
            }
        }
    }

    pub(super) fn quota_alarms(&self) -> Vec<Alarm> {
        let budget = self.disk_budget();
        let exceeded = budget
            .limited_services()
            .filter_map(|service| budget.exceeded_quota(service));
        let alarm = |detail| Alarm {
            name: "quota".to_owned(),
            detail,
        };
        exceeded.map(alarm).collect()
    }
}
