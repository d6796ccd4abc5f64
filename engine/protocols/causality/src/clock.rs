use serde::{Deserialize, Serialize};
use std::{cmp::Ordering, collections::BTreeMap};

/// A vector clock: maps each process to the counter of its latest covered event.
///
/// `a < b` means that `a` happened before `b`. Concurrent clocks are unordered: `partial_cmp` returns `None`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(
    from = "BTreeMap<N, u64>",
    into = "BTreeMap<N, u64>",
    bound(
        serialize = "N: Ord + Clone + Serialize",
        deserialize = "N: Ord + Deserialize<'de>"
    )
)]
pub struct Clock<N>(
    /// Sorted by process name, with no zero counters.
    Vec<(N, u64)>,
);

impl<N> Default for Clock<N> {
    fn default() -> Self {
        Clock(Vec::new())
    }
}

impl<N: Ord> From<BTreeMap<N, u64>> for Clock<N> {
    fn from(entries: BTreeMap<N, u64>) -> Self {
        let entries = entries.into_iter();
        Clock(entries.filter(|(_, number)| *number > 0).collect())
    }
}

impl<N: Ord> From<Clock<N>> for BTreeMap<N, u64> {
    fn from(clock: Clock<N>) -> Self {
        clock.0.into_iter().collect()
    }
}

impl<N: Ord> FromIterator<(N, u64)> for Clock<N> {
    fn from_iter<I: IntoIterator<Item = (N, u64)>>(entries: I) -> Self {
        BTreeMap::from_iter(entries).into()
    }
}

impl<N: Ord> Clock<N> {
    /// Returns the entries, sorted by process name.
    pub fn iter(&self) -> impl Iterator<Item = (&N, u64)> {
        self.0.iter().map(|(name, number)| (name, *number))
    }

    /// Returns whether the clock covers no events.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the counter for `name`, or 0 if it has no entry.
    pub fn get(&self, name: &N) -> u64 {
        let index = self.0.binary_search_by(|(key, _)| key.cmp(name));
        index.map_or(0, |index| self.0[index].1)
    }

    /// Returns whether the clock covers an event.
    pub fn covers(&self, (name, number): &(N, u64)) -> bool {
        self.get(name) >= *number
    }

    /// Increments the counter for `name` and returns the new value.
    pub fn increment(&mut self, name: N) -> u64 {
        let next = self.get(&name) + 1;
        self.raise(name, next);
        next
    }

    /// Raises the counter for `name` to at least `number`.
    pub fn raise(&mut self, name: N, number: u64) {
        match self.0.binary_search_by(|(key, _)| key.cmp(&name)) {
            Ok(index) => self.0[index].1 = self.0[index].1.max(number),
            Err(index) if number > 0 => self.0.insert(index, (name, number)),
            Err(_) => {}
        }
    }

    /// Merges `other` into this clock by taking the pointwise maximum.
    pub fn merge(&mut self, other: &Clock<N>)
    where
        N: Clone,
    {
        for (name, number) in &other.0 {
            self.raise(name.clone(), *number);
        }
    }

    /// Intersects this clock with `other` by taking the pointwise minimum.
    pub fn meet(&mut self, other: &Clock<N>) {
        for (name, number) in &mut self.0 {
            *number = (*number).min(other.get(name));
        }
        self.0.retain(|(_, number)| *number > 0);
    }
}

impl<N: Ord> PartialOrd for Clock<N> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        let mut left = &self.0[..];
        let mut right = &other.0[..];
        let mut is_less = false;
        let mut is_greater = false;
        while let ([(a, m), left_rest @ ..], [(b, n), right_rest @ ..]) = (left, right) {
            // The names are usually equal, and testing for equality is faster than ordering them.
            if a == b {
                left = left_rest;
                right = right_rest;
                is_greater |= m > n;
                is_less |= m < n;
            } else if a < b {
                left = left_rest;
                is_greater = true;
            } else {
                right = right_rest;
                is_less = true;
            }
            if is_less && is_greater {
                return None;
            }
        }
        match (is_less || !right.is_empty(), is_greater || !left.is_empty()) {
            (false, false) => Some(Ordering::Equal),
            (true, false) => Some(Ordering::Less),
            (false, true) => Some(Ordering::Greater),
            (true, true) => None,
        }
    }
}
