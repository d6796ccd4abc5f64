//! Formats report times, which are nanoseconds since the epoch, in UTC.

use holdfast_units::time::Civil;
use std::fmt;

const NANOS_PER_MILLI: u64 = 1_000_000;

/// Displays a time with minute precision: `2026-03-01 12:00 UTC`.
pub(super) struct Minute(pub u64);

impl fmt::Display for Minute {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = Civil::of(self.0);
        write!(f, "{:04}-{:02}-{:02} ", at.year, at.month, at.day)?;
        write!(f, "{:02}:{:02} UTC", at.hour, at.minute)
    }
}

/// Displays a duration in human-readable form: `840 ms`, `12.4 s`, `3 min 20 s`, `2 h 5 min`.
pub(super) struct Span(pub u64);

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let millis = self.0 / NANOS_PER_MILLI;
        match millis {
            0..1_000 => write!(f, "{millis} ms"),
            1_000..60_000 => write!(f, "{}.{} s", millis / 1_000, millis / 100 % 10),
            60_000..3_600_000 => {
                write!(f, "{} min {} s", millis / 60_000, millis / 1_000 % 60)
            }
            _ => write!(f, "{} h {} min", millis / 3_600_000, millis / 60_000 % 60),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamp_is_formatted_to_the_minute() {
        let nanos = 951_782_459 * 1_000_000_000;
        assert_eq!(Minute(nanos).to_string(), "2000-02-29 00:00 UTC");
    }

    #[test]
    fn durations_are_formatted_with_suitable_units() {
        let cases = [
            (840, "840 ms"),
            (12_450, "12.4 s"),
            (200_000, "3 min 20 s"),
            (7_500_000, "2 h 5 min"),
        ];
        for (millis, text) in cases {
            assert_eq!(Span(millis * NANOS_PER_MILLI).to_string(), text);
        }
    }
}
