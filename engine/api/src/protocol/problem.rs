//! API errors, as problem documents (RFC 9457).

use holdfast_tables::rejection::{Class, Rejection};
use http::{HeaderName, HeaderValue, StatusCode};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::fmt;

const TYPE_PREFIX: &str = "urn:holdfast:problem:";

/// The type of a [`Problem`], identified by the last part of its `type` URN.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ProblemKind {
    /// The request is invalid: 400.
    BadRequest,
    /// The credentials are missing or invalid: 401.
    Unauthenticated,
    /// The client lacks the required scope: 403.
    InsufficientScope,
    /// The client exceeded its rate limit: 429.
    RateLimited,
    /// The cursor is not valid for this list: 400.
    InvalidCursor,
    /// The `Idempotency-Key` header is missing: 400.
    IdempotencyKeyMissing,
    /// The `Idempotency-Key` was used for a different request; this one was not applied: 422.
    IdempotencyKeyReused,
    /// A request with this `Idempotency-Key` is in progress: 409.
    IdempotencyInProgress,
    /// The request must specify the version that it changes: 428.
    PreconditionRequired,
    /// No route matches the path: 404.
    UnknownRoute,
    /// The request's origin is not allowed: 403.
    ForeignOrigin,
    /// The resource does not exist: 404.
    NotFound,
    /// The resource's current status does not allow the operation: 409.
    WrongStatus,
    /// A quota has been reached: 409.
    QuotaReached,
    /// None of the accepted formats is available: 406.
    NotAcceptable,
    /// The requested range is outside the resource: 416.
    RangeNotSatisfiable,
    /// An internal error; the request was not applied: 500.
    Internal,
    /// The key does not exist: 404.
    KeyNotFound,
    /// The path does not support this method: 405.
    MethodNotAllowed,
    /// Reading the request body timed out: 408.
    RequestTimeout,
    /// An earlier attempt applied the command, but its outcome was too large to store: 409.
    OutcomeNotRetained,
    /// The session has advanced to a later command: 409.
    StaleSequence,
    /// The session used this sequence number for a different command: 409.
    SequenceReused,
    /// The session is unknown, has expired, or did not start at sequence number 1; the request was not applied: 409.
    UnknownSession,
    /// The requested revision has been compacted: 410.
    Compacted,
    /// A precondition failed; nothing was changed: 412.
    PreconditionFailed,
    /// The body, key, value or command exceeds a size limit: 413.
    TooLarge,
    /// The requested revision is in the future: 400.
    FutureRevision,
    /// The body's media type is not supported: 415.
    UnsupportedMediaType,
    /// The headers exceed a size limit: 431.
    HeadersTooLarge,
    /// No leader is known; the request was not applied: 503.
    NoLeader,
    /// A load limit has been reached; the request was not applied: 503.
    Overloaded,
    /// The node is stopping or has failed; the request was not applied: 503.
    Unavailable,
    /// A read timed out: 504.
    ReadTimeout,
    /// A command timed out; it may have been applied, or may still be: 504.
    OutcomeUnknown,
}

impl ProblemKind {
    /// All problem kinds.
    pub const ALL: [ProblemKind; 35] = [
        ProblemKind::BadRequest,
        ProblemKind::Unauthenticated,
        ProblemKind::InsufficientScope,
        ProblemKind::RateLimited,
        ProblemKind::InvalidCursor,
        ProblemKind::IdempotencyKeyMissing,
        ProblemKind::IdempotencyKeyReused,
        ProblemKind::IdempotencyInProgress,
        ProblemKind::PreconditionRequired,
        ProblemKind::UnknownRoute,
        ProblemKind::ForeignOrigin,
        ProblemKind::UnsupportedMediaType,
        ProblemKind::NotFound,
        ProblemKind::WrongStatus,
        ProblemKind::QuotaReached,
        ProblemKind::NotAcceptable,
        ProblemKind::RangeNotSatisfiable,
        ProblemKind::Internal,
        ProblemKind::KeyNotFound,
        ProblemKind::MethodNotAllowed,
        ProblemKind::RequestTimeout,
        ProblemKind::OutcomeNotRetained,
        ProblemKind::StaleSequence,
        ProblemKind::SequenceReused,
        ProblemKind::UnknownSession,
        ProblemKind::Compacted,
        ProblemKind::PreconditionFailed,
        ProblemKind::TooLarge,
        ProblemKind::FutureRevision,
        ProblemKind::HeadersTooLarge,
        ProblemKind::NoLeader,
        ProblemKind::Overloaded,
        ProblemKind::Unavailable,
        ProblemKind::ReadTimeout,
        ProblemKind::OutcomeUnknown,
    ];

