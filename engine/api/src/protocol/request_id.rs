//! Request ids, which relate a response to its log lines.

use holdfast_host::Host;
use http::{HeaderMap, HeaderValue};
use rand_chacha::rand_core::RngCore;
use std::sync::atomic::{AtomicU64, Ordering};

/// The request id header, used in both requests and responses.
pub const REQUEST_ID_HEADER: &str = "x-request-id";
/// The maximum length of a client-supplied id.
const MAX_LEN: usize = 64;

/// Assigns request ids, which correlate responses, log lines and audit records.
pub struct RequestIds {
    /// A random value chosen at startup, which makes ids unique across nodes and restarts.
    run: u64,
    next: AtomicU64,
}

impl RequestIds {
    /// Creates the generator for one run of a node.
    pub fn new(host: &Host) -> RequestIds {
        RequestIds {
            run: host.rng("request-ids").next_u64(),
            next: AtomicU64::new(1),
        }
    }

    /// Returns the client's request id if it is safe to log (up to 64 letters, digits, `.`, `_` or `-`), and otherwise
    /// a new one.
    pub fn name(&self, headers: &HeaderMap) -> HeaderValue {
        if let Some(supplied) = headers.get(REQUEST_ID_HEADER) {
            let bytes = supplied.as_bytes();
            let is_good = |byte: &u8| byte.is_ascii_alphanumeric() || b"._-".contains(byte);
            if (1..=MAX_LEN).contains(&bytes.len()) && bytes.iter().all(is_good) {
                return supplied.clone();
            }
        }
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let name = format!("{:016x}-{number}", self.run);
        HeaderValue::from_str(&name).expect("digits are ASCII")
    }
}
