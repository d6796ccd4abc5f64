//! The `[etcd]` section, and member IDs derived from peer URLs.

use fnv::FnvHasher;
use holdfast_api::ConfigError;
use serde::Deserialize;
use std::{hash::Hasher, net::SocketAddr, time::Duration};

/// `[etcd]`: the etcd API on the client port.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct EtcdSection {
    /// The node's name in the member list. Defaults to `node-<id>` if empty.
    pub name: String,
    /// The URLs advertised to clients. Defaults to the URL of `node.listen` if empty.
    pub client_urls: Vec<String>,
    /// Additional listen addresses for clients.
    pub listen: Vec<SocketAddr>,
    /// Addresses that serve only metrics and health checks, without TLS.
    pub listen_metrics: Vec<SocketAddr>,
    /// Whether to publish the name and URLs to the cluster at startup instead of on first use.
    pub publish: bool,
    /// The maximum number of comparisons, or of operations per branch, in a transaction.
    pub max_txn_ops: usize,
    /// The maximum size of a write request.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub request_bytes: u64,
    /// The maximum size of a read response. Each pair counts an extra 256 bytes for its memory overhead.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    #[serde(rename = "answer_bytes")]
    pub response_bytes: u64,
    /// The interval between progress notifications to an idle watcher that requested them.
    #[serde(deserialize_with = "holdfast_units::duration")]
    pub progress_interval: Duration,
    /// The time after which an unused auth token expires.
    #[serde(deserialize_with = "holdfast_units::duration")]
    pub token_ttl: Duration,
    /// The number of PBKDF2 rounds for new passwords.
    pub password_rounds: u32,
    /// The maximum number of watchers on the node.
    pub watchers: usize,
    /// The maximum size of the events queued for one stream. Beyond it, the stream's watchers catch up from the store
    /// at the client's pace.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub stream_bytes: u64,
}

impl Default for EtcdSection {
    fn default() -> Self {
        EtcdSection {
            name: String::new(),
            client_urls: Vec::new(),
            listen: Vec::new(),
            listen_metrics: Vec::new(),
            publish: false,
            max_txn_ops: 128,
            request_bytes: 3 << 19,
            response_bytes: 256 << 20,
            progress_interval: Duration::from_secs(600),
            token_ttl: Duration::from_secs(300),
            password_rounds: 100_000,
            watchers: 100_000,
            stream_bytes: 1 << 20,
        }
    }
}

impl EtcdSection {
    /// Validates the section. The error names the first invalid key.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let ranges = [
            ("max_txn_ops", self.max_txn_ops as u64, 1, 1 << 16),
            ("request_bytes", self.request_bytes, 1 << 10, 7 << 20),
            ("answer_bytes", self.response_bytes, 1 << 10, 2 << 30),
            ("password_rounds", self.password_rounds.into(), 1, 1 << 24),
            ("watchers", self.watchers as u64, 1, 1 << 24),
            ("stream_bytes", self.stream_bytes, 1, 1 << 30),
        ];
        for (key, value, min, max) in ranges {
            if !(min..=max).contains(&value) {
                return Err(ConfigError::new(format!(
                    "etcd.{key} is {value}; it must be between {min} and {max}"
                )));
            }
        }
        if self.progress_interval.is_zero() || self.token_ttl.is_zero() {
            return Err(ConfigError::new(
                "etcd.progress_interval and etcd.token_ttl must be greater than zero",
            ));
        }
        for url in &self.client_urls {
            if peer_address(url).is_none() {
                return Err(ConfigError::new(format!(
                    "etcd.client_urls: invalid URL `{url}`: expected http://HOST:PORT"
                )));
            }
        }
        Ok(())
    }
}

/// Returns the `host:port` of a URL such as `http://10.0.0.2:2380`.
pub fn peer_address(url: &str) -> Option<String> {
    let rest = url
        .strip_prefix("http://")
        .or(url.strip_prefix("https://"))?;
    let address = rest.strip_suffix('/').unwrap_or(rest);
    let (host, port) = address.rsplit_once(':')?;
    let is_host = !host.is_empty() && !host.contains(['/', '@', '?', '#', ' ']);
    (is_host && port.parse::<u16>().is_ok()).then(|| address.to_owned())
}

/// Derives a member's ID from its initial peer `address`. The ID has 48 bits, so JavaScript represents it exactly.
pub fn member_id(address: &str) -> u64 {
    let mut hash = FnvHasher::default();
    hash.write(address.as_bytes());
    let mixed = hash.finish().wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (mixed >> 16).max(1)
}
