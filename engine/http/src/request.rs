//! HTTP requests.

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, header};
use std::str::FromStr;
use thiserror::Error;
use url::Url;

/// Headers that the client sets itself. A caller's value would conflict with connection management, framing or the
/// chain's cookies.
const RESERVED: [HeaderName; 10] = [
    header::HOST,
    header::CONTENT_LENGTH,
    header::TRANSFER_ENCODING,
    header::CONNECTION,
    header::UPGRADE,
    header::TE,
    header::TRAILER,
    header::EXPECT,
    header::COOKIE,
    header::PROXY_AUTHORIZATION,
];
/// Further reserved headers, for which the `http` crate has no constants.
const RESERVED_NAMES: [&str; 3] = ["keep-alive", "proxy-connection", "http2-settings"];
/// Maximum number of headers in a request.
const MAX_HEADERS: usize = 64;
/// Maximum total size of header names and values in bytes.
const MAX_HEADER_BYTES: usize = 32 * 1024;

/// An error from building a request.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RequestError {
    /// The header name is invalid.
    #[error("`{0}` is not a valid header name")]
    BadName(String),
    /// The header value is invalid.
    #[error("the value of header `{0}` contains invalid characters")]
    BadValue(String),
    /// The header is reserved for the client.
    #[error("header `{0}` is reserved: the client sets it")]
    Reserved(String),
    /// The request has more than 64 headers, or more than 32 KiB of headers.
    #[error("too many headers")]
    TooMany,
}

/// An HTTP request.
///
/// The URL's fragment is not sent. Its user name and password are sent as basic authentication, unless an
/// `Authorization` header is set. [`Client::fetch`](crate::Client::fetch) never forwards these credentials to another
/// origin.
#[derive(Clone, Debug)]
pub struct Request {
    /// The method. `CONNECT` is rejected.
    pub method: Method,
    /// The target URL.
    pub url: Url,
    pub(crate) headers: HeaderMap,
    header_bytes: usize,
    /// The body, or empty for none.
    pub body: Bytes,
}

impl Request {
    /// Creates a request with no extra headers and no body.
    pub fn new(method: Method, url: Url) -> Self {
        Request {
            method,
            url,
            headers: HeaderMap::new(),
            header_bytes: 0,
            body: Bytes::new(),
        }
    }

    /// Creates a GET request.
    pub fn get(url: Url) -> Self {
        Self::new(Method::GET, url)
    }

    /// Creates a HEAD request.
    pub fn head(url: Url) -> Self {
        Self::new(Method::HEAD, url)
    }

    /// Adds a header, such as `Referer`, `If-None-Match`, `If-Modified-Since`, `Authorization` or `Accept-Language`.
    /// `User-Agent`, `Accept` and `Accept-Encoding` override the client's defaults.
    ///
    /// # Errors
    /// Returns a [`RequestError`] if the header is invalid or reserved, or exceeds the header limits.
    pub fn header(mut self, name: &str, value: &str) -> Result<Self, RequestError> {
        let parsed = HeaderName::from_str(name).map_err(|_| RequestError::BadName(name.into()))?;
        if RESERVED.contains(&parsed) || RESERVED_NAMES.contains(&parsed.as_str()) {
            return Err(RequestError::Reserved(name.into()));
        }
        let value =
            HeaderValue::from_str(value).map_err(|_| RequestError::BadValue(name.into()))?;
        self.header_bytes += parsed.as_str().len() + value.len();
        if self.headers.len() == MAX_HEADERS || self.header_bytes > MAX_HEADER_BYTES {
            return Err(RequestError::TooMany);
        }
        self.headers.append(parsed, value);
        Ok(self)
    }

    /// Sets the body.
    #[must_use]
    pub fn body(mut self, body: impl Into<Bytes>) -> Self {
        self.body = body.into();
        self
    }

    /// Returns the headers that were added.
    pub fn headers(&self) -> &HeaderMap {
        &self.headers
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    fn request() -> Request {
        Request::get(Url::parse("http://a.test/").expect("a URL"))
    }

    #[test]
    fn headers_are_checked() {
        let with = |name: &str, value: &str| request().header(name, value).map(drop);
        assert!(with("If-None-Match", "\"x\"").is_ok());
        assert_matches!(with("two words", "x"), Err(RequestError::BadName(_)));
        assert_matches!(with("x", "a\r\nb: c"), Err(RequestError::BadValue(_)));
        for name in ["Host", "content-length", "Cookie", "Keep-Alive", "TE"] {
            assert!(
                matches!(with(name, "x"), Err(RequestError::Reserved(_))),
                "{name}"
            );
        }
        assert_matches!(with("x", &"y".repeat(40_000)), Err(RequestError::TooMany));
        let mut oversized = request();
        for n in 0..MAX_HEADERS {
            oversized = oversized.header("x", &n.to_string()).expect("room");
        }
        assert_matches!(oversized.header("x", "y"), Err(RequestError::TooMany));
    }
}
