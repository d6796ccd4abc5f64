//! The summary of its health and load that each member reports to the others.

use crate::wire::overview::{GroupOverview, MemberHealth};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The part of a member's report from which overviews are made.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Summary {
    pub health: MemberHealth,
    pub groups: Vec<GroupOverview>,
    pub requests: BTreeMap<String, Requests>,
}

/// The requests to one service since a node started.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Requests {
    /// The cumulative counts of the latency histogram.
    pub buckets: Vec<u64>,
    pub errors: u64,
}
