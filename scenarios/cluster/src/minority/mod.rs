//! `minority`: one member has a fault that lasts, or the cluster key is rotated. Nothing else goes wrong.
//!
//! While a majority is healthy and connected, each operation at a healthy member must have the result that it has on a
//! healthy cluster, within a bounded time. The faulty member must report its fault, and must not lead.

mod workload;

use holdfast_cluster::{Catalog, config::Config};
use holdfast_documents::DocumentsSection;
use holdfast_harness::{
    FullLane, Planted, Scenario,
    cluster::{
        self, KeyRotation, Process,
        minority::{Fault, Minority},
    },
    events::{EventMenu, remove_faults},
    expect::{Checked, require},
    planted_bugs,
};
use holdfast_host::Host;
use holdfast_ledger_service::LedgerConfig;
use holdfast_record::worker::ScenarioInfo;
use holdfast_runtime::{Hooks, NodeConfig, ServiceList, catalog};
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
    plan::Plan,
};
use holdfast_worker::info::describe;
use std::time::Duration;
use workload::Workload;

/// The services of the nodes.
static CATALOG: Catalog = catalog![
    holdfast_ledger_service::MANIFEST,
    holdfast_documents::api::MANIFEST
];

/// The scenario.
pub struct FaultyMinority;

const NAME: &str = "minority";
const SECOND: u64 = 1_000_000_000;
const HOUR: u64 = 3_600 * SECOND;
/// The [`Domain::Workload`] entities of the fault, and of its circumstances.
const FAULT: u64 = 0;
const CIRCUMSTANCES: u64 = 1;
/// The interval between the steps of a key rotation. Nodes reload the key every two seconds.
const KEY_STEP: Duration = Duration::from_secs(5);
/// The time in which all members learn of a fault: they poll each other every five seconds.
const DETECTION_TIME: Duration = Duration::from_secs(10);

/// The kinds of run. Consecutive seeds take them in turn.
const MARKS: &[&str] = &[
    "absent",
    "full-disk",
    "clock-step",
    "clock-wrong-at-start",
    "missed-addition",
    "removed",
    RECOVERY,
    "key-rotation",
];
/// The kind of run in which the absent member is finally all that is left.
const RECOVERY: &str = "recovery";

const BUGS: &[Planted] = planted_bugs! {
    "minority" Full {
        "MI2" "own-clock-trusted" "holdfast-runtime",
            "this project: a leader that was 400 days ahead dated everything after it",
            "a leader's timestamps are not bounded by its peers' clocks";
        "MI3" "one-full-disk-stops-all" "holdfast-cluster",
            "this project, and etcd's NOSPACE alarm",
            "one member's full disk makes all members reject writes";
        "MI4" "new-leader-unknown" "holdfast-replica",
            "this project: a leader's address was only in the log that it had to send",
            "a member cannot follow a leader that was added while it was down";
        "MI5" "removed-member-serves" "holdfast-api",
            "this project: documents need no quorum, and so no membership",
            "a removed member stays ready, and acknowledges writes that reach no other";
        "MI6" "old-key-cuts-connections" "holdfast-cluster",
            "this project: the last step of a key rotation timed writes out",
            "connections keep the old key until its removal cuts them";
        "MI7" "recovery-repeats-revisions" "holdfast-cluster",
            "this project: a lock's fencing token went back after `cluster recover`",
            "a recovery continues from the revision of a member that was behind";
    }
};

static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 32,
    marks: MARKS,
    clients: 1,
    faults: plan,
    events: EventMenu::NONE,
    max_clock_error_ns: Some(SECOND),
    simulate: |world, _| Box::pin(simulate(world)),
};

