//! Bloom filters for counting a torrent's peers across nodes (BEP 33, "DHT Scrapes").
//!
//! Each node that stores peers returns a filter of their addresses. The union of these filters covers all peers, and
//! counts a peer once even if it was announced to several nodes.

use crate::hex::Hex;
use crate::krpc::FILTER_LEN;
use sha1::{Digest, Sha1};
use std::fmt;
use std::net::IpAddr;

/// The number of bits in a filter.
const BITS: u32 = 8 * FILTER_LEN as u32;
/// The number of hash functions, which is the maximum number of bits that one address sets.
const HASHES: f64 = 2.0;

/// The maximum number of addresses that a node should insert into a filter (BEP 33, "Changed announce accounting"). A
/// filter saturates at about 8000.
pub const ADDRESS_LIMIT: usize = 6_000;

/// A Bloom filter of IP addresses, used to estimate their number.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct BloomFilter([u8; FILTER_LEN]);

impl BloomFilter {
    /// Creates an empty filter.
    pub const fn new() -> BloomFilter {
        BloomFilter([0; FILTER_LEN])
    }

    /// Returns the filter in its wire format.
    pub fn as_bytes(&self) -> &[u8; FILTER_LEN] {
        &self.0
    }

    /// Inserts an IPv4 or IPv6 address, without a port.
    pub fn insert(&mut self, ip: IpAddr) {
        for bit in bits(ip) {
            self.0[bit / 8] |= 1 << (bit % 8);
        }
    }

    /// Returns whether the filter may contain an address. There are no false negatives.
    pub fn may_contain(&self, ip: IpAddr) -> bool {
        bits(ip)
            .iter()
            .all(|bit| self.0[bit / 8] & 1 << (bit % 8) != 0)
    }

    /// Merges `other` into this filter, forming their union.
    pub fn merge(&mut self, other: &BloomFilter) {
        let pairs = self.0.iter_mut().zip(&other.0);
        pairs.for_each(|(own, other)| *own |= other);
    }

    /// Returns the number of zero bits.
    pub fn count_zeros(&self) -> u32 {
        self.0.iter().map(|byte| byte.count_zeros()).sum()
    }

    /// Estimates the number of inserted addresses (BEP 33, "Calculating the estimate"). A saturated filter is treated
    /// as having one zero bit, which gives about 7800 and only indicates a large set. An empty filter returns 0,
    /// whereas the BEP's formula gives 0.5.
    ///
    /// The least significant digits are platform-dependent and should not affect any decision.
    pub fn estimate(&self) -> f64 {
        let zeros = self.count_zeros();
        if zeros == BITS {
            return 0.0;
        }
        let bits = f64::from(BITS);
        (f64::from(zeros.max(1)) / bits).ln() / (HASHES * (-1.0 / bits).ln_1p())
    }
}

impl Default for BloomFilter {
    fn default() -> BloomFilter {
        BloomFilter::new()
    }
}

impl From<&[u8; FILTER_LEN]> for BloomFilter {
    fn from(bytes: &[u8; FILTER_LEN]) -> BloomFilter {
        BloomFilter(*bytes)
    }
}

impl fmt::Debug for BloomFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "BloomFilter({})", Hex(&self.0))
    }
}

impl FromIterator<IpAddr> for BloomFilter {
    fn from_iter<I: IntoIterator<Item = IpAddr>>(ips: I) -> BloomFilter {
        let mut filter = BloomFilter::new();
        ips.into_iter().for_each(|ip| filter.insert(ip));
        filter
    }
}

/// Returns the bit indexes for an address: the first two little-endian 16-bit words of its SHA-1.
fn bits(ip: IpAddr) -> [usize; 2] {
    let hash = match ip {
        IpAddr::V4(ip) => Sha1::digest(ip.octets()),
        IpAddr::V6(ip) => Sha1::digest(ip.octets()),
    };
    let bit = |i: usize| usize::from(u16::from_le_bytes([hash[i], hash[i + 1]])) % BITS as usize;
    [bit(0), bit(2)]
}
