//! The members and groups that the first group publishes to the rest of its node.

use crate::GroupRecord;
use holdfast_raft::{Index, NodeId};
use std::collections::BTreeMap;

/// The members and groups of a cluster, as recorded in the first group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cluster {
    /// The index of the last entry in the first group's log that changed these values.
    pub since: Index,
    /// The voters that are not leaving, with their peer addresses.
    pub members: BTreeMap<NodeId, String>,
    /// The additional groups, by name.
    pub groups: BTreeMap<String, GroupRecord>,
}
