//! Idempotent retries with the `Idempotency-Key` header (draft-ietf-httpapi-idempotency-key-header-06).
//!
//! A client that does not know the outcome of a request retries it with the same key. This module is pure: given the
//! stored record, [`admit`] decides whether to execute the request, replay its response, or reject it. The service
//! stores the record in the same transaction as the change, keyed by actor and idempotency key, because two clients may
//! choose the same key.

use crate::protocol::problem::{Problem, ProblemKind};
use http::{HeaderMap, Method};
use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};

/// The header's name.
pub const IDEMPOTENCY_KEY_HEADER: &str = "idempotency-key";
/// The header that marks a replayed response to a request already executed with this key.
pub const REPLAYED_HEADER: &str = "idempotent-replayed";
/// The maximum key length.
const MAX_LEN: usize = 255;

/// A client-chosen request identifier that makes retries safe.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct IdempotencyKey(String);

impl IdempotencyKey {
    /// Parses the key from a request's headers, if present. It is a structured-field string (RFC 9651, §3.3.3); an
    /// unquoted value is also accepted, because many clients send one.
    ///
    /// # Errors
    /// 400 if the header is repeated, empty, too long or malformed.
    pub fn of(headers: &HeaderMap) -> Result<Option<IdempotencyKey>, Problem> {
        let mut values = headers.get_all(IDEMPOTENCY_KEY_HEADER).iter();
        let Some(value) = values.next() else {
            return Ok(None);
        };
        let parsed = value.to_str().ok().and_then(parse);
        match parsed.filter(|_| values.next().is_none()) {
            Some(key) => Ok(Some(IdempotencyKey(key))),
            None => Err(Problem::bad_request(format!(
                "the Idempotency-Key header must be a single quoted string of 1 to {MAX_LEN} printable ASCII \
                 characters, such as \"8e03978e-40d5-43dd-bc93-6894a57f9324\""
            ))),
        }
    }

    /// Parses the key from a request's headers, and fails with 400 if it is missing.
    pub fn required(headers: &HeaderMap) -> Result<IdempotencyKey, Problem> {
        IdempotencyKey::of(headers)?.ok_or_else(|| {
            Problem::new(
                ProblemKind::IdempotencyKeyMissing,
                "the Idempotency-Key header is required, so that a retry is not applied twice",
            )
        })
    }

    /// Returns the key without quotes.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

fn parse(text: &str) -> Option<String> {
    let text = text.trim_matches(' ');
    let mut key = String::new();
    match text.strip_prefix('"') {
        None => {
            let is_good = |byte: u8| byte.is_ascii_graphic() && !b"\"\\,;".contains(&byte);
            key.push_str(text.bytes().all(is_good).then_some(text)?);
        }
        Some(rest) => {
            let mut letters = rest.strip_suffix('"')?.bytes();
            while let Some(letter) = letters.next() {
                match letter {
                    b'\\' => key.push(char::from(letters.next().filter(|l| b"\"\\".contains(l))?)),
                    b' '..=b'~' if letter != b'"' => key.push(char::from(letter)),
                    _ => return None,
                }
            }
        }
    }
    (1..=MAX_LEN).contains(&key.len()).then_some(key)
}

/// A request fingerprint: the SHA-256 of method, target and body.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprint([u8; 32]);

impl Fingerprint {
    /// Computes the fingerprint of a request. Each part is length-prefixed, so that the encoding is unambiguous.
    pub fn of(method: &Method, target: &str, body: &[u8]) -> Fingerprint {
        let mut context = Context::new(&SHA256);
        for part in [method.as_str().as_bytes(), target.as_bytes(), body] {
            context.update(&(part.len() as u64).to_le_bytes());
            context.update(part);
        }
        let digest = context.finish();
        Fingerprint(digest.as_ref().try_into().expect("SHA-256 has 32 bytes"))
    }

    /// Returns the first 64 bits, which suffice to distinguish one client's requests with the same key.
    pub fn short(&self) -> u64 {
        u64::from_le_bytes(*self.0.first_chunk().expect("32 bytes"))
    }
}

/// The stored record of a request with an idempotency key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remembered {
    /// The request's fingerprint.
    pub fingerprint: Fingerprint,
    /// The response; `None` while the request is in progress.
    pub response: Option<SavedResponse>,
}

/// A response saved for replay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedResponse {
    /// The HTTP status.
    pub status: u16,
    /// The JSON body.
    pub body: Vec<u8>,
}

