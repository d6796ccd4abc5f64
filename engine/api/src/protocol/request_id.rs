//! Request ids, which relate a response to its log lines.

use bytes::Bytes;
use core::fmt::NumBuffer;
use holdfast_host::Host;
use http::{HeaderMap, HeaderName, HeaderValue};
use rand_chacha::rand_core::Rng;
use std::sync::atomic::{AtomicU64, Ordering};

/// The request id header, used in both requests and responses.
pub const REQUEST_ID_HEADER: &str = "x-request-id";
pub(crate) static REQUEST_ID: HeaderName = HeaderName::from_static(REQUEST_ID_HEADER);
const PREFIX_LEN: usize = 17;
/// The maximum length of a client-supplied id.
const MAX_LEN: usize = 64;

/// Assigns request ids, which correlate responses, log lines and audit records.
pub struct RequestIds {
    /// A random prefix chosen at startup, which makes ids unique across nodes and restarts.
    prefix: [u8; PREFIX_LEN],
    next: AtomicU64,
}

impl RequestIds {
    /// Creates the generator for one run of a node.
    pub fn new(host: &Host) -> RequestIds {
        let prefix = format!("{:016x}-", host.rng("request-ids").next_u64());
        RequestIds {
            prefix: prefix
                .as_bytes()
                .try_into()
                .expect("16 digits and a hyphen"),
            next: AtomicU64::new(1),
        }
    }

    /// Returns the client's request id if it is safe to log (up to 64 letters, digits, `.`, `_` or `-`), and otherwise
    /// a new one.
    pub fn name(&self, headers: &HeaderMap) -> HeaderValue {
        if let Some(supplied) = headers.get(&REQUEST_ID) {
            let bytes = supplied.as_bytes();
            let is_good = |byte: &u8| byte.is_ascii_alphanumeric() || b"._-".contains(byte);
            if (1..=MAX_LEN).contains(&bytes.len()) && bytes.iter().all(is_good) {
                return supplied.clone();
            }
        }
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let mut buffer = NumBuffer::new();
        let digits = number.format_into(&mut buffer).as_bytes();

        // Bytes that own an array take one allocation, which their clones share.
        let mut id = [0; PREFIX_LEN + 20];
        let len = PREFIX_LEN + digits.len();
        id[..PREFIX_LEN].copy_from_slice(&self.prefix);
        id[PREFIX_LEN..len].copy_from_slice(digits);
        let mut id = Bytes::from_owner(id);
        id.truncate(len);
        HeaderValue::from_maybe_shared(id).expect("digits are ASCII")
    }
}
