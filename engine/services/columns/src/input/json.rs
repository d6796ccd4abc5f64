//! Reads JSON objects: one per line, spread over several lines, or in a single array.

use super::{
    LINE,
    records::{Cell, Record, Records},
    table_error,
};
use holdfast_sql::{ErrorKind, Result, excerpt};
use holdfast_tabular::MAX_ROW_BYTES;
use holdfast_text::Window;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;
use std::{collections::BTreeMap, fmt, io::BufRead};

/// The maximum number of distinct keys.
const MAX_NAMES: usize = 1600;

pub(super) struct Objects<'a> {
    input: Window<'a>,
    line: u64,
    bytes: Vec<u8>,
    names: Vec<String>,
    indexes: BTreeMap<String, usize>,
    /// Whether a single-line object has been seen. A malformed object then ends with its line, so that parsing can
    /// resume at the next one.
    has_lines: bool,
}

/// A visitor that collects the members of an object, in order.
struct Members;

impl<'de> Visitor<'de> for Members {
    type Value = Vec<(String, &'de RawValue)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(
        self,
        mut map: A,
    ) -> std::result::Result<Self::Value, A::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect()
    }
}

impl<'a> Objects<'a> {
    /// Creates a reader. The given names are assigned to the first cells.
    pub fn new(input: Window<'a>, names: Vec<String>) -> Objects<'a> {
        Objects {
            input,
            line: 1,
            bytes: Vec::new(),
            indexes: names.iter().cloned().zip(0..).collect(),
            names,
            has_lines: false,
        }
    }

    /// Reads the bytes of the next object, or of a line that is not an object. Returns the line on which they start.
    fn scan(&mut self) -> Result<Option<u64>> {
        self.bytes.clear();
        let mut began = None;
        let mut depth = 0;
        let mut is_in_string = false;
        let mut is_escaped = false;
        loop {
            let buffer = self.input.fill_buf().map_err(table_error)?;
            let mut used = 0;
            let mut is_over = buffer.is_empty();
            while let Some(&byte) = buffer.get(used).filter(|_| !is_over) {
                used += 1;
                if began.is_some() || !b" \t\r\n,[]\xef\xbb\xbf\x1a".contains(&byte) {
                    began = began.or(Some(self.line));
                    let ends_line = byte == b'\n'
                        && (depth == 0
                            || is_in_string
                            || self.has_lines && buffer.get(used) == Some(&b'{'));
                    match byte {
                        _ if std::mem::take(&mut is_escaped) => {}
                        b'\\' => is_escaped = is_in_string,
                        b'"' => is_in_string = !is_in_string,
                        b'{' if !is_in_string => depth += 1,
                        b'}' if !is_in_string => depth -= 1,
                        _ => {}
                    }
                    is_over = ends_line || byte == b'}' && !is_in_string && depth <= 0;
                    self.bytes.push(byte);
                    // Python writes a missing number as `NaN`.
                    if byte == b'N' && !is_in_string && self.bytes.ends_with(b"NaN") {
                        self.bytes.splice(self.bytes.len() - 3.., *b"null");
                    }
                }
                self.line += u64::from(byte == b'\n');
            }
            self.input.consume(used);
            if self.bytes.len() > MAX_ROW_BYTES {
                return Err(ErrorKind::Limit.because(format!(
                    "{LINE} {}: the object exceeds {MAX_ROW_BYTES} bytes",
                    began.unwrap_or(0)
                )));
            }
            if is_over {
                self.has_lines |= began == Some(self.line);
                return Ok(began);
            }
        }
    }
}

impl Records for Objects<'_> {
    fn next(&mut self, record: &mut Record) -> Result<bool> {
        let Some(line) = self.scan()? else {
            return Ok(false);
        };
        record.clear(line);
        let text = String::from_utf8_lossy(&self.bytes);
        let members = serde_json::Deserializer::from_str(&text)
            .deserialize_map(Members)
            .unwrap_or_else(|error| {
                let reason = error.to_string();
                record.fault = Some(format!(
                    "{} is not a valid JSON object: {}",
                    excerpt(text.trim()),
                    reason.split(" at line").next().unwrap_or_default()
                ));
                Vec::new()
            });
        for (name, json) in members {
            if self.names.len() > MAX_NAMES {
                return Err(ErrorKind::Limit.because(format!(
                    "{LINE} {line}: the objects have more than {MAX_NAMES} distinct keys"
                )));
            }
            let index = *self.indexes.entry(name).or_insert_with_key(|name| {
                self.names.push(name.clone());
                self.names.len() - 1
            });
            record
                .cells
                .resize(record.cells.len().max(index + 1), Cell::Absent);
            record.cells[index] = match json.get().as_bytes()[0] {
                b'n' => Cell::Null,
                b'{' | b'[' => Cell::Nested(record.add(json.get())),
                b'"' => match serde_json::from_str::<String>(json.get()) {
                    Ok(text) => Cell::String(record.add(&text)),
                    Err(_) => {
                        record.fault =
                            Some(format!("{} is not a valid string", excerpt(json.get())));
                        Cell::Null
                    }
                },
                _ => Cell::Plain(record.add(json.get())),
            };
        }
        Ok(true)
    }

    fn names(&self) -> &[String] {
        &self.names
    }
}
