use crate::{Array, Value, expr::Op, integer_set::IntegerSet};
use std::sync::Arc;

/// The maximum number of keys in a list. With more, few row groups are without any of them.
const MAX_LISTED: usize = 1 << 14;
/// The maximum number of listed keys that each row is tested against. With more, that costs as much as the join.
const MAX_TESTED: usize = 128;

/// A filter over the keys of one side of a join, which lets scans on the other side skip row groups and drop rows early.
pub(super) enum KeySet {
    Integers(Arc<IntegerSet>),
    /// Strings, in ascending order.
    Listed(Arc<[Value]>),
}

impl KeySet {
    /// Builds the set. Returns `None` unless the keys are integers or few enough strings.
    pub fn of(array: &Array) -> Option<KeySet> {
        if !matches!(array, Array::Text(_)) {
            return IntegerSet::of(array).map(|set| KeySet::Integers(Arc::new(set)));
        }
        (array.len() <= MAX_LISTED).then(|| {
            let mut keys: Vec<Value> = array.values().filter(|key| !key.is_null()).collect();
            keys.sort();
            keys.dedup();
            KeySet::Listed(keys.into())
        })
    }

    /// Returns the test for membership, unless it is too slow.
    pub fn test(&self) -> Option<Op> {
        match self {
            KeySet::Integers(set) => Some(Op::Among(set.clone())),
            KeySet::Listed(keys) => (keys.len() <= MAX_TESTED).then(|| Op::In(keys.clone())),
        }
    }

    /// Returns whether the test is cheap, and likely to be more selective than other conditions.
    pub fn is_sparse(&self) -> bool {
        matches!(self, KeySet::Integers(set) if set.is_sparse())
    }
}
