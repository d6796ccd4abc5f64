//! Requests to a model site, and its responses.

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use std::time::Duration;

/// A request as received by a site.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// The method.
    pub method: &'a Method,
    /// Path and query, as sent.
    pub target: &'a str,
    /// The header fields.
    pub headers: &'a HeaderMap,
    /// The number of times this client has requested this target, including this request.
    pub attempt: u32,
}

impl Request<'_> {
    /// Returns the path without the query.
    pub fn path(&self) -> &str {
        self.target
            .split_once('?')
            .map_or(self.target, |(path, _)| path)
    }

    /// Returns the undecoded value of a query parameter.
    pub fn parameter(&self, name: &str) -> Option<&str> {
        let (_, query) = self.target.split_once('?')?;
        let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        pairs.find(|(key, _)| *key == name).map(|(_, value)| value)
    }

    /// Returns whether the request has a cookie, given as `name=value`.
    fn has_cookie(&self, cookie: &str) -> bool {
        let fields = self.headers.get_all(header::COOKIE).iter();
        let mut texts = fields.filter_map(|field| field.to_str().ok());
        texts.any(|text| text.split(';').any(|pair| pair.trim() == cookie))
    }

    /// Returns whether the client accepts the content coding `coding`.
    fn accepts(&self, coding: &str) -> bool {
        let fields = self.headers.get_all(header::ACCEPT_ENCODING).iter();
        let mut texts = fields.filter_map(|field| field.to_str().ok());
        texts.any(|text| {
            text.split(',').any(|part| {
                let mut parts = part.split(';').map(str::trim);
                let named = parts
                    .next()
                    .is_some_and(|name| name.eq_ignore_ascii_case(coding) || name == "*");
                named && !parts.any(|weight| weight == "q=0")
            })
        })
    }
}

/// A site's reaction to a request.
#[derive(Clone, Debug)]
pub enum Reaction {
    /// An HTTP response.
    Reply(Reply),
    /// A fault instead of a response.
    Fault(Fault),
}

impl Reaction {
    /// Returns the reply's status, or `None` for a fault.
    pub fn status(&self) -> Option<StatusCode> {
        match self {
            Reaction::Reply(reply) => Some(reply.status),
            Reaction::Fault(_) => None,
        }
    }
}

impl From<Reply> for Reaction {
    fn from(reply: Reply) -> Self {
        Reaction::Reply(reply)
    }
}

impl From<Fault> for Reaction {
    fn from(fault: Fault) -> Self {
        Reaction::Fault(fault)
    }
}

/// A connection fault that replaces the response. Over HTTP/2, each of these resets the stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Reads the request and never responds.
    Hang,
    /// Drops the connection. The client sees a reset or EOF, depending on the network.
    Drop,
    /// Writes these bytes, which need not be HTTP, and drops the connection.
    Raw(Bytes),
}

/// An HTTP response.
#[derive(Clone, Debug)]
pub struct Reply {
    /// The status code.
    pub status: StatusCode,
    /// The header fields, excluding those that specify the body length.
    pub headers: HeaderMap,
    /// The body.
    pub body: Body,
    /// The delay before the response head is sent.
    pub delay: Duration,
}

impl Reply {
    /// Creates a reply without a body.
    pub fn empty(status: u16) -> Self {
        Reply {
            status: StatusCode::from_u16(status).expect("the model's statuses have three digits"),
            headers: HeaderMap::new(),
            body: Body::Full(Bytes::new()),
            delay: Duration::ZERO,
        }
    }

    /// Creates a reply with the given content type.
    pub fn of(status: u16, content_type: &str, body: impl Into<Bytes>) -> Self {
        Reply::empty(status)
            .with("content-type", content_type)
            .with_body(Body::Full(body.into()))
    }

    /// Creates a UTF-8 HTML reply.
    pub fn html(status: u16, html: impl Into<Bytes>) -> Self {
        Reply::of(status, "text/html; charset=utf-8", html)
    }

