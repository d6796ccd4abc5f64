//! The shared state of a run: process handles, all addresses that members have had, each member's observed list, and
//! the expected state of the blobs.

use super::{
    choose::{Blob, Chosen, blobs_directory, item_name},
    ledger::Ledger,
};
use holdfast_blobs::BlobId;
use holdfast_blobs_server::NodeBlobs;
use holdfast_discovery::{DiscoveryHandle, DiscoveryState};
use holdfast_harness::corruption::LocalFiles;
use holdfast_kv_core::Kv;
use holdfast_observer::Onlooker;
use holdfast_peers::{
    DhtHandle, FoundItem,
    cluster::{ItemName, Roster, SignedRoster},
};
use holdfast_raft::Term;
use holdfast_replica::Observer;
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// Entities of [`Domain::Scenario`].
const CORRUPTION: u64 = 1 << 33;

/// The shared state of a run. Clones refer to the same state.
#[derive(Clone)]
pub(super) struct SharedState {
    pub(super) world: World,
    pub(super) chosen: Arc<Chosen>,
    pub(super) blobs: Arc<Vec<Blob>>,
    pub(super) item: Arc<ItemName>,
    observations: Arc<Mutex<Observations>>,
    ledger: Arc<Mutex<Ledger>>,
}

#[derive(Default)]
struct Observations {
    handles: BTreeMap<u32, NodeHandle>,
    starts: BTreeMap<u32, u32>,
    /// All actual and configured addresses of each member, by member id.
    addresses: BTreeMap<u64, BTreeSet<String>>,
    /// The last observed state of each member.
    known: BTreeMap<u32, MemberState>,
    leaders: BTreeSet<(u32, Term)>,
    /// The observed lists by sequence number, for the peer that replays old ones.
    lists: BTreeMap<i64, FoundItem>,
    /// Whether a signed list with the wrong members may be in the DHT.
    has_wrong_list: bool,
}

/// The last observed state of a member.
#[derive(Clone, Copy, Debug, Default)]
struct MemberState {
    /// The sequence number of its list.
    sequence: Option<i64>,
    /// The start number of the observed process.
    start: u32,
    /// The disk's error count when the previous list was first observed. This list was saved after that.
    errors_before: u64,
    /// The disk's error count when this list was first observed.
    errors: u64,
}

/// A handle to a process.
#[derive(Clone)]
pub(super) struct NodeHandle {
    pub node: u32,
    /// The start number of the process on its machine.
    pub start: u32,
    pub dht: DhtHandle,
    /// The additional handles of a member.
    pub member: Option<MemberHandle>,
}

/// Handles to the services that only members run.
#[derive(Clone)]
pub(super) struct MemberHandle {
    pub discovery: DiscoveryHandle,
    pub blobs: NodeBlobs,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl SharedState {
    pub(super) fn new(world: World, chosen: Chosen) -> Self {
        let shared = SharedState {
            blobs: Arc::new(Blob::all(&world.plan(), &chosen)),
            world,
            item: Arc::new(item_name()),
            observations: Arc::default(),
            ledger: Arc::default(),
            chosen: Arc::new(chosen),
        };
        for member in 0..shared.chosen.count() {
            shared.is_at(member, Chosen::static_address(member));
        }
        shared
    }

    fn observations(&self) -> MutexGuard<'_, Observations> {
        lock(&self.observations)
    }

