//! The balances that the attempts imply, for the bank book's reconciliation.

use crate::api::until_booked;
use holdfast_api::{Backend, Consistency, Problem};
use holdfast_bank::Position;
use holdfast_payouts_state::{
    rails,
    store::{Book, Mark},
    types::{Scheme, Status},
};
use holdfast_tables::{Reader, SqlError, params};

/// Returns the amount in transit on each rail: what statements show of its attempts, minus what has been paid.
pub async fn positions(backend: &Backend) -> Result<Vec<Position>, Problem> {
    until_booked(backend).await?;
    backend.read_tables(Consistency::Stale, in_transit).await
}

fn in_transit(tables: Reader<'_>) -> Result<Vec<Position>, SqlError> {
    let rails = rails::read(tables)?;
    // No statement shows test payouts, so their attempts are not tracked.
    let tests = rails.values().filter(|terms| terms.scheme == Scheme::Test);
    let tests = Vec::from_iter(tests.map(|terms| &terms.account.id));

    let mut positions = Vec::new();
    for terms in rails
        .values()
        .filter(|terms| !tests.contains(&&terms.account.id))
    {
        let mut amount = 0_i64;
        // A finished attempt has a due time exactly while a statement line for it is outstanding.
        for status in Status::ALL
            .into_iter()
            .filter(|status| *status >= Status::Settled)
        {
            let sql = "SELECT ifnull(sum(amount * ((marks & ?3 > 0) - (marks & ?4 > 0) - ?5)), 0)
                       FROM payouts_attempts WHERE status = ?1 AND rail = ?2 AND due IS NOT NULL";
            let values = params![
                status as i64,
                terms.rail.id,
                Mark::Debited as i64,
                Mark::Credited as i64,
                status == Status::Settled
            ];
            amount = amount.saturating_add(tables.one(sql, values, |row| row.get(0))?);
        }
        positions.push(Position {
            account: Book::Transit.of(&terms.account.id),
            source: "payouts that no statement shows yet",
            currency: terms.currency,
            amount,
        });
    }
    Ok(positions)
}
