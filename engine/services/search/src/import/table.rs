//! Reads a table with any usual separator, and finds its header under a title.

use super::{Known, Lines, Record, Records, column::Column};
use csv::{ReaderBuilder, StringRecord, Trim};
use holdfast_fulltext::source::object;

/// The number of rows by which separator and header are chosen.
const SAMPLE: usize = 50;

struct Row {
    line: usize,
    cells: StringRecord,
    /// The number of further lines that it has swallowed, because a quote is not closed where its cell ends.
    swallowed: usize,
}

impl Row {
    fn filled(&self) -> usize {
        self.cells.iter().filter(|cell| !cell.is_empty()).count()
    }
}

/// Returns the rows that are not empty.
fn rows(text: &str, separator: u8) -> impl Iterator<Item = Row> + Send {
    let mut reader = ReaderBuilder::new()
        .delimiter(separator)
        .has_headers(false)
        .flexible(true)
        .trim(Trim::All)
        .from_reader(text.as_bytes());
    let mut lines = Lines::of(text);
    let all = std::iter::from_fn(move || {
        let (rest, mut cells) = (
            text[reader.position().byte() as usize..].trim_start_matches(['\r', '\n']),
            StringRecord::new(),
        );
        reader
            .read_record(&mut cells)
            .ok()
            .filter(|is_read| *is_read)?;
        let written = text[text.len() - rest.len()..reader.position().byte() as usize].trim_end();
        let is_closed = |cell: &str| {
            written
                .rsplit_once(&cell.replace('"', "\"\""))
                .is_some_and(|(_, after)| after.trim_start().starts_with('"'))
        };
        let swallowed = if cells
            .iter()
            .filter(|cell| cell.contains('\n'))
            .all(is_closed)
        {
            0
        } else {
            written.matches('\n').count()
        };
        Some(Row {
            line: lines.at(text.len() - rest.len()),
            cells,
            swallowed,
        })
    });
    all.filter(|row| row.filled() > 0 && !(row.line == 1 && row.cells[0].starts_with("sep=")))
}

/// Returns how many of the first rows have the commonest number of cells, and that number.
fn usual_width(text: &str, separator: u8) -> (usize, usize) {
    let widths: Vec<usize> = rows(text, separator)
        .take(SAMPLE)
        .map(|row| row.cells.len())
        .collect();
    let count = |width: &usize| widths.iter().filter(|other| *other == width).count();
    let usual = widths
        .iter()
        .filter(|width| **width > 1)
        .map(|width| (count(width), *width))
        .max();
    usual
        .filter(|(rows, _)| *rows >= count(&1))
        .unwrap_or((0, 1))
}

/// Makes different, valid names of fields.
fn names(header: &StringRecord) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    for (number, cell) in (1..).zip(header) {
        let name = cell
            .trim_matches('.')
            .replace('.', "_")
            .split_whitespace()
            .collect::<Vec<_>>()
            .join("_");
        names.push(match name.as_str() {
            "" => format!("column_{number}"),
            _ if names.contains(&name) => format!("{name}_{number}"),
            _ => name,
        });
    }
    names
}

pub(super) fn read<'a>(text: &'a str, known: &Known) -> Records<'a> {
    // Of equally good ones the last wins, and so for a single column one that texts do not have.
    let separator = [b'|', b',', b';', b'\t']
        .into_iter()
        .max_by_key(|separator| usual_width(text, *separator))
        .unwrap_or(b',');
    let (_, width) = usual_width(text, separator);
    let is_header = |row: Row| {
        row.cells.len() + 1 >= width && (row.filled() * 2 > width || row.cells[0].is_empty())
    };
    let above = rows(text, separator)
        .take(SAMPLE)
        .position(is_header)
        .unwrap_or(0);
    let header = rows(text, separator)
        .nth(above)
        .map(|row| row.cells)
        .unwrap_or_default();
    let mut columns: Vec<Column> = names(&header)
        .into_iter()
        .map(|name| Column::new(name, separator, known))
        .collect();
    let body = |header: StringRecord| {
        rows(text, separator)
            .skip(above)
            .filter(move |row| row.cells != header)
    };
    for row in body(header.clone()).filter(|row| check(row, header.len()).is_ok()) {
        columns
            .iter_mut()
            .zip(&row.cells)
            .for_each(|(column, cell)| column.see(cell));
    }
    let mappings = columns
        .iter()
        .filter_map(|column| Some((column.name.clone(), column.mapping()?)))
        .collect();
    let titles = rows(text, separator)
        .take(above)
        .map(|row| format!("line {} is skipped as a title above the header", row.line));
    let doubts = titles
        .chain(columns.iter().filter_map(Column::doubt))
        .collect();
    let records = body(header).map(move |row| {
        let members = columns
            .iter()
            .zip(&row.cells)
            .filter_map(|(column, cell)| Some((&column.name, column.json(cell)?)));
        Record {
            line: row.line,
            id: None,
            source: check(&row, columns.len()).map(|()| object(members)),
        }
    });
    Records {
        mappings,
        doubts,
        records: Box::new(records),
    }
}

fn check(row: &Row, width: usize) -> Result<(), String> {
    if row.swallowed > 0 {
        return Err(format!(
            "a quote is not closed, so everything up to line {} is left out",
            row.line + row.swallowed
        ));
    }
    match row.cells.iter().skip(width).all(str::is_empty) {
        true => Ok(()),
        false => Err(format!(
            "it has {} cells, and the header has {width}; a cell with the separator needs quotes",
            row.cells.len()
        )),
    }
}