    /// Locks and returns the expected state of the blobs.
    pub(super) fn ledger(&self) -> MutexGuard<'_, Ledger> {
        lock(&self.ledger)
    }

    /// Returns the index of the blob with this id.
    pub(super) fn blob_of(&self, id: BlobId) -> Option<usize> {
        self.blobs.iter().position(|blob| blob.id == id)
    }

    /// Records the start of a process. Returns its start number on the machine.
    pub(super) fn process_began(&self, node: u32) -> u32 {
        let mut observations = self.observations();
        let start = observations.starts.entry(node).or_default();
        *start += 1;
        let start = *start;
        observations.handles.remove(&node);
        drop(observations);
        if start == 2 {
            self.world.mark("node-restarted");
        }
        start
    }

    /// Returns the start number of a machine's latest process.
    pub(super) fn start_of(&self, node: u32) -> u32 {
        self.observations().starts.get(&node).copied().unwrap_or(0)
    }

    /// Records an address of a member.
    pub(super) fn is_at(&self, member: u32, address: String) {
        let number = u64::from(member) + 1;
        let mut observations = self.observations();
        observations
            .addresses
            .entry(number)
            .or_default()
            .insert(address);
    }

    /// Registers the handle of a process that is ready.
    pub(super) fn add_handle(&self, handle: NodeHandle) {
        self.observations().handles.insert(handle.node, handle);
    }

    /// Unregisters a process that is shutting down.
    pub(super) fn remove_handle(&self, node: u32) {
        self.observations().handles.remove(&node);
    }

    /// Returns the handle of a machine's process, if it is running.
    pub(super) fn handle(&self, node: u32) -> Option<NodeHandle> {
        let observations = self.observations();
        let handle = observations.handles.get(&node).cloned()?;
        let is_last = observations.starts.get(&node) == Some(&handle.start);
        drop(observations);
        (is_last && self.world.is_running(node)).then_some(handle)
    }

    /// Returns all running neighbours.
    pub(super) fn neighbours(&self) -> Vec<NodeHandle> {
        let nodes = self.chosen.count()..self.world.plan().nodes;
        nodes.filter_map(|node| self.handle(node)).collect()
    }

    /// Returns all running members.
    pub(super) fn members(&self) -> Vec<(NodeHandle, MemberHandle)> {
        let nodes = 0..self.chosen.count();
        let handles = nodes.filter_map(|node| self.handle(node));
        handles
            .filter_map(|handle| handle.member.clone().map(|member| (handle, member)))
            .collect()
    }

    /// In some seeds, corrupts a blob on a member's disk while its machine is down.
    pub(super) fn corrupt(&self, node: u32, start: u32) {
        let entity = CORRUPTION + (u64::from(node) << 34) + u64::from(start);
        let mut rng = SeededRng::new(self.world.plan().seed, Domain::Scenario, entity);
        let is_over = self.world.now() >= self.world.horizon();
        if start == 1 || is_over || !rng.chance(self.chosen.corruption_rate) {
            return;
        }
        let blob = rng.range(0, self.blobs.len() as u64) as usize;
        let length = self.blobs[blob].content.len() as u64;
        if length == 0 {
            return;
        }
        let path = blobs_directory().join(self.blobs[blob].id.to_string());
        let offset = rng.range(0, length);
        let mask = rng.range(1, 256) as u8;
        let rotten = self
            .world
            .disk(node, |disk| disk.rot(&path, offset, mask).is_ok());
        if rotten {
            self.note_changed(node, &path);
        }
    }

    /// Returns the error count of a machine's disk.
    pub(super) fn disk_errors(&self, node: u32) -> u64 {
        self.world.disk(node, |disk| disk.counts().errors)
    }

    /// Checks the invariants of a node's member list.
    pub(super) fn check_known(&self, node: u32, state: &DiscoveryState) {
        let errors = self.disk_errors(node);
        let fail = |property: &str, message: String| {
            self.world.fail(property, message, Some(node));
        };
        let known = state.known.as_ref();
        if let Some(known) = known {
            if !known.is_signed_for(&self.item) {
                let sequence = known.sequence();
                fail(
                    "list-signed",
                    format!("list {sequence} is not signed by the cluster's key"),
                );
            }
            if let Some(problem) = self.unknown_member(known.roster()) {
                let sequence = known.sequence();
                fail(
                    "list-right",
                    format!("the node accepted list {sequence}, {problem}"),
                );
            }
        }
        let sequence = known.map(SignedRoster::sequence);
        let start = self.start_of(node);
        let mut observations = self.observations();
        let before = observations.known.get(&node).copied().unwrap_or_default();
        let (errors_before, errors_since) = if sequence == before.sequence {
            (before.errors_before, before.errors)
        } else {
            (before.errors, errors)
        };
        let known = MemberState {
            sequence,
            start,
            errors_before,
            errors: errors_since,
        };
        observations.known.insert(node, known);
        drop(observations);
        // A list that could not be saved may be lost on restart.
        let must_know = before.start == start || before.errors_before == errors;
        if must_know && sequence < before.sequence {
            let message = format!(
                "the list's sequence number went back from {:?} to {sequence:?}",
                before.sequence
            );
            fail("list-goes-back", message);
        }
    }

    pub(super) fn note_wrong_list(&self) {
        self.observations().has_wrong_list = true;
    }

    pub(super) fn has_wrong_list(&self) -> bool {
        self.observations().has_wrong_list
    }

    /// Describes the problem if a list has the wrong members, or an address that its member never had.
    pub(super) fn unknown_member(&self, roster: &Roster) -> Option<String> {
        if self.has_wrong_list() {
            return None;
        }
        let numbers = roster.members().keys().copied();
        if !numbers.eq(1..=u64::from(self.chosen.count())) {
            return Some(format!(
                "which has the wrong members {:?}",
                roster.members().keys()
            ));
        }
        let observations = self.observations();
        roster.members().iter().find_map(|(member, addresses)| {
            let peer = addresses.peer.as_ref()?;
            let is_his = observations.addresses[member].contains(peer);
            (!is_his)
                .then(|| format!("in which member {member} has address {peer}, which it never had"))
        })
    }

    /// Checks and records an item found in the DHT.
    pub(super) fn check_found(&self, node: u32, found: &FoundItem) -> Option<SignedRoster> {
        let fail = |message: String| {
            self.world.fail("item-found", message, Some(node));
            None
        };
        let Some((sequence, signature)) = found.version else {
            return fail("the cluster's item has no sequence number".into());
        };
        let signed = match SignedRoster::of_checked(found.value.clone(), sequence, signature) {
            Ok(signed) => signed,
            Err(error) => return fail(format!("item {sequence}: {error}")),
        };
        if !signed.is_signed_for(&self.item) {
            return fail(format!(
                "item {sequence} is not signed by the cluster's key"
            ));
        }
        if let Some(problem) = self.unknown_member(signed.roster()) {
            return fail(format!("item {sequence}, {problem}"));
        }
        self.observations().lists.insert(sequence, found.clone());
        Some(signed)
    }

    /// Returns the oldest list found so far, if a newer one exists.
    pub(super) fn old_list(&self) -> Option<FoundItem> {
        let observations = self.observations();
        let is_superseded = observations.lists.len() > 1;
        let oldest = observations
            .lists
            .first_key_value()
            .map(|(_, list)| list.clone());
        oldest.filter(|_| is_superseded)
    }

    /// Returns the observer for a member.
    pub(super) fn observer(&self, node: u32) -> Arc<dyn Observer<Kv>> {
        holdfast_observer::observer(&self.world, node, self.clone())
    }
}

