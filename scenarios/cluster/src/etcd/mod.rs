//! `etcd`: clients use the etcd API over gRPC on all nodes.
//!
//! Every response carries a revision. Recorders watch all keys and record each revision, and no revision is compacted
//! before it is recorded. At the end, the [history] must follow from the requests, and every response and event must
//! follow from the history.

mod auth;
mod book;
mod checkpoints;
mod client;
mod countdown;
pub mod describe;
mod files;
mod history;
mod leadership;
mod leases;
mod maintenance;
mod model;
mod rest;
mod watchers;
mod writers;

pub use files::EtcdFiles;

use book::Shared;
use client::Client;
use countdown::Disturbances;
use holdfast_cluster::config::Config;
use holdfast_harness::{FullLane, Planted, Scenario, cluster, events::EventMenu, planted_bugs};
use holdfast_host::{
    BoxFuture, Host,
    race::{First, first},
};
use holdfast_observer::{Onlooker, observer};
use holdfast_record::worker::ScenarioInfo;
use holdfast_replica::Event;
use holdfast_runtime::{Hooks, LaunchFailure, Node, NodeConfig};
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::{Returned, World},
    plan::{FaultKind, Plan, Target},
};
use holdfast_worker::info::describe;
use leadership::Leadership;
use std::{convert::Infallible, future::pending, time::Duration};
use watchers::StreamLimits;

/// The scenario.
pub struct Etcd;

const NAME: &str = "etcd";
const MS: u64 = 1_000_000;
const HORIZON_NS: u64 = 15_000 * MS;
const WRITERS: u32 = 3;
const TENANTS: u32 = 3;
const CONTENDERS: u32 = 4;
const WATCHERS: u32 = 2;
/// The [`Domain::Workload`] entities of the RNG streams for extra faults, node settings, the run's duration and clients.
const FAULTS: u64 = 1 << 35;
const SETTINGS: u64 = FAULTS + 1;
const DURATION: u64 = FAULTS - 1;
const CLIENT_STREAMS: u64 = 1 << 36;
/// The drift of fast clocks. The usual drift would shorten a lease by less than a round trip.
const HIGH_DRIFT_PPM: i32 = 100_000;

const MARKS: &[&str] = &[
    "compacted-read-refused",
    "guest-refused",
    "hashes-compared",
    "lease-expired",
    "lease-outlived-outage",
    "lease-outlived-transfer",
    "lease-renewed-late",
    "lock-waited-for",
    "long-lease-resumed",
    "rest-range-compared",
    "snapshot-received",
    "unanswered-write-happened",
    "waiter-gave-up",
    "watch-ahead-of-its-node",
    "watch-cancelled-by-compaction",
    "watch-fragmented",
    "watch-resumed",
    "watch-told-progress",
];

