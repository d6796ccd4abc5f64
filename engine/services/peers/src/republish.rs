//! Entries that callers asked to keep in the DHT. Each is republished before it expires.

use holdfast_kademlia::{Id, Nanos, Request};
use rand::RngExt;
use std::{collections::BTreeMap, num::NonZeroU16, time::Duration};

/// Interval between announcements of a peer. Nodes keep a peer for half an hour (unspecified in BEP 5; libtorrent uses
/// 30 minutes).
pub const PEER_INTERVAL: Duration = Duration::from_secs(15 * 60);
/// Interval at which an item is republished. Nodes keep an item for two hours, and expect it every hour (BEP 44,
/// "Expiration").
pub const ITEM_INTERVAL: Duration = Duration::from_secs(60 * 60);
/// Maximum number of republished entries, across all local nodes.
pub const MAX_REPUBLISHED: usize = 10_000;
/// Delay before retrying an entry that no node accepted.
const RETRY: Duration = Duration::from_secs(60);

/// The kind of a republished entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RepublishKind {
    /// An announcement of this node as a peer of a torrent.
    Peer,
    /// An item.
    Item,
}

/// The status of a republished entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RepublishStatus {
    /// The local node that republishes it; `None` if a node is chosen each time.
    pub node: Option<usize>,
    /// The kind of entry.
    pub kind: RepublishKind,
    /// The torrent's info-hash, or the item's target.
    pub target: Id,
    /// The announced port of a peer; `None` for the node's DHT port.
    pub port: Option<NonZeroU16>,
    /// The number of nodes that accepted it last time; `None` if it has not been stored yet.
    pub stored: Option<u32>,
    /// The time until it is republished.
    pub next: Duration,
}

/// Delay between identical requests from different local nodes, in nanoseconds, so that the recipients see no burst
/// (BEP 45, "Mandatory").
pub(crate) const SPACING: Nanos = 2_000_000_000;
/// The node index in the key of an entry that is stored through any node.
pub(crate) const ANY: u32 = u32::MAX;
/// Identifies an entry: node, kind, target, and port (0: not given).
pub(crate) type Key = (u32, RepublishKind, Id, u16);
/// Identifies one generation of an entry; it does not match a later entry with the same key.
pub(crate) type EntryId = (Key, u64);

#[derive(Clone, Debug)]
struct Entry {
    /// Distinguishes this entry from earlier ones with the same key.
    number: u64,
    request: Request,
    at: Nanos,
    stored: Option<u32>,
}

/// All republished entries.
#[derive(Debug, Default)]
pub(crate) struct Republisher {
    entries: BTreeMap<Key, Entry>,
    /// The due time of each entry, earliest first.
    due: std::collections::BTreeSet<(Nanos, Key)>,
    next_number: u64,
}

impl Republisher {
    /// Returns the kind of entry for a request, or `None` if it stores nothing.
    pub fn kind(request: &Request) -> Option<RepublishKind> {
        match request {
            Request::Announce { .. } => Some(RepublishKind::Peer),
            Request::Put(_) => Some(RepublishKind::Item),
            _ => None,
        }
    }

    /// Returns the key of a request's entry, or `None` if it stores nothing.
    pub fn key(publisher: u32, request: &Request) -> Option<Key> {
        let port = match request {
            Request::Announce { port, .. } => port.map_or(0, NonZeroU16::get),
            _ => 0,
        };
        let target = request.target().ok()?;
        Some((publisher, Republisher::kind(request)?, target, port))
    }

    /// Registers an entry that is being stored now. Returns `None` if the limit is reached. Compare-and-swap (`cas`)
    /// applies only to the first write.
    pub fn insert(
        &mut self,
        now: Nanos,
        key: Key,
        request: &Request,
        rng: &mut impl RngExt,
    ) -> Option<EntryId> {
        if self.entries.len() >= MAX_REPUBLISHED && !self.entries.contains_key(&key) {
            return None;
        }
        let mut request = request.clone();
        if let Request::Put(put) = &mut request
            && let Some(mutable) = &mut put.mutable
        {
            mutable.cas = None;
        }
        self.remove(key);
        let at = self.apart(key, now + interval(key.1, rng));
        self.due.insert((at, key));
        let stored = None;
        let number = self.next_number;
        self.next_number += 1;
        self.entries.insert(
            key,
            Entry {
                number,
                request,
                at,
                stored,
            },
        );
        Some((key, number))
    }

