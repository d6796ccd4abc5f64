//! Paged scans and formatting for reports.

use holdfast_api::{Backend, Consistency, Problem};
use holdfast_money::Currency;
use holdfast_tables::{Reader, SqlError};

/// A table to scan by row id.
#[derive(Clone, Copy)]
pub(super) enum Source {
    Invoices,
    Tasks,
}

/// Reads a table in ranges of row ids, so that commands are applied in between. `read` receives the first and the last
/// id of a range. Rows that are added during the scan are left out.
pub(super) async fn scan<T: Send + 'static>(
    backend: &Backend,
    consistency: Consistency,
    source: Source,
    read: impl Fn(Reader<'_>, i64, i64) -> Result<Vec<T>, SqlError> + Clone + Send + 'static,
    mut visit: impl FnMut(T),
) -> Result<(), Problem> {
    let (sql, page_size) = match source {
        Source::Invoices => ("SELECT ifnull(max(place), 0) FROM invoices", 1_000),
        Source::Tasks => ("SELECT ifnull(max(id), 0) FROM invoices_tasks", 4_000),
    };
    let last_id = move |tables: Reader<'_>| tables.one(sql, [], |row| row.get(0));
    let end: i64 = backend.read_tables(consistency, last_id).await?;

    let mut first = 1;
    while first <= end {
        let last = end.min(first + page_size - 1);
        let read = read.clone();
        let page = backend.read_tables(Consistency::Stale, move |tables| read(tables, first, last));
        page.await?.into_iter().for_each(&mut visit);
        first = last + 1;
    }
    Ok(())
}

/// Formats a sum in major units. It may exceed the range of a single amount.
pub(super) fn decimal(minor: i128, currency: Currency) -> String {
    let decimals = currency.exponent() as usize;
    let digits = format!("{:0width$}", minor.unsigned_abs(), width = decimals + 1);
    let (whole, fraction) = digits.split_at(digits.len() - decimals);
    let sign = if minor < 0 { "-" } else { "" };
    let point = if decimals > 0 { "." } else { "" };
    format!("{sign}{whole}{point}{fraction}")
}

/// Formats a table. The first `text_columns` columns are aligned left, and the others right.
pub(super) fn table<const N: usize>(
    header: [&str; N],
    text_columns: usize,
    rows: impl Iterator<Item = [String; N]>,
) -> String {
    let rows = Vec::from_iter([header.map(str::to_owned)].into_iter().chain(rows));
    let widths: [usize; N] = std::array::from_fn(|column| {
        let lengths = rows.iter().map(|row| row[column].chars().count());
        lengths.max().unwrap_or(0)
    });

    let line = |row: &[String; N]| {
        let cells = row
            .iter()
            .zip(widths)
            .enumerate()
            .map(|(column, (cell, width))| {
                let cell = cell.replace(char::is_control, " ");
                if column < text_columns {
                    format!("{cell:width$}")
                } else {
                    format!("{cell:>width$}")
                }
            });
        Vec::from_iter(cells).join("  ") + "\n"
    };
    rows.iter().map(line).collect()
}
