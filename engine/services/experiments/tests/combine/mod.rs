//! Concurrent uploads share transactions.

use holdfast_api::Problem;
use holdfast_experiments::{Combiner, Table};
use holdfast_host::race::yield_now;
use std::{
    cell::RefCell,
    task::{Context, Poll, Waker},
};

/// Uploads each letter concurrently. `x` is invalid, `W` has other columns, and `q` is cancelled in its transaction.
/// Returns the transactions and the acknowledged letters.
fn upload(letters: &str) -> (String, String) {
    let combiner = &Combiner::default();
    let log = &RefCell::new(Vec::new());
    let store = |csv: Vec<u8>| async move {
        log.borrow_mut()
            .push(String::from_utf8(csv.clone()).unwrap());
        yield_now().await;
        if csv.contains(&b'x') {
            return Err(Problem::bad_request("invalid"));
        }
        Ok(())
    };
    let mut calls = Vec::from_iter(letters.chars().map(|letter| {
        let table = if letter == 'W' {
            Table::WIDE_EVENTS
        } else {
            Table::EVENTS
        };
        (
            letter,
            Box::pin(combiner.append(table, vec![letter as u8], store)),
        )
    }));

    let mut acknowledged = String::new();
    while !calls.is_empty() {
        calls.retain_mut(|(letter, call)| {
            let polled = call.as_mut().poll(&mut Context::from_waker(Waker::noop()));
            acknowledged.extend((polled == Poll::Ready(Ok(()))).then_some(*letter));
            polled.is_pending() && !(*letter == 'q' && log.borrow().concat().contains('q'))
        });
    }
    (log.take().join(" "), acknowledged)
}

#[test]
fn uploads_share_transactions_but_not_their_errors() {
    for (letters, transactions, acknowledged) in [
        ("abcWd", "a bcd W", "abcdW"),
        ("abxc", "a bxc b x c", "abc"),
        ("aqb", "a qb b", "ab"),
    ] {
        assert_eq!(upload(letters), (transactions.into(), acknowledged.into()));
    }
}
