//! Conditional requests (RFC 9110, §13): entity tags, `If-Match` and `If-None-Match`.

use crate::protocol::problem::{Problem, ProblemKind};
use bytes::Bytes;
use core::fmt::NumBuffer;
use http::{HeaderMap, HeaderName, HeaderValue, header};

/// The maximum number of tags in one condition.
const MAX_TAGS: usize = 32;

/// An entity tag (RFC 9110, §8.8.3).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntityTag {
    /// Whether the tag is weak, meaning that it indicates only semantic equivalence.
    pub is_weak: bool,
    /// The text between the quotes: visible ASCII other than quotes, and non-ASCII bytes.
    pub opaque: Vec<u8>,
}

impl EntityTag {
    /// Returns the strong tag for a version number.
    pub fn of_version(version: u64) -> EntityTag {
        EntityTag {
            is_weak: false,
            opaque: version.to_string().into_bytes(),
        }
    }

    /// Returns the version number, or `None` if this is not the strong tag of a version.
    pub fn version(&self) -> Option<u64> {
        let text = std::str::from_utf8(&self.opaque).ok()?;
        let version = text.parse().ok()?;
        (!self.is_weak && *self == EntityTag::of_version(version)).then_some(version)
    }

    /// Returns the tag as a header value.
    pub fn to_value(&self) -> HeaderValue {
        let weak: &[u8] = if self.is_weak { b"W/" } else { b"" };
        let bytes = [weak, b"\"", &self.opaque, b"\""].concat();
        HeaderValue::from_maybe_shared(Bytes::from(bytes)).expect("an ETag is a valid header value")
    }

    /// Returns the header value of [`of_version`](Self::of_version), without building the tag.
    pub fn version_value(version: u64) -> HeaderValue {
        let mut buffer = NumBuffer::new();
        let digits = version.format_into(&mut buffer).as_bytes();
        let quoted = Bytes::from([b"\"", digits, b"\""].concat());
        HeaderValue::from_maybe_shared(quoted).expect("digits are ASCII")
    }

    /// Whether the tags match by strong comparison (§8.8.3.2).
    fn matches_strongly(&self, other: &EntityTag) -> bool {
        !self.is_weak && self == other
    }

    /// Whether the tags match by weak comparison.
    fn matches_weakly(&self, other: &EntityTag) -> bool {
        self.opaque == other.opaque
    }
}

/// The representations that a condition matches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Tags {
    /// `*`: any current representation.
    Any,
    /// Any of these tags.
    These(Vec<EntityTag>),
}

/// The preconditions of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Conditions {
    /// `If-Match`: the current representation must match one of these.
    pub if_match: Option<Tags>,
    /// `If-None-Match`: the current representation must match none of these.
    pub if_none_match: Option<Tags>,
}

/// The result of evaluating [`Conditions`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The request proceeds.
    Proceed,
    /// The client's copy is current: a read returns 304.
    NotModified,
    /// A precondition failed: 412.
    Failed,
}

impl Conditions {
    /// Parses the preconditions in a request's headers.
    ///
    /// # Errors
    /// 400 when a header is neither `*` nor a list of tags, or a list is too long.
    pub fn of(headers: &HeaderMap) -> Result<Conditions, Problem> {
        Ok(Conditions {
            if_match: tags(headers, header::IF_MATCH)?,
            if_none_match: tags(headers, header::IF_NONE_MATCH)?,
        })
    }

    /// Fails with 428 unless the request has `If-Match`, to prevent blind overwrites.
    pub fn require_match(&self) -> Result<(), Problem> {
        match self.if_match {
            Some(_) => Ok(()),
            None => Err(Problem::new(
                ProblemKind::PreconditionRequired,
                "the If-Match header is required: send the ETag of the version to change, or * for any version",
            )),
        }
    }

    /// Evaluates the conditions against `current` (§13.2.2), for a read or for a change to a locked resource.
    pub fn evaluate(&self, current: Option<&EntityTag>) -> Verdict {
        let names = |tags: &Tags, same: fn(&EntityTag, &EntityTag) -> bool| match (tags, current) {
            (_, None) => false,
            (Tags::Any, Some(_)) => true,
            (Tags::These(tags), Some(current)) => tags.iter().any(|tag| same(tag, current)),
        };
        match (&self.if_match, &self.if_none_match) {
            (Some(tags), _) if !names(tags, EntityTag::matches_strongly) => Verdict::Failed,
            (_, Some(tags)) if names(tags, EntityTag::matches_weakly) => Verdict::NotModified,
            _ => Verdict::Proceed,
        }
    }
}

fn tags(headers: &HeaderMap, name: HeaderName) -> Result<Option<Tags>, Problem> {
    let values: Vec<&[u8]> = headers
        .get_all(&name)
        .iter()
        .map(HeaderValue::as_bytes)
        .collect();
    if values.is_empty() {
        return Ok(None);
    }
    // Repeated header lines form one list (§5.3).
    let text = values.join(&b","[..]);
    if text.trim_ascii() == b"*" {
        return Ok(Some(Tags::Any));
    }
    let malformed = || {
        let header = if name == header::IF_MATCH {
            "If-Match"
        } else {
            "If-None-Match"
        };
        Problem::bad_request(format!(
            "the header {header} must be `*` or a comma-separated list of at most {MAX_TAGS} ETags such as \"12\""
        ))
    };
    let tags = list(&text).filter(|tags| !tags.is_empty());
    tags.map(|tags| Some(Tags::These(tags)))
        .ok_or_else(malformed)
}

