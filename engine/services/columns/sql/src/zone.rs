//! Time zones.

use crate::{
    Array, Builder, Result, Type, Value,
    time::{self, DAY, HOUR, Interval, MINUTE, SECOND},
    zone_names::{posix, unknown},
};
use jiff::tz::TimeZone;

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
