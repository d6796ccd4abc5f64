//! Entries that a leader has removed from memory, but that a lagging follower can still get from the host's storage.

use crate::{Entry, Index, NodeId, Term, log::EntryId};
use std::collections::VecDeque;

/// A request to read evicted entries. See [`Raft::poll_log_read`](crate::Raft::poll_log_read).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogRead {
    /// The follower that needs them.
    pub to: NodeId,
    /// The index of the first entry.
    pub first: Index,
    /// The highest index that may be returned.
    pub last: Index,
    /// The payload size at which to stop. At least one entry must be returned.
    pub max_bytes: u64,
}

/// The terms and sizes of the evicted entries. They are committed, and end where the log in memory begins.
#[derive(Clone, Debug)]
pub(crate) struct Evicted {
    /// The entry before the first one.
    base: EntryId,
    runs: VecDeque<Run>,
}

/// Consecutive entries of one term that were evicted together.
#[derive(Clone, Copy, Debug)]
struct Run {
    last: Index,
    term: Term,
    bytes: u64,
}

impl Evicted {
    /// Creates an empty range that follows this entry.
    pub fn after(base: EntryId) -> Evicted {
        Evicted {
            base,
            runs: VecDeque::new(),
        }
    }

    pub fn first_index(&self) -> Index {
        self.base.index + 1
    }

    pub fn bytes(&self) -> u64 {
        self.runs.iter().map(|run| run.bytes).sum()
    }

    /// Returns the term of an evicted entry, or of the entry before the first one.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        if index <= self.base.index {
            return (index == self.base.index).then_some(self.base.term);
        }
        let at = self.runs.partition_point(|run| run.last < index);
        self.runs.get(at).map(|run| run.term)
    }

    /// Adds the next entries of the log, and returns their payload size.
    pub fn extend(&mut self, entries: impl Iterator<Item = Entry>) -> u64 {
        let old_runs = self.runs.len();
        let mut total = 0;
        for entry in entries {
            let last = entry.index;
            let term = entry.term;
            let mut bytes = entry.payload.len() as u64;
            total += bytes;
            // Runs from earlier calls are not extended. `release` frees only whole runs, so one that kept growing would
            // never be freed.
            if self.runs.len() > old_runs
                && let Some(run) = self.runs.pop_back_if(|run| run.term == term)
            {
                bytes += run.bytes;
            }
            self.runs.push_back(Run { last, term, bytes });
        }
        total
    }

    /// Forgets the runs that end at or before `index`.
    pub fn release(&mut self, index: Index) {
        while let Some(run) = self.runs.pop_front_if(|run| run.last <= index) {
            self.base = EntryId {
                index: run.last,
                term: run.term,
            };
        }
    }
}
