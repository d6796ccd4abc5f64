//! That the verdict is not always the same: stories of a store in memory, true ones and ones in which an acknowledged
//! write was lost.

use holdfast_kv_core::{KeyRange, Kv};
use holdfast_kv_fast_lane::{
    check::kv::{self, Body, Change, Operation},
    workload::{self, Generator},
};
use holdfast_kv_scenario::real::{Recorder, check_history};

const CLIENTS: u32 = 3;
const KEYS: u32 = 5;
const CALLS: u64 = 300;

#[test]
fn valid_history_passes() {
    let (history, changes) = story(None);
    assert!(changes.len() > 100, "there is something to lose");
    assert_eq!(check_history(&history, &changes), Ok(()));
}

#[test]
fn acknowledged_write_missing_from_the_log_is_detected() {
    let (history, changes) = story(None);
    for at in 0..changes.len() {
        let mut fewer = changes.clone();
        let lost = fewer.remove(at);
        let violation = check_history(&history, &fewer).expect_err("a write was lost");
        assert_eq!(violation.property, "witness", "without {lost:?}");
    }
}

#[test]
fn a_store_that_forgets_an_acknowledged_write_is_caught_by_its_responses_alone() {
    let (history, changes) = story(Some(CALLS / 2));
    check_history(&history, &changes).expect_err("a write was lost");
    let violation = kv::linearizable(&history).expect_err("a write was lost");
    assert_eq!(violation.property, "linearizability");
}

/// The sequential requests of clients to a store, and its log. On request, the store goes back to what it was
/// before the first put at or after call `forget`, once that has been acknowledged.
fn story(mut forget: Option<u64>) -> (Vec<Operation>, Vec<Change>) {
    let recorder = Recorder::default();
    let mut store = Kv::new();
    let mut clients: Vec<Generator> = (0..CLIENTS)
        .map(|client| Generator::new(1, client, KEYS))
        .collect();
    for n in 0..CALLS {
        let client = (n % u64::from(CLIENTS)) as u32;
        let generator = &mut clients[client as usize];
        let call = generator.call();
        let before = store.clone();
        let response = match workload::command(&call) {
            Some(command) => workload::to_response(&call, &store.execute(&command)),
            None => Some(workload::read(&store, &call)),
        };
        let response = response.expect("the store answers what it was asked");
        if response.body == Body::Put && forget.is_some_and(|from| n >= from) {
            store = before;
            forget = None;
        }
        generator.learn(&call, &response);
        recorder.record(Operation {
            client,
            called: 2 * n,
            call,
            returned: Some((2 * n + 1, response)),
        });
    }
    assert!(forget.is_none(), "there was a put to forget");
    (recorder.take(), log(&store))
}

fn log(store: &Kv) -> Vec<Change> {
    let mut changes = Vec::new();
    store
        .visit_events(&KeyRange::all(), 1, usize::MAX, |revision, key, value| {
            changes.push(workload::change(revision, key, value));
        })
        .expect("nothing was compacted");
    changes
}
