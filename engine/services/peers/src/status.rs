use crate::Family;
use holdfast_kademlia::{Health, Id};
use std::net::SocketAddr;

/// Traffic counters since startup, across all local nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Datagrams received.
    pub received: u64,
    /// Bytes received, excluding headers.
    pub received_bytes: u64,
    /// Datagrams sent.
    pub sent: u64,
    /// Bytes sent, excluding headers.
    pub sent_bytes: u64,
    /// Datagrams that the host failed to send, for lack of buffer space or a route.
    pub unsent: u64,
    /// Failed socket reads.
    pub receive_errors: u64,
    /// Datagrams delivered directly between local nodes. Not included in the other counters.
    pub direct: u64,
    /// Lookups started for callers or for republishing.
    pub lookups: u64,
    /// Lookups that timed out.
    pub timed_out: u64,
    /// Successful saves of the routing tables.
    pub saves: u64,
    /// Failed saves of the routing tables.
    pub failed_saves: u64,
}

/// The status of the DHT service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// The local nodes.
    pub nodes: Vec<NodeStatus>,
    /// Traffic counters.
    pub traffic: Traffic,
    /// The number of pending lookups.
    pub lookups: usize,
    /// The number of republished entries.
    pub republished: usize,
}

/// The status of a local node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeStatus {
    /// The node ID.
    pub id: Id,
    /// The status in each of the node's address families.
    pub families: Vec<FamilyStatus>,
}

/// The status of a local node in one address family.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FamilyStatus {
    /// The address family.
    pub family: Family,
    /// The listen address.
    pub address: SocketAddr,
    /// Routing table statistics.
    pub table: Health,
    /// Lookups in flight, including routing table maintenance.
    pub lookups: usize,
    /// Queries in flight.
    pub queries: usize,
    /// Items stored for other nodes.
    pub items: usize,
    /// Torrents with stored peers.
    pub torrents: usize,
    /// The core's memory use in bytes, including data stored for other nodes.
    pub bytes: usize,
}
