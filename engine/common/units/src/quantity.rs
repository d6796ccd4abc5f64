//! Human-readable durations and sizes.

use serde::{Deserializer, de};
use std::{fmt, time::Duration};

/// The length in seconds and the names of each time unit.
const TIMES: [(f64, &[&str]); 7] = [
    (1e-6, &["us"]),
    (1e-3, &["ms"]),
    (1.0, &["s", "sec", "secs", "second", "seconds"]),
    (60.0, &["m", "min", "mins", "minute", "minutes"]),
    (3_600.0, &["h", "hr", "hrs", "hour", "hours"]),
    (86_400.0, &["d", "day", "days"]),
    (604_800.0, &["w", "week", "weeks"]),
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

/// Parses a duration such as `150ms`, `1.5d`, `90 minutes` or `1h30m` into seconds. Larger units come first, and case is ignored.
// `jiff`'s parser is not used because it rejects fractions of days and weeks, and `.5s`.
pub fn parse_seconds(text: &str) -> Option<f64> {
    let text = text.trim().to_lowercase();
    let mut rest = text.as_str();
    let mut seconds = 0.0;
    let mut previous_scale = f64::INFINITY;

    loop {
        let (number, tail) = rest.split_at(rest.find(char::is_alphabetic)?);
        rest = tail.trim_start_matches(char::is_alphabetic);
        let unit = &tail[..tail.len() - rest.len()];

        let number: f64 = number.trim().parse().ok()?;
        let &(scale, _) = TIMES.iter().find(|(_, names)| names.contains(&unit))?;
        if number < 0.0 || scale >= previous_scale {
            return None;
        }

        seconds += number * scale;
        previous_scale = scale;
        if rest.is_empty() {
            return Some(seconds);
        }
    }
}

/// Parses a duration as [`parse_seconds`] does, but rejects `M`, which may mean months. The error describes the format.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let is_ambiguous = text
        .split(|c: char| !c.is_alphabetic())
        .any(|unit| unit == "M");
    let duration = parse_seconds(text)
        .filter(|_| !is_ambiguous)
        .and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    duration.ok_or_else(|| {
        format!(
            "`{text}` is not a valid duration: write a number and one of us, ms, s, m, h, d, w, such as \"150ms\" or \"1h30m\""
        )
    })
}

/// Parses a size such as `64MiB` or `500 kB`. The error describes the format.
pub fn parse_bytes(text: &str) -> Result<u64, String> {
    let (number, unit) = split(text);
    let bytes = |scale: u64| match number.parse::<u64>() {
        Ok(integer) => integer.checked_mul(scale),
        Err(_) => Some(number.parse::<f64>().ok()? * scale as f64)
            .filter(|bytes| *bytes < 1e18)
            .map(|bytes| bytes as u64),
    };
    SIZES
        .iter()
        .find(|(name, _)| name.eq_ignore_ascii_case(unit))
        .and_then(|(_, scale)| bytes(*scale))
        .ok_or_else(|| {
            format!("`{text}` is not a valid size: write a number and one of B, kB, MB, GB, KiB, MiB, GiB, such as \"64MiB\"")
        })
}

/// Formats a duration in a form that [`parse_duration`] accepts.
pub fn format_duration(duration: Duration) -> String {
    if duration < Duration::from_millis(1) {
        format!("{}us", duration.as_micros())
    } else if duration < Duration::from_secs(1) {
        format!("{}ms", duration.as_secs_f64() * 1e3)
    } else {
        format!("{}s", duration.as_secs_f64())
    }
}

/// Formats a human-readable size, such as `1.5 GiB`.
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

/// Deserializes a duration in a configuration file from a string with a unit.
///
/// # Errors
/// Fails if the value is not a valid duration.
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

/// Deserializes a byte size in a configuration file from a number or a string with a unit.
///
/// # Errors
/// Fails if the value is not a valid size.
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
    use proptest::{prelude::*, test_runner::RngSeed};

    #[test]
    fn durations_and_sizes_require_a_valid_unit() {
        assert_eq!(parse_duration("150ms"), Ok(Duration::from_millis(150)));
        assert_eq!(parse_duration(" 2 m "), Ok(Duration::from_secs(120)));
        assert_eq!(parse_duration("250us"), Ok(Duration::from_micros(250)));
        for bad in ["", "5", "ms", "5 months", "6M", "-1s", "1..5s", "1e400s"] {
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
    fn durations_round_trip() {
        for text in ["250us", "150ms", "1.5s", "90s"] {
            let duration = parse_duration(text).expect("good");
            assert_eq!(format_duration(duration), text);
        }
    }

    #[test]
    fn units_have_long_names_and_can_be_combined() {
        for (text, seconds) in [
            ("1w", 604_800),
            ("5 days", 432_000),
            ("1.5D", 129_600),
            (".5m", 30),
            ("90 Minutes", 5_400),
            ("1h30m", 5_400),
            ("1 hour 30 min 5s", 5_405),
        ] {
            assert_eq!(
                parse_duration(text),
                Ok(Duration::from_secs(seconds)),
                "{text}"
            );
        }
        for bad in [
            "1h30", "30m1h", "1h1h", "1h-30m", "1h m", "inf s", "1h, 30m",
        ] {
            assert!(parse_duration(bad).is_err(), "{bad}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn the_terms_of_a_duration_add_up(days in 0..9_999_u64, minutes in 0..9_999_u64, seconds in 0..9_999_u64) {
            let expected = Duration::from_secs(days * 86_400 + minutes * 60 + seconds);
            prop_assert_eq!(parse_duration(&format!("{days}d{minutes} min {seconds}s")), Ok(expected));
        }

        #[test]
        fn parsers_do_not_panic_on_arbitrary_text(text in "([0-9.+ -]{0,25}([smhdw]|MiB|\\PC)){0,4}") {
            let _ = (parse_duration(&text), parse_bytes(&text));
        }
    }
}
