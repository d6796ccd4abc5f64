//! UTC times as nanoseconds since the epoch: the RFC 3339 format, and serde helpers.

use jiff::{Timestamp, tz::Offset};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::{borrow::Cow, fmt};

/// A Gregorian date and time in UTC, with millisecond precision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Civil {
    /// The year.
    pub year: u64,
    /// The month, from 1.
    pub month: u64,
    /// The day of the month, from 1.
    pub day: u64,
    /// The hour.
    pub hour: u64,
    /// The minute.
    pub minute: u64,
    /// The second.
    pub second: u64,
    /// The millisecond.
    pub milli: u64,
}

impl Civil {
    /// Converts nanoseconds since the epoch.
    pub fn of(nanos: u64) -> Civil {
        let at = Offset::UTC.to_datetime(timestamp(nanos));
        Civil {
            year: at.year() as u64,
            month: at.month() as u64,
            day: at.day() as u64,
            hour: at.hour() as u64,
            minute: at.minute() as u64,
            second: at.second() as u64,
            milli: at.millisecond() as u64,
        }
    }
}

/// Displays nanoseconds since the epoch in RFC 3339 format with millisecond precision: `2026-03-01T12:00:00.000Z`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rfc3339(pub u64);

impl fmt::Display for Rfc3339 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.3}", timestamp(self.0))
    }
}

/// Displays nanoseconds since the epoch in RFC 3339 format with nanosecond precision: `2026-03-01T12:00:00.000000001Z`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exact(pub u64);

impl fmt::Display for Exact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.9}", timestamp(self.0))
    }
}

/// The error for text that is not an RFC 3339 time between 1970 and 2554.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid time: expected RFC 3339 between 1970 and 2554, such as 2027-01-31T12:00:00Z or 2027-01-31T12:00:00.5+01:00"
)]
pub struct InvalidTime;

/// Parses an RFC 3339 date and time (section 5.6) with any offset. Fractional digits after the ninth are ignored. Leap
/// seconds are rejected, because no clock here represents them.
///
/// # Errors
/// [`InvalidTime`] if the text is malformed, or the time is before the epoch or overflows 64-bit nanoseconds.
pub fn parse(text: &str) -> Result<u64, InvalidTime> {
    crate::rfc3339_nanos(text)
        .and_then(|nanos| u64::try_from(nanos).ok())
        .ok_or(InvalidTime)
}

/// Formats a time with millisecond precision, in a form that [`parse`] accepts.
pub fn format(nanos: u64) -> String {
    Rfc3339(nanos).to_string()
}

/// Formats a time with second precision.
pub fn format_seconds(nanos: u64) -> String {
    format!("{:.0}", timestamp(nanos))
}

fn timestamp(nanos: u64) -> Timestamp {
    Timestamp::from_nanosecond(nanos.into()).expect("64 bits of nanoseconds end in the year 2554")
}

/// A `#[serde(with)]` module for nanoseconds since the epoch: text in human-readable formats, a number otherwise.
pub mod instant {
    use super::*;

    /// Serializes a time.
    pub fn serialize<S: Serializer>(nanos: &u64, ser: S) -> Result<S::Ok, S::Error> {
        if ser.is_human_readable() {
            ser.collect_str(&Rfc3339(*nanos))
        } else {
            nanos.serialize(ser)
        }
    }

    /// Deserializes a time.
    ///
    /// # Errors
    /// Fails if the text is not a valid time.
    pub fn deserialize<'de, D: Deserializer<'de>>(de: D) -> Result<u64, D::Error> {
        if !de.is_human_readable() {
            return u64::deserialize(de);
        }
        let text = Cow::<str>::deserialize(de)?;
        parse(&text).map_err(de::Error::custom)
    }
}

/// A `#[serde(with)]` module for an optional time.
pub mod maybe {
    use super::*;

    /// A newtype, so that serde's `Option` handling can wrap it.
    struct Instant(u64);

    impl Serialize for Instant {
        fn serialize<S: Serializer>(&self, ser: S) -> Result<S::Ok, S::Error> {
            instant::serialize(&self.0, ser)
        }
    }

