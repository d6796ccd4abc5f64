//! Durations and sizes as people write them.

use serde::{Deserializer, de};
use std::{fmt, time::Duration};

const TIMES: [(&str, f64); 6] = [
    ("us", 1e-6),
    ("ms", 1e-3),
    ("s", 1.0),
    ("m", 60.0),
    ("h", 3600.0),
    ("d", 86_400.0),
];
const SIZES: [(&str, u64); 7] = [
    ("B", 1),
    ("kB", 1_000),
    ("MB", 1_000_000),
    ("GB", 1_000_000_000),
    ("KiB", 1 << 10),
    ("MiB", 1 << 20),
    ("GiB", 1 << 30),
];

/// Reads a duration such as `150ms` or `1.5s`; says what one looks like when it is none.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let (number, unit) = split(text);
    let seconds = TIMES
        .iter()
        .find(|(name, _)| *name == unit)
        .and_then(|(_, scale)| Some(number.parse::<f64>().ok()? * scale))
        .and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    seconds.ok_or_else(|| {
        format!(
            "`{text}` is no duration: write a number and one of us, ms, s, m, h, d, such as \"150ms\""
        )
    })
}

/// Reads a size such as `64MiB` or `500 kB`; says what one looks like when it is none.
pub fn parse_bytes(text: &str) -> Result<u64, String> {
    let (number, unit) = split(text);
    let bytes = |scale: u64| match number.parse::<u64>() {
        Ok(whole) => whole.checked_mul(scale),
        Err(_) => Some(number.parse::<f64>().ok()? * scale as f64)
            .filter(|bytes| *bytes < 1e18)
            .map(|bytes| bytes as u64),
    };
    SIZES
        .iter()
        .find(|(name, _)| name.eq_ignore_ascii_case(unit))
        .and_then(|(_, scale)| bytes(*scale))
        .ok_or_else(|| {
            format!("`{text}` is no size: write a number and one of B, kB, MB, GB, KiB, MiB, GiB, such as \"64MiB\"")
        })
}

/// A duration as [`parse_duration`] reads it.
pub fn format_duration(duration: Duration) -> String {
    if duration < Duration::from_millis(1) {
        format!("{}us", duration.as_micros())
    } else if duration < Duration::from_secs(1) {
        format!("{}ms", duration.as_secs_f64() * 1e3)
    } else {
        format!("{}s", duration.as_secs_f64())
    }
}

/// A size for people, such as `1.5 GiB`.
pub fn format_bytes(bytes: u64) -> String {
    let mut binary = SIZES.iter().rev().filter(|(name, _)| name.contains('i'));
    match binary.find(|(_, scale)| bytes >= *scale) {
        Some((name, scale)) => format!("{:.1} {name}", bytes as f64 / *scale as f64),
        None => format!("{bytes} bytes"),
    }
}

fn split(text: &str) -> (&str, &str) {
    let text = text.trim();
    let end = text
        .find(|c: char| !c.is_ascii_digit() && c != '.')
        .unwrap_or(text.len());
    let (number, unit) = text.split_at(end);
    (number, unit.trim())
}

/// Reads a duration in a configuration: text with a unit.
///
/// # Errors
/// When it is not a duration.
pub fn duration<'de, D: Deserializer<'de>>(de: D) -> Result<Duration, D::Error> {
    struct Visitor;
    impl de::Visitor<'_> for Visitor {
        type Value = Duration;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a duration with its unit, such as \"150ms\"")
        }

        fn visit_str<E: de::Error>(self, text: &str) -> Result<Duration, E> {
            parse_duration(text).map_err(E::custom)
        }
    }
    de.deserialize_str(Visitor)
}

/// Reads a number of bytes in a configuration: a number, or text with a unit.
///
/// # Errors
/// When it is not a size.
pub fn bytes<'de, D: Deserializer<'de>>(de: D) -> Result<u64, D::Error> {
    struct Visitor;
    impl de::Visitor<'_> for Visitor {
        type Value = u64;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a number of bytes, or a size such as \"64MiB\"")
        }

        fn visit_str<E: de::Error>(self, text: &str) -> Result<u64, E> {
            parse_bytes(text).map_err(E::custom)
        }

        fn visit_i64<E: de::Error>(self, number: i64) -> Result<u64, E> {
            u64::try_from(number).map_err(|_| E::custom("a size cannot be negative"))
        }

        fn visit_u64<E: de::Error>(self, number: u64) -> Result<u64, E> {
            Ok(number)
        }
    }
    de.deserialize_any(Visitor)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_are_needed_and_read() {
        assert_eq!(parse_duration("150ms"), Ok(Duration::from_millis(150)));
        assert_eq!(parse_duration(" 2 m "), Ok(Duration::from_secs(120)));
        assert_eq!(parse_duration("250us"), Ok(Duration::from_micros(250)));
        for bad in ["", "5", "ms", "5 days", "-1s", "1..5s", "1e400s"] {
            assert!(parse_duration(bad).is_err(), "{bad}");
        }
        assert_eq!(parse_bytes("64MiB"), Ok(64 << 20));
        assert_eq!(parse_bytes("5 kB"), Ok(5000));
        assert_eq!(parse_bytes("1.5mib"), Ok(3 << 19));
        for bad in [
            "",
            "5",
            "1..5MiB",
            "99999999999GiB",
            "99999999999.5GiB",
            "5M",
        ] {
            assert!(parse_bytes(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn durations_are_written_as_they_are_read() {
        for text in ["250us", "150ms", "1.5s", "90s"] {
            let duration = parse_duration(text).expect("good");
            assert_eq!(format_duration(duration), text);
        }
    }
}