    /// Removes an entry. Returns whether it existed.
    pub fn remove(&mut self, key: Key) -> bool {
        let Some(entry) = self.entries.remove(&key) else {
            return false;
        };
        self.due.remove(&(entry.at, key));
        true
    }

    /// Removes all entries of a target, whatever their port. Returns whether there were any.
    pub fn forget(&mut self, publisher: u32, kind: RepublishKind, target: Id) -> bool {
        let all = (publisher, kind, target, 0)..=(publisher, kind, target, u16::MAX);
        let all: Vec<Key> = self.entries.range(all).map(|(key, _)| *key).collect();
        all.iter().for_each(|key| {
            self.remove(*key);
        });
        !all.is_empty()
    }

    /// Removes this generation of an entry. Does nothing if it has been replaced.
    pub fn drop_one(&mut self, keep: EntryId) {
        if self.is_current(keep) {
            self.remove(keep.0);
        }
    }

    fn is_current(&self, (key, number): EntryId) -> bool {
        let entry = self.entries.get(&key);
        entry.is_some_and(|entry| entry.number == number)
    }

    /// Returns the earliest due time.
    pub fn due(&self) -> Nanos {
        self.due.first().map_or(Nanos::MAX, |(at, _)| *at)
    }

    /// Returns an entry that is due for republishing, and reschedules it.
    pub fn take_due(&mut self, now: Nanos, rng: &mut impl RngExt) -> Option<(EntryId, Request)> {
        let (at, key) = *self.due.first()?;
        if at > now {
            return None;
        }
        self.put_off(key, now + interval(key.1, rng));
        let entry = self.entries.get(&key)?;
        Some(((key, entry.number), entry.request.clone()))
    }

    /// Records the number of nodes that accepted an entry. If none did, schedules an early retry.
    pub fn stored(&mut self, now: Nanos, keep: EntryId, count: u32) {
        if !self.is_current(keep) {
            return;
        }
        let key = keep.0;
        if let Some(entry) = self.entries.get_mut(&key) {
            entry.stored = Some(count);
        }
        if count == 0 {
            self.put_off(key, now + nanos(RETRY));
        }
    }

    /// Returns the earliest time from `at` that is clear of other local nodes republishing the same entry.
    fn apart(&self, key: Key, mut at: Nanos) -> Nanos {
        const FIRST: Key = (0, RepublishKind::Peer, Id::ZERO, 0);
        // Each iteration moves past one conflicting entry.
        loop {
            let near = (at.saturating_sub(SPACING - 1), FIRST)..(at + SPACING, FIRST);
            let is_same = |other: &&(Nanos, Key)| {
                let (_, other) = other;
                (other.1, other.2) == (key.1, key.2) && other.0 != key.0
            };
            match self.due.range(near).rfind(is_same) {
                Some((other, _)) => at = other + SPACING,
                None => return at,
            }
        }
    }

    fn put_off(&mut self, key: Key, at: Nanos) {
        let at = self.apart(key, at);
        if let Some(entry) = self.entries.get_mut(&key) {
            self.due.remove(&(entry.at, key));
            entry.at = at;
            self.due.insert((at, key));
        }
    }

    pub fn status(&self, now: Nanos) -> Vec<RepublishStatus> {
        let status = |(key, entry): (&Key, &Entry)| RepublishStatus {
            node: (key.0 != ANY).then_some(key.0 as usize),
            kind: key.1,
            target: key.2,
            port: NonZeroU16::new(key.3),
            stored: entry.stored,
            next: Duration::from_nanos(entry.at.saturating_sub(now)),
        };
        self.entries.iter().map(status).collect()
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }
}

/// Returns the republish interval, shortened by up to a tenth so that entries started together drift apart.
fn interval(kind: RepublishKind, rng: &mut impl RngExt) -> Nanos {
    let interval = nanos(match kind {
        RepublishKind::Peer => PEER_INTERVAL,
        RepublishKind::Item => ITEM_INTERVAL,
    });
    interval - rng.random_range(0..interval / 10)
}

