//! CSV record scanner.

mod header;

use crate::{
    Fault, Kind, MAX_ROW, Options,
    cells::{is_digits, quote},
    columns::{FIELDS, Field},
    json::Json,
    rows::{Record, Scanner, Sink},
};
use header::Header;
use holdfast_tabular::{
    Cell, Form, Mark, Separators, Splitter, Stop, is_empty_line, line_breaks, trim,
};
use holdfast_text::{Ending, Window};
use std::io::BufRead;

const OPEN_QUOTE: &str =
    "unterminated quote: enclose the cell in quotes, and double each quote inside it";

/// Scans the rows below a header.
#[derive(Clone)]
pub struct Csv<'a> {
    options: &'a Options,
    header: Header,
    /// The title lines above the first header, which recur in concatenated exports.
    titles: Vec<String>,
    separators: Separators,
    line: u64,
    /// The minimum number of trailing empty cells by which rows exceed the header, if known.
    padding: Option<usize>,
    is_announced: bool,
    /// The scanner of the rows that have fields as JSON text.
    objects: Json<'a>,
}

impl<'a> Csv<'a> {
    /// Reads the input up to its first row. Returns `None` if it is empty.
    pub fn open(
        kind: Kind,
        options: &'a Options,
        delimiter: Option<u8>,
        input: &mut Window<'_>,
    ) -> Result<Option<Csv<'a>>, Fault> {
        let start = header::find(kind, options, delimiter, input.text())?;
        let reaches_end = start
            .as_ref()
            .is_none_or(|start| start.length == input.text().len());
        if reaches_end && input.ending() == Ending::Open {
            return Err(Fault::of_file(
                "no header found in the first 4 MiB of the file",
            ));
        }
        Ok(start.map(|start| {
            input.consume(start.length);
            Csv {
                options,
                header: start.header,
                titles: start.titles,
                separators: start.separators,
                line: start.line,
                padding: None,
                is_announced: false,
                objects: Json::new(kind, options),
            }
        }))
    }

    fn announce(&self, sink: &mut impl Sink) {
        let layout = &self.header.layout;
        for note in layout.notes.iter().chain(&layout.note_on_values()) {
            sink.note(note);
        }
        if let Some(title) = self.titles.first() {
            sink.note(&format!(
                "Ignored the text above the header: {}.",
                quote(title)
            ));
        }
    }

    /// Passes a record to the sink.
    #[inline]
    fn take(&mut self, cells: &[Cell<'_>], sink: &mut impl Sink) -> Result<(), Fault> {
        match cells.len() > self.header.named {
            true => self.check_width(cells)?,
            false if cells.len() > 1 => self.padding = Some(0),
            false => {}
        }
        let layout = &self.header.layout;
        match self.header.embedded.and_then(|column| cells.get(column)) {
            Some(cell) if cell.text.starts_with('{') => {
                let names = layout.names().iter().map(String::as_str);
                let named = names.zip(cells.iter().map(|cell| cell.unescaped()));
                return self.objects.take_cells(self.line, named, sink);
            }
            // A later header must not pass for an event without a variant.
            Some(_) if layout.column(Field::Name).is_none() && !self.has_time(cells) => {
                return Err(Fault::of_line(self.line, "the row has no time"));
            }
            _ => {}
        }

        let mut record = Record {
            line: self.line,
            layout,
            cells: [""; FIELDS],
            cell: &|column| {
                cells
                    .get(column)
                    .map(|cell| cell.unescaped().into_owned())
                    .unwrap_or_default()
            },
            has_json_number: false,
            customary_mark: Mark::customary(self.header.separator),
        };
        let mut has_escapes = false;
        for &(field, column) in &layout.used {
            let Some(cell) = cells.get(column) else {
                continue;
            };
            if cell.form == Form::Broken {
                return Err(record.fault(
                    field,
                    format!("{} has text after its closing quote", quote(cell.text)),
                ));
            }
            has_escapes |= cell.form == Form::Escaped;
            record.cells[field as usize] = cell.text;
        }
        record.check_twins(|column| cells.get(column).map_or("", |cell| cell.text))?;
        if !has_escapes {
            return sink.take(&record);
        }
        let texts: Vec<_> = cells.iter().map(|cell| cell.unescaped()).collect();
        for &(field, column) in &layout.used {
            record.cells[field as usize] = texts.get(column).map_or("", |text| text);
        }
        sink.take(&record)
    }

    /// Checks a record with more cells than the header has names. It may have trailing separators, or a cell split by
    /// an unquoted separator.
    fn check_width(&mut self, cells: &[Cell<'_>]) -> Result<(), Fault> {
        let layout = &self.header.layout;
        let separator = self.header.separator;
        let width = layout.names().len();
        let is_filled = |from: usize| cells.iter().skip(from).any(|cell| !cell.text.is_empty());
        let extra = cells.len().saturating_sub(width);
        let halves = layout
            .column(Field::Value)
            .and_then(|column| cells.get(column..column + 2));
        let may_be_cut = separator == b',' && halves.is_some_and(may_be_one_number);
        let found = cells.len();
        let named = self.header.named;
        if may_be_cut && (is_filled(named) || extra > self.padding.unwrap_or(0)) {
            let reason = format!(
                "the row has {found} cells but the header has {named}: quote numbers that contain a comma"
            );
            return Err(Fault {
                column: layout.name(Field::Value),
                ..Fault::of_line(self.line, reason)
            });
        }
        if is_filled(width) {
            let separator = char::from(separator);
            let reason = format!(
                "the row has {found} cells but the header has {named}: quote cells that contain {separator:?}"
            );
            return Err(Fault::of_line(self.line, reason));
        }
        if !may_be_cut {
            self.padding = Some(self.padding.map_or(extra, |min| min.min(extra)));
        }
        Ok(())
    }

    /// Returns whether a record has several cells and its time begins with a digit, which distinguishes it from titles
    /// and headers.
    fn has_time(&self, cells: &[Cell<'_>]) -> bool {
        let time = self
            .header
            .layout
            .column(Field::Time)
            .and_then(|column| cells.get(column));
        cells.len() > 2
            && time.is_some_and(|cell| cell.text.starts_with(|c: char| c.is_ascii_digit()))
    }

    /// Handles a record that is not a data row: an empty line, a comment, or another title or header. Anything else is
    /// an error.
    #[cold]
    fn other(&mut self, text: &str, fault: Fault, sink: &mut impl Sink) -> Result<(), Fault> {
        let line = trim(text);
        if is_empty_line(line)
            || self.titles.iter().any(|title| title == line)
            || self.separators.declare(text)
        {
            return Ok(());
        }
        let count = line
            .strip_prefix('(')
            .and_then(|rest| rest.strip_suffix(" rows)").or(rest.strip_suffix(" row)")));
        let is_comment = line.starts_with('#') && !line.contains(char::from(self.header.separator));
        if is_comment || count.is_some_and(is_digits) {
            sink.note("Comment lines and row count lines are ignored.");
            return Ok(());
        }
        match Header::best(self.header.layout.kind, self.options, text, self.separators) {
            Some((header, _)) if header.layout.missing().is_none() => {
                self.header = header;
                self.announce(sink);
                Ok(())
            }
            // The columns of the rows below this header are unknown.
            Some((header, _))
                if header.layout.used.len() >= 2 && header.layout.column(Field::Time).is_some() =>
            {
                Err(Fault::of_line(
                    self.line,
                    format!("the additional header {} is missing a column", quote(line)),
                ))
            }
            _ => sink.reject(fault),
        }
    }
}

/// Returns true for cells such as `39` and `70 €`.
fn may_be_one_number(halves: &[Cell<'_>]) -> bool {
    let is_digit = |c: char| c.is_ascii_digit();
    let [integer, rest] = halves else {
        return false;
    };
    let are_bare = integer.form == Form::Bare && rest.form == Form::Bare;
    are_bare
        && integer.text.ends_with(is_digit)
        && rest.text.starts_with(is_digit)
        && !rest.text.contains(['-', ':', '/'])
}

impl Scanner for Csv<'_> {
    fn scan(&mut self, text: &str, ending: Ending, sink: &mut impl Sink) -> Result<usize, Fault> {
        if !std::mem::replace(&mut self.is_announced, true) {
            self.announce(sink);
        }
        let mut at = 0;
        let mut cells = Vec::new();
        while at < text.len() {
            let rest = &text[at..];
            let extent = match Splitter::lenient(self.header.separator)
                .row(rest, ending, &mut cells)
            {
                Ok(extent) if extent.has_open_quote => {
                    return Err(Fault::of_line(self.line, OPEN_QUOTE));
                }
                Ok(extent) if extent.length <= MAX_ROW => extent,
                Err(Stop::More) if rest.len() <= MAX_ROW => break,
                Err(Stop::OpenQuote)
                    if line_breaks(rest.trim_end().as_bytes()) == 0 && ending == Ending::Final =>
                {
                    sink.reject(Fault::of_line(self.line, OPEN_QUOTE))?;
                    return Ok(text.len());
                }
                Err(Stop::OpenQuote) => return Err(Fault::of_line(self.line, OPEN_QUOTE)),
                _ => {
                    return Err(Fault::of_line(
                        self.line,
                        "the row exceeds 1 MiB or has an unterminated quote",
                    ));
                }
            };
            match self.take(&cells, sink) {
                Ok(())
                    if cells.len() < self.header.named
                        && extent.length == rest.len()
                        && !rest.ends_with(['\n', '\r']) =>
                {
                    sink.note(&format!("The last line ({}) has fewer cells than the header: the file may be truncated.", self.line));
                }
                Ok(()) => {}
                Err(error) if self.has_time(&cells) => sink.reject(error)?,
                Err(error) => self.other(&rest[..extent.length], error, sink)?,
            }
            at += extent.length;
            self.line += extent.lines;
        }
        Ok(at)
    }

    fn learn(&mut self, scout: Self) {
        self.padding = scout.padding;
        self.objects.learn(scout.objects);
    }
}
