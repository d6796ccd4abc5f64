//! HTTP responses.

use bytes::Bytes;
use holdfast_host::UnixTime;
use http::{HeaderMap, StatusCode, Version, header};
use std::{
    net::SocketAddr,
    time::{Duration, UNIX_EPOCH},
};
use url::Url;

/// The status line and headers of a response, used to choose the body policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Head {
    /// The requested URL, including its fragment.
    pub url: Url,
    /// The status.
    pub status: StatusCode,
    /// The HTTP version.
    pub version: Version,
    /// The headers.
    pub headers: HeaderMap,
}

impl Head {
    /// Returns the media type in lower case without parameters, or an empty string if the server sent none.
    pub fn media_type(&self) -> String {
        let value = self.headers.get(header::CONTENT_TYPE);
        let text = value.and_then(|value| value.to_str().ok()).unwrap_or("");
        let essence = text.split(';').next().unwrap_or("");
        essence.trim().to_ascii_lowercase()
    }
}

/// A response, with as much of its body as the body policy allowed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// Status, version and headers.
    pub head: Head,
    /// The decoded body, as far as it was read.
    pub body: Bytes,
    /// Whether part of the body may have been left unread.
    pub is_truncated: bool,
    /// The number of body bytes received.
    pub bytes: Transferred,
    /// The timings of the exchange.
    pub timings: Timings,
    /// The server's address.
    pub remote: SocketAddr,
    /// Whether the connection was reused from an earlier request.
    pub is_reused: bool,
}

/// The byte counts of a body.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Transferred {
    /// The size before decoding, excluding HTTP framing.
    pub encoded: u64,
    /// The size after decoding.
    pub decoded: u64,
}

/// The durations of the stages of one exchange, measured with the host's monotonic clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Timings {
    /// Time spent waiting for a slot at the origin.
    pub queue: Duration,
    /// Time for name resolution and the TCP connect, or `None` for a reused connection.
    pub connect: Option<Duration>,
    /// Time for the TLS handshake, or `None` if there was none.
    pub tls: Option<Duration>,
    /// Time from sending the request to receiving the response head.
    pub head: Duration,
    /// Time spent reading the body.
    pub body: Duration,
}

/// The maximum delay that [`retry_after`] returns.
pub const RETRY_AFTER_LIMIT: Duration = Duration::from_secs(24 * 3600);

/// Returns the delay requested by the `Retry-After` header (RFC 9110, section 10.2.3), capped at [`RETRY_AFTER_LIMIT`].
/// The value is either a number of seconds or a date in one of the three formats of section 5.6.7, which is compared
/// with the wall-clock time `now`. A past date gives a zero delay. Returns `None` if the header is missing or invalid,
/// leaving the delay to the caller.
pub fn retry_after(headers: &HeaderMap, now: UnixTime) -> Option<Duration> {
    let text = headers.get(header::RETRY_AFTER)?.to_str().ok()?.trim();
    let wait = if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) {
        // A value that overflows is above the limit.
        text.parse().map_or(Duration::MAX, Duration::from_secs)
    } else {
        let date = httpdate::parse_http_date(text).ok()?;
        let date = date.duration_since(UNIX_EPOCH).unwrap_or_default();
        date.saturating_sub(Duration::from_nanos(now.as_nanos()))
    };
    Some(wait.min(RETRY_AFTER_LIMIT))
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::HeaderValue;
    use proptest::prelude::*;

    /// RFC 9110's example date: Sun, 06 Nov 1994 08:49:37 GMT.
    const EXAMPLE: u64 = 784_111_777;

    fn parse(value: &[u8], now: UnixTime) -> Option<Duration> {
        let mut headers = HeaderMap::new();
        let value = HeaderValue::from_bytes(value).expect("a header's value");
        headers.insert(header::RETRY_AFTER, value);
        retry_after(&headers, now)
    }

    #[track_caller]
    fn check(value: &str, now: u64, expected: Option<u64>) {
        let now = UnixTime::from_nanos(now * 1_000_000_000);
        let found = parse(value.as_bytes(), now);
        assert_eq!(found, expected.map(Duration::from_secs), "{value:?}");
    }

    #[test]
    fn retry_after_in_seconds() {
        check("120", 0, Some(120));
        check("0", EXAMPLE, Some(0));
        check(" 0 ", 0, Some(0));
        check("86401", 0, Some(86_400));
        check("99999999999999999999999", 0, Some(86_400));
        for invalid in ["", "-1", "+1", "1.5", "1s", "soon", "1, 2"] {
            check(invalid, 0, None);
        }
        assert_eq!(parse(b"12\xb3", UnixTime::from_nanos(0)), None);
        assert_eq!(
            retry_after(&HeaderMap::new(), UnixTime::from_nanos(0)),
            None
        );
    }

    #[test]
    fn retry_after_as_a_date_in_all_three_forms() {
        for date in [
            "Sun, 06 Nov 1994 08:49:37 GMT",
            "Sunday, 06-Nov-94 08:49:37 GMT",
            "Sun Nov  6 08:49:37 1994",
        ] {
            check(date, EXAMPLE - 90, Some(90));
            check(date, EXAMPLE, Some(0));
            check(date, EXAMPLE + 90, Some(0));
            check(date, 0, Some(86_400));
        }
        check("Sun, 06 Nov 1994 08:49:37 CET", 0, None);
        check("Sun, 31 Feb 1994 08:49:37 GMT", 0, None);
        // The wait ends at the date, not at the second's begin after it was heard.
        let now = UnixTime::from_nanos(EXAMPLE * 1_000_000_000 - 1);
        let found = parse(b"Sun, 06 Nov 1994 08:49:37 GMT", now);
        assert_eq!(found, Some(Duration::from_nanos(1)));
    }

    proptest! {
        #[test]
        fn retry_after_is_bounded_for_any_input(
            value in "[0-9]{0,30}|[ -~]{0,40}|[A-Z][a-z]{2}, [0-9]{2} [A-Z][a-z]{2} [0-9]{4} [0-9:]{8} GMT",
            now in any::<u64>(),
        ) {
            let found = parse(value.as_bytes(), UnixTime::from_nanos(now));
            prop_assert!(found.is_none_or(|wait| wait <= RETRY_AFTER_LIMIT));
        }
    }
}
