//! The sections of a node's configuration that do not belong to a service.

mod backup;
mod check;
mod explain;
mod http;
mod peer_tls;
mod quotas;
mod scrub;
mod telemetry;
mod tls;

pub use backup::BackupSection;
pub use explain::explain;
use holdfast_objects::S3Section;
pub use http::HttpConfig;
pub use peer_tls::PeerTlsSection;
pub use quotas::QuotasSection;
pub use scrub::ScrubSection;
pub use telemetry::TelemetrySection;
pub use tls::TlsConfig;

use fnv::FnvHasher;
use holdfast_api::{AllowedHosts, HttpLimits, launch::NodeSettings};
use holdfast_kv::{EtcdSection, KvSection};
use serde::{Deserialize, Deserializer, de};
use std::{
    collections::BTreeMap,
    hash::Hasher,
    net::{Ipv4Addr, SocketAddr},
    path::PathBuf,
    time::Duration,
};

/// The sections that this crate reads. They include the key-value store's, because it is the first Raft group's state
/// machine.
#[derive(Clone, Debug, Default)]
pub struct Config {
    /// `[node]`
    pub node: NodeSection,
    /// `[cluster]`
    pub cluster: ClusterSection,
    /// `[raft]`
    pub raft: RaftSection,
    /// `[limits]`
    pub limits: LimitsConfig,
    /// `[quotas]`
    pub quotas: QuotasSection,
    /// `[http]`
    pub http: HttpConfig,
    /// `[tls]`
    pub tls: TlsConfig,
    /// `[peer_tls]`
    pub peer_tls: PeerTlsSection,
    /// `[scrub]`
    pub scrub: ScrubSection,
    /// `[backup]`
    pub backup: BackupSection,
    /// `[s3]`
    pub s3: S3Section,
    /// `[telemetry]`
    pub telemetry: TelemetrySection,
    /// `[kv]`
    pub kv: KvSection,
    /// `[etcd]`
    pub etcd: EtcdSection,
    /// Whether clients need API keys.
    pub has_auth: bool,
    /// Whether changes are written to the audit log.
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
    pub fn group_of(&self, initial_members: &[u64]) -> u64 {
        group_of(self.cluster.identity(), initial_members)
    }

    /// Returns the settings that services depend on.
    pub fn settings(&self) -> NodeSettings {
        NodeSettings {
            data: self.node.data.clone(),
            cluster_id: self.cluster.identity(),
            listen: self.node.listen,
            peer_listen: self.node.peer_listen,
            is_insecure: self.node.insecure,
            has_auth: self.authenticates_clients(),
            has_tls: self.tls.is_on(),
            command_bytes: self.limits.command_bytes as usize,
            http: self.http_limits(),
            origins: self.http.origins.clone(),
            hosts: self.allowed_hosts(),
            requests_per_second: self.limits.requests_per_second,
            burst: self.limits.burst,
        }
    }

    fn authenticates_clients(&self) -> bool {
        self.has_auth || self.tls.client_ca.is_some()
    }

