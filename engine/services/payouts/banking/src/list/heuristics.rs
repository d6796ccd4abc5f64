//! Heuristics that detect a misinterpreted list.

use super::{
    Row,
    columns::cell,
    rows::{COMMON, Reader},
    words::{Role, names_pay_date},
};
use holdfast_money::table::{Currencies, Day, Record, SheetError};

/// Returns the first error that the heuristics find. `records` and `rows` are parallel slices.
pub(super) fn first(reader: &Reader, records: &[&Record], rows: &[Row]) -> Option<SheetError> {
    cut_cents(reader, records)
        .or_else(|| other_currency(reader, records, rows))
        .or_else(|| other_date(reader, records))
}

/// Rejects a comma-separated file in which the cell after each amount may be its cents, as in `12,50`. Empty cells are
/// ignored.
fn cut_cents(reader: &Reader, records: &[&Record]) -> Option<SheetError> {
    let column = reader.columns.amount;
    let is_whole = |row: &&Record| {
        row.get(column)
            .is_some_and(|text| !text.contains(['.', ',']))
    };
    let is_cents = |text: &str| {
        let sign = text.trim_start_matches(|c: char| c.is_ascii_digit());
        text.len() - sign.len() == 2 && (sign.is_empty() || currency(sign.trim()).is_some())
    };
    let mut rests = records
        .iter()
        .filter_map(|row| Some((*row, row.get(column + 1)?)))
        .peekable();
    let (row, cents) = *rests.peek()?;
    let is_cut = reader.table.separator == ','
        && records.iter().all(is_whole)
        && rests.all(|(_, text)| is_cents(text));
    let integer = row.get(column).filter(|_| is_cut)?;
    let cause = format!(
        "seems to continue in the next cell: write `{integer}.{cents}`, or `{integer}.00` if `{cents}` is not its cents"
    );
    Some(reader.table.error(row, column, cause))
}

/// Parses a cell that is unambiguously a currency. `Bob` and `all` are not.
fn currency(text: &str) -> Option<Currencies> {
    let is_code = text.len() == 3 && text.chars().all(|c| c.is_ascii_uppercase());
    let is_common = COMMON.iter().any(|code| code.eq_ignore_ascii_case(text));
    (is_code || is_common || text.contains(['€', '£', '$', '¥']))
        .then(|| Currencies::of_sign(text))?
}

/// Rejects an ignored currency column that contradicts a payment's currency.
fn other_currency(reader: &Reader, records: &[&Record], rows: &[Row]) -> Option<SheetError> {
    let columns = &reader.columns;
    // The source currency is only read if there is a currency column.
    let sources = columns.all(Role::SourceCurrency).iter().copied();
    let sources = sources.filter(|_| !columns.has(Role::Currency));
    columns.unread().chain(sources).find_map(|column| {
        let mut mismatch = None;
        for (record, row) in records.iter().zip(rows) {
            if let Some(text) = cell(record, column)
                && !currency(text)?.allows(row.currency)
            {
                mismatch = mismatch.or(Some((record, row.currency)));
            }
        }
        let (record, paid) = mismatch?;
        let cause = format!(
            "is a currency, but the row would be paid in {paid}: name the column `Currency`, or remove it"
        );
        Some(reader.table.error(record, column, cause))
    })
}

/// Rejects an unrecognized date column whose header suggests a payment date, unless it matches the selected date
/// column.
fn other_date(reader: &Reader, records: &[&Record]) -> Option<SheetError> {
    let table = reader.table;
    let columns = &reader.columns;
    columns.unknown(names_pay_date).find_map(|column| {
        let mut cells = records
            .iter()
            .filter_map(|row| Some((*row, cell(row, column)?)));
        if !cells.clone().all(|(_, text)| Day::parse(text).is_some()) {
            return None;
        }
        let (row, _) = cells
            .find(|(row, text)| !reader.cells(row, Role::Date).any(|(_, read)| read == *text))?;
        let cause = "may be the payment date: name the column `Execution date`, or remove it";
        Some(table.error(row, column, cause))
    })
}
