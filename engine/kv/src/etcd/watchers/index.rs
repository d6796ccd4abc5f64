//! An index that finds the watchers of a key without scanning the others.

use bytes::Bytes;
use holdfast_kv_core::KeyRange;
use std::collections::{BTreeMap, BTreeSet};

/// A stream ID, and a watcher ID within that stream.
pub type WatcherKey = (u64, i64);

#[derive(Debug, Default)]
pub struct Index {
    keys: BTreeMap<Bytes, BTreeSet<WatcherKey>>,
    /// Prefixes by length, since a key has exactly one prefix of each length.
    prefixes: BTreeMap<usize, BTreeMap<Bytes, BTreeSet<WatcherKey>>>,
    /// All other ranges, by start and end. They are rare, and are scanned linearly.
    ranges: BTreeMap<(Bytes, Option<Bytes>), BTreeSet<WatcherKey>>,
}

enum Shape {
    Key,
    Prefix,
    Other,
}

fn shape(keys: &KeyRange) -> Shape {
    match keys.start().clone() {
        start if *keys == KeyRange::key(start.clone()) => Shape::Key,
        start if *keys == KeyRange::prefix(start.clone()) => Shape::Prefix,
        _ => Shape::Other,
    }
}

fn remove_from<K: Ord>(
    map: &mut BTreeMap<K, BTreeSet<WatcherKey>>,
    key: &K,
    watcher_key: WatcherKey,
) {
    let watchers = map.get_mut(key).expect("it was inserted");
    watchers.remove(&watcher_key);
    if watchers.is_empty() {
        map.remove(key);
    }
}

impl Index {
    pub fn insert(&mut self, keys: &KeyRange, watcher_key: WatcherKey) {
        let start = keys.start().clone();
        let watchers = match shape(keys) {
            Shape::Key => self.keys.entry(start).or_default(),
            Shape::Prefix => {
                let of_length = self.prefixes.entry(start.len()).or_default();
                of_length.entry(start).or_default()
            }
            Shape::Other => self.ranges.entry((start, keys.end().cloned())).or_default(),
        };
        watchers.insert(watcher_key);
    }

    pub fn remove(&mut self, keys: &KeyRange, watcher_key: WatcherKey) {
        let start = keys.start();
        match shape(keys) {
            Shape::Key => remove_from(&mut self.keys, start, watcher_key),
            Shape::Prefix => {
                let of_length = self.prefixes.entry(start.len()).or_default();
                remove_from(of_length, start, watcher_key);
                if of_length.is_empty() {
                    self.prefixes.remove(&start.len());
                }
            }
            Shape::Other => remove_from(
                &mut self.ranges,
                &(start.clone(), keys.end().cloned()),
                watcher_key,
            ),
        }
    }

    pub fn find<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = WatcherKey> {
        let lengths = self.prefixes.range(..=key.len());
        let prefixes = lengths.filter_map(|(length, all)| all.get(&key[..*length]));
        let begun = self
            .ranges
            .iter()
            .take_while(move |((start, _), _)| start <= key);
        let ranges = begun.filter(move |((_, end), _)| end.as_ref().is_none_or(|end| key < end));
        let sets = self.keys.get(key).into_iter().chain(prefixes);
        sets.chain(ranges.map(|(_, watchers)| watchers))
            .flatten()
            .copied()
    }
}
