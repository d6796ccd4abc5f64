//! Common client code of both protocols: settings, clock readings, and the liveness check.

use holdfast_harness::cluster;
use holdfast_sim::{
    check::Violation,
    draw::{Domain, SeededRng},
    full::World,
};
use std::time::Duration;

/// The time within which a request must succeed once there are no faults.
const RECOVERY: Duration = Duration::from_secs(60);
/// The first [`Domain::Workload`] entity of the settings: the scenario's, then each client's.
const SETTINGS: u64 = 1 << 38;

pub(super) type Checked<T = ()> = Result<T, Violation>;

/// Returns the random stream for the settings of client `number`, counted from 1, or of the scenario.
pub(super) fn settings(seed: u64, number: u8) -> SeededRng {
    SeededRng::new(seed, Domain::Workload, SETTINGS + u64::from(number))
}

/// Fails if a request that began at `began` has had enough time without faults to succeed.
pub(super) fn check_liveness(world: &World, began: Duration, last_error: &str) -> Checked {
    if cluster::time_since_faults(world).min(world.now() - began) < RECOVERY {
        return Ok(());
    }
    let message =
        format!("expected a response within {RECOVERY:?} without faults, got {last_error}");
    Err(Violation::new("liveness", message))
}

/// Returns the wall clocks of the healthy nodes, in nanoseconds.
pub(super) fn clocks(world: &World) -> Vec<u64> {
    let clock = |node| world.clock(node, |clock, now| clock.wall(now).as_nanos());
    cluster::healthy_nodes(world)
        .into_iter()
        .map(clock)
        .collect()
}
