use holdfast_api::launch::LaunchError;
use holdfast_cluster::{
    bootstrap::JoinError, config::ConfigError, credentials::CredentialError, data_dir::DataDirError,
};
use holdfast_replica::{StartError, StoreError, advises_empty_directory, left_behind};
use holdfast_runtime::LaunchFailure;
use std::{error::Error, io, net::SocketAddr, path::PathBuf};

/// The reason a node failed to start. The data directory is unchanged, and no listener is open.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// The configuration is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The data directory cannot be used.
    #[error(transparent)]
    Folder(#[from] DataDirError),
    /// The client address cannot be bound.
    #[error("cannot listen for clients on {address}: {error}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The I/O error.
        error: io::Error,
    },
    /// The ledger's address cannot be bound.
    #[error("ledger.listen: cannot listen on {address}: {error}")]
    Ledger {
        /// The address.
        address: SocketAddr,
        /// The I/O error.
        error: io::Error,
    },
    /// The address of a listener for another system's clients cannot be bound.
    #[error("{key}: cannot listen on {address}: {error}")]
    Door {
        /// The configuration key that sets the address.
        key: &'static str,
        /// The address.
        address: SocketAddr,
        /// The I/O error.
        error: io::Error,
    },
    /// The certificate or its key cannot be used.
    #[error("{}: {detail}", file.display())]
    Tls {
        /// The file.
        file: PathBuf,
        /// A description of the error.
        detail: String,
    },
    /// Other members were recovered without this node's data.
    #[error("{}", left_behind(others))]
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
    RecoveryRefused,
    /// The replica failed to start.
    #[error(transparent)]
    Replica(#[from] StartError),
    /// The link checker, or a service without its own variant, failed to start.
    #[error("{0}")]
    Links(String),
    /// ONNX Runtime cannot be used.
    #[error("models.onnxruntime: {0}")]
    Models(String),
    /// The DHT node failed to start.
    #[cfg(feature = "dht")]
    #[error(transparent)]
    Dht(#[from] holdfast_peers::StartError),
    /// The members could not be discovered or published.
    #[cfg(feature = "dht")]
    #[error(transparent)]
    Discovery(#[from] Box<holdfast_discovery::DiscoveryError>),
    /// The blob store cannot be used.
    #[cfg(feature = "blobs")]
    #[error(transparent)]
    Blobs(#[from] holdfast_blobs::StoreError),
    /// The Gnutella service failed to start.
    #[cfg(feature = "gnutella")]
    #[error(transparent)]
    Gnutella(#[from] holdfast_gnutella_service::StartError),
    /// The services' tables cannot be used.
    #[error("{path}: {error}")]
    Tables {
        /// The path of the tables.
        path: String,
        /// The database error.
        error: holdfast_tables::DatabaseError,
    },
}

impl From<LaunchFailure> for NodeError {
    fn from(failure: LaunchFailure) -> Self {
        match failure {
            LaunchFailure::Config(error) => error.into(),
            LaunchFailure::Credential(error) => error.into(),
            LaunchFailure::Listen { address, error } => NodeError::Listen { address, error },
            LaunchFailure::Join(error) => error.into(),
            LaunchFailure::Tables { path, error } => NodeError::Tables { path, error },
            LaunchFailure::Service(error) => error.into(),
        }
    }
}

impl From<CredentialError> for NodeError {
    fn from(CredentialError { file, detail }: CredentialError) -> Self {
        NodeError::Tls { file, detail }
    }
}

impl From<LaunchError> for NodeError {
    fn from(error: LaunchError) -> Self {
        match error {
            LaunchError::Listen {
                key: "ledger.listen",
                address,
                error,
            } => NodeError::Ledger { address, error },
            LaunchError::Listen {
                key,
                address,
                error,
            } => NodeError::Door {
                key,
                address,
                error,
            },
            LaunchError::Service(error) => {
                let known = convert(error, |error: NodeError| error);
                let known = known.or_else(|error| convert(error, NodeError::Folder));
                #[cfg(feature = "dht")]
                let known = known
                    .or_else(|error| convert(error, NodeError::Dht))
                    .or_else(|error| error.downcast().map(NodeError::Discovery));
                #[cfg(feature = "blobs")]
                let known = known.or_else(|error| convert(error, NodeError::Blobs));
                #[cfg(feature = "gnutella")]
                let known = known.or_else(|error| convert(error, NodeError::Gnutella));
                known.unwrap_or_else(|error| NodeError::Links(error.to_string()))
            }
        }
    }
}

type AnyError = Box<dyn Error + Send + Sync>;

/// Wraps `error` in `variant` if it has that variant's type.
fn convert<E: Error + 'static>(
    error: AnyError,
    variant: fn(E) -> NodeError,
) -> Result<NodeError, AnyError> {
    error.downcast().map(|error| variant(*error))
}

impl From<JoinError> for NodeError {
    fn from(error: JoinError) -> Self {
        match error {
            JoinError::Folder(error) => NodeError::Folder(error),
            JoinError::Replica(error) => NodeError::Replica(error),
            JoinError::LeftBehind { others } => NodeError::LeftBehind { others },
            JoinError::OtherData { others } => NodeError::OtherData { others },
            JoinError::BeganAnew { others } => NodeError::BeganAnew { others },
            JoinError::StillThere { others } => NodeError::StillThere { others },
            JoinError::RecoveredToo { others } => NodeError::RecoveredToo { others },
            JoinError::NewerData { others } => NodeError::NewerData { others },
            JoinError::Called { by } => NodeError::Called { by },
            JoinError::RecoveryRefused => NodeError::RecoveryRefused,
        }
    }
}

impl NodeError {
    /// Returns advice for the operator, unless the message already includes it.
    pub fn advice(&self) -> Option<String> {
        let listen = |key: &str, error: &io::Error| {
            let reason = match error.kind() {
                io::ErrorKind::AddrInUse => {
                    "Another program or node is using that address: stop it, or choose another address"
                }
                io::ErrorKind::AddrNotAvailable => {
                    "This machine does not have that address: choose a local address, or 0.0.0.0"
                }
                io::ErrorKind::PermissionDenied => {
                    "Ports below 1024 require privileges: choose a higher port"
                }
                _ => "Choose another address",
            };
            format!("{reason} ({key})")
        };
        match self {
            NodeError::Listen { error, .. } => Some(listen("--listen, node.listen", error)),
            NodeError::Ledger { error, .. } => Some(listen("ledger.listen", error)),
            NodeError::Door { key, error, .. } => Some(listen(key, error)),
            #[cfg(feature = "gnutella")]
            NodeError::Gnutella(holdfast_gnutella_service::StartError::Listen {
                error, ..
            }) => Some(listen("gnutella.listen", error)),
            NodeError::Replica(StartError::Listen { error, .. }) => {
                Some(listen("--peer-listen, node.peer_listen", error))
            }
            NodeError::Folder(DataDirError::OtherCluster { found, found_id, expected, .. }) if found == expected => {
                let id = u64::from_str_radix(found_id, 16).ok()?;
                Some(format!("Start with cluster.id = {id}, or with another data directory"))
            }
            NodeError::Tls { detail, .. } if detail.contains(PERMISSION_DENIED) => {
                Some("Change the file's owner to the user who runs the node (chown)".to_owned())
            }
            NodeError::Folder(DataDirError::OtherCluster { found, .. }) => Some(format!(
                "Start with --cluster-name {found} (cluster.name), or with another data directory"
            )),
            NodeError::Folder(DataDirError::OtherNode { found, .. }) => Some(format!(
                "Start with --id {found} (node.id), or with another data directory"
            )),
            NodeError::OtherData { .. } | NodeError::BeganAnew { .. } => Some(
                "However, if this directory was restored from a backup, keep it: stop those nodes, and give them empty directories".to_owned(),
            ),
            NodeError::Folder(DataDirError::OtherFormat { .. }) => {
                Some("Use the version of the engine that wrote it".to_owned())
            }
            NodeError::Replica(StartError::Store {
                error: StoreError::Refused(_),
                ..
            })
            | NodeError::Folder(DataDirError::Replica {
                error: StoreError::Refused(_),
                ..
            }) => None,
            NodeError::Tables { error: holdfast_tables::DatabaseError::Disk(error), .. } if error.kind() == io::ErrorKind::Unsupported => None,
            NodeError::Folder(DataDirError::PartLost { .. }) => Some(MISSING_PART_ADVICE.to_owned()),
            NodeError::Folder(DataDirError::Disk { .. }) => advice_on_storage(&self.to_string()),
            NodeError::Folder(DataDirError::Damaged { .. } | DataDirError::Replica { .. })
            | NodeError::Replica(StartError::Store { .. })
            | NodeError::Tables { .. } => {
                let message = self.to_string();
                advice_on_storage(&message)
                    .or_else(|| (!advises_empty_directory(&message)).then(|| CORRUPTION_ADVICE.to_owned()))
            }
            _ => None,
        }
    }
}

/// The operating system's text for `EACCES`. [`NodeError`] is exhaustive, and its `Tls` variant has only the text.
const PERMISSION_DENIED: &str = "Permission denied";

const CORRUPTION_ADVICE: &str = "If its files are corrupt, keep this directory and start the node with an empty one and the --peer list: the other \
 members will replicate the data to it. For a single-member cluster, run `engine restore` with the latest backup";

const MISSING_PART_ADVICE: &str = "Put it back if it was moved. Otherwise move this directory away and start the node with an empty one and the --peer \
 list. For a single-member cluster, run `engine restore` with the latest backup";

/// Returns advice for a disk failure. It matches on text, because a running node reports failures only as text.
pub fn advice_on_storage(failure: &str) -> Option<String> {
    const FULL: &str = "The disk is full. Free up space without deleting any file in the data directory, then restart the node: no \
     acknowledged write is lost";
    const DENIED: &str = "The user who runs the node must own the data directory and its contents (chown -R); alternatively, choose another \
     directory (--data)";
    let advice_by_fragment = [
        (" is corrupt", CORRUPTION_ADVICE),
        ("No space left", FULL),
        ("disk is full", FULL),
        ("quota exceeded", FULL),
        (PERMISSION_DENIED, DENIED),
        (
            "Read-only file system",
            "Choose a data directory on a writable disk (--data)",
        ),
        (
            "ot a directory",
            "The data directory's path refers to a file: choose another path (--data)",
        ),
        (
            "Too many open files",
            "Raise the limit (ulimit -n, or LimitNOFILE in systemd)",
        ),
    ];
    let found = advice_by_fragment
        .iter()
        .find(|(fragment, _)| failure.contains(fragment));
    found.map(|(_, advice)| (*advice).to_owned())
}
