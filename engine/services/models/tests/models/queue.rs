//! The batching of requests.

use holdfast_host::Moment;
use holdfast_models::queue::{Queue, Step, Waiting};
use holdfast_models_state::record::Tuning;

const TUNING: Tuning = Tuning {
    batch_rows: 4,
    delay_micros: 10_000,
    queue: 5,
    instances: 1,
    log_percent: 0.0,
    log_bytes: 0,
};

fn at(millis: u64) -> Moment {
    Moment::from_nanos(millis * 1_000_000)
}

fn request(item: char, rows: usize, width: usize) -> Waiting<char> {
    Waiting {
        item,
        priority: 5,
        rows,
        bytes: 1,
        kind: Some(vec![width]),
        arrived: at(0),
        deadline: at(1_000),
    }
}

/// Returns the rejected requests, and then the steps at a time until the queue waits or rests.
fn steps(requests: Vec<Waiting<char>>, millis: u64) -> String {
    let mut queue = Queue::default();
    let is_live = |item: &char| *item != 'x';
    let rejected = requests
        .into_iter()
        .flat_map(|request| queue.push(request, &TUNING, is_live));
    let mut trace: String = rejected.map(|item| format!("-{item} ")).collect();
    loop {
        match queue.next(at(millis), &TUNING, is_live) {
            Step::Run(batch) => trace.extend(batch.iter().map(|request| request.item).chain([' '])),
            Step::Wait(until) => return format!("{trace}until {:?}", until.since(at(0))),
            Step::Rest => {
                assert_eq!(queue.bytes(), 0);
                return trace + "rest";
            }
        }
    }
}

#[test]
fn full_batches_run_immediately_and_partial_batches_after_the_delay() {
    let requests = || {
        vec![
            request('a', 1, 7),
            request('b', 3, 8),
            request('c', 2, 7),
            request('d', 2, 8),
            request('e', 9, 9),
        ]
    };
    assert_eq!(steps(requests(), 9), "b e until 10ms");
    assert_eq!(steps(requests(), 10), "ac b d e rest");
    let unbatched = |item| Waiting {
        kind: None,
        ..request(item, 1, 7)
    };
    assert_eq!(steps(vec![unbatched('a'), unbatched('b')], 0), "a b rest");
}

#[test]
fn urgent_requests_go_first_and_displace_others() {
    let mut requests = Vec::from_iter("abcdef".chars().map(|item| request(item, 2, 7)));
    requests.push(Waiting {
        priority: 1,
        ..request('u', 2, 7)
    });
    assert_eq!(steps(requests, 10), "-f -e ua bc d rest");
}

#[test]
fn expired_and_abandoned_requests_never_run_and_free_queue_capacity() {
    let requests = || {
        vec![
            Waiting {
                deadline: at(6),
                ..request('a', 1, 7)
            },
            request('x', 1, 7),
            request('b', 1, 7),
        ]
    };
    assert_eq!(steps(requests(), 0), "until 3ms");
    assert_eq!(steps(requests(), 3), "ab rest");
    assert_eq!(steps(requests(), 10), "b rest");
    let requests = "xxxxxa".chars().map(|item| request(item, 1, 7));
    assert_eq!(steps(requests.collect(), 10), "a rest");
}
