//! A node with all services of this build.

use crate::{TestHooks, config::EngineConfig, error::NodeError};
use holdfast_host::{BoxFuture, Host};
use holdfast_kv::Kv;
use holdfast_replica::{ReplicaHandle, Settings, StateMachine};
use holdfast_runtime as runtime;
use holdfast_tables::TablesHandle;
use std::{convert::Infallible, net::SocketAddr, time::Duration};

/// A running node: its data directory, its replica and its client API.
///
/// All of its I/O goes through its [`Host`], so the same code runs in production and in simulation.
pub struct Node(pub(crate) runtime::Node);

impl Node {
    /// Locks the data directory, recovers its state, joins the cluster and serves clients. Serving starts before there
    /// is a leader; `/readyz` reports whether there is one. A node configured with `[discovery]` instead of a member
    /// list first discovers the members, and acquires no resources until then.
    pub fn launch(host: Host, config: EngineConfig) -> BoxFuture<'static, Result<Node, NodeError>> {
        Node::launch_with(host, config, TestHooks::default())
    }

    /// Like `launch`, with test hooks for a simulator.
    pub fn launch_with(
        host: Host,
        config: EngineConfig,
        hooks: TestHooks,
    ) -> BoxFuture<'static, Result<Node, NodeError>> {
        let launch = runtime::Node::launch(host, config.for_runtime(), hooks.for_runtime());
        Box::pin(async { Ok(Node(launch.await?)) })
    }

    /// Runs the startup checks without listening or changing anything: the configuration, the certificates and keys,
    /// and the data directory's identity and completeness. Another process may be using the directory. Returns
    /// warnings.
    ///
    /// # Errors
    /// The error that `launch` would return.
    pub fn preflight<'a>(
        host: &'a Host,
        config: &'a EngineConfig,
    ) -> BoxFuture<'a, Result<Vec<String>, NodeError>> {
        Box::pin(async { Ok(runtime::Node::preflight(host, &config.for_runtime()).await?) })
    }

    /// Returns this node's replica of the store.
    pub fn replica(&self) -> &ReplicaHandle<Kv> {
        self.0.replica()
    }

    /// Returns the tables of this node's services.
    pub fn tables(&self) -> &TablesHandle {
        self.0.tables()
    }

    /// Runs background maintenance, such as compaction, lease expiry, scrubbing and scheduled backups. The future never
    /// completes. For a long-running node, run it concurrently with the node and drop it before shutdown.
    pub fn tend(&self) -> BoxFuture<'static, Infallible> {
        self.0.tend()
    }

    /// Waits until the cluster has a leader, and publishes this node's name and URLs to etcd clients.
    pub fn etcd_ready(&self) -> BoxFuture<'static, ()> {
        self.0.etcd_ready()
    }

    /// Applies the reloadable parts of a configuration: `[kv]`, and the files of `[tls]` and `[peer_tls]`, which are
    /// read again.
    pub fn reconfigure<'a>(&'a self, config: &EngineConfig) -> BoxFuture<'a, ()> {
        self.0.reconfigure(config.base())
    }

    /// Starts this node's replica of an additional group. `machine` is replicated with its own log and snapshots, so
    /// that it does not block other groups. The group is created if the cluster has none of this name. Its members are
    /// the cluster's members, and every node must start it. Waits until the cluster has a leader.
    ///
    /// # Errors
    /// [`NodeError::Replica`]
    pub async fn start_group<S: StateMachine>(
        &self,
        name: &str,
        machine: S,
    ) -> Result<ReplicaHandle<S>, NodeError> {
        Ok(self.0.start_group(name, machine).await?)
    }

    /// Returns the client address.
    pub fn address(&self) -> SocketAddr {
        self.0.address()
    }

    /// Returns all client addresses.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.0.addresses()
    }

    /// Returns the number of additional groups of which this node has received data.
    #[doc(hidden)]
    pub async fn groups_with_data(&self) -> usize {
        self.0.groups_with_data().await
    }

    /// Returns the peer address.
    pub fn peer_address(&self) -> SocketAddr {
        self.0.peer_address()
    }

    /// Waits until the node fails permanently because its storage can no longer be trusted, and returns the reason. No
    /// acknowledged write is lost, but the node must be stopped.
    pub async fn failed(&self) -> String {
        self.0.failed().await
    }

    /// Waits until the data directory disappears because it was removed, moved or hidden by a mount. While waiting, it
    /// also seals the directory against older programs once they could no longer read it.
    pub fn data_dir_lost(&self) -> BoxFuture<'static, String> {
        self.0.data_dir_lost()
    }

    /// Returns whether the node has [failed](Self::failed) only because it must restart.
    pub fn starts_again(&self) -> bool {
        self.0.starts_again()
    }

    /// Shuts down gracefully: reports not ready, waits up to `drain` for requests in flight, transfers leadership,
    /// fsyncs, and releases the data directory.
    pub fn shutdown(self, drain: Duration) -> BoxFuture<'static, ()> {
        self.0.shutdown(drain)
    }
}

/// Returns the timeouts and limits of a node's replica, for a cluster with these initial members.
pub fn first_group_settings(
    config: &EngineConfig,
    initial_members: &[u64],
    hooks: &TestHooks,
) -> Settings {
    runtime::setup::first_group_settings(&config.base(), initial_members, &hooks.for_runtime())
}
