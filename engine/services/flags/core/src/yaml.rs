//! Converts YAML to JSON.

use crate::{Fault, source::Source, unleash::export::for_clients};
use saphyr::Scalar;
use saphyr_parser::{Event, Parser, ScalarStyle};
use serde_json::json;
use std::{borrow::Cow, collections::BTreeMap};

/// Maximum size of the JSON output, in bytes. Aliases can expand a few lines of YAML to any length.
const MAX_BYTES: usize = 16 << 20;

/// Returns the text as JSON. YAML is converted with line numbers preserved, and an Unleash export is converted to the
/// client API format. Other text is returned unchanged.
///
/// # Errors
/// Fails if the text is not valid YAML either, or cannot be represented in JSON.
pub fn to_json(text: &str) -> Result<Cow<'_, str>, Fault> {
    let json = written_as_json(text)?;
    match for_clients(&json) {
        None => Ok(json),
        Some(written) => written.map(Cow::Owned),
    }
}

fn written_as_json(text: &str) -> Result<Cow<'_, str>, Fault> {
    let text = Source::new(text).0;
    let first = text.trim_start().chars().next();
    if matches!(first, None | Some('{' | '[')) {
        return Ok(text.into());
    }
    let mut writer = Writer::default();
    for event in Parser::new_from_str(text) {
        let (event, span) = event.map_err(|error| {
            let reason = format!("invalid YAML: {}", error.info());
            fault(error.marker().line(), reason)
        })?;
        writer.write(event, span.start.line())?;
    }
    Ok(writer.json.into())
}

fn fault(line: usize, reason: impl Into<String>) -> Fault {
    Fault {
        line: line.max(1),
        field: String::new(),
        reason: reason.into(),
        is_doubt: false,
    }
}

#[derive(Default)]
struct Writer {
    json: String,
    /// The number of line breaks so far.
    lines: usize,
    open: Vec<Open>,
    /// The byte range in `json` of each anchored value.
    anchors: BTreeMap<usize, (usize, usize)>,
    documents: usize,
}

/// A list or an object that is being written.
struct Open {
    is_object: bool,
    /// The number of keys and values written so far.
    parts: usize,
    anchor: usize,
    start: usize,
}

impl Writer {
    fn write(&mut self, event: Event<'_>, line: usize) -> Result<(), Fault> {
        match event {
            Event::DocumentStart(_) => {
                self.documents += 1;
                if self.documents > 1 {
                    return Err(fault(
                        line,
                        "a flag file must contain one YAML document, but a second one starts here",
                    ));
                }
            }
            Event::Scalar(text, style, anchor, tag) => {
                let is_name = self.is_name();
                self.separate(line);
                let start = self.json.len();
                if is_name && style == ScalarStyle::Plain && text == "<<" {
                    return Err(fault(
                        line,
                        "merge keys (`<<`) are not supported: list the fields explicitly, or use an alias for the whole value",
                    ));
                }
                let scalar = if is_name {
                    Some(Scalar::String(text))
                } else {
                    Scalar::parse_from_cow_and_metadata(text, style, tag.as_ref())
                };
                let value = match scalar {
                    Some(Scalar::Null) => json!(null),
                    Some(Scalar::Boolean(value)) => json!(value),
                    Some(Scalar::Integer(number)) => json!(number),
                    Some(Scalar::FloatingPoint(number)) => json!(number.0),
                    Some(Scalar::String(text)) => json!(text),
                    None => {
                        return Err(fault(line, "this value has an unsupported type"));
                    }
                };
                self.json.push_str(&value.to_string());
                self.anchors.insert(anchor, (start, self.json.len()));
            }
            Event::Alias(anchor) => {
                self.separate(line);
                let known = self
                    .anchors
                    .get(&anchor)
                    .map(|(start, end)| &self.json[*start..*end]);
                let Some(known) = known else {
                    return Err(fault(line, "this alias is recursive"));
                };
                // Remove line breaks so that later line numbers stay correct.
                let known = known.replace('\n', " ");
                self.json.push_str(&known);
            }
            Event::SequenceStart(anchor, _) => self.begin(false, anchor, line)?,
            Event::MappingStart(anchor, _) => self.begin(true, anchor, line)?,
            Event::SequenceEnd | Event::MappingEnd => {
                let ended = self.open.pop().expect("it has begun");
                self.json.push(if ended.is_object { '}' } else { ']' });
                self.anchors
                    .insert(ended.anchor, (ended.start, self.json.len()));
            }
            Event::Nothing | Event::StreamStart | Event::StreamEnd | Event::DocumentEnd => {}
        }
        if self.json.len() > MAX_BYTES {
            Err(fault(
                line,
                format!("the file expands to more than {MAX_BYTES} bytes of JSON"),
            ))
        } else {
            Ok(())
        }
    }

    fn begin(&mut self, is_object: bool, anchor: usize, line: usize) -> Result<(), Fault> {
        if self.is_name() {
            return Err(fault(line, "a mapping key must be a string"));
        }
        self.separate(line);
        self.open.push(Open {
            is_object,
            parts: 0,
            anchor,
            start: self.json.len(),
        });
        self.json.push(if is_object { '{' } else { '[' });
        Ok(())
    }

    /// Returns whether the next item is an object key.
    fn is_name(&self) -> bool {
        self.open
            .last()
            .is_some_and(|open| open.is_object && open.parts.is_multiple_of(2))
    }

    /// Writes the separator before the next item, and advances to its line.
    fn separate(&mut self, line: usize) {
        if let Some(open) = self.open.last_mut() {
            match (open.is_object, open.parts) {
                (_, 0) => {}
                (true, parts) if !parts.is_multiple_of(2) => self.json.push(':'),
                _ => self.json.push(','),
            }
            open.parts += 1;
        }
        while self.lines + 1 < line {
            self.json.push('\n');
            self.lines += 1;
        }
    }
}
