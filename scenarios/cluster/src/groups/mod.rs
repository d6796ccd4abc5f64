//! `groups`: nodes with several Raft groups, each of which quiesces when idle.
//!
//! Programs write their own keys to each group on random nodes, with gaps long enough for all groups to quiesce. At the
//! end, every acknowledged key must be in the right group on all nodes and in no other group, and all replicas of a
//! group must be equal. This must still hold after the [drills] and a membership change.

mod absence;
mod bootstrap;
mod drills;
mod ending;

use drills::DrillContext;
use holdfast_harness::{
    FullLane, Planted, Scenario,
    cluster::{self, Process},
    events::EventMenu,
    planted_bugs,
};
use holdfast_host::{BoxFuture, Host};
use holdfast_kv_core::{KeyRange, Kv, KvCommand, Put, RangeLimits};
use holdfast_record::worker::ScenarioInfo;
use holdfast_replica::{Consistency, Outcome as Applied, ReplicaHandle};
use holdfast_replica_harness::settings::choose;
use holdfast_runtime::{Hooks, LaunchFailure, Node, NodeConfig};
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
};
use holdfast_worker::info::describe;
use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    future::pending,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// The scenario.
pub struct Groups;

const NAME: &str = "groups";
const SECOND: u64 = 1_000_000_000;
const NAMES: [&str; 3] = ["red", "green", "blue"];
/// The index of the node's first group among the [`Handles`].
const MAIN: usize = NAMES.len();
const PROGRAMS: u32 = 4;
/// The timeout for one request.
const ATTEMPT: Duration = Duration::from_secs(3);
/// The time allowed for all replicas to converge after the last fault.
const SETTLING: Duration = Duration::from_secs(30);
/// The first [`Domain::Workload`] entity of the programs' RNG streams.
const PROGRAM: u64 = 1 << 36;
/// The entity that selects the runs with a second [bootstrap].
const BOOTSTRAP: u64 = (1 << 37) + 2;

const MARKS: &[&str] = &[
    "group-rested",
    "group-woke",
    "grown-from-one",
    "handed-over",
    "key-acknowledged",
    "key-unknown",
    "members-followed",
    "missing-member-removed",
    "rollback-detected",
    "second-bootstrap-rejected",
    "stayed-idle",
    "went-on-alone",
];

const BUGS: &[Planted] = planted_bugs! {
    "groups" Full {
        "G8" "group-unnamed" "holdfast-replica",
            "common shared port bug: a connection is assigned to the wrong group",
            "a replica accepts messages addressed to another group";
    }
};

static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 40,
    marks: MARKS,
    // One more for the checker.
    clients: PROGRAMS + 1,
    faults: |seed| cluster::faults(seed, &cluster::menu(NAME, 40 * SECOND, 60 * SECOND)),
    events: EventMenu::cluster(&[]).without_restore(),
    max_clock_error_ns: None,
    simulate: |world, _| Box::pin(simulate(world)),
};

