//! Parses URL lists, whether hand-written or exported by programs.

use super::Listing;
use holdfast_tabular::{
    Cell, Error, Line, Options, Reader, Separators, Split, Splitter, top_lines,
};
use serde::Deserialize;
use std::io::{self, BufRead, Read};

/// The number of leading non-empty lines searched for the header.
const TOP_LINES: usize = 10;
/// The accepted column names for the URL, `lastmod`, `changefreq` and `priority`, in lower case and with letters only.
const COLUMNS: [&[&str]; 4] = [
    &[
        "url", "urls", "loc", "address", "link", "page", "pageurl", "path", "location",
    ],
    &[
        "lastmod",
        "lastmodified",
        "modified",
        "updated",
        "updatedat",
        "date",
    ],
    &["changefreq", "changefrequency", "frequency"],
    &["priority"],
];

fn line_error(line: u64, reason: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("line {line}: {reason}"))
}

/// Calls `visit` for every page in a list: one URL per line, a table, or JSON with the fields of [`Listing`]. A table is
/// recognised by its header, or by a file name that ends in `.csv` or `.tsv`.
pub fn read_list(
    name: &str,
    input: &mut dyn Read,
    visit: &mut dyn FnMut(Listing) -> io::Result<()>,
) -> io::Result<()> {
    let mut input = holdfast_tabular::open(input, &Options::default()).map_err(unreadable)?;
    let begin = input.text();
    let is_comment = |line: &&str| matches!(line.trim_ascii().as_bytes(), [] | [b'#' | b'`', ..]);
    let remarks = begin.split_inclusive(['\n', '\r']).take_while(is_comment);
    let start: usize = remarks.map(str::len).sum();
    let first = begin[start..].trim_ascii_start().bytes().next();
    let header = find_header(begin).or_else(|| guess_header(name, begin));

    match (first, header) {
        (Some(b'<'), _) => Err(line_error(1, "this is XML or HTML, not a list of URLs")),
        (Some(b'{' | b'['), _) => {
            input.consume(start);
            read_json(input, visit)
        }
        (_, Some(header)) => {
            input.consume(header.length);
            let rows = Reader::new(input, Splitter::lenient(header.separator));
            read_table(rows, &header, visit)
        }
        // No URL has this separator, so each line is one cell.
        _ => read_lines(Reader::new(input, Splitter::lenient(0)), visit),
    }
}

fn unreadable(error: Error) -> io::Error {
    match error {
        Error::Io(error) => error,
        other => io::Error::new(io::ErrorKind::InvalidData, other),
    }
}

/// Advances to the next row. Returns its line number, offset by the `above` lines that the reader has not seen, or
/// `None` at the end.
fn next_row(rows: &mut Reader<'_>, above: u64) -> io::Result<Option<u64>> {
    match rows.advance() {
        Ok(false) => Ok(None),
        Ok(true) if !rows.extent().has_open_quote => Ok(Some(above + rows.line())),
        Ok(true) | Err(Error::OpenQuote(_)) => {
            Err(unreadable(Error::OpenQuote(above + rows.line())))
        }
        Err(error) => Err(unreadable(error)),
    }
}

fn text_of(text: &str) -> String {
    text.trim().trim_matches('"').to_owned()
}

fn read_lines(
    mut lines: Reader<'_>,
    visit: &mut dyn FnMut(Listing) -> io::Result<()>,
) -> io::Result<()> {
    while let Some(number) = next_row(&mut lines, 0)? {
        let mut url = text_of(lines.text());
        url.truncate(
            url.find(" #")
                .map_or(url.len(), |comment| url[..comment].trim_end().len()),
        );
        if !url.is_empty() && !url.starts_with('#') {
            if has_columns(&url) {
                let reason = "the line has several columns; name them in a header line, such as `url,lastmod`";
                return Err(line_error(number, reason));
            }
            visit(Listing {
                url,
                ..Listing::default()
            })?;
        }
    }
    Ok(())
}

/// Returns whether a line is a table row rather than a URL, which may also contain commas.
fn has_columns(line: &str) -> bool {
    let mut rest = line.split([',', ';']).skip(1);
    let is_cell = |cell: &str| cell.contains([' ', '"']) || super::w3c_date(cell).is_some();
    line.contains('\t') || (line.contains('/') && rest.any(is_cell))
}

struct Header {
    /// The number of lines before the first row.
    lines: u64,
    /// The length of those lines in bytes.
    length: usize,
    separator: u8,
    /// The indexes of the [`COLUMNS`].
    indexes: [Option<usize>; 4],
}

/// Splits a line at the most preferred separator that it contains, or else at commas.
fn split(line: Line<'_>) -> Option<Split<'_>> {
    let rank = |split: &Split<'_>| match split.cells.len() {
        1 => u8::from(split.separator == b','),
        _ if split.separator == b',' => 2,
        _ => 3,
    };
    line.splits().max_by_key(rank)
}

