//! Client histories of the key-value store, from either lane or from real processes.
//!
//! A history undergoes three checks. *Witness*: every response carries a revision, and the committed log gives the
//! state at each revision, so the log order is verified as the linearization, in O(n log n). *Linearizability*: the
//! general search, key by key, which does not use the log. *Watches*: the events that watchers received are compared
//! with the log.

use holdfast_sim::check::{
    Violation,
    linearizability::{self, Model, Verdict},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap};

/// A workload key, identified by number.
pub type Key = u32;
/// A value. Every write in a history uses a unique one.
pub type Value = u64;
/// A revision of the store.
pub type Revision = u64;

/// Maximum number of search steps per key. A correct history needs a few per operation.
const MAX_STEPS: u64 = 500_000;

/// A client request.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Call {
    /// Write a value.
    Put {
        /// The key.
        key: Key,
        /// The value.
        value: Value,
    },
    /// Write values to several consecutive keys, in one revision.
    PutMany {
        /// The first key.
        from: Key,
        /// One value per key.
        values: Vec<Value>,
    },
    /// Delete a key.
    Delete {
        /// The key.
        key: Key,
    },
    /// Write a value if the key was last modified at revision `expected` (0: if the key does not exist).
    CompareAndSet {
        /// The key.
        key: Key,
        /// The expected modification revision.
        expected: Revision,
        /// The new value.
        value: Value,
    },
    /// Read one key.
    Get {
        /// The key.
        key: Key,
    },
    /// Read all keys in `from..to`.
    Range {
        /// The first key, inclusive.
        from: Key,
        /// The end key, exclusive.
        to: Key,
    },
}

impl Call {
    /// Returns the range of keys that the call puts.
    fn written(&self) -> std::ops::Range<Key> {
        match self {
            Call::Put { key, .. } => *key..*key + 1,
            Call::PutMany { from, values } => *from..*from + values.len() as Key,
            _ => 0..0,
        }
    }

    /// Returns the keys that the call puts, each with its value.
    pub fn puts(&self) -> impl Iterator<Item = (Key, Value)> {
        let values = match self {
            Call::Put { value, .. } => std::slice::from_ref(value),
            Call::PutMany { values, .. } => values,
            _ => &[],
        };
        self.written().zip(values.iter().copied())
    }
}

/// A response to a client.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Response {
    /// The store revision at which the operation took effect.
    pub revision: Revision,
    /// The call-specific result.
    pub body: Body,
}

/// A key's value and the revision that wrote it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Found {
    /// The key.
    pub key: Key,
    /// The value.
    pub value: Value,
    /// The revision that wrote it.
    pub modified: Revision,
}

/// The call-specific part of a response.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Body {
    /// The value was written.
    Put,
    /// Whether the key existed and was deleted.
    Deleted(bool),
    /// Whether the comparison succeeded.
    CompareAndSet(bool),
    /// The entries read, in key order.
    Read(Vec<Found>),
}

/// One operation of a history. Times are in nanoseconds on a clock shared by all clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// The client.
    pub client: u32,
    /// The invocation time.
    pub called: u64,
    /// The request.
    pub call: Call,
    /// The completion time and the response, or `None` if the outcome is indeterminate. Operations that definitely
    /// failed are omitted from the history.
    pub returned: Option<(u64, Response)>,
}

/// A change in the committed log: its revision and the key's new value (`None` if deleted).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Change {
    /// The revision.
    pub revision: Revision,
    /// The key.
    pub key: Key,
    /// The new value.
    pub value: Option<Value>,
}

/// Verifies that the log order is a linearization of `history`. `changes` lists all changes in revision order.
pub fn witness(history: &[Operation], changes: &[Change]) -> Result<(), Violation> {
    exactly_once(changes)?;
    let log = Log::new(changes);
    for operation in history {
        let Some((at, response)) = &operation.returned else {
            continue;
        };
        if let Err(reason) = log.explains(&operation.call, response) {
            return Err(Violation::new("witness", format!("{operation}: {reason}")).when(*at));
        }
    }
    real_time(history)
}

