//! Request errors.

use crate::{GateError, tls::TlsReason};
use std::{error::Error, fmt, io, net::SocketAddr, time::Duration};
use thiserror::Error;
use url::Url;

/// The stage of a request in which a timeout occurred.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Stage {
    /// Waiting in the client for a slot at the origin or for a free connection.
    Queue,
    /// Name resolution and the TCP connect.
    Connect,
    /// The TLS handshake.
    Tls,
    /// From sending the request to receiving the response head.
    Head,
    /// Between two chunks of the body.
    Body,
    /// The whole redirect chain, excluding time in queues.
    Total,
}

impl Stage {
    /// Returns a stable, machine-readable name.
    pub fn name(self) -> &'static str {
        match self {
            Stage::Queue => "queue",
            Stage::Connect => "connect",
            Stage::Tls => "tls",
            Stage::Head => "head",
            Stage::Body => "body",
            Stage::Total => "total",
        }
    }
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// An error from a request or a redirect chain.
///
/// [`name`](FetchError::name) is stable and machine-readable; `Display` is human-readable.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum FetchError {
    /// The URL cannot be requested.
    #[error("the URL cannot be requested: {detail}")]
    InvalidUrl {
        /// The reason the URL is invalid.
        detail: String,
    },
    /// The scheme is neither http nor https.
    #[error("unsupported URL scheme `{scheme}`")]
    UnsupportedScheme {
        /// The scheme.
        scheme: String,
    },
    /// The host name does not exist.
    #[error("host {host} not found")]
    NameNotFound {
        /// The host name.
        host: String,
    },
    /// Name resolution failed; the name may still exist.
    #[error("cannot resolve {host}: {detail}")]
    NameLookup {
        /// The host name.
        host: String,
        /// The resolver's error.
        detail: String,
    },
    /// The connection was refused.
    #[error("{address} refused the connection")]
    ConnectionRefused {
        /// The last address that was tried.
        address: SocketAddr,
    },
    /// The address is unreachable.
    #[error("{address} cannot be reached: {detail}")]
    Unreachable {
        /// The last address that was tried.
        address: SocketAddr,
        /// The network error.
        detail: String,
    },
    /// The name resolves only to disallowed addresses; see [`Addresses`](crate::Addresses).
    #[error("{host} resolves to {address}, which is not a public address")]
    AddressNotAllowed {
        /// The host name.
        host: String,
        /// One of its addresses.
        address: SocketAddr,
    },
    /// The server reset the connection or, in HTTP/2, the stream.
    #[error("the server reset the connection: {detail}")]
    Reset {
        /// The underlying error.
        detail: String,
    },
    /// The server closed the connection before the response was complete.
    #[error("the server closed the connection before the end of its response")]
    Closed,
    /// Any other network error.
    #[error("network error: {detail}")]
    Network {
        /// The underlying error.
        detail: String,
    },
    /// A timeout expired.
    #[error("{stage} timeout after {} s", after.as_secs_f64())]
    Timeout {
        /// The stage that timed out.
        stage: Stage,
        /// The timeout.
        after: Duration,
    },
    /// TLS failed.
    #[error("TLS failed: {reason}")]
    Tls {
        /// The cause.
        reason: TlsReason,
    },
    /// The response is not valid HTTP.
    #[error("the response is malformed: {detail}")]
    BadResponse {
        /// A description of the error.
        detail: String,
    },
    /// The response head has too many bytes or fields.
    #[error("the response head exceeds {max_bytes} bytes or {max_fields} fields")]
    HeadTooLarge {
        /// The size limit in bytes.
        max_bytes: usize,
        /// The limit on the number of fields.
        max_fields: usize,
    },
    /// The encoded body exceeds the size limit.
    #[error("the body is larger than {limit} bytes before decoding")]
    BodyTooLarge {
        /// The limit in bytes.
        limit: u64,
    },
    /// The decoded body exceeds the size limit.
    #[error("the body is larger than {limit} bytes when decoded")]
    DecodedTooLarge {
        /// The limit in bytes.
        limit: u64,
    },
    /// The body exceeds the maximum compression ratio and is treated as a decompression bomb.
    #[error(
        "decompression bomb: {encoded} bytes of the body expand by a factor of more than {ratio}"
    )]
    Bomb {
        /// The number of encoded bytes read so far.
        encoded: u64,
        /// The maximum ratio.
        ratio: u64,
    },
    /// The body is not valid in the coding declared by `Content-Encoding`.
    #[error("the body is not valid {coding}: {detail}")]
    BadCoding {
        /// The coding.
        coding: &'static str,
        /// A description of the error.
        detail: String,
    },
    /// `Content-Encoding` lists an unknown coding, or too many codings.
    #[error("the content coding `{coding}` is not supported")]
    UnknownCoding {
        /// The value from the header.
        coding: String,
    },
    /// The redirect chain is too long.
    #[error("more than {limit} redirects")]
    TooManyRedirects {
        /// The maximum number of redirects.
        limit: usize,
    },
    /// The chain has already requested the same URL with the same cookies.
    #[error("redirect loop at {url}")]
    RedirectLoop {
        /// The repeated URL.
        url: Box<Url>,
    },
    /// `Location` is not a valid URL to fetch.
    #[error("the redirect to `{location}` cannot be followed: {detail}")]
    BadRedirect {
        /// The header value, truncated for display.
        location: String,
        /// The reason it is invalid.
        detail: String,
    },
    /// `Location` has a scheme other than http or https, such as `mailto:`.
    #[error("redirect to unsupported scheme `{scheme}`")]
    RedirectScheme {
        /// The scheme.
        scheme: String,
    },
    /// The [`Gate`](crate::Gate) rejected a hop.
    #[error("not fetched: {0}")]
    NotAdmitted(GateError),
    /// The limit on queued requests for this origin, or on tracked origins, was reached.
    #[error("client is busy: {detail}")]
    Busy {
        /// The limit that was reached.
        detail: &'static str,
    },
}

