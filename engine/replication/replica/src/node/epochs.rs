//! Detection of a data directory that was replaced with an older copy of itself.
//!
//! A node advances its epoch at every start and periodically while its logs grow, and the other members store the last
//! one that it has announced. A member presents that epoch whenever it connects. If the node's own history does not
//! include it, the node has forgotten votes and acknowledgements.

use holdfast_host::{Disk, Host, read_file, write_durably};
use holdfast_raft::NodeId;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard},
};
use tokio::sync::watch;

/// The name of the file in the first group's directory. It holds a [`History`] in postcard, and its CRC-32C.
pub const EPOCHS_FILE: &str = "epochs";
const MAX_FILE_BYTES: u64 = 1 << 20;
/// The number of runs that a history retains. An epoch of an earlier run is no evidence.
const RETAINED_RUNS: usize = 64;
/// A step that takes the counter beyond any that a lost copy of the directory has reached.
const JUMP: u64 = 1 << 32;

/// A point in the history of a data directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Epoch {
    /// The random id of the history.
    pub series: u64,
    pub counter: u64,
    /// The random id of the process that advanced the counter.
    pub run: u64,
}

/// The durable part of [`Epochs`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct History {
    current: Epoch,
    /// The first counter and the id of each recent run, oldest first.
    runs: Vec<(u64, u64)>,
    /// The last epoch of each other member.
    seen: BTreeMap<NodeId, Epoch>,
    /// The members that have not checked this history since the node last followed a leader without them.
    unverified: BTreeSet<NodeId>,
}

impl History {
    fn begin_run(&mut self, run: u64) {
        self.current.counter += 1;
        self.current.run = run;
        self.runs.push((self.current.counter, run));
        self.runs
            .drain(..self.runs.len().saturating_sub(RETAINED_RUNS));
    }

    /// Returns whether `epoch` belongs to a part of this history that the directory no longer has.
    fn has_lost(&self, epoch: Epoch) -> bool {
        let run = self.runs.iter().rfind(|(first, _)| *first <= epoch.counter);
        epoch.series == self.current.series
            && (epoch.counter > self.current.counter
                || run.is_some_and(|(_, run)| *run != epoch.run))
    }

    /// Makes all earlier epochs of this history, lost or not, too old to be evidence.
    fn restart(&mut self, lost: Epoch) {
        self.current.counter = self.current.counter.max(lost.counter).saturating_add(JUMP);
        self.runs.clear();
        self.begin_run(self.current.run);
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = postcard::to_vec(self).expect("a history encodes");
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<History> {
        let (body, checksum) = bytes.split_last_chunk()?;
        let is_intact = crc32c::crc32c(body).to_le_bytes() == *checksum;
        is_intact.then(|| postcard::from_bytes(body).ok())?
    }
}

/// The result of checking an epoch that a peer has presented.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Finding {
    Consistent,
    /// The directory is an older copy. The node must not participate.
    RolledBack,
    /// The directory was an older copy, and the node has participated since. Fencing it would no longer help.
    RolledBackEarlier,
}

#[derive(Default)]
struct State {
    history: History,
    /// The directory of the file, or `None` if epochs are not in use.
    directory: Option<PathBuf>,
    /// The last epoch that is durable, and may therefore be announced.
    durable: Option<Epoch>,
    /// The members that have checked the history during this run.
    verified: BTreeSet<NodeId>,
    has_had_leader: bool,
    /// The evidence that has fenced this node.
    fenced_by: Option<Epoch>,
}

/// The epochs of this node and of its peers.
#[derive(Default)]
pub(crate) struct Epochs {
    state: Mutex<State>,
    saving: tokio::sync::Mutex<()>,
    /// The members that have stored an epoch of this run, each with the last one.
    announced: Mutex<BTreeMap<NodeId, Epoch>>,
    /// The other members, with their addresses.
    pub peers: watch::Sender<BTreeMap<NodeId, String>>,
    /// See [`ReplicaHandle::lost_writes`](crate::ReplicaHandle::lost_writes).
    pub lost_writes: watch::Sender<Option<String>>,
}

