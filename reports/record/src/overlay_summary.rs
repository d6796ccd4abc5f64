//! A summary of a whole overlay, drawn for runs with too many nodes for a timeline diagram.

use serde::{Deserialize, Serialize};

/// The state of an overlay at the end of a run, and its history. Positions are the first 32 bits of ids, on a ring of
/// size 2^32.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Portrait {
    /// A short description of the trial that it underwent.
    pub befell: String,
    /// The live nodes.
    pub nodes: Vec<PortraitNode>,
    /// The positions of the contacts of the node that made the last lookup, each with the number of prefix bits that it
    /// shares with that node's id.
    pub contacts: Vec<(u32, u32)>,
    /// The last completed lookup.
    pub walk: Option<Walk>,
    /// A histogram of the lookups that reached the closest node, indexed by hop count from 0.
    pub hops: Vec<u64>,
    /// The expected mean hop count without faults.
    pub usual_hops: f64,
    /// Periodic samples.
    pub moments: Vec<Moment>,
}

/// One node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortraitNode {
    /// The position on the ring.
    pub position: u32,
    /// Whether the node is Byzantine: it sends false data, or probes what other nodes accept.
    pub lies: bool,
    /// The number of contacts that responded recently.
    pub good: u32,
    /// The number of contacts that have not responded recently.
    pub questionable: u32,
    /// The number of unresponsive contacts.
    pub bad: u32,
}

/// One lookup, query by query.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Walk {
    /// The position of the node that started the lookup.
    pub from: u32,
    /// The position of the target.
    pub target: u32,
    /// The queries, in order.
    pub steps: Vec<WalkStep>,
}

/// One query.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct WalkStep {
    /// The position of the queried node.
    pub position: u32,
    /// The step whose response named this node, or `None` if it was already known.
    pub named_by: Option<u32>,
    /// The time of the query, in milliseconds since the lookup began.
    #[serde(rename = "asked_ms")]
    pub queried_ms: f64,
    /// The time of the response, or `None` if there was none.
    #[serde(rename = "answered_ms")]
    pub responded_ms: Option<f64>,
    /// Whether this step is on the path to the closest node.
    pub is_on_the_way: bool,
}

/// A sample of the lookups since the previous sample, and of routing table health.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Moment {
    /// The time, in simulated nanoseconds since the run began.
    pub at: u64,
    /// The number of live nodes.
    pub live: u64,
    /// The number of completed lookups.
    pub ended: u64,
    /// The number of those that reached the closest node.
    pub right: u64,
    /// The mean number of good contacts per node.
    pub good: f64,
    /// The mean number of questionable contacts per node.
    pub questionable: f64,
    /// The mean number of bad contacts per node.
    pub bad: f64,
}