impl FetchError {
    /// Returns a stable, machine-readable name in kebab case. Timeouts and TLS errors carry more detail in their
    /// fields.
    pub fn name(&self) -> &'static str {
        match self {
            FetchError::InvalidUrl { .. } => "invalid-url",
            FetchError::UnsupportedScheme { .. } => "unsupported-scheme",
            FetchError::NameNotFound { .. } => "name-not-found",
            FetchError::NameLookup { .. } => "name-lookup-failed",
            FetchError::ConnectionRefused { .. } => "connection-refused",
            FetchError::Unreachable { .. } => "unreachable",
            FetchError::AddressNotAllowed { .. } => "address-not-allowed",
            FetchError::Reset { .. } => "connection-reset",
            FetchError::Closed => "connection-closed",
            FetchError::Network { .. } => "network-error",
            FetchError::Timeout { .. } => "timeout",
            FetchError::Tls { .. } => "tls",
            FetchError::BadResponse { .. } => "bad-response",
            FetchError::HeadTooLarge { .. } => "head-too-large",
            FetchError::BodyTooLarge { .. } => "body-too-large",
            FetchError::DecodedTooLarge { .. } => "decoded-too-large",
            FetchError::Bomb { .. } => "decompression-bomb",
            FetchError::BadCoding { .. } => "bad-content-coding",
            FetchError::UnknownCoding { .. } => "unknown-content-coding",
            FetchError::TooManyRedirects { .. } => "too-many-redirects",
            FetchError::RedirectLoop { .. } => "redirect-loop",
            FetchError::BadRedirect { .. } => "bad-redirect",
            FetchError::RedirectScheme { .. } => "redirect-scheme",
            FetchError::NotAdmitted(_) => "not-admitted",
            FetchError::Busy { .. } => "busy",
        }
    }

    /// Returns whether a retry may succeed, because the error comes from the state of the network or server and not
    /// from the request.
    pub fn is_transient(&self) -> bool {
        matches!(
            self,
            FetchError::NameLookup { .. }
                | FetchError::ConnectionRefused { .. }
                | FetchError::Unreachable { .. }
                | FetchError::Reset { .. }
                | FetchError::Closed
                | FetchError::Network { .. }
                | FetchError::Timeout { .. }
                | FetchError::Busy { .. }
        )
    }
}

