//! Reads lists of URLs as people and programs save them.

use super::Listing;
use serde::Deserialize;
use std::io::{self, BufRead, BufReader, Cursor, Read};

/// The most bytes of a line.
const LINE_BYTES: u64 = 1 << 20;
/// The most bytes of a list in UTF-16, which is decoded as a whole.
const WIDE_BYTES: u64 = 1 << 30;
/// The bytes at the beginning that decide the format.
const BEGINNING: u64 = 64 << 10;
/// The names of the columns for the URL, `lastmod`, `changefreq` and `priority`, in lower case and without anything but letters.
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

fn refusal(line: u64, why: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("line {line}: {why}"))
}

/// Passes on the pages of a list: a URL in each line, a table, or JSON with the members of [`Listing`]. A table has a header, or a
/// file name that ends in `.csv` or `.tsv`.
pub fn read_list(
    name: &str,
    input: &mut dyn Read,
    each: &mut dyn FnMut(Listing) -> io::Result<()>,
) -> io::Result<()> {
    let mut begin = Vec::new();
    input.take(BEGINNING).read_to_end(&mut begin)?;
    if let Some((encoding, mark)) = encoding_rs::Encoding::for_bom(&begin) {
        begin.drain(..mark);
        if encoding != encoding_rs::UTF_8 {
            input.take(WIDE_BYTES).read_to_end(&mut begin)?;
            begin = encoding
                .decode_without_bom_handling(&begin)
                .0
                .into_owned()
                .into();
        }
    }
    let mut rest: Box<dyn Read> = Box::new(input);
    if !begin.contains(&b'\n') {
        to_line_feeds(&mut begin);
        rest = Box::new(LineFeeds(rest));
    }
    let is_remark = |line: &&[u8]| matches!(line.trim_ascii(), [] | [b'#' | b'`', ..]);
    let remarks = begin
        .split_inclusive(|byte| *byte == b'\n')
        .take_while(is_remark);
    let start: usize = remarks.map(<[u8]>::len).sum();
    let first = begin[start..].trim_ascii_start().first().copied();
    if matches!(first, Some(b'{' | b'[')) {
        begin.drain(..start);
    }
    let header = find_header(&begin).or_else(|| guess_header(name, &begin));
    let mut input = BufReader::with_capacity(1 << 16, Cursor::new(begin).chain(rest));
    match (first, header) {
        (Some(b'<'), _) => Err(refusal(1, "this is XML or HTML, and no list of URLs")),
        (Some(b'{' | b'['), _) => read_json(input, each),
        (_, Some(header)) => read_table(input, &header, each),
        _ => read_lines(&mut input, each),
    }
}

fn to_line_feeds(bytes: &mut [u8]) {
    bytes
        .iter_mut()
        .filter(|byte| **byte == b'\r')
        .for_each(|byte| *byte = b'\n');
}

/// Reads a file whose lines end with carriage returns as one with line feeds.
struct LineFeeds<R>(R);

impl<R: Read> Read for LineFeeds<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0
            .read(buffer)
            .inspect(|count| to_line_feeds(&mut buffer[..*count]))
    }
}

fn text_of(bytes: &[u8]) -> String {
    let text = std::str::from_utf8(bytes).map(Into::into);
    let text = text.unwrap_or_else(|_| encoding_rs::WINDOWS_1252.decode(bytes).0);
    text.trim().trim_matches('"').to_owned()
}

fn read_lines(
    input: &mut dyn BufRead,
    each: &mut dyn FnMut(Listing) -> io::Result<()>,
) -> io::Result<()> {
    let mut line = Vec::new();
    for number in 1.. {
        line.clear();
        match input.take(LINE_BYTES).read_until(b'\n', &mut line)? as u64 {
            0 => break,
            LINE_BYTES => return Err(refusal(number, "it is longer than 1 MiB")),
            _ => {}
        }
        let mut url = text_of(&line);
        url.truncate(
            url.find(" #")
                .map_or(url.len(), |remark| url[..remark].trim_end().len()),
        );
        if !url.is_empty() && !url.starts_with('#') {
            if has_columns(&url) {
                let why =
                    "it has several columns. Name them in a first line, such as `url,lastmod`";
                return Err(refusal(number, why));
            }
            each(Listing {
                url,
                ..Listing::default()
            })?;
        }
    }
    Ok(())
}

/// Tells a row of a table from a URL, which may have commas, too.
fn has_columns(line: &str) -> bool {
    let mut rest = line.split([',', ';']).skip(1);
    let is_cell = |cell: &str| cell.contains([' ', '"']) || super::w3c_date(cell).is_some();
    line.contains('\t') || (line.contains('/') && rest.any(is_cell))
}

struct Header {
    /// The number of lines before the first row.
    lines: usize,
    separator: u8,
    /// The places of the [`COLUMNS`].
    places: [Option<usize>; 4],
}

