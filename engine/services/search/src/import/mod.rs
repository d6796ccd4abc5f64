//! Reads documents from user files: tables, JSON and text.

mod column;
mod json;
mod page;
mod table;

use holdfast_fulltext::source::{self, Scalar, members, object, scalars};
use holdfast_tabular::{Error, Options};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The maximum file size, before and after decompression. Files are read into memory.
pub const MAX_FILE_BYTES: u64 = 2 << 30;
/// The integer field types.
const INTEGER_TYPES: [&str; 4] = ["long", "integer", "short", "byte"];

/// The format of a file of documents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// One document per row, below a header.
    Csv,
    /// JSON objects: one per line, in an array, or in the body of a bulk request.
    Json,
    /// The whole file is one document, with a `path`, a `title` and a `text`.
    Text,
}

/// The context that is known before a file is read.
#[derive(Clone, Debug, Default)]
pub struct Known {
    /// The target index.
    pub index: String,
    /// The types of the index's existing fields.
    pub fields: BTreeMap<String, String>,
    /// Whether 1/2/2027 is in February.
    pub is_day_first: Option<bool>,
}

/// A document of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The line on which the document begins.
    pub line: usize,
    /// The id, if the file gives one outside the document.
    pub id: Option<String>,
    /// The JSON source, or the reason why it cannot be read.
    pub source: Result<String, String>,
}

/// The reason why a record cannot be imported.
#[derive(Debug, thiserror::Error)]
enum RecordError {
    #[error("unterminated quote; skipped everything up to line {last_line}")]
    UnterminatedQuote { last_line: u64 },
    #[error(
        "the row has {cells} cells, but the header has {width}; quote cells that contain the delimiter"
    )]
    TooManyCells { cells: usize, width: usize },
    #[error(
        "[{path}] is an integer field, but {json} is not an integer; create a new index with --type {path}=double"
    )]
    Fraction { path: String, json: String },
}

/// For [`Record::source`], which holds the message.
impl From<RecordError> for String {
    fn from(error: RecordError) -> String {
        error.to_string()
    }
}

/// The documents of a file.
pub struct Records<'a> {
    /// The mappings of fields that Elasticsearch's dynamic mapping, which uses only the first value, would get wrong.
    pub mappings: BTreeMap<String, Value>,
    /// Warnings about ambiguous values.
    pub warnings: Vec<String>,
    /// The documents.
    pub records: Box<dyn Iterator<Item = Record> + Send + 'a>,
}

/// Decompresses gzip and decodes a file that was found in a directory. Returns `None` if it is not text.
pub fn decode_found(bytes: Vec<u8>, options: &Options) -> Result<Option<String>, String> {
    if holdfast_tabular::is_archive(&bytes) {
        return Ok(None);
    }
    decode_named(bytes, options)
}

/// Like [`decode_found`], for a file that the user named explicitly. It may also be a zip archive or a workbook.
pub fn decode_named(bytes: Vec<u8>, options: &Options) -> Result<Option<String>, String> {
    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(format!(
            "the file exceeds the limit of {MAX_FILE_BYTES} bytes; split it"
        ));
    }

    let has_zero = |begin: &[u8]| begin.iter().take(8192).any(|byte| *byte == 0);
    let is_binary = has_zero(&bytes) && options.encoding.is_none();
    match holdfast_tabular::read(bytes, &options.with_limit(MAX_FILE_BYTES)) {
        Ok(text) if has_zero(text.as_bytes()) => Ok(None),
        Ok(text) if text.contains('\n') => Ok(Some(text)),
        Ok(text) => Ok(Some(text.replace('\r', "\n"))),
        Err(Error::Unsupported(..)) => Ok(None),
        // A binary file, or UTF-16 without a byte order mark.
        Err(Error::Decode(_)) if is_binary => Ok(None),
        Err(error) => Err(error.to_string()),
    }
}

fn extension(name: &str) -> String {
    name.to_lowercase()
        .trim_end_matches(".gz")
        .rsplit_once('.')
        .map(|(_, extension)| extension.to_owned())
        .unwrap_or_default()
}

fn text_mapping() -> Value {
    json!({"type": "text", "fields": {"keyword": {"type": "keyword", "ignore_above": 256}}})
}

