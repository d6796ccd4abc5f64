//! Runs a node's process as `engine serve` does, and checks why it exits.

use super::{Cluster, Phase, config, name, operator_key};
use crate::events::faulty_member;
use futures_util::future::{BoxFuture, pending};
use holdfast_host::{
    Host,
    race::{First, first},
};
use holdfast_observer::{Onlooker, observer};
use holdfast_replica_harness::settings::choose;
use holdfast_runtime::{Hooks, LaunchFailure, Node, NodeConfig};
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
    plan::{Action, Event, MemberFault},
};
use std::{convert::Infallible, fmt::Display, sync::Arc, time::Duration};
use tokio::sync::Notify;

/// The time that a node waits for requests in flight during a graceful shutdown.
const DRAIN: Duration = Duration::from_millis(500);
/// The time after which a log entry that a node has received is taken to be durable.
const SYNC_TIME: Duration = Duration::from_millis(200);
/// The interval between scrubs and comparisons, in the runs that have them.
pub const SCRUB_INTERVAL: Duration = Duration::from_secs(4);
/// The [`Domain::Workload`] entity for the sizes of snapshot transfers and of the memory budget.
const TRANSFERS: u64 = u64::MAX - 16;

/// The parts of a node's process that differ between scenarios.
pub trait Process: Send + Sync + 'static {
    /// Adjusts the configuration and hooks before each start.
    fn configure(&self, node: u32, config: &mut NodeConfig, hooks: &mut Hooks);

    /// Runs before each start. If it returns `None`, the process exits.
    fn prepare<'a>(&'a self, _host: &'a Host) -> BoxFuture<'a, Option<()>> {
        Box::pin(async { Some(()) })
    }

    /// Runs while the node serves. An error counts as a failure to start.
    fn accompany<'a>(
        &'a self,
        _host: &'a Host,
        _node: u32,
        _running: &'a Node,
    ) -> BoxFuture<'a, Result<Infallible, LaunchFailure>> {
        Box::pin(pending())
    }

    /// Returns whether each node uses its own wall clock, however wrong. Most workloads predict results from the nodes' clocks,
    /// and some step them all to let days pass.
    fn trusts_own_clock(&self) -> bool {
        true
    }

    /// Returns whether the scenario has provoked this failure to start.
    fn expects_start_error(&self, _error: &LaunchFailure) -> bool {
        false
    }

    /// Returns whether the scenario has provoked this failure of a running node.
    fn expects_failure(&self, _reason: &str) -> bool {
        false
    }
}

impl<F: Fn(u32, &mut NodeConfig, &mut Hooks) + Send + Sync + 'static> Process for F {
    fn configure(&self, node: u32, config: &mut NodeConfig, hooks: &mut Hooks) {
        self(node, config, hooks);
    }
}

/// Lets the simulator track the leader, so that faults can target it.
struct LeaderTracker;

impl Onlooker for LeaderTracker {}

/// Returns the version that nodes report before an [`Action::Upgrade`]. They would reject each other below the oldest one that
/// a peer may have.
pub(super) fn reported_version(from: u32) -> u32 {
    from.max(holdfast_replica::OLDEST_PEER_VERSION)
}

/// Starts a node on each machine of the plan.
pub fn start_processes(world: &World, process: impl Process) {
    let process: Arc<dyn Process> = Arc::new(process);
    let loses_data = |event: &Event| {
        matches!(
            event.action,
            Action::ReplaceMember { .. } | Action::Corrupt { .. }
        )
    };
    if world.events().iter().any(loses_data) {
        world.limit_disk_loss();
    }
    world.shared::<Cluster>().enter(Phase::Faults);
    let old_versions = world
        .events()
        .into_iter()
        .filter_map(|event| match event.action {
            Action::Upgrade { from } => Some(reported_version(from)),
            _ => None,
        });
    let old_version = old_versions.min();
    for node in 0..world.plan().nodes {
        let outside = world.clone();
        let process = process.clone();
        world.machine(&name(node), move |host| {
            run(outside.clone(), host, node, process.clone())
        });
        world.set_data_version(node, old_version);
    }
}

fn configure(world: &World, node: u32, process: &dyn Process) -> (NodeConfig, Hooks) {
    let plan = world.plan();
    let mut config = config(node, plan.nodes, &choose(&plan));
    let mut hooks = Hooks {
        observer: Some(observer(world, node, LeaderTracker)),
        ..Hooks::default()
    };
    // Small chunks and windows make a snapshot transfer long enough to overlap with faults.
    let mut rng = SeededRng::new(plan.seed, Domain::Workload, TRANSFERS);
    if rng.chance(0.6) {
        let chunk_bytes = rng.magnitude(4 << 10, 64 << 10);
        hooks.snapshot_chunk_bytes = chunk_bytes as usize;
        hooks.snapshot_window = chunk_bytes * rng.range(2, 9);
    }
    let events = world.events();
    config.scrub.repair = events.iter().any(|event| event.action.corrupts(node));
    // The leader's scrub starts the comparison.
    let diverges = events
        .iter()
        .any(|event| matches!(event.action, Action::Diverge { .. }));
    if config.scrub.repair || rng.chance(0.2) || diverges {
        config.scrub.interval = SCRUB_INTERVAL;
        config.scrub.bytes_per_second = 1 << 30;
    }
    if rng.chance(0.25) {
        config.limits.request_memory_bytes = Some(rng.magnitude(16 << 10, 1 << 20));
    }
    process.configure(node, &mut config, &mut hooks);
    let has_wrong_clock = matches!(faulty_member(world), Some((_, MemberFault::WrongClock(_))));
    hooks.trusts_own_clock = process.trusts_own_clock() && !has_wrong_clock;

    let cluster = world.shared::<Cluster>();
    cluster.catalog.get_or_init(|| config.services.catalog());
    if config.has_auth {
        let key = cluster.api_key.get_or_init(operator_key);
        config.keys.add(key, ["*".parse().expect("a scope")]);
    }
    (config, hooks)
}

