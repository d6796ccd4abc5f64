//! Finds time zones by abbreviation, name or POSIX rule.

use crate::{ErrorKind, excerpt};
use jiff::tz::{Offset, TimeZone};

/// Common abbreviations, with their offsets from UTC in hours.
const ABBREVIATIONS: [(&str, i8); 17] = [
    ("PST", -8),
    ("PDT", -7),
    ("MST", -7),
    ("MDT", -6),
    ("CST", -6),
    ("CDT", -5),
    ("EST", -5),
    ("EDT", -4),
    ("WET", 0),
    ("BST", 1),
    ("CET", 1),
    ("CEST", 2),
    ("EET", 2),
    ("EEST", 3),
    ("JST", 9),
    ("AEST", 10),
    ("AEDT", 11),
];

/// Finds the zone of an abbreviation such as `PST`, which has a fixed offset, or of a name.
pub(crate) fn abbreviated_or_named(name: &str) -> Option<TimeZone> {
    let mut known = ABBREVIATIONS.iter();
    match known.find(|(known, _)| known.eq_ignore_ascii_case(name)) {
        Some((_, hours)) => Some(TimeZone::fixed(Offset::constant(*hours))),
        None => TimeZone::get(name).ok(),
    }
}

/// Parses a zone such as `UTC+3` or `+03:00`. As in POSIX, a positive offset is west of Greenwich.
pub(crate) fn posix(name: &str) -> Option<TimeZone> {
    // The label of a zone such as `<+05:30>-05:30` has no effect, and POSIX allows no colon in it.
    let name = name
        .split_once('>')
        .filter(|_| name.starts_with('<'))
        .filter(|(label, _)| label.contains(':'))
        .map_or(name, |(_, rules)| rules);
    let has_label = name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '<');
    TimeZone::posix(&format!("{}{name}", if has_label { "" } else { "UTC" })).ok()
}

pub(crate) fn unknown(name: &str) -> crate::Error {
    ErrorKind::Value.because(format!(
        "unknown time zone \"{}\"; use a name such as Europe/Berlin",
        excerpt(name)
    ))
}
