//! Request and response types. IDs are 40 hexadecimal digits. Times are in microseconds or seconds, as the field names
//! indicate.

use crate::{
    Family, FamilyStatus, Hop, NodeContact, Report, RepublishKind, RepublishStatus, Traffic,
    cluster::{Addresses, Roster},
};
use holdfast_api::Value;
use holdfast_kademlia::Id;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{net::SocketAddr, num::NonZeroU16, time::Duration};

/// The node's DHT status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DhtStatusReply {
    /// The node ID at the first address.
    #[schemars(with = "String")]
    pub id: Id,
    /// The status for each address family and address.
    pub families: Vec<DhtFamily>,
    /// Traffic counters since startup.
    pub traffic: DhtTraffic,
    /// The number of client lookups in flight.
    pub lookups: u64,
    /// The number of announcements and items that the node republishes.
    #[serde(rename = "kept")]
    pub republished: u64,
}

/// The node's status in one address family.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DhtFamily {
    /// `ipv4` or `ipv6`.
    pub family: String,
    /// The node ID at this address. Each additional address has its own ID (BEP 45).
    #[schemars(with = "String")]
    pub id: Id,
    /// The listen address.
    pub address: SocketAddr,
    /// Contacts that responded in the last 15 minutes.
    pub good: u64,
    /// Contacts that have not responded in the last 15 minutes.
    pub questionable: u64,
    /// Contacts that fail to respond.
    pub bad: u64,
    /// Contacts in the replacement cache.
    #[serde(rename = "spares")]
    pub replacements: u64,
    /// Buckets in the routing table.
    pub buckets: u64,
    /// Lookups in flight, including routing table maintenance.
    pub lookups: u64,
    /// Queries in flight.
    pub queries: u64,
    /// Items stored for other nodes.
    pub items: u64,
    /// Torrents whose peers are stored for other nodes.
    pub torrents: u64,
}

/// The node's DHT traffic counters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DhtTraffic {
    /// Datagrams received.
    pub received: u64,
    /// Bytes received.
    pub received_bytes: u64,
    /// Datagrams sent.
    pub sent: u64,
    /// Bytes sent.
    pub sent_bytes: u64,
    /// Datagrams that the operating system failed to send.
    pub unsent: u64,
    /// Lookups started.
    pub lookups: u64,
    /// Lookups that timed out.
    pub timed_out: u64,
}

/// A DHT node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DhtNode {
    /// The node ID.
    #[schemars(with = "String")]
    pub id: Id,
    /// The node's address.
    pub address: SocketAddr,
}

/// The contacts in the node's routing tables.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DhtNodesReply {
    /// The contacts.
    pub nodes: Vec<DhtNode>,
}

/// The result of a lookup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DhtLookupReply {
    /// The target ID.
    #[schemars(with = "String")]
    pub target: Id,
    /// One report per address family.
    pub reports: Vec<DhtReport>,
}

/// The result of a lookup in one address family.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DhtReport {
    /// `ipv4` or `ipv6`.
    pub family: String,
    /// The closest nodes that responded, closest first.
    pub closest: Vec<DhtNode>,
    /// The queries, in the order sent.
    pub hops: Vec<DhtHop>,
    /// The number of responses.
    pub replies: u64,
    /// The duration of the lookup, in microseconds.
    pub took_us: u64,
    /// The number of nodes on the path to the closest one.
    pub depth: u64,
    /// The sum of the round-trip times on that path, in microseconds.
    pub way_us: u64,
    /// Whether the lookup exhausted its query budget before it finished.
    pub cut_short: bool,
}

/// One query of a lookup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DhtHop {
    /// The ID of the queried node.
    #[schemars(with = "String")]
    pub id: Id,
    /// The address of the queried node.
    pub address: SocketAddr,
    /// The zero-based index of the earlier hop that returned this node. Absent if it came from the local routing table.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub named_by: Option<u64>,
    /// The zero-based index of the lookup path.
    pub path: u64,
    /// The time of the query, in microseconds since the lookup started.
    #[serde(rename = "asked_us")]
    pub queried_us: u64,
    /// The time of the response, in microseconds since the lookup started. Absent if the node did not respond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "answered_us")]
    pub responded_us: Option<u64>,
}

/// An item that was found. Its hash or signature has been verified.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DhtItemReply {
    /// The item ID.
    #[schemars(with = "String")]
    pub target: Id,
    /// The value: bencode, in base64.
    pub value: Value,
    /// The value as text, if it is a UTF-8 string.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The sequence number of a mutable item.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sequence: Option<i64>,
    /// The signature of a mutable item.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signature: Option<Value>,
}

/// An item to store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct DhtPutRequest {
    /// The value: bencode, in base64. Alternative to `text`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
    /// The value as text, stored as a bencode string.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The fields of a mutable item.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mutable: Option<DhtSigned>,
    /// Whether to republish the item every hour while the node runs.
    pub keep: bool,
}

/// The fields of a mutable item. The client signs the item; the secret key is never sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DhtSigned {
    /// The public key, 32 bytes in base64.
    pub key: Value,
    /// The salt, at most 64 bytes, in base64.
    #[serde(default)]
    pub salt: Value,
    /// The sequence number.
    pub sequence: i64,
    /// The signature over salt, sequence number and value (BEP 44), 64 bytes in base64.
    pub signature: Value,
    /// The sequence number that the current item must have (compare-and-swap).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cas: Option<i64>,
}

/// The result of storing an item or announcement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DhtStoredReply {
    /// The item ID or info-hash.
    #[schemars(with = "String")]
    pub target: Id,
    /// The number of nodes that acknowledged the write.
    pub stored: u64,
    /// The nodes that did not store the entry, grouped by error.
    #[serde(rename = "refusals")]
    pub rejections: Vec<DhtRejection>,
}

