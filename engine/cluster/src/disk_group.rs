//! Starts the services' Raft groups, whose state is stored in files.

use crate::{
    disk_start::DiskStart,
    group_bootstrap::GroupBootstrap,
    groups::{StartCondition, Starter},
    repair::POLL_INTERVAL,
    replica::cluster_version,
};
use holdfast_api::{
    DiskGroup, LateGroup,
    launch::{ClusterHandle, GroupSpec, OpenMachine, ReplicaStarter, StateKind},
};
use holdfast_host::BoxFuture;
use holdfast_replica::{Cluster, DiskHandle, ReplicaHandle, Settings};
use std::{future::pending, path::PathBuf, sync::Arc};
use tokio::sync::watch;

/// Number of entries kept in the log after a snapshot. Each can be a megabyte, and all are held in memory.
const RETAINED_ENTRIES: u64 = 64;
/// Like `RETAINED_ENTRIES`, for a group of tables.
const TABLES_RETAINED_ENTRIES: u64 = 16;
/// Maximum log size between two snapshots of tables. Such snapshots cost nothing.
const TABLES_SNAPSHOT_BYTES: u64 = 16 << 20;

/// Shortens the in-memory log of a group of tables.
pub fn shorten_log(settings: &mut Settings) {
    settings.snapshot_bytes = settings.snapshot_bytes.min(TABLES_SNAPSHOT_BYTES);
    settings.keep_entries = settings.keep_entries.min(TABLES_RETAINED_ENTRIES);
    settings.hold_bytes = settings.hold_bytes.min(4 * TABLES_SNAPSHOT_BYTES);
}

impl ClusterHandle for Starter {
    fn members(&self) -> watch::Receiver<Arc<Cluster>> {
        self.first.cluster()
    }

    fn supports(&self, version: u32) -> BoxFuture<'static, bool> {
        let first = self.first.clone();
        Box::pin(async move {
            version <= holdfast_replica::OLDEST_PEER_VERSION
                || cluster_version(first).await >= version
        })
    }

    fn directory(&self, spec: &GroupSpec) -> PathBuf {
        self.directory.join(spec.name)
    }

    fn add_group(
        &self,
        spec: &'static GroupSpec,
        open: OpenMachine,
    ) -> (LateGroup, Box<dyn ReplicaStarter>) {
        let condition = spec
            .lazy_since
            .map_or(StartCondition::Always, |_| StartCondition::OnceCreated);
        self.groups.require(spec.name, condition);

        let mut starter = self.clone();
        if spec.kind == StateKind::Tables {
            shorten_log(&mut starter.settings);
        }
        starter.settings.keep_entries = starter.settings.keep_entries.min(RETAINED_ENTRIES);
        let bootstrap = GroupBootstrap {
            starter,
            name: spec.name,
            since: spec.lazy_since.unwrap_or_default(),
        };
        let (handle_sender, group) = watch::channel(None);
        let group = LateGroup {
            group: DiskGroup::new(group),
            creator: Arc::new(bootstrap.clone()),
        };
        let start = DiskStart {
            spec,
            open,
            handle_sender,
        };
        let replica = ServiceReplica {
            bootstrap,
            start,
            running: None,
        };
        (group, Box::new(replica))
    }
}

/// This node's replica of a service's group.
struct ServiceReplica {
    bootstrap: GroupBootstrap,
    start: DiskStart,
    /// The running replica, and the reason to restart it once there is one.
    running: Option<(ReplicaHandle<()>, watch::Receiver<String>)>,
}

impl ReplicaStarter for ServiceReplica {
    fn start(&mut self) -> BoxFuture<'_, Option<DiskHandle>> {
        Box::pin(async {
            let spec = self.start.spec;
            if spec.lazy_since.is_some() && !self.bootstrap.wait_until_created().await {
                return None;
            }

            let starter = self.bootstrap.starter.clone();
            let restart = starter.groups.subscribe_to_restart(spec.name);
            let replica = self.start.run(starter).await?;
            let disk = replica.disk();
            self.running = Some((replica, restart));
            Some(disk)
        })
    }

    fn stop_for_restart(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            let Some((replica, restart)) = &mut self.running else {
                return pending().await;
            };
            let starter = &self.bootstrap.starter;
            let name = self.start.spec.name;
            restart.changed().await.expect("`Groups` holds the sender");
            let reason = restart.borrow().clone();
            tracing::warn!(group = name, reason, "restarting the replica");

            // Requests wait for the next start.
            self.start.handle_sender.send_replace(None);
            replica.shutdown().await;
            starter.groups.remove(name);
            // A failure that recurs at once must not cause a tight loop.
            starter.host.sleep(POLL_INTERVAL).await;
        })
    }
}
