//! Chooses the SQL statements of replicated commands that fail.
//!
//! The engine checks that the command returns the error, and applies it again, so these faults do not change a run.

use crate::draw::{Domain, draw, name_hash};
use std::collections::BTreeSet;

/// Maximum number of failures in one command, which bounds the cost of a command with many statements.
const MAX_ATTEMPTS: u32 = 16;
/// One in this many statements fails even in a known context, which several callers may share.
const RANDOM_FAILURE_PERIOD: u64 = 128;

/// Fails each statement once per run in each context, which is the two statements before it.
#[derive(Default)]
pub(super) struct StatementFaults {
    /// The hashes of the command's last three statements.
    context: [u64; 3],
    failed: BTreeSet<[u64; 3]>,
    count: u64,
}

impl StatementFaults {
    pub(super) fn fails(&mut self, seed: u64, sql: &str, position: u32, attempt: u32) -> bool {
        let [_, second_last, last] = if position == 0 { [0; 3] } else { self.context };
        self.context = [second_last, last, name_hash(sql)];
        self.count += 1;

        let is_drawn = draw(seed, Domain::DiskFault, u64::MAX, self.count)
            .is_multiple_of(RANDOM_FAILURE_PERIOD);
        attempt < MAX_ATTEMPTS && (self.failed.insert(self.context) || attempt == 0 && is_drawn)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the positions at which a command fails before it succeeds.
    fn failures(faults: &mut StatementFaults, command: &[&str]) -> Vec<usize> {
        let mut positions = Vec::new();
        // Only the first attempt has random failures.
        for attempt in 1.. {
            let mut statements = command.iter().zip(0..);
            match statements.position(|(sql, at)| faults.fails(0, sql, at, attempt)) {
                Some(position) => positions.push(position),
                None => break,
            }
        }
        positions
    }

    #[test]
    fn a_statement_fails_once_in_each_context() {
        let mut faults = StatementFaults::default();
        assert_eq!(failures(&mut faults, &["a", "b", "c", "d"]), [0, 1, 2, 3]);
        assert_eq!(failures(&mut faults, &["a", "b", "c", "d"]), [0; 0]);
        assert_eq!(failures(&mut faults, &["a", "x", "b", "c", "d"]), [1, 2, 3]);
    }
}