fn nanos(duration: Duration) -> Nanos {
    duration.as_nanos() as Nanos
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};

    /// All that is kept of one torrent is announced again at times that are apart, however often.
    #[test]
    fn local_nodes_stagger_republishing_of_the_same_torrent() {
        let mut rng = ChaCha8Rng::seed_from_u64(3);
        let mut republisher = Republisher::default();
        let request = Request::Announce {
            info_hash: Id::MAX,
            port: None,
            is_seed: false,
        };
        for node in 0..100 {
            let key = (node, RepublishKind::Peer, Id::MAX, 0);
            republisher
                .insert(0, key, &request, &mut rng)
                .expect("room");
        }
        // Another torrent is nobody's concern.
        let key = (0, RepublishKind::Peer, Id::ZERO, 0);
        republisher
            .insert(0, key, &request, &mut rng)
            .expect("room");
        let mut times = Vec::new();
        for _ in 0..1_000 {
            let now = republisher.due();
            let (keep, _) = republisher.take_due(now, &mut rng).expect("it is due");
            if keep.0.2 == Id::MAX {
                times.push(now);
            }
            // What nobody took is tried again soon, and apart too.
            republisher.stored(now, keep, u32::from(times.len() % 7 != 0));
        }
        assert!(times.len() > 900);
        let apart = times.windows(2).map(|two| two[1] - two[0]);
        assert!(apart.min() >= Some(SPACING), "{times:?}");
    }

    #[test]
    fn entry_is_republished_before_it_expires() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut republisher = Republisher::default();
        let request = Request::Announce {
            info_hash: Id::MAX,
            port: None,
            is_seed: false,
        };
        let key = (0, RepublishKind::Peer, Id::MAX, 0);
        let keep = republisher.insert(0, key, &request, &mut rng);
        let keep = keep.expect("there is room");
        let interval = nanos(PEER_INTERVAL);
        let mut now = 0;
        for _ in 0..20 {
            let due = republisher.due();
            assert!(due > now + interval * 8 / 10 && due <= now + interval);
            assert_eq!(republisher.take_due(due - 1, &mut rng), None);
            now = due;
            let (generation, again) = republisher.take_due(now, &mut rng).expect("it is due");
            assert_eq!((generation, &again), (keep, &request));
            republisher.stored(now, keep, 8);
            assert_eq!(republisher.status(now)[0].stored, Some(8));
        }
        republisher.stored(now, keep, 0);
        assert_eq!(republisher.due(), now + nanos(RETRY), "nobody took it");
        assert!(republisher.remove(key) && !republisher.remove(key));
        assert_eq!((republisher.due(), republisher.len()), (Nanos::MAX, 0));
    }

    #[test]
    fn stale_generation_does_not_update_or_drop_the_current_entry() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut republisher = Republisher::default();
        let request = Request::Announce {
            info_hash: Id::MAX,
            port: None,
            is_seed: false,
        };
        let key = (0, RepublishKind::Peer, Id::MAX, 0);
        let before = republisher
            .insert(0, key, &request, &mut rng)
            .expect("room");
        let after = republisher
            .insert(0, key, &request, &mut rng)
            .expect("room");
        republisher.stored(0, before, 3);
        republisher.drop_one(before);
        assert_eq!(republisher.status(0)[0].stored, None, "it is not the one");
        republisher.stored(0, after, 3);
        assert_eq!(republisher.status(0)[0].stored, Some(3));
        republisher.drop_one(after);
        assert_eq!(republisher.len(), 0);
    }

    #[test]
    fn republished_put_omits_cas() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut republisher = Republisher::default();
        let request = Request::Put(holdfast_kademlia::PutRequest {
            value: b"i1e".to_vec(),
            mutable: Some(holdfast_kademlia::SignedPut {
                key: [1; 32],
                salt: Vec::new(),
                sequence: 2,
                signature: [3; 64],
                cas: Some(1),
            }),
        });
        republisher.insert(0, (0, RepublishKind::Item, Id::ZERO, 0), &request, &mut rng);
        let (_, again) = republisher.take_due(Nanos::MAX / 2, &mut rng).expect("due");
        let Request::Put(put) = again else {
            panic!("another request");
        };
        assert_eq!(put.mutable.expect("mutable").cas, None);
    }
}
