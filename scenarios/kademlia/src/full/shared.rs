//! The shared state of a run: node handles, current and past node ids, disk contents, and fault durations.

use super::{
    choose::{Chosen, node_at, table_path},
    ledger::Ledger,
};
use holdfast_harness::corruption::LocalFiles;
use holdfast_host::Host;
use holdfast_kademlia::{Distance, Id, Saved};
use holdfast_peers::{DhtError, DhtHandle, Family, Outcome};
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
    plan::FaultKind,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    future::Future,
    path::Path,
    pin::pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// The time a command may take beyond the nodes' lookup timeout, including clock drift.
const SLACK: Duration = Duration::from_secs(3);
/// The timeout for a status request.
const AT_ONCE: Duration = Duration::from_secs(2);
/// Entities of [`Domain::Scenario`].
const CORRUPTION: u64 = 1 << 33;

/// The shared state of a run. Clones refer to the same state.
#[derive(Clone)]
pub(super) struct SharedState {
    pub(super) world: World,
    pub(super) chosen: Arc<Chosen>,
    observations: Arc<Mutex<Observations>>,
    ledger: Arc<Mutex<Ledger>>,
}

#[derive(Default)]
struct Observations {
    handles: BTreeMap<u32, NodeHandle>,
    starts: BTreeMap<u32, u32>,
    /// Every id that each node has had.
    ids: BTreeSet<(u32, Id)>,
    /// The id in each node's saved routing table, unless the file was corrupted since.
    saved: BTreeMap<u32, Id>,
}

/// A handle to a node's process.
#[derive(Clone)]
pub(super) struct NodeHandle {
    pub handle: DhtHandle,
    pub node: u32,
    /// The start number of the process on its node.
    pub start: u32,
    /// The world counts a restart before the new process has run and taken its start number.
    pub incarnation: u32,
    pub id: Id,
}

/// The state of a node's routing table file.
#[derive(Clone, Debug)]
pub(super) enum TableFile {
    /// No file.
    None,
    /// A corrupt file.
    Corrupt,
    /// An intact table.
    Whole(Saved),
}

impl fmt::Display for TableFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TableFile::None => write!(f, "no file"),
            TableFile::Corrupt => write!(f, "a corrupt file"),
            TableFile::Whole(saved) => write!(f, "the routing table of {}", saved.id),
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl LocalFiles for SharedState {
    fn is_checked(&self, path: &Path) -> bool {
        path == table_path()
    }

    fn note_changed(&self, node: u32, _path: &Path) {
        lock(&self.observations).saved.remove(&node);
    }
}

impl SharedState {
    pub(super) fn new(world: World, chosen: Chosen) -> Self {
        SharedState {
            world,
            chosen: Arc::new(chosen),
            observations: Arc::default(),
            ledger: Arc::default(),
        }
    }