impl Scenario for Groups {
    fn info(&self) -> ScenarioInfo {
        describe(
            NAME,
            "multiple Raft groups on the same nodes, which quiesce when idle",
            &[
                "lost keys",
                "keys in the wrong group",
                "groups that do not wake from quiescence",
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

/// Replicas by node and group.
type Replicas = BTreeMap<(u32, usize), ReplicaHandle<Kv>>;

/// The replicas of the running processes.
#[derive(Clone, Default)]
struct Handles(Arc<Mutex<Replicas>>);

impl Handles {
    fn lock(&self) -> MutexGuard<'_, Replicas> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn of(&self, world: &World, node: u32, group: usize) -> Option<ReplicaHandle<Kv>> {
        let handle = self.lock().get(&(node, group)).cloned();
        handle.filter(|_| world.is_running(node))
    }
}

/// Configuration overrides that apply when a node next starts. They are [shared](World::shared) within a world.
#[derive(Default)]
struct Overrides(Mutex<Settings>);

#[derive(Default)]
struct Settings {
    /// Whether a node may replace its data with the other members'.
    repairs: bool,
    /// The node that has no configured peers.
    without_peers: Option<u32>,
    has_no_groups: bool,
    /// The number of times that this node has stopped, or not started, because it has bootstrapped a second cluster.
    rejections: u32,
}

impl Overrides {
    fn lock(&self) -> MutexGuard<'_, Settings> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a failure and returns true, if it is the rejection of a second bootstrap that the scenario has provoked.
    fn note_rejection(&self, reason: &str) -> bool {
        let mut settings = self.lock();
        let is_expected = settings.without_peers.is_some() && reason.contains("bootstrapped");
        settings.rejections += u32::from(is_expected);
        is_expected
    }
}

async fn simulate(world: World) -> u64 {
    let handles = Handles::default();
    let process = WithGroups {
        overrides: world.shared(),
        handles: handles.clone(),
    };
    cluster::start_processes(&world, process);
    let programs: Vec<_> = (0..PROGRAMS)
        .map(|number| {
            let outside = world.clone();
            let handles = handles.clone();
            world.client(&format!("program-{}", number + 1), move |host| {
                write(outside, host, number, handles)
            })
        })
        .collect();
    let mut written = Written::default();
    for program in programs {
        for (group, keys) in program.await.into_iter().flatten().enumerate() {
            written[group].extend(keys);
        }
    }
    let count = written.iter().map(BTreeMap::len).sum::<usize>() as u64;
    cluster::settle(&world).await;
    let outside = world.clone();
    let checker = world.client("judge", move |host| async move {
        let check_all = || async {
            for (group, keys) in written.iter().enumerate() {
                check_group(&outside, &host, &handles, group, keys).await;
            }
        };
        check_all().await;
        if !outside.failures().is_empty() {
            return;
        }

        let raft = choose(&outside.plan()).settings.raft;
        let drills = DrillContext {
            world: &outside,
            host: &host,
            handles: &handles,
            election_timeout: Duration::from_nanos(raft.election_timeout),
        };
        let ended = async {
            drills.run().await?;
            ending::change_members(&drills).await;
            check_all().await;
            let mut rng = SeededRng::new(outside.plan().seed, Domain::Workload, BOOTSTRAP);
            if outside.plan().nodes >= 3 && rng.chance(0.4) {
                bootstrap::bootstrap_twice(&drills, &mut rng).await?;
            }
            Ok(())
        };
        if let Err(violation) = Box::pin(ended).await {
            outside.report(violation);
        }
    });
    checker.await;
    count
}

/// The keys written to each group, and whether each was acknowledged.
type Written = [BTreeMap<String, bool>; NAMES.len()];

/// A node that starts the groups once it serves.
struct WithGroups {
    overrides: Arc<Overrides>,
    handles: Handles,
}

impl Process for WithGroups {
    fn configure(&self, node: u32, config: &mut NodeConfig, _: &mut Hooks) {
        let settings = self.overrides.lock();
        config.scrub.repair |= settings.repairs;
        if settings.without_peers == Some(node) {
            config.cluster.peers.clear();
        }
    }

    fn expects_start_error(&self, error: &LaunchFailure) -> bool {
        self.overrides.note_rejection(&error.to_string())
    }

    fn expects_failure(&self, reason: &str) -> bool {
        self.overrides.note_rejection(reason)
    }

    fn accompany<'a>(
        &'a self,
        _host: &'a Host,
        node: u32,
        running: &'a Node,
    ) -> BoxFuture<'a, Result<Infallible, LaunchFailure>> {
        Box::pin(async move {
            (self.handles.lock()).insert((node, MAIN), running.replica().clone());
            if self.overrides.lock().has_no_groups {
                return pending().await;
            }
            for (group, name) in NAMES.iter().enumerate() {
                let replica = running.start_group(name, Kv::new()).await?;
                self.handles.lock().insert((node, group), replica);
            }
            pending().await
        })
    }
}

/// Writes keys until the last fault has ended.
async fn write(world: World, host: Host, number: u32, handles: Handles) -> Written {
    let mut rng = SeededRng::new(
        world.plan().seed,
        Domain::Workload,
        PROGRAM + u64::from(number),
    );
    let mut written = Written::default();
    // Some programs wait long enough for all groups to quiesce.
    let mean = rng.magnitude(20, 15_000);
    let mut steps = world.steps(1..2 * mean);
    while let Some(mut rng) = steps.next().await {
        let node = world.pick_node(&mut rng);
        let group = rng.range(0, NAMES.len() as u64) as usize;
        let Some(replica) = handles.of(&world, node, group) else {
            continue;
        };
        let rested = host.timeout(ATTEMPT, replica.status()).await;
        if matches!(rested, Ok(Ok(status)) if status.is_resting) {
            world.mark("group-rested");
        }
        let key = format!("{}/{number}/{}", NAMES[group], steps.number());
        let put = KvCommand::Put(Put {
            key: key.clone().into(),
            value: vec![b'.'; rng.magnitude(1, 2_000) as usize].into(),
            return_previous: false,
        });
        let began = world.now();
        let proposal = host.timeout(ATTEMPT, replica.propose(None, put.encode()));
        let is_acknowledged = matches!(proposal.await, Ok(Ok((_, Applied::Applied(_)))));
        let mark = if is_acknowledged {
            "key-acknowledged"
        } else {
            "key-unknown"
        };
        world.mark(mark);
        world.log_call(began, || {
            format!("put {key} -> {}: {mark}", cluster::name(node))
        });
        written[group].insert(key, is_acknowledged);
    }
    written
}

/// Checks the final state of a group on all nodes.
async fn check_group(
    world: &World,
    host: &Host,
    handles: &Handles,
    group: usize,
    keys: &BTreeMap<String, bool>,
) {
    let deadline = world.now() + SETTLING;
    loop {
        let mut seen = Vec::new();
        for node in 0..world.plan().nodes {
            let Some(replica) = handles.of(world, node, group) else {
                continue;
            };
            // The read wakes the group if it has quiesced.
            let read = host.timeout(ATTEMPT, replica.read(Consistency::Linearizable));
            if let Ok(Ok(store)) = read.await {
                seen.push((node, store));
            }
        }
        let is_whole = seen.len() == world.plan().nodes as usize;
        let is_equal = seen
            .iter()
            .all(|(_, store)| store.revision() == seen[0].1.revision());
        if is_whole && is_equal {
            world.mark("group-woke");
            return seen
                .iter()
                .for_each(|(node, store)| compare(world, *node, store, keys));
        }
        if world.now() >= deadline {
            let revisions: Vec<_> = seen
                .iter()
                .map(|(node, store)| (node, store.revision()))
                .collect();
            let message = format!(
                "group {} has not converged long after the last fault: {revisions:?}",
                NAMES[group]
            );
            return world.fail("liveness", message, None);
        }
        host.sleep(ATTEMPT / 10).await;
    }
}

fn compare(world: &World, node: u32, store: &Kv, keys: &BTreeMap<String, bool>) {
    let all = store.range(&KeyRange::from(""), None, RangeLimits::NONE);
    let pairs = all.expect("the present is there").pairs.into_iter();
    let found: BTreeSet<String> = pairs
        .map(|pair| String::from_utf8_lossy(&pair.key).into_owned())
        .collect();
    let lost = keys
        .iter()
        .find(|(key, is_acknowledged)| **is_acknowledged && !found.contains(*key));
    if let Some((key, _)) = lost {
        world.fail(
            "recall",
            format!("{key} was acknowledged but is lost"),
            Some(node),
        );
    }
    if let Some(key) = found
        .iter()
        .find(|key| !keys.contains_key(*key) && *key != drills::KEY)
    {
        world.fail(
            "never-put",
            format!("{key} was never written to this group"),
            Some(node),
        );
    }
}
