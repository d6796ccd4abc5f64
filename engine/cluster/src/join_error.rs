//! The reasons why a starting node may not join its cluster.

use crate::data_dir::DataDirError;
use holdfast_replica::StartError;

/// The reason a node may not join its cluster, with advice for the operator.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// The data directory cannot be used.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// A replica cannot start.
    #[error(transparent)]
    Replica(#[from] StartError),
    /// The cluster was recovered without this node.
    #[error("{}", holdfast_replica::left_behind(others))]
    LeftBehind {
        /// The IDs of those members.
        others: Vec<u64>,
    },
    /// Other members are running with the data of a different cluster that has the same name and initial members.
    #[error(
        "this data directory belongs to a different cluster than nodes {others:?}, with the same name and initial \
         members. To join those nodes, start with an empty data directory. To distinguish such clusters, give each its \
         own --cluster-name (cluster.name)"
    )]
    OtherData {
        /// The IDs of those members.
        others: Vec<u64>,
    },
    /// This directory bootstrapped a single-member cluster, but the configured peers are running in another cluster.
    #[error(
        "this data directory bootstrapped its own cluster, but nodes {others:?} are running in another one. This can \
         happen when a node is started without --peer after a lost disk was replaced. To join those nodes, move this \
         directory away and start with an empty one. To keep both clusters, do not list other nodes with --peer"
    )]
    BeganAnew {
        /// The IDs of those nodes.
        others: Vec<u64>,
    },
    /// This node has no data and no configured peers, but a member of an existing cluster contacted it by its ID.
    #[error(
        "node {by} belongs to a cluster that has this node as a member, but this data directory is empty. If the disk \
         was lost, start with the current members (--peer NUMBER=HOST:PORT for each, including this node)"
    )]
    Called {
        /// The ID of the member that contacted this node.
        by: u64,
    },
    /// This node was recovered, but the other members still have a leader.
    #[error(
        "the cluster is still running on nodes {others:?}, but `engine cluster recover` separated this node from them. \
         To join them, move this data directory away and start with an empty one. If the recovery was intended, stop \
         them and run `engine cluster recover` again"
    )]
    StillThere {
        /// The IDs of those members.
        others: Vec<u64>,
    },
    /// Both this node and other members were recovered.
    #[error(
        "nodes {others:?} were also recovered, but only one recovered node can continue. To join them, move this data \
         directory away, start with an empty one, and run `engine cluster add` against them. If this node has the \
         newer data, stop them and run `engine cluster recover` here again"
    )]
    RecoveredToo {
        /// The IDs of those members.
        others: Vec<u64>,
    },
    /// This node was just recovered, but other members have newer data.
    #[error(
        "nodes {others:?} have newer data than this node, which was recovered. To keep their data, stop those nodes, \
         run `engine cluster recover` on the one with the highest entry, and give this node an empty data directory. \
         To discard their data, stop those nodes and run `engine cluster recover` here again"
    )]
    NewerData {
        /// The IDs of those members.
        others: Vec<u64>,
    },
    /// At this node's first start after its recovery, other members were still active or had also been recovered.
    #[error(
        "this node was recovered by mistake, as detected at its first start after the recovery. To join the other \
         members, move this data directory away and start with an empty one. If they have been lost since then, run \
         `engine cluster recover` again"
    )]
    RecoveryRejected,
}
