//! Percent-encoding and query strings (RFC 3986). In a query, `+` is a space, as browsers, curl and most libraries
//! encode it (WHATWG URL, section 5.1); in a path it is literal.

use crate::protocol::problem::Problem;
use bytes::Bytes;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str};
use std::{borrow::Cow, collections::BTreeMap, str::FromStr};

/// The maximum number of parameters in a query.
const MAX_PARAMETERS: usize = 32;
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~')
    .remove(b'/');

/// Decodes percent-encoded text, rejecting malformed escapes.
pub fn percent_decode(text: &str) -> Result<Bytes, Problem> {
    if !text.contains('%') {
        return Ok(Bytes::copy_from_slice(text.as_bytes()));
    }
    // The library passes a malformed escape through.
    let is_escape = |at: usize| {
        let digits = text.as_bytes().get(at + 1..at + 3);
        digits.is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit))
    };
    if let Some((at, _)) = text.match_indices('%').find(|(at, _)| !is_escape(*at)) {
        return Err(Problem::bad_request(format!(
            "invalid percent-encoding at byte {at} of `{}`: `%` must be followed by two hexadecimal digits",
            excerpt(text)
        )));
    }
    Ok(Cow::from(percent_decode_str(text)).into_owned().into())
}

fn excerpt(text: &str) -> String {
    let mut start: String = text.chars().take(60).collect();
    if start.len() < text.len() {
        start.push('…');
    }
    start
}

/// Percent-encodes `bytes` for a path or query, except for unreserved characters and `/`.
pub fn percent_encode(bytes: &[u8]) -> String {
    percent_encoding::percent_encode(bytes, ENCODED).to_string()
}

/// The parameters of a query. Reading a parameter consumes it; [`finish`](Query::finish) rejects any that remain, so
/// that a misspelt name does not go unnoticed.
#[derive(Debug, Default)]
pub struct Query {
    parameters: BTreeMap<String, Bytes>,
    known: Vec<&'static str>,
}

impl Query {
    /// Parses the part of a URI after `?`.
    pub fn parse(query: Option<&str>) -> Result<Query, Problem> {
        let mut parameters = BTreeMap::new();
        for pair in query.unwrap_or_default().split('&') {
            if pair.is_empty() {
                continue;
            }
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let name = name.replace('+', " ");
            let value = value.replace('+', " ");
            let name = String::from_utf8(percent_decode(&name)?.to_vec())
                .map_err(|_| Problem::bad_request("a query parameter name is not valid UTF-8"))?;
            if parameters.len() == MAX_PARAMETERS {
                return Err(Problem::bad_request(format!(
                    "more than {MAX_PARAMETERS} query parameters"
                )));
            }
            let value = percent_decode(&value)?;
            if parameters.insert(name.clone(), value).is_some() {
                return Err(Problem::bad_request(format!(
                    "duplicate query parameter `{}`",
                    excerpt(&name)
                )));
            }
        }
        Ok(Query {
            parameters,
            known: Vec::new(),
        })
    }

    /// Takes a parameter as bytes.
    pub fn bytes(&mut self, name: &'static str) -> Option<Bytes> {
        self.known.push(name);
        self.parameters.remove(name)
    }

    /// Takes a parameter as text.
    pub fn text(&mut self, name: &'static str) -> Result<Option<String>, Problem> {
        self.bytes(name)
            .map(|bytes| {
                String::from_utf8(bytes.to_vec()).map_err(|_| {
                    Problem::bad_request(format!("query parameter `{name}` is not valid UTF-8"))
                })
            })
            .transpose()
    }

    /// Takes a parameter as a number.
    pub fn number<T: FromStr>(&mut self, name: &'static str) -> Result<Option<T>, Problem> {
        self.text(name)?
            .map(|text| {
                text.parse().map_err(|_| {
                    Problem::bad_request(format!(
                        "query parameter `{name}` must be a whole number, not `{}`",
                        excerpt(&text)
                    ))
                })
            })
            .transpose()
    }