    /// Creates a redirect.
    pub fn redirect(status: u16, location: &str) -> Self {
        Reply::empty(status).with("location", location)
    }

    /// Adds a header field.
    pub fn with(mut self, name: &'static str, value: &str) -> Self {
        // Bytes above ASCII are allowed in a field, and some sites send them in `Location`.
        let value = HeaderValue::from_bytes(value.as_bytes()).expect("no line ends in a field");
        self.headers.append(HeaderName::from_static(name), value);
        self
    }

    /// Replaces the body.
    pub fn with_body(mut self, body: Body) -> Self {
        self.body = body;
        self
    }
}

/// The body of a reply.
#[derive(Clone, Debug)]
pub enum Body {
    /// A complete body with a declared length.
    Full(Bytes),
    /// A complete body without a declared length.
    Chunked(Bytes),
    /// A body that is shorter than declared, after which the connection closes.
    Truncated {
        /// The bytes that are sent.
        sent: Bytes,
        /// The declared length.
        announced: u64,
    },
    /// The same bytes, repeated for as long as the client reads.
    Endless(Bytes),
    /// A body sent one byte at a time, with delays.
    Drip {
        /// The complete body, whose length is declared.
        bytes: Bytes,
        /// The delay before each byte.
        pause: Duration,
    },
}

/// The behaviour of one path of a site.
#[derive(Clone, Debug)]
pub(super) enum Behaviour {
    /// The same response to every request.
    Always(Reaction),
    /// One response for `HEAD`, and another for all other methods.
    ByMethod { head: Reaction, other: Reaction },
    /// A sequence of responses, the last of which repeats forever.
    InTurn {
        first: Vec<Reaction>,
        then: Reaction,
    },
    /// Depends on a cookie, given as `name=value`.
    ByCookie {
        cookie: &'static str,
        without: Reaction,
        with: Reaction,
    },
    /// Encoded for clients that accept the content coding.
    ByCoding {
        coding: &'static str,
        encoded: Reaction,
        plain: Reaction,
    },
    /// Redirects to itself with an increasing query parameter.
    Growing,
    /// A page that links to an endless chain of similar pages.
    Trap(Trap),
}

impl Behaviour {
    /// Returns the response to `request`.
    pub(super) fn respond(&self, request: &Request<'_>) -> Reaction {
        match self {
            Behaviour::Always(reaction) => reaction.clone(),
            Behaviour::ByMethod { head, other } => {
                if *request.method == Method::HEAD {
                    head.clone()
                } else {
                    other.clone()
                }
            }
            Behaviour::InTurn { first, then } => {
                let turn = request.attempt.max(1) as usize - 1;
                first.get(turn).unwrap_or(then).clone()
            }
            Behaviour::ByCookie {
                cookie,
                without,
                with,
            } => {
                if request.has_cookie(cookie) {
                    with.clone()
                } else {
                    without.clone()
                }
            }
            Behaviour::ByCoding {
                coding,
                encoded,
                plain,
            } => {
                if request.accepts(coding) {
                    encoded.clone()
                } else {
                    plain.clone()
                }
            }
            Behaviour::Growing => {
                let number: u64 = request
                    .parameter("n")
                    .and_then(|n| n.parse().ok())
                    .unwrap_or(0);
                let next = format!("{}?n={}", request.path(), number.saturating_add(1));
                Reply::redirect(302, &next).into()
            }
            Behaviour::Trap(trap) => trap.page(request).into(),
        }
    }
}

impl<T: Into<Reaction>> From<T> for Behaviour {
    fn from(reaction: T) -> Self {
        Behaviour::Always(reaction.into())
    }
}

/// A kind of crawler trap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trap {
    /// Each month links to the next.
    Calendar,
    /// A relative link that appends another path segment with the same name.
    Segments,
    /// Each page has a new session id in its links.
    Session,
}