/// The decision for a request with an idempotency key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission<'a> {
    /// Execute the request and record it.
    CarryOut,
    /// Return the saved response.
    Replay(&'a SavedResponse),
}

/// Decides how to handle a request, given the record stored under its key.
///
/// # Errors
/// 422 if the key was used for a different request, 409 if this request is still in progress (§2.6 of the draft).
pub fn admit(
    remembered: Option<&Remembered>,
    fingerprint: Fingerprint,
) -> Result<Admission<'_>, Problem> {
    match remembered {
        None => Ok(Admission::CarryOut),
        Some(other) if other.fingerprint != fingerprint => Err(Problem::new(
            ProblemKind::IdempotencyKeyReused,
            "this Idempotency-Key was already used for a different request; this request was not applied",
        )),
        Some(Remembered { response: None, .. }) => Err(Problem::new(
            ProblemKind::IdempotencyInProgress,
            "a request with this Idempotency-Key is still in progress; retry later",
        )),
        Some(Remembered {
            response: Some(response),
            ..
        }) => Ok(Admission::Replay(response)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::HeaderValue;
    use proptest::prelude::*;

    fn of(values: &[&str]) -> Result<Option<IdempotencyKey>, Problem> {
        let mut headers = HeaderMap::new();
        for value in values {
            let value = HeaderValue::from_bytes(value.as_bytes()).expect("a value");
            headers.append(IDEMPOTENCY_KEY_HEADER, value);
        }
        IdempotencyKey::of(&headers)
    }

    #[test]
    fn keys_are_read_with_and_without_quotes() {
        assert_eq!(of(&[]), Ok(None));
        let longest = "k".repeat(MAX_LEN);
        for (text, key) in [
            ("\"8e03978e-40d5\"", "8e03978e-40d5"),
            ("8e03978e-40d5", "8e03978e-40d5"),
            ("\"a b\"", "a b"),
            (r#""a\"b\\""#, r#"a"b\"#),
            (&longest, &longest),
        ] {
            assert_eq!(
                of(&[text]),
                Ok(Some(IdempotencyKey(key.to_owned()))),
                "{text}"
            );
        }
        let long = "k".repeat(MAX_LEN + 1);
        for bad in [
            "",
            "\"\"",
            "\"a",
            "a\"",
            "\"a\"b\"",
            r#""\n""#,
            "\"a\\\"",
            "a b",
            "a;b=1",
            "\u{e9}",
            "\"\u{e9}\"",
            &long,
        ] {
            assert!(of(&[bad]).is_err(), "{bad}");
        }
        assert!(of(&["a", "a"]).is_err(), "which one?");
        let missing = IdempotencyKey::required(&HeaderMap::new()).expect_err("refused");
        assert_eq!(missing.kind, ProblemKind::IdempotencyKeyMissing);
    }

    #[test]
    fn retry_replays_the_response_and_key_reuse_is_rejected() {
        let fingerprint = Fingerprint::of(&Method::POST, "/a", b"1");
        for other in [
            Fingerprint::of(&Method::PUT, "/a", b"1"),
            Fingerprint::of(&Method::POST, "/a1", b""),
            Fingerprint::of(&Method::POST, "/a", b"2"),
            Fingerprint::of(&Method::POST, "/", b"a1"),
        ] {
            assert_ne!(fingerprint, other);
        }
        assert_eq!(admit(None, fingerprint), Ok(Admission::CarryOut));
        let mut remembered = Remembered {
            fingerprint,
            response: None,
        };
        let kind = |result: Result<Admission<'_>, Problem>| result.expect_err("refused").kind;
        assert_eq!(
            kind(admit(Some(&remembered), fingerprint)),
            ProblemKind::IdempotencyInProgress
        );
        let response = SavedResponse {
            status: 201,
            body: b"{}".to_vec(),
        };
        remembered.response = Some(response.clone());
        assert_eq!(
            admit(Some(&remembered), fingerprint),
            Ok(Admission::Replay(&response))
        );
        let other = Fingerprint::of(&Method::POST, "/b", b"1");
        assert_eq!(
            kind(admit(Some(&remembered), other)),
            ProblemKind::IdempotencyKeyReused
        );
    }

    proptest! {
        #[test]
        fn key_parser_does_not_panic_and_round_trips(text in "\"?[ -~\\PC]{0,20}\"?") {
            if let Some(key) = parse(&text) {
                let quoted = format!("\"{}\"", key.replace('\\', "\\\\").replace('"', "\\\""));
                prop_assert_eq!(parse(&quoted), Some(key));
            }
        }
    }
}