    /// Returns the last part of the `type` URN.
    pub fn slug(self) -> &'static str {
        self.parts().1
    }

    /// Returns the HTTP status.
    pub fn status(self) -> StatusCode {
        self.parts().0
    }

    /// Returns a short human-readable summary.
    pub fn title(self) -> &'static str {
        self.parts().2
    }

    /// Returns the `type` URN.
    pub fn urn(self) -> String {
        format!("{TYPE_PREFIX}{}", self.slug())
    }

    fn parts(self) -> (StatusCode, &'static str, &'static str) {
        match self {
            Self::BadRequest => (StatusCode::BAD_REQUEST, "bad-request", "Invalid request"),
            Self::Unauthenticated => (
                StatusCode::UNAUTHORIZED,
                "unauthenticated",
                "Authentication required",
            ),
            Self::InsufficientScope => (
                StatusCode::FORBIDDEN,
                "insufficient-scope",
                "Insufficient scope",
            ),
            Self::RateLimited => (
                StatusCode::TOO_MANY_REQUESTS,
                "rate-limited",
                "Rate limit exceeded",
            ),
            Self::InvalidCursor => (StatusCode::BAD_REQUEST, "invalid-cursor", "Invalid cursor"),
            Self::IdempotencyKeyMissing => (
                StatusCode::BAD_REQUEST,
                "idempotency-key-missing",
                "Idempotency-Key required",
            ),
            Self::IdempotencyKeyReused => (
                StatusCode::UNPROCESSABLE_ENTITY,
                "idempotency-key-reused",
                "Idempotency-Key reused",
            ),
            Self::IdempotencyInProgress => (
                StatusCode::CONFLICT,
                "idempotency-in-progress",
                "Request already in progress",
            ),
            Self::PreconditionRequired => (
                StatusCode::PRECONDITION_REQUIRED,
                "precondition-required",
                "Precondition required",
            ),
            Self::UnknownRoute => (StatusCode::NOT_FOUND, "unknown-route", "Unknown route"),
            Self::ForeignOrigin => (
                StatusCode::FORBIDDEN,
                "foreign-origin",
                "Origin not allowed",
            ),
            Self::UnsupportedMediaType => (
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
                "unsupported-media-type",
                "Unsupported media type",
            ),
            Self::NotFound => (StatusCode::NOT_FOUND, "not-found", "Not found"),
            Self::WrongStatus => (
                StatusCode::CONFLICT,
                "wrong-status",
                "Not allowed in the current status",
            ),
            Self::QuotaReached => (StatusCode::CONFLICT, "quota-reached", "Quota reached"),
            Self::NotAcceptable => (
                StatusCode::NOT_ACCEPTABLE,
                "not-acceptable",
                "No acceptable format",
            ),
            Self::RangeNotSatisfiable => (
                StatusCode::RANGE_NOT_SATISFIABLE,
                "range-not-satisfiable",
                "Range not satisfiable",
            ),
            Self::Internal => (
                StatusCode::INTERNAL_SERVER_ERROR,
                "internal",
                "Internal error",
            ),
            Self::KeyNotFound => (StatusCode::NOT_FOUND, "key-not-found", "Key not found"),
            Self::MethodNotAllowed => (
                StatusCode::METHOD_NOT_ALLOWED,
                "method-not-allowed",
                "Method not allowed",
            ),
            Self::RequestTimeout => (
                StatusCode::REQUEST_TIMEOUT,
                "request-timeout",
                "Request timed out",
            ),
            Self::OutcomeNotRetained => (
                StatusCode::CONFLICT,
                "outcome-not-kept",
                "Already applied, but the outcome was too large to store",
            ),
            Self::StaleSequence => (
                StatusCode::CONFLICT,
                "stale-sequence",
                "Stale session sequence number",
            ),
            Self::SequenceReused => (
                StatusCode::CONFLICT,
                "sequence-reused",
                "Session sequence number reused",
            ),
            Self::UnknownSession => (StatusCode::CONFLICT, "unknown-session", "Unknown session"),
            Self::Compacted => (StatusCode::GONE, "compacted", "Revision compacted"),
            Self::PreconditionFailed => (
                StatusCode::PRECONDITION_FAILED,
                "precondition-failed",
                "Precondition failed",
            ),
            Self::TooLarge => (
                StatusCode::PAYLOAD_TOO_LARGE,
                "too-large",
                "Request too large",
            ),
            Self::FutureRevision => (
                StatusCode::BAD_REQUEST,
                "future-revision",
                "Future revision",
            ),
            Self::HeadersTooLarge => (
                StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE,
                "headers-too-large",
                "Request headers too large",
            ),
            Self::NoLeader => (StatusCode::SERVICE_UNAVAILABLE, "no-leader", "No leader"),
            Self::Overloaded => (StatusCode::SERVICE_UNAVAILABLE, "overloaded", "Overloaded"),
            Self::Unavailable => (
                StatusCode::SERVICE_UNAVAILABLE,
                "unavailable",
                "Service unavailable",
            ),
            Self::ReadTimeout => (
                StatusCode::GATEWAY_TIMEOUT,
                "read-timeout",
                "Read timed out",
            ),
            Self::OutcomeUnknown => (
                StatusCode::GATEWAY_TIMEOUT,
                "outcome-unknown",
                "Outcome unknown",
            ),
        }
    }
}

