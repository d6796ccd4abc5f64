//! The specification of the log and of its writes.

use super::{Checked, compare};
use holdfast_raft::{
    Entry, GroupChange, HardState, Index, NodeId, Persist, Raft, Recovered, Role, SnapshotMeta,
    Term,
};
use std::collections::VecDeque;

/// A write in flight.
pub(super) struct Write {
    pub id: u64,
    /// The index of its last entry, unless that has been replaced since.
    pub last: Option<Index>,
    /// The campaign in which the node's own vote waits for it.
    pub own_vote: Option<(Term, Role)>,
}

/// The whole log. Compaction only moves indexes.
#[derive(Default)]
pub(super) struct Log {
    /// Indexed by log index. Placeholders stand for the entries of an installed snapshot.
    pub entries: Vec<Entry>,
    /// The last index that cannot be sent any more.
    pub compacted: Index,
    /// The last index that is not in memory.
    pub evicted: Index,
    /// The last index of each eviction.
    evictions: Vec<Index>,
    pub snapshot: SnapshotMeta,
    pub offered: Option<SnapshotMeta>,
    pub commit: Index,
    pub stable: Index,
    pub applying: Index,
    pub applied: Index,
    pub writes: VecDeque<Write>,
    last_write: u64,
    stored: HardState,
    /// The commit index that must survive a restart, and whether this step has asked for it.
    durable_commit: (Index, bool),
    /// The first entry and the snapshot that this step must write.
    unwritten: (Option<Index>, Option<SnapshotMeta>),
}

pub(super) fn bytes(entries: &[Entry]) -> u64 {
    entries.iter().map(|entry| entry.payload.len() as u64).sum()
}

impl Log {
    pub fn recover(recovered: Recovered) -> Log {
        let mut log = Log::default();
        log.install(recovered.snapshot);
        let entries = recovered.entries.into_iter();
        log.entries
            .extend(entries.filter(|entry| entry.index > log.evicted));

        // A change starts only after the previous one is applied.
        let mut changes = log
            .entries
            .iter()
            .filter(|entry| GroupChange::of(entry).is_some());
        let implied = changes.nth_back(1).map_or(0, |entry| entry.index);
        let hint = recovered.hard_state.commit.min(log.last());
        Log {
            commit: hint.max(implied).max(recovered.applied),
            stable: log.last(),
            applying: recovered.applied,
            applied: recovered.applied,
            stored: recovered.hard_state,
            unwritten: (None, None),
            ..log
        }
    }

    pub fn last(&self) -> Index {
        self.entries.len() as Index - 1
    }

    pub fn term(&self, index: Index) -> Term {
        self.entries[index as usize].term
    }

    /// Returns the term and index of the last entry, by which logs are ordered (section 5.4.1).
    pub fn end(&self) -> (Term, Index) {
        (self.term(self.last()), self.last())
    }

    pub fn has(&self, index: Index, term: Term) -> bool {
        (self.evicted..=self.last()).contains(&index) && self.term(index) == term
    }

    /// Returns the entries after one index, up to and including another.
    pub fn between(&self, after: Index, last: Index) -> &[Entry] {
        &self.entries[after.min(last) as usize + 1..last as usize + 1]
    }

    /// Returns as many of these entries as fit into `max_bytes`, and at least one if there is any.
    pub fn batch(&self, after: Index, last: Index, max_bytes: u64) -> &[Entry] {
        let entries = self.between(after, last);
        let too_many = (2..=entries.len()).find(|count| bytes(&entries[..*count]) > max_bytes);
        &entries[..too_many.map_or(entries.len(), |count| count - 1)]
    }

    /// Returns the highest index up to `index` at which this log may match one that has no later term than `term` there.
    pub fn highest_match(&self, index: Index, term: Term) -> Index {
        let is_excluded =
            |at: &Index| (self.evicted + 1..=self.last()).contains(at) && self.term(*at) > term;
        (0..=index).rfind(|at| !is_excluded(at)).unwrap_or(0)
    }

    /// Returns the snapshot for followers, if there is one that the log continues.
    pub fn sendable(&self) -> Option<&SnapshotMeta> {
        let meta = self.offered.as_ref().unwrap_or(&self.snapshot);
        (meta.index >= self.compacted.max(1)).then_some(meta)
    }