    /// Returns the names that clients may use. By default they are restricted only where loopback is the sole protection.
    fn allowed_hosts(&self) -> Option<AllowedHosts> {
        let is_private = self.node.listen.ip().is_loopback()
            && self
                .etcd
                .listen
                .iter()
                .all(|address| address.ip().is_loopback());
        let origins = self.http.origins.iter().filter(|origin| *origin != "*");
        let listed = self.http.hosts.iter().chain(origins);
        let hosts = AllowedHosts::new(listed.chain(&self.etcd.client_urls));
        if !self.http.hosts.is_empty() {
            return Some(hosts);
        }
        (is_private && !self.has_auth && !self.tls.is_on()).then(|| hosts.with_single_labels())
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
    /// This node's ID in its cluster, starting at 1.
    pub id: u64,
    /// The data directory, which holds all persistent state.
    pub data: PathBuf,
    /// The listen address for clients (HTTP).
    pub listen: SocketAddr,
    /// The listen address for the other nodes of the cluster.
    pub peer_listen: SocketAddr,
    /// Allow listening on non-loopback addresses without authentication, for both peers and clients. Clients are still
    /// authenticated if `auth.mode` requires it.
    pub insecure: bool,
    /// Allow listening on a non-loopback address without authentication, for peers only. Without `[peer_tls]`, keep
    /// that port private.
    pub insecure_peers: bool,
    /// Time for which a stopping node still accepts new connections while `/readyz` reports not ready, so that load
    /// balancers can react.
    #[serde(deserialize_with = "holdfast_units::duration")]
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

/// `[cluster]`. Must be the same on all members.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ClusterSection {
    /// The cluster's name. The cluster ID is derived from it unless `id` is set.
    pub name: String,
    /// An explicit cluster ID, for when the name does not distinguish this cluster from others.
    pub id: Option<u64>,
    /// Every member's ID and peer address, as `host:port`. If empty, this node is the only member.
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
    /// Returns the cluster ID: the configured one, or else a hash of the name.
    pub fn identity(&self) -> u64 {
        self.id.unwrap_or_else(|| {
            let mut hash = FnvHasher::default();
            hash.write(self.name.as_bytes());
            hash.finish()
        })
    }
}

/// Deserializes the peer map, parsing TOML's string keys as node IDs.
fn peers_by_number<'de, D: Deserializer<'de>>(de: D) -> Result<BTreeMap<u64, String>, D::Error> {
    BTreeMap::<String, String>::deserialize(de)?
        .into_iter()
        .map(|(id, address)| {
            let number: u64 = id.parse().map_err(|_| {
                de::Error::custom(format!(
                    "a peer's key must be its node ID, which is a number, not `{id}`"
                ))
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

/// `[raft]`. Must be the same on all members.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RaftSection {
    /// Minimum time without a leader before a node starts an election; the maximum is twice this.
    #[serde(deserialize_with = "holdfast_units::duration")]
    pub election_timeout: Duration,
    /// Interval between a leader's heartbeats; at most half of `election_timeout`.
    #[serde(deserialize_with = "holdfast_units::duration")]
    pub heartbeat_interval: Duration,
    /// Check that an election could be won before starting one that would disrupt the leader.
    pub pre_vote: bool,
    /// Make a leader step down when it loses contact with a quorum.
    pub check_quorum: bool,
    /// Serve linearizable reads from the leader's lease. Faster, but requires clock drift between nodes to stay below
    /// `max_clock_drift_ppm`.
    pub lease_reads: bool,
    /// Maximum rate difference between two nodes' monotonic clocks, in parts per million.
    pub max_clock_drift_ppm: u32,
    /// Number of log entries that triggers a snapshot.
    pub snapshot_entries: u64,
    /// Log size that triggers a snapshot. The size of the last snapshot applies instead if it is larger.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub snapshot_bytes: u64,
    /// Number of entries kept in the log after a snapshot, for followers that lag slightly. Their total size is limited
    /// to 16 MiB or the snapshot's size, whichever is larger, and never exceeds `snapshot_bytes`.
    pub keep_entries: u64,
    /// Size of a log segment.
    #[serde(deserialize_with = "holdfast_units::bytes")]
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
#[non_exhaustive]
pub struct LimitsConfig {
    /// The memory that the node may use. Defaults to the limit of its cgroup, or else the machine's memory. Default sizes
    /// of caches, buffers and uploads are lowered to fit it, and one request may use up to half.
    #[serde(deserialize_with = "optional_bytes")]
    pub memory_bytes: Option<u64>,
    /// The memory that concurrent requests share. Defaults to a quarter of `memory_bytes`, and at most 256 MiB per core.
    #[serde(deserialize_with = "optional_bytes")]
    pub request_memory_bytes: Option<u64>,
    /// The free disk space below which only reads and deletes are accepted; 0 disables this. Defaults to 1 GiB, or a third
    /// of the disk if that is less.
    #[serde(deserialize_with = "optional_bytes")]
    pub disk_reserve_bytes: Option<u64>,
    /// Maximum key size.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub key_bytes: u64,
    /// Maximum value size, at most 4 MiB. `command_bytes` must be large enough to hold it.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub value_bytes: u64,
    /// Maximum size of a command as encoded in the log (a transaction can hold many keys and values).
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub command_bytes: u64,
    /// Maximum size of a request body other than a value.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub body_bytes: u64,
    /// Maximum size of a request head: path, query and headers.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub head_bytes: u64,
    /// Maximum number of key-value pairs in one range response.
    pub range_keys: usize,
    /// Maximum total size of the keys and values in one range response.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub range_bytes: u64,
    /// Maximum number of concurrent client connections. The node accepts fewer if its open file limit is low. Probes and
    /// status requests are served beyond it.
    pub connections: usize,
    /// Maximum number of concurrent watches and downloads.
    pub watches: usize,
    /// Maximum number of requests awaiting their outcome.
    pub pending_requests: usize,
    /// Sustained request rate allowed per client; 0 means unlimited. Probes are exempt. Clients are identified by API
    /// key, or by address without authentication. Behind a proxy, all clients share one address.
    pub requests_per_second: u64,
    /// Maximum burst of requests from a client that has been idle. Defaults to `requests_per_second`.
    pub burst: Option<u64>,
    /// Timeout for a request's outcome.
    #[serde(deserialize_with = "holdfast_units::duration")]
    pub request_timeout: Duration,
    /// Timeout for receiving a request's head; also the idle timeout of a connection.
    #[serde(deserialize_with = "holdfast_units::duration")]
    pub head_timeout: Duration,
    /// Timeout for receiving a request's body.
    #[serde(deserialize_with = "holdfast_units::duration")]
    pub body_timeout: Duration,
    /// Timeout for a client that reads none of the data sent to it.
    #[serde(deserialize_with = "holdfast_units::duration")]
    pub write_timeout: Duration,
    /// Interval between progress notifications on an idle watch.
    #[serde(deserialize_with = "holdfast_units::duration")]
    pub watch_progress: Duration,
}

fn optional_bytes<'de, D: Deserializer<'de>>(de: D) -> Result<Option<u64>, D::Error> {
    holdfast_units::bytes(de).map(Some)
}

impl Default for LimitsConfig {
    fn default() -> Self {
        LimitsConfig {
            memory_bytes: None,
            request_memory_bytes: None,
            disk_reserve_bytes: None,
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

/// See [`Config::group_of`].
pub(crate) fn group_of(cluster: u64, initial_members: &[u64]) -> u64 {
    let mut hash = FnvHasher::default();
    hash.write(&cluster.to_le_bytes());
    for member in initial_members {
        hash.write(&member.to_le_bytes());
    }
    hash.finish()
}
