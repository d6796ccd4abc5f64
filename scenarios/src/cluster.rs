//! Configures, starts and stops the nodes of a simulated cluster, for all scenarios that have one.

use crate::raft_kv::settings::{Chosen, choose};
use holdfast_host::Host;
use holdfast_node::{
    Node, NodeError, TestHooks,
    config::NodeConfig,
    http::Planted,
    race::{First, first},
};
use holdfast_sim::{
    full::World,
    harness::{Onlooker, observer},
    plan::{FaultKind, FaultPlan, Menu, Recipe},
};
use std::{any::Any, net::SocketAddr, time::Duration};
use tokio::sync::Notify;

/// The port for clients.
pub(crate) const CLIENT_PORT: u16 = 7480;
/// The port for peers.
pub(crate) const PEER_PORT: u16 = 7481;

/// Returns the host name of a node.
pub(crate) fn name(node: u32) -> String {
    format!("node-{}", node + 1)
}

/// Returns the client addresses of all nodes.
pub(crate) fn endpoints(nodes: u32) -> Vec<String> {
    let endpoint = |node| format!("{}:{CLIENT_PORT}", name(node));
    (0..nodes).map(endpoint).collect()
}

/// Disables search and the column store, so that a seed gives the same run in builds with and without them.
pub(crate) fn disable_heavy_services(_config: &mut NodeConfig) {
    #[cfg(feature = "search")]
    {
        _config.search.enabled = false;
    }
    #[cfg(feature = "columns")]
    {
        _config.columns.enabled = false;
    }
}

/// Returns the configuration for one of `nodes` nodes, with the replica settings from `chosen`.
pub(crate) fn config(node: u32, nodes: u32, chosen: &Chosen) -> NodeConfig {
    let mut config = NodeConfig::default();
    config.node.id = u64::from(node) + 1;
    config.node.data = "/data".into();
    config.node.listen = SocketAddr::new(World::ip(node), CLIENT_PORT);
    config.node.peer_listen = SocketAddr::new(World::ip(node), PEER_PORT);
    config.node.insecure = true;
    disable_heavy_services(&mut config);
    // These services are enabled only by their own scenarios.
    (config.crawl.enabled, config.invoices.enabled) = (false, false);
    config.payouts.enabled = false;
    config.experiments.enabled = false;
    config.models.enabled = false;
    config.cluster.peers = (0..nodes)
        .map(|peer| (u64::from(peer) + 1, format!("{}:{PEER_PORT}", name(peer))))
        .collect();
    let (raft, settings) = (&chosen.settings.raft, &chosen.settings);
    config.raft.election_timeout = Duration::from_nanos(raft.election_timeout);
    config.raft.heartbeat_interval = Duration::from_nanos(raft.heartbeat_interval);
    config.raft.pre_vote = raft.pre_vote;
    config.raft.check_quorum = raft.check_quorum;
    config.raft.lease_reads = raft.lease_reads;
    config.raft.max_clock_drift_ppm = raft.max_clock_drift_ppm;
    config.raft.snapshot_entries = settings.snapshot_entries;
    config.raft.keep_entries = settings.keep_entries;
    config.raft.segment_bytes = chosen.segment_bytes.max(1 << 16);
    config
}

/// Returns the fault menu for a cluster of one to five full nodes, with the given durations.
pub(crate) fn menu(scenario: &str, horizon_ns: u64, liveness_ns: u64) -> Menu {
    let mut menu = Menu::new(scenario);
    menu.node_counts = vec![1, 3, 3, 5];
    menu.recipes.extend([Recipe::SyncError, Recipe::Ambush]);
    (menu.horizon_ns, menu.liveness_ns) = (horizon_ns, liveness_ns);
    menu
}

/// Isolates nodes only from each other, so that clients, including a simulated web, remain reachable.
pub(crate) fn spare_clients(plan: &mut FaultPlan) {
    for fault in &mut plan.faults {
        if let FaultKind::Isolate { targets } = &fault.kind {
            let side = targets.clone();
            fault.kind = FaultKind::Partition { side };
        }
    }
}