/// Checks that no write was applied twice. Written values are unique, so none may appear twice in the log.
fn exactly_once(changes: &[Change]) -> Result<(), Violation> {
    let mut written: Vec<(Value, Revision)> = changes
        .iter()
        .filter_map(|change| Some((change.value?, change.revision)))
        .collect();
    written.sort_unstable();
    match written.windows(2).find(|pair| pair[0].0 == pair[1].0) {
        None => Ok(()),
        Some(pair) => Err(Violation::new(
            "exactly-once",
            format!(
                "the value {} was written at revision {} and again at revision {}",
                pair[0].0, pair[0].1, pair[1].1
            ),
        )),
    }
}

/// Checks real-time order: an operation invoked after another completed must not be ordered before it.
fn real_time(history: &[Operation]) -> Result<(), Violation> {
    let mut returns: Vec<(u64, usize)> = Vec::new();
    let mut calls: Vec<(u64, usize)> = Vec::new();
    for (i, operation) in history.iter().enumerate() {
        if let Some((at, _)) = &operation.returned {
            returns.push((*at, i));
            calls.push((operation.called, i));
        }
    }
    returns.sort_unstable();
    calls.sort_unstable();
    let revision = |i: usize| history[i].returned.as_ref().map_or(0, |(_, a)| a.revision);
    let mut latest: Option<usize> = None;
    let mut returned = returns.into_iter().peekable();
    for (called, i) in calls {
        while let Some((_, j)) = returned.next_if(|(at, _)| *at < called) {
            if latest.is_none_or(|l| revision(j) > revision(l)) {
                latest = Some(j);
            }
        }
        let Some(before) = latest else { continue };
        let writes = changed(&history[i]);
        if revision(i) < revision(before) || (writes && revision(i) == revision(before)) {
            let message = format!(
                "the later operation saw an earlier state:\n{}\n{}",
                history[before], history[i]
            );
            let at = history[i].returned.as_ref().map_or(called, |(at, _)| *at);
            return Err(Violation::new("real-time-order", message).when(at));
        }
    }
    Ok(())
}

fn changed(operation: &Operation) -> bool {
    matches!(
        operation
            .returned
            .as_ref()
            .map(|(_, response)| &response.body),
        Some(Body::Put | Body::Deleted(true) | Body::CompareAndSet(true))
    )
}

/// The committed changes, by key.
struct Log<'a> {
    by_key: BTreeMap<Key, Vec<Change>>,
    /// All changes, in revision order.
    changes: &'a [Change],
    last: Revision,
}

impl<'a> Log<'a> {
    fn new(changes: &'a [Change]) -> Self {
        let mut by_key: BTreeMap<Key, Vec<Change>> = BTreeMap::new();
        for change in changes {
            by_key.entry(change.key).or_default().push(*change);
        }
        Log {
            by_key,
            changes,
            last: changes.last().map_or(1, |c| c.revision),
        }
    }

    fn at(&self, key: Key, revision: Revision) -> Option<Found> {
        let changes = self.by_key.get(&key)?;
        let after = changes.partition_point(|c| c.revision <= revision);
        let change = changes[..after].last()?;
        change.value.map(|value| Found {
            key,
            value,
            modified: change.revision,
        })
    }

    fn expect_change(
        &self,
        revision: Revision,
        key: Key,
        value: Option<Value>,
    ) -> Result<(), String> {
        let change = Change {
            revision,
            key,
            value,
        };
        self.expect_changes(revision, &[change])
    }

    /// Checks that a revision consists of exactly the `expected` changes.
    fn expect_changes(&self, revision: Revision, expected: &[Change]) -> Result<(), String> {
        let from = self.changes.partition_point(|c| c.revision < revision);
        let to = self.changes.partition_point(|c| c.revision <= revision);
        match &self.changes[from..to] {
            found if found == expected => Ok(()),
            found => Err(format!("the log has {found:?} at that revision")),
        }
    }

