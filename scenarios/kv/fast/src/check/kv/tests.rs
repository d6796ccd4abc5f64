//! Small histories that the key-value checks must accept or reject.

use super::*;

fn operation(called: u64, returned: u64, call: Call, revision: u64, body: Body) -> Operation {
    Operation {
        client: 0,
        called,
        call,
        returned: Some((returned, Response { revision, body })),
    }
}

fn put(called: u64, key: Key, value: Value, revision: u64) -> Operation {
    operation(
        called,
        called + 1,
        Call::Put { key, value },
        revision,
        Body::Put,
    )
}

fn get(called: u64, key: Key, revision: u64, found: Option<(Value, Revision)>) -> Operation {
    let found = found.map(|(value, modified)| Found {
        key,
        value,
        modified,
    });
    let body = Body::Read(found.into_iter().collect());
    operation(called, called + 1, Call::Get { key }, revision, body)
}

fn change(revision: u64, key: Key, value: Value) -> Change {
    Change {
        revision,
        key,
        value: Some(value),
    }
}

#[test]
fn valid_history_passes_witness_and_linearizability_checks() {
    let history = [
        put(0, 1, 10, 2),
        put(2, 2, 20, 3),
        get(4, 1, 3, Some((10, 2))),
        get(6, 9, 3, None),
    ];
    let changes = [change(2, 1, 10), change(3, 2, 20)];
    assert_eq!(witness(&history, &changes), Ok(()));
    assert_eq!(linearizable(&history), Ok(()));
}

#[test]
fn stale_read_fails_witness_and_linearizability_checks() {
    let history = [
        put(0, 1, 10, 2),
        put(2, 1, 11, 3),
        get(4, 1, 2, Some((10, 2))),
    ];
    let changes = [change(2, 1, 10), change(3, 1, 11)];
    let seen = witness(&history, &changes).expect_err("stale");
    assert_eq!(seen.property, "real-time-order");
    let seen = linearizable(&history).expect_err("stale");
    assert_eq!(seen.property, "linearizability");
}

#[test]
fn an_acknowledged_write_that_is_not_in_the_log_is_found() {
    let history = [put(0, 1, 10, 2)];
    assert!(witness(&history, &[change(2, 1, 11)]).is_err());
    assert!(witness(&history, &[]).is_err());
}

#[test]
fn a_write_that_was_executed_twice_is_found() {
    let history = [put(0, 1, 10, 2)];
    let changes = [change(2, 1, 10), change(3, 1, 10)];
    let seen = witness(&history, &changes).expect_err("twice");
    assert_eq!(seen.property, "exactly-once");
}

#[test]
fn a_compare_and_set_that_ignores_the_comparison_is_found() {
    let cas = Call::CompareAndSet {
        key: 1,
        expected: 2,
        value: 30,
    };
    let history = [
        put(0, 1, 10, 2),
        put(2, 1, 11, 3),
        operation(4, 5, cas, 4, Body::CompareAndSet(true)),
    ];
    let changes = [change(2, 1, 10), change(3, 1, 11), change(4, 1, 30)];
    assert!(witness(&history, &changes).is_err());
    assert!(linearizable(&history).is_err());
}

#[test]
fn a_watch_with_a_gap_a_repetition_or_a_swap_is_found() {
    let changes = [change(2, 1, 10), change(3, 1, 11), change(4, 2, 12)];
    let watch = |seen: &[usize]| Watch {
        from: 2,
        seen: seen.iter().map(|&i| changes[i]).collect(),
        complete_before: 5,
    };
    assert_eq!(watches(&[watch(&[0, 1, 2])], &changes), Ok(()));
    for invalid in [&[0, 2][..], &[0, 1, 1, 2], &[1, 0, 2], &[0, 1]] {
        assert!(watches(&[watch(invalid)], &changes).is_err(), "{invalid:?}");
    }
}
