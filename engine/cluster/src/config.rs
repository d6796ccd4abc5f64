//! The sections of a node's configuration that do not belong to a service.

mod check;
mod explain;
mod http;
mod peer_tls;
mod tls;

pub use explain::explain;
pub use http::HttpSection;
pub use peer_tls::PeerTlsSection;
pub use tls::TlsSection;

use fnv::FnvHasher;
use holdfast_api::{HttpLimits, launch::NodeSettings, units};
use holdfast_kv::{EtcdSection, KvSection};
use serde::{Deserialize, Deserializer, de};
use std::{
    collections::BTreeMap,
    fmt,
    hash::Hasher,
    net::{Ipv4Addr, SocketAddr},
    path::PathBuf,
    time::Duration,
};

/// The sections that this crate reads. The key-value store is among them, since it is the first Raft group's state machine.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct Config {
    pub node: NodeSection,
    pub cluster: ClusterSection,
    pub raft: RaftSection,
    pub limits: LimitsSection,
    pub http: HttpSection,
    pub tls: TlsSection,
    pub peer_tls: PeerTlsSection,
    pub kv: KvSection,
    pub etcd: EtcdSection,
    pub has_auth: bool,
    pub logs_audit: bool,
}

impl Config {
    /// Returns the members and their peer addresses. Without a list, this node is the only member.
    pub fn members(&self) -> BTreeMap<u64, String> {
        if self.cluster.peers.is_empty() {
            return BTreeMap::from([(self.node.id, self.node.peer_listen.to_string())]);
        }
        self.cluster.peers.clone()
    }

    /// Returns the id of the first Raft group, given its initial members in ascending order.
    pub fn group_of(&self, founders: &[u64]) -> u64 {
        group_of(self.cluster.identity(), founders)
    }

    /// Returns the settings that services depend on.
    pub fn settings(&self) -> NodeSettings {
        NodeSettings {
            data: self.node.data.clone(),
            cluster_id: self.cluster.identity(),
            listen: self.node.listen,
            peer_listen: self.node.peer_listen,
            is_insecure: self.node.insecure,
            has_auth: self.has_auth,
            has_tls: self.tls.is_on(),
            command_bytes: self.limits.command_bytes as usize,
            http: self.http_limits(),
            origins: self.http.origins.clone(),
            requests_per_second: self.limits.requests_per_second,
            burst: self.limits.burst,
        }
    }

    /// Returns the limits of an HTTP listener.
    pub fn http_limits(&self) -> HttpLimits {
        HttpLimits {
            max_connections: self.limits.connections,
            max_head_bytes: self.limits.head_bytes as usize,
            head_timeout: self.limits.head_timeout,
            write_timeout: self.limits.write_timeout,
        }
    }
}

/// `[node]`
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NodeSection {
    /// This node's number in its cluster, from 1.
    pub id: u64,
    /// The folder of everything that must survive.
    pub data: PathBuf,
    /// Where clients connect (HTTP).
    pub listen: SocketAddr,
    /// Where the other nodes of the cluster connect.
    pub peer_listen: SocketAddr,
    /// Listen beyond loopback although nobody is authenticated: neither peers, nor clients unless `auth.mode` says so.
    pub insecure: bool,
    /// Listen for peers beyond loopback although they are not authenticated, but not for clients.
    pub insecure_peers: bool,
    /// How long a node that is told to stop still takes new connections, while `/readyz` says that it leaves: time for
    /// whoever sends clients here to notice.
    #[serde(deserialize_with = "units::duration")]
    pub lame_duck: Duration,
}

impl Default for NodeSection {
    fn default() -> Self {
        NodeSection {
            id: 1,
            data: PathBuf::from("holdfast-data"),
            listen: (Ipv4Addr::LOCALHOST, 7480).into(),
            peer_listen: (Ipv4Addr::LOCALHOST, 7481).into(),
            insecure: false,
            insecure_peers: false,
            lame_duck: Duration::from_millis(500),
        }
    }
}

/// `[cluster]`
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ClusterSection {
    /// The cluster's name; its identity is derived from it unless `id` gives one.
    pub name: String,
    /// The cluster's identity, when the name is not enough to tell it from others.
    pub id: Option<u64>,
    /// Every member's number and where it listens for peers, `host:port`. Empty: a cluster of this node alone.
    #[serde(deserialize_with = "peers_by_number")]
    pub peers: BTreeMap<u64, String>,
}

impl Default for ClusterSection {
    fn default() -> Self {
        ClusterSection {
            name: "holdfast".to_owned(),
            id: None,
            peers: BTreeMap::new(),
        }
    }
}

impl ClusterSection {
    /// The cluster's identity: the one given, else a hash of the name.
    pub fn identity(&self) -> u64 {
        self.id.unwrap_or_else(|| {
            let mut hash = FnvHasher::default();
            hash.write(self.name.as_bytes());
            hash.finish()
        })
    }
}

/// TOML's keys are text; members are numbers.
fn peers_by_number<'de, D: Deserializer<'de>>(de: D) -> Result<BTreeMap<u64, String>, D::Error> {
    BTreeMap::<String, String>::deserialize(de)?
        .into_iter()
        .map(|(id, address)| {
            let number: u64 = id.parse().map_err(|_| {
                de::Error::custom(format!("a peer's key must be its number, not `{id}`"))
            })?;
            // `1` and `01` would be two keys for one node, and one of the addresses would be lost.
            if number.to_string() != id {
                let message = format!("a peer's key must be written `{number}`, not `{id}`");
                return Err(de::Error::custom(message));
            }
            Ok((number, address))
        })
        .collect()
}

