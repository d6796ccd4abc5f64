//! The parts of the [check](holdfast_payouts_state::check) that happen outside the tables: enabling it, and looking up reservations.

use super::{Books, ReservationState, WorkerContext};
use crate::proposer::{Proposer, read};
use holdfast_api::{Backend, Consistency, Problem};
use holdfast_host::BoxFuture;
use holdfast_payouts_state::{
    command::{Order, Reservations},
    interlock::ControlState,
    select_attempts,
    store::{self, Attempt, Step},
    types::Status,
    upgrade::Upgrade,
};
use holdfast_replica::tasks::{Next, Schedule, Task, TaskResult};
use std::{collections::BTreeSet, time::Duration};

/// The interval between attempts to enable the checks.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Enables the checks, unless they are enabled already.
pub(crate) async fn enable_checks(backend: &Backend) -> Result<(), Problem> {
    let control = backend.read_tables(Consistency::Stale, ControlState::read);
    if !control.await?.has_checks {
        let proposer = Proposer::new(backend, None);
        proposer.propose(Order::EnableChecks).await?;
    }
    Ok(())
}

/// Enables the rules of data version 30, unless they are enabled already.
pub(crate) async fn upgrade(backend: &Backend) -> Result<(), Problem> {
    let control = backend.read_tables(Consistency::Stale, ControlState::read);
    if control.await?.is_upgraded {
        return Ok(());
    }

    match backend.tables.propose::<Upgrade>(None, &()).await {
        Ok(proposed) => Ok(proposed.outcome?),
        Err(error) => Err(backend.not_applied(error)),
    }
}

/// Enables the checks and the newer rules at startup, for data of an older version.
pub(super) async fn run(context: WorkerContext) {
    let backend = &context.backend;
    Schedule::on_leader("payouts-checks", RETRY_INTERVAL)
        .run(
            &backend.host,
            backend.tables.replica(),
            &mut Enable(backend),
        )
        .await;
}

struct Enable<'a>(&'a Backend);

impl Task for Enable<'_> {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            enable_checks(self.0).await?;
            // Later rules depend on the recorded data version, which a single node does not record by itself.
            let recorded = self.0.tables.record_version().await;
            recorded.map_err(|error| self.0.not_applied(error))?;
            upgrade(self.0).await?;
            Ok(Next::OnWakeup)
        })
    }
}

/// Looks up the reservations of attempts. Reservations missing from the ledger are in neither set until they are
/// rebooked.
pub(super) async fn reservations(
    books: &dyn Books,
    attempts: &[Attempt],
) -> Result<Reservations, Problem> {
    let mut found = Reservations::default();
    if attempts.is_empty() {
        return Ok(found);
    }

    let transfer = |attempt: &Attempt| Step::Reserve.transfer(&attempt.end_to_end());
    let ids = attempts.iter().map(transfer).collect();
    for (attempt, state) in attempts.iter().zip(books.reservations(ids).await?) {
        match state {
            ReservationState::Open => found.open.insert(attempt.id),
            ReservationState::Closed => found.closed.insert(attempt.id),
            ReservationState::Missing => continue,
        };
    }
    Ok(found)
}

/// Returns the attempts of a file whose reservations were closed.
pub(crate) async fn unreserved_in_file(
    backend: &Backend,
    books: &dyn Books,
    file: String,
) -> Result<BTreeSet<i64>, Problem> {
    let attempts = read(backend, Consistency::Linearizable, move |tables| {
        let row_id = store::find_file(tables, &file)?.row_id;
        let sql = select_attempts!("WHERE a.file = ?1 AND a.status = ?2");
        Ok(tables.all(sql, [row_id, Status::Batched as i64], Attempt::from_row)?)
    });
    Ok(reservations(books, &attempts.await?).await?.closed)
}
