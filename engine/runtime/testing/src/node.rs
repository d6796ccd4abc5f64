//! A node in the test's own process.

use crate::{Endpoint, TIMEOUT};
use holdfast_cluster::config::Config;
use holdfast_fixtures::free_ports;
use holdfast_host::{Host, tokio_host};
use holdfast_runtime::{Node, NodeConfig, ServiceList, Services, catalog};
use std::{net::SocketAddr, ops::Deref, path::Path, time::Duration};
use tempfile::TempDir;
use tokio::runtime::Runtime;

/// A cluster of one, on free ports and in a temporary directory. It dereferences to its [`Endpoint`].
pub struct TestNode {
    /// The runtime that runs the node.
    pub runtime: Runtime,
    /// The address of the peer port.
    pub peer_address: SocketAddr,
    endpoint: Endpoint,
    node: Option<Node>,
    host: Host,
    base: Config,
    /// Adds the services to the configuration of each start.
    add_services: Box<dyn Fn(&mut NodeConfig) + Send + Sync>,
    _directory: TempDir,
}

/// Returns the configuration of a node in `directory` that starts and stops quickly.
pub fn base_config(directory: &Path) -> Config {
    let mut base = Config::default();
    base.node.data = directory.join("data");
    // A test may start the node again at the same address.
    base.node.listen.set_port(free_ports(1)[0]);
    base.node.peer_listen.set_port(0);
    base.node.lame_duck = Duration::ZERO;
    base.raft.election_timeout = Duration::from_millis(100);
    base.raft.heartbeat_interval = Duration::from_millis(20);
    base
}

impl TestNode {
    /// Starts a node with only the key-value store and API keys, and waits until it is ready.
    pub fn start() -> TestNode {
        TestNode::start_with(|_| {})
    }

    /// Like [`start`](Self::start), with a changed configuration.
    pub fn start_with(configure: impl FnOnce(&mut Config)) -> TestNode {
        TestNode::with_services(|base| {
            configure(base);
            ServiceList::new(&catalog::MINIMAL)
        })
    }

    /// Starts a node with the services that `configure` returns, and waits until it is ready.
    pub fn with_services<S: Services + Clone + 'static>(
        configure: impl FnOnce(&mut Config) -> S,
    ) -> TestNode {
        let node = TestNode::launch(configure);
        node.wait_until_ready();
        node
    }

    /// Like [`with_services`](Self::with_services), but does not wait for a leader.
    pub fn launch<S: Services + Clone + 'static>(
        configure: impl FnOnce(&mut Config) -> S,
    ) -> TestNode {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let mut base = base_config(directory.path());
        let services = configure(&mut base);
        let runtime = Runtime::new().expect("a runtime");

        let mut this = TestNode {
            host: tokio_host::host(directory.path().to_owned(), runtime.handle().clone()),
            runtime,
            peer_address: base.node.peer_listen,
            endpoint: Endpoint {
                address: base.node.listen,
            },
            node: None,
            base,
            add_services: Box::new(move |config| config.set_services(services.clone())),
            _directory: directory,
        };
        this.run();
        this
    }

    fn run(&mut self) {
        let mut config = NodeConfig {
            base: self.base.clone(),
            ..NodeConfig::default()
        };
        (self.add_services)(&mut config);

        let launch = Node::launch(self.host.clone(), config);
        let node = self.runtime.block_on(launch).expect("the node starts");
        self.peer_address = node.peer_address();
        self.node = Some(node);
    }

    /// Shuts the node down gracefully, and starts it again at the same address.
    pub fn restart(&mut self) {
        let node = self.node.take().expect("the node is running");
        self.runtime.block_on(node.shutdown(TIMEOUT));
        self.run();
        self.wait_until_ready();
    }

    /// Starts a graceful shutdown, without waiting for its end.
    pub fn begin_shutdown(&mut self, drain: Duration) {
        let node = self.node.take().expect("the node is running");
        self.runtime.spawn(node.shutdown(drain));
    }

    /// Returns the data directory.
    pub fn data(&self) -> &Path {
        &self.base.node.data
    }

    /// Returns the node's host, which clients may share.
    pub fn host(&self) -> &Host {
        &self.host
    }
}

impl Deref for TestNode {
    type Target = Endpoint;

    fn deref(&self) -> &Endpoint {
        &self.endpoint
    }
}
