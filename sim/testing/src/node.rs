//! The Holdfast nodes of a simulation.

use crate::{host, runtime::current};
use holdfast_api::ConfigError;
use holdfast_client::{Client, ClientConfig};
use holdfast_host::{
    Host,
    race::{First, both, first},
};
use holdfast_node::{Node, config::EngineConfig};
use holdfast_observer::{Onlooker, observer};
use holdfast_runtime::Hooks;
use holdfast_sim::full::{Settings, World};
use std::{
    net::SocketAddr,
    path::Path,
    sync::atomic::{AtomicU32, Ordering::Relaxed},
    time::Duration,
};

const CLIENT_PORT: u16 = 7480;
const PEER_PORT: u16 = 7481;

/// The number of nodes in the cluster.
#[derive(Default)]
struct NodeCount(AtomicU32);

/// Returns a client of the cluster, with the default retries and timeouts.
pub fn cluster() -> Client {
    Client::new(&host(), ClientConfig::new(endpoints()))
}

/// Returns the client addresses of the cluster's nodes, as `host:port`.
pub fn endpoints() -> Vec<String> {
    let nodes = current().world.shared::<NodeCount>();
    (0..nodes.0.load(Relaxed)).map(endpoint).collect()
}

pub(crate) fn name(node: u32) -> String {
    format!("node-{}", node + 1)
}

fn endpoint(node: u32) -> String {
    format!("{}:{CLIENT_PORT}", name(node))
}

/// Returns the configuration of each node, given the text of a configuration file.
pub(crate) fn configs(text: &str, nodes: u32) -> Result<Vec<EngineConfig>, ConfigError> {
    let common = EngineConfig::parse(text, Path::new("config"))?;
    let default = EngineConfig::default();
    let identity = |config: &EngineConfig| {
        let node = &config.node;
        (
            node.id,
            node.data.clone(),
            node.listen,
            node.peer_listen,
            config.cluster.peers.clone(),
        )
    };
    if identity(&common) != identity(&default) {
        return Err(ConfigError {
            file: None,
            line: None,
            message: "the simulation sets the nodes' ids, directories, addresses and peers"
                .to_owned(),
        });
    }

    let peer = |node| (u64::from(node) + 1, format!("{}:{PEER_PORT}", name(node)));
    let config = |node| {
        let mut config = common.clone();
        config.node.id = u64::from(node) + 1;
        config.node.data = "/data".into();
        config.node.listen = SocketAddr::new(World::ip(node), CLIENT_PORT);
        config.node.peer_listen = SocketAddr::new(World::ip(node), PEER_PORT);
        config.node.insecure = true;
        config.cluster.peers = (0..nodes).map(peer).collect();
        config.validate().map(|()| config)
    };
    (0..nodes).map(config).collect()
}

/// Prepares this process and the settings for a run with nodes.
pub(crate) fn prepare(settings: &mut Settings) {
    // SQLite's generator is process-wide, and affects even a file's salt.
    holdfast_sqlite::forget_randomness();
    settings.peer_protocol = Some(holdfast_observer::detect_peer_protocol);
}

/// Creates a machine for each node.
pub(crate) fn start(world: &World, configs: Vec<EngineConfig>) {
    world
        .shared::<NodeCount>()
        .0
        .store(configs.len() as u32, Relaxed);
    for (node, config) in (0..).zip(configs) {
        let outside = world.clone();
        world.machine(&name(node), move |host| {
            serve(outside.clone(), host, node, config.clone())
        });
    }
}

/// Lets the simulator track the leader, so that faults can target it.
struct LeaderTracker;

impl Onlooker for LeaderTracker {}

/// Runs a node as `engine serve` does.
async fn serve(world: World, host: Host, node: u32, config: EngineConfig) {
    let hooks = Hooks {
        observer: Some(observer(&world, node, LeaderTracker)),
        ..Hooks::default()
    };
    let failure = loop {
        let running = match Node::launch_with(host.clone(), config.clone(), hooks.clone()).await {
            Ok(running) => running,
            Err(error) => break format!("the node cannot start: {error}"),
        };
        match first(running.failed(), both(running.etcd_ready(), running.tend())).await {
            First::One(reason) if !running.starts_again() => break reason,
            _ => running.shutdown(Duration::ZERO).await,
        }
    };
    world.fail("holdfast", failure, Some(node));
}
