//! The reasons why a starting node may not join its cluster.

use crate::data_dir::DataDirError;
use holdfast_replica::StartError;

/// The reason a node may not join its cluster. The node's own error type has the same variants, with advice for the
/// operator.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    #[error(transparent)]
    Folder(#[from] DataDirError),
    #[error(transparent)]
    Replica(#[from] StartError),
    #[error("{}", holdfast_replica::left_behind(others))]
    LeftBehind { others: Vec<u64> },
    #[error("nodes {others:?} have the data of another cluster")]
    OtherData { others: Vec<u64> },
    #[error("this node bootstrapped its own cluster, separate from nodes {others:?}")]
    BeganAnew { others: Vec<u64> },
    #[error("this node has no data, but node {by} lists it as a member")]
    Called { by: u64 },
    #[error("this node was recovered, but nodes {others:?} still have a leader")]
    StillThere { others: Vec<u64> },
    #[error("nodes {others:?} were also recovered")]
    RecoveredToo { others: Vec<u64> },
    #[error("this node was recovered, but nodes {others:?} have newer data")]
    NewerData { others: Vec<u64> },
    #[error("this node's recovery was rejected at an earlier start")]
    RecoveryRefused,
}
