//! A queue of events in time order.

use crate::draw::{Domain, draw};

/// The order in which simultaneous events are popped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ties {
    /// Insertion order.
    Inserted,
    /// A random order derived from this seed, so that code cannot rely on any particular one.
    Drawn {
        /// The run's seed.
        seed: u64,
    },
}

/// Number of key bits that identify the slot, which limits pending events to 16 million.
const SLOT_BITS: u32 = 24;
/// Number of key bits that order simultaneous events, which limits a run to 10^12 events.
const ORDER_BITS: u32 = 64 - SLOT_BITS;

/// Events ordered by (time, tie-break). This is a 4-ary heap of 16-byte keys, so that a node's children share a cache
/// line. Events are stored in slots and moved only on push and pop, regardless of their size.
#[derive(Clone, Debug)]
pub struct EventHeap<E> {
    /// Time, tie-break and slot, from the most significant bit down.
    keys: Vec<u128>,
    slots: Vec<Option<E>>,
    free: Vec<u32>,
    pushed: u64,
    ties: Ties,
}

impl<E> EventHeap<E> {
    /// Creates an empty heap.
    pub fn new(ties: Ties) -> Self {
        EventHeap {
            keys: Vec::new(),
            slots: Vec::new(),
            free: Vec::new(),
            pushed: 0,
            ties,
        }
    }

    /// Reseeds the random order of simultaneous events pushed from now on.
    pub fn branch(&mut self, seed_offset: u32) {
        if let Ties::Drawn { seed } = &mut self.ties {
            *seed = draw(*seed, Domain::Branch, 0, u64::from(seed_offset));
        }
    }

    /// Returns the number of pending events.
    pub fn len(&self) -> usize {
        self.keys.len()
    }

    /// Returns whether no event is pending.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Returns the time of the next event.
    pub fn next_at(&self) -> Option<u64> {
        self.keys.first().map(|key| (key >> 64) as u64)
    }

    /// Adds an event due at `at`.
    ///
    /// # Panics
    /// Panics if 16 million events are already pending, which indicates a runaway simulation.
    #[inline]
    pub fn push(&mut self, at: u64, event: E) {
        let slot = match self.free.pop() {
            Some(slot) => {
                self.slots[slot as usize] = Some(event);
                slot
            }
            None => {
                assert!(self.slots.len() < 1 << SLOT_BITS, "too many pending events");
                self.slots.push(Some(event));
                self.slots.len() as u32 - 1
            }
        };
        let order = match self.ties {
            Ties::Inserted => self.pushed,
            Ties::Drawn { seed } => draw(seed, Domain::Order, 0, self.pushed) >> SLOT_BITS,
        };
        assert!(order < 1 << ORDER_BITS, "too many events in one run");
        self.pushed += 1;
        let key = (u128::from(at) << 64) | (u128::from(order) << SLOT_BITS) | u128::from(slot);
        self.keys.push(key);
        self.sift_up(self.keys.len() - 1, key);
    }

    /// Takes the next event and the time it is due.
    #[inline]
    pub fn pop(&mut self) -> Option<(u64, E)> {
        let last = self.keys.pop()?;
        let first = match self.keys.first().copied() {
            Some(first) => {
                self.sift_down(last);
                first
            }
            None => last,
        };
        let slot = first as u32 & ((1 << SLOT_BITS) - 1);
        let event = self.slots[slot as usize]
            .take()
            .expect("a key names a full slot");
        self.free.push(slot);
        Some(((first >> 64) as u64, event))
    }

    /// Takes the next event if it is due at `now` or before.
    #[inline]
    pub fn pop_due(&mut self, now: u64) -> Option<(u64, E)> {
        if self.next_at()? <= now {
            self.pop()
        } else {
            None
        }
    }

    /// Returns all pending events, in an arbitrary but deterministic order.
    pub fn iter(&self) -> impl Iterator<Item = &E> {
        self.slots.iter().flatten()
    }

