//! Parses the time zones named in cells, headers and options.

use crate::{
    Options,
    cells::{is_digits, quote},
};
use jiff::tz::{Offset, TimeZone};

/// The unambiguous abbreviations, and their offsets in minutes.
const ABBREVIATIONS: [(&str, i32); 37] = [
    ("Z", 0),
    ("UT", 0),
    ("UTC", 0),
    ("GMT", 0),
    ("WET", 0),
    ("WEST", 60),
    ("CET", 60),
    ("CEST", 120),
    ("MEZ", 60),
    ("MESZ", 120),
    ("EET", 120),
    ("EEST", 180),
    ("MSK", 180),
    ("WAT", 60),
    ("SAST", 120),
    ("EAT", 180),
    ("PKT", 300),
    ("WIB", 420),
    ("SGT", 480),
    ("HKT", 480),
    ("JST", 540),
    ("KST", 540),
    ("AWST", 480),
    ("ACST", 570),
    ("AEST", 600),
    ("AEDT", 660),
    ("NZST", 720),
    ("NZDT", 780),
    ("BRT", -180),
    ("EST", -300),
    ("EDT", -240),
    ("MST", -420),
    ("MDT", -360),
    ("PST", -480),
    ("PDT", -420),
    ("AKST", -540),
    ("AKDT", -480),
];

/// The names that denote a region in a header. They cover both standard and daylight saving time, because one header
/// applies to rows of both.
const REGIONS: [(&str, &str); 6] = [
    ("CET|CEST|MEZ|MESZ", "Europe/Berlin"),
    ("WET|WEST", "Europe/Lisbon"),
    ("EET|EEST", "Europe/Athens"),
    ("ET|EST|EDT|Eastern Time", "America/New_York"),
    ("PT|PST|PDT|Pacific Time", "America/Los_Angeles"),
    ("AEST|AEDT", "Australia/Sydney"),
];

/// The time zone named in a column header.
#[derive(Clone)]
pub enum HeaderZone {
    None,
    Exact(TimeZone),
    /// The likely region of an abbreviation. The option `time_zone` overrides it.
    Likely(TimeZone),
    /// An ambiguous zone, such as `IST` or `local`, which only the option `time_zone` can resolve.
    Unclear(String),
}

impl HeaderZone {
    /// Reads the part of a header that follows the column's name.
    pub fn of(text: &str) -> HeaderZone {
        let is_named = |words: &str| words.split('|').any(|word| word.eq_ignore_ascii_case(text));
        let region = REGIONS.iter().find(|(words, _)| is_named(words));
        if let Some(zone) = region.and_then(|(_, name)| named(name)) {
            return HeaderZone::Likely(zone);
        }
        if let Some(zone) = offset(text)
            .or_else(|| abbreviation(text))
            .and_then(fixed)
            .or_else(|| named(text))
        {
            return HeaderZone::Exact(zone);
        }
        let is_abbreviation = (2..=5).contains(&text.len())
            && text.ends_with('T')
            && text.bytes().all(|byte| byte.is_ascii_uppercase());
        let lower = text.to_lowercase();
        let is_local = ["local", "lokal", "ortszeit"]
            .iter()
            .any(|word| lower.contains(word));
        if is_abbreviation || is_local || is_named("IST|CST|BST") {
            HeaderZone::Unclear(text.to_owned())
        } else {
            HeaderZone::None
        }
    }
}

/// The option `time_zone` names no known zone.
#[derive(Debug, thiserror::Error)]
#[error("invalid `time_zone` {}: expected an IANA name such as Europe/Paris, or an offset such as +01:00", quote(.0))]
pub struct InvalidZone(String);

/// Returns the zone of the option `time_zone`.
pub fn of_options(options: &Options) -> Result<Option<TimeZone>, InvalidZone> {
    let Some(text) = options.time_zone.as_deref().map(str::trim) else {
        return Ok(None);
    };
    let zone = offset(text).and_then(fixed).or_else(|| named(text));
    zone.ok_or_else(|| InvalidZone(text.to_owned())).map(Some)
}

/// Looks up an IANA name.
pub fn named(name: &str) -> Option<TimeZone> {
    TimeZone::get(name).ok().filter(|zone| !zone.is_unknown())
}

fn fixed(seconds: i32) -> Option<TimeZone> {
    Offset::from_seconds(seconds).ok().map(TimeZone::fixed)
}

/// Returns the offset in seconds of an unambiguous abbreviation.
pub fn abbreviation(text: &str) -> Option<i32> {
    let found = ABBREVIATIONS
        .iter()
        .find(|(name, _)| name.eq_ignore_ascii_case(text));
    found.map(|(_, minutes)| minutes * 60)
}

/// Reads an offset such as `Z`, `+01`, `-0330`, `+05:30` or `GMT+1` into seconds.
pub fn offset(text: &str) -> Option<i32> {
    let is_utc = |word: &str| {
        ["Z", "UTC", "GMT"]
            .iter()
            .any(|utc| utc.eq_ignore_ascii_case(word))
    };
    if is_utc(text) {
        return Some(0);
    }
    let signed = match text.split_at_checked(3) {
        Some((word, rest)) if is_utc(word) => rest.trim_start(),
        _ => text,
    };
    let (sign, digits) = match signed.strip_prefix('+') {
        Some(digits) => (1, digits),
        None => (-1, signed.strip_prefix(['-', '−'])?),
    };
    let (hours, minutes) = match digits.as_bytes() {
        [_] | [_, _] => (digits, "0"),
        [_, b':', _, _] | [_, _, b':', _, _] => {
            (&digits[..digits.len() - 3], &digits[digits.len() - 2..])
        }
        [_, _, _] | [_, _, _, _] => digits.split_at_checked(digits.len() - 2)?,
        _ => return None,
    };
    let number = |text: &str| text.parse::<i32>().ok().filter(|_| is_digits(text));
    let hours = number(hours)?;
    let minutes = number(minutes)?;
    (hours <= 14 && minutes < 60).then_some(sign * (hours * 3600 + minutes * 60))
}
