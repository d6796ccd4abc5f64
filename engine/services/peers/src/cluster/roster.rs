//! The contents of a cluster's item: its members and their addresses.
//!
//! ```text
//! value  = d 1:m list-of-members 1:v i1e e        bencode, canonical, at most 1,000 bytes (BEP 44)
//! member = l number peer-address client-address e  addresses `host:port`; an empty one is not known
//! ```
//! The whole list is one item. A second page under another salt could not be updated atomically with the first, and a
//! reader could not distinguish a partial list from a short one. A group that replicates a log has few members anyway.

use super::key::{ClusterSecret, ItemName};
use holdfast_kademlia::{
    bencode::{Decoder, Raw, Value, write_dictionary},
    item::{ItemError, MutableItem, VALUE_LIMIT_BYTES},
};
use std::collections::{BTreeMap, BTreeSet};

/// The version of the value's format.
const VERSION: i64 = 1;
/// Maximum number of members in a list. With IPv4 addresses of maximum length, 17 fit in 1,000 bytes.
pub const MAX_MEMBERS: usize = 32;
/// Maximum length of `host:port`: the longest domain name (RFC 1035, section 2.3.4) plus a port.
const MAX_ADDRESS_BYTES: usize = 259;

/// A member's addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Addresses {
    /// The peer address as `host:port`, if known.
    pub peer: Option<String>,
    /// The client address as `host:port`, if known.
    pub client: Option<String>,
}

/// The complete list of a cluster's members and their addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Roster {
    members: BTreeMap<u64, Addresses>,
}

/// An error from decoding or encoding a member list.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RosterError {
    /// The value does not have the expected format.
    #[error("the value is not a valid member list")]
    Malformed,
    /// The value has an unsupported format version.
    #[error("unsupported member list version {0}; this program supports version {VERSION}")]
    OtherVersion(i64),
    /// The list is empty, or has more than [`MAX_MEMBERS`] members.
    #[error("the list has {0} members; expected between 1 and {MAX_MEMBERS}")]
    Count(usize),
    /// A node ID is invalid, duplicated or out of order.
    #[error(
        "invalid node ID {0} in the member list: IDs must be at least 1 and in ascending order"
    )]
    Number(i64),
    /// An address is invalid.
    #[error("member {member} has an invalid address: expected `host:port`")]
    Address {
        /// The member with the invalid address.
        member: u64,
    },
    /// Two members have the same peer address.
    #[error("member {member} has the same peer address as another member")]
    SharedAddress {
        /// The second of the two members.
        member: u64,
    },
    /// The list does not fit in an item.
    #[error(
        "the list of {members} members is {bytes} bytes, but the limit is {VALUE_LIMIT_BYTES}: use shorter addresses"
    )]
    TooLong {
        /// The number of members.
        members: usize,
        /// The encoded size in bytes.
        bytes: usize,
    },
}

impl Roster {
    /// Validates the members and creates a list of them.
    pub fn new(members: BTreeMap<u64, Addresses>) -> Result<Roster, RosterError> {
        if !(1..=MAX_MEMBERS).contains(&members.len()) {
            return Err(RosterError::Count(members.len()));
        }
        let mut seen = BTreeSet::new();
        for (&member, addresses) in &members {
            if i64::try_from(member).is_err() || member == 0 {
                return Err(RosterError::Number(member as i64));
            }
            let peer = addresses.peer.as_deref();
            let client = addresses.client.as_deref();
            if !peer.is_none_or(is_address) || !client.is_none_or(is_address) {
                return Err(RosterError::Address { member });
            }
            if peer.is_some_and(|peer| !seen.insert(peer)) {
                return Err(RosterError::SharedAddress { member });
            }
        }
        Ok(Roster { members })
    }

    /// Returns the members by node ID.
    pub fn members(&self) -> &BTreeMap<u64, Addresses> {
        &self.members
    }

