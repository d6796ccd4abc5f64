use crate::{Clock, Siblings};
use holdfast_planted::planted;
use rand_chacha::rand_core::RngCore;
use std::collections::{BTreeMap, BTreeSet};

/// A bug that Riak had, planted in a [`Server`]. Has an effect only where debug assertions are on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// A server that has lost writes goes on under its old name, and uses numbers twice.
    NameKept,
    /// Names are drawn from so few that two servers may get the same one.
    NamesFromFew,
    /// A deleted key's clock is dropped at once.
    DeletedForgotten,
    /// The stable cut leaves out the server that is furthest behind.
    SlowestLeftOut,
    /// Clocks are cut to their two highest entries.
    Pruned,
    /// A value goes only if its whole clock was seen, as with plain version vectors.
    NoDots,
    /// Of concurrent values only the last one is kept.
    LastWriteWins,
    /// A server counts as up to date after a copy that has left keys out.
    HalfCopied,
}

impl Mutant {
    /// All of them.
    pub const ALL: [Mutant; 8] = [
        Mutant::NameKept,
        Mutant::NamesFromFew,
        Mutant::DeletedForgotten,
        Mutant::SlowestLeftOut,
        Mutant::Pruned,
        Mutant::NoDots,
        Mutant::LastWriteWins,
        Mutant::HalfCopied,
    ];
}

/// A server's copy of all keys.
///
/// It takes writes alone, and copies from other servers in any order. Its writes are numbered through all keys, under a name
/// that it uses for one life only.
#[derive(Clone, Debug)]
pub struct Server<K, V> {
    name: u64,
    /// Every write, of whichever server, that its keys reflect.
    reflects: Clock<u64>,
    /// What all servers reflect. Keys without newer writes need no clock.
    stable: Clock<u64>,
    keys: BTreeMap<K, Siblings<u64, V>>,
    mutant: Option<Mutant>,
}

impl<K: Ord + Clone, V: Clone> Server<K, V> {
    /// An empty server with a name from `rng`.
    pub fn new(rng: &mut impl RngCore, mutant: Option<Mutant>) -> Self {
        let mut server = Server {
            name: 0,
            reflects: Clock::default(),
            stable: Clock::default(),
            keys: BTreeMap::new(),
            mutant,
        };
        server.rename(rng);
        server
    }

    /// Takes a new name: needed after each start from a disk, which may lack the last writes.
    pub fn rename(&mut self, rng: &mut impl RngCore) {
        if planted!(self.mutant, NameKept) && self.name != 0 {
            return;
        }
        let name = rng.next_u64().max(1);
        self.name = if planted!(self.mutant, NamesFromFew) {
            name % 8 + 1
        } else {
            name
        };
    }

    /// Its name.
    pub fn name(&self) -> u64 {
        self.name
    }

    /// Every write that its keys reflect.
    pub fn reflects(&self) -> &Clock<u64> {
        &self.reflects
    }

    /// How many keys it keeps a clock or value of.
    pub fn len(&self) -> usize {
        self.keys.len()
    }

    /// Whether it keeps nothing.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// The values of a key, and the context for the next write.
    pub fn get(&self, key: &K) -> (Vec<&V>, Clock<u64>) {
        self.keys.get(key).map_or_else(Default::default, |found| {
            let values = found.values().iter().map(|(_, value)| value);
            (values.collect(), found.context())
        })
    }

    /// Writes a value. It replaces those that its author saw. Returns its dot.
    pub fn put(&mut self, key: K, context: &Clock<u64>, value: V) -> (u64, u64) {
        let dot = (self.name, self.reflects.increment(self.name));
        let (no_dots, last_wins) = (
            planted!(self.mutant, NoDots),
            planted!(self.mutant, LastWriteWins),
        );
        let found = self.keys.entry(key).or_default();
        if last_wins {
            found.values.clear();
        }
        match found.clock <= *context || !no_dots {
            true => found.put(dot, context, value),
            false => found.put(dot, &Clock::default(), value),
        }
        if planted!(self.mutant, Pruned) {
            self.prune();
        }
        dot
    }

    /// Deletes the values that the author saw.
    pub fn delete(&mut self, key: &K, context: &Clock<u64>) {
        let is_forgotten = planted!(self.mutant, DeletedForgotten);
        let number = self.reflects.increment(self.name);
        let found = self.keys.entry(key.clone()).or_default();
        found.delete(context);
        // The deletion has a number, too: the clock is needed until all servers know of it.
        found.clock.raise(self.name, number);
        if is_forgotten && found.values.is_empty() {
            self.keys.remove(key);
        }
    }

    /// Takes in all keys of another server.
    pub fn copy(&mut self, other: &Self) {
        let none = Siblings::default();
        let all: BTreeSet<K> = self.keys.keys().chain(other.keys.keys()).cloned().collect();
        let some = if planted!(self.mutant, HalfCopied) {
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

    /// Forgets the clocks of keys that are the same everywhere.
    ///
    /// `servers` has what each server [reflects](Server::reflects) on its disk, this one included. A server counts from before
    /// its first copy. One that has left for good does not count, and may return only as a new one.
    pub fn settle<'a>(&mut self, servers: impl IntoIterator<Item = &'a Clock<u64>>) {
        let mut servers: Vec<_> = servers.into_iter().collect();
        if planted!(self.mutant, SlowestLeftOut) && servers.len() > 1 {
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
        self.keys.retain(|_, found| {
            if found.clock <= self.stable {
                found.clock = Clock::default();
            }
            !found.values.is_empty() || !found.clock.is_empty()
        });
    }

    /// Cuts clocks as [`Mutant::Pruned`] says.
    fn prune(&mut self) {
        for found in self.keys.values_mut() {
            let mut entries: Vec<_> = found.clock.iter().map(|(name, n)| (n, *name)).collect();
            entries.sort_unstable_by(|a, b| b.cmp(a));
            let kept = entries.into_iter().take(2).map(|(n, name)| (name, n));
            found.clock = kept.collect();
        }
    }
}
