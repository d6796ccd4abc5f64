//! `operations`: a cluster with a cluster key and a short history. Clients write, an operator takes backups, and the
//! key is rotated.
//!
//! Each backup, including [scheduled](schedule) ones, must [restore](backups) to a point-in-time state of the cluster. At
//! the end, the history must be within its limit, and the peer port must accept only the new key. Finally, the leader's
//! disk hangs, and another member must become leader.

mod backups;
mod schedule;

use holdfast_api::{PeerNetwork, PlainPeers};
use holdfast_client::{Call, Client, ClientConfig, Condition, Effect};
use holdfast_harness::{
    FullLane, Planted, Scenario,
    cluster::{self, KeyRotation, NEW_KEY, OLD_KEY, PEER_PORT, endpoints, name},
    events::EventMenu,
    planted_bugs,
};
use holdfast_host::Host;
use holdfast_http::tls::Mutual;
use holdfast_record::worker::ScenarioInfo;
use holdfast_replica::meet;
use holdfast_runtime::{Hooks, NodeConfig};
use holdfast_sim::full::World;
use holdfast_worker::info::describe;
use http::Method;
use std::time::Duration;

/// The scenario.
pub struct Operations;

const NAME: &str = "operations";
const SECOND: u64 = 1_000_000_000;
const WRITERS: u32 = 3;
const HISTORY_VERSIONS: u64 = 20;
/// The interval between key rotation steps. The last step follows the last fault, so the key must be reloaded without a
/// restart.
const KEY_STEP: Duration = Duration::from_secs(11);
/// The request timeout after the last fault.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The time within which a leader with a hung disk must be replaced.
const GIVE_WAY: Duration = Duration::from_secs(20);

const MARKS: &[&str] = &[
    "backup-failed",
    "backup-restored",
    "backups-rotated",
    "history-compacted",
    "hung-leader-gave-way",
    "ledger-restored",
    "restore-interrupted",
    "stale-backup-taken",
];

const BUGS: &[Planted] = planted_bugs! {
    "operations" Full {
        "O1" "backup-stale" "holdfast-node",
            "common bug: a backup taken from a lagging follower",
            "a backup contains only its node's local state and misses acknowledged writes";
        "O2" "restore-unsynced" "holdfast-node",
            "Pillai et al., OSDI 2014: a rename becomes durable before the file's data",
            "a restore completes before its files are durable";
        "O3" "plain-peer-let-in" "holdfast-node",
            "common bug: TLS is offered but not required",
            "a peer without a key is accepted";
        "O4" "files-read-once" "holdfast-node",
            "common bug: certificates are read only at startup",
            "a key that was removed from the file is still accepted";
        "O5" "restored-log-behind" "holdfast-node",
            "this project, found by this scenario during its development",
            "a restored log ends before the last entry that the tables have applied";
        "O6" "hung-leader-stays" "holdfast-node",
            "this project: heartbeats do not touch the disk, so no follower campaigns",
            "a leader with a hung disk stays leader until it rejects all writes";
        "O7" "foreign-backups-deleted" "holdfast-cluster",
            "this project: a node that restarted empty replaced every good backup",
            "retention deletes the backups of other clusters";
    }
};

static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 20,
    marks: MARKS,
    // Two more: the client that takes backups, and the checker.
    clients: WRITERS + 2,
    faults: |seed| cluster::faults(seed, &cluster::menu(NAME, 30 * SECOND, 40 * SECOND)),
    events: EventMenu::cluster(&["kv"]).without_restore(),
    max_clock_error_ns: None,
    simulate: |world, _| Box::pin(simulate(world)),
};

impl Scenario for Operations {
    fn info(&self) -> ScenarioInfo {
        describe(
            NAME,
            "backups, compaction and cluster key rotation under write load",
            &[
                "backups that miss writes",
                "untrusted peers that are accepted",
            ],
            vec![FULL.info()],
        )
    }

    fn planted(&self) -> &'static [Planted] {
        BUGS
    }

    fn full_lane(&self) -> Option<&'static FullLane> {
        Some(&FULL)
    }
}