    fn explains(&self, call: &Call, response: &Response) -> Result<(), String> {
        if response.revision > self.last {
            return Err(format!("the log ends at revision {}", self.last));
        }
        let before = response.revision.saturating_sub(1);
        match (call, &response.body) {
            (Call::Put { key, value }, Body::Put) => {
                self.expect_change(response.revision, *key, Some(*value))
            }
            (Call::PutMany { .. }, Body::Put) => {
                let change = |(key, value)| Change {
                    revision: response.revision,
                    key,
                    value: Some(value),
                };
                let expected: Vec<Change> = call.puts().map(change).collect();
                self.expect_changes(response.revision, &expected)
            }
            (Call::Delete { key }, Body::Deleted(true)) => {
                self.expect_change(response.revision, *key, None)
            }
            (Call::Delete { key }, Body::Deleted(false)) => {
                match self.at(*key, response.revision) {
                    None => Ok(()),
                    Some(found) => Err(format!("the log has {found:?}")),
                }
            }
            (
                Call::CompareAndSet {
                    key,
                    expected,
                    value,
                },
                Body::CompareAndSet(true),
            ) => {
                self.expect_change(response.revision, *key, Some(*value))?;
                let found = self.at(*key, before).map_or(0, |f| f.modified);
                if found == *expected {
                    Ok(())
                } else {
                    Err(format!("the key was last modified at revision {found}"))
                }
            }
            (Call::CompareAndSet { key, expected, .. }, Body::CompareAndSet(false)) => {
                let found = self.at(*key, response.revision).map_or(0, |f| f.modified);
                if found == *expected {
                    Err("the comparison should have succeeded".into())
                } else {
                    Ok(())
                }
            }
            (Call::Get { key }, Body::Read(found)) => {
                self.expect_read(*key, *key + 1, response.revision, found)
            }
            (Call::Range { from, to }, Body::Read(found)) => {
                self.expect_read(*from, *to, response.revision, found)
            }
            _ => Err("the response does not match the request type".into()),
        }
    }

    fn expect_read(
        &self,
        from: Key,
        to: Key,
        revision: Revision,
        found: &[Found],
    ) -> Result<(), String> {
        let expected: Vec<Found> = self
            .by_key
            .range(from..to)
            .filter_map(|(key, _)| self.at(*key, revision))
            .collect();
        if expected == found {
            Ok(())
        } else {
            Err(format!("the log has {expected:?}"))
        }
    }
}

/// Searches for a linearization key by key, without the log. A range read counts as a read of each of its keys.
pub fn linearizable(history: &[Operation]) -> Result<(), Violation> {
    let mut by_key: BTreeMap<Key, Vec<linearizability::Operation<KeyCall, KeyReturn>>> =
        BTreeMap::new();
    let keys: Vec<Key> = keys_of(history);
    let seen = first_seen(history);
    for operation in history {
        match &operation.call {
            Call::Range { from, to } => {
                for key in keys.iter().filter(|key| (*from..*to).contains(*key)) {
                    push(&mut by_key, *key, KeyCall::Get, operation);
                }
            }
            Call::Get { key } => push(&mut by_key, *key, KeyCall::Get, operation),
            Call::Put { .. } | Call::PutMany { .. } => {
                for (key, value) in operation.call.puts() {
                    let call = KeyCall::Put(value);
                    let seen = seen.get(&value);
                    push_write(&mut by_key, key, call, operation, seen);
                }
            }
            Call::Delete { key } => push(&mut by_key, *key, KeyCall::Delete, operation),
            Call::CompareAndSet {
                key,
                expected,
                value,
            } => {
                let call = KeyCall::Cas(*expected, *value);
                push_write(&mut by_key, *key, call, operation, seen.get(value));
            }
        }
    }
    for (key, operations) in &by_key {
        match linearizability::check(&OneKey, operations, MAX_STEPS) {
            Verdict::Linearizable => {}
            Verdict::Violation { longest, stuck } => {
                let stuck = &operations[stuck];
                let at = stuck.returned.as_ref().map_or(stuck.called, |(at, _)| *at);
                let message = format!(
                    "key {key}: of {} operations at most {} can be linearized; {stuck:?} cannot come next",
                    operations.len(),
                    longest.len(),
                );
                return Err(Violation::new("linearizability", message).when(at));
            }
            Verdict::Undecided => {
                return Err(Violation::new(
                    "linearizability",
                    format!(
                        "key {key}: search over {} operations undecided after {MAX_STEPS} steps",
                        operations.len()
                    ),
                ));
            }
        }
    }
    Ok(())
}