    /// Returns whether the list has exactly these members.
    pub fn lists<'a>(&self, members: impl IntoIterator<Item = &'a u64>) -> bool {
        self.members.keys().eq(members)
    }

    /// Returns a copy with new addresses for one listed member.
    pub fn with(&self, member: u64, addresses: Addresses) -> Result<Roster, RosterError> {
        let mut members = self.members.clone();
        // A member that had this address has moved, and will publish its new address itself.
        for known in members.values_mut() {
            known
                .peer
                .take_if(|peer| addresses.peer.as_ref() == Some(peer));
        }
        members.insert(member, addresses);
        Roster::new(members)
    }

    /// Encodes the list as an item value.
    pub fn encode(&self) -> Result<Vec<u8>, RosterError> {
        let mut value = Vec::new();
        write_dictionary(&mut value, |value| {
            value.list(b"m", |list| {
                for (&member, addresses) in &self.members {
                    list.list(|entry| {
                        entry.integer(member as i64);
                        for address in [&addresses.peer, &addresses.client] {
                            let text = address.as_deref().unwrap_or_default();
                            entry.bytes(text.as_bytes());
                        }
                    });
                }
            });
            value.integer(b"v", VERSION);
        });
        match value.len() {
            bytes if bytes > VALUE_LIMIT_BYTES => Err(RosterError::TooLong {
                members: self.members.len(),
                bytes,
            }),
            _ => Ok(value),
        }
    }

    /// Decodes an item value. Unknown keys are ignored for forward compatibility.
    pub fn decode(value: &[u8]) -> Result<Roster, RosterError> {
        let mut members = None;
        let mut version = None;
        read_dictionary(value, |key, found| {
            match (key, found) {
                (b"m", Value::List(list)) => members = Some(list),
                (b"v", Value::Integer(number)) => version = number.to_i64(),
                (b"m" | b"v", _) => return None,
                _ => {}
            }
            Some(())
        })
        .ok_or(RosterError::Malformed)?;
        match version.ok_or(RosterError::Malformed)? {
            VERSION => {}
            other => return Err(RosterError::OtherVersion(other)),
        }
        let list = members.ok_or(RosterError::Malformed)?;
        Roster::new(read_members(list)?)
    }
}

fn read_dictionary<'a>(
    value: &'a [u8],
    mut entry: impl FnMut(&'a [u8], Value<'a>) -> Option<()>,
) -> Option<()> {
    let mut decoder = Decoder::new(value);
    decoder.dictionary().ok()?;
    while let Some(key) = decoder.key().ok()? {
        entry(key, decoder.value().ok()?)?;
    }
    decoder.finish().ok()
}

fn read_members(list: Raw<'_>) -> Result<BTreeMap<u64, Addresses>, RosterError> {
    let malformed = |_| RosterError::Malformed;
    let mut decoder = list.decoder();
    decoder.list().map_err(malformed)?;
    let mut members: BTreeMap<u64, Addresses> = BTreeMap::new();
    while let Some(entry) = decoder.element().map_err(malformed)? {
        let (number, addresses) = read_member(entry).ok_or(RosterError::Malformed)?;
        let last = members.last_key_value().map_or(0, |(last, _)| *last);
        let number = match u64::try_from(number) {
            Ok(member) if member > last => member,
            _ => return Err(RosterError::Number(number)),
        };
        members.insert(number, addresses);
        if members.len() > MAX_MEMBERS {
            return Err(RosterError::Count(members.len()));
        }
    }
    Ok(members)
}

fn read_member(entry: Value<'_>) -> Option<(i64, Addresses)> {
    let Value::List(entry) = entry else {
        return None;
    };
    let mut decoder = entry.decoder();
    decoder.list().ok()?;
    let (Value::Integer(number), Value::Bytes(peer), Value::Bytes(client)) = (
        decoder.element().ok()??,
        decoder.element().ok()??,
        decoder.element().ok()??,
    ) else {
        return None;
    };
    let known = |bytes: &[u8]| {
        let text = std::str::from_utf8(bytes).ok()?;
        Some((!text.is_empty()).then(|| text.to_owned()))
    };
    let peer = known(peer)?;
    let client = known(client)?;
    Some((number.to_i64()?, Addresses { peer, client }))
}

/// Returns whether the text is a valid `host:port`, with an IPv6 address in brackets.
pub fn is_address(text: &str) -> bool {
    let Some((name, port)) = text.rsplit_once(':') else {
        return false;
    };
    let is_name = match name.strip_prefix('[') {
        Some(rest) => rest
            .strip_suffix(']')
            .is_some_and(|address| address.parse::<std::net::Ipv6Addr>().is_ok()),
        None => name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_')),
    };
    let is_port = port.bytes().all(|byte| byte.is_ascii_digit())
        && port.parse::<u16>().is_ok_and(|port| port > 0);
    is_name && !name.is_empty() && is_port && text.len() <= MAX_ADDRESS_BYTES
}