    /// Locks and returns the record of puts and announcements.
    pub(super) fn ledger(&self) -> MutexGuard<'_, Ledger> {
        lock(&self.ledger)
    }

    /// Records the start of a process. Returns its start number on the node.
    pub(super) fn process_began(&self, node: u32) -> u32 {
        let mut observations = lock(&self.observations);
        let start = observations.starts.entry(node).or_default();
        *start += 1;
        if *start == 2 {
            self.world.mark("node-restarted");
        }
        *start
    }

    /// Returns the start number of a node's latest process.
    pub(super) fn start_of(&self, node: u32) -> u32 {
        lock(&self.observations)
            .starts
            .get(&node)
            .copied()
            .unwrap_or(0)
    }

    /// Registers the handle of a process that is ready.
    pub(super) fn add_handle(&self, handle: NodeHandle) {
        let mut observations = lock(&self.observations);
        observations.ids.insert((handle.node, handle.id));
        observations.handles.insert(handle.node, handle);
    }

    /// Unregisters a process that is shutting down.
    pub(super) fn remove_handle(&self, node: u32) {
        lock(&self.observations).handles.remove(&node);
    }

    /// Returns the handle of a node's process, if it is running.
    pub(super) fn handle(&self, node: u32) -> Option<NodeHandle> {
        let observations = lock(&self.observations);
        let handle = observations.handles.get(&node).cloned()?;
        let start = observations.starts.get(&node).copied();
        drop(observations);
        let is_current =
            start == Some(handle.start) && self.world.incarnation(node) == handle.incarnation;
        (self.world.is_running(node) && is_current).then_some(handle)
    }

    /// Whether a handle's process is still running and not shutting down.
    pub(super) fn is_open(&self, handle: &NodeHandle) -> bool {
        self.handle(handle.node)
            .is_some_and(|now| now.start == handle.start)
    }

    /// Picks a random node, and returns its handle if it is running.
    pub(super) fn any_handle(&self, rng: &mut SeededRng) -> Option<NodeHandle> {
        let nodes = u64::from(self.world.plan().nodes);
        self.handle(rng.range(0, nodes) as u32)
    }

    /// Returns the handles of all running nodes.
    pub(super) fn handles(&self) -> Vec<NodeHandle> {
        let nodes = 0..self.world.plan().nodes;
        nodes.filter_map(|node| self.handle(node)).collect()
    }

    /// Whether a node ever had this id.
    pub(super) fn had_id(&self, node: u32, id: Id) -> bool {
        lock(&self.observations).ids.contains(&(node, id))
    }

    /// Records that a node has saved its routing table.
    pub(super) fn has_saved(&self, node: u32, id: Id) {
        lock(&self.observations).saved.insert(node, id);
    }

    /// Returns the id that a node has saved, if its file must exist.
    pub(super) fn saved(&self, node: u32) -> Option<Id> {
        lock(&self.observations).saved.get(&node).copied()
    }

    /// Reads a node's routing table file.
    pub(super) fn table_file(&self, node: u32) -> TableFile {
        match self.world.disk(node, |disk| disk.contents(&table_path())) {
            Ok(bytes) => {
                let _correct = holdfast_planted::select(None);
                Saved::decode(&bytes).map_or(TableFile::Corrupt, TableFile::Whole)
            }
            Err(_) => TableFile::None,
        }
    }

    /// In some seeds, corrupts the routing table file while its machine is down.
    pub(super) fn corrupt(&self, node: u32, start: u32) {
        let entity = CORRUPTION + (u64::from(node) << 34) + u64::from(start);
        let mut rng = SeededRng::new(self.world.plan().seed, Domain::Scenario, entity);
        let is_over = self.world.now() >= self.world.horizon();
        if start == 1 || is_over || !rng.chance(self.chosen.corruption_rate) {
            return;
        }
        let path = table_path();
        let is_rotten = self.world.disk(node, |disk| {
            let files = disk.files();
            let name = path.display().to_string();
            let name = name.trim_start_matches('/');
            let file = files
                .iter()
                .find(|(path, _)| path.trim_start_matches('/') == name);
            let length = file.map_or(0, |(_, length)| *length);
            let mask = rng.range(1, 256) as u8;
            length > 0 && disk.rot(&path, rng.range(0, length), mask).is_ok()
        });
        if is_rotten {
            self.note_changed(node, &path);
        }
    }

    /// Whether a partition was active at any time between `from` and `to`.
    pub(super) fn was_partitioned(&self, from: Duration, to: Duration) -> bool {
        let is_cut = |kind: &FaultKind| {
            matches!(kind, FaultKind::Partition { .. } | FaultKind::Bridge { .. })
        };
        self.overlap(from, to, is_cut) > Duration::ZERO
    }

    /// Whether any process may be paused at about the current time.
    pub(super) fn was_paused_now(&self) -> bool {
        let now = self.world.now();
        let is_pause = |kind: &FaultKind| matches!(kind, FaultKind::Pause { .. });
        let from = now.saturating_sub(AT_ONCE);
        self.overlap(from, now + AT_ONCE, is_pause) > Duration::ZERO
    }

    /// Returns the sum of the durations of the matching faults between two instants.
    fn overlap(&self, from: Duration, to: Duration, of: impl Fn(&FaultKind) -> bool) -> Duration {
        let plan = self.world.plan();
        let faults = plan.faults.iter().filter(|fault| of(&fault.kind));
        faults
            .map(|fault| {
                let begin = Duration::from_nanos(fault.at_ns).max(from);
                let end = Duration::from_nanos(fault.ends(plan.horizon_ns)).min(to);
                end.saturating_sub(begin)
            })
            .sum()
    }

    /// Waits for the outcome of a command, and checks that it takes no longer than the node's timeout, excluding
    /// process pauses.
    pub(super) async fn bounded<T>(
        &self,
        host: &Host,
        handle: &NodeHandle,
        command: impl Future<Output = Result<T, DhtError>>,
    ) -> Option<Result<T, DhtError>> {
        let began = self.world.now();
        let mut command = pin!(command);
        let timeout = self.chosen.lookup_timeout + self.chosen.lookup_timeout / 100 + SLACK;
        loop {
            if let Ok(ended) = host.timeout(timeout, &mut command).await {
                if let Err(error) = &ended {
                    self.check_error(handle, *error);
                }
                return Some(ended);
            }
            let now = self.world.now();
            let is_pause = |kind: &FaultKind| matches!(kind, FaultKind::Pause { .. });
            if now - began > timeout + self.overlap(began, now, is_pause) {
                let elapsed = (now - began).as_secs_f64();
                let message = format!("a command has not finished after {elapsed:.1} s");
                self.world.fail("command-ends", message, Some(handle.node));
                return None;
            }
        }
    }

    /// Checks that a command may fail with this error.
    fn check_error(&self, handle: &NodeHandle, error: DhtError) {
        let is_right = match error {
            DhtError::Stopped => !self.is_open(handle),
            DhtError::TimedOut => true,
            _ => false,
        };
        if !is_right {
            let message = format!("a command was rejected: {error}");
            self.world.fail("refusal", message, Some(handle.node));
        }
    }

    /// Waits for a status request, which must complete promptly.
    pub(super) async fn at_once<T>(
        &self,
        host: &Host,
        handle: &NodeHandle,
        question: impl Future<Output = Result<T, DhtError>>,
    ) -> Option<T> {
        match host.timeout(AT_ONCE, question).await {
            Ok(Ok(value)) => Some(value),
            Ok(Err(error)) => {
                self.check_error(handle, error);
                None
            }
            Err(_) => {
                let message = "a status request timed out".to_owned();
                self.world.fail("command-ends", message, Some(handle.node));
                None
            }
        }
    }

    /// Checks the invariants of every outcome.
    pub(super) fn check_outcome(&self, handle: &NodeHandle, outcome: &Outcome) {
        let fail = |message: String| {
            self.world.fail("lookup-result", message, Some(handle.node));
        };
        let target = outcome.target;
        let families = self.chosen.kinds[handle.node as usize].families;
        if outcome.reports.len() != families.iter().filter(|is_in| **is_in).count() {
            let reports = outcome.reports.len();
            fail(format!(
                "{reports} reports from a node with address families {families:?}"
            ));
        }
        for report in &outcome.reports {
            let distances: Vec<Distance> = report
                .closest
                .iter()
                .map(|node| target.distance(node.id))
                .collect();
            if !distances.is_sorted_by(|a, b| a < b) || distances.len() > 8 {
                fail(format!(
                    "the closest nodes are out of order: {:?}",
                    report.closest
                ));
            }
            if report.stored as usize > report.closest.len() {
                let closest = report.closest.len();
                fail(format!(
                    "{} nodes stored the item, but the lookup found {closest}",
                    report.stored
                ));
            }
            let observations = lock(&self.observations);
            let unknown_node = report.closest.iter().find(|node| {
                let number = node_at(node.address);
                number.is_none_or(|number| !observations.ids.contains(&(number, node.id)))
            });
            if let Some(unknown_node) = unknown_node {
                fail(format!(
                    "got a response from {unknown_node:?}, which never existed"
                ));
            }
        }
    }

    /// Returns the responding nodes of an address family other than `without`, closest to the target first.
    pub(super) fn closest_nodes(
        &self,
        family: Family,
        target: Id,
        without: u32,
    ) -> Vec<NodeHandle> {
        let mut handles = self.handles();
        handles.retain(|handle| {
            let kind = self.chosen.kinds[handle.node as usize];
            let is_in = match family {
                Family::V4 => kind.families[0],
                Family::V6 => kind.families[1],
            };
            is_in && !kind.is_read_only && handle.node != without
        });
        handles.sort_by_key(|handle| target.distance(handle.id));
        handles
    }
}
