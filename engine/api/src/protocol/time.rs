//! UTC dates and times: RFC 3339 and HTTP formats.

use holdfast_host::UnixTime;
use std::time::{Duration, UNIX_EPOCH};

/// Formats a time for the `Date` header (RFC 9110, IMF-fixdate).
pub fn http_date(time: UnixTime) -> String {
    httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_nanos(time.as_nanos()))
}

/// Formats a time as RFC 3339, in UTC with second precision.
pub fn rfc3339(time: UnixTime) -> String {
    holdfast_units::time::format_seconds(time.as_nanos())
}

/// Parses a time like [`holdfast_units::time::parse`].
pub fn parse_rfc3339(text: &str) -> Option<UnixTime> {
    holdfast_units::time::parse(text)
        .ok()
        .map(UnixTime::from_nanos)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(seconds: u64, expected: &str) {
        let time = UnixTime::from_nanos(seconds * 1_000_000_000);
        assert_eq!(http_date(time), expected);
    }

    #[test]
    fn http_dates_match_known_timestamps() {
        check(0, "Thu, 01 Jan 1970 00:00:00 GMT");
        // RFC 9110's own example.
        check(784_111_777, "Sun, 06 Nov 1994 08:49:37 GMT");
        check(951_782_400, "Tue, 29 Feb 2000 00:00:00 GMT");
        check(4_107_542_399, "Sun, 28 Feb 2100 23:59:59 GMT");
        check(4_107_542_400, "Mon, 01 Mar 2100 00:00:00 GMT");
    }
}
