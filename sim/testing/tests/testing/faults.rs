//! The faults that a test names take effect, or the test fails.

use holdfast_testing::{Recipe, Sim, faults, faults_ended, host};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const MS: Duration = Duration::from_millis(1);

async fn echo() {
    let address = "0.0.0.0:7".parse().unwrap();
    let socket = host().network.bind(address).await.unwrap();
    loop {
        let (_, sender) = socket.receive(&mut [0]).await.unwrap();
        socket.send_to(&[0], sender).await.unwrap();
    }
}

/// Returns whether a machine responds within half a second. It retries, because a seed's network may lose packets.
async fn responds(machine: &str) -> bool {
    let network = host().network;
    let socket = network.bind("0.0.0.0:0".parse().unwrap()).await.unwrap();
    let address = network.resolve(machine, 7).await.unwrap()[0];
    for _ in 0..25 {
        socket.send_to(&[0], address).await.unwrap();
        if timeout(20 * MS, socket.receive(&mut [0])).await.is_ok() {
            return true;
        }
    }
    false
}

#[holdfast_testing::test(nodes = 0, seeds = 5, faults = [])]
fn a_client_partitions_holds_and_repairs_links(sim: &mut Sim) {
    sim.machine("a", echo);
    sim.machine("b", echo);
    sim.client("test", async {
        faults::partition("test", ["a", "b"]);
        assert!(!responds("a").await && !responds("b").await);
        faults::repair("a", "test");
        assert!(responds("a").await && !responds("b").await);

        faults::partition_one_way("a", "test");
        assert!(!responds("a").await);
        faults::repair_all();
        assert!(responds("a").await && responds("b").await);

        let start = Instant::now();
        faults::hold("a", "test", 300 * MS);
        assert!(responds("a").await);
        assert!(start.elapsed() >= 299 * MS);
    });
}

#[holdfast_testing::test(nodes = 0, seeds = 5, faults = [Recipe::RollingKills])]
fn the_end_of_a_generated_fault_does_not_restart_a_killed_machine(sim: &mut Sim) {
    sim.machine("a", echo);
    sim.machine("b", echo);
    sim.client("test", async {
        faults::kill("a");
        for _ in 0..15 {
            assert!(!responds("a").await);
        }
        faults_ended().await;
        assert!(responds("a").await);
    });
}

#[holdfast_testing::test(seeds = 2, faults = [])]
fn another_node_leads_after_the_leader_is_killed(sim: &mut Sim) {
    async fn leader() -> String {
        loop {
            match faults::leader() {
                Some(leader) => return leader,
                None => sleep(50 * MS).await,
            }
        }
    }
    sim.client("test", async {
        let first = leader().await;
        faults::kill(&first);
        assert_ne!(leader().await, first);
    });
}

#[holdfast_testing::test(nodes = 0, seeds = 1, faults = [])]
fn a_power_cut_after_a_kill_has_an_effect(sim: &mut Sim) {
    sim.machine("server", echo);
    sim.client("test", async {
        faults::kill("server");
        faults::power_cut("server");
    });
}

/// A client that expects to reach its only server at all times.
fn optimist(sim: &mut Sim) {
    sim.machine("server", echo);
    sim.client("client", async {
        for _ in 0..40 {
            assert!(responds("server").await, "no response");
            sleep(100 * MS).await;
        }
    });
}

#[holdfast_testing::test(nodes = 0, seeds = 20, seconds = 4, faults = [Recipe::Partition], shrink_seconds = 0)]
#[should_panic(expected = "client cannot reach server")]
fn a_generated_partition_can_cut_a_client_off(sim: &mut Sim) {
    optimist(sim);
}

#[holdfast_testing::test(nodes = 0, plan = include_str!("partition.json"))]
#[should_panic(expected = "no response")]
fn a_saved_plan_repeats_its_failure(sim: &mut Sim) {
    optimist(sim);
}

#[holdfast_testing::test(nodes = 0, plan = include_str!("partition.json"))]
fn a_saved_plan_passes_once_the_bug_is_fixed(sim: &mut Sim) {
    sim.machine("server", echo);
    sim.client("client", async {
        for _ in 0..40 {
            while !responds("server").await {}
            sleep(100 * MS).await;
        }
    });
}

/// The calls within one use of a macro share a location, and so count as one fault.
fn kill_again() {
    faults::kill("server");
}

/// Declares tests with an idle server that must fail with a message.
macro_rules! rejected {
    ($($name:ident($($argument:tt)*) $body:block => $message:literal;)*) => {$(
        #[holdfast_testing::test(nodes = 0, $($argument)*)]
        #[should_panic(expected = $message)]
        fn $name(sim: &mut Sim) {
            sim.machine("server", std::future::pending);
            sim.client("test", async $body);
        }
    )*};
}

rejected! {
    a_recipe_without_effect(seeds = 3, faults = [Recipe::Kill, Recipe::SlowDisk]) { faults_ended().await }
        => "`Recipe::SlowDisk` had no effect: in seed";
    a_recipe_that_no_seed_generates(seeds = 2, faults = [Recipe::Kill], failover_ms = 60_000) { faults_ended().await }
        => "`Recipe::Kill` had no effect: no seed generated it";
    a_run_that_ends_before_its_faults(seeds = 2) {}
        => "the run ended before it started); if the test needs none, pass `faults = []`";
    a_partition_without_traffic(seeds = 2, faults = []) { faults::partition("server", "test") }
        => "had no effect: in seed 0, it affected no packet";
    a_second_kill(seeds = 1, faults = []) { faults::kill("server"); kill_again() }
        => "the machine was already down";
    a_failure_after_a_kill(seeds = 1, faults = [], shrink_seconds = 0) { faults::kill("server"); panic!("the end") }
        => "s  server: killed, down";
    a_repair_without_a_partition(seeds = 1, faults = []) { faults::repair_all() }
        => "the test had not cut those links";
    a_plan_that_no_longer_has_an_effect(plan = include_str!("partition.json")) { faults_ended().await }
        => "the plan's `partition` with id 1 had no effect";
    a_fault_after_the_end(seeds = 1, seconds = 1, faults = [], shrink_seconds = 0) { faults_ended().await; faults::kill("server") }
        => "all faults end at 1s; raise `seconds`";
    a_misspelled_machine(seeds = 1, faults = [], shrink_seconds = 0) { faults::kill("sever") }
        => "there is no machine or client `sever`";
    a_configuration_without_nodes(config = "ledger.enabled = true") {}
        => "`config` has no effect without Holdfast nodes";
    a_failover_time_without_faults(faults = [], failover_ms = 50) {}
        => "`failover_ms` has no effect without generated faults";
    seeds_beside_a_plan(seeds = 5, plan = include_str!("partition.json")) {}
        => "`seeds` has no effect on a test with a `plan`";
}