impl Format {
    /// Detects the format from the file name, or else from the first line.
    pub fn of(name: &str, text: &str) -> Format {
        match extension(name).as_str() {
            "csv" | "tsv" | "xlsx" => Format::Csv,
            "json" | "jsonl" | "ndjson" => Format::Json,
            _ if text
                .trim_start()
                .lines()
                .next()
                .is_some_and(|line| members(line).is_ok()) =>
            {
                Format::Json
            }
            "zip" => Format::Csv,
            _ => Format::Text,
        }
    }

    /// Reads the documents of the file with this name. `options` apply to tables.
    pub fn read<'a>(
        self,
        name: &str,
        text: &'a str,
        known: &Known,
        options: &Options,
    ) -> Records<'a> {
        let mut read = match self {
            Format::Csv => table::read(text, known, options),
            Format::Json => json::read(text, &known.index),
            Format::Text => page::read(name, text),
        };
        if self != Format::Csv {
            let unused = options.reject(&["delimiter", "decimal", "columns"], "JSON or text");
            read.warnings
                .extend(unused.err().map(|error| error.to_string()));
        }
        read.mappings
            .retain(|name, _| !known.fields.contains_key(name));
        let integer_fields: Vec<String> = known
            .fields
            .iter()
            .filter(|(_, kind)| INTEGER_TYPES.contains(&kind.as_str()))
            .map(|(name, _)| name.clone())
            .collect();
        let checked = move |record: Record| Record {
            source: record.source.and_then(|source| {
                check_integers(&scalars(&source)?, &integer_fields)?;
                Ok(source)
            }),
            ..record
        };
        Records {
            records: Box::new(read.records.map(checked)),
            ..read
        }
    }
}

/// Rejects a fraction in an integer field, which the index would truncate.
fn check_integers(values: &[Scalar<'_>], integer_fields: &[String]) -> Result<(), RecordError> {
    let is_fraction = |value: &&Scalar<'_>| {
        integer_fields.iter().any(|name| *name == value.path)
            && value
                .json
                .parse()
                .is_ok_and(|number: f64| number.fract() != 0.0)
    };
    match values.iter().find(is_fraction) {
        Some(Scalar { path, json }) => Err(RecordError::Fraction {
            path: path.to_string(),
            json: (*json).to_owned(),
        }),
        None => Ok(()),
    }
}

impl Record {
    /// Returns the id and the JSON. The id comes from `field` if given, and otherwise from `_id`, `id`, or the file
    /// name and line.
    pub fn identified(self, file: &str, field: Option<&str>) -> Result<(String, String), String> {
        let source = self.source?;
        let members = members(&source)?;
        let value = |field_name: &str| {
            let (path, json) = members
                .iter()
                .find(|(name, _)| name.eq_ignore_ascii_case(field_name))?
                .clone();
            // MongoDB writes `{"$oid": "..."}`.
            let json = source::members(json)
                .ok()
                .filter(|inner| inner.len() == 1)
                .map_or(json, |inner| inner[0].1);
            Scalar { path, json }
                .text()
                .ok()
                .filter(|text| !text.is_empty() && json != "null")
                .map(String::from)
        };
        let id = match field {
            Some(field) => {
                value(field).ok_or_else(|| format!("the id field [{field}] has no value"))?
            }
            None => self
                .id
                .or_else(|| value("_id"))
                .or_else(|| value("id"))
                .unwrap_or_else(|| format!("{file}:{}", self.line)),
        };
        if members.iter().any(|(name, _)| name == "_id") {
            Ok((
                id,
                object(members.into_iter().filter(|(name, _)| name != "_id")),
            ))
        } else {
            Ok((id, source))
        }
    }
}

/// Maps ascending byte offsets in a text to line numbers.
struct Lines<'a> {
    text: &'a str,
    at: usize,
    line: usize,
}

impl Lines<'_> {
    fn of(text: &str) -> Lines<'_> {
        Lines {
            text,
            at: 0,
            line: 1,
        }
    }

    fn at(&mut self, at: usize) -> usize {
        self.line += self.text[std::mem::replace(&mut self.at, at)..at]
            .matches('\n')
            .count();
        self.line
    }
}
