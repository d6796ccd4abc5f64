//! The simulated cluster that most full-lane scenarios share: its nodes, its fault menu and its operator.

mod actions;
mod audit;
mod backup;
mod convergence;
mod corruption;
mod divergence;
mod key_rotation;
pub mod local;
pub mod minority;
mod operator;
mod procedures;
mod process;

pub use actions::operate;
pub use audit::check_audit_trail;
pub use key_rotation::{KeyRotation, NEW_KEY, OLD_KEY};
pub use procedures::Procedures;
pub use process::SCRUB_INTERVAL;
pub use process::{Lifecycle, Process, start_processes};

use holdfast_cluster::{Catalog, config::Config};
use holdfast_kv_core::Kv;
use holdfast_replica::ReplicaHandle;
use holdfast_replica_harness::settings::Chosen;
use holdfast_runtime::{Hooks, Node, NodeConfig};
use holdfast_secrets::api_key::ApiKey;
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
    plan::{Action, FaultKind, Menu, NetworkProfile, Plan, Recipe, SwarmOption},
};
use holdfast_tables::TablesHandle;
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, OnceLock},
    time::Duration,
};
use tokio::sync::{Notify, watch};

/// The data directory of every node.
const DATA_DIR: &str = "/data";
/// The share of seeds that have no timed faults and a healthy network. Their workloads get further, and their triggers
/// and operator actions meet a working cluster.
const FAULT_FREE_SHARE: f64 = 0.2;
/// The [`Domain::Plan`] entity that selects those seeds.
const CALM_ENTITY: u64 = 1 << 33;
/// The port for clients.
pub const CLIENT_PORT: u16 = 7480;
/// The port for peers.
pub const PEER_PORT: u16 = 7481;

/// Returns the host name of a node.
pub fn name(node: u32) -> String {
    format!("node-{}", node + 1)
}

/// Returns the client addresses of all nodes.
pub fn endpoints(nodes: u32) -> Vec<String> {
    let endpoint = |node| format!("{}:{CLIENT_PORT}", name(node));
    (0..nodes).map(endpoint).collect()
}

/// Returns the nodes at which operations must succeed: all but a [faulty member](crate::events::faulty_member).
pub fn healthy_nodes(world: &World) -> Vec<u32> {
    let faulty = crate::events::faulty_member(world).map(|(node, _)| node);
    Vec::from_iter((0..world.plan().nodes).filter(|node| Some(*node) != faulty))
}

/// Sets a node's id, directory and addresses, and its peers in a cluster of `members`.
pub fn configure_node(config: &mut Config, node: u32, members: u32) {
    config.node.id = u64::from(node) + 1;
    config.node.data = DATA_DIR.into();
    config.node.listen = SocketAddr::new(World::ip(node), CLIENT_PORT);
    config.node.peer_listen = SocketAddr::new(World::ip(node), PEER_PORT);
    config.node.insecure = true;
    config.cluster.peers = (0..members)
        .map(|peer| (u64::from(peer) + 1, format!("{}:{PEER_PORT}", name(peer))))
        .collect();
}

/// Returns the configuration for one of `nodes` nodes, with the replica settings from `chosen`.
pub fn config(node: u32, nodes: u32, chosen: &Chosen) -> NodeConfig {
    let mut config = NodeConfig::default();
    configure_node(&mut config, node, nodes);
    // A repair would hide a bug that corrupts data.
    config.scrub.repair = false;
    let raft = &chosen.settings.raft;
    let settings = &chosen.settings;
    config.raft.election_timeout = Duration::from_nanos(raft.election_timeout);
    config.raft.heartbeat_interval = Duration::from_nanos(raft.heartbeat_interval);
    config.raft.pre_vote = raft.pre_vote;
    config.raft.check_quorum = raft.check_quorum;
    config.raft.lease_reads = raft.lease_reads;
    config.raft.max_clock_drift_ppm = raft.max_clock_drift_ppm;
    config.raft.snapshot_entries = settings.snapshot_entries;
    config.raft.snapshot_bytes = settings
        .snapshot_bytes
        .clamp(1 << 16, config.raft.snapshot_bytes);
    config.raft.keep_entries = settings.keep_entries;
    config.raft.segment_bytes = chosen.segment_bytes.max(1 << 16);
    config
}

/// Returns the fault menu for a cluster of one to five full nodes, with the given durations.
pub fn menu(scenario: &str, horizon_ns: u64, liveness_ns: u64) -> Menu {
    let mut menu = Menu::new(scenario);
    menu.node_counts = vec![1, 3, 3, 5];
    menu.recipes.extend([
        Recipe::SyncError,
        Recipe::Ambush,
        Recipe::LoseDisk,
        Recipe::Amnesia,
    ]);
    menu.swarm_options = vec![(SwarmOption::TinyLimits, 0.2)];
    menu.horizon_ns = horizon_ns;
    menu.liveness_ns = liveness_ns;
    menu
}

/// Generates the timed faults of a seed from a [`menu`].
pub fn faults(seed: u64, menu: &Menu) -> Plan {
    let mut plan = Plan::draw(seed, menu);
    if SeededRng::new(seed, Domain::Plan, CALM_ENTITY).chance(FAULT_FREE_SHARE) {
        plan.faults.clear();
        plan.network = NetworkProfile::default();
    }
    plan
}

/// Isolates nodes only from each other, so that clients, including a simulated web, remain reachable.
pub fn spare_clients(plan: &mut Plan) {
    for fault in &mut plan.faults {
        if let FaultKind::Isolate { targets } = &fault.kind {
            let side = targets.clone();
            fault.kind = FaultKind::Partition { side };
        }
    }
}

