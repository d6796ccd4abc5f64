//! A running node.

mod listeners;
mod start;

use crate::{Hooks, LaunchFailure, NodeConfig, config::reloadable_settings};
use holdfast_api::budget::Capacity;
use holdfast_cluster::{
    bootstrap, budgets,
    config::Config,
    credentials::Credentials,
    data_dir::{DataDir, Identity},
    known_peers, repair,
    replica::record_cluster_version,
    supervision,
};
use holdfast_host::{
    BoxFuture, Host, TaskHandle,
    race::{First, both, first},
};
use holdfast_kv::etcd::Etcd;
use holdfast_kv_core::Kv;
use holdfast_replica::{ClusterClock, ReplicaHandle, StateMachine};
use holdfast_tables::TablesHandle;
use start::{JoinInfo, Parts, load, serve};
use std::{any::Any, convert::Infallible, io, net::SocketAddr, sync::Arc, time::Duration};

/// Interval between checks that the data directory still exists.
const DATA_DIR_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// A running node: its data directory, its replica and its client API.
///
/// All of its I/O goes through its [`Host`], so the same code runs in production and in simulation.
pub struct Node {
    host: Host,
    data_dir: DataDir,
    parts: Parts,
    lame_duck: Duration,
}

/// What a node gathers once, for all attempts to open its data directory.
struct OpenInputs {
    /// The IDs of the members in the current configuration.
    configured_members: Vec<u64>,
    credentials: Credentials,
    hooks: Hooks,
    capacity: Capacity,
    clock: Arc<ClusterClock>,
}

