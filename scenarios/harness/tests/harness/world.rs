//! Small worlds for the tests of the HTTP client.

use holdfast_sim::{
    full::{Ended, Settings, World, run},
    link::Disturbance,
    plan::{PacketOrder, Plan},
};
use std::net::SocketAddr;

const HOUR_NS: u64 = 3_600_000_000_000;

pub fn address(node: u32) -> SocketAddr {
    SocketAddr::new(World::ip(node), 80)
}

pub fn name(node: u32) -> String {
    format!("node-{node}")
}

/// A node that does nothing by itself.
pub fn idle(world: &World, node: u32) -> u32 {
    let number = world.machine(&name(node), |_| std::future::pending());
    assert_eq!(number, node);
    number
}

/// Nothing gets to or from the node any more.
pub fn isolate(world: &World, node: u32) {
    let endpoints = vec![node];
    world.links(|links| links.disturb(1, Disturbance::Isolate { endpoints }));
}

/// Ends what [`isolate`] began.
pub fn heal(world: &World) {
    world.links(|links| links.heal(1));
}

/// A world of up to four machines on a quiet network, in which nothing happens by itself.
pub fn quiet_settings(seed: u64) -> Settings {
    let mut settings = Settings::new(Plan::quiet("full-lane", seed, 4, HOUR_NS), 0);
    settings.restart_after = None;
    settings
}

/// The same, on a network that loses, doubles and reorders.
pub fn rough(seed: u64) -> Settings {
    let mut settings = quiet_settings(seed);
    settings.plan.network.loss = 0.05;
    settings.plan.network.duplication = 0.05;
    settings.plan.network.duplicate_within_ns = 10_000_000_000;
    settings.plan.network.order = PacketOrder::Independent;
    settings.plan.network.variation = 3.0;
    settings
}

/// Runs `scenario`, which must end and leave no failure behind.
pub fn simulate<T, F>(
    settings: Settings,
    scenario: impl FnOnce(World) -> F + Send + 'static,
) -> Ended<T>
where
    T: Send + 'static,
    F: Future<Output = T>,
{
    let ended = run(settings, scenario);
    assert_eq!(ended.failures, []);
    assert!(ended.output.is_some());
    ended
}
