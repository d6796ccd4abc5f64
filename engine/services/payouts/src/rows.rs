//! Reads payouts page by page, for the node's SQL tables.

use holdfast_payouts_state::{
    ids::SPAN,
    select_attempts,
    store::{Attempt, Mark},
    types::Payout,
    view,
};
use holdfast_tables::{Reader, SqlError};

const PAGE_SIZE: i64 = 500;

/// A payout with only its current attempt. Amounts are in minor units.
pub struct PayoutRow {
    /// The position in the list of all payouts.
    pub sequence: i64,
    /// The amount, in minor units.
    pub amount: i64,
    /// The fee, in minor units.
    pub fee: i64,
    /// The time of the last status change, in seconds since the Unix epoch.
    pub changed_at: i64,
    /// The payout.
    pub payout: Payout,
}

/// Reads the payouts after a sequence number.
pub fn payouts(tables: Reader<'_>, after: i64) -> Result<Vec<PayoutRow>, SqlError> {
    let sql = select_attempts!("WHERE a.id >= ?1 AND a.marks & ?3 ORDER BY a.id LIMIT ?2");
    let attempts = tables.all(
        sql,
        [(after + 1) * SPAN, PAGE_SIZE, Mark::Counts as i64],
        Attempt::from_row,
    )?;
    let row = |attempt: Attempt| {
        Ok(PayoutRow {
            sequence: attempt.payout_row_id(),
            amount: attempt.amount,
            fee: attempt.fee,
            changed_at: attempt.since,
            payout: view::brief(tables, attempt)?,
        })
    };
    attempts.into_iter().map(row).collect()
}