/// Returns, for each value, the earliest completion time of a read that observed it, and the revision read.
fn first_seen(history: &[Operation]) -> HashMap<Value, (u64, Revision)> {
    let mut seen: HashMap<Value, (u64, Revision)> = HashMap::new();
    for operation in history {
        if let Some((at, response)) = &operation.returned
            && let Body::Read(found) = &response.body
        {
            for f in found {
                let first = seen.entry(f.value).or_insert((*at, f.modified));
                if *at < first.0 {
                    *first = (*at, f.modified);
                }
            }
        }
    }
    seen
}

/// Adds a write. If it got no response but a read observed its value, it took effect before that read returned.
fn push_write(
    by_key: &mut BTreeMap<Key, Vec<linearizability::Operation<KeyCall, KeyReturn>>>,
    key: Key,
    call: KeyCall,
    operation: &Operation,
    seen: Option<&(u64, Revision)>,
) {
    match (&operation.returned, seen) {
        (None, Some((at, revision))) if *at >= operation.called => {
            let operations = by_key.entry(key).or_default();
            operations.push(linearizability::Operation {
                called: operation.called,
                returned: Some((
                    *at,
                    KeyReturn {
                        revision: *revision,
                        outcome: KeyOutcome::Written,
                    },
                )),
                call,
            });
        }
        _ => push(by_key, key, call, operation),
    }
}

fn keys_of(history: &[Operation]) -> Vec<Key> {
    let mut keys: Vec<Key> = history
        .iter()
        .flat_map(|operation| match &operation.call {
            Call::Delete { key } | Call::CompareAndSet { key, .. } | Call::Get { key } => {
                *key..*key + 1
            }
            Call::Put { .. } | Call::PutMany { .. } | Call::Range { .. } => {
                operation.call.written()
            }
        })
        .collect();
    keys.sort_unstable();
    keys.dedup();
    keys
}

fn push(
    by_key: &mut BTreeMap<Key, Vec<linearizability::Operation<KeyCall, KeyReturn>>>,
    key: Key,
    call: KeyCall,
    operation: &Operation,
) {
    let returned = operation.returned.as_ref().map(|(at, response)| {
        let outcome = match &response.body {
            Body::Put => KeyOutcome::Written,
            Body::Deleted(found) => KeyOutcome::Deleted(*found),
            Body::CompareAndSet(true) => KeyOutcome::Written,
            Body::CompareAndSet(false) => KeyOutcome::Rejected,
            Body::Read(found) => KeyOutcome::Read(
                found
                    .iter()
                    .find(|f| f.key == key)
                    .map(|f| (f.value, f.modified)),
            ),
        };
        let revision = response.revision;
        (*at, KeyReturn { revision, outcome })
    });
    // A read without a response carries no information.
    if returned.is_none() && matches!(call, KeyCall::Get) {
        return;
    }
    by_key
        .entry(key)
        .or_default()
        .push(linearizability::Operation {
            called: operation.called,
            returned,
            call,
        });
}

/// One key as a sequential object.
struct OneKey;

#[derive(Clone, Debug)]
enum KeyCall {
    Get,
    Put(Value),
    Delete,
    Cas(Revision, Value),
}

#[derive(Clone, Debug)]
struct KeyReturn {
    /// The store revision. It is visible to clients, and never decreases from one operation to the next.
    revision: Revision,
    outcome: KeyOutcome,
}

#[derive(Clone, Debug)]
enum KeyOutcome {
    Read(Option<(Value, Revision)>),
    Written,
    Rejected,
    Deleted(bool),
}

/// Placeholder for the value of a write that was neither acknowledged nor read; the actual value is irrelevant.
const NEVER_SEEN: Value = 0;

/// The value and the revision that wrote it. The revision is not yet known for a write without a response.
type Stored = Option<(Value, Option<Revision>)>;

/// A key's value, and the revision of the last operation that got a response.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct KeyState {
    stored: Stored,
    revision: Revision,
}

impl Model for OneKey {
    type Call = KeyCall;
    type Return = KeyReturn;
    type State = KeyState;

    fn initial(&self) -> KeyState {
        KeyState {
            stored: None,
            revision: 0,
        }
    }

