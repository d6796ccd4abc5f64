//! Time zones.

use crate::{
    Array, Builder, ErrorKind, Result, Type, Value, excerpt,
    time::{self, DAY, HOUR, Interval, MINUTE, SECOND},
};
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

pub(crate) fn offset_text(micros: i64) -> String {
    let sign = if micros < 0 { '-' } else { '+' };
    let micros = micros.abs();
    let mut text = format!("{sign}{:02}", micros / HOUR);
    if micros % HOUR != 0 {
        text += &format!(":{:02}", micros % HOUR / MINUTE);
    }
    if micros % MINUTE != 0 {
        text += &format!(":{:02}", micros % MINUTE / SECOND);
    }
    text
}

/// The time zone of a session, in which `timestamptz` values are read, written and divided into days. The default is
/// UTC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionZone {
    name: String,
    zone: TimeZone,
}

impl Default for SessionZone {
    fn default() -> SessionZone {
        SessionZone {
            name: "UTC".into(),
            zone: TimeZone::UTC,
        }
    }
}

impl SessionZone {
    /// Parses the value of `SET TIME ZONE`: a name, a number of hours east of Greenwich, or a POSIX zone.
    pub fn parse(text: &str) -> Result<SessionZone> {
        if ["utc", "gmt", "etc/utc", "+00:00"].contains(&text.to_lowercase().as_str()) {
            return Ok(SessionZone::default());
        }
        let name = match text.parse::<f64>() {
            Ok(hours) if hours.abs() < 24.0 => {
                let offset = (hours * 3600.0) as i64 * SECOND;
                format!("<{}>{}", offset_text(offset), offset_text(-offset))
            }
            _ => text.to_owned(),
        };
        let zone = TimeZone::get(&name).ok().or_else(|| posix(&name));
        let zone = zone.ok_or_else(|| unknown(text))?;
        let name = zone.iana_name().map_or(name, str::to_owned);
        Ok(SessionZone { name, zone })
    }

    /// Returns the name, which [`parse`](Self::parse) accepts.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn is_utc(&self) -> bool {
        self.name == "UTC"
    }

    /// Returns the offset from UTC at an instant.
    fn offset(&self, utc: i64) -> i64 {
        // The zone's rules end a day before our timestamps do.
        let utc = utc.min(jiff::Timestamp::MAX.as_microsecond() - SECOND);
        time::to_local(utc, &self.zone).map_or(0, |local| local - utc)
    }

    /// Returns the abbreviation of the zone at an instant, such as `CEST`.
    pub(crate) fn abbreviation(&self, utc: i64) -> String {
        if let Some((label, _)) = self
            .name
            .strip_prefix('<')
            .and_then(|name| name.split_once('>'))
        {
            return label.to_owned();
        }
        let instant = jiff::Timestamp::from_microsecond(utc).unwrap_or(jiff::Timestamp::MAX);
        self.zone.to_offset_info(instant).abbreviation().to_owned()
    }

    pub(crate) fn to_local(&self, utc: i64) -> i64 {
        utc + self.offset(utc)
    }

    pub(crate) fn to_utc(&self, local: i64) -> i64 {
        time::to_utc(local, &self.zone).unwrap_or_else(|| local - self.offset(local))
    }

    /// Adds an interval. Its months and whole days follow the local calendar.
    pub(crate) fn after(&self, utc: i64, interval: Interval) -> i128 {
        let rest = interval.micros % DAY;
        let days = Interval {
            micros: interval.micros - rest,
            ..interval
        };
        let local = days.after(self.to_local(utc));
        if self.is_utc() || days == Interval::default() || !Type::Timestamp.holds(local) {
            return interval.after(utc);
        }
        i128::from(self.to_utc(local as i64) + rest)
    }

    /// Parses a value as [`Type::read`] does, except that a `timestamptz` without an offset is in this zone.
    pub fn read(&self, ty: Type, text: &str) -> Result<Value> {
        let written = (ty == Type::TimestampTz && !self.is_utc()).then(|| time::read_literal(text));
        let Some(time::Written {
            local,
            offset: None,
        }) = written.flatten()
        else {
            return ty.read(text);
        };
        let utc = self.to_utc(local);
        if ty.holds(utc.into()) {
            Ok(utc.into())
        } else {
            Err(ty.out_of_range(text))
        }
    }

    /// Formats a `timestamptz` as local time with its offset.
    pub(crate) fn show(&self, utc: i64) -> String {
        if Type::TimestampTz.is_infinite(utc.into()) {
            return Type::TimestampTz.show(&utc.into());
        }
        let offset = self.offset(utc);
        Type::Timestamp.show(&(utc + offset).into()) + &offset_text(offset)
    }

    /// Prepares a column for text output: a `timestamptz` becomes text in this zone, and other types are unchanged.
    pub fn localize(&self, ty: Type, array: Array) -> Array {
        if ty != Type::TimestampTz || self.is_utc() {
            return array;
        }
        let mut texts = Builder::new(Type::Text);
        for value in array.values() {
            let text = (!value.is_null()).then(|| self.show(value.int() as i64));
            texts.push(&text.into());
        }
        texts.finish()
    }
}

pub(crate) fn unknown(name: &str) -> crate::Error {
    ErrorKind::Value.because(format!(
        "unknown time zone \"{}\"; use a name such as Europe/Berlin",
        excerpt(name)
    ))
}
