//! Tests of bare replicas that need simulated time, connections and disks. Crates of the engine cannot depend on the
//! simulator, so these are not among the replica's tests.

mod cluster;
#[path = "../../../../../engine/replication/replica/tests/replica/durable/failing_disk.rs"]
mod failing_disk;
mod journal;
mod member;
mod replicas;
mod restore;

use holdfast_host::Host;
use holdfast_sim::full::{self, Settings, World};
use std::{future::pending, time::Duration};

/// The name of the machine on which a test and all its replicas run.
const MACHINE: &str = "test";

/// Runs a test in a world without faults.
fn run<F>(test: impl FnOnce(World, Host) -> F + Send + 'static)
where
    F: Future<Output = ()> + Send + 'static,
{
    let settings = Settings {
        limit: Duration::from_secs(600),
        ..Settings::default()
    };
    let ended = full::run(settings, |world| async move {
        // A plan has at least one node.
        world.machine("idle", |_| pending());
        let shared = world.clone();
        world.client(MACHINE, |host| test(shared, host)).await
    });
    assert!(ended.failures.is_empty(), "{:?}", ended.failures);
    assert_eq!(ended.output, Some(Some(())));
}