/// The nodes that did not store an entry for the same reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "DhtRefusal")]
pub struct DhtRejection {
    /// The error code (BEP 5, BEP 44): 301 for a compare-and-swap mismatch, 302 if a newer version exists, 0 for no
    /// response.
    pub code: i64,
    /// The number of nodes.
    pub nodes: u64,
}

/// The peers of a torrent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DhtPeersReply {
    /// The torrent's info-hash.
    #[schemars(with = "String")]
    pub info_hash: Id,
    /// The peers' addresses.
    pub peers: Vec<SocketAddr>,
}

/// A peer to announce.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct DhtAnnounceRequest {
    /// The peer's port. Defaults to the node's DHT port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<NonZeroU16>,
    /// Whether the peer is a seed, which has the complete torrent (BEP 33).
    pub seed: bool,
    /// Whether to repeat the announcement every 15 minutes while the node runs.
    pub keep: bool,
}

/// Samples of the info-hashes known to other nodes (BEP 51).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DhtSamplesReply {
    /// One sample per node.
    pub samples: Vec<DhtSample>,
}

/// The sample from one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DhtSample {
    /// The node that returned the sample.
    pub from: DhtNode,
    /// The sampled info-hashes.
    #[schemars(with = "Vec<String>")]
    pub info_hashes: Vec<Id>,
    /// The total number of info-hashes that the node reports.
    pub total: u64,
    /// The interval at which the node refreshes its sample, in seconds.
    pub interval_s: u64,
}

/// The items and announcements that the node republishes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "DhtKeptReply")]
pub struct DhtRepublishedReply {
    /// The entries.
    #[serde(rename = "kept")]
    pub republished: Vec<DhtRepublished>,
}

/// An item or announcement that the node republishes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "DhtKept")]
pub struct DhtRepublished {
    /// `peer` or `item`.
    pub kind: String,
    /// The torrent's info-hash or the item ID.
    #[schemars(with = "String")]
    pub target: Id,
    /// The announced port of a peer. Absent if it is the node's DHT port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<NonZeroU16>,
    /// The number of nodes that stored the entry when it was last published. Absent before the first time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stored: Option<u64>,
    /// Seconds until the entry is republished.
    pub next_s: u64,
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

fn family(family: Family) -> String {
    match family {
        Family::V4 => "ipv4",
        Family::V6 => "ipv6",
    }
    .to_owned()
}

impl From<NodeContact> for DhtNode {
    fn from(node: NodeContact) -> Self {
        DhtNode {
            id: node.id,
            address: node.address,
        }
    }
}

impl From<DhtNode> for NodeContact {
    fn from(node: DhtNode) -> Self {
        NodeContact {
            id: node.id,
            address: node.address,
        }
    }
}

impl From<&Hop> for DhtHop {
    fn from(hop: &Hop) -> Self {
        DhtHop {
            id: hop.node.id,
            address: hop.node.address,
            named_by: hop.named_by.map(|by| by as u64),
            path: hop.path.into(),
            queried_us: micros(hop.queried_after),
            responded_us: hop.responded_after.map(micros),
        }
    }
}

impl From<&Report> for DhtReport {
    fn from(report: &Report) -> Self {
        DhtReport {
            family: family(report.family),
            closest: report.closest.iter().map(|node| (*node).into()).collect(),
            hops: report.hops.iter().map(Into::into).collect(),
            replies: report.replies.into(),
            took_us: micros(report.took),
            depth: report.depth.into(),
            way_us: micros(report.way),
            cut_short: report.is_cut_short,
        }
    }
}

impl DhtFamily {
    /// Converts the status of the node with this ID.
    pub fn new(id: Id, status: &FamilyStatus) -> Self {
        let table = &status.table;
        DhtFamily {
            family: family(status.family),
            id,
            address: status.address,
            good: table.good as u64,
            questionable: table.questionable as u64,
            bad: table.bad as u64,
            replacements: table.replacements as u64,
            buckets: table.buckets as u64,
            lookups: status.lookups as u64,
            queries: status.queries as u64,
            items: status.items as u64,
            torrents: status.torrents as u64,
        }
    }
}

impl From<&Traffic> for DhtTraffic {
    fn from(traffic: &Traffic) -> Self {
        DhtTraffic {
            received: traffic.received,
            received_bytes: traffic.received_bytes,
            sent: traffic.sent,
            sent_bytes: traffic.sent_bytes,
            unsent: traffic.unsent,
            lookups: traffic.lookups,
            timed_out: traffic.timed_out,
        }
    }
}

impl From<&RepublishStatus> for DhtRepublished {
    fn from(status: &RepublishStatus) -> Self {
        DhtRepublished {
            kind: kind(status.kind).to_owned(),
            target: status.target,
            port: status.port,
            stored: status.stored.map(u64::from),
            next_s: status.next.as_secs(),
        }
    }
}

/// Returns the name of a kind as used in paths and JSON.
pub fn kind(kind: RepublishKind) -> &'static str {
    match kind {
        RepublishKind::Peer => "peer",
        RepublishKind::Item => "item",
    }
}

/// A member of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DhtMember {
    /// The node ID.
    pub node: u64,
    /// The peer address, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
    /// The client address, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
}

impl From<&Roster> for Vec<DhtMember> {
    fn from(roster: &Roster) -> Self {
        let member = |(node, addresses): (&u64, &Addresses)| DhtMember {
            node: *node,
            peer: addresses.peer.clone(),
            client: addresses.client.clone(),
        };
        roster.members().iter().map(member).collect()
    }
}