    impl<'de> Deserialize<'de> for Instant {
        fn deserialize<D: Deserializer<'de>>(de: D) -> Result<Self, D::Error> {
            instant::deserialize(de).map(Instant)
        }
    }

    /// Serializes an optional time.
    pub fn serialize<S: Serializer>(nanos: &Option<u64>, ser: S) -> Result<S::Ok, S::Error> {
        nanos.map(Instant).serialize(ser)
    }

    /// Deserializes an optional time.
    ///
    /// # Errors
    /// Fails if the text is not a valid time.
    pub fn deserialize<'de, D: Deserializer<'de>>(de: D) -> Result<Option<u64>, D::Error> {
        Ok(Option::<Instant>::deserialize(de)?.map(|instant| instant.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn times_are_written_to_the_millisecond_or_the_second() {
        for (nanos, text) in [
            (1_999_999, "1970-01-01T00:00:00.001Z"),
            (951_782_400_000_000_000, "2000-02-29T00:00:00.000Z"),
            (1_709_164_799_000_000_000, "2024-02-28T23:59:59.000Z"),
            (4_107_542_400_000_000_000, "2100-03-01T00:00:00.000Z"),
            (u64::MAX, "2554-07-21T23:34:33.709Z"),
        ] {
            assert_eq!(Rfc3339(nanos).to_string(), text);
            let exact = format!("{}{:06}Z", &text[..23], nanos % 1_000_000);
            assert_eq!(Exact(nanos).to_string(), exact);
            let to_the_second = format!("{}Z", &text[..19]);
            assert_eq!(format_seconds(nanos), to_the_second);
        }
    }

    #[test]
    fn civil_dates_follow_the_gregorian_calendar_over_the_full_range() {
        const NANOS_PER_DAY: u64 = 86_400_000_000_000;
        let mut year = 1970;
        let mut month = 1;
        let mut day = 1;
        for days in 0..=u64::MAX / NANOS_PER_DAY {
            let at = Civil::of(days * NANOS_PER_DAY);
            assert_eq!((at.year, at.month, at.day), (year, month, day));
            let leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
            let length = match month {
                2 => 28 + u64::from(leap),
                4 | 6 | 9 | 11 => 30,
                _ => 31,
            };
            day += 1;
            if day > length {
                day = 1;
                month += 1;
            }
            if month > 12 {
                month = 1;
                year += 1;
            }
        }
    }

    #[test]
    fn times_are_read_with_their_offsets_and_fractions() {
        let nanos = |seconds: u64| Ok(seconds * 1_000_000_000);
        for (text, time) in [
            ("1970-01-01T00:00:00Z", nanos(0)),
            ("1994-11-06T08:49:37Z", nanos(784_111_777)),
            ("1994-11-06t08:49:37z", nanos(784_111_777)),
            ("1994-11-06T10:19:37+01:30", nanos(784_111_777)),
            ("1994-11-05T23:49:37-09:00", nanos(784_111_777)),
            ("2000-02-29T00:00:00Z", nanos(951_782_400)),
            ("2100-03-01T00:00:00Z", nanos(4_107_542_400)),
            ("1970-01-01T00:00:00.5Z", Ok(500_000_000)),
            ("1970-01-01T00:00:00.000000001999Z", Ok(1)),
            ("1970-01-01T00:30:00+00:30", nanos(0)),
        ] {
            assert_eq!(parse(text), time, "{text}");
        }
        for bad in [
            "",
            "2027-01-01",
            "2027-01-01T00:00:00",
            "2027-01-01 00:00:00Z",
            "2027-13-01T00:00:00Z",
            "2027-00-01T00:00:00Z",
            "2027-02-29T00:00:00Z",
            "2100-02-29T00:00:00Z",
            "2027-01-00T00:00:00Z",
            "2027-04-31T00:00:00Z",
            "2027-01-01T24:00:00Z",
            "2027-01-01T00:60:00Z",
            "2027-01-01T00:00:60Z",
            "2027-01-01T00:00:00.Z",
            "2027-01-01T00:00:00+0100",
            "2027-01-01T00:00:00+24:00",
            "2027-01-01T00:00:00+01:60",
            "2027-01-01T00:00:00Zx",
            "1969-12-31T23:59:59Z",
            "1970-01-01T00:29:59+00:30",
            "9999-01-01T00:00:00Z",
            "2027-+1-01T00:00:00Z",
            "2027-01-01T00:00:0éZ",
            "2027-01-01Té",
        ] {
            assert_eq!(parse(bad), Err(InvalidTime), "{bad}");
        }
    }

    proptest! {
        #[test]
        fn timestamps_round_trip(millis in 0..=u64::MAX / 1_000_000) {
            prop_assert_eq!(parse(&format(millis * 1_000_000)), Ok(millis * 1_000_000));
        }

        #[test]
        fn parser_does_not_panic_on_arbitrary_text(text in "[0-9TZ:.+\\-\\PC]{0,30}") {
            let _ = parse(&text);
        }
    }
}