/// Starts a node on each machine of the plan. `adapt` adjusts each node's configuration, given its number.
pub fn start(world: &World, adapt: impl Fn(u32, &mut NodeConfig) + Send + Sync + 'static) {
    let configure = move |node, config: &mut NodeConfig, _: &mut Hooks| adapt(node, config);
    start_processes(world, configure);
}

/// Ends the fault of a [faulty member](crate::events::faulty_member) with the other faults. A run of several workloads needs
/// this: they end at different times, and the final checks of each expect all members.
pub fn repair_member_early(world: &World) {
    world.shared::<Cluster>().state().repairs_early = true;
}

/// Waits until the faults have ended, the operator has finished, and all members have caught up.
///
/// Call it when the workload's clients have ended, and before the final checks: if the plan has a
/// restore, it takes place now. For one of several workloads, it only waits for the operator.
pub async fn settle(world: &World) {
    let cluster = world.shared::<Cluster>();
    if !cluster.has_begun() {
        return;
    }
    if world.is_shared_by_workloads() {
        return cluster.reached(Phase::Healed).await;
    }
    cluster.reached(Phase::Healed).await;
    cluster.enter(Phase::Settling);
    cluster.reached(Phase::Settled).await;
}

/// Returns whether [`settle`] replaces the cluster with one that is restored from a backup.
pub fn is_restored(world: &World) -> bool {
    let events = world.events();
    events
        .iter()
        .any(|event| matches!(event.action, Action::Restore { .. }))
}

/// Returns how long the cluster has been free of faults and operator actions. Liveness deadlines count from then.
pub fn time_since_faults(world: &World) -> Duration {
    let cluster = world.shared::<Cluster>();
    let since = match *cluster.phase.borrow() {
        Phase::Absent => world.horizon(),
        Phase::Faults | Phase::Settling => return Duration::ZERO,
        Phase::Healed | Phase::Settled => cluster.state().healed_at,
    };
    world.now().saturating_sub(since)
}

/// Waits until the scrub has had time to find all injected corruption. A repair may restart its node, which loses what the
/// node had only in memory.
pub async fn await_repairs(world: &World) {
    let mut events = world.events().into_iter();
    if events.any(|event| matches!(event.action, Action::Corrupt { .. })) {
        world.shared::<Cluster>().reached(Phase::Healed).await;
        let remaining = (3 * SCRUB_INTERVAL).saturating_sub(time_since_faults(world));
        world.sleep_until(world.now() + remaining).await;
    }
}

/// The phases of a cluster's run, in order.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    /// The scenario has no cluster.
    #[default]
    Absent,
    Faults,
    /// The faults and the operator's actions have ended.
    Healed,
    /// The workload has ended too, and the operator restores and checks the cluster.
    Settling,
    Settled,
}

/// The state that the nodes' processes, the operator and the workload share.
#[derive(Default)]
struct Cluster {
    phase: watch::Sender<Phase>,
    state: Mutex<State>,
    /// The operator's API key, if the nodes require one.
    api_key: OnceLock<ApiKey>,
    /// The nodes' services.
    catalog: OnceLock<&'static Catalog>,
}

#[derive(Default)]
struct State {
    /// Each node's latest process.
    processes: BTreeMap<u32, Running>,
    healed_at: Duration,
    /// Whether a faulty member is repaired when the other faults end.
    repairs_early: bool,
    /// The backup that the plan's restore uses, if the workload has taken one.
    backup: Option<Vec<u8>>,
}

struct Running {
    incarnation: u32,
    /// The shutdown signal.
    stop: Arc<Notify>,
    tables: TablesHandle,
    replica: ReplicaHandle<Kv>,
}

impl Cluster {
    fn has_begun(&self) -> bool {
        *self.phase.borrow() != Phase::Absent
    }

    fn enter(&self, phase: Phase) {
        self.phase
            .send_modify(|current| *current = phase.max(*current));
    }

    async fn reached(&self, phase: Phase) {
        let mut phases = self.phase.subscribe();
        let reached = phases.wait_for(|current| *current >= phase).await;
        reached.map(drop).expect("the sender is in `self`");
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic under this lock")
    }

    fn catalog(&self) -> &'static Catalog {
        self.catalog.get().expect("a node has started")
    }

    fn note_healed(&self, now: Duration) {
        self.state().healed_at = now;
        self.enter(Phase::Healed);
    }

    /// Registers a process that has started. Returns the signal on which it must shut down.
    fn register(&self, node: u32, incarnation: u32, running: &Node) -> Arc<Notify> {
        let stop = Arc::new(Notify::new());
        let process = Running {
            incarnation,
            stop: stop.clone(),
            tables: running.tables().clone(),
            replica: running.replica().clone(),
        };
        self.state().processes.insert(node, process);
        stop
    }

    fn stop(&self, node: u32) {
        if let Some(process) = self.state().processes.get(&node) {
            process.stop.notify_one();
        }
    }

    fn tables(&self, node: u32) -> Option<TablesHandle> {
        Some(self.state().processes.get(&node)?.tables.clone())
    }

    fn replica(&self, node: u32, incarnation: u32) -> Option<ReplicaHandle<Kv>> {
        let state = self.state();
        let process = state.processes.get(&node)?;
        (process.incarnation == incarnation).then(|| process.replica.clone())
    }
}

fn operator_key() -> ApiKey {
    ApiKey::generate(&mut ChaCha8Rng::seed_from_u64(u64::MAX))
}
