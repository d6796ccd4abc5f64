use crate::{Entry, Index, SnapshotMeta, Term, evicted::Evicted};
use std::collections::VecDeque;

/// The index and term of an entry. Together they identify it in every log (section 5.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EntryId {
    pub index: Index,
    pub term: Term,
}

impl From<&Entry> for EntryId {
    fn from(entry: &Entry) -> Self {
        EntryId {
            index: entry.index,
            term: entry.term,
        }
    }
}

impl From<&SnapshotMeta> for EntryId {
    fn from(snapshot: &SnapshotMeta) -> Self {
        EntryId {
            index: snapshot.index,
            term: snapshot.term,
        }
    }
}

/// The in-memory log: all entries since the last compaction, and the durable, commit and applied indexes.
///
/// ```text
///   snapshot.index .. base | entries: base+1 ............................ last
///                            applied <= applying <= committed,stable <= last
/// ```
#[derive(Clone, Debug)]
pub(crate) struct RaftLog {
    /// The entry before the first one in memory.
    base: EntryId,
    entries: VecDeque<Entry>,
    /// Payload bytes of `entries`.
    bytes: u64,
    pub evicted: Evicted,
    /// The latest durable snapshot.
    pub snapshot: SnapshotMeta,
    /// The snapshot to send to followers, if it differs from `snapshot`. Index 0 means that none is available.
    pub to_send: Option<SnapshotMeta>,
    /// The index of the last durable entry.
    pub stable: Index,
    /// The index of the last entry submitted to storage.
    pub submitted: Index,
    pub commit: Index,
    /// The index of the last entry passed to the host to be applied.
    pub applying: Index,
    pub applied: Index,
}

impl RaftLog {
    pub fn new(snapshot: SnapshotMeta, entries: Vec<Entry>, commit: Index, applied: Index) -> Self {
        let base = EntryId::from(&snapshot);
        if let Some(first) = entries.first() {
            assert!(
                first.index <= base.index + 1,
                "the log must continue from the snapshot without a gap: {} follows {}",
                first.index,
                base.index
            );
        }

        let entries: VecDeque<Entry> = entries
            .into_iter()
            .filter(|e| e.index > base.index)
            .collect();
        let last = entries.back().map_or(base.index, |e| e.index);
        // The stored commit index is only a lower bound. Whatever is in the snapshot or applied was committed too.
        let commit = commit.clamp(base.index, last);
        assert!(applied >= base.index && applied <= last);
        RaftLog {
            base,
            bytes: bytes_of(&entries),
            entries,
            evicted: Evicted::after(base),
            snapshot,
            to_send: None,
            stable: last,
            submitted: last,
            commit: commit.max(applied),
            applying: applied,
            applied,
        }
    }

    pub fn first_index(&self) -> Index {
        self.base.index + 1
    }

    pub fn last_index(&self) -> Index {
        self.base.index + self.entries.len() as Index
    }

    pub fn last_term(&self) -> Term {
        self.entries.back().map_or(self.base.term, |e| e.term)
    }

    /// Returns the total payload bytes of the entries in memory.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the lowest index such that the entries after it, up to `to`, total at most `bytes` of payload. Returns 0
    /// if all entries up to `to` fit.
    pub fn within(&self, to: Index, bytes: u64) -> Index {
        let mut left = bytes;
        let mut lowest = to;
        for entry in self.range(self.first_index(), to).rev() {
            let Some(rest) = left.checked_sub(entry.payload.len() as u64) else {
                break;
            };
            left = rest;
            lowest -= 1;
        }

        if lowest <= self.base.index { 0 } else { lowest }
    }