async fn simulate(world: World) -> u64 {
    let outside = world.clone();
    let configure = move |node: u32, config: &mut NodeConfig, _: &mut Hooks| {
        holdfast_node_harness::configure(config, |engine| {
            engine.ledger.enabled = backups::has_ledger(&outside);
        });
        schedule::configure(&outside, node, config);
        config.kv.history_versions = HISTORY_VERSIONS;
    };
    let process = KeyRotation {
        world: world.clone(),
        step: KEY_STEP,
        process: configure,
    };
    cluster::start_processes(&world, process);
    let writers: Vec<_> = (0..WRITERS)
        .map(|number| {
            let outside = world.clone();
            world.client(&format!("writer-{}", number + 1), move |host| {
                backups::write(outside, host, number)
            })
        })
        .collect();
    let outside = world.clone();
    let operator = world.client("operator", move |host| backups::take(outside, host));
    let mut writes = Vec::new();
    for writer in writers {
        writes.extend(writer.await.unwrap_or_default());
    }
    let mut completed = operator.await.unwrap_or_default();
    let outside = world.clone();
    cluster::settle(&world).await;
    let checker = world.client("judge", move |host| async move {
        let settled = outside.now() + TIMEOUT;
        match schedule::check(&outside).await {
            Ok(newest) => completed.extend(newest),
            Err(violation) => outside.report(violation),
        }
        outside.sleep_until(settled).await;
        for node in 0..outside.plan().nodes {
            check_history(&outside, &host, node).await;
            check_port(&outside, &host, node).await;
        }
        backups::check_backups(&outside, &host, &writes, completed).await;
        check_hung_leader(&outside, &host).await;
        writes.len() as u64
    });
    checker.await.unwrap_or(0)
}

async fn check_history(world: &World, host: &Host, node: u32) {
    let endpoint = endpoints(world.plan().nodes).swap_remove(node as usize);
    let client = Client::new(host, ClientConfig::new(vec![endpoint]));
    let metrics = Call::new(Method::GET, "/metrics", Effect::Read);
    let page = match client.ready().await {
        Ok(()) => client.send(&metrics).await,
        Err(error) => Err(error),
    };
    let page = match page {
        Ok(response) => String::from_utf8_lossy(&response.body).into_owned(),
        Err(error) => return world.fail("liveness", error.to_string(), Some(node)),
    };
    let metric = |name: &str| {
        let value = page
            .lines()
            .find_map(|line| line.strip_prefix(name)?.trim().parse::<u64>().ok());
        value.expect("a node that is ready has this metric")
    };
    if metric("holdfast_kv_compact_revision") > 1 {
        world.mark("history-compacted");
    }
    let retained = metric("holdfast_kv_history_versions");
    if retained > HISTORY_VERSIONS {
        world.fail(
            "storage",
            format!("{retained} old versions are still retained"),
            Some(node),
        );
    }
}

async fn check_port(world: &World, host: &Host, node: u32) {
    let address = format!("{}:{PEER_PORT}", name(node));
    let with = |key| {
        let mutual = Mutual::from_secrets(host, key).expect("it is long enough");
        PeerNetwork::new(host, mutual, PlainPeers::Rejected).host()
    };
    for (caller, label, is_member) in [
        (with(NEW_KEY), "the new key", true),
        (with(OLD_KEY), "the old key", false),
        (host.clone(), "no key", false),
    ] {
        let handshake = host
            .timeout(TIMEOUT, meet(&caller, 99, u64::from(node) + 1, &address))
            .await;
        if matches!(handshake, Ok(Ok(_))) != is_member {
            world.fail(
                "refusal",
                format!("a caller with {label} got {handshake:?}"),
                Some(node),
            );
        }
    }
}

/// Stalls the leader's disk while a client writes. Another member must take over and accept writes.
async fn check_hung_leader(world: &World, host: &Host) {
    let mut others = endpoints(world.plan().nodes);
    let Some(hung) = world.leader().filter(|_| others.len() > 2) else {
        return;
    };
    others.remove(hung as usize);
    let client = Client::new(host, ClientConfig::new(others));
    world.stall_disk(hung, 2 * GIVE_WAY);
    let end = world.now() + GIVE_WAY;
    while world.now() < end {
        let is_written = client.put(b"last", "one", Condition::None).await.is_ok();
        if is_written && world.leader().is_some_and(|leader| leader != hung) {
            return world.mark("hung-leader-gave-way");
        }
        host.sleep(Duration::from_secs(1)).await;
    }
    let message = format!(
        "the leader's disk has been hung for {GIVE_WAY:?}, but no other member has become leader and accepted writes"
    );
    world.fail("liveness", message, Some(hung));
}