impl Trap {
    fn page(self, request: &Request<'_>) -> Reply {
        let path = request.path();
        let link = match self {
            Trap::Calendar => {
                let mut numbers = path.rsplit('/').map(|part| part.parse::<u64>());
                let month = numbers.next().and_then(Result::ok).unwrap_or(0);
                let year = numbers.next().and_then(Result::ok).unwrap_or(2024);
                let begins = path.trim_end_matches(|c: char| c.is_ascii_digit() || c == '/');
                let (year, month) = if month >= 12 {
                    (year.saturating_add(1), 1)
                } else {
                    (year, month + 1)
                };
                format!("{begins}/{year}/{month}")
            }
            Trap::Segments => "again/".to_string(),
            Trap::Session => {
                let number: u64 = request
                    .parameter("sid")
                    .and_then(|n| n.parse().ok())
                    .unwrap_or(0);
                // The step is coprime to the range, so each id looks freshly generated.
                format!("{path}?sid={}", (number + 7_919) % 1_000_003 + 100_000)
            }
        };
        Reply::html(
            200,
            format!(
                "<!doctype html>\n<title>More</title>\n<p><a href=\"{link}\">More of the same</a>\n"
            ),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply_to(
        behaviour: &Behaviour,
        target: &str,
        headers: &[(&str, &str)],
        attempt: u32,
    ) -> Reply {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            let name: HeaderName = name.parse().unwrap();
            map.append(name, value.parse().unwrap());
        }
        let reaction = behaviour.respond(&Request {
            method: &Method::GET,
            target,
            headers: &map,
            attempt,
        });
        match reaction {
            Reaction::Reply(reply) => reply,
            Reaction::Fault(fault) => panic!("{fault:?}"),
        }
    }

    #[test]
    fn responses_are_served_in_sequence_and_the_last_repeats() {
        let behaviour = Behaviour::InTurn {
            first: vec![Reply::empty(503).into(), Reply::empty(429).into()],
            then: Reply::empty(200).into(),
        };
        let statuses = [1, 2, 3, 4].map(|n| reply_to(&behaviour, "/", &[], n).status.as_u16());
        assert_eq!(statuses, [503, 429, 200, 200]);
    }

    #[test]
    fn cookie_is_matched_exactly_among_other_cookies() {
        let behaviour = Behaviour::ByCookie {
            cookie: "seen=1",
            without: Reply::empty(403).into(),
            with: Reply::empty(200).into(),
        };
        let status = |cookie| {
            reply_to(&behaviour, "/", &[("cookie", cookie)], 1)
                .status
                .as_u16()
        };
        assert_eq!(status("a=b; seen=1"), 200);
        assert_eq!(status("seen=12"), 403);
        assert_eq!(status("unseen=1"), 403);
    }

    #[test]
    fn a_coding_with_weight_zero_is_not_accepted() {
        let behaviour = Behaviour::ByCoding {
            coding: "gzip",
            encoded: Reply::empty(200).into(),
            plain: Reply::empty(204).into(),
        };
        let status = |value| {
            let headers = [("accept-encoding", value)];
            reply_to(&behaviour, "/", &headers, 1).status.as_u16()
        };
        assert_eq!(status("br, gzip"), 200);
        assert_eq!(status("gzip; q=0"), 204);
        assert_eq!(status("br"), 204);
    }

    #[test]
    fn crawler_trap_pages_link_to_further_pages() {
        let link = |trap, target| {
            let Body::Full(html) = reply_to(&Behaviour::Trap(trap), target, &[], 1).body else {
                panic!("a trap's pages are whole")
            };
            let html = String::from_utf8(html.to_vec()).unwrap();
            html.split('"').nth(1).unwrap().to_string()
        };
        assert_eq!(link(Trap::Calendar, "/cal/2024/12"), "/cal/2025/1");
        assert_eq!(link(Trap::Calendar, "/cal"), "/cal/2024/1");
        assert_eq!(link(Trap::Segments, "/x/"), "again/");
        assert_eq!(link(Trap::Session, "/s?sid=1"), "/s?sid=107920");
    }
}
