//! Runs the simulated cluster on `holdfast-node`, for scenarios that test its bridges between services.

mod portable;
pub mod xml;

pub use portable::for_runtime;

use holdfast_harness::cluster;
use holdfast_node::config::EngineConfig;
use holdfast_runtime::NodeConfig;
use holdfast_sim::full::World;

/// Returns a configuration without the services that only their own scenarios enable.
pub fn engine_config() -> EngineConfig {
    let mut config = EngineConfig::default();
    config.disable_heavy_services();
    config.crawl.enabled = false;
    config.invoices.enabled = false;
    config.payouts.enabled = false;
    config.experiments.enabled = false;
    config.models.enabled = false;
    config
}

/// Gives a node all services of the engine, and lets `adapt` adjust its whole configuration.
pub fn configure(config: &mut NodeConfig, adapt: impl FnOnce(&mut EngineConfig)) {
    let mut engine = engine_config();
    engine.change_base(|base| base.clone_from(config));
    adapt(&mut engine);
    *config = for_runtime(&engine);
}

/// Starts such a node on each machine of the plan. `adapt` also gets the node's number.
pub fn start(world: &World, adapt: impl Fn(u32, &mut EngineConfig) + Send + Sync + 'static) {
    cluster::start(world, move |node, config| {
        configure(config, |engine| adapt(node, engine));
    });
}
