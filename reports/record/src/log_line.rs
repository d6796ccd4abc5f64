//! `tracing` events on a timeline. Each is a [note](TimelineEvent::Note) of the form `LEVEL target: text`.

use crate::TimelineEvent;
use std::fmt;

/// The levels that a timeline records.
const LEVELS: [&str; 4] = ["ERROR", "WARN", "INFO", "DEBUG"];

/// A line that a machine has logged. `Display` gives the label of its note.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogLine<'a> {
    /// The level, in upper case.
    pub level: &'a str,
    /// The target, which is usually the path of a module.
    pub target: &'a str,
    /// The message, followed by the other fields as ` name=value`.
    pub text: &'a str,
}

impl<'a> LogLine<'a> {
    /// Returns the line that `event` holds, if it is a log line.
    pub fn of(event: &'a TimelineEvent) -> Option<LogLine<'a>> {
        let TimelineEvent::Note { label, .. } = event else {
            return None;
        };
        let (level, rest) = label.split_once(' ')?;
        let (target, text) = rest.split_once(": ")?;
        LEVELS.contains(&level).then_some(LogLine {
            level,
            target,
            text,
        })
    }
}

impl fmt::Display for LogLine<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}: {}", self.level, self.target, self.text)
    }
}
