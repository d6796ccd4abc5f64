//! Startup configuration and errors of a replica.

use crate::{DiskMachine, Observer, RecoveryId, SameClusterCheck, Settings, StoreError};
use holdfast_raft::{ConfigError, NodeId};
use std::{collections::BTreeMap, io, net::SocketAddr, path::PathBuf, sync::Arc};

/// The configuration of a replica.
#[derive(Clone, Debug)]
pub struct ReplicaConfig {
    /// The cluster's identity. Nodes of other clusters are rejected, and their files fail validation.
    pub cluster: u64,
    /// The address on which to accept peer connections.
    pub listen: SocketAddr,
    /// The members of the group, including this replica, and their peer addresses as `host:port`.
    pub peers: BTreeMap<NodeId, String>,
    /// The directory for the log, hard state and snapshots. It is created if missing.
    pub directory: PathBuf,
    /// The size in bytes at which the log starts a new segment.
    pub segment_bytes: u64,
    /// The chunk size in bytes for snapshot transfers, normally [`SNAPSHOT_CHUNK_BYTES`](crate::SNAPSHOT_CHUNK_BYTES).
    pub snapshot_chunk_bytes: usize,
    /// Timeouts and limits.
    pub settings: Settings,
}

/// An error from starting a replica.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The configuration is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The data on disk is unusable.
    #[error("{directory}: {error}")]
    Store {
        /// The replica's directory.
        directory: String,
        /// The underlying error.
        error: StoreError,
    },
    /// Listening on the peer address failed.
    #[error("cannot listen for peers on {address}: {error}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The underlying error.
        error: io::Error,
    },
}

/// Optional components and settings for starting a replica.
pub struct Extras<S> {
    /// A second state machine, stored on disk and fed by the same log. Either all replicas of a group have one, or none
    /// does.
    pub disk_machine: Option<Box<dyn DiskMachine>>,
    /// A hook that observes the replica.
    pub observer: Option<Arc<dyn Observer<S>>>,
    /// The id of the data's last recovery. Peers with a different id are rejected, because their logs have diverged.
    pub recovery: RecoveryId,
    /// The [data id](crate::Members::data_id) saved by a previous run, or zero if none was saved. The log also
    /// contains it, but it may not be applied until after the replica has connected to its peers.
    pub data_id: u64,
    /// The random id of the node's data directory, or zero if it has none. Once the cluster has recorded it, any other
    /// directory with the same node id is rejected.
    pub directory_id: u64,
    /// Whether members with the same data that have been running for a while were contacted before this start. If so,
    /// the replica continues even if a peer has a newer recovery id.
    pub is_settled: bool,
    /// Whether other nodes were found that already belong to this group. If so, a replica without data does not
    /// bootstrap it again.
    pub has_begun: bool,
    /// Checks whether a group belongs to this node's cluster. If set, a replica without data that finds such a group
    /// [restarts](crate::ReplicaHandle::starts_again) so that the node can join it.
    pub same_cluster_check: Option<SameClusterCheck>,
}

impl<S> Default for Extras<S> {
    fn default() -> Self {
        Extras {
            disk_machine: None,
            observer: None,
            recovery: RecoveryId::default(),
            data_id: 0,
            directory_id: 0,
            is_settled: false,
            has_begun: false,
            same_cluster_check: None,
        }
    }
}