/// An API error, sent as an RFC 9457 problem document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The problem type.
    pub kind: ProblemKind,
    /// An explanation specific to this request.
    pub detail: String,
    /// Extension fields of the document, such as `compact_revision`.
    pub extra: Map<String, Value>,
    /// Additional response headers, such as `Allow`.
    pub headers: Vec<(HeaderName, HeaderValue)>,
}

impl Problem {
    /// Creates a problem of this kind.
    pub fn new(kind: ProblemKind, detail: impl Into<String>) -> Self {
        Problem {
            kind,
            detail: detail.into(),
            extra: Map::new(),
            headers: Vec::new(),
        }
    }

    /// Creates a `bad-request` problem.
    pub fn bad_request(detail: impl Into<String>) -> Self {
        Problem::new(ProblemKind::BadRequest, detail)
    }

    /// Adds an extension field to the document.
    pub fn with(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.extra.insert(name.to_owned(), value.into());
        self
    }

    /// Adds a response header.
    pub fn with_header(mut self, name: HeaderName, value: HeaderValue) -> Self {
        self.headers.push((name, value));
        self
    }

    /// Returns the problem document.
    pub fn document(&self) -> Document {
        let (status, slug, title) = self.kind.parts();
        Document {
            kind: format!("{TYPE_PREFIX}{slug}"),
            title: title.to_owned(),
            status: status.as_u16(),
            detail: self.detail.clone(),
            extra: self.extra.clone(),
        }
    }

    /// Converts a document into a problem. Returns `None` if its type is not a Holdfast problem type.
    pub fn from_document(document: Document) -> Option<Problem> {
        let slug = document.kind.strip_prefix(TYPE_PREFIX)?;
        let kind = ProblemKind::ALL
            .into_iter()
            .find(|kind| kind.slug() == slug)?;
        Some(Problem {
            kind,
            detail: document.detail,
            extra: document.extra,
            headers: Vec::new(),
        })
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            // For these kinds, the title adds nothing to the detail.
            ProblemKind::BadRequest
            | ProblemKind::NotFound
            | ProblemKind::WrongStatus
            | ProblemKind::QuotaReached
                if !self.detail.is_empty() =>
            {
                f.write_str(&self.detail)
            }
            kind => {
                let title = kind.parts().2;
                let detail = match self.detail.split_once(": ") {
                    Some((first, rest)) if first.eq_ignore_ascii_case(title) => rest,
                    _ => &self.detail,
                };
                write!(f, "{title}: {detail}")
            }
        }
    }
}

impl std::error::Error for Problem {}

impl<E: Rejection> From<E> for Problem {
    fn from(rejection: E) -> Problem {
        let (class, detail) = rejection.classify();
        let kind = match class {
            Class::NotFound => ProblemKind::NotFound,
            Class::Invalid => ProblemKind::BadRequest,
            Class::Conflict => ProblemKind::WrongStatus,
            Class::QuotaReached => ProblemKind::QuotaReached,
            Class::Unavailable => ProblemKind::Unavailable,
        };
        Problem::new(kind, detail)
    }
}

/// The JSON form of a problem document (RFC 9457).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Document {
    /// The URN of the problem type.
    #[serde(rename = "type")]
    pub kind: String,
    /// A summary of the problem type.
    pub title: String,
    /// The HTTP status.
    pub status: u16,
    /// An explanation of this occurrence.
    pub detail: String,
    /// Extension fields.
    #[serde(flatten)]
    pub extra: Map<String, Value>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn the_title_is_shown_once() {
        let shown = |detail: &str| Problem::new(ProblemKind::NoLeader, detail).to_string();
        assert_eq!(shown("no leader: no quorum"), "No leader: no quorum");
        assert_eq!(shown("kv: no quorum"), "No leader: kv: no quorum");
    }

    #[test]
    fn documents_round_trip_and_slugs_are_unique() {
        let mut slugs = BTreeSet::new();
        for kind in ProblemKind::ALL {
            assert!(slugs.insert(kind.slug()), "{} twice", kind.slug());
            let problem = Problem::new(kind, "so it is").with("revision", 7);
            let text = serde_json::to_string(&problem.document()).expect("encodes");
            let document = serde_json::from_str(&text).expect("decodes");
            assert_eq!(Problem::from_document(document), Some(problem));
        }
    }

    #[test]
    fn documents_with_an_unknown_problem_type_are_rejected() {
        let foreign = r#"{"type":"about:blank","title":"x","status":502,"detail":""}"#;
        let document = serde_json::from_str(foreign).expect("decodes");
        assert_eq!(Problem::from_document(document), None);
    }
}
