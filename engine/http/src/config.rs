//! Client configuration and its defaults.

use crate::{Origin, tls::TlsError};
use http::{HeaderMap, HeaderValue};
use std::{collections::BTreeMap, net::IpAddr, time::Duration};
use thiserror::Error;

/// The default `User-Agent` header.
const USER_AGENT: &str = concat!("holdfast/", env!("CARGO_PKG_VERSION"));
/// The default `Accept` header.
const ACCEPT: &str = "*/*";
/// The supported codings, as an `Accept-Encoding` value.
const ACCEPT_ENCODING: &str = "gzip, deflate, br, zstd";
/// hyper asserts that its buffer is at least this large.
const MIN_HEAD_BYTES: usize = 8 * 1024;

/// Configuration for a [`Client`](crate::Client).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientConfig {
    /// The `User-Agent` header.
    pub user_agent: String,
    /// The `Accept` header for requests that do not set one.
    pub accept: String,
    /// The `Accept-Encoding` header, omitted if empty. Listing an unsupported coding can result in
    /// [`UnknownCoding`](crate::FetchError::UnknownCoding).
    pub accept_encoding: String,
    /// Headers added to every request to an origin, such as credentials. The request's own headers take precedence.
    /// Cookies are merged with those set by redirects.
    pub own_headers: BTreeMap<Origin, HeaderMap>,
    /// The protocol for plaintext connections.
    pub plain: Plain,
    /// The addresses that the client may connect to.
    pub addresses: Addresses,
    /// The default minimum interval between the starts of two requests to one origin.
    pub gap: Duration,
    /// Timeouts.
    pub timeouts: Timeouts,
    /// Size and count limits.
    pub limits: Limits,
}

impl Default for ClientConfig {
    fn default() -> Self {
        ClientConfig {
            user_agent: USER_AGENT.to_owned(),
            accept: ACCEPT.to_owned(),
            accept_encoding: ACCEPT_ENCODING.to_owned(),
            own_headers: BTreeMap::new(),
            plain: Plain::default(),
            addresses: Addresses::default(),
            gap: Duration::ZERO,
            timeouts: Timeouts::default(),
            limits: Limits::default(),
        }
    }
}

/// The protocol for connections without TLS, which have no protocol negotiation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Plain {
    /// HTTP/1.1.
    #[default]
    Http1,
    /// HTTP/2 with prior knowledge (RFC 9113, section 3.3).
    Http2,
}

/// The addresses that a client may connect to. Checked for every connection after name resolution, so that DNS cannot
/// be used to bypass it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Addresses {
    /// Any address.
    #[default]
    Any,
    /// Only globally routable addresses. This prevents untrusted URLs from reaching the service's internal network.
    Public,
}

impl Addresses {
    pub(crate) fn allow(self, ip: IpAddr) -> bool {
        match self {
            Addresses::Any => true,
            Addresses::Public => is_public(ip),
        }
    }
}

/// Returns whether the address is public according to the IANA special-purpose registries (RFC 6890).
fn is_public(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => {
            let [a, b, c, _] = ip.octets();
            let is_shared = a == 100 && (64..128).contains(&b);
            let is_benchmark = a == 198 && (18..20).contains(&b);
            let is_protocol = a == 192 && b == 0 && c == 0;
            !(a == 0
                || a >= 240
                || ip.is_loopback()
                || ip.is_private()
                || ip.is_link_local()
                || ip.is_multicast()
                || ip.is_documentation()
                || is_shared
                || is_benchmark
                || is_protocol)
        }
        IpAddr::V6(ip) => {
            // An address that embeds an IPv4 address is classified by the embedded address.
            if let Some(inner) = ip.to_ipv4_mapped() {
                return is_public(inner.into());
            }
            let s = ip.segments();
            if s[..6] == [0x64, 0xff9b, 0, 0, 0, 0] {
                let [a, b] = s[6].to_be_bytes();
                let [c, d] = s[7].to_be_bytes();
                return is_public([a, b, c, d].into());
            }
            let is_documentation = (s[0] == 0x2001 && s[1] == 0xdb8) || s[0] == 0x3fff;
            let is_protocol = s[0] == 0x2001 && s[1] < 0x200;
            let is_6to4 = s[0] == 0x2002;
            // Only 2000::/3 is allocated as global unicast.
            s[0] & 0xe000 == 0x2000 && !is_documentation && !is_protocol && !is_6to4
        }
    }
}

/// Client timeouts, measured with the host's monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// Timeout for waiting for a slot at the origin and for a free connection. The client causes this wait itself, so
    /// it counts towards no other timeout.
    pub queue: Duration,
    /// Timeout for name resolution and the TCP connect, across all addresses of a name.
    pub connect: Duration,
    /// Timeout for the TLS handshake.
    pub tls: Duration,
    /// Timeout from sending a request to receiving its response head.
    pub head: Duration,
    /// Timeout between two chunks of a body, and for a write that makes no progress.
    pub body: Duration,
    /// Timeout for a whole redirect chain, including bodies. Time spent in queues and in the gate is not counted.
    pub total: Duration,
    /// Timeout for idle connections. It is shorter than typical server timeouts, so that few requests use a connection
    /// that has just been closed.
    pub idle: Duration,
}

