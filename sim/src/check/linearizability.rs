//! A linearizability checker: Wing and Gong's search (1993) with Lowe's memoization of visited configurations (2017).
//!
//! A history is linearizable if every operation can be assigned an instant between its call and its return such that,
//! in the order of these instants, each operation returns what a sequential object would return. The property is local
//! (Herlihy and Wing 1990, theorem 1): a history over independent objects is linearizable exactly when each object's
//! subhistory is. Callers therefore split by key first, which keeps the exponential search small.

use std::{
    collections::{BTreeMap, HashSet},
    fmt::Debug,
    hash::{BuildHasherDefault, Hash, Hasher},
};

/// A sequential object.
pub trait Model {
    /// An operation's request.
    type Call: Debug;
    /// An operation's result.
    type Return: Debug;
    /// The object's state.
    type State: Clone + Eq + Hash + Debug;

    /// Returns the state before the first operation.
    fn initial(&self) -> Self::State;

    /// Returns the state after `call`, or `None` if the object in `state` could not have returned `returned`. If
    /// `returned` is `None`, the client got no response and any result is possible.
    fn step(
        &self,
        state: &Self::State,
        call: &Self::Call,
        returned: Option<&Self::Return>,
    ) -> Option<Self::State>;

    /// Returns the position that a response claims for its operation: no operation may be ordered after one of a higher
    /// rank. If responses carry no such position, all have the same rank.
    fn rank(&self, _returned: &Self::Return) -> u64 {
        0
    }

    /// Returns whether an operation with this result never changes the state. The search linearizes such reads as early
    /// as possible, and does not backtrack over them.
    fn is_read(&self, _call: &Self::Call, _returned: &Self::Return) -> bool {
        false
    }

    /// Returns whether two calls without responses have the same effect in every state. The search then tries only the
    /// earlier one, which fits wherever the later one does.
    fn are_interchangeable(&self, _a: &Self::Call, _b: &Self::Call) -> bool {
        false
    }
}

/// One operation of a history. Times may be in any unit that preserves their order.
#[derive(Clone, Debug)]
pub struct Operation<C, R> {
    /// The invocation time.
    pub called: u64,
    /// The completion time and the result. `None` if the client got no response: the operation may take effect at any
    /// time after the call, or never.
    pub returned: Option<(u64, R)>,
    /// The request.
    pub call: C,
}

/// The result of the search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// A linearization exists.
    Linearizable,
    /// No linearization exists.
    Violation {
        /// The longest valid order found, as indexes into the history.
        longest: Vec<usize>,
        /// An operation that had to come next but could not: the search failed at its return.
        stuck: usize,
    },
    /// The search reached its step limit.
    Undecided,
}

/// Searches for a linearization, using at most `max_steps` steps of the model.
pub fn check<M: Model>(
    model: &M,
    history: &[Operation<M::Call, M::Return>],
    max_steps: u64,
) -> Verdict {
    Search::new(model, history).run(max_steps)
}

/// Calls and returns in time order, as a linked list from which operations are removed and restored.
struct Search<'a, M: Model> {
    model: &'a M,
    history: &'a [Operation<M::Call, M::Return>],
    events: Vec<Event>,
    next: Vec<usize>,
    previous: Vec<usize>,
    /// For each operation, the indexes of its call and return events.
    positions: Vec<(usize, usize)>,
    /// For each rank, the number of completed operations not yet linearized.
    ranks: BTreeMap<u64, usize>,
}

#[derive(Clone, Copy)]
struct Event {
    operation: usize,
    is_call: bool,
}

const HEAD: usize = 0;

/// The class of operations being tried. Reads come first, since delaying a read never helps. Operations without a
/// response come last: they fit almost anywhere and are rarely needed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    Reads,
    Completed,
    Indeterminate,
}

impl Pass {
    fn next(self) -> Option<Pass> {
        match self {
            Pass::Reads => Some(Pass::Completed),
            Pass::Completed => Some(Pass::Indeterminate),
            Pass::Indeterminate => None,
        }
    }
}

impl<'a, M: Model> Search<'a, M> {
    fn new(model: &'a M, history: &'a [Operation<M::Call, M::Return>]) -> Self {
        let mut order: Vec<(u64, bool, usize)> = Vec::with_capacity(history.len() * 2);
        for (i, operation) in history.iter().enumerate() {
            let end = operation.returned.as_ref().map_or(u64::MAX, |(at, _)| *at);
            assert!(
                end >= operation.called,
                "an operation must not return before its call"
            );
            order.push((operation.called, false, i));
            order.push((end, true, i));
        }
        // At equal times, calls sort before returns, so such operations overlap.
        order.sort_unstable();
        let count = order.len() + 1;
        let mut events = vec![Event {
            operation: usize::MAX,
            is_call: false,
        }];
        let mut positions = vec![(0, 0); history.len()];
        for (at, (_, is_return, operation)) in order.into_iter().enumerate() {
            events.push(Event {
                operation,
                is_call: !is_return,
            });
            let position = &mut positions[operation];
            if is_return {
                position.1 = at + 1;
            } else {
                position.0 = at + 1;
            }
        }
        let mut ranks = BTreeMap::new();
        for (_, returned) in history.iter().filter_map(|o| o.returned.as_ref()) {
            *ranks.entry(model.rank(returned)).or_default() += 1;
        }
        Search {
            ranks,
            model,
            history,
            events,
            next: (0..count).map(|i| (i + 1) % count).collect(),
            previous: (0..count).map(|i| (i + count - 1) % count).collect(),
            positions,
        }
    }