impl Scenario for FaultyMinority {
    fn info(&self) -> ScenarioInfo {
        describe(
            NAME,
            "a cluster with one member that is down, full, removed or wrong about the time",
            &[
                "operations that need more than a majority",
                "timestamps from a wrong clock",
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

/// Returns a seed's mark and its fault. A key rotation has no faulty member.
fn fault_of(seed: u64) -> (&'static str, Option<Fault>) {
    let mut rng = SeededRng::new(seed, Domain::Workload, FAULT);
    let error = rng.magnitude(HOUR, 50_000 * HOUR).cast_signed();
    let delta_ns = if rng.chance(0.7) { error } else { -error };
    let faults = [
        Fault::Absent,
        Fault::FullDisk,
        Fault::ClockStep { delta_ns },
        Fault::ClockWrongAtStart { delta_ns },
        Fault::MissedAddition,
        Fault::Removed,
        Fault::Absent,
    ];
    let kind = (seed % MARKS.len() as u64) as usize;
    (MARKS[kind], faults.get(kind).copied())
}

/// Returns a plan without faults of its own.
fn plan(seed: u64) -> Plan {
    let mut menu = cluster::menu(NAME, 60 * SECOND, 60 * SECOND);
    menu.node_counts = match fault_of(seed) {
        (_, Some(Fault::MissedAddition)) => vec![4],
        _ => vec![3, 3, 5],
    };
    let mut plan = Plan::draw(seed, &menu);
    remove_faults(&mut plan);
    plan
}

#[derive(Clone, Copy)]
struct Member {
    /// The node that is not an initial member.
    spare: Option<u32>,
}

impl Process for Member {
    fn configure(&self, node: u32, config: &mut NodeConfig, _: &mut Hooks) {
        // The time bound holds for the default timeouts and budgets.
        config.raft = Config::default().raft;
        config.limits.request_memory_bytes = None;
        if let Some(spare) = self.spare.filter(|spare| *spare != node) {
            cluster::configure_node(config, node, spare);
        }

        let ledger = LedgerConfig {
            enabled: true,
            ..LedgerConfig::default()
        };
        let services = ServiceList::new(&CATALOG).with(ledger);
        config.set_services(services.with(DocumentsSection::default()));
    }

    fn trusts_own_clock(&self) -> bool {
        false
    }
}

async fn simulate(world: World) -> u64 {
    let (mark, fault) = fault_of(world.plan().seed);
    let nodes = world.plan().nodes;
    let spare = (fault == Some(Fault::MissedAddition) && nodes > 3).then(|| nodes - 1);
    let process = Member { spare };
    if fault.is_some() {
        cluster::start_processes(&world, process);
    } else {
        let rotation = KeyRotation {
            world: world.clone(),
            step: KEY_STEP,
            process,
        };
        cluster::start_processes(&world, rotation);
    }
    if let Some(spare) = spare {
        world.kill(spare);
    }

    // A plan that was edited or shrunk may have too few nodes for the fault.
    if nodes < 3 || fault == Some(Fault::MissedAddition) && spare.is_none() {
        return 0;
    }
    world.mark(mark);
    let outside = world.clone();
    let client = world.client("client", move |host| async move {
        let workload = Workload::new(&outside, &host);
        let checked = match fault {
            Some(fault) => with_fault(&outside, &host, &workload, fault, process).await,
            None => workload.write_without_errors(4 * KEY_STEP).await,
        };
        if let Err(violation) = checked {
            outside.report(violation);
        }
        workload.operations()
    });
    client.await.unwrap_or(0)
}

async fn with_fault(
    world: &World,
    host: &Host,
    workload: &Workload,
    fault: Fault,
    Member { spare }: Member,
) -> Checked {
    let mut rng = SeededRng::new(world.plan().seed, Domain::Workload, CIRCUMSTANCES);
    let members = spare.unwrap_or(world.plan().nodes);
    let faulty = rng.range(0, members.into()) as u32;
    let minority = Minority::new(world, host, faulty, fault);

    let is_recovery = fault_of(world.plan().seed).0 == RECOVERY;
    if matches!(fault, Fault::Absent | Fault::MissedAddition) && !is_recovery && rng.chance(0.5) {
        minority.await_first_leader().await;
    } else {
        minority.await_bootstrap().await?;
        // Otherwise every service is first used during the fault.
        if rng.chance(0.5) || is_recovery {
            workload.use_all_services(faulty).await?;
        }
        if rng.chance(0.5) {
            minority.lead(faulty).await?;
        } else if fault == Fault::Absent {
            // The healthy members then know of the absent one only what they have stored.
            for node in minority.healthy() {
                world.restart(node);
                minority.await_bootstrap().await?;
            }
        }
    }
    minority.inject().await?;

    // The first round comes before the members have learned of the fault, and the second after.
    for delay in [Duration::ZERO, DETECTION_TIME] {
        host.sleep(delay).await;
        for node in minority.healthy() {
            workload.use_all_services(node).await?;
        }
    }
    minority.check_backup(minority.healthy()[0]).await?;
    match fault {
        Fault::Absent if is_recovery => {
            let before = workload.next_revision(minority.healthy()[0]).await?;
            minority.recover().await?;
            let after = workload.next_revision(faulty).await?;
            require(after > before, "recovery", || {
                format!("expected a revision above {before} after the recovery, got {after}")
            })?;
            workload.use_all_services(faulty).await?;
        }
        Fault::FullDisk => workload.check_has_resigned(faulty, "disk-full").await?,
        Fault::ClockStep { .. } | Fault::ClockWrongAtStart { .. } => {
            workload.check_has_resigned(faulty, "clock").await?;
        }
        Fault::Removed => workload.check_serves_nothing(faulty).await?,
        Fault::Absent | Fault::MissedAddition => {}
    }
    minority.repair().await
}