/// `[raft]`
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RaftSection {
    /// Shortest time without a leader before a node campaigns; the longest is twice this.
    #[serde(deserialize_with = "units::duration")]
    pub election_timeout: Duration,
    /// Time between a leader's heartbeats; well below `election_timeout`.
    #[serde(deserialize_with = "units::duration")]
    pub heartbeat_interval: Duration,
    /// Ask whether a campaign could be won before disturbing a leader with it.
    pub pre_vote: bool,
    /// A leader that hears from no quorum steps down.
    pub check_quorum: bool,
    /// Serve linearizable reads from the leader's lease. Faster, and rests on the nodes' clocks drifting apart by less
    /// than `max_clock_drift_ppm`.
    pub lease_reads: bool,
    /// By how much two nodes' monotonic clocks may differ in speed, parts per million.
    pub max_clock_drift_ppm: u32,
    /// Log entries after which a snapshot is taken.
    pub snapshot_entries: u64,
    /// Log bytes after which a snapshot is taken; as many as the last one has, if that is more.
    #[serde(deserialize_with = "units::bytes")]
    pub snapshot_bytes: u64,
    /// Entries that stay in the log behind a snapshot, for followers that are a little late.
    pub keep_entries: u64,
    /// Size of a log segment.
    #[serde(deserialize_with = "units::bytes")]
    pub segment_bytes: u64,
}

impl Default for RaftSection {
    fn default() -> Self {
        RaftSection {
            election_timeout: Duration::from_secs(1),
            heartbeat_interval: Duration::from_millis(100),
            pre_vote: true,
            check_quorum: true,
            lease_reads: false,
            max_clock_drift_ppm: 500,
            snapshot_entries: 100_000,
            snapshot_bytes: 64 << 20,
            keep_entries: 10_000,
            segment_bytes: 64 << 20,
        }
    }
}

/// `[limits]`
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LimitsSection {
    /// Largest key.
    #[serde(deserialize_with = "units::bytes")]
    pub key_bytes: u64,
    /// Largest value.
    #[serde(deserialize_with = "units::bytes")]
    pub value_bytes: u64,
    /// Largest command as it stands in the log (a transaction has many keys and values).
    #[serde(deserialize_with = "units::bytes")]
    pub command_bytes: u64,
    /// Largest request body that is no value.
    #[serde(deserialize_with = "units::bytes")]
    pub body_bytes: u64,
    /// Largest request head: path, query and headers.
    #[serde(deserialize_with = "units::bytes")]
    pub head_bytes: u64,
    /// Most key-value pairs in one answer to a range read.
    pub range_keys: usize,
    /// Most bytes of keys and values in one answer to a range read.
    #[serde(deserialize_with = "units::bytes")]
    pub range_bytes: u64,
    /// Most client connections at a time.
    pub connections: usize,
    /// Most watches at a time.
    pub watches: usize,
    /// Most requests that wait for their outcome.
    pub pending_requests: usize,
    /// How many requests a second a client may make in the long run, by its key, or by its address where clients are
    /// not authenticated; probes apart. 0: as many as it likes. Behind a proxy all clients have one address.
    pub requests_per_second: u64,
    /// How many it may make at once when it has made none for a while; as many as in a second when nothing is said.
    pub burst: Option<u64>,
    /// How long a request may wait for its outcome.
    #[serde(deserialize_with = "units::duration")]
    pub request_timeout: Duration,
    /// How long a connection may take to send a request's head, and stay idle.
    #[serde(deserialize_with = "units::duration")]
    pub head_timeout: Duration,
    /// How long a request's body may take.
    #[serde(deserialize_with = "units::duration")]
    pub body_timeout: Duration,
    /// How long a client may take none of the bytes sent to it.
    #[serde(deserialize_with = "units::duration")]
    pub write_timeout: Duration,
    /// Time between a quiet watch's signs of life.
    #[serde(deserialize_with = "units::duration")]
    pub watch_progress: Duration,
}

impl Default for LimitsSection {
    fn default() -> Self {
        LimitsSection {
            key_bytes: 4 << 10,
            value_bytes: 1 << 20,
            command_bytes: 2 << 20,
            body_bytes: 4 << 20,
            head_bytes: 16 << 10,
            range_keys: 10_000,
            range_bytes: 8 << 20,
            connections: 4096,
            watches: 1024,
            pending_requests: 4096,
            requests_per_second: 0,
            burst: None,
            request_timeout: Duration::from_secs(5),
            head_timeout: Duration::from_secs(30),
            body_timeout: Duration::from_secs(30),
            write_timeout: Duration::from_secs(30),
            watch_progress: Duration::from_secs(5),
        }
    }
}

/// A configuration error and its location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError {
    /// The file, when it came from one.
    pub file: Option<PathBuf>,
    /// The line in it, from 1.
    pub line: Option<usize>,
    /// The error message, which names the key.
    pub message: String,
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(file) = &self.file {
            write!(f, "{}:", file.display())?;
            if let Some(line) = self.line {
                write!(f, "{line}:")?;
            }
            f.write_str(" ")?;
        }
        f.write_str(&self.message)
    }
}

impl std::error::Error for ConfigError {}

/// See [`Config::group_of`].
pub(crate) fn group_of(cluster: u64, founders: &[u64]) -> u64 {
    let mut hash = FnvHasher::default();
    hash.write(&cluster.to_le_bytes());
    for founder in founders {
        hash.write(&founder.to_le_bytes());
    }
    hash.finish()
}