impl Node {
    /// Locks the data directory, recovers its state, joins the cluster and serves clients. Serving starts before there
    /// is a leader. A node that must [find its members](crate::Services::find_members) acquires no resources until then.
    pub fn launch(
        host: Host,
        config: impl Into<NodeConfig>,
    ) -> BoxFuture<'static, Result<Node, LaunchFailure>> {
        Node::launch_with(host, config, Hooks::default())
    }

    /// Like [`launch`](Self::launch), with the hooks of a test or a simulator.
    pub fn launch_with(
        host: Host,
        config: impl Into<NodeConfig>,
        hooks: Hooks,
    ) -> BoxFuture<'static, Result<Node, LaunchFailure>> {
        Box::pin(Node::start(host, config.into(), hooks))
    }

    /// Returns this node's replica of the store.
    pub fn replica(&self) -> &ReplicaHandle<Kv> {
        &self.parts.replica
    }

    /// Returns the tables of this node's services.
    pub fn tables(&self) -> &TablesHandle {
        &self.parts.tables
    }

    async fn start(
        host: Host,
        mut config: NodeConfig,
        hooks: Hooks,
    ) -> Result<Node, LaunchFailure> {
        config.validate()?;
        let capacity = budgets::capacity(&host, &config).await;
        config.fit(capacity);
        let host = budgets::attach(&host, &config, capacity);
        let (clock, host) = ClusterClock::attach(&host);

        let credentials = Credentials::load(&host, &config).await?;
        let among_peers = credentials.among_peers();
        let configured_members: Vec<u64> = config.cluster.peers.keys().copied().collect();
        let found = config.services.find_members(&host, &config);
        if let Some(members) = found.await? {
            config.cluster.peers = members;
        }
        if config.cluster.peers.is_empty() && !config.services.discovers_members() {
            config.cluster.peers = known_peers::last_configured(&host, &config.node).await;
        }
        let mut is_repaired = repair::quarantine_before_start(&among_peers, &config).await?;
        loop {
            let inputs = OpenInputs {
                configured_members: configured_members.clone(),
                credentials: credentials.clone(),
                hooks: hooks.clone(),
                capacity,
                clock: clock.clone(),
            };
            match Box::pin(Node::open(host.clone(), &config, inputs)).await {
                Err(error) if error.is_corruption() && repair::is_possible(&config) => {
                    repair::first_group(&among_peers, &config, &error.to_string()).await?;
                    is_repaired = true;
                }
                Ok(node) if is_repaired => {
                    let groups = &node.parts.api.maintenance.groups;
                    groups.record_repair(&host, "main");
                    return Ok(node);
                }
                started => return started,
            }
        }
    }

    async fn open(
        host: Host,
        config: &NodeConfig,
        inputs: OpenInputs,
    ) -> Result<Node, LaunchFailure> {
        let OpenInputs {
            configured_members,
            credentials,
            hooks,
            capacity,
            clock,
        } = inputs;
        let (data_dir, start) = bootstrap::open(&host, &credentials.among_peers(), config).await?;
        if !config.services.discovers_members() {
            known_peers::save(&host, config).await;
        }
        let join_info = JoinInfo {
            configured_members,
            is_settled: start.is_settled,
            has_begun: start.has_begun,
            capacity,
            clock,
        };
        match serve(&host, config, &data_dir, join_info, credentials, hooks).await {
            Ok(parts) => Ok(Node {
                host,
                data_dir,
                parts,
                lame_duck: config.node.lame_duck,
            }),
            Err(error) => {
                host.blocking(move |disk| data_dir.close(disk)).await;
                Err(error)
            }
        }
    }

    /// Runs background maintenance: compacts old key versions, monitors the quota, expires leases, reloads renewed
    /// certificates, logs alarms, scrubs and repairs files, takes scheduled backups, records administrative changes and the
    /// cluster's data version, exports spans, and transfers leadership when the disk hangs or is full or the clock is wrong.
    /// The future never completes. For a long-running node, run it concurrently with the node and drop it before shutdown.
    pub fn tend(&self) -> BoxFuture<'static, Infallible> {
        let maintenance = self.parts.api.maintenance.clone();
        let etcd = self.etcd();
        let tables = self.tables().clone();
        let background = holdfast_cluster::api::background_work(&self.parts.api.dispatcher.parts);
        Box::pin(async move {
            let host = maintenance.host.clone();
            let leases = supervision::run_task(&host, "kv", "etcd-leases", etcd.tend());
            let fence = Box::pin(maintenance.fence_old_versions(&tables, &etcd));
            let version = Box::pin(record_cluster_version(&host, &tables));
            both(
                both(Box::pin(maintenance.clone().run()), leases),
                both(both(fence, version), background),
            )
            .await;
            unreachable!("the maintenance never ends")
        })
    }

    /// Waits until the cluster has a leader, and publishes this node's name and URLs to etcd clients.
    pub fn etcd_ready(&self) -> BoxFuture<'static, ()> {
        let etcd = self.etcd();
        Box::pin(async move { etcd.ready().await })
    }

    fn etcd(&self) -> Etcd {
        self.part().cloned().expect("every node has the etcd API")
    }

    /// Returns the state that a service has added.
    pub fn part<T: Any>(&self) -> Option<&T> {
        self.parts.api.dispatcher.parts.get()
    }

    /// Applies the reloadable parts of a configuration: `[kv]`, and the files of `[tls]` and `[peer_tls]`, which are
    /// read again.
    pub fn reconfigure(&self, config: Config) -> BoxFuture<'_, ()> {
        self.parts.api.maintenance.keeper.set_bounds(config.kv);
        self.parts
            .api
            .maintenance
            .agreement
            .update(reloadable_settings(&config));
        Box::pin(async move { self.parts.api.maintenance.credentials.reload(&config).await })
    }

    /// Runs the startup checks without listening or changing anything: the configuration, the certificates and keys,
    /// and the data directory's identity and completeness. Another process may be using the directory. Returns
    /// warnings.
    ///
    /// # Errors
    /// The error that `launch` would return.
    pub fn preflight<'a>(
        host: &'a Host,
        config: &'a NodeConfig,
    ) -> BoxFuture<'a, Result<Vec<String>, LaunchFailure>> {
        Box::pin(async move {
            config.validate()?;
            let credentials = Credentials::load(host, config).await?;
            credentials.certificate_error().map_or(Ok(()), Err)?;
            let address = config.node.listen;
            if address == config.node.peer_listen && address.port() != 0 {
                let error = io::Error::other("it is also the peer address");
                return Err(LaunchFailure::Listen { address, error });
            }
            let launchers = config.services.launchers(config);
            load(host, config, &launchers, &Hooks::default()).await?;
            let cluster = &config.cluster;
            let path = config.node.data.clone();
            let configured = Identity::new(&cluster.name, cluster.identity(), config.node.id, []);
            host.blocking(move |disk| DataDir::check(disk, &path, &configured))
                .await?;
            let mut warnings = credentials.warnings();
            for launcher in &launchers {
                warnings.extend(launcher.warnings(host).await);
            }
            Ok(warnings)
        })
    }

    /// Starts this node's replica of an additional group. `machine` is replicated with its own log and snapshots, so
    /// that it does not block other groups. The group is created if the cluster has none of this name. Its members are
    /// the cluster's members, and every node must start it. Waits until the cluster has a leader.
    ///
    /// # Errors
    /// [`LaunchFailure::Join`]
    pub async fn start_group<S: StateMachine>(
        &self,
        name: &str,
        machine: S,
    ) -> Result<ReplicaHandle<S>, LaunchFailure> {
        Ok(self.parts.starter.start_or_repair(name, machine).await?)
    }

    /// Returns the client address.
    pub fn address(&self) -> SocketAddr {
        self.parts.server.address()
    }

    /// Returns all client addresses.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        let extra = self.parts.extra_servers.addresses();
        [self.address()].into_iter().chain(extra).collect()
    }

    /// Returns the number of additional groups of which this node has received data.
    pub async fn groups_with_data(&self) -> usize {
        self.parts.starter.groups.count_with_data().await
    }

    /// Returns the peer address.
    pub fn peer_address(&self) -> SocketAddr {
        self.parts.replica.address()
    }

    /// Waits until the node fails permanently because its storage can no longer be trusted, and returns the reason. No
    /// acknowledged write is lost, but the node must be stopped.
    pub async fn failed(&self) -> String {
        let mut failed = self.parts.replica.failed();
        let first_group = async {
            match failed.wait_for(Option::is_some).await {
                Ok(reason) => reason.clone().expect("`wait_for` saw a reason"),
                Err(_) => "the replica has stopped".to_owned(),
            }
        };
        match first(first_group, self.parts.starter.groups.failed()).await {
            First::One(reason) | First::Other(reason) => reason,
        }
    }

    /// Waits until the data directory disappears because it was removed, moved or hidden by a mount. Open files still
    /// accept writes then, but no later start would find them. While waiting, it also seals the directory against older
    /// programs once they could no longer read it.
    pub fn data_dir_lost(&self) -> BoxFuture<'static, String> {
        let host = self.host.clone();
        let path = self.data_dir.path().to_owned();
        let id = self.data_dir.identity().directory_id();
        let etcd = self.etcd();
        Box::pin(async move {
            loop {
                host.sleep(DATA_DIR_POLL_INTERVAL).await;
                let data_dir = path.clone();
                let is_used = etcd.is_used();
                let found = host.blocking(move |disk| {
                    if is_used {
                        Identity::seal(disk, &data_dir);
                    }
                    Identity::find(disk, &data_dir)
                });
                let found = found.await;
                // Ignore read errors: writers detect a failing disk.
                if found.is_ok_and(|found| found.is_none_or(|found| found.directory_id() != id)) {
                    return format!("the data directory {} no longer exists", path.display());
                }
            }
        })
    }

    /// Returns whether the node has [failed](Self::failed) only because it must restart.
    pub fn starts_again(&self) -> bool {
        self.parts.replica.starts_again() || self.parts.starter.groups.starts_again()
    }

    /// Shuts down gracefully: reports not ready, ends watches with a closing message, stops accepting clients shortly
    /// afterwards, waits up to `drain` for requests in flight, transfers leadership, fsyncs, and releases the data
    /// directory.
    pub fn shutdown(self, drain: Duration) -> BoxFuture<'static, ()> {
        Box::pin(self.stop(drain))
    }

    async fn stop(self, drain: Duration) {
        let etcd = self.etcd();
        self.parts.api.begin_drain();
        self.host.sleep(self.lame_duck.min(drain)).await;
        let servers = both(
            self.parts.server.shutdown(drain),
            self.parts.extra_servers.shutdown(drain),
        );
        both(servers, self.parts.api.maintenance.drain(drain)).await;
        self.parts.api.maintenance.shutdown(drain).await;
        self.parts.tasks.iter().for_each(TaskHandle::abort);
        self.parts.starter.groups.shutdown().await;
        self.parts.replica.shutdown().await;
        self.parts.data_id.await;
        drop(self.parts.guards);
        let data_dir = self.data_dir;
        let closed = self.host.blocking(move |disk| {
            if etcd.is_used() {
                Identity::seal(disk, data_dir.path());
            }
            data_dir.close(disk);
        });
        closed.await;
    }
}
