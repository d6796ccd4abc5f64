//! The parts of the [check](crate::check) that happen outside the tables: enabling it, and looking up reservations.

use super::{Books, ReservationState, WorkerContext};
use crate::{
    command::{Order, Reservations},
    interlock::ControlState,
    proposer::{Proposer, read},
    store::{self, Attempt, Step, select_attempts},
    upgrade::Upgrade,
};
use holdfast_api::{Backend, Consistency, Problem};
use holdfast_host::BoxFuture;
use holdfast_replica::tasks::{Next, Schedule, Task, TaskResult};
use holdfast_tables::CallError;
use std::{collections::BTreeSet, time::Duration};

/// The data version that introduced the checks.
const SINCE: u32 = 17;
/// The interval between attempts to enable the checks.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
const NOT_UPGRADED: &str = "payouts are sent without the final check until every member has been seen running this version: start or upgrade all members";

/// Enables the checks once every member can apply them. Returns true if they are enabled.
pub(crate) async fn enable_checks(backend: &Backend) -> Result<bool, Problem> {
    let control = backend.read_tables(Consistency::Stale, ControlState::read);
    if control.await?.has_checks {
        return Ok(true);
    }

    match backend.tables.require(SINCE).await {
        Ok(()) => {}
        Err(CallError::NotUpgraded) => return Ok(false),
        Err(error) => return Err(backend.not_applied(error)),
    }
    let proposer = Proposer::new(backend, None);
    proposer.propose(Order::EnableChecks).await?;
    Ok(true)
}

/// Enables the rules of data version 30 once every member can apply them. Returns true if they are enabled.
pub(crate) async fn upgrade(backend: &Backend) -> Result<bool, Problem> {
    let control = backend.read_tables(Consistency::Stale, ControlState::read);
    if control.await?.is_upgraded {
        return Ok(true);
    }

    match backend.tables.propose::<Upgrade>(None, &()).await {
        Ok(proposed) => Ok(proposed.outcome.map(|()| true)?),
        Err(CallError::NotUpgraded) => Ok(false),
        Err(error) => Err(backend.not_applied(error)),
    }
}

/// Enables the checks and the newer rules in a cluster that made payouts with an older version.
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
            if !enable_checks(self.0).await? {
                return Err(NOT_UPGRADED.into());
            }
            // Later rules depend on the recorded data version, which a single node does not record by itself.
            match self.0.tables.record_version().await {
                Ok(()) | Err(CallError::NotUpgraded) => {}
                Err(error) => return Err(self.0.not_applied(error).into()),
            }
            Ok(if upgrade(self.0).await? {
                Next::OnWakeup
            } else {
                Next::Idle
            })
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
        let sql = select_attempts!("WHERE a.file = ?1 AND a.status = 3");
        Ok(tables.all(sql, [row_id], Attempt::from_row)?)
    });
    Ok(reservations(books, &attempts.await?).await?.closed)
}
