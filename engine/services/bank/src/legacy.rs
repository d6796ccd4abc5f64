//! Protects the lines that two services imported separately before data version 20.

use holdfast_bank_state::{account, apply::MAX_SHIFT, line::format_bit};
use holdfast_money::{Currency, Date};
use holdfast_tables::{
    Reader, params,
    rejection::{Applied, conflict},
};

/// Rejects lines that an account's owner has booked and that another service has handed over.
///
/// The owner recognises its lines only in camt, so in any other format they would be booked a second time. `lines` has
/// the dates and amounts of such a file.
pub(crate) fn check_lines(
    tables: Reader<'_>,
    currency: Currency,
    lines: &[(Date, i64)],
) -> Applied {
    let sql = "SELECT 1 FROM bank_lines INDEXED BY bank_lines_by_amount
               WHERE account = ?1 AND amount = ?2 AND day BETWEEN ?3 AND ?4 AND formats & ?5 AND NOT is_booked";
    for account in account::all(tables)? {
        let Some(closing) = account.old_closing.filter(|_| account.currency == currency) else {
            continue;
        };
        let earliest = account
            .totals
            .opening
            .map_or(i64::MIN, |opening| opening.date.number());
        for (date, amount) in lines {
            let first = (date.number() - MAX_SHIFT).max(earliest);
            let last = (date.number() + MAX_SHIFT).min(closing.date.number());
            let values = params![account.row_id, amount, first, last, format_bit(None)];
            if first <= last && tables.first(sql, values, |_| Ok(()))?.is_some() {
                return Err(conflict(format!(
                    "the line of {} on {date} may have been booked before the upgrade. First import the camt statements of \
                     account `{}` for the days around it again, or leave those days out of this file",
                    currency.show(*amount),
                    account.id
                )));
            }
        }
    }
    Ok(())
}
