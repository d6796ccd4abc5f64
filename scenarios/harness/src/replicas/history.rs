//! Tracks a fingerprint of every node's tables at each observed log index: a few numbers that nearly every command
//! changes.
//!
//! - **tables-durable**: entries that a node has applied remain applied after a crash;
//! - **one-index**: the tables at a given index are the same on every node and at all times. They reflect no later
//!   entry, and no entry twice.

use holdfast_raft::Index;
use holdfast_tables::{Reader, SqlError, When};
use std::collections::BTreeMap;

/// A few numbers that summarize the tables' state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Fingerprint(Vec<i64>);

impl Fingerprint {
    /// Runs these statements, whose rows must have three numbers each.
    pub(super) fn read(
        reader: Reader<'_>,
        fingerprint_queries: &[&'static str],
    ) -> Result<Fingerprint, SqlError> {
        let mut numbers = Vec::new();
        for statement in fingerprint_queries {
            let rows = reader.all(statement, [], |row| {
                Ok::<[i64; 3], _>([row.get(0)?, row.get(1)?, row.get(2)?])
            })?;
            numbers.extend(rows.into_iter().flatten());
        }
        Ok(Fingerprint(numbers))
    }
}

/// The fingerprints observed so far.
#[derive(Debug, Default)]
pub(super) struct History {
    /// The fingerprint at each index, and the node on which it was first seen.
    at: BTreeMap<Index, (u32, Fingerprint)>,
    /// The last entry that each node is known to have applied durably.
    applied: BTreeMap<u32, Index>,
}

impl History {
    /// Notes that a node has lost its disk, and with it the entries that it had applied.
    pub(super) fn forget(&mut self, node: u32) {
        self.applied.remove(&node);
    }

    /// Records and checks the state of a node's tables.
    pub(super) fn take(
        &mut self,
        node: u32,
        when: When,
        applied: Index,
        now: Fingerprint,
    ) -> Result<(), (&'static str, String)> {
        let durable = self.applied.entry(node).or_default();
        if applied < *durable {
            let message = format!(
                "{when:?}: the tables are at entry {applied}, although entry {durable} had been applied"
            );
            return Err(("tables-durable", message));
        }
        *durable = applied;
        let (first, before) = self.at.entry(applied).or_insert((node, now.clone()));
        if *before != now {
            let message = format!(
                "{when:?}: the tables at entry {applied} are {:?}, but node {} had {:?} at that entry",
                now.0,
                *first + 1,
                before.0
            );
            return Err(("one-index", message));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(number: i64) -> Fingerprint {
        Fingerprint(vec![number])
    }

    #[test]
    fn history_detects_lost_state_and_divergence_between_nodes() {
        let mut history = History::default();
        let mut take = |node, when, applied, number| {
            let result = history.take(node, when, applied, of(number));
            result.err().map(|(property, _)| property)
        };
        assert_eq!(take(0, When::Opened, 0, 0), None);
        assert_eq!(take(0, When::Applied, 3, 7), None);
        assert_eq!(take(0, When::Opened, 3, 7), None);
        assert_eq!(take(1, When::Applied, 3, 7), None, "somebody else has that");
        assert_eq!(take(1, When::Opened, 3, 8), Some("one-index"));
        assert_eq!(take(0, When::Opened, 2, 6), Some("tables-durable"));
        assert_eq!(
            take(1, When::Opened, 9, 9),
            None,
            "a copy has taken their place"
        );
    }
}