    fn sift_up(&mut self, mut position: usize, key: u128) {
        while position > 0 {
            let parent = (position - 1) / 4;
            if self.keys[parent] <= key {
                break;
            }
            self.keys[position] = self.keys[parent];
            position = parent;
        }
        self.keys[position] = key;
    }

    /// Moves the hole at the root down to a leaf, then sifts `key` up from there, since it usually belongs near the
    /// leaves.
    fn sift_down(&mut self, key: u128) {
        let mut position = 0;
        loop {
            let child = position * 4 + 1;
            let Some(children) = self.keys.get(child..) else {
                break;
            };
            let (smallest, least_key) = match children {
                [a, b, c, d, ..] => {
                    let (left, left_key) = if b < a { (1, *b) } else { (0, *a) };
                    let (right, right_key) = if d < c { (3, *d) } else { (2, *c) };
                    if right_key < left_key {
                        (right, right_key)
                    } else {
                        (left, left_key)
                    }
                }
                [] => break,
                partial => {
                    let mut smallest = 0;
                    for other in 1..partial.len() {
                        if partial[other] < partial[smallest] {
                            smallest = other;
                        }
                    }
                    (smallest, partial[smallest])
                }
            };
            self.keys[position] = least_key;
            position = child + smallest;
        }
        self.sift_up(position, key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn simultaneous_events_pop_in_insertion_order() {
        let mut heap = EventHeap::new(Ties::Inserted);
        for n in 0..100 {
            heap.push(7, n);
        }
        let order: Vec<_> = std::iter::from_fn(|| heap.pop()).map(|(_, n)| n).collect();
        assert_eq!(order, (0..100).collect::<Vec<_>>());
    }

    #[test]
    fn random_tie_breaking_depends_only_on_the_seed() {
        let order = |seed| {
            let mut heap = EventHeap::new(Ties::Drawn { seed });
            for n in 0..100 {
                heap.push(7, n);
            }
            std::iter::from_fn(|| heap.pop())
                .map(|(_, n)| n)
                .collect::<Vec<i32>>()
        };
        assert_eq!(order(1), order(1));
        assert_ne!(order(1), order(2));
        assert_ne!(order(1), (0..100).collect::<Vec<_>>());
    }

    #[test]
    fn pop_due_leaves_future_events_queued() {
        let mut heap = EventHeap::new(Ties::Inserted);
        heap.push(5, "later");
        heap.push(3, "now");
        assert_eq!(heap.pop_due(4), Some((3, "now")));
        assert_eq!(heap.pop_due(4), None);
        assert_eq!(heap.next_at(), Some(5));
        assert_eq!(heap.iter().collect::<Vec<_>>(), [&"later"]);
        assert_eq!(heap.len(), 1);
    }

    proptest! {
        #[test]
        fn agrees_with_a_sorted_list(
            steps in prop::collection::vec(prop::option::weighted(0.6, 0..50u64), 1..400),
        ) {
            let mut heap = EventHeap::new(Ties::Inserted);
            let mut list: Vec<(u64, usize)> = Vec::new();
            for (n, step) in steps.into_iter().enumerate() {
                match step {
                    Some(at) => {
                        heap.push(at, n);
                        list.push((at, n));
                    }
                    None => {
                        list.sort_unstable();
                        let expected = (!list.is_empty()).then(|| list.remove(0));
                        prop_assert_eq!(heap.pop(), expected);
                    }
                }
                prop_assert_eq!(heap.len(), list.len());
            }
            let mut copy = heap.clone();
            list.sort_unstable();
            let rest: Vec<_> = std::iter::from_fn(|| heap.pop()).collect();
            prop_assert_eq!(&rest, &list);
            prop_assert_eq!(std::iter::from_fn(|| copy.pop()).collect::<Vec<_>>(), list);
            prop_assert!(heap.is_empty());
        }
    }
}
