use crate::Clock;
use serde::{Deserialize, Serialize};

/// The values of one key that no write has superseded: either one value or several concurrent ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound(
    serialize = "N: Ord + Clone + Serialize, V: Serialize",
    deserialize = "N: Ord + Deserialize<'de>, V: Deserialize<'de>"
))]
pub struct Siblings<N, V> {
    /// Covers every write known to this replica, including those whose values were removed.
    pub(crate) clock: Clock<N>,
    /// Each value with its dot: the id and counter of the server that wrote it.
    pub(crate) values: Vec<((N, u64), V)>,
}

impl<N, V> Default for Siblings<N, V> {
    fn default() -> Self {
        Siblings {
            clock: Clock::default(),
            values: Vec::new(),
        }
    }
}

impl<N: Ord + Clone, V: Clone> Siblings<N, V> {
    /// Returns the values, each with its dot.
    pub fn values(&self) -> &[((N, u64), V)] {
        &self.values
    }

    /// Returns the causal context that a client passes to its next write after reading the values.
    pub fn context(&self) -> Clock<N> {
        let mut context = self.clock.clone();
        for ((name, number), _) in &self.values {
            context.raise(name.clone(), *number);
        }
        context
    }

    /// Writes a value, replacing those covered by `context`. `dot` must be unique to this write.
    pub fn put(&mut self, dot: (N, u64), context: &Clock<N>, value: V) {
        self.delete(context);
        let (name, number) = &dot;
        self.clock.raise(name.clone(), *number);
        self.values.push((dot, value));
    }

    /// Deletes the values covered by `context`.
    pub fn delete(&mut self, context: &Clock<N>) {
        self.values.retain(|(dot, _)| !context.covers(dot));
        self.clock.merge(context);
    }

    /// Drops the clock's entries that `stable` covers. Every replica must get those writes before it gets this state.
    pub fn prune(&mut self, stable: &Clock<N>) {
        let unstable = self
            .clock
            .iter()
            .filter(|(name, number)| stable.get(name) < *number);
        self.clock = unstable
            .map(|(name, number)| (name.clone(), number))
            .collect();
    }

    /// Merges another replica of the same key.
    pub fn merge(&mut self, other: &Self) {
        self.merge_below(&Clock::default(), other, &Clock::default());
    }

    /// Merges replicas whose clocks omit the events covered by each side's stable clock.
    pub(crate) fn merge_below(&mut self, stable: &Clock<N>, other: &Self, others: &Clock<N>) {
        let is_known = |dot: &(N, u64)| self.clock.covers(dot) || stable.covers(dot);
        let new = other.values.iter().filter(|(dot, _)| !is_known(dot));
        let new: Vec<_> = new.cloned().collect();
        let has = |dot: &(N, u64)| other.values.iter().any(|(candidate, _)| candidate == dot);
        let is_removed =
            |dot: &(N, u64)| (other.clock.covers(dot) || others.covers(dot)) && !has(dot);
        self.values.retain(|(dot, _)| !is_removed(dot));
        self.values.extend(new);
        self.clock.merge(&other.clock);
    }
}
