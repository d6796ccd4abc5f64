//! Unmodified crates in the simulator. Each test also runs its first seed twice, and compares the traces.

mod atomic_files;
mod gossip;
mod http;
mod pool;
mod raft;
mod store;

use std::hash::{BuildHasher, RandomState};

/// Returns a number below `limit`. The seeds of hashers come from the simulation.
fn random(limit: u64) -> u64 {
    RandomState::new().hash_one(0) % limit
}

/// Returns a builder of HTTP clients that trust only these certificates.
fn http_client(roots: impl IntoIterator<Item = reqwest::Certificate>) -> reqwest::ClientBuilder {
    ring().install_default().ok();
    reqwest::Client::builder().tls_certs_only(roots)
}

#[allow(deprecated, reason = "the default provider takes minutes to compile")]
fn ring() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}
