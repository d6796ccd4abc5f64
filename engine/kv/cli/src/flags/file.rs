//! Parses etcd's configuration file. Its keys are flag names, except in the two TLS sections.

use super::{
    error::FlagError,
    parse::{Flags, hint},
    table::{Flag, Kind},
};
use saphyr_parser::{Event, Parser, ScalarStyle};
use std::collections::BTreeMap;

/// The sections, each with the prefix of its flag names.
const SECTIONS: [(&str, &str); 2] = [
    ("client-transport-security", ""),
    ("peer-transport-security", "peer-"),
];

impl Flags {
    /// Returns the effective flags: those of the configuration file if there is one, otherwise these. `read` returns a
    /// file's text. Fails if a flag is unsupported.
    pub fn effective(&self, read: fn(&str) -> Result<String, String>) -> Result<Flags, FlagError> {
        let mut flags = match self.text("config-file") {
            None => self.clone(),
            Some(path) => {
                let text = read(path).map_err(|reason| FlagError::UnreadableFile {
                    path: path.to_owned(),
                    reason,
                })?;
                let mut flags = parse(&text, path)?;
                flags.supersede(self);
                flags
            }
        };
        flags.expand_feature_gates()?;
        let errors = flags.unsupported();
        if errors.is_empty() {
            Ok(flags)
        } else {
            Err(FlagError::Unsupported(errors))
        }
    }
}

/// Parses a configuration file. `file` is its name in error messages.
pub fn parse(text: &str, file: &str) -> Result<Flags, FlagError> {
    let mut events = Vec::new();
    for event in Parser::new_from_str(text) {
        let (event, span) = event.map_err(|error| FlagError::Syntax {
            file: file.to_owned(),
            line: error.marker().line(),
            reason: format!("invalid YAML: {}", error.info()),
        })?;
        events.push((event, span.start.line()));
    }
    let reader = Reader {
        events: events.into_iter(),
        line: 1,
        file,
        anchors: BTreeMap::new(),
        flags: Flags::default(),
    };
    reader.document()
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

    fn error(&self, reason: impl Into<String>) -> FlagError {
        FlagError::Syntax {
            file: self.file.to_owned(),
            line: self.line,
            reason: reason.into(),
        }
    }

    fn document(mut self) -> Result<Flags, FlagError> {
        let mut has_keys = false;
        loop {
            match self.next() {
                Event::StreamEnd => {
                    let empty = format!("{} is empty; using the defaults", self.file);
                    self.flags.warnings.extend((!has_keys).then_some(empty));
                    return Ok(self.flags);
                }
                Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd => {}
                Event::Scalar(text, style, ..) if is_null(&text, style) => {}
                Event::MappingStart(..) if has_keys => {
                    return Err(self.error("unexpected second YAML document"));
                }
                Event::MappingStart(..) => {
                    has_keys = true;
                    self.mapping(None)?;
                }
                _ => {
                    return Err(
                        self.error("expected a YAML mapping with one `flag: value` line per flag")
                    );
                }
            }
        }
    }

    /// Parses the top-level keys, or those of a section whose flags begin with `prefix`.
    fn mapping(&mut self, prefix: Option<&str>) -> Result<(), FlagError> {
        loop {
            let key = match self.next() {
                Event::MappingEnd => return Ok(()),
                Event::Scalar(key, ..) => key,
                _ => return Err(self.error("a key must be a flag name")),
            };
            let section = SECTIONS.iter().find(|(name, _)| *name == key);
            match section.filter(|_| prefix.is_none()) {
                None => self.flag(&key, prefix)?,
                Some((_, prefix)) => match self.next() {
                    Event::MappingStart(..) => self.mapping(Some(prefix))?,
                    Event::Scalar(text, style, ..) if is_null(&text, style) => {}
                    _ => {
                        return Err(
                            self.error(format!("`{key}` must be followed by indented keys"))
                        );
                    }
                },
            }
        }
    }

    fn flag(&mut self, key: &str, prefix: Option<&str>) -> Result<(), FlagError> {
        let name = match (prefix, key) {
            (Some(""), "allowed-hostname") => "client-cert-allowed-hostname".to_owned(),
            (Some(prefix), "allowed-cn" | "allowed-hostname") => format!("{prefix}cert-{key}"),
            _ => format!("{}{key}", prefix.unwrap_or_default()),
        };
        let Some(flag) = Flag::named(&name).filter(|flag| flag.name != "config-file") else {
            return Err(self.error(format!("unknown key `{key}`{}", hint(key, ""))));
        };
        if self.flags.has(flag) {
            return Err(self.error(format!("duplicate key `{key}`")));
        }
        let origin = format!("{}:{}: {key}", self.file, self.line);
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
        self.flags.insert(flag, &text, origin)
    }

    fn list(&mut self) -> Result<String, FlagError> {
        let mut parts = Vec::new();
        loop {
            match self.next() {
                Event::SequenceEnd => return Ok(parts.join(",")),
                event => parts.push(self.scalar(event)?),
            }
        }
    }

    fn scalar(&mut self, event: Event<'_>) -> Result<String, FlagError> {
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
            self.error("expected a scalar or a list; check the indentation of this line")
        })
    }
}

fn is_null(text: &str, style: ScalarStyle) -> bool {
    style == ScalarStyle::Plain && ["", "~", "null", "Null", "NULL"].contains(&text)
}