    fn step(
        &self,
        state: &KeyState,
        call: &KeyCall,
        returned: Option<&KeyReturn>,
    ) -> Option<KeyState> {
        let revision = returned.map_or(state.revision, |returned| returned.revision);
        if revision < state.revision {
            return None;
        }
        let outcome = returned.map(|returned| &returned.outcome);
        let is_newer = revision > state.revision;
        let stored = step_stored(&state.stored, call, outcome, revision, is_newer)?;
        Some(KeyState { stored, revision })
    }

    fn rank(&self, returned: &KeyReturn) -> u64 {
        returned.revision
    }

    fn are_interchangeable(&self, a: &KeyCall, b: &KeyCall) -> bool {
        match (a, b) {
            (KeyCall::Put(_), KeyCall::Put(_)) | (KeyCall::Delete, KeyCall::Delete) => true,
            (KeyCall::Cas(a, _), KeyCall::Cas(b, _)) => a == b,
            _ => false,
        }
    }
}

/// Returns the key's value after an operation at `revision`, which is at least that of the previous operation.
fn step_stored(
    state: &Stored,
    call: &KeyCall,
    returned: Option<&KeyOutcome>,
    revision: Revision,
    is_newer: bool,
) -> Option<Stored> {
    // An unknown revision may or may not match the expected one.
    let may_match = |expected: Revision| match state {
        None => expected == 0,
        Some((_, None)) => expected != 0,
        Some((_, Some(revision))) => *revision == expected,
    };
    let may_differ = |expected: Revision| match state {
        Some((_, None)) => true,
        _ => !may_match(expected),
    };
    match (call, returned) {
        (KeyCall::Get, Some(KeyOutcome::Read(None))) => state.is_none().then_some(None),
        (KeyCall::Get, Some(KeyOutcome::Read(Some((value, modified))))) => {
            let (stored, known) = (*state)?;
            let fits = stored == *value
                && known.is_none_or(|known| known == *modified)
                && *modified <= revision;
            fits.then_some(Some((*value, Some(*modified))))
        }
        (KeyCall::Put(value), Some(KeyOutcome::Written)) => {
            is_newer.then_some(Some((*value, Some(revision))))
        }
        (KeyCall::Put(_), None) => Some(Some((NEVER_SEEN, None))),
        (KeyCall::Delete, Some(KeyOutcome::Deleted(found))) => {
            (state.is_some() == *found && (is_newer || !found)).then_some(None)
        }
        (KeyCall::Delete, None) => Some(None),
        (KeyCall::Cas(expected, value), Some(KeyOutcome::Written)) => {
            (may_match(*expected) && is_newer).then_some(Some((*value, Some(revision))))
        }
        (KeyCall::Cas(expected, _), Some(KeyOutcome::Rejected)) => {
            may_differ(*expected).then_some(*state)
        }
        // The case where it had no effect is covered by never linearizing it.
        (KeyCall::Cas(expected, _), None) => {
            may_match(*expected).then_some(Some((NEVER_SEEN, None)))
        }
        _ => None,
    }
}

/// The events that one watcher received from its start revision on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watch {
    /// The requested start revision.
    pub from: Revision,
    /// The events received, in order.
    pub seen: Vec<Change>,
    /// The revision before which all events were reported as delivered.
    pub complete_before: Revision,
}

/// Checks the watch guarantees of the etcd v3 API (ordered, unique, reliable, resumable): each watcher receives exactly
/// the log's changes from its start revision up to the delivered one, in order and without duplicates.
pub fn watches(watches: &[Watch], changes: &[Change]) -> Result<(), Violation> {
    for (i, watch) in watches.iter().enumerate() {
        let expected: Vec<Change> = changes
            .iter()
            .filter(|c| c.revision >= watch.from && c.revision < watch.complete_before)
            .copied()
            .collect();
        if let Some(at) = (0..expected.len().max(watch.seen.len()))
            .find(|&at| expected.get(at) != watch.seen.get(at))
        {
            return Err(Violation::new(
                "watch",
                format!(
                    "watcher {i} from revision {}: event {at} is {:?}, the log has {:?}",
                    watch.from,
                    watch.seen.get(at),
                    expected.get(at)
                ),
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