    fn run(mut self, max_steps: u64) -> Verdict {
        let must_return = self.history.iter().filter(|o| o.returned.is_some()).count();
        let mut returned = 0;
        let mut steps = 0;
        let mut state = self.model.initial();
        let mut linearized = OperationSet::default();
        // Configurations already explored without success. Those on the stack cannot recur deeper in the search.
        let mut failed: HashSet<(OperationSet, M::State), BuildHasherDefault<WordHasher>> =
            HashSet::default();
        let mut stack: Vec<(usize, M::State)> = Vec::new();
        let (mut longest, mut stuck): (Vec<usize>, _) = (Vec::new(), None);
        // Length of the prefix that `longest` shares with the stack. Copying all of it each time would be too slow.
        let mut common = 0;
        let mut pass = Pass::Reads;
        let mut at = self.next[HEAD];
        while returned < must_return {
            let event = self.events[at];
            if at != HEAD && event.is_call {
                if !self.is_candidate(at, pass) {
                    at = self.next[at];
                    continue;
                }
                steps += 1;
                if steps > max_steps {
                    return Verdict::Undecided;
                }
                let operation = &self.history[event.operation];
                let result = operation.returned.as_ref().map(|(_, r)| r);
                let after = self.model.step(&state, &operation.call, result);
                let after = after.filter(|after| {
                    pass != Pass::Indeterminate || !self.is_detour(&stack, &state, after)
                });
                if let Some(after) = after {
                    linearized.toggle(event.operation);
                    if !failed.contains(&(linearized, after.clone())) {
                        stack.push((event.operation, std::mem::replace(&mut state, after)));
                        self.lift(event.operation);
                        returned += usize::from(operation.returned.is_some());
                        at = self.next[HEAD];
                        pass = Pass::Reads;
                        continue;
                    }
                    linearized.toggle(event.operation);
                }
                at = self.next[at];
                continue;
            }
            if let Some(next) = pass.next() {
                pass = next;
                at = self.next[HEAD];
                continue;
            }
            // Reached the end, or the return of an operation that is not linearized yet: backtrack.
            if stuck.is_none() || stack.len() > longest.len() {
                longest.truncate(common);
                longest.extend(stack[common..].iter().map(|(operation, _)| *operation));
                common = stack.len();
                stuck = Some(event.operation);
            }
            // Reads are not choice points, so backtrack past them.
            let operation = loop {
                let Some((operation, before)) = stack.pop() else {
                    let stuck = stuck.expect("set above");
                    return Verdict::Violation { longest, stuck };
                };
                let is_choice = !self.is_read(operation);
                let after = std::mem::replace(&mut state, before);
                if is_choice {
                    failed.insert((linearized, after));
                }
                linearized.toggle(operation);
                returned -= usize::from(self.history[operation].returned.is_some());
                self.put_back(operation);
                if is_choice {
                    break operation;
                }
            };
            common = common.min(stack.len());
            at = self.next[self.positions[operation].0];
            pass = match self.history[operation].returned {
                Some(_) => Pass::Completed,
                None => Pass::Indeterminate,
            };
        }
        Verdict::Linearizable
    }

    fn is_read(&self, operation: usize) -> bool {
        let Operation { returned, call, .. } = &self.history[operation];
        returned
            .as_ref()
            .is_some_and(|(_, returned)| self.model.is_read(call, returned))
    }

    /// Returns whether the operation called at `position` may be tried in this pass.
    fn is_candidate(&self, position: usize, pass: Pass) -> bool {
        match &self.history[self.events[position].operation].returned {
            Some((_, returned)) => {
                let lowest = self.ranks.first_key_value().map(|(rank, _)| *rank);
                let is_due = match pass {
                    Pass::Reads => self.is_read(self.events[position].operation),
                    Pass::Completed => true,
                    Pass::Indeterminate => false,
                };
                is_due && lowest == Some(self.model.rank(returned))
            }
            None => pass == Pass::Indeterminate && !self.has_earlier_duplicate(position),
        }
    }

    /// Returns whether a sequence of operations without responses leads back to a state that occurred before or within
    /// that sequence. The operations in between are then redundant.
    fn is_detour(&self, stack: &[(usize, M::State)], state: &M::State, after: &M::State) -> bool {
        let unheard = stack
            .iter()
            .rev()
            .take_while(|(operation, _)| self.history[*operation].returned.is_none());
        after == state || unheard.into_iter().any(|(_, before)| before == after)
    }

