//! Reads invoices and payments page by page, for the node's SQL tables.

use holdfast_invoices_state::{
    store::column,
    types::{Payment, Summary},
};
use holdfast_tables::{Reader, SqlError};

const PAGE_SIZE: i64 = 1_000;

/// Reads the invoices and credit notes after a sequence number, each with its own.
pub fn invoices(tables: Reader<'_>, after: i64) -> Result<Vec<(i64, Summary)>, SqlError> {
    let sql = "SELECT place, summary FROM invoices WHERE place > ?1 ORDER BY place LIMIT ?2";
    tables.all(sql, [after, PAGE_SIZE], |row| {
        Ok((row.get(0)?, column(row, 1)?))
    })
}

/// A payment or a refund, with its invoice.
pub struct PaymentRow {
    /// The position in the list of all payments.
    pub sequence: i64,
    /// The payment or refund.
    pub payment: Payment,
    /// Its invoice.
    pub invoice: Summary,
}

/// Reads the payments and refunds after a sequence number.
pub fn payments(tables: Reader<'_>, after: i64) -> Result<Vec<PaymentRow>, SqlError> {
    let sql = "SELECT p.rowid, p.body, i.summary FROM invoices_payments p CROSS JOIN invoices i ON i.place = p.place
               WHERE p.rowid > ?1 ORDER BY p.rowid LIMIT ?2";
    tables.all(sql, [after, PAGE_SIZE], |row| {
        Ok(PaymentRow {
            sequence: row.get(0)?,
            payment: column(row, 1)?,
            invoice: column(row, 2)?,
        })
    })
}