async fn run(world: World, host: Host, node: u32, process: Arc<dyn Process>) {
    let lifecycle = Lifecycle::begin(&world, node);
    let cluster = world.shared::<Cluster>();
    while process.prepare(&host).await.is_some() {
        let (config, hooks) = configure(&world, node, &*process);
        // The store reports a corrupt file with a panic. Elsewhere, every panic is a violation.
        let has_store_files = config.kv.memory_bytes < NodeConfig::default().kv.memory_bytes;
        let node_host = if has_store_files && config.scrub.repair {
            holdfast_runtime::supervised(&host, config.services.catalog())
        } else {
            host.clone()
        };
        let running = match Node::launch_with(node_host, config, hooks).await {
            Ok(running) => running,
            Err(error) if process.expects_start_error(&error) => return,
            Err(error) => return lifecycle.cannot_start(&error),
        };
        let stop = cluster.register(node, world.incarnation(node), &running);

        let endless = first(running.tend(), protect_groups(&world, node, &running));
        let background = first(endless, process.accompany(&host, node, &running));
        let lost = first(running.data_dir_lost(), background);
        let exit = match first(lifecycle.last(&running, &stop), lost).await {
            First::One(exit) => exit,
            First::Other(First::One(reason)) => First::One(reason),
            First::Other(First::Other(First::Other(Err(error)))) => {
                return lifecycle.cannot_start(&error);
            }
        };
        match exit {
            First::One(reason) if running.starts_again() => {
                check_containment(&world, node, &reason);
                running.shutdown(Duration::ZERO).await;
            }
            First::One(reason) if process.expects_failure(&reason) => return,
            exit => return lifecycle.end(running, exit, DRAIN).await,
        }
    }
}

/// Checks that a node does not restart for a service's group, which would interrupt its other services.
fn check_containment(world: &World, node: u32, reason: &str) {
    let is_cause = |name: &&str| reason.starts_with(&format!("group `{name}`"));
    if ["columns", "crawl", "ledger", "models", "search"]
        .iter()
        .any(is_cause)
    {
        let message = format!("the whole node restarted for one service's {reason}");
        world.fail("recovery", message, Some(node));
    }
}

/// Keeps lost disks from costing a group its quorum, which the simulator cannot see. A group that was created while a
/// node was unreachable lacks that member at first, so its initial members must keep their disks.
async fn protect_groups(world: &World, node: u32, running: &Node) -> Infallible {
    let mut cluster = running.replica().cluster();
    loop {
        let groups = cluster.borrow_and_update().groups.clone();
        let known = groups.len() + 1;
        world.note_groups(node, known, 0);
        for members in groups.into_values().map(|group| group.initial_members) {
            world.limit_disk_loss();
            if members.len() < world.plan().nodes as usize {
                members
                    .iter()
                    .for_each(|id| world.protect_disk(*id as u32 - 1));
            }
        }

        let main = running.replica().status().await;
        let has_data = main.is_ok_and(|status| status.waiting.is_none() && status.commit > 0);
        let with_data = usize::from(has_data) + running.groups_with_data().await;
        running.replica().host().sleep(SYNC_TIME).await;
        world.note_groups(node, known, with_data);
        if with_data >= known && cluster.changed().await.is_err() {
            pending::<()>().await;
        }
    }
}

/// Checks the start and exit of a node's process: a failure is a violation unless its disk has failed.
pub struct Lifecycle<'a> {
    world: &'a World,
    node: u32,
    /// The disk's error count when the process started.
    errors: u64,
}

impl<'a> Lifecycle<'a> {
    /// Records the start of the process.
    pub fn begin(world: &'a World, node: u32) -> Lifecycle<'a> {
        let errors = world.disk(node, |disk| disk.counts().errors);
        Lifecycle {
            world,
            node,
            errors,
        }
    }

    /// Whether the disk has failed since the process started.
    fn is_faulty(&self) -> bool {
        let errors = self.world.disk(self.node, |disk| disk.counts().errors);
        errors > self.errors
    }

    /// Records that the process could not start.
    pub fn cannot_start(&self, error: &dyn Display) {
        if self.is_faulty() {
            return self.world.mark_if_declared("stopped-by-a-failed-sync");
        }
        let message = format!("a node failed to restart after a crash: {error}");
        self.world.fail("recovery", message, Some(self.node));
    }

    /// Waits until the node fails or `stop` is notified. Returns the reason for a failure.
    pub async fn last(&self, running: &Node, stop: &Notify) -> First<String, ()> {
        first(running.failed(), stop.notified()).await
    }

    /// Shuts the node down, or records its failure.
    pub async fn end(&self, running: Node, exit: First<String, ()>, drain: Duration) {
        match exit {
            First::One(reason) if !self.is_faulty() => {
                self.world.fail("storage", reason, Some(self.node));
            }
            First::One(_) => self.world.mark_if_declared("stopped-by-a-failed-sync"),
            First::Other(()) => {
                running.shutdown(drain).await;
                let open = self.world.disk(self.node, |disk| disk.open_files());
                let log = open
                    .iter()
                    .find(|path| path.starts_with("data/replica/log/"));
                if let Some(path) = log.filter(|_| !self.is_faulty()) {
                    let message = format!("/{path} is still open after a graceful shutdown");
                    self.world.fail("storage", message, Some(self.node));
                }
                self.world.mark_if_declared("shut-down-in-order");
            }
        }
    }
}
