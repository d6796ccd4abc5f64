//! The id that separates recovered data from the members that it left behind.

use holdfast_raft::NodeId;

/// The id of a recovery. The upper 16 bits count the recoveries of the data; the other 48 are random, so that two
/// recovered nodes have different ids.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct RecoveryId(pub u64);

impl RecoveryId {
    /// Returns the id of the next recovery, with 48 bits of `random`.
    #[must_use]
    pub fn next(self, random: u64) -> RecoveryId {
        let count = (self.0 >> 48) + 1;
        RecoveryId(count << 48 | random >> 16)
    }

    /// Returns whether the data has never been recovered.
    pub fn is_none(self) -> bool {
        self == RecoveryId::default()
    }

    /// Interprets `id`, which was derived from another group's identity, as a recovery id of this data. Returns `None`
    /// if its recovery count is implausibly high, which means that the other group belongs to a different cluster.
    pub(crate) fn interpret(self, id: u64) -> Option<RecoveryId> {
        let max = (self.0 >> 48) + 8;
        (id == 0 || (1..=max).contains(&(id >> 48))).then_some(RecoveryId(id))
    }

    /// Returns whether `other` has a higher recovery count.
    pub fn is_before(self, other: RecoveryId) -> bool {
        self.0 >> 48 < other.0 >> 48
    }
}

/// The phrase that marks the advice to replace the data directory.
pub(crate) const EMPTY_DIRECTORY: &str = "empty one";

/// Returns whether a failure's message already advises replacing the data directory. A stopped replica reports and stores
/// its failure only as text.
pub fn advises_empty_directory(message: &str) -> bool {
    message.contains(EMPTY_DIRECTORY)
}

/// Returns the error message for a node whose peers `others` have a newer recovery id.
pub fn left_behind(others: &[NodeId]) -> String {
    format!(
        "nodes {others:?} were recovered with `engine cluster recover`, without this directory's data. To join them, \
         move this data directory aside, start with an {EMPTY_DIRECTORY}, and run `engine cluster add` on one of them. If the \
         recovery was a mistake, stop those nodes, keep their directories, and run `engine cluster recover` on this \
         node"
    )
}

/// The context of a recovery entry, which cancels all requested membership changes.
pub(crate) const SOLE_MEMBER: &[u8] = b"alone";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recovery_ids_are_ordered_by_generation() {
        let none = RecoveryId::default();
        let first = none.next(u64::MAX);
        let other = none.next(1 << 16);
        assert!(none.is_none() && !first.is_none());
        assert!(none.is_before(first) && !first.is_before(none));
        assert!(first != other && !first.is_before(other) && !other.is_before(first));
        assert!(first.is_before(other.next(0)));
        assert_eq!(first.interpret(0), Some(none));
        assert_eq!(first.interpret(other.0), Some(other));
        assert_eq!(first.interpret(u64::MAX), None);
        assert_eq!(first.interpret(7), None);
    }
}
