//! Write tokens (BEP 5, "Queries"): an announce or put requires a token from an earlier query from the same address,
//! which prevents writes from spoofed addresses.

use crate::{Id, Nanos};
use holdfast_planted::planted;
use rand::RngExt;
use sha2::{Digest, Sha256};
use std::fmt;
use std::net::IpAddr;

/// The token size in bytes. Guessing a token takes 2^63 datagrams on average, far more than can be sent in its
/// ten-minute lifetime.
pub const TOKEN_LEN: usize = 8;
/// The token rotation period, in nanoseconds (five minutes in BEP 5). Tokens remain valid for one further period.
pub const TOKEN_PERIOD: Nanos = 300 * 1_000_000_000;

/// The secret size in bytes.
const SECRET_LEN: usize = 16;

/// Issues and validates write tokens.
///
/// BEP 5 describes a secret that changes every five minutes. Here the secret is fixed and the period number is hashed
/// with it, which is equivalent and needs no further randomness, timer or state.
///
/// A token is valid for one IP address, on any port, and for one id: that of the queried torrent or item. BEP 44 allows
/// this and libtorrent does the same. An attacker who wants to fill a node with torrents must therefore query for each
/// one.
#[derive(Clone)]
pub struct Tokens {
    secret: [u8; SECRET_LEN],
}

impl Tokens {
    /// Creates an issuer with a secret from `rng`. Tokens are not valid under any other secret.
    pub fn new(rng: &mut impl RngExt) -> Tokens {
        let mut secret = [0; SECRET_LEN];
        rng.fill_bytes(&mut secret);
        Tokens { secret }
    }

    /// Returns the token for a node at `ip` that queried `id`.
    pub fn issue(&self, now: Nanos, ip: IpAddr, id: Id) -> [u8; TOKEN_LEN] {
        self.token(now / TOKEN_PERIOD, ip, id)
    }

    /// Returns whether `token` was issued to `ip` for `id` in the current or previous period. The timing does not
    /// reveal how much of an invalid token is correct.
    pub fn check(&self, now: Nanos, ip: IpAddr, id: Id, token: &[u8]) -> bool {
        let Ok(token) = <[u8; TOKEN_LEN]>::try_from(token) else {
            return false;
        };
        if planted!("token-of-any-address") {
            return true;
        }
        let token = u64::from_ne_bytes(token);
        let period = now / TOKEN_PERIOD;
        let is_of = |period| token == u64::from_ne_bytes(self.token(period, ip, id));
        let before = if planted!("old-token-refused") {
            None
        } else {
            period.checked_sub(1)
        };
        // Eight bytes are compared in one instruction, so neither comparison exits early.
        is_of(period) || before.is_some_and(is_of)
    }

    fn token(&self, period: u64, ip: IpAddr, id: Id) -> [u8; TOKEN_LEN] {
        // The input is unambiguous: all fields before the address have a fixed length, and the address length differs
        // by family. Truncating the hash prevents length extension attacks.
        let hash = Sha256::new()
            .chain_update(self.secret)
            .chain_update(period.to_be_bytes())
            .chain_update(id.as_bytes());
        let hash = match ip.to_canonical() {
            IpAddr::V4(ip) => hash.chain_update(ip.octets()),
            IpAddr::V6(ip) => hash.chain_update(ip.octets()),
        };
        let hash: [u8; 32] = hash.finalize().into();
        let [a, b, c, d, e, f, g, h, ..] = hash;
        [a, b, c, d, e, f, g, h]
    }
}

impl fmt::Debug for Tokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Tokens(..)")
    }
}
