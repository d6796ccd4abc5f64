use crate::{Clock, Siblings};
use holdfast_planted::planted;
use rand_chacha::rand_core::Rng;
use std::collections::{BTreeMap, BTreeSet};

/// One server's replica of all keys.
///
/// It accepts writes independently and syncs from other servers in any order. Its writes share one counter across all
/// keys, under an actor id that is used for a single incarnation.
#[derive(Clone, Debug)]
pub struct Server<K, V> {
    name: u64,
    /// Covers every write, from any server, that is reflected in `keys`.
    reflects: Clock<u64>,
    /// The stable cut: the writes that all servers have applied. Keys without newer writes need no clock.
    stable: Clock<u64>,
    keys: BTreeMap<K, Siblings<u64, V>>,
}

impl<K: Ord + Clone, V: Clone> Server<K, V> {
    /// Creates an empty server with a random actor id from `rng`.
    pub fn new(rng: &mut impl Rng) -> Self {
        let mut server = Server {
            name: 0,
            reflects: Clock::default(),
            stable: Clock::default(),
            keys: BTreeMap::new(),
        };
        server.rename(rng);
        server
    }

    /// Picks a new actor id. Required after every restart from disk, which may be missing the latest writes.
    pub fn rename(&mut self, rng: &mut impl Rng) {
        if planted!("name-kept") && self.name != 0 {
            return;
        }
        let name = rng.next_u64().max(1);
        self.name = if planted!("names-from-few") {
            name % 8 + 1
        } else {
            name
        };
    }

    /// Returns the server's actor id.
    pub fn name(&self) -> u64 {
        self.name
    }

    /// Returns the clock of all writes that this server has applied.
    pub fn reflects(&self) -> &Clock<u64> {
        &self.reflects
    }

    /// Returns the number of keys that have a clock or a value.
    pub fn len(&self) -> usize {
        self.keys.len()
    }

    /// Returns whether the server stores no keys.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Returns the values of a key and the causal context for the next write.
    pub fn get(&self, key: &K) -> (Vec<&V>, Clock<u64>) {
        let Some(siblings) = self.keys.get(key) else {
            return Default::default();
        };
        let values = siblings.values().iter().map(|(_, value)| value);
        (values.collect(), siblings.context())
    }

    /// Writes a value, replacing those covered by `context`. Returns its dot.
    pub fn put(&mut self, key: K, context: &Clock<u64>, value: V) -> (u64, u64) {
        let dot = (self.name, self.reflects.increment(self.name));
        let no_dots = planted!("no-dots");
        let last_wins = planted!("last-write-wins");
        let siblings = self.keys.entry(key).or_default();
        if last_wins {
            siblings.values.clear();
        }
        if siblings.clock <= *context || !no_dots {
            siblings.put(dot, context, value);
        } else {
            siblings.put(dot, &Clock::default(), value);
        }
        if planted!("clocks-pruned") {
            self.prune();
        }
        dot
    }

    /// Deletes the values covered by `context`.
    pub fn delete(&mut self, key: &K, context: &Clock<u64>) {
        let is_forgotten = planted!("deleted-forgotten");
        let number = self.reflects.increment(self.name);
        let siblings = self.keys.entry(key.clone()).or_default();
        siblings.delete(context);
        // A delete also gets a dot: the tombstone is needed until all servers have applied it.
        siblings.clock.raise(self.name, number);
        if is_forgotten && siblings.values.is_empty() {
            self.keys.remove(key);
        }
    }

    /// Merges all keys from another server.
    pub fn copy(&mut self, other: &Self) {
        let none = Siblings::default();
        let all: BTreeSet<K> = self.keys.keys().chain(other.keys.keys()).cloned().collect();
        let some = if planted!("half-copied") {
            all.len() / 2 + 1
        } else {
            all.len()
        };
        for key in all.into_iter().take(some) {
            let theirs = other.keys.get(&key).unwrap_or(&none);
            let ours = self.keys.entry(key).or_default();
            ours.merge_below(&self.stable, theirs, &other.stable);
        }
        self.reflects.merge(&other.reflects);
        self.stable.merge(&other.stable);
    }

    /// Prunes the clocks of keys that have converged on all servers.
    ///
    /// `servers` holds the durable [applied clock](Server::reflects) of every server, including this one. A server must
    /// be included before its first sync. A server that has left permanently is omitted, and may rejoin only as a new
    /// server.
    pub fn settle<'a>(&mut self, servers: impl IntoIterator<Item = &'a Clock<u64>>) {
        let mut servers: Vec<_> = servers.into_iter().collect();
        if planted!("slowest-left-out") && servers.len() > 1 {
            let size = |clock: &&Clock<u64>| clock.iter().map(|(_, number)| number).sum::<u64>();
            servers.sort_by_key(size);
            servers.remove(0);
        }
        let Some((first, others)) = servers.split_first() else {
            return;
        };
        let mut stable = (*first).clone();
        others.iter().for_each(|clock| stable.meet(clock));
        self.stable.merge(&stable);
        self.keys.retain(|_, siblings| {
            if siblings.clock <= self.stable {
                siblings.clock = Clock::default();
            }
            !siblings.values.is_empty() || !siblings.clock.is_empty()
        });
    }

    /// Prunes clocks as described for `clocks-pruned`.
    fn prune(&mut self) {
        for siblings in self.keys.values_mut() {
            let mut entries: Vec<_> = siblings.clock.iter().map(|(name, n)| (n, *name)).collect();
            entries.sort_unstable_by(|a, b| b.cmp(a));
            let retained = entries.into_iter().take(2).map(|(n, name)| (name, n));
            siblings.clock = retained.collect();
        }
    }
}
