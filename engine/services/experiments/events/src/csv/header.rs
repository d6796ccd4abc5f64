//! Header detection.

use crate::{
    Fault, Kind, Options,
    cells::quote,
    columns::{Field, Layout},
    parse_time,
};
use holdfast_tabular::{Extent, Line, Separators, Splitter, top_lines, trim};
use holdfast_text::Ending;

/// The maximum number of columns in a header, as in a spreadsheet.
const MAX_COLUMNS: usize = 16_384;

/// A record that names the columns.
#[derive(Clone)]
pub struct Header {
    pub layout: Layout,
    pub separator: u8,
    /// The number of columns up to the last one that has a name.
    pub named: usize,
    /// The column that has further fields as JSON text.
    pub embedded: Option<usize>,
}

impl Header {
    /// Parses the first record using the separator that yields the most known columns. The header may lack required
    /// columns.
    pub fn best(
        kind: Kind,
        options: &Options,
        text: &str,
        separators: Separators,
    ) -> Option<(Header, Extent)> {
        let splits = separators.split(text);
        let candidates = splits.filter_map(|split| {
            if !(2..=MAX_COLUMNS).contains(&split.cells.len()) {
                return None;
            }
            let names = split.cells.iter().map(|cell| cell.unescaped().into_owned());
            let layout = Layout::new(kind, options, names.collect());
            let header = Header {
                named: split.cells.iter().rposition(|cell| !cell.text.is_empty())? + 1,
                embedded: layout.embedded(),
                layout,
                separator: split.separator,
            };
            Some((header, split.extent))
        });
        candidates
            .max_by_key(|(header, _)| (header.layout.missing().is_none(), header.layout.used.len()))
    }

    /// Returns whether a line has a time, a unit and a name in this header's columns.
    fn fits(&self, line: &str, options: &Options) -> bool {
        let mut cells = Vec::new();
        let is_record = Splitter::lenient(self.separator)
            .row(line, Ending::Final, &mut cells)
            .is_ok();
        let cell = |field| {
            self.layout
                .column(field)
                .and_then(|column| cells.get(column))
                .map_or("", |cell| cell.text)
        };
        let has_time = [Field::Time, Field::Date]
            .into_iter()
            .any(|field| parse_time(cell(field), options).is_ok());
        is_record && has_time && !cell(Field::Unit).is_empty() && !cell(Field::Name).is_empty()
    }
}

/// The header and the lines above it.
pub struct Start {
    pub header: Header,
    pub titles: Vec<String>,
    /// The separators that a later header may use.
    pub separators: Separators,
    /// The byte offset of the first row.
    pub length: usize,
    /// The line number of the first row.
    pub line: u64,
}

/// Finds the header. Returns `None` if the text has only empty lines.
pub fn find(
    kind: Kind,
    options: &Options,
    delimiter: Option<u8>,
    text: &str,
) -> Result<Option<Start>, Fault> {
    let mut titles: Vec<Line<'_>> = Vec::new();
    let mut nearest: Option<(u64, Layout)> = None;
    for line in top_lines(text, Separators::new(delimiter)) {
        let max_used = nearest.as_ref().map_or(0, |(_, near)| near.used.len());
        match Header::best(kind, options, line.rest, line.separators) {
            Some((header, extent)) if header.layout.missing().is_none() => {
                if let Some(row) = titles.iter().find(|title| header.fits(title.text, options)) {
                    let reason = "this row is above the header: move the header to the top";
                    return Err(Fault::of_line(row.number, reason));
                }
                return Ok(Some(Start {
                    header,
                    titles: titles.iter().map(|title| trim(title.text).into()).collect(),
                    separators: line.separators,
                    length: line.offset + extent.length,
                    line: line.number + extent.lines,
                }));
            }
            Some((header, _)) if header.layout.used.len() > max_used => {
                nearest = Some((line.number, header.layout));
            }
            _ => {}
        }
        titles.push(line);
    }

    match titles.first() {
        Some(first) => Err(no_header(kind, nearest, first.number, first.text)),
        None => Ok(None),
    }
}

fn no_header(kind: Kind, nearest: Option<(u64, Layout)>, line: u64, first: &str) -> Fault {
    if let Some((line, layout)) = nearest
        && let Some(field) = layout.missing()
    {
        let word = field.word(kind);
        let names = quote(&layout.names().join(", "));
        return Fault::of_line(
            line,
            format!("the header {names} has no column for the {word}: set `columns.{word}`"),
        );
    }
    let first = quote(first);
    let name = Field::Name.word(kind);
    Fault::of_line(
        line,
        format!(
            "{first} is not a header: start the file with a header such as `time,unit,{name}`, or set `columns`"
        ),
    )
}
