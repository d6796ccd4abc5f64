//! Measures the services that have a quota, and frees the unused pages of databases when space is short.

use super::Maintenance;
use crate::{budgets::size_of, folder::TABLES, wire::Alarm};
use holdfast_api::budget::{Budgets, DiskBudget};
use holdfast_replica::{Consistency, DiskAccess};
use holdfast_tables::Tables;
use std::{any::Any, path::PathBuf};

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
            None if service == holdfast_api::budget::SHARED_TABLES => self.data.join(TABLES),
            // This build does not have the service.
            None => self.data.join("groups").join(service),
        }
    }

    pub(super) async fn watch_space(&self) {
        let budget = self.disk_budget();
        loop {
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