    /// Returns whether an interchangeable operation without a response precedes the one called at `position`.
    fn has_earlier_duplicate(&self, position: usize) -> bool {
        let call = &self.history[self.events[position].operation].call;
        let mut at = self.next[HEAD];
        while at != position {
            let event = self.events[at];
            let earlier = &self.history[event.operation];
            if event.is_call
                && earlier.returned.is_none()
                && self.model.are_interchangeable(&earlier.call, call)
            {
                return true;
            }
            at = self.next[at];
        }
        false
    }

    fn lift(&mut self, operation: usize) {
        if let Some((_, returned)) = &self.history[operation].returned {
            let rank = self.model.rank(returned);
            let left = self.ranks.get_mut(&rank).expect("the rank was counted");
            *left -= 1;
            if *left == 0 {
                self.ranks.remove(&rank);
            }
        }
        for position in [self.positions[operation].0, self.positions[operation].1] {
            let before = self.previous[position];
            let after = self.next[position];
            self.next[before] = after;
            self.previous[after] = before;
        }
    }

    fn put_back(&mut self, operation: usize) {
        if let Some((_, returned)) = &self.history[operation].returned {
            *self.ranks.entry(self.model.rank(returned)).or_default() += 1;
        }
        for position in [self.positions[operation].1, self.positions[operation].0] {
            let before = self.previous[position];
            let after = self.next[position];
            self.next[before] = position;
            self.previous[after] = position;
        }
    }
}

/// A set of operations, stored as the XOR of a random 128-bit number for each. Two sets that occur in a search practically never collide.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct OperationSet(u128);

impl OperationSet {
    /// Adds an operation to the set, or removes it.
    fn toggle(&mut self, i: usize) {
        let low = scatter(i as u64);
        let high = scatter(!(i as u64));
        self.0 ^= u128::from(high) << 64 | u128::from(low);
    }
}

impl Hash for OperationSet {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.0 as u64);
    }
}

fn scatter(i: u64) -> u64 {
    let x = i.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ (x >> 31)
}

/// A fast unkeyed hasher. The set is only used for membership tests.
#[derive(Default)]
struct WordHasher(u64);

impl Hasher for WordHasher {
    fn finish(&self) -> u64 {
        scatter(self.0)
    }

    fn write(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            self.write_u64(u64::from_le_bytes(word));
        }
    }

    fn write_u64(&mut self, word: u64) {
        self.0 = (self.0.rotate_left(5) ^ word).wrapping_mul(0x517c_c1b7_2722_0a95);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Register;

    #[derive(Debug)]
    enum Call {
        Read,
        Write(u64),
    }

    impl Model for Register {
        type Call = Call;
        type Return = u64;
        type State = u64;

        fn initial(&self) -> u64 {
            0
        }

        fn step(&self, state: &u64, call: &Call, returned: Option<&u64>) -> Option<u64> {
            match call {
                Call::Read => returned.is_none_or(|r| r == state).then_some(*state),
                Call::Write(value) => Some(*value),
            }
        }
    }

    fn operation(called: u64, returned: Option<(u64, u64)>, call: Call) -> Operation<Call, u64> {
        Operation {
            called,
            returned,
            call,
        }
    }

    fn is_linearizable(history: &[Operation<Call, u64>]) -> bool {
        check(&Register, history, u64::MAX) == Verdict::Linearizable
    }

    #[test]
    fn empty_and_sequential_histories() {
        assert!(is_linearizable(&[]));
        assert!(is_linearizable(&[
            operation(0, Some((1, 0)), Call::Write(5)),
            operation(2, Some((3, 5)), Call::Read),
        ]));
    }

    #[test]
    fn a_stale_read_is_found() {
        let history = [
            operation(0, Some((1, 0)), Call::Write(5)),
            operation(2, Some((3, 0)), Call::Read),
        ];
        let verdict = check(&Register, &history, u64::MAX);
        assert_eq!(
            verdict,
            Verdict::Violation {
                longest: vec![0],
                stuck: 1
            }
        );
    }

    #[test]
    fn write_without_a_response_may_take_effect_late_or_never() {
        let late = [
            operation(0, None, Call::Write(5)),
            operation(1, Some((2, 0)), Call::Read),
            operation(3, Some((4, 5)), Call::Read),
        ];
        assert!(is_linearizable(&late));
        let back_and_forth = [
            operation(0, None, Call::Write(5)),
            operation(1, Some((2, 5)), Call::Read),
            operation(3, Some((4, 0)), Call::Read),
        ];
        assert!(!is_linearizable(&back_and_forth));
    }

    #[test]
    fn the_search_can_be_bounded() {
        let history: Vec<_> = (0..20)
            .map(|i| operation(0, Some((100, 0)), Call::Write(i)))
            .collect();
        assert_eq!(check(&Register, &history, 3), Verdict::Undecided);
    }
}
