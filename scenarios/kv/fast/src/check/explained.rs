//! Checks the log against the history: every change must come from a client operation.

use super::kv::{Body, Call, Change, Key, Operation, Revision, Value};
use holdfast_sim::check::Violation;
use std::collections::HashMap;

/// Checks that every change in the log was requested by an operation, and that no operation took effect twice. Rejected
/// operations must have no effect. `history` must be complete: it includes every operation that may have been applied.
pub fn explained(history: &[Operation], changes: &[Change]) -> Result<(), Violation> {
    let mut writes: HashMap<Value, &Operation> = HashMap::new();
    // Deletes carry no unique value. Match acknowledged ones by revision, and count the others.
    let mut removals: HashMap<Revision, Key> = HashMap::new();
    let mut unknown: HashMap<Key, u64> = HashMap::new();
    for operation in history {
        match &operation.call {
            Call::Put { .. } | Call::PutMany { .. } => {
                let values = operation.call.puts().map(|(_, value)| value);
                writes.extend(values.map(|value| (value, operation)));
            }
            Call::CompareAndSet { value, .. } => {
                writes.insert(*value, operation);
            }
            Call::Delete { key } => match &operation.returned {
                Some((_, response)) if response.body == Body::Deleted(true) => {
                    removals.insert(response.revision, *key);
                }
                Some(_) => {}
                None => *unknown.entry(*key).or_default() += 1,
            },
            Call::Get { .. } | Call::Range { .. } => {}
        }
    }
    for change in changes {
        let is_explained = match change.value {
            Some(value) => writes
                .remove(&value)
                .is_some_and(|operation| may_have_written(operation, change)),
            None => {
                removals.remove(&change.revision) == Some(change.key)
                    || unknown
                        .get_mut(&change.key)
                        .is_some_and(|left| std::mem::replace(left, left.saturating_sub(1)) > 0)
            }
        };
        if !is_explained {
            let message = format!("no operation explains {change:?}");
            return Err(Violation::new("unexplained-change", message));
        }
    }
    Ok(())
}

fn may_have_written(operation: &Operation, change: &Change) -> bool {
    let is_of_key = match &operation.call {
        Call::CompareAndSet { key, .. } => *key == change.key,
        call => call
            .puts()
            .any(|put| (put.0, Some(put.1)) == (change.key, change.value)),
    };
    let response = operation.returned.as_ref().map(|(_, response)| response);
    let fits = response.is_none_or(|response| {
        response.body != Body::CompareAndSet(false) && response.revision == change.revision
    });
    is_of_key && fits
}

#[cfg(test)]
mod tests {
    use super::{super::kv::Response, *};

    fn operation(called: u64, call: Call, revision: u64, body: Body) -> Operation {
        Operation {
            client: 0,
            called,
            call,
            returned: Some((called + 1, Response { revision, body })),
        }
    }

    fn put(called: u64, key: Key, value: Value, revision: u64) -> Operation {
        operation(called, Call::Put { key, value }, revision, Body::Put)
    }

    fn change(revision: u64, key: Key, value: Value) -> Change {
        Change {
            revision,
            key,
            value: Some(value),
        }
    }

    #[test]
    fn a_change_that_no_operation_explains_is_found() {
        let cas = |outcome| {
            let call = Call::CompareAndSet {
                key: 1,
                expected: 9,
                value: 30,
            };
            operation(2, call, 3, Body::CompareAndSet(outcome))
        };
        let lost = |key| Operation {
            client: 0,
            called: 5,
            call: Call::Delete { key },
            returned: None,
        };
        let removed = |revision, key| Change {
            revision,
            key,
            value: None,
        };
        let history = [put(0, 1, 10, 2), cas(true), lost(1)];
        let all_changes = [change(2, 1, 10), change(3, 1, 30), removed(4, 1)];
        assert_eq!(explained(&history, &all_changes), Ok(()));
        assert_eq!(explained(&history, &all_changes[..1]), Ok(()));
        let rejected = [put(0, 1, 10, 2), cas(false), lost(1)];
        for (history, changes) in [
            (&rejected[..], &all_changes[..]),
            (&history[1..], &all_changes[..]),
            (&history[..2], &all_changes[..]),
            (&history[..], &[change(2, 2, 10)][..]),
            (&history[..], &[change(9, 1, 10)][..]),
            (&history[..], &[removed(4, 1), removed(5, 1)][..]),
            (&history[..], &[removed(4, 2)][..]),
            (&history[..], &[change(2, 1, 10), change(3, 1, 10)][..]),
        ] {
            let seen = explained(history, changes).expect_err("unexplained");
            assert_eq!(seen.property, "unexplained-change");
        }
    }
}