impl Epochs {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic under this lock")
    }

    /// Loads the history and begins a run with this random id. A corrupt file starts a new history.
    pub fn load(&self, disk: &mut dyn Disk, directory: &Path, run: u64) -> io::Result<()> {
        let stored = match read_file(disk, &directory.join(EPOCHS_FILE), MAX_FILE_BYTES) {
            Ok(bytes) => History::decode(&bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) if holdfast_host::is_corruption(&error) => None,
            Err(error) => return Err(error),
        };
        let mut state = self.lock();
        state.history.current.series = run;
        if let Some(history) = stored {
            state.history = history;
        }
        state.history.begin_run(run);
        state.directory = Some(directory.to_owned());
        Ok(())
    }

    /// Writes the history durably.
    pub async fn save(&self, host: &Host) -> io::Result<()> {
        let _one_at_a_time = self.saving.lock().await;
        let (directory, history) = {
            let state = self.lock();
            (state.directory.clone(), state.history.clone())
        };
        let Some(directory) = directory else {
            return Ok(());
        };
        let bytes = history.encode();
        host.blocking(move |disk| write_durably(disk, &directory, EPOCHS_FILE, &bytes))
            .await?;
        self.lock().durable = Some(history.current);
        Ok(())
    }

    /// Returns the current epoch if it is durable.
    pub fn durable(&self) -> Option<Epoch> {
        let state = self.lock();
        state
            .durable
            .filter(|epoch| *epoch == state.history.current)
    }

    /// Advances the epoch, because the node's logs have grown.
    pub fn advance(&self) {
        let peers = self.peers.borrow();
        let state = &mut *self.lock();
        state.history.current.counter += 1;
        if state.has_had_leader {
            let unverified = peers.keys().filter(|peer| !state.verified.contains(peer));
            state.history.unverified = unverified.copied().collect();
        }
    }

    pub fn announced(&self) -> MutexGuard<'_, BTreeMap<NodeId, Epoch>> {
        self.announced.lock().expect("no panic under this lock")
    }

    pub fn note_leader(&self) {
        self.lock().has_had_leader = true;
    }

    pub fn seen(&self, peer: NodeId) -> Option<Epoch> {
        self.lock().history.seen.get(&peer).copied()
    }

    pub fn note_seen(&self, peer: NodeId, epoch: Epoch) {
        self.lock().history.seen.insert(peer, epoch);
    }

    /// Checks the last epoch of this node that `peer` has seen.
    pub fn check(&self, peer: NodeId, seen: Epoch) -> Finding {
        let mut state = self.lock();
        let is_lost = state.directory.is_some() && state.history.has_lost(seen);
        let is_first = state.verified.insert(peer);
        let was_unverified = state.history.unverified.remove(&peer);
        if was_unverified {
            // This makes the node save the change.
            state.durable = None;
        }
        if !is_lost {
            return Finding::Consistent;
        }
        if state.fenced_by.is_none() && (was_unverified || is_first && state.has_had_leader) {
            state.history.restart(seen);
            return Finding::RolledBackEarlier;
        }
        state.fenced_by = Some(seen);
        Finding::RolledBack
    }

    pub fn is_fenced(&self) -> bool {
        self.lock().fenced_by.is_some()
    }

    /// Voids the evidence against this node, once its data is marked as unusable.
    pub fn forgive(&self) {
        let mut state = self.lock();
        if let Some(lost) = state.fenced_by {
            state.history.restart(lost);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn started(history: &History, run: u64) -> History {
        let mut history = History::decode(&history.encode()).expect("it is intact");
        history.begin_run(run);
        history
    }

    fn epochs(history: History) -> Epochs {
        let epochs = Epochs::default();
        epochs.lock().history = history;
        epochs.lock().directory = Some(PathBuf::new());
        epochs
    }

    #[test]
    fn rollback_is_detected_after_any_number_of_restarts() {
        let image = started(&History::default(), 1);
        let lost = started(&image, 2);
        assert!(!lost.has_lost(image.current) && !lost.has_lost(lost.current));

        let mut copy = image;
        for run in 3..9 {
            assert!(copy.has_lost(lost.current));
            copy = started(&copy, run);
        }
        copy.restart(lost.current);
        assert!(!copy.has_lost(lost.current));
    }

    #[test]
    fn epoch_of_another_series_does_not_indicate_rollback() {
        let history = started(&History::default(), 1);
        let other = Epoch {
            series: 5,
            counter: 9,
            run: 5,
        };
        assert!(!history.has_lost(other));
    }

    #[test]
    fn rolled_back_node_is_fenced_unless_it_has_participated_without_the_peer() {
        let image = started(&History::default(), 1);
        let lost = started(&image, 2).current;

        let early = epochs(started(&image, 3));
        assert_eq!(early.check(2, lost), Finding::RolledBack);
        assert!(early.is_fenced());

        let late = epochs(started(&image, 3));
        late.note_leader();
        assert_eq!(late.check(2, lost), Finding::RolledBackEarlier);
        assert_eq!(late.check(3, lost), Finding::Consistent);

        // A virtual machine that was reverted together with its memory.
        let reverted = epochs(image.clone());
        reverted.note_leader();
        assert_eq!(reverted.check(2, image.current), Finding::Consistent);
        assert_eq!(reverted.check(2, lost), Finding::RolledBack);
    }
}