    /// Returns the term at `index`, or `None` outside `base..=last`.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.base.index {
            return Some(self.base.term);
        }
        let at = index.checked_sub(self.base.index + 1)?;
        self.entries.get(at as usize).map(|e| e.term)
    }

    /// Like [`term_at`](Self::term_at), but also for evicted entries.
    pub fn retained_term_at(&self, index: Index) -> Option<Term> {
        self.term_at(index).or_else(|| self.evicted.term_at(index))
    }

    pub fn matches(&self, index: Index, term: Term) -> bool {
        self.term_at(index) == Some(term)
    }

    pub fn is_up_to_date(&self, index: Index, term: Term) -> bool {
        // The term decides before the length (section 5.4.1): a longer log may end in a deposed leader's entries.
        (term, index) >= (self.last_term(), self.last_index())
    }

    /// Returns the entries in `from..=to` that are in memory.
    pub fn range(&self, from: Index, to: Index) -> impl DoubleEndedIterator<Item = &Entry> {
        let first = from.max(self.first_index());
        let start = (first - self.first_index()) as usize;
        let end = (to.min(self.last_index()) + 1).saturating_sub(self.first_index()) as usize;
        self.entries.range(start.min(end)..end)
    }

    /// Returns entries starting at `from`, up to `max_bytes` of payload. The first entry is included even if it is
    /// larger.
    pub fn slice(&self, from: Index, to: Index, max_bytes: u64) -> Vec<Entry> {
        let mut bytes = 0;
        let mut count = 0;
        for entry in self.range(from, to) {
            bytes += entry.payload.len() as u64;
            if bytes > max_bytes && count > 0 {
                break;
            }
            count += 1;
        }
        let mut entries = Vec::with_capacity(count);
        entries.extend(self.range(from, to).take(count).cloned());
        entries
    }

    pub fn push(&mut self, entry: Entry) {
        assert_eq!(entry.index, self.last_index() + 1);
        self.bytes += entry.payload.len() as u64;
        self.entries.push_back(entry);
    }

    /// Truncates the log at the index of the first of `entries` and appends them.
    pub fn replace_from(&mut self, entries: Vec<Entry>) {
        let Some(first) = entries.first() else { return };
        assert!(
            first.index > self.commit,
            "committed entries must not be replaced"
        );
        let keep = (first.index - self.first_index()) as usize;
        assert!(keep <= self.entries.len(), "the log must not have a gap");
        assert!(
            self.term_at(first.index - 1) <= Some(first.term),
            "terms must not decrease along the log"
        );
        self.bytes -= bytes_of(self.entries.range(keep..));
        self.bytes += bytes_of(&entries);
        self.entries.truncate(keep);
        // The disk still has the old entries at these indexes, so the new ones are neither durable nor submitted.
        self.stable = self.stable.min(first.index - 1);
        self.submitted = self.submitted.min(first.index - 1);
        self.entries.extend(entries);
    }

    /// Returns the last entry at or below `index` whose term is at most `term` (etcd's findConflictByTerm). If its term
    /// is unknown, it is given as 0.
    pub fn find_conflict_by_term(&self, mut index: Index, term: Term) -> EntryId {
        while index > self.base.index && self.term_at(index).is_some_and(|ours| ours > term) {
            index -= 1;
        }
        EntryId {
            index,
            term: self.term_at(index).unwrap_or(0),
        }
    }

    pub fn compact(&mut self, to: Index) {
        self.evict(to);
        self.evicted.release(to);
    }

    pub fn evict(&mut self, to: Index) {
        // A follower that needs a removed entry gets the snapshot instead, so the snapshot must cover it.
        let to = to.min(self.snapshot.index).min(self.applied);
        if to <= self.base.index {
            return;
        }
        let term = self.term_at(to).expect("the entry is in memory");
        let dropped = self.entries.drain(..(to - self.base.index) as usize);
        self.bytes -= self.evicted.extend(dropped);
        self.base = EntryId { index: to, term };
    }

    pub fn restore(&mut self, meta: SnapshotMeta) {
        assert!(
            meta.index > self.commit,
            "a snapshot must advance the commit index"
        );
        self.base = EntryId::from(&meta);
        self.evicted = Evicted::after(self.base);
        self.entries.clear();
        self.bytes = 0;
        self.stable = meta.index;
        self.submitted = meta.index;
        self.commit = meta.index;
        self.applying = meta.index;
        self.applied = meta.index;
        self.snapshot = meta;
    }
}

fn bytes_of<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> u64 {
    let bytes = entries.into_iter().map(|entry| entry.payload.len() as u64);
    bytes.sum()
}
