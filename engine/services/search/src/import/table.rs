//! Reads a table with any common separator, skipping titles above the header.

use super::{Known, Record, RecordError, Records, column::Column};
use holdfast_fulltext::source::object;
use holdfast_tabular::{Layout, Options, Row, Rows};

/// Derives unique, valid field names from a header.
fn names(header: &[String], options: &Options) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    for (number, cell) in (1..).zip(header) {
        let name = options
            .field(cell)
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

pub(super) fn read<'a>(text: &'a str, known: &Known, options: &Options) -> Records<'a> {
    let layout = Layout::detect(text, options.delimiter);
    let separator = layout.separator;
    let start = layout.header;
    let rows =
        || Rows::new(text, separator).filter(move |row| row.line >= start && !row.is_empty());
    let header = rows().next().map_or(Vec::new(), |row| row.cells);
    let header: Vec<String> = header.iter().map(|cell| cell.unescaped().into()).collect();
    if let Err(error) = options.check_header(&header) {
        let record = Record {
            line: start as usize,
            id: None,
            source: Err(error.to_string()),
        };
        return Records {
            mappings: Default::default(),
            warnings: Vec::new(),
            records: Box::new([record].into_iter()),
        };
    }

    let mut columns: Vec<Column> = names(&header, options)
        .into_iter()
        .map(|name| Column::new(name, separator, known, options))
        .collect();
    // Concatenated files repeat the header.
    let body = |header: Vec<String>| {
        rows().filter(move |row| {
            let cells = row.cells.iter().map(|cell| cell.unescaped());
            row.extent.has_open_quote || !cells.eq(header.iter().map(String::as_str))
        })
    };
    for row in body(header.clone()).filter(|row| check(row, header.len()).is_ok()) {
        columns
            .iter_mut()
            .zip(&row.cells)
            .for_each(|(column, cell)| column.see(&cell.unescaped()));
    }

    let mappings = columns
        .iter()
        .filter_map(|column| Some((column.name.clone(), column.mapping()?)))
        .collect();
    let titles = layout
        .titles
        .iter()
        .map(|line| format!("skipped line {line}: treated as a title above the header"));
    let warnings = titles
        .chain(columns.iter().filter_map(Column::warning))
        .collect();
    let records = body(header).map(move |row| {
        let members = columns
            .iter()
            .zip(&row.cells)
            .filter_map(|(column, cell)| Some((&column.name, column.json(&cell.unescaped())?)));
        Record {
            line: row.line as usize,
            id: None,
            source: check(&row, columns.len())
                .map(|()| object(members))
                .map_err(String::from),
        }
    });
    Records {
        mappings,
        warnings,
        records: Box::new(records),
    }
}

fn check(row: &Row<'_>, width: usize) -> Result<(), RecordError> {
    if row.extent.has_open_quote {
        return Err(RecordError::UnterminatedQuote {
            last_line: row.line + row.extent.lines - 1,
        });
    }
    if row
        .cells
        .iter()
        .skip(width)
        .all(|cell| cell.text.is_empty())
    {
        Ok(())
    } else {
        Err(RecordError::TooManyCells {
            cells: row.cells.len(),
            width,
        })
    }
}