    /// Adds an entry, in place of those from its index on.
    pub fn put(&mut self, entry: Entry) {
        for write in &mut self.writes {
            write.last.take_if(|last| *last >= entry.index);
        }
        self.stable = self.stable.min(entry.index - 1);
        self.unwritten.0.get_or_insert(entry.index);
        self.entries.truncate(entry.index as usize);
        self.entries.push(entry);
    }

    pub fn install(&mut self, meta: SnapshotMeta) {
        let index = meta.index;
        let term = meta.term;
        let placeholder = |index| Entry {
            term,
            index,
            payload: Default::default(),
        };
        self.entries = (0..=index).map(placeholder).collect();
        self.writes.iter_mut().for_each(|write| write.last = None);
        (self.compacted, self.evicted, self.stable) = (index, index, index);
        (self.commit, self.applying, self.applied) = (index, index, index);
        self.unwritten.1 = Some(meta.clone());
        self.snapshot = meta;
    }

    pub fn evict(&mut self, index: Index) {
        self.evicted = self.evicted.max(index.min(self.snapshot.index));
        self.evictions.push(self.evicted);
    }

    /// Releases evicted entries up to `index`. Those of one term that were evicted together are released together.
    pub fn release(&mut self, index: Index) {
        let ends_unit =
            |at: &Index| self.evictions.contains(at) || self.term(*at) != self.term(at + 1);
        let last = (self.compacted + 1..=index.min(self.evicted)).rfind(ends_unit);
        self.compacted = last.unwrap_or(self.compacted);
    }

    pub fn keep_commit(&mut self, index: Index) {
        self.durable_commit = (self.durable_commit.0.max(index), true);
    }

    /// Checks that a step writes what it has changed, and nothing else.
    pub fn check_write(
        &mut self,
        write: Option<Persist>,
        (term, vote): (Term, Option<NodeId>),
        own_vote: Option<(Term, Role)>,
    ) -> Checked {
        let (first, snapshot) = std::mem::take(&mut self.unwritten);
        let may_store_commit = std::mem::take(&mut self.durable_commit.1);
        let has_voted = (self.stored.term, self.stored.vote) != (term, vote);
        let has_changes = first.is_some() || snapshot.is_some() || has_voted;
        if let Some(write) = write {
            let commit = self.commit.min(self.stable);
            let has_state = has_voted || (may_store_commit && write.hard_state.is_some());
            if !has_changes && !has_state && self.writes.is_empty() {
                return Err(format!("makes the needless write {write:?}"));
            }
            self.last_write += 1;
            let expected = Persist {
                id: self.last_write,
                hard_state: has_state.then_some(HardState { term, vote, commit }),
                snapshot,
                entries: first.map_or(Vec::new(), |first| self.entries[first as usize..].to_vec()),
                after: Vec::new(),
            };
            compare("write", &expected, &write)?;
            self.stored = write.hard_state.unwrap_or(self.stored);
            let id = write.id;
            let last = first.map(|_| self.last());
            self.writes.push_back(Write { id, last, own_vote });
        } else if has_changes || own_vote.is_some() {
            return Err("does not write its changes".into());
        }
        let stored = self.stored.commit;
        compare(
            "stored commit index",
            stored.max(self.durable_commit.0),
            stored,
        )
    }

    pub fn check(&self, raft: &Raft) -> Checked {
        compare("commit index", self.commit, raft.commit())?;
        compare("durable index", self.stable, raft.stable())?;
        compare("applied index", self.applied, raft.applied())?;
        compare("last index", self.last(), raft.last_index())?;
        compare("first index", self.evicted + 1, raft.first_index())?;
        compare("first retained", self.compacted + 1, raft.first_retained())?;
        compare("snapshot", self.snapshot.index, raft.snapshot_index())?;
        let size = |after, last| bytes(self.between(after, last));
        compare(
            "bytes in memory",
            size(self.evicted, self.last()),
            raft.log_bytes(),
        )?;
        compare(
            "evicted bytes",
            size(self.compacted, self.evicted),
            raft.evicted_bytes(),
        )?;

        let to = self.applied;
        let limit = self.last() % 8;
        let excess = (self.evicted..to).rfind(|after| size(*after, to) > limit);
        compare(
            "log within a size",
            excess.map_or(0, |after| after + 1),
            raft.log_within(to, limit),
        )
    }
}