/// A no-op observer. Installing it lets the simulator track the leader, so that faults can target it.
pub(crate) struct Nobody;

impl Onlooker for Nobody {}

/// Starts a node on each machine of the plan. `adapt` adjusts each node's configuration, given its number.
pub(crate) fn start(
    world: &World,
    hooks: &TestHooks,
    drain: Duration,
    adapt: impl Fn(u32, &mut NodeConfig),
) {
    let plan = world.plan();
    let chosen = choose(&plan, None);
    for node in 0..plan.nodes {
        let (outside, hooks) = (world.clone(), hooks.clone());
        let mut config = config(node, plan.nodes, &chosen);
        adapt(node, &mut config);
        world.machine(&name(node), move |host| {
            live(
                outside.clone(),
                host,
                node,
                config.clone(),
                hooks.clone(),
                drain,
            )
        });
    }
}

/// Starts the nodes with an optional planted bug in a service.
pub(crate) fn start_with<M: Any + Send + Sync>(world: &World, mutant: Option<M>, drain: Duration) {
    let hooks = TestHooks {
        planted: Planted::default().with(mutant),
        ..TestHooks::default()
    };
    start(world, &hooks, drain, |_, _| {});
}

/// Runs a node's process until the node fails, reporting its leadership to the simulator.
pub(crate) async fn live(
    world: World,
    host: Host,
    node: u32,
    config: NodeConfig,
    hooks: TestHooks,
    drain: Duration,
) {
    let life = Life::begin(&world, node);
    let hooks = TestHooks {
        observer: Some(observer(&world, node, Nobody)),
        ..hooks
    };
    match Node::start_with(host, config, hooks).await {
        Ok(running) => {
            let told = life.last(&running, &Notify::new()).await;
            life.end(running, told, drain).await;
        }
        Err(error) => life.cannot_start(&error),
    }
}

/// Runs a node's process with [background maintenance](Node::tend), as in production, until it fails.
pub(crate) async fn live_tended(
    world: World,
    host: Host,
    node: u32,
    config: NodeConfig,
    hooks: TestHooks,
) {
    let life = Life::begin(&world, node);
    match Node::start_with(host, config, hooks).await {
        Ok(running) => {
            let never = Notify::new();
            let First::One(told) = first(life.last(&running, &never), running.tend()).await;
            life.end(running, told, Duration::ZERO).await;
        }
        Err(error) => life.cannot_start(&error),
    }
}

/// Checks the start and exit of a node's process: a failure is a violation unless its disk has failed.
pub(crate) struct Life<'a> {
    world: &'a World,
    node: u32,
    /// The disk's error count when the process started.
    errors: u64,
}

impl<'a> Life<'a> {
    /// Records the start of the process.
    pub(crate) fn begin(world: &'a World, node: u32) -> Life<'a> {
        let errors = world.disk(node, |disk| disk.counts().errors);
        Life {
            world,
            node,
            errors,
        }
    }

    /// Whether the disk has failed since the process started.
    fn is_faulty(&self) -> bool {
        let errors = self.world.disk(self.node, |disk| disk.counts().errors);
        errors > self.errors
    }

    /// Records that the process could not start.
    pub(crate) fn cannot_start(&self, error: &NodeError) {
        if self.is_faulty() {
            return self.world.mark("stopped-by-a-failed-sync");
        }
        let message = format!("a node failed to restart after a crash: {error}");
        self.world.fail("recovery", message, Some(self.node));
    }

    /// Waits until the node fails or `stop` is notified. Returns the reason for a failure.
    pub(crate) async fn last(&self, running: &Node, stop: &Notify) -> First<String, ()> {
        first(running.failed(), stop.notified()).await
    }

    /// Shuts the node down, or records its failure.
    pub(crate) async fn end(&self, running: Node, told: First<String, ()>, drain: Duration) {
        match told {
            First::One(why) if !self.is_faulty() => {
                self.world.fail("storage", why, Some(self.node));
            }
            First::One(_) => self.world.mark("stopped-by-a-failed-sync"),
            First::Other(()) => {
                running.shutdown(drain).await;
                self.world.mark("shut-down-in-order");
            }
        }
    }
}