const BUGS: &[Planted] = planted_bugs! {
    "etcd" Full {
        "E1" "stale-range" "holdfast-kv",
            "etcd-io/etcd#741",
            "a range read skips the quorum check";
        "E2" "stale-txn" "holdfast-kv",
            "etcd-io/etcd#741, for transactions",
            "a read-only transaction skips the quorum check";
        "E3" "progress-ahead-of-events" "holdfast-kv",
            "etcd-io/etcd#15220",
            "a requested progress notification reports the store's revision while a watcher on the stream is behind";
        "E4" "future-watch-gets-past" "holdfast-kv",
            "etcd-io/etcd#15271, #20221",
            "a watcher that starts at a future revision receives earlier events";
        "E5" "catch-up-repeats" "holdfast-kv",
            "etcd-io/etcd#17247",
            "a watcher receives a revision twice while catching up";
        "E6" "slow-watcher-skips" "holdfast-kv",
            "etcd-io/etcd#17529",
            "a watcher that falls behind a compaction is not cancelled";
        "E7" "tombstone-swept" "holdfast-kv-core",
            "etcd-io/etcd#18089",
            "a delete at the compaction revision is lost";
        "E8" "txn-fails-late" "holdfast-kv-core",
            "etcd-io/etcd#18667",
            "a transaction that reads a compacted revision fails after applying its earlier writes";
        "E9" "expiry-ignores-renewal" "holdfast-kv",
            "etcd-io/etcd#15247",
            "expiries proposed by a former leader revoke leases that have since been renewed";
        "E10" "lease-on-wall-clock" "holdfast-kv",
            "common bug: durations measured with an adjustable clock",
            "leases use the wall clock";
        "E11" "lease-keys-lost-in-snapshot" "holdfast-kv-core",
            "common snapshot bug: an index is not rebuilt",
            "a node that loads a snapshot loses the mapping from leases to keys";
        "E12" "new-leader-forgets-leases" "holdfast-kv",
            "common failover bug: timers exist only on the old leader",
            "a node tracks only leases granted or renewed while it is leader";
        "E13" "auth-lost-in-snapshot" "holdfast-kv-core",
            "etcd-io/etcd#14571",
            "a node that loads a snapshot loses the setting that enables authentication";
        "E14" "watch-checks-first-key" "holdfast-kv",
            "common range permission bug: the end of the range is not checked",
            "permissions are checked only for the first key of a watch";
        "E15" "lock-waits-once" "holdfast-kv",
            "ZooKeeper's lock recipe without rechecking the list of waiters",
            "a waiter acquires the lock when its predecessor leaves, without checking for earlier waiters";
        "E16" "revision-split" "holdfast-kv",
            "etcd's watch guarantees: all events of a revision arrive in one response",
            "a revision is split across two responses during catch-up";
        "E22" "new-leader-resets-leases" "holdfast-kv",
            "etcd without lease checkpoints",
            "every change of leader gives all leases their full TTL again";
        "E23" "new-leader-expires-at-once" "holdfast-kv",
            "common failover bug: no grace period for clients to reconnect",
            "a new leader expires the leases that could not be renewed during its election";
        "E24" "outage-expires-leases" "holdfast-kv",
            "common failover bug: timers run on while no renewal is possible",
            "the time without a quorum counts against a lease";
        "E25" "new-leader-waits-too-long" "holdfast-kv",
            "common configuration bug: one timeout is mistaken for another",
            "a new leader expires no lease for two request timeouts";
        "E26" "lease-ignores-drift" "holdfast-kv",
            "Gray and Cheriton, Leases (SOSP 1989): a server's fast clock ends a lease early",
            "a lease has no margin for clock drift";
        "E27" "expiry-forwarded" "holdfast-kv",
            "this project, found by this scenario",
            "a deposed leader's expiry reaches its successor during the grace period";
        "E28" "last-checkpoint-skipped" "holdfast-kv",
            "this project: a lease with less than one interval left got no checkpoint",
            "a restarted node resumes a lease with the time that remained up to ten minutes earlier";
        "E29" "rest-revision-of-newest-key" "holdfast-kv",
            "common etcd client bug: a key's mod_revision is taken for the store's revision",
            "the REST API reports an earlier revision than the etcd API";
        "E30" "watch-buffer-unbounded" "holdfast-kv",
            "common streaming bug: no backpressure",
            "a node buffers all events for a watcher that is behind";
    }
};

static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 30,
    marks: MARKS,
    clients: CLIENTS,
    faults: |seed| draw_plan(NAME, seed),
    events: EVENTS,
    max_clock_error_ns: None,
    simulate: |world, _| {
        let setup = Setup {
            configure: |_, _, _| {},
            equip: |_, _| {},
        };
        Box::pin(simulate(world, setup))
    },
};