/// Parses a comma-separated list of tags. Elements may be empty (§5.6.1.2).
fn list(mut text: &[u8]) -> Option<Vec<EntityTag>> {
    let mut tags = Vec::new();
    loop {
        text = text.trim_ascii_start();
        match text.first() {
            None => return Some(tags),
            Some(b',') => text = &text[1..],
            Some(_) => {
                let (tag, rest) = tag(text)?;
                let rest = rest.trim_ascii_start();
                if tags.len() == MAX_TAGS || !(rest.is_empty() || rest.starts_with(b",")) {
                    return None;
                }
                tags.push(tag);
                text = rest;
            }
        }
    }
}

fn tag(text: &[u8]) -> Option<(EntityTag, &[u8])> {
    let strong = text.strip_prefix(b"W/");
    let inner = strong.unwrap_or(text).strip_prefix(b"\"")?;
    let end = inner.iter().position(|byte| *byte == b'"')?;
    let opaque = &inner[..end];
    let is_good = |byte: &u8| *byte == 0x21 || (0x23..=0x7e).contains(byte) || *byte >= 0x80;
    opaque.iter().all(is_good).then(|| {
        let tag = EntityTag {
            is_weak: strong.is_some(),
            opaque: opaque.to_vec(),
        };
        (tag, &inner[end + 1..])
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn of(if_match: &[&str], if_none_match: &[&str]) -> Result<Conditions, Problem> {
        let mut headers = HeaderMap::new();
        for (name, values) in [
            (header::IF_MATCH, if_match),
            (header::IF_NONE_MATCH, if_none_match),
        ] {
            for value in values {
                headers.append(
                    &name,
                    HeaderValue::from_bytes(value.as_bytes()).expect("a value"),
                );
            }
        }
        Conditions::of(&headers)
    }

    #[track_caller]
    fn check(if_match: &[&str], if_none_match: &[&str], current: Option<u64>, expected: Verdict) {
        let conditions = of(if_match, if_none_match).expect("well-formed");
        let current = current.map(EntityTag::of_version);
        assert_eq!(conditions.evaluate(current.as_ref()), expected);
    }

    #[test]
    fn precondition_evaluation_follows_the_rfc() {
        use Verdict::{Failed, NotModified, Proceed};
        check(&[], &[], None, Proceed);
        check(&["\"7\""], &[], Some(7), Proceed);
        check(&["\"7\""], &[], Some(8), Failed);
        check(&["\"7\""], &[], None, Failed);
        check(&["\"6\" , ,\"7\""], &[], Some(7), Proceed);
        check(&["\"6\"", "\"7\""], &[], Some(7), Proceed);
        check(&["W/\"7\""], &[], Some(7), Failed);
        check(&["*"], &[], Some(7), Proceed);
        check(&["*"], &[], None, Failed);
        check(&[], &["\"7\""], Some(7), NotModified);
        check(&[], &["W/\"7\""], Some(7), NotModified);
        check(&[], &["\"6\", \"8\""], Some(7), Proceed);
        check(&[], &["*"], Some(7), NotModified);
        check(&[], &["*"], None, Proceed);
        // A tag may hold a comma.
        check(&["\"a,b\", \"7\""], &[], Some(7), Proceed);
        check(&["\"7\""], &["\"7\""], Some(7), NotModified);
        check(&["\"6\""], &["\"7\""], Some(7), Failed);
    }

    #[test]
    fn malformed_conditions_are_rejected() {
        let long = vec!["\"1\""; MAX_TAGS + 1].join(",");
        for bad in [
            "",
            ",",
            "7",
            "\"7",
            "7\"",
            "w/\"7\"",
            "W\"7\"",
            "\"7\" \"8\"",
            "\"7\";",
            "*, \"7\"",
            "\"a b\"",
            "**",
            &long,
        ] {
            assert!(of(&[bad], &[]).is_err(), "{bad}");
            assert!(of(&[], &[bad]).is_err(), "{bad}");
        }
        let kind = of(&[], &[])
            .expect("none")
            .require_match()
            .expect_err("refused")
            .kind;
        assert_eq!(kind, ProblemKind::PreconditionRequired);
        of(&["*"], &[])
            .expect("one")
            .require_match()
            .expect("it is said");
    }

    #[test]
    fn only_strong_canonical_decimal_etags_parse_as_versions() {
        let tag = EntityTag::of_version(12);
        assert_eq!(
            (tag.to_value(), tag.version()),
            (HeaderValue::from_static("\"12\""), Some(12))
        );
        for foreign in ["+12", "012", "", "x", "99999999999999999999"] {
            let tag = EntityTag {
                is_weak: false,
                opaque: foreign.into(),
            };
            assert_eq!(tag.version(), None, "{foreign}");
        }
        let weak = EntityTag {
            is_weak: true,
            ..tag
        };
        assert_eq!(
            (weak.to_value(), weak.version()),
            (HeaderValue::from_static("W/\"12\""), None)
        );
    }

    proptest! {
        #[test]
        fn etag_list_parser_does_not_panic_and_round_trips(bytes in proptest::collection::vec(any::<u8>(), 0..60)) {
            if let Some(tags) = list(&bytes) {
                let values = tags.iter().map(|tag| tag.to_value().as_bytes().to_vec());
                let again = values.collect::<Vec<_>>().join(&b", "[..]);
                prop_assert_eq!(list(&again), Some(tags));
            }
        }
    }
}
