//! Node ids derived from IP addresses (BEP 42, "DHT Security extension"), so that an attacker cannot choose a position
//! in the id space.
//!
//! The first 21 bits are a CRC-32C of some address bits and three random bits, which are also the last three bits of
//! the id. An address has eight possible prefixes, and a whole subnet has few more.

use crate::Id;
use holdfast_planted::planted;
use rand::RngExt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The IPv4 address bits that are hashed. The mask limits how many prefixes the owner of an address block can obtain.
const MASK_V4: u32 = 0x030f_3fff;
/// The bits of the upper half of an IPv6 address that are hashed.
const MASK_V6: u64 = 0x0103_070f_1f3f_7fff;
/// The mask of the random bits in an id's last byte.
const RANDOM_MASK: u8 = 0b111;
/// The mask of the leading id bits that the address determines.
const PREFIX: u32 = 0xffff_f800;

/// Generates a valid id for a node at `ip`.
pub fn generate(ip: IpAddr, rng: &mut impl RngExt) -> Id {
    let mut bytes = *Id::random(rng).as_bytes();
    let prefix = prefix(ip, bytes[19] & RANDOM_MASK) & PREFIX;
    let [high, middle, low, _] = prefix.to_be_bytes();
    bytes[0] = high;
    bytes[1] = middle;
    bytes[2] = low | (bytes[2] & 0b111);
    Id::new(bytes)
}

/// Returns whether `id` is valid for a node at `ip`: either it matches, or the address is exempt.
pub fn is_valid(id: Id, ip: IpAddr) -> bool {
    is_exempt(ip) || matches(id, ip)
}

/// Returns whether a routing table that enforces BEP 42 admits `id` at `ip`.
pub(crate) fn is_admissible(id: Id, ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(v4) if planted!("secure-id-of-other-bits") && !is_exempt(ip) => {
            // Apply the mask in the wrong byte order.
            let masked = u32::from(v4) & MASK_V4.swap_bytes();
            let last = id.as_bytes()[Id::LEN - 1];
            let seeded = masked | u32::from(last & RANDOM_MASK) << 29;
            let [high, middle, low, ..] = *id.as_bytes();
            let first = u32::from_be_bytes([high, middle, low, 0]);
            (first ^ crc32c::crc32c(&seeded.to_be_bytes())) & PREFIX == 0
        }
        ip => is_valid(id, ip),
    }
}

/// Returns whether `id` matches `ip`, ignoring exemptions.
pub fn matches(id: Id, ip: IpAddr) -> bool {
    let [high, middle, low, .., last] = *id.as_bytes();
    let first = u32::from_be_bytes([high, middle, low, 0]);
    (first ^ prefix(ip, last & RANDOM_MASK)) & PREFIX == 0
}

/// Returns whether an address is local, and therefore exempt from id verification (BEP 42, "Enforcement").
///
/// The BEP lists only IPv4 ranges. Their IPv6 counterparts are exempt too: loopback, link-local (RFC 4291) and unique
/// local addresses (RFC 4193).
pub fn is_exempt(ip: IpAddr) -> bool {
    match canonical(ip) {
        IpAddr::V4(ip) => ip.is_private() || ip.is_link_local() || ip.is_loopback(),
        IpAddr::V6(ip) => ip.is_loopback() || ip.is_unicast_link_local() || ip.is_unique_local(),
    }
}

/// Returns the checksum that an id's prefix must match, given its three random bits.
fn prefix(ip: IpAddr, random_bits: u8) -> u32 {
    match canonical(ip) {
        IpAddr::V4(ip) => prefix_v4(ip, random_bits),
        IpAddr::V6(ip) => prefix_v6(ip, random_bits),
    }
}

fn prefix_v4(ip: Ipv4Addr, random_bits: u8) -> u32 {
    let masked = (u32::from(ip) & MASK_V4) | u32::from(random_bits) << 29;
    crc32c::crc32c(&masked.to_be_bytes())
}

fn prefix_v6(ip: Ipv6Addr, random_bits: u8) -> u32 {
    let high = (u128::from(ip) >> 64) as u64;
    let masked = (high & MASK_V6) | u64::from(random_bits) << 61;
    crc32c::crc32c(&masked.to_be_bytes())
}

/// Converts an IPv4-mapped address, as reported by a dual-stack socket, to IPv4.
fn canonical(ip: IpAddr) -> IpAddr {
    ip.to_canonical()
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};

    #[test]
    fn checksum_mutant_rejects_valid_secure_ids() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let ips = (1..100_u32).map(|n| IpAddr::V4(Ipv4Addr::from(0x5500_0000 + n * 65_537)));
        for ip in ips {
            let id = generate(ip, &mut rng);
            assert!(is_admissible(id, ip));

            let _bug = holdfast_planted::select(Some("secure-id-of-other-bits"));
            assert_eq!(is_admissible(id, ip), !holdfast_planted::ENABLED, "{ip}");
        }
    }
}