impl Scenario for Etcd {
    fn info(&self) -> ScenarioInfo {
        describe(
            NAME,
            "etcd API: transactions, watches, leases, locks and permissions are correct on every node",
            &[
                "watches that miss events",
                "leases that expire early",
                "two holders of a lock",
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

/// The clients of the workload, with one recorder for each of up to five nodes, the compactor, the inspector, the
/// guest, the REST client, the checker, and one each for countdowns and checkpoints.
const CLIENTS: u32 = WRITERS + TENANTS + CONTENDERS + WATCHERS + 5 + 7;
/// A restore would end the recorders' watches. Leases expire in a node's main task.
const EVENTS: EventMenu = EventMenu::cluster(&["etcd", "main"]).without_restore();

/// The node setup that differs between the two scenarios.
#[derive(Clone, Copy)]
struct Setup {
    configure: fn(&Plan, &mut NodeConfig, &mut SeededRng),
    equip: fn(&World, &mut Hooks),
}

/// Returns a plan with the usual faults, and often more that affect leases: a partitioned leader, a step of its wall
/// clock, a loss of the quorum, and fast clocks.
fn draw_plan(name: &str, seed: u64) -> Plan {
    let mut plan = cluster::faults(seed, &cluster::menu(name, HORIZON_NS, 30_000 * MS));
    let mut rng = SeededRng::new(seed, Domain::Workload, FAULTS);
    if rng.chance(0.5) {
        let targets = vec![Target::Leader];
        let delta_ns = rng.range(1, 60) as i64 * 1_000_000_000;
        let at = rng.range(2_000 * MS, HORIZON_NS);
        plan.add(at, None, FaultKind::ClockStep { targets, delta_ns });
    }
    if rng.chance(0.5) && plan.nodes > 1 {
        let side = vec![Target::Leader];
        let at = rng.range(2_000 * MS, 10_000 * MS);
        let until = at + rng.range(1_000 * MS, 4_000 * MS);
        plan.add(at, Some(until), FaultKind::Partition { side });
    }
    if rng.chance(0.25) && plan.nodes > 1 {
        let targets = vec![Target::All];
        let at = rng.range(3_000 * MS, 9_000 * MS);
        let until = at + rng.range(3_000 * MS, 6_000 * MS);
        plan.add(at, Some(until), FaultKind::Isolate { targets });
    }
    if rng.chance(0.15) {
        plan.drift_bound_ppm = HIGH_DRIFT_PPM.unsigned_abs();
        let targets = vec![Target::All];
        let drift_ppm = HIGH_DRIFT_PPM;
        plan.add(0, None, FaultKind::ClockDrift { targets, drift_ppm });
    }
    plan
}

/// Records a mark when a node installs a snapshot.
struct Snapshots(World);

impl Onlooker for Snapshots {
    fn event(&self, _node: u32, event: &Event) {
        if matches!(event, Event::SnapshotInstalled { .. }) {
            self.0.mark("snapshot-received");
        }
    }
}

/// Adjusts a node's configuration for this workload.
pub fn adapt(config: &mut Config, rng: &mut SeededRng) {
    config.etcd.stream_bytes = rng.magnitude(64, 8 << 10);
    config.etcd.request_bytes = 2 << 10;
    config.etcd.progress_interval = Duration::from_millis(rng.range(200, 1_000));
    config.etcd.password_rounds = 1;
    config.etcd.publish = rng.chance(0.5);
}

/// The processes of the nodes.
struct Nodes {
    world: World,
    setup: Setup,
}

impl cluster::Process for Nodes {
    fn configure(&self, node: u32, config: &mut NodeConfig, hooks: &mut Hooks) {
        let Nodes { world, setup } = self;
        let entity = SETTINGS + 1 + u64::from(node);
        let mut rng = SeededRng::new(world.plan().seed, Domain::Workload, entity);
        config.raft.snapshot_entries = rng.magnitude(30, 200);
        config.raft.keep_entries = rng.magnitude(2, 40);
        adapt(config, &mut rng);
        // With the lowest limits, a few calls suffice to cause a snapshot or to fill a stream.
        if world.plan().tight {
            config.raft.snapshot_entries = 3;
            config.raft.keep_entries = 1;
            config.etcd.stream_bytes = 64;
        }
        (setup.configure)(&world.plan(), config, &mut rng);
        world
            .shared::<StreamLimits>()
            .set(node, config.etcd.stream_bytes);

        let leadership = world.shared::<Leadership>();
        leadership
            .election_timeout
            .get_or_init(|| config.raft.election_timeout);

        hooks.observer = Some(observer(world, node, Snapshots(world.clone())));
        (setup.equip)(world, hooks);
    }

    fn accompany<'a>(
        &'a self,
        host: &'a Host,
        node: u32,
        running: &'a Node,
    ) -> BoxFuture<'a, Result<Infallible, LaunchFailure>> {
        Box::pin(async move {
            let disturbances = self.world.shared::<Disturbances>();
            disturbances.record(&self.world, host, node, running).await;
            pending().await
        })
    }
}

/// Starts clients, each on its own machine.
struct ClientSpawner {
    world: World,
    book: Shared,
    count: u64,
}

impl ClientSpawner {
    fn add<F: Future<Output: Send> + Send + 'static>(
        &mut self,
        role: &str,
        play: impl FnOnce(Client) -> F + Send + 'static,
    ) -> Returned<()> {
        self.count += 1;
        let world = self.world.clone();
        let book = self.book.clone();
        let rng = SeededRng::new(
            world.plan().seed,
            Domain::Workload,
            CLIENT_STREAMS + self.count,
        );
        let name = format!("{role}-{}", self.count);
        self.world.client(&name, move |host| async move {
            Box::pin(play(Client::new(world, host, book, rng))).await;
        })
    }
}

async fn simulate(world: World, setup: Setup) -> u64 {
    let mut rng = SeededRng::new(world.plan().seed, Domain::Workload, SETTINGS);
    // With etcd users, the operator would need a password.
    let has_operator = world
        .events()
        .iter()
        .any(|event| event.action.needs_operator());
    let has_users = rng.chance(0.9) && !has_operator;
    let nodes = Nodes {
        world: world.clone(),
        setup,
    };
    cluster::start_processes(&world, nodes);
    let guest = has_users.then_some(Guest);
    let leadership = world.shared::<Leadership>();
    match first(work(world.clone(), guest), leadership.record(&world)).await {
        First::One(operations) => operations,
        First::Other(()) => unreachable!("the recording has no end"),
    }
}

/// Enables a client with limited permissions, and therefore etcd authentication.
pub struct Guest;

/// Runs the clients and their checks. Returns the number of operations.
pub async fn work(world: World, guest: Option<Guest>) -> u64 {
    let book = Shared::default();
    let mut spawner = ClientSpawner {
        world: world.clone(),
        book: book.clone(),
        count: 0,
    };
    let mut busy = vec![
        spawner.add("compactor", maintenance::compact),
        spawner.add("inspector", maintenance::inspect),
    ];
    busy.extend((0..WRITERS).map(|_| spawner.add("writer", writers::write)));
    busy.extend((0..TENANTS).map(|_| spawner.add("tenant", leases::rent)));
    busy.extend((0..CONTENDERS).map(|_| spawner.add("contender", leases::contend)));
    busy.extend(guest.map(|Guest| spawner.add("guest", auth::visit)));
    let mut watching =
        Vec::from_iter((0..WATCHERS).map(|_| spawner.add("watcher", watchers::roam)));
    for node in 0..world.plan().nodes {
        watching.push(spawner.add("recorder", move |client| watchers::record(client, node)));
    }
    if !world.is_shared_by_workloads() {
        busy.push(spawner.add("rest", rest::run));
        busy.push(spawner.add("countdown", countdown::follow));
    }
    for client in busy {
        client.await;
    }
    cluster::settle(&world).await;
    spawner.add("checker", maintenance::conclude).await;
    for client in watching {
        client.await;
    }
    if world.failures().is_empty()
        && let Err((property, message)) = history::check(&world, &book.open())
    {
        world.fail(property, message, None);
    }
    let is_long = SeededRng::new(world.plan().seed, Domain::Workload, DURATION).chance(0.1);
    if is_long && world.failures().is_empty() && !world.is_shared_by_workloads() {
        spawner.add("long-lease", checkpoints::follow).await;
    }
    let book = book.open();
    (book.completed.len() + book.unanswered.len()) as u64
}
