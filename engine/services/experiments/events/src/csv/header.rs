//! The search for the header.

use super::split;
use crate::{
    Fault, Kind, Options,
    cells::{is_blank, quote, trim},
    columns::{Field, Layout},
    input::Ending,
    parse_time,
};

const SEPARATORS: [u8; 4] = [b',', b';', b'\t', b'|'];
/// The header is among the first so many lines that are not empty.
const MAX_TITLES: usize = 50;
/// A header has at most so many columns, as a spreadsheet does.
const MAX_COLUMNS: usize = 16_384;

/// A record that names the columns.
#[derive(Clone)]
pub struct Header {
    pub layout: Layout,
    pub separator: u8,
    /// The number of columns up to the last one that has a name.
    pub named: usize,
}

impl Header {
    /// Reads the first record of a text with the separator that gives the most known columns. The header may lack some that it needs.
    pub fn best(
        kind: Kind,
        options: &Options,
        text: &str,
        declared: Option<u8>,
    ) -> Option<(Header, split::Extent)> {
        let mut cells = Vec::new();
        let candidates = SEPARATORS
            .into_iter()
            .chain(declared)
            .filter_map(|separator| {
                let extent = split::record(text, separator, Ending::Final, &mut cells).ok()?;
                if !(2..=MAX_COLUMNS).contains(&cells.len()) {
                    return None;
                }
                let named = cells.iter().rposition(|cell| !cell.text.is_empty())? + 1;
                let names = cells
                    .iter()
                    .map(|cell| cell.unescaped().into_owned())
                    .collect();
                let layout = Layout::new(kind, options, names);
                Some((
                    Header {
                        layout,
                        separator,
                        named,
                    },
                    extent,
                ))
            });
        candidates
            .max_by_key(|(header, _)| (header.layout.missing().is_none(), header.layout.used.len()))
    }

    /// Returns true if a line has a time, a unit and a name in this header's columns.
    fn fits(&self, line: &str, options: &Options) -> bool {
        let mut cells = Vec::new();
        let is_record = split::record(line, self.separator, Ending::Final, &mut cells).is_ok();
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
    /// The separator that a line such as `sep=;` names.
    pub declared: Option<u8>,
    /// The bytes up to the first row.
    pub length: usize,
    /// The line of the first row.
    pub line: u64,
}

/// Finds the header. Returns `None` if the text has only empty lines.
pub fn find(kind: Kind, options: &Options, text: &str) -> Result<Option<Start>, Fault> {
    let (mut at, mut line, mut declared) = (0, 1, None);
    let mut titles: Vec<(u64, &str)> = Vec::new();
    let mut nearest: Option<(u64, Layout)> = None;
    while at < text.len() && titles.len() < MAX_TITLES {
        let rest = &text[at..];
        let end = rest.find(['\n', '\r']).unwrap_or(rest.len());
        let content = &rest[..end];
        if let Some(separator) = declared_separator(content) {
            declared = Some(separator);
        } else if !is_empty(content) {
            match Header::best(kind, options, rest, declared) {
                Some((header, extent)) if header.layout.missing().is_none() => {
                    if let Some((line, _)) =
                        titles.iter().find(|(_, title)| header.fits(title, options))
                    {
                        return Err(Fault::of_line(
                            *line,
                            "this row is above the header: move the header to the top",
                        ));
                    }
                    let titles = titles
                        .iter()
                        .map(|(_, title)| trim(title).to_owned())
                        .collect();
                    return Ok(Some(Start {
                        header,
                        titles,
                        declared,
                        length: at + extent.length,
                        line: line + extent.lines,
                    }));
                }
                Some((header, _))
                    if header.layout.used.len()
                        > nearest.as_ref().map_or(0, |(_, near)| near.used.len()) =>
                {
                    nearest = Some((line, header.layout));
                }
                _ => {}
            }
            titles.push((line, content));
        }
        at += end
            + if rest[end..].starts_with("\r\n") {
                2
            } else {
                1
            };
        line += 1;
    }
    match titles.first() {
        Some(&(line, first)) => Err(no_header(kind, nearest, line, first)),
        None => Ok(None),
    }
}

fn no_header(kind: Kind, nearest: Option<(u64, Layout)>, line: u64, first: &str) -> Fault {
    if let Some((line, layout)) = nearest
        && let Some(field) = layout.missing()
    {
        let (word, names) = (field.word(kind), quote(&layout.names().join(", ")));
        return Fault::of_line(
            line,
            format!(
                "the header {names} has no column for the {word}: name it with `columns.{word}`"
            ),
        );
    }
    let (first, name) = (quote(first), Field::Name.word(kind));
    Fault::of_line(
        line,
        format!(
            "{first} is no header: begin the file with one such as `time,unit,{name}`, or set `columns`"
        ),
    )
}

/// Reads a line such as `sep=;`.
pub fn declared_separator(line: &str) -> Option<u8> {
    let line = line.trim_start_matches(['\u{FEFF}', '"']);
    let (word, rest) = line
        .split_at_checked(4)
        .filter(|(_, rest)| rest.len() <= 64)?;
    let separator = rest
        .bytes()
        .next()
        .filter(|byte| *byte == b'\t' || (byte.is_ascii_punctuation() && *byte != b'"'))?;
    (word.eq_ignore_ascii_case("sep=") && is_empty(&rest[1..])).then_some(separator)
}

/// Returns true for a line with only empty cells, or with a rule such as `---+---`.
pub fn is_empty(line: &str) -> bool {
    line.chars()
        .all(|c| is_blank(c) || ",;|\"-+=:\0".contains(c))
}
