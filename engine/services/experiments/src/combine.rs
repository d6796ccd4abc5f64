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
pub struct Combiner {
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
