//! Finds the header of a table, or numbers its columns.

use super::{
    columns::{Columns, MAPPED},
    words::{FIELDS, Role},
};
use crate::MAX_LINES;
use holdfast_money::table::{Day, Record, Shape, SheetError, Table};
use holdfast_tabular::{Options, Rows};
use holdfast_text::{Charset, UTF_8};

const SHAPE: Shape = Shape {
    score,
    missing,
    header: "a row that names the columns, such as `Date,Amount,Name,Reference`, or column numbers in `columns`, such as `date=1,amount=3`, unless it is camt, MT940, BAI2 or OFX",
    max_lines: MAX_LINES,
    charset: Charset::Western,
};
/// The number of rows from which the delimiter of a file without a header is detected.
const SAMPLE_ROWS: usize = 50;
const MAX_COLUMNS: usize = 1_000;

fn score(header: &[String]) -> usize {
    let columns = Columns::of(header);
    if columns.is_complete() {
        columns.count()
    } else {
        0
    }
}

fn missing(header: &[String]) -> Option<&'static str> {
    let columns = Columns::of(header);
    match (columns.best(Role::Date), columns.amounts().is_empty()) {
        (Some(_), true) => Some("the amounts, such as `Amount`, or `Credit` and `Debit`"),
        (None, false) => Some("the dates, such as `Date`"),
        _ => None,
    }
}

/// Returns false if the bytes are not a table with a known header.
pub(super) fn has_header(bytes: &[u8], options: &Options) -> bool {
    // `SheetError` is exhaustive and has no kind, so the error is compared with its constructor's result.
    read(bytes, options)
        .err()
        .is_none_or(|error| error.row.is_some() || error == SHAPE.too_long())
}

/// Reads a table. The header of a mapped column is followed by [`MAPPED`] and its field.
pub(super) fn read(bytes: &[u8], options: &Options) -> Result<Table, SheetError> {
    let mut marked = options.clone();
    for (index, (field, name)) in marked.columns.iter_mut().enumerate() {
        let known = field.to_lowercase().replace('-', "_");
        if FIELDS.iter().all(|(own, _)| *own != known) {
            let fields = FIELDS.map(|(own, _)| own).join(", ");
            return Err(SheetError::of_file(format!(
                "`columns` names the unknown field `{field}`: use {fields}"
            )));
        }
        if options.columns[..index]
            .iter()
            .any(|(_, other)| other.to_lowercase() == name.to_lowercase())
        {
            return Err(SheetError::of_file(format!(
                "`columns` names the column `{name}` twice"
            )));
        }
        *field = format!("{name}{MAPPED}{known}");
    }

    let numbers: Option<Vec<usize>> = options
        .columns
        .iter()
        .map(|(_, name)| name.parse().ok())
        .collect();
    match numbers.filter(|numbers| !numbers.is_empty()) {
        Some(numbers) => read_numbered(bytes, &marked, &numbers),
        None => Table::read(bytes, &SHAPE, &marked),
    }
}

/// Reads a table whose columns are mapped by their 1-based `numbers`.
fn read_numbered(bytes: &[u8], options: &Options, numbers: &[usize]) -> Result<Table, SheetError> {
    let text = holdfast_tabular::read_as(
        bytes.to_vec(),
        &options.with_limit(crate::MAX_UNPACKED_BYTES),
        SHAPE.charset,
    )?;
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let is_date = |(field, _): &(String, String)| field.ends_with(&format!("{MAPPED}date"));
    let date = options
        .columns
        .iter()
        .position(is_date)
        .and_then(|index| numbers[index].checked_sub(1));
    let date = date.ok_or_else(|| {
        SheetError::of_file("`columns` needs the number of the date column, such as `date=1`")
    })?;

    // A comma may also be a decimal mark, so it is chosen only if no other delimiter fits as well.
    let needed = numbers.iter().copied().max().unwrap_or(1);
    let fitting = |separator: &u8| {
        let rows = Rows::new(&text, *separator)
            .take(SAMPLE_ROWS)
            .filter(|row| row.cells.len() >= needed);
        rows.filter(|row| Day::parse(&row.cells[date].unescaped()).is_some())
            .count()
    };
    let separator = options
        .delimiter
        .or_else(|| b",|;\t".iter().copied().max_by_key(fitting))
        .unwrap_or(b',');
    let width = Rows::new(&text, separator)
        .map(|row| row.cells.len())
        .max()
        .unwrap_or(0)
        .min(MAX_COLUMNS);
    if let Some(number) = numbers.iter().find(|number| !(1..=width).contains(*number)) {
        return Err(SheetError::of_file(format!(
            "`columns` names column {number}, but the file has {width} columns"
        )));
    }

    // Only the added header may match, even if the file has its own.
    let shape = Shape {
        score: |header| {
            if header.iter().any(|cell| cell.contains(MAPPED)) {
                usize::from(header[0].starts_with('1'))
            } else {
                0
            }
        },
        ..SHAPE
    };
    let header: Vec<String> = (1..=width).map(|number| number.to_string()).collect();
    let text = format!(
        "{}\n{text}",
        header.join(&char::from(separator).to_string())
    );
    let mut options = options.clone();
    options.encoding = Some(UTF_8);
    options.delimiter = Some(separator);
    options.sheet = None;
    let table = Table::read(text.as_bytes(), &shape, &options);
    let mut table = table.map_err(|error| SheetError {
        row: error.row.map(|row| row - 1),
        ..error
    })?;
    for row in &mut table.rows {
        row.number -= 1;
    }

    // A leading row with a malformed date is an error, not a title.
    let is_title = |row: &&Record| {
        row.filled().count() < 2
            || row
                .get(date)
                .is_none_or(|cell| !cell.contains(|c: char| c.is_ascii_digit()))
    };
    let titles = table.rows.iter().take_while(is_title).count();
    if titles == table.rows.len() {
        return Err(SheetError::of_file(format!(
            "column {} has no dates: correct `columns`",
            date + 1
        )));
    }
    table.titles = table.rows.drain(..titles).collect();
    Ok(table)
}
