use holdfast_api::launch::LaunchError;
use holdfast_cluster::{
    bootstrap::JoinError, config::ConfigError, credentials::CredentialError, folder::FolderError,
};
use holdfast_replica::{StartError, StoreError, left_behind};
use std::{error::Error, io, net::SocketAddr, path::PathBuf};

/// Why a node does not start. The folder is as it was, and nothing listens.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// It was told something that cannot work.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// Its data folder cannot be used.
    #[error(transparent)]
    Folder(#[from] FolderError),
    /// The clients' address cannot be listened on.
    #[error("cannot listen for clients on {address}: {error}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// Why.
        error: io::Error,
    },
    /// The address of the ledger cannot be listened on.
    #[error("ledger.listen: cannot listen on {address}: {error}")]
    Ledger {
        /// The address.
        address: SocketAddr,
        /// Why.
        error: io::Error,
    },
    /// An address for the clients of another system cannot be listened on.
    #[error("{key}: cannot listen on {address}: {error}")]
    Door {
        /// The key of the configuration that has it.
        key: &'static str,
        /// The address.
        address: SocketAddr,
        /// Why.
        error: io::Error,
    },
    /// The certificate or its key cannot be used.
    #[error("{}: {detail}", file.display())]
    Tls {
        /// The file.
        file: PathBuf,
        /// Why.
        detail: String,
    },
    /// Other members were recovered without this node's data.
    #[error("{}", left_behind(others))]
    LeftBehind {
        /// The numbers of those members.
        others: Vec<u64>,
    },
    /// Other members work with the data of another cluster that has the same name and the same founders.
    #[error(
        "this data folder belongs to another cluster than nodes {others:?}, which has the same name and founders. To join those \
         nodes, start with an empty data folder. To tell such clusters apart, give each its own --cluster-name (cluster.name)"
    )]
    OtherData {
        /// The numbers of those members.
        others: Vec<u64>,
    },
    /// This folder began a cluster of one node, and the peers that the node was told work in another cluster.
    #[error(
        "this data folder began a cluster of its own, and nodes {others:?} work in another one: was a lost disk replaced, and the \
         node then started without --peer? To join those nodes, move this folder away and start with an empty one. To keep both \
         clusters, name no other node with --peer"
    )]
    BeganAnew {
        /// The numbers of those nodes.
        others: Vec<u64>,
    },
    /// This node has no data and was told no peers, and a member of a cluster calls it by its number.
    #[error(
        "node {by} belongs to a cluster that has this node as a member, and this data folder is empty: was the disk lost? Start with \
         the present members (--peer NUMBER=HOST:PORT for each, this node included)"
    )]
    Called {
        /// The number of the member that called.
        by: u64,
    },
    /// This node was recovered, but the other members still have a leader.
    #[error(
        "the cluster still works on nodes {others:?}, and this node went on without them after `engine cluster recover`. To join \
         them, move this data folder away and start with an empty one. Where the recovery was right, stop them and say \
         `engine cluster recover` again"
    )]
    StillThere {
        /// The numbers of those members.
        others: Vec<u64>,
    },
    /// This node was recovered, and other members were, too.
    #[error(
        "nodes {others:?} were recovered, too, and only one node can go on. To join them, move this data folder away, start with \
         an empty one, and say `engine cluster add` there. Where this node has the newer data, stop them and say `engine \
         cluster recover` here again"
    )]
    RecoveredToo {
        /// The numbers of those members.
        others: Vec<u64>,
    },
    /// This node was just recovered, and other members have newer data.
    #[error(
        "nodes {others:?} have newer data than this node, which was recovered. To keep them, stop those nodes, say `engine cluster \
         recover` at the one with the highest entry, and give this one an empty data folder. To give them up, stop those nodes \
         and say `engine cluster recover` here again"
    )]
    NewerData {
        /// The numbers of those members.
        others: Vec<u64>,
    },
    /// At the first start after the recovery of this node, other members still worked or had been recovered.
    #[error(
        "this node was recovered by mistake, as its first start after that showed. To join the other members, move this data \
         folder away and start with an empty one. Where they are lost by now, say `engine cluster recover` again"
    )]
    RecoveryRefused,
    /// The replica did not start.
    #[error(transparent)]
    Replica(#[from] StartError),
    /// The link checker, or a service without a variant of its own, cannot start.
    #[error("{0}")]
    Links(String),
    /// ONNX Runtime cannot be used.
    #[error("models.onnxruntime: {0}")]
    Models(String),
    /// The node of the DHT did not start.
    #[cfg(feature = "dht")]
    #[error(transparent)]
    Dht(#[from] holdfast_peers::StartError),
    /// The members were not found, or cannot be told.
    #[cfg(feature = "dht")]
    #[error(transparent)]
    Discovery(#[from] Box<holdfast_discovery::DiscoveryError>),
    /// The blobs cannot be used.
    #[cfg(feature = "blobs")]
    #[error(transparent)]
    Blobs(#[from] holdfast_blobs::StoreError),
    /// The Gnutella service did not start.
    #[cfg(feature = "gnutella")]
    #[error(transparent)]
    Gnutella(#[from] holdfast_gnutella_service::StartError),
    /// The tables of the services cannot be used.
    #[error("{path}: {error}")]
    Tables {
        /// Where they are.
        path: String,
        /// What is wrong.
        error: holdfast_tables::DatabaseError,
    },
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
    /// Returns advice for an operator, unless the message already has it.
    pub fn advice(&self) -> Option<String> {
        let listen = |key: &str, error: &io::Error| {
            let why = match error.kind() {
                io::ErrorKind::AddrInUse => {
                    "Another program or node listens there: stop it, or choose another address"
                }
                io::ErrorKind::AddrNotAvailable => {
                    "This machine does not have that address: choose one of its own, or 0.0.0.0"
                }
                io::ErrorKind::PermissionDenied => {
                    "Ports below 1024 need privileges: choose a higher one"
                }
                _ => "Choose another address",
            };
            format!("{why} ({key})")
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
            NodeError::Folder(FolderError::OtherCluster { found, found_id, expected, .. }) if found == expected => {
                let id = u64::from_str_radix(found_id, 16).ok()?;
                Some(format!("Start with cluster.id = {id}, or with another data folder"))
            }
            NodeError::Tls { detail, .. } if detail.contains("Permission denied") => {
                Some("Give the file to the user who runs the node (chown)".to_owned())
            }
            NodeError::Folder(FolderError::OtherCluster { found, .. }) => Some(format!(
                "Start with --cluster-name {found} (cluster.name), or with another data folder"
            )),
            NodeError::Folder(FolderError::OtherNode { found, .. }) => Some(format!(
                "Start with --id {found} (node.id), or with another data folder"
            )),
            NodeError::OtherData { .. } | NodeError::BeganAnew { .. } => Some(
                "But if this folder was restored from a backup, keep it: stop those nodes, and give them empty folders".to_owned(),
            ),
            NodeError::Folder(FolderError::OtherFormat { .. }) => {
                Some("Start the version of the engine that wrote it".to_owned())
            }
            NodeError::Replica(StartError::Store {
                error: StoreError::Refused(_),
                ..
            })
            | NodeError::Folder(FolderError::Replica {
                error: StoreError::Refused(_),
                ..
            }) => None,
            NodeError::Tables { error: holdfast_tables::DatabaseError::Disk(error), .. } if error.kind() == io::ErrorKind::Unsupported => None,
            NodeError::Folder(FolderError::PartLost { .. }) => Some(LOST.to_owned()),
            NodeError::Folder(FolderError::Disk { .. }) => advice_on_storage(&self.to_string()),
            NodeError::Folder(FolderError::Damaged { .. } | FolderError::Replica { .. })
            | NodeError::Replica(StartError::Store { .. })
            | NodeError::Tables { .. } => {
                let told = self.to_string();
                advice_on_storage(&told)
                    .or_else(|| (!told.contains("empty one")).then(|| DAMAGED.to_owned()))
            }
            _ => None,
        }
    }
}

const DAMAGED: &str = "If its files are damaged, keep this folder and start the node with an empty one and the --peer list: the other \
                       members fill it. A cluster of one needs `engine restore` with its last backup";

const LOST: &str = "Put it back if it was moved. Otherwise move this folder away: a member starts with an empty one and the --peer list, \
                    and a cluster of one needs `engine restore` with its last backup";

/// Returns advice for a failure of the disk. Failures of a running node are known only by their text.
pub fn advice_on_storage(failure: &str) -> Option<String> {
    const FULL: &str = "The disk is full. Make room on it, but delete no file of the data folder, and start the node again: nothing \
                        that it acknowledged is lost";
    const DENIED: &str = "The user who runs the node must own the data folder and all in it (chown -R), or choose another one (--data)";
    let known = [
        ("No space left", FULL),
        ("disk is full", FULL),
        ("quota exceeded", FULL),
        ("Permission denied", DENIED),
        (
            "Read-only file system",
            "Choose a data folder on a disk that can be written (--data)",
        ),
        (
            "ot a directory",
            "The data folder's path names a file: choose another one (--data)",
        ),
        (
            "Too many open files",
            "Raise the limit (ulimit -n, LimitNOFILE of systemd)",
        ),
    ];
    let found = known.iter().find(|(words, _)| failure.contains(words));
    found.map(|(_, advice)| (*advice).to_owned())
}