/// Looks for a header in the first lines, since a title may stand above it.
fn find_header(begin: &[u8]) -> Option<Header> {
    let mut lines = begin.split(|byte| *byte == b'\n').take(10).enumerate();
    lines.find_map(|(line, text)| {
        let separator = separator(text);
        let places = places(text, separator);
        let is_header = places[0].is_some() && !text.windows(2).any(|pair| pair == b"//");
        is_header.then_some(Header {
            lines: line + 1,
            separator,
            places,
        })
    })
}

/// Finds the [`COLUMNS`] in a header.
fn places(text: &[u8], separator: u8) -> [Option<usize>; 4] {
    let name = |cell: &[u8]| {
        let letters = cell
            .iter()
            .filter(|byte| byte.is_ascii_alphabetic() || **byte == b'/');
        letters
            .map(|byte| char::from(byte.to_ascii_lowercase()))
            .collect::<String>()
    };
    let names: Vec<String> = text.split(|byte| *byte == separator).map(name).collect();
    let place = |known: &[&str]| {
        known
            .iter()
            .find_map(|known| names.iter().position(|name| name == known))
    };
    COLUMNS.map(place)
}

fn separator(line: &[u8]) -> u8 {
    let known = [b'\t', b';', b'|']
        .into_iter()
        .find(|one| line.contains(one));
    known.unwrap_or(b',')
}

/// Finds the column of URLs in a table whose header has no known name for it, or that has no header.
fn guess_header(name: &str, begin: &[u8]) -> Option<Header> {
    let name = name.to_ascii_lowercase();
    let is_url = |cell: &[u8]| {
        cell.starts_with(b"http://") || cell.starts_with(b"https://") || cell.starts_with(b"/")
    };
    let mut above: &[u8] = b"";
    for (lines, line) in begin.split(|byte| *byte == b'\n').take(10).enumerate() {
        let separator = separator(line);
        let mut reader = csv::ReaderBuilder::new()
            .delimiter(separator)
            .from_reader(line);
        if let Some(place) = reader
            .byte_headers()
            .ok()?
            .iter()
            .position(|cell| is_url(cell.trim_ascii()))
        {
            let has_header =
                line.contains(&separator) && above.contains(&separator) && !above.starts_with(b"#");
            let mut places = places(above, separator).map(|place| place.filter(|_| has_header));
            places[0] = Some(place);
            let is_table = has_header || name.contains(".csv") || name.contains(".tsv");
            return is_table.then_some(Header {
                lines,
                separator,
                places,
            });
        }
        above = line;
    }
    None
}

fn read_table(
    mut input: impl BufRead,
    header: &Header,
    each: &mut dyn FnMut(Listing) -> io::Result<()>,
) -> io::Result<()> {
    for _ in 0..header.lines {
        input.skip_until(b'\n')?;
    }
    let mut rows = csv::ReaderBuilder::new();
    let mut rows = rows
        .has_headers(false)
        .flexible(true)
        .delimiter(header.separator)
        .from_reader(input);
    let mut row = csv::ByteRecord::new();
    while rows.read_byte_record(&mut row)? {
        let line = row.position().map_or(0, csv::Position::line) + header.lines as u64;
        let cell =
            |place: Option<usize>| Some(text_of(row.get(place?)?)).filter(|cell| !cell.is_empty());
        let [Some(url), lastmod, frequency, priority] = header.places.map(cell) else {
            continue;
        };
        let frequency = frequency.map(|word| serde_json::from_value(word.to_lowercase().into()));
        let priority = priority.map(|number| {
            let read = number.replace(',', ".").parse();
            read.map_err(|_| refusal(line, format!("the priority `{number}` is no number")))
        });
        each(Listing {
            url,
            lastmod,
            changefreq: frequency
                .transpose()
                .map_err(|error| refusal(line, error))?,
            priority: priority.transpose()?,
            ..Listing::default()
        })?;
    }
    Ok(())
}

/// Reads objects one after the other, or arrays of objects and URLs.
fn read_json(input: impl Read, each: &mut dyn FnMut(Listing) -> io::Result<()>) -> io::Result<()> {
    let mut number = 0;
    for value in serde_json::Deserializer::from_reader(input).into_iter() {
        let values = match value? {
            serde_json::Value::Array(all) => all,
            one => vec![one],
        };
        for mut value in values {
            number += 1;
            // Programs that export tables write every cell as a text.
            if let Some(priority) = value["priority"]
                .as_str()
                .and_then(|text| text.parse::<f64>().ok())
            {
                value["priority"] = priority.into();
            }
            if let Some(word) = value["changefreq"].as_str().map(str::to_lowercase) {
                value["changefreq"] = word.into();
            }
            each(match value {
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