impl Default for Timeouts {
    fn default() -> Self {
        Timeouts {
            queue: Duration::from_secs(300),
            connect: Duration::from_secs(10),
            tls: Duration::from_secs(10),
            head: Duration::from_secs(20),
            body: Duration::from_secs(15),
            total: Duration::from_secs(60),
            idle: Duration::from_secs(20),
        }
    }
}

/// Size and count limits of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Maximum number of concurrent requests per origin.
    pub max_per_origin: usize,
    /// Maximum number of queued requests per origin. Further requests are rejected as busy.
    pub max_waiting: usize,
    /// Maximum number of tracked origins. Idle origins with no pending delay are evicted first.
    pub max_origins: usize,
    /// Maximum number of connections, active or idle.
    pub max_connections: usize,
    /// Maximum number of idle connections.
    pub max_idle: usize,
    /// Maximum number of redirects in a chain.
    pub max_redirects: usize,
    /// Maximum size of a response head in bytes. Must be at least 8 KiB.
    pub max_head_bytes: usize,
    /// Maximum number of fields in a response head.
    pub max_head_fields: usize,
    /// Maximum encoded size of a body in bytes.
    pub max_encoded: u64,
    /// Maximum decoded size of a body in bytes, regardless of the body policy.
    pub max_decoded: u64,
    /// Maximum ratio of a body's decoded size to its encoded size. The first mebibyte is exempt.
    pub max_ratio: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            max_per_origin: 6,
            max_waiting: 10_000,
            max_origins: 65_536,
            max_connections: 512,
            max_idle: 128,
            max_redirects: 10,
            // Large cookies and content security policies occur in practice, and exceed the common limits of 4 and 8
            // KiB.
            max_head_bytes: 256 * 1024,
            max_head_fields: 512,
            max_encoded: 64 << 20,
            max_decoded: 128 << 20,
            // Text stays below this ratio even with the best codings; a decompression bomb of zeros reaches 1,000 or
            // more.
            max_ratio: 200,
        }
    }
}

/// An error in a [`ClientConfig`].
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ConfigError {
    /// A header value contains invalid characters.
    #[error("`{0}` is not a valid header value")]
    Header(&'static str),
    /// A limit is below its minimum.
    #[error("`{name}` must be at least {least}")]
    TooSmall {
        /// The name of the setting.
        name: &'static str,
        /// The minimum value.
        least: usize,
    },
    /// The root certificates are unusable.
    #[error(transparent)]
    Tls(#[from] TlsError),
}

/// The default headers that a client adds to requests.
#[derive(Clone, Debug)]
pub(crate) struct OwnHeaders {
    pub user_agent: HeaderValue,
    pub accept: HeaderValue,
    pub accept_encoding: Option<HeaderValue>,
}

impl ClientConfig {
    pub(crate) fn check(&self) -> Result<OwnHeaders, ConfigError> {
        let limits = &self.limits;
        for (name, value, least) in [
            ("max_per_origin", limits.max_per_origin, 1),
            ("max_waiting", limits.max_waiting, 1),
            ("max_origins", limits.max_origins, 1),
            ("max_connections", limits.max_connections, 1),
            ("max_head_bytes", limits.max_head_bytes, MIN_HEAD_BYTES),
            ("max_head_fields", limits.max_head_fields, 1),
        ] {
            if value < least {
                return Err(ConfigError::TooSmall { name, least });
            }
        }
        let header =
            |name, value: &str| HeaderValue::from_str(value).map_err(|_| ConfigError::Header(name));
        Ok(OwnHeaders {
            user_agent: header("user_agent", &self.user_agent)?,
            accept: header("accept", &self.accept)?,
            accept_encoding: if self.accept_encoding.is_empty() {
                None
            } else {
                Some(header("accept_encoding", &self.accept_encoding)?)
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_identify_the_invalid_setting() {
        let mut config = ClientConfig::default();
        assert!(config.check().is_ok());
        config.limits.max_head_bytes = 100;
        let error = config.check().expect_err("too small");
        assert!(error.to_string().contains("max_head_bytes"), "{error}");
        let config = ClientConfig {
            user_agent: "two\r\nlines".into(),
            ..ClientConfig::default()
        };
        assert_eq!(
            config.check().expect_err("no header"),
            ConfigError::Header("user_agent")
        );
    }

    #[track_caller]
    fn check(ip: &str, expected: bool) {
        let ip: IpAddr = ip.parse().expect("an address");
        assert_eq!(Addresses::Public.allow(ip), expected, "{ip}");
        assert!(Addresses::Any.allow(ip));
    }

    #[test]
    fn public_addresses_are_distinguished_from_others() {
        for ip in ["8.8.8.8", "100.63.0.1", "172.32.0.1", "2606:4700::1111"] {
            check(ip, true);
        }
        for ip in [
            "0.0.0.0",
            "10.1.2.3",
            "100.64.0.1",
            "127.0.0.1",
            "169.254.169.254",
            "172.16.0.1",
            "192.0.0.8",
            "192.168.1.1",
            "198.18.0.1",
            "203.0.113.1",
            "224.0.0.1",
            "255.255.255.255",
            "::",
            "::1",
            "::ffff:10.0.0.1",
            "64:ff9b::a9fe:a9fe",
            "fe80::1",
            "fd00::1",
            "ff02::1",
            "2001:db8::1",
            "2001::1",
            "2002:a00:1::",
        ] {
            check(ip, false);
        }
        check("::ffff:8.8.8.8", true);
        check("64:ff9b::808:808", true);
    }
}