/// Returns the id of the blob that a member stores at `path`.
fn stored_blob(path: &Path) -> Option<BlobId> {
    let name = path.strip_prefix(blobs_directory()).ok()?;
    name.to_str()?.parse().ok()
}

fn is_member_list(path: &Path) -> bool {
    path.ends_with("roster")
}

impl LocalFiles for SharedState {
    fn is_checked(&self, path: &Path) -> bool {
        let extension = path.extension().unwrap_or_default();
        stored_blob(path).is_some()
            || is_member_list(path)
            || extension == "dht"
            || extension == "part"
    }

    fn is_read_while_running(&self, path: &Path) -> bool {
        stored_blob(path).is_some()
    }

    fn can_roll_back(&self, node: u32) -> bool {
        node >= self.chosen.count()
    }

    fn note_changed(&self, node: u32, path: &Path) {
        if let Some(blob) = stored_blob(path).and_then(|id| self.blob_of(id)) {
            self.ledger().corrupted(node, blob);
            self.world.mark("blob-rotten");
        } else if is_member_list(path) {
            self.observations().known.remove(&node);
        }
    }
}

impl Onlooker for SharedState {
    fn leads(&self, node: u32, term: Term, _was_ordered: bool) {
        let mut observations = self.observations();
        observations.leaders.insert((node, term));
        let are_many = observations.leaders.len() > 1;
        drop(observations);
        if are_many {
            self.world.mark("leader-changed");
        }
    }
}
