//! A node with all services, in the test's own process.

use holdfast_host::{Host, tokio_host};
use holdfast_kv_core::Kv;
use holdfast_node::{Node, config::EngineConfig};
use holdfast_replica::ReplicaHandle;
use holdfast_runtime::Hooks;
use holdfast_test_node::{Endpoint, TIMEOUT, base_config};
use std::{net::SocketAddr, ops::Deref, path::Path, time::Duration};
use tempfile::TempDir;
use tokio::runtime::Runtime;

/// A cluster of one on ports of its own.
pub struct TestNode {
    pub runtime: Runtime,
    endpoint: Endpoint,
    pub peer_address: SocketAddr,
    node: Option<Node>,
    host: Host,
    /// The host of the first start.
    pub node_host: Host,
    /// The configuration of the next start.
    pub config: EngineConfig,
    _directory: TempDir,
}

impl TestNode {
    pub fn start() -> TestNode {
        TestNode::start_with(|_| {})
    }

    pub fn start_with(configure: impl FnOnce(&mut EngineConfig)) -> TestNode {
        let this = TestNode::start_unready(configure);
        this.wait_until_ready();
        this
    }

    /// One that is rigged.
    pub fn start_with_hooks(hooks: Hooks, configure: impl FnOnce(&mut EngineConfig)) -> TestNode {
        let this = TestNode::start_on(Host::clone, hooks, configure);
        this.wait_until_ready();
        this
    }

    /// One that is not waited for.
    pub fn start_unready(configure: impl FnOnce(&mut EngineConfig)) -> TestNode {
        TestNode::start_on(Host::clone, Hooks::default(), configure)
    }

    /// One that survives panics, as in production.
    pub fn start_supervised(hooks: Hooks) -> TestNode {
        let this = TestNode::start_on(holdfast_node::supervised, hooks, |_| {});
        this.wait_until_ready();
        this
    }

    fn start_on(
        adapt: fn(&Host) -> Host,
        hooks: Hooks,
        configure: impl FnOnce(&mut EngineConfig),
    ) -> TestNode {
        let directory = tempfile::tempdir().expect("a folder");
        let mut config = EngineConfig::default();
        let base = base_config(directory.path());
        config.node = base.node;
        config.raft = base.raft;
        configure(&mut config);
        let runtime = Runtime::new().expect("a runtime");
        let host = tokio_host::host(directory.path().to_owned(), runtime.handle().clone());
        let node_host = adapt(&host);
        let start = Node::launch_with(node_host.clone(), config.clone(), hooks);
        let node = runtime.block_on(start).expect("starts");
        config.node.listen = node.address();
        TestNode {
            endpoint: Endpoint {
                address: node.address(),
            },
            peer_address: node.peer_address(),
            runtime,
            node: Some(node),
            host,
            node_host,
            config,
            _directory: directory,
        }
    }

    pub fn node(&self) -> &Node {
        self.node.as_ref().expect("it runs")
    }

    /// The replica under the interface.
    pub fn replica(&self) -> &ReplicaHandle<Kv> {
        self.node().replica()
    }

    /// Its data directory.
    pub fn data(&self) -> &Path {
        &self.config.node.data
    }

    /// A world for a client beside the node.
    pub fn host(&self) -> &Host {
        &self.host
    }

    /// Stops the node in order, and starts it again at the same address.
    pub fn restart(&mut self) {
        let node = self.node.take().expect("it runs");
        self.runtime.block_on(node.shutdown(TIMEOUT));
        let start = Node::launch(self.host.clone(), self.config.clone());
        self.node = Some(self.runtime.block_on(start).expect("starts"));
        self.wait_until_ready();
    }

    /// Tells the node to stop; returns at once.
    pub fn begin_shutdown(&mut self, drain: Duration) {
        let node = self.node.take().expect("shut down once");
        self.runtime.spawn(node.shutdown(drain));
    }
}

impl Deref for TestNode {
    type Target = Endpoint;

    fn deref(&self) -> &Endpoint {
        &self.endpoint
    }
}
