//! Parses etcd's configuration file. Its keys are flag names, except in the two TLS sections.

use super::{
    flags::{Flags, hint},
    table::{Flag, Kind},
};
use saphyr_parser::{Event, Parser, ScalarStyle};
use std::collections::BTreeMap;

/// The sections, each with the prefix of its flag names.
const SECTIONS: [(&str, &str); 2] = [
    ("client-transport-security", ""),
    ("peer-transport-security", "peer-"),
];

/// Parses a configuration file. `file` is its name in error messages.
pub fn parse(text: &str, file: &str) -> Result<Flags, String> {
    let mut events = Vec::new();
    for event in Parser::new_from_str(text.trim_start_matches('\u{feff}')) {
        let (event, span) = event.map_err(|error| {
            let line = error.marker().line();
            format!("{file}:{line}: invalid YAML: {}", error.info())
        })?;
        events.push((event, span.start.line()));
    }
    let mut reader = Reader {
        events: events.into_iter(),
        line: 1,
        file,
        anchors: BTreeMap::new(),
        flags: Flags::default(),
    };
    let mut has_keys = false;
    loop {
        match reader.next() {
            Event::StreamEnd => {
                let empty = format!("{file} is empty; using the defaults");
                reader.flags.warnings.extend((!has_keys).then_some(empty));
                return Ok(reader.flags);
            }
            Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd => {}
            Event::Scalar(text, style, ..) if is_null(&text, style) => {}
            Event::MappingStart(..) if has_keys => {
                return Err(reader.fault("unexpected second YAML document"));
            }
            Event::MappingStart(..) => {
                has_keys = true;
                reader.mapping(None)?;
            }
            _ => {
                return Err(
                    reader.fault("expected a YAML mapping with one `flag: value` line per flag")
                );
            }
        }
    }
}

struct Reader<'a> {
    events: std::vec::IntoIter<(Event<'a>, usize)>,
    /// The line of the last event.
    line: usize,
    file: &'a str,
    anchors: BTreeMap<usize, String>,
    flags: Flags,
}

impl<'a> Reader<'a> {
    fn next(&mut self) -> Event<'a> {
        let (event, line) = self.events.next().unwrap_or((Event::StreamEnd, self.line));
        self.line = line;
        event
    }

    fn fault(&self, reason: &str) -> String {
        format!("{}:{}: {reason}", self.file, self.line)
    }

    /// Parses the top-level keys, or those of a section whose flags begin with `prefix`.
    fn mapping(&mut self, prefix: Option<&str>) -> Result<(), String> {
        loop {
            let key = match self.next() {
                Event::MappingEnd => return Ok(()),
                Event::Scalar(key, ..) => key,
                _ => return Err(self.fault("a key must be a flag name")),
            };
            let section = SECTIONS.iter().find(|(name, _)| *name == key);
            match section.filter(|_| prefix.is_none()) {
                None => self.flag(&key, prefix)?,
                Some((_, prefix)) => match self.next() {
                    Event::MappingStart(..) => self.mapping(Some(prefix))?,
                    Event::Scalar(text, style, ..) if is_null(&text, style) => {}
                    _ => {
                        return Err(
                            self.fault(&format!("`{key}` must be followed by indented keys"))
                        );
                    }
                },
            }
        }
    }

    fn flag(&mut self, key: &str, prefix: Option<&str>) -> Result<(), String> {
        let name = match (prefix, key) {
            (Some(""), "allowed-hostname") => "client-cert-allowed-hostname".to_owned(),
            (Some(prefix), "allowed-cn" | "allowed-hostname") => format!("{prefix}cert-{key}"),
            _ => format!("{}{key}", prefix.unwrap_or_default()),
        };
        let Some(flag) = Flag::named(&name).filter(|flag| flag.name != "config-file") else {
            return Err(self.fault(&format!("unknown key `{key}`{}", hint(key, ""))));
        };
        if self.flags.has(flag) {
            return Err(self.fault(&format!("duplicate key `{key}`")));
        }
        let origin = self.fault(key);
        let event = self.next();
        let text = match event {
            Event::SequenceStart(..) => self.list()?,
            event => self.scalar(event)?,
        };
        let text = match (flag.kind, &text.to_ascii_lowercase()[..]) {
            (_, "") => return Ok(()),
            (Kind::Switch, "yes" | "y" | "on") => "true".to_owned(),
            (Kind::Switch, "no" | "n" | "off") => "false".to_owned(),
            // Go's decoder reads a bare number as nanoseconds.
            (Kind::Time, _) if text.parse::<u64>().is_ok() => format!("{text}ns"),
            _ => text,
        };
        self.flags.set(flag, &text, origin)
    }

    fn list(&mut self) -> Result<String, String> {
        let mut parts = Vec::new();
        loop {
            match self.next() {
                Event::SequenceEnd => return Ok(parts.join(",")),
                event => parts.push(self.scalar(event)?),
            }
        }
    }

    fn scalar(&mut self, event: Event<'_>) -> Result<String, String> {
        let text = match event {
            Event::Scalar(text, style, anchor, _) => {
                let text = if is_null(&text, style) {
                    ""
                } else {
                    text.trim()
                };
                self.anchors.insert(anchor, text.to_owned());
                Some(text.to_owned())
            }
            Event::Alias(anchor) => self.anchors.get(&anchor).cloned(),
            _ => None,
        };
        text.ok_or_else(|| {
            self.fault("expected a scalar or a list; check the indentation of this line")
        })
    }
}

fn is_null(text: &str, style: ScalarStyle) -> bool {
    style == ScalarStyle::Plain && ["", "~", "null", "Null", "NULL"].contains(&text)
}
