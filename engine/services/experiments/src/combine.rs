//! Combines concurrent small uploads into one transaction, which costs far more than a row does.

use crate::table::Table;
use holdfast_api::Problem;
use holdfast_host::race::{First, first};
use std::sync::{Mutex, MutexGuard};
use tokio::sync::oneshot;

/// Larger uploads get their own transactions.
const MAX_BYTES: usize = 4 << 10;
const MAX_UPLOADS: usize = 256;

/// One request at a time appends the rows of all that wait for the same table.
#[derive(Default)]
pub(crate) struct Combiner {
    turn: tokio::sync::Mutex<()>,
    waiting: Mutex<Vec<Upload>>,
}

struct Upload {
    table: Table,
    csv: Vec<u8>,
    reply: oneshot::Sender<Result<(), Problem>>,
}

impl Combiner {
    fn waiting(&self) -> MutexGuard<'_, Vec<Upload>> {
        self.waiting.lock().expect("no panic under this lock")
    }

    /// Has the rows appended by `store`, or by that of a concurrent call. If that call is cancelled, they may be stored
    /// twice, as after a client's retry.
    pub async fn append<F: Future<Output = Result<(), Problem>>>(
        &self,
        table: Table,
        csv: Vec<u8>,
        store: impl Fn(Vec<u8>) -> F,
    ) -> Result<(), Problem> {
        if csv.len() > MAX_BYTES {
            return store(csv).await;
        }

        let (reply, mut response) = oneshot::channel();
        self.waiting().push(Upload {
            table,
            csv: csv.clone(),
            reply,
        });
        loop {
            let _turn = match first(&mut response, self.turn.lock()).await {
                First::One(Ok(result)) => return result,
                First::One(Err(_)) => return store(csv).await,
                First::Other(turn) => turn,
            };
            let (chunks, replies): (Vec<_>, Vec<_>) = self
                .waiting()
                .extract_if(.., |upload| {
                    (upload.table.name, upload.table.columns) == (table.name, table.columns)
                })
                .filter(|upload| !upload.reply.is_closed())
                .take(MAX_UPLOADS)
                .map(|upload| (upload.csv, upload.reply))
                .unzip();
            if replies.is_empty() {
                continue;
            }

            let result = store(chunks.concat()).await;
            // The rows of one upload must not fail the others. Without a reply, each stores its own.
            if replies.len() == 1 || !result.as_ref().is_err_and(is_client_error) {
                for reply in replies {
                    let _ = reply.send(result.clone());
                }
            }
        }
    }
}

fn is_client_error(problem: &Problem) -> bool {
    problem.kind.status().is_client_error()
}

#[cfg(test)]
mod tests {
    use super::*;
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
}
