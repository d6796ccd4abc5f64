//! Lookup requests and the queries that they send.

use crate::{
    Id,
    bencode::Raw,
    item::{self, ItemError, MutableItem},
    krpc::{AnnouncedPort, Call, MutablePut, Put},
};
use std::num::NonZeroU16;

/// The operation that a lookup performs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Finds the closest nodes.
    FindNode {
        /// The target id.
        target: Id,
    },
    /// Finds the peers of a torrent.
    GetPeers {
        /// The torrent's infohash.
        info_hash: Id,
        /// Whether to request only peers that are not seeds (BEP 33).
        no_seeds: bool,
    },
    /// Announces this node's host as a peer of a torrent.
    Announce {
        /// The torrent's infohash.
        info_hash: Id,
        /// The peer's port, or `None` to use the source port of this node's datagrams.
        port: Option<NonZeroU16>,
        /// Whether the peer is a seed (BEP 33).
        is_seed: bool,
    },
    /// Finds an item (BEP 44).
    Get {
        /// The item's target.
        target: Id,
        /// The salt, for a mutable item.
        salt: Vec<u8>,
        /// Whether the item is mutable, in which case the lookup searches for the newest version.
        is_mutable: bool,
    },
    /// Stores an item (BEP 44).
    Put(PutRequest),
    /// Samples the infohashes that nodes store (BEP 51).
    Sample {
        /// The id whose closest nodes are queried.
        target: Id,
    },
}

/// An item to store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PutRequest {
    /// The bencoded value, at most 1,000 bytes.
    pub value: Vec<u8>,
    /// The key and signature, for a mutable item.
    pub mutable: Option<SignedPut>,
}

/// The key, sequence number and signature of a mutable item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedPut {
    /// The public key.
    pub key: [u8; crate::krpc::KEY_LEN],
    /// The salt; may be empty.
    pub salt: Vec<u8>,
    /// The sequence number.
    pub sequence: i64,
    /// The signature over salt, sequence number and value.
    pub signature: [u8; crate::krpc::SIGNATURE_LEN],
    /// The sequence number that the stored item must have (compare-and-swap).
    pub cas: Option<i64>,
}

impl Request {
    /// Returns the id to look up. Fails for an item that no node would accept.
    pub fn target(&self) -> Result<Id, ItemError> {
        match self {
            Request::FindNode { target }
            | Request::Get { target, .. }
            | Request::Sample { target } => Ok(*target),
            Request::GetPeers { info_hash, .. } | Request::Announce { info_hash, .. } => {
                Ok(*info_hash)
            }
            Request::Put(put) => {
                let value = put.raw().ok_or(ItemError::NotCanonical)?;
                match &put.mutable {
                    None => {
                        item::check_value(value)?;
                        Ok(item::immutable_target(value))
                    }
                    Some(signed) => {
                        let signed = signed.item(value);
                        signed.verify()?;
                        Ok(signed.target())
                    }
                }
            }
        }
    }

    /// Returns the query sent at each step of the lookup.
    pub(crate) fn step_call(&self, target: Id) -> Call<'static> {
        match self {
            Request::FindNode { .. } => Call::FindNode { target, want: None },
            Request::GetPeers { no_seeds, .. } => Call::GetPeers {
                info_hash: target,
                want: None,
                no_seeds: *no_seeds,
                scrape: false,
            },
            Request::Announce { .. } => Call::GetPeers {
                info_hash: target,
                want: None,
                no_seeds: false,
                scrape: false,
            },
            Request::Get { .. } => Call::Get {
                target,
                sequence: None,
                want: None,
            },
            // A put needs only the sequence number of an older version, not its value.
            Request::Put(put) => Call::Get {
                target,
                sequence: put
                    .mutable
                    .as_ref()
                    .map(|m| m.sequence.saturating_sub(1))
                    .filter(|n| *n >= 0),
                want: None,
            },
            Request::Sample { .. } => Call::SampleInfohashes { target, want: None },
        }
    }

    /// Returns the store query for a node, using the token that it issued. `own` is the local port, and `missed` is the
    /// older sequence number held by a node that missed an update.
    pub(crate) fn store_call<'a>(
        &'a self,
        token: Option<&'a [u8]>,
        own: Option<NonZeroU16>,
        missed: Option<i64>,
    ) -> Option<Call<'a>> {
        let token = token?;
        match self {
            Request::Announce {
                info_hash,
                port,
                is_seed,
            } => Some(Call::AnnouncePeer {
                info_hash: *info_hash,
                port: match *port {
                    Some(port) => AnnouncedPort::Given(port),
                    None => AnnouncedPort::Implied { fallback: own },
                },
                token,
                is_seed: *is_seed,
            }),
            Request::Put(put) => Some(Call::Put(Put {
                token,
                value: put.raw()?,
                mutable: put.mutable.as_ref().map(|signed| {
                    let call = signed.call();
                    MutablePut {
                        cas: missed.or(call.cas),
                        ..call
                    }
                }),
            })),
            _ => None,
        }
    }
}

impl PutRequest {
    fn raw(&self) -> Option<Raw<'_>> {
        Raw::parse(&self.value).ok()
    }
}

impl SignedPut {
    fn call(&self) -> MutablePut<'_> {
        MutablePut {
            key: &self.key,
            salt: &self.salt,
            sequence: self.sequence,
            signature: &self.signature,
            cas: self.cas,
        }
    }

    fn item<'a>(&'a self, value: Raw<'a>) -> MutableItem<'a> {
        MutableItem::of_put(self.call(), value)
    }
}