/// The client settings needed to convert a low-level error.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Context {
    pub stage: Stage,
    pub timeout: Duration,
    pub max_head_bytes: usize,
    pub max_head_fields: usize,
}

/// Converts a hyper error.
pub(crate) fn from_hyper(error: &hyper::Error, context: Context) -> FetchError {
    if error.is_parse_too_large() {
        return FetchError::HeadTooLarge {
            max_bytes: context.max_head_bytes,
            max_fields: context.max_head_fields,
        };
    }
    let mut source = error.source();
    while let Some(cause) = source {
        if let Some(io) = cause.downcast_ref::<io::Error>() {
            return from_io(io, context);
        }
        if let Some(h2) = cause.downcast_ref::<h2::Error>() {
            return from_h2(h2, context);
        }
        source = cause.source();
    }
    if error.is_timeout() {
        return timeout(context);
    }
    if error.is_parse() {
        return FetchError::BadResponse {
            detail: error.to_string(),
        };
    }
    if error.is_incomplete_message() || error.is_canceled() || error.is_closed() {
        return FetchError::Closed;
    }
    FetchError::BadResponse {
        detail: error.to_string(),
    }
}

fn from_h2(error: &h2::Error, context: Context) -> FetchError {
    if let Some(io) = error.get_io() {
        return from_io(io, context);
    }
    if error.is_remote() {
        let subject = if error.is_go_away() {
            "the connection"
        } else {
            "the stream"
        };
        let reason = error.reason().unwrap_or(h2::Reason::INTERNAL_ERROR);
        return FetchError::Reset {
            detail: format!("HTTP/2 ended {subject} with {reason:?}"),
        };
    }
    FetchError::BadResponse {
        detail: error.to_string(),
    }
}

/// Converts an I/O error on an open stream.
pub(crate) fn from_io(error: &io::Error, context: Context) -> FetchError {
    if let Some(inner) = error.get_ref() {
        if let Some(tls) = inner.downcast_ref::<rustls::Error>() {
            return FetchError::Tls { reason: tls.into() };
        }
        // hyper's body decoder wraps the stream's error in another I/O error.
        if let Some(inner) = inner.downcast_ref::<io::Error>() {
            return from_io(inner, context);
        }
    }
    match error.kind() {
        io::ErrorKind::ConnectionReset
        | io::ErrorKind::ConnectionAborted
        | io::ErrorKind::BrokenPipe
        | io::ErrorKind::NotConnected => FetchError::Reset {
            detail: error.to_string(),
        },
        io::ErrorKind::UnexpectedEof => FetchError::Closed,
        io::ErrorKind::TimedOut => timeout(context),
        io::ErrorKind::InvalidData | io::ErrorKind::InvalidInput => FetchError::BadResponse {
            detail: error.to_string(),
        },
        _ => FetchError::Network {
            detail: error.to_string(),
        },
    }
}

fn timeout(context: Context) -> FetchError {
    FetchError::Timeout {
        stage: context.stage,
        after: context.timeout,
    }
}

/// Converts an error from connecting to `address`.
pub(crate) fn from_connect(
    error: &io::Error,
    address: SocketAddr,
    timeout: Duration,
) -> FetchError {
    match error.kind() {
        io::ErrorKind::ConnectionRefused => FetchError::ConnectionRefused { address },
        io::ErrorKind::TimedOut => FetchError::Timeout {
            stage: Stage::Connect,
            after: timeout,
        },
        io::ErrorKind::ConnectionReset | io::ErrorKind::ConnectionAborted => FetchError::Reset {
            detail: error.to_string(),
        },
        _ => FetchError::Unreachable {
            address,
            detail: error.to_string(),
        },
    }
}
