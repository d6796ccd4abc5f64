//! The writes that a node holds and does not know to be committed.

use holdfast_tables::merge::Entry;
use std::collections::{BTreeMap, BTreeSet};

/// An entry in a node's journal.
#[derive(Clone, Debug)]
pub struct Pending {
    /// The write.
    pub entry: Entry,
    /// Its number in the order of arrival at this node.
    pub position: u64,
    /// The first sequence number from which this node has held all of the actor's writes up to this one.
    run_start: u64,
}

impl Pending {
    /// Returns whether tables that reflect the actor's writes up to `merged` lack this write, but lack none of its predecessors that
    /// the journal lacks too.
    pub fn follows(&self, merged: u64) -> bool {
        self.entry.sequence > merged && self.run_start <= merged + 1
    }

    /// Creates an entry outside a journal. `previous` is the actor's preceding write, if the node holds it.
    pub fn new(entry: Entry, position: u64, previous: Option<&Pending>) -> Pending {
        Pending {
            run_start: previous.map_or(entry.sequence, |previous| previous.run_start),
            entry,
            position,
        }
    }
}

/// Invariant: each write of an actor up to [`last_sequence`](Queue::last_sequence) is either in the queue or committed.
#[derive(Default)]
pub(crate) struct Queue {
    entries: BTreeMap<u64, Pending>,
    /// Positions by actor and sequence number.
    by_actor: BTreeMap<(u64, u64), u64>,
    by_key: BTreeMap<String, BTreeSet<u64>>,
    /// The last committed write of each actor.
    committed: BTreeMap<u64, u64>,
    last_position: u64,
    bytes: usize,
}

impl Queue {
    /// Adds an entry, unless it is held already. All earlier writes of its actor must be held or committed.
    pub fn push(&mut self, entry: Entry) {
        if entry.sequence <= self.last_sequence(entry.actor) {
            return;
        }

        let previous = self.by_actor.get(&(entry.actor, entry.sequence - 1));
        let run_start =
            previous.map_or(entry.sequence, |position| self.entries[position].run_start);
        self.last_position += 1;
        let position = self.last_position;
        self.bytes += entry.bytes();
        self.by_actor
            .insert((entry.actor, entry.sequence), position);
        self.by_key
            .entry(entry.key.clone())
            .or_default()
            .insert(position);
        self.entries.insert(
            position,
            Pending {
                entry,
                position,
                run_start,
            },
        );
    }

    /// Drops an actor's writes up to `sequence`, which are committed.
    pub fn commit(&mut self, actor: u64, sequence: u64) {
        let known = self.committed.entry(actor).or_default();
        *known = sequence.max(*known);

        for (_, position) in self
            .by_actor
            .extract_if((actor, 0)..=(actor, sequence), |_, _| true)
        {
            let Pending { entry, .. } = self.entries.remove(&position).expect("the indexes agree");
            self.bytes -= entry.bytes();
            let positions = self.by_key.get_mut(&entry.key).expect("the indexes agree");
            positions.remove(&position);
            if positions.is_empty() {
                self.by_key.remove(&entry.key);
            }
        }
    }

    /// Returns the sequence number of the actor's last write that is in the queue or known to be committed.
    pub fn last_sequence(&self, actor: u64) -> u64 {
        self.last_sequence_up_to(actor, u64::MAX)
    }

    /// Like [`last_sequence`](Queue::last_sequence), without the entries after `position`.
    pub fn last_sequence_up_to(&self, actor: u64, position: u64) -> u64 {
        let last = self
            .of_actor(actor, 0)
            .rfind(|pending| pending.position <= position);
        let committed = self.committed.get(&actor).copied();
        last.map(|pending| pending.entry.sequence)
            .or(committed)
            .unwrap_or(0)
    }

    /// Returns the actors that have entries.
    pub fn actors(&self) -> impl Iterator<Item = u64> {
        let first_from = |actor: u64| Some(self.by_actor.range((actor, 0)..).next()?.0.0);
        std::iter::successors(first_from(0), move |actor| {
            first_from(actor.checked_add(1)?)
        })
    }

    pub fn of_actor(&self, actor: u64, after: u64) -> impl DoubleEndedIterator<Item = &Pending> {
        let positions = self
            .by_actor
            .range((actor, after.saturating_add(1))..=(actor, u64::MAX));
        positions.map(|(_, position)| &self.entries[position])
    }

    pub fn of_key(&self, key: &str, after: u64) -> impl DoubleEndedIterator<Item = &Pending> {
        let positions = self
            .by_key
            .get(key)
            .into_iter()
            .flat_map(move |all| all.range(after + 1..));
        positions.map(|position| &self.entries[position])
    }

    pub fn after(&self, position: u64) -> impl Iterator<Item = &Pending> {
        self.entries
            .range(position + 1..)
            .map(|(_, pending)| pending)
    }

    pub fn last_position(&self) -> u64 {
        self.last_position
    }

    /// Returns the position up to which all entries are committed.
    pub fn committed_position(&self) -> u64 {
        self.entries
            .keys()
            .next()
            .map_or(self.last_position, |first| first - 1)
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn queue(writes: &[(u64, u64)]) -> Queue {
        let mut queue = Queue::default();
        for &(actor, sequence) in writes {
            let key = "key".to_owned();
            let payload = Bytes::new();
            queue.push(Entry::new(actor, sequence, key, payload));
        }
        queue
    }

    #[test]
    fn duplicates_are_ignored_and_commits_advance_in_order_of_arrival() {
        let mut queue = queue(&[(7, 1), (u64::MAX, 1), (7, 1), (7, 2)]);
        assert_eq!(Vec::from_iter(queue.actors()), [7, u64::MAX]);
        assert_eq!(
            (
                queue.len(),
                queue.last_sequence(7),
                queue.last_sequence_up_to(7, 2)
            ),
            (3, 2, 1)
        );

        queue.commit(7, 5);
        assert_eq!((queue.committed_position(), queue.last_sequence(7)), (1, 5));
        queue.commit(u64::MAX, 1);
        assert_eq!((queue.committed_position(), queue.bytes()), (3, 0));
        assert_eq!(queue.of_key("key", 0).count(), 0);
    }

    #[test]
    fn writes_after_a_gap_are_visible_only_once_the_tables_fill_it() {
        let queue = queue(&[(7, 2), (7, 5), (7, 6)]);
        let visible = |merged| {
            let following = queue.after(0).filter(|pending| pending.follows(merged));
            Vec::from_iter(following.map(|pending| pending.entry.sequence))
        };

        assert_eq!(visible(0), [0; 0]);
        assert_eq!(visible(1), [2]);
        assert_eq!(visible(3), [0; 0]);
        assert_eq!(visible(4), [5, 6]);
        assert_eq!(visible(5), [6]);
    }
}
