//! Batches due payouts into files, and writes the files.

use super::{Books, WorkerContext, WorkerError, checks, rerun_if};
use crate::proposer::{Proposer, read};
use holdfast_api::{Consistency, Problem, ProblemKind};
use holdfast_host::BoxFuture;
use holdfast_payouts_state::{
    apply::BATCH_SIZE,
    command::{Done, Order},
    formats::Draft,
    interlock::{ControlState, now},
    rails::{self, Terms},
    store::{self, Waiting},
    types::{FileState, Status},
};
use holdfast_planted::planted;
use holdfast_replica::tasks::{Task, TaskResult};
use holdfast_tables::{Reader, SqlError, params};

const SUBJECT: &str = "writing files";
/// The maximum number of files written per poll.
const FILES_PER_BATCH: i64 = 50;

pub(super) async fn run(context: WorkerContext) {
    let schedule = context.on_leader("payouts-dispatch");
    context
        .run(schedule, SUBJECT, &mut Dispatch(&context))
        .await;
}

struct Dispatch<'a>(&'a WorkerContext);

impl Task for Dispatch<'_> {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            let has_cut = start_due(self.0).await.map_err(WorkerError::from)?;
            let has_written = write_files(self.0).await?;
            Ok(rerun_if(has_cut || has_written))
        })
    }
}

/// Batches one chunk of a rail's payouts that are due by `until` into files.
pub(crate) async fn cut(
    proposer: &Proposer<'_>,
    books: &dyn Books,
    terms: &Terms,
    until: i64,
) -> Result<Done, Problem> {
    let now = now(&proposer.backend.host);
    let leaving = terms.leaving(now);

    // One command stops with the file that reaches `BATCH_SIZE` payouts.
    let limit = BATCH_SIZE.next_multiple_of(terms.file_size());
    let rail = terms.rail.id.clone();
    let waiting = read(proposer.backend, Consistency::Stale, move |tables| {
        let eligible = Waiting {
            rail: &rail,
            until,
            day: leaving.day.number(),
            now,
        };
        Ok(store::waiting(tables, &eligible, (i64::MIN, 0), limit)?)
    })
    .await?;
    let reservations = checks::reservations(books, &waiting).await?;
    if let Some(first) = waiting.first()
        && reservations.open.is_empty()
        && reservations.closed.is_empty()
        && !planted!("sent-unreserved")
    {
        let detail = format!(
            "the reservation for {} is missing from the ledger. Missing entries are rebooked when a node becomes leader",
            first.end_to_end()
        );
        return Err(Problem::new(ProblemKind::Unavailable, detail));
    }

    proposer
        .propose(Order::Cut {
            rail: terms.rail.id.clone(),
            until,
            leaving,
            reservations,
        })
        .await
}

fn is_due(tables: Reader<'_>, terms: &Terms, status: Status, now: i64) -> Result<bool, SqlError> {
    let sql =
        "SELECT 1 FROM payouts_attempts WHERE status = ?1 AND rail = ?2 AND due <= ?3 LIMIT 1";
    Ok(tables
        .first(sql, params![status as i64, terms.rail.id, now], |_| Ok(()))?
        .is_some())
}

/// Proposes the commands that are due. Returns true if they changed anything.
async fn start_due(context: &WorkerContext) -> Result<bool, Problem> {
    let now = now(&context.backend.host);
    let is_planted = planted!("silence-is-failure");
    let (departing, has_tick) = read(&context.backend, Consistency::Stale, move |tables| {
        let control = ControlState::read(tables)?;
        let mut departing = Vec::new();
        let mut has_tick = control.is_stale(now);
        for terms in rails::read(tables)?
            .into_values()
            .filter(|_| control.pause_reason(now).is_none())
        {
            if terms.scheme.is_ach() || is_planted {
                has_tick |= is_due(tables, &terms, Status::Sent, now)?
                    || is_due(tables, &terms, Status::Accepted, now)?;
            }
            if terms.is_enabled() && is_due(tables, &terms, Status::Approved, now)? {
                departing.push(terms);
            }
        }
        Ok((departing, has_tick))
    })
    .await?;
    let mut count = 0;
    for terms in &departing {
        count += cut(&context.proposer(), &*context.books, terms, now)
            .await?
            .count;
    }
    if has_tick {
        count += context
            .proposer()
            .timed(&Default::default())
            .await?
            .propose(Order::Tick)
            .await?
            .count;
    }
    Ok(count > 0)
}

/// Writes the oldest unwritten files. A failure in one does not block the others.
async fn write_files(context: &WorkerContext) -> Result<bool, WorkerError> {
    let files = read(&context.backend, Consistency::Stale, |tables| {
        Ok(store::files_in(tables, FileState::Cut, 0, FILES_PER_BATCH)?)
    });
    let mut has_written = false;
    let mut fault = None;
    for file in files.await? {
        let row_id = file.row_id;
        let id = file.id.clone();
        let draft = read(&context.backend, Consistency::Stale, |tables| {
            Ok(Draft::read(tables, file)?)
        })
        .await?;
        match context.backend.host.blocking(|_| draft.write()).await {
            Ok((name, deflated)) => {
                context
                    .proposer()
                    .propose_with_bytes(Order::Written { file: row_id, name }, deflated)
                    .await?;
                has_written = true;
            }
            Err(cause) => fault = Some(WorkerError::UnwritableFile { id, cause }),
        }
    }
    fault.filter(|_| !has_written).map_or(Ok(has_written), Err)
}
