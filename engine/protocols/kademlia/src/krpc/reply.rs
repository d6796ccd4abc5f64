//! KRPC responses.

use super::{
    Contacts, Envelope, Ids, Peers, Problem, array, id, integer, lenient, optional_bytes, raw,
    select, token,
};
use crate::Id;
use crate::bencode::{Dictionary, Raw};
use std::net::{SocketAddrV4, SocketAddrV6};

/// The size of an ed25519 public key, in bytes.
pub const KEY_LEN: usize = 32;
/// The size of an ed25519 signature, in bytes.
pub const SIGNATURE_LEN: usize = 64;
/// The size of a BEP 33 Bloom filter, in bytes.
pub const FILTER_LEN: usize = 256;
/// The maximum `interval` of a sample, in seconds (BEP 51): six hours.
pub const INTERVAL_LIMIT_SECONDS: u32 = 21_600;

/// The response to a query.
///
/// A KRPC response does not name its method; only the transaction id links it to a query. This type therefore has the
/// fields of all responses, and each field lists the queries that it applies to. [`Reply::new`] leaves them all empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reply<'a> {
    /// The id of the responding node.
    pub id: Id,
    /// The IPv4 nodes closest to the target, for all queries except `ping`, `announce_peer` and `put`. `None` if the
    /// key is absent.
    pub nodes: Option<Contacts<'a, SocketAddrV4>>,
    /// The IPv6 nodes closest to the target (BEP 32, `nodes6`).
    pub nodes6: Option<Contacts<'a, SocketAddrV6>>,
    /// The write token for a later `announce_peer` or `put`, for `get_peers` and `get`. A node that returns no token
    /// accepts no writes.
    pub token: Option<&'a [u8]>,
    /// The torrent's peers (`values`), for `get_peers`.
    pub peers: Peers<'a>,
    /// The Bloom filters of all seeds and of all other peers, for `get_peers` with `scrape` (BEP 33).
    pub scrape: Option<Scrape<'a>>,
    /// The item, for `get` (BEP 44). It has not been verified against the target yet.
    pub item: Item<'a>,
    /// A sample of the node's infohashes, for `sample_infohashes` (BEP 51). `None`, rather than empty, if the node does
    /// not support the query.
    pub samples: Option<Samples<'a>>,
}

/// Bloom filters for estimating a torrent's number of seeds and peers (BEP 33).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scrape<'a> {
    /// `BFsd`: the seeds.
    pub seeds: &'a [u8; FILTER_LEN],
    /// `BFpe`: the peers that are not seeds.
    pub peers: &'a [u8; FILTER_LEN],
}

/// The item fields of a response (BEP 44). An item that is not newer than the requested sequence number has only its
/// sequence number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Item<'a> {
    /// `v`: the value.
    pub value: Option<Raw<'a>>,
    /// `k`: the key of a mutable item.
    pub key: Option<&'a [u8; KEY_LEN]>,
    /// `seq`: the sequence number of a mutable item.
    pub sequence: Option<i64>,
    /// `sig`: the signature of a mutable item.
    pub signature: Option<&'a [u8; SIGNATURE_LEN]>,
}

/// A sample of the infohashes for which a node stores peers (BEP 51).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Samples<'a> {
    /// The sampled infohashes.
    pub ids: Ids<'a>,
    /// `interval`: the number of seconds until the sample is refreshed. Received values are clamped to the range 0 to
    /// [`INTERVAL_LIMIT_SECONDS`].
    pub interval: u32,
    /// `num`: the total number of stored infohashes.
    pub total: u64,
}

impl<'a> Reply<'a> {
    /// Creates a minimal response, which is sufficient for `ping`, `announce_peer` and `put`.
    pub fn new(id: Id) -> Reply<'a> {
        Reply {
            id,
            nodes: None,
            nodes6: None,
            token: None,
            peers: Peers::NONE,
            scrape: None,
            item: Item::default(),
            samples: None,
        }
    }

    pub(super) fn read(envelope: &Envelope<'a>) -> Result<Reply<'a>, Problem> {
        let [
            filter_peers,
            filter_seeds,
            own,
            interval,
            key,
            nodes,
            nodes6,
            total,
            samples,
            sequence,
            signature,
            token_field,
            value,
            values,
        ] = select(
            envelope.returns,
            "r",
            [
                "BFpe", "BFsd", "id", "interval", "k", "nodes", "nodes6", "num", "samples", "seq",
                "sig", "token", "v", "values",
            ],
        )?;
        let filter = |value, name| lenient(array(value, name));
        let scrape = (filter(filter_seeds, "BFsd"), filter(filter_peers, "BFpe"));
        let samples = lenient(optional_bytes(samples, "samples")).map(|ids| {
            let number = |value, name| lenient(integer(value, name)).unwrap_or(0);
            let longest = i64::from(INTERVAL_LIMIT_SECONDS);
            Samples {
                ids: Ids::compact(ids),
                interval: number(interval, "interval").clamp(0, longest) as u32,
                total: number(total, "num").max(0) as u64,
            }
        });
        Ok(Reply {
            id: id(own, "id")?,
            nodes: lenient(optional_bytes(nodes, "nodes")).map(Contacts::compact),
            nodes6: lenient(optional_bytes(nodes6, "nodes6")).map(Contacts::compact),
            token: lenient(token(token_field)),
            peers: Peers::read(values),
            scrape: match scrape {
                (Some(seeds), Some(peers)) => Some(Scrape { seeds, peers }),
                _ => None,
            },
            item: Item {
                value: match value {
                    Some(_) => raw(envelope.returns, "v")?,
                    None => None,
                },
                key: lenient(array(key, "k")),
                sequence: lenient(integer(sequence, "seq")),
                signature: lenient(array(signature, "sig")),
            },
            samples,
        })
    }

    pub(super) fn write_returns(&self, returns: &mut Dictionary<'_, '_>) {
        if let Some(scrape) = self.scrape {
            returns.bytes(b"BFpe", scrape.peers);
            returns.bytes(b"BFsd", scrape.seeds);
        }
        returns.bytes(b"id", self.id.as_bytes());
        if let Some(samples) = self.samples {
            returns.integer(b"interval", i64::from(samples.interval));
        }
        if let Some(key) = self.item.key {
            returns.bytes(b"k", key);
        }
        if let Some(nodes) = self.nodes {
            returns.bytes_with(b"nodes", nodes.byte_len(), |out| nodes.write(out));
        }
        if let Some(nodes) = self.nodes6 {
            returns.bytes_with(b"nodes6", nodes.byte_len(), |out| nodes.write(out));
        }
        if let Some(samples) = self.samples {
            let total = i64::try_from(samples.total).unwrap_or(i64::MAX);
            returns.integer(b"num", total);
            let ids = samples.ids;
            returns.bytes_with(b"samples", ids.byte_len(), |out| ids.write(out));
        }
        if let Some(sequence) = self.item.sequence {
            returns.integer(b"seq", sequence);
        }
        if let Some(signature) = self.item.signature {
            returns.bytes(b"sig", signature);
        }
        if let Some(token) = self.token {
            returns.bytes(b"token", token);
        }
        if let Some(value) = self.item.value {
            returns.raw(b"v", value);
        }
        if !self.peers.is_absent() {
            returns.with(b"values", |out| self.peers.write(out));
        }
    }
}