    /// Takes a boolean parameter: `name`, `name=true` or `name=false`. Returns `false` if it is absent.
    pub fn switch(&mut self, name: &'static str) -> Result<bool, Problem> {
        match self.text(name)?.as_deref() {
            None | Some("false") => Ok(false),
            Some("" | "true") => Ok(true),
            Some(other) => Err(Problem::bad_request(format!(
                "query parameter `{name}` must be true or false, not `{}`",
                excerpt(other)
            ))),
        }
    }

    /// Returns the names of the parameters that have been read, present or not.
    pub(crate) fn known(&self) -> &[&'static str] {
        &self.known
    }

    /// Returns the remaining parameters, sorted by name.
    pub fn into_parameters(self) -> impl Iterator<Item = (String, Bytes)> {
        self.parameters.into_iter()
    }

    /// Rejects any remaining parameter as unknown.
    pub fn finish(self) -> Result<(), Problem> {
        match self.parameters.keys().next() {
            None => Ok(()),
            Some(name) => Err(Problem::bad_request(unknown_parameter(name, &self.known))),
        }
    }
}

/// Returns the error message for an unknown parameter, listing the known ones.
pub(crate) fn unknown_parameter(name: &str, known: &[&str]) -> String {
    let known = match known {
        [] => "none".to_owned(),
        known => known.join(", "),
    };
    let name = excerpt(name);
    format!("unknown query parameter `{name}` (supported: {known})")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn detail<T>(result: Result<T, Problem>) -> String {
        result.map(|_| ()).expect_err("refused").detail
    }

    #[test]
    fn percent_decoding_errors_report_the_byte_offset() {
        assert_eq!(percent_decode("a%20b+c").expect("good"), "a b+c");
        assert_eq!(percent_decode("%fF%00").expect("good"), &[0xff, 0][..]);
        assert!(detail(percent_decode("ab%2")).contains("byte 2"));
        assert!(detail(percent_decode("%zz")).contains("byte 0"));
        assert!(detail(percent_decode("%+1")).contains("byte 0"));
    }

    #[test]
    fn a_plus_in_a_query_is_a_space() {
        // As `curl --data-urlencode`, Python's `urlencode` and `URLSearchParams` write it.
        let mut query = Query::parse(Some("city=New+York&sum=1%2B1")).expect("good");
        assert_eq!(
            query.text("city").expect("a text").as_deref(),
            Some("New York")
        );
        assert_eq!(query.text("sum").expect("a text").as_deref(), Some("1+1"));
    }

    #[test]
    fn queries_are_read_strictly() {
        let mut query = Query::parse(Some("prefix=a%2F&limit=3&keys_only")).expect("good");
        assert_eq!(query.bytes("prefix").as_deref(), Some(&b"a/"[..]));
        assert_eq!(query.number::<u64>("limit").expect("a number"), Some(3));
        assert!(query.switch("keys_only").expect("a switch"));
        assert!(!query.switch("count_only").expect("a switch"));
        query.finish().expect("nothing left");

        let mut query = Query::parse(Some("limti=3&n=-1")).expect("good");
        assert!(detail(query.number::<u64>("n")).contains("whole number"));
        assert!(detail(query.finish()).contains("`limti`"));
        assert!(detail(Query::parse(Some("a=1&a=2"))).contains("duplicate query parameter"));
        let parameters: Vec<String> = (0..40).map(|n| format!("p{n}=")).collect();
        assert!(detail(Query::parse(Some(&parameters.join("&")))).contains("more than"));
    }

    proptest! {
        #[test]
        fn percent_encoding_round_trips(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
            prop_assert_eq!(&percent_decode(&percent_encode(&bytes)).expect("our own encoding")[..], &bytes[..]);
        }

        #[test]
        fn decoders_do_not_panic_on_arbitrary_text(text in "[%&=+a-f0-9\\PC]{0,80}") {
            let _ = percent_decode(&text);
            if let Ok(mut query) = Query::parse(Some(&text)) {
                let _ = (query.number::<u64>("a"), query.switch("b"), query.text("c"), query.finish());
            }
        }
    }
}