/// Searches the first lines for a header, because a title may precede it.
fn find_header(begin: &str) -> Option<Header> {
    let mut lines = top_lines(begin, Separators::new(None)).take(TOP_LINES);
    lines.find_map(|line| {
        let split = split(line)?;
        let indexes = column_indexes(&split.cells);
        let is_header = indexes[0].is_some() && !line.text.contains("//");
        is_header.then_some(Header {
            lines: line.number - 1 + split.extent.lines,
            length: line.offset + split.extent.length,
            separator: split.separator,
            indexes,
        })
    })
}

/// Finds the [`COLUMNS`] in a header.
fn column_indexes(cells: &[Cell<'_>]) -> [Option<usize>; 4] {
    let name = |cell: &Cell<'_>| {
        let name = cell.text.to_ascii_lowercase();
        name.replace(|c: char| !c.is_ascii_alphabetic() && c != '/', "")
    };
    let names: Vec<String> = cells.iter().map(name).collect();
    let index_of = |known: &[&str]| {
        known
            .iter()
            .find_map(|known| names.iter().position(|name| name == known))
    };
    COLUMNS.map(index_of)
}

/// Finds the URL column of a table that has no header, or no known name for that column.
fn guess_header(name: &str, begin: &str) -> Option<Header> {
    let name = name.to_ascii_lowercase();
    let is_url = |cell: &Cell<'_>| {
        ["http://", "https://", "/"]
            .iter()
            .any(|start| cell.text.starts_with(start))
    };
    let mut above: Option<Line<'_>> = None;
    for line in top_lines(begin, Separators::new(None)).take(TOP_LINES) {
        if let Some(row) = split(line)
            && let Some(index) = row.cells.iter().position(is_url)
        {
            let above = above.filter(|above| row.cells.len() > 1 && !above.text.starts_with('#'));
            let mut splits = above.into_iter().flat_map(Line::splits);
            let header =
                splits.find(|split| split.separator == row.separator && split.cells.len() > 1);
            let mut indexes = header
                .as_ref()
                .map_or([None; 4], |header| column_indexes(&header.cells));
            indexes[0] = Some(index);

            let is_table = header.is_some()
                || [".csv", ".tsv", ".xlsx"]
                    .iter()
                    .any(|end| name.contains(end));
            return is_table.then_some(Header {
                lines: line.number - 1,
                length: line.offset,
                separator: row.separator,
                indexes,
            });
        }
        above = Some(line);
    }
    None
}

fn read_table(
    mut rows: Reader<'_>,
    header: &Header,
    visit: &mut dyn FnMut(Listing) -> io::Result<()>,
) -> io::Result<()> {
    while let Some(line) = next_row(&mut rows, header.lines)? {
        let cell = |index: Option<usize>| {
            let text = text_of(&rows.cells().nth(index?)?.unescaped());
            Some(text).filter(|text| !text.is_empty())
        };
        let [Some(url), lastmod, frequency, priority] = header.indexes.map(cell) else {
            continue;
        };
        let frequency = frequency.map(|word| serde_json::from_value(word.to_lowercase().into()));
        let priority = priority.map(|number| {
            let read = number.replace(',', ".").parse();
            read.map_err(|_| {
                line_error(
                    line,
                    format!("the priority `{number}` is not a valid number"),
                )
            })
        });
        visit(Listing {
            url,
            lastmod,
            changefreq: frequency
                .transpose()
                .map_err(|error| line_error(line, error))?,
            priority: priority.transpose()?,
            ..Listing::default()
        })?;
    }
    Ok(())
}

/// Parses a sequence of objects, or arrays of objects and URLs.
fn read_json(input: impl Read, visit: &mut dyn FnMut(Listing) -> io::Result<()>) -> io::Result<()> {
    let mut number = 0;
    for value in serde_json::Deserializer::from_reader(input).into_iter() {
        let values = match value? {
            serde_json::Value::Array(all) => all,
            single => vec![single],
        };
        for mut value in values {
            number += 1;
            // Table exporters write every cell as a string.
            if let Some(priority) = value["priority"]
                .as_str()
                .and_then(|text| text.parse::<f64>().ok())
            {
                value["priority"] = priority.into();
            }
            if let Some(word) = value["changefreq"].as_str().map(str::to_lowercase) {
                value["changefreq"] = word.into();
            }
            visit(match value {
                serde_json::Value::String(url) => Listing {
                    url,
                    ..Listing::default()
                },
                other => Listing::deserialize(other).map_err(|error| {
                    io::Error::new(
                        io::ErrorKind::InvalidData,
                        format!("entry {number}: {error}"),
                    )
                })?,
            })?;
        }
    }
    Ok(())
}