/// A member list with the verified signature that makes it a cluster's item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedRoster {
    roster: Roster,
    sequence: i64,
    value: Vec<u8>,
    signature: [u8; 64],
}

impl SignedRoster {
    /// Signs a list.
    pub fn sign(
        secret: &ClusterSecret,
        name: &ItemName,
        sequence: i64,
        roster: Roster,
    ) -> Result<SignedRoster, SignError> {
        let value = roster.encode()?;
        let raw = Raw::parse(&value).expect("it was written just now");
        let signed = secret.secret().sign(name.salt.as_bytes(), sequence, raw);
        let signature = signed?;
        Ok(SignedRoster {
            roster,
            sequence,
            value,
            signature,
        })
    }

    /// Decodes an item whose signature the caller has verified.
    pub fn of_checked(
        value: Vec<u8>,
        sequence: i64,
        signature: [u8; 64],
    ) -> Result<SignedRoster, RosterError> {
        let roster = Roster::decode(&value)?;
        Ok(SignedRoster {
            roster,
            sequence,
            value,
            signature,
        })
    }

    /// Returns the member list.
    pub fn roster(&self) -> &Roster {
        &self.roster
    }

    /// Returns the sequence number. The item with the highest one is current.
    pub fn sequence(&self) -> i64 {
        self.sequence
    }

    /// Returns whether the signature is valid for this key and salt.
    pub fn is_signed_for(&self, name: &ItemName) -> bool {
        let Ok(value) = Raw::parse(&self.value) else {
            return false;
        };
        let item = MutableItem {
            key: &name.key.0,
            salt: name.salt.as_bytes(),
            sequence: self.sequence,
            value,
            signature: &self.signature,
        };
        item.verify().is_ok()
    }

    /// Returns the item's value.
    pub fn value(&self) -> &[u8] {
        &self.value
    }

    /// Returns the item's signature.
    pub fn signature(&self) -> &[u8; 64] {
        &self.signature
    }

    /// Encodes the item's DHT fields as bencode, for storage in a file.
    pub fn to_file(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        write_dictionary(&mut bytes, |file| {
            file.integer(b"seq", self.sequence);
            file.bytes(b"sig", &self.signature);
            file.bytes(b"v", &self.value);
        });
        bytes
    }

    /// Decodes a file written by `to_file`. The signature also serves as a checksum.
    pub fn from_file(bytes: &[u8], name: &ItemName) -> Option<SignedRoster> {
        let mut sequence = None;
        let mut signature = None;
        let mut value = None;
        read_dictionary(bytes, |key, found| {
            match (key, found) {
                (b"seq", Value::Integer(number)) => sequence = number.to_i64(),
                (b"sig", Value::Bytes(bytes)) => signature = bytes.try_into().ok(),
                (b"v", Value::Bytes(bytes)) => value = Some(bytes),
                _ => return None,
            }
            Some(())
        })?;
        let signed = SignedRoster::of_checked(value?.to_vec(), sequence?, signature?).ok()?;
        signed.is_signed_for(name).then_some(signed)
    }
}

/// An error from signing a list.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SignError {
    /// The list cannot be encoded as an item value.
    #[error(transparent)]
    Roster(#[from] RosterError),
    /// The item is invalid, so every node would reject it.
    #[error(transparent)]
    Item(#[from] ItemError),
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    fn addresses(peer: &str, client: Option<&str>) -> Addresses {
        Addresses {
            peer: Some(peer.to_owned()),
            client: client.map(str::to_owned),
        }
    }

    fn three() -> Roster {
        let members = BTreeMap::from([
            (1, addresses("10.0.0.1:7481", Some("10.0.0.1:7480"))),
            (2, addresses("[fd00::2]:7481", None)),
            (
                7,
                addresses("seven.example:7481", Some("seven.example:443")),
            ),
        ]);
        Roster::new(members).expect("a list")
    }

    #[test]
    fn roster_round_trips_through_canonical_bencode() {
        let value = three().encode().expect("it fits");
        assert_eq!(
            String::from_utf8_lossy(&value),
            "d1:mlli1e13:10.0.0.1:748113:10.0.0.1:7480eli2e14:[fd00::2]:74810:eli7e18:seven.example:7481\
             17:seven.example:443ee1:vi1ee"
        );
        assert!(Raw::parse(&value).expect("bencode").is_canonical());
        assert_eq!(Roster::decode(&value), Ok(three()));
    }

    #[test]
    fn invalid_rosters_return_specific_errors() {
        let check = |value: &str, error: RosterError| {
            assert_eq!(Roster::decode(value.as_bytes()), Err(error), "{value}");
        };
        for garbage in [
            "",
            "5:hello",
            "de",
            "d1:mle",
            "d1:v",
            "d1:mi1e1:vi1ee",
            "d1:mli1ee1:vi1ee",
            "d1:mlli1e3:a:1ee1:vi1ee",
            "d1:mlli1e3:a:10:ee1:v1:1e",
        ] {
            check(garbage, RosterError::Malformed);
        }
        check("d1:mlli1e3:a:10:ee1:vi2ee", RosterError::OtherVersion(2));
        check("d1:mle1:vi1ee", RosterError::Count(0));
        check("d1:mlli0e3:a:10:ee1:vi1ee", RosterError::Number(0));
        check("d1:mlli-1e3:a:10:ee1:vi1ee", RosterError::Number(-1));
        check(
            "d1:mlli2e3:a:10:eli1e3:b:10:ee1:vi1ee",
            RosterError::Number(1),
        );
        check(
            "d1:mlli1e3:a:10:eli1e3:b:10:ee1:vi1ee",
            RosterError::Number(1),
        );
        check(
            "d1:mlli1e3:a:10:eli2e3:a:10:ee1:vi1ee",
            RosterError::SharedAddress { member: 2 },
        );
        for address in ["a", "a:", ":1", "a:0", "a:65536", "a b:1", "[x]:1", "::1:1"] {
            let value = format!("d1:mlli3e{}:{address}0:ee1:vi1ee", address.len());
            check(&value, RosterError::Address { member: 3 });
        }
        let too_many: String = (1..=40).map(|n| format!("li{n}e4:a:{n:02}0:e")).collect();
        check(&format!("d1:ml{too_many}e1:vi1ee"), RosterError::Count(33));
        // What a later program adds is passed over.
        let more = "d1:a3:new1:mlli1e3:a:10:ee1:vi1ee";
        assert!(Roster::decode(more.as_bytes()).is_ok());
    }

    #[test]
    fn oversized_roster_is_rejected_not_truncated() {
        let of = |count: u64| {
            let member = |n| {
                let address = |port| format!("255.255.255.255:{}", port + n);
                (n, addresses(&address(60_000), Some(&address(50_000))))
            };
            Roster::new((101..101 + count).map(member).collect()).expect("few enough")
        };
        assert!(of(17).encode().expect("it fits").len() <= VALUE_LIMIT_BYTES);
        let rejected = of(32).encode();
        assert_matches!(rejected, Err(RosterError::TooLong { members: 32, bytes }) if bytes > 1_000);
    }

    #[test]
    fn reassigned_address_is_removed_from_its_previous_member() {
        let moved = three()
            .with(7, addresses("10.0.0.1:7481", None))
            .expect("a list");
        let peer = |member| moved.members()[&member].peer.as_deref();
        assert_eq!([peer(1), peer(7)], [None, Some("10.0.0.1:7481")]);
        let value = moved.encode().expect("it fits");
        assert_eq!(Roster::decode(&value), Ok(moved));
    }

    #[test]
    fn roster_file_is_accepted_only_with_a_valid_signature() {
        let secret = ClusterSecret::from_seed(&[3; 32]);
        let name = ItemName::new(secret.public(), 9);
        let signed = SignedRoster::sign(&secret, &name, 5, three()).expect("signed");
        let file = signed.to_file();
        assert_eq!(SignedRoster::from_file(&file, &name), Some(signed));
        for at in 0..file.len() {
            let mut corrupted = file.clone();
            corrupted[at] ^= 1;
            assert_eq!(
                SignedRoster::from_file(&corrupted, &name),
                None,
                "byte {at}"
            );
            assert_eq!(SignedRoster::from_file(&file[..at], &name), None);
        }
        let other = ItemName::new(secret.public(), 10);
        assert_eq!(SignedRoster::from_file(&file, &other), None);
    }
}
