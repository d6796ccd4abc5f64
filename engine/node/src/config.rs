//! The configuration of a node. Command-line flags override variables of the environment, and these the TOML file.

mod auth;
mod discovery;
mod explain;
mod http;
mod peer_tls;
mod reload;
mod set;
#[cfg(test)]
mod tests;

pub use crate::http::units::{format_duration, parse_bytes, parse_duration};
pub use crate::{columns::ColumnsSection, search::SearchSection};
pub use auth::{AuditSection, AuthKey, AuthMode, AuthSection, TlsSection, parse_grant};
pub use discovery::DiscoverySection;
pub use holdfast_blobs::BlobsSection;
pub use holdfast_crawl::CrawlSection;
pub use holdfast_experiments::ExperimentsSection;
pub use holdfast_gnutella_service::GnutellaSection;
pub use holdfast_invoices::InvoicesSection;
pub use holdfast_kv::{EtcdSection, KvSection};
pub use holdfast_ledger_service::LedgerSection;
pub use holdfast_links::{LinksSection, SiteSection};
pub use holdfast_models::ModelsSection;
pub use holdfast_payouts::PayoutsSection;
pub use holdfast_peers::DhtSection;
pub use http::HttpSection;
pub use peer_tls::PeerTlsSection;
pub use set::Setting;

use crate::http::units;

use fnv::FnvHasher;
use serde::{Deserialize, Deserializer, de};
use std::{
    collections::BTreeMap,
    fmt,
    hash::Hasher,
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    time::Duration,
};

/// Everything a node is told. [`NodeConfig::default`] is a cluster of one that listens on loopback.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NodeConfig {
    /// `[node]`: who this node is and where it listens.
    pub node: NodeSection,
    /// `[cluster]`: whom it belongs to; equal on all nodes.
    pub cluster: ClusterSection,
    /// `[raft]`: timing and sizes of replication; equal on all nodes.
    pub raft: RaftSection,
    /// `[limits]`: what clients may ask of this node.
    pub limits: LimitsSection,
    /// `[http]`: how web pages may call this node.
    pub http: HttpSection,
    /// `[auth]`: who clients must be.
    pub auth: AuthSection,
    /// `[audit]`: what is told of changes.
    pub audit: AuditSection,
    /// `[kv]`: how much the key-value store keeps.
    pub kv: KvSection,
    /// `[etcd]`: etcd's interface to it.
    pub etcd: EtcdSection,
    /// `[links]`: how links are checked.
    pub links: LinksSection,
    /// `[dht]`: this node as one of the BitTorrent DHT.
    pub dht: DhtSection,
    /// `[blobs]`: content-addressed blobs.
    pub blobs: BlobsSection,
    /// `[discovery]`: how members are found through the DHT.
    pub discovery: DiscoverySection,
    /// `[gnutella]`: this node in a Gnutella network.
    pub gnutella: GnutellaSection,
    /// `[ledger]`: the double-entry ledger.
    pub ledger: LedgerSection,
    /// `[invoices]`: the mail server and the payment provider.
    pub invoices: InvoicesSection,
    /// `[payouts]`: the places where files are exchanged with banks.
    pub payouts: PayoutsSection,
    /// `[experiments]`: the guardrails' worker, and the size of uploads.
    pub experiments: ExperimentsSection,
    /// `[models]`: model serving.
    pub models: ModelsSection,
    /// `[search]`: full-text search.
    pub search: SearchSection,
    /// `[columns]`: the column store.
    pub columns: ColumnsSection,
    /// `[crawl]`: the crawler and its frontier.
    pub crawl: CrawlSection,
    /// `[tls]`: how clients' connections are kept secret.
    pub tls: TlsSection,
    /// `[peer_tls]`: how members authenticate each other.
    pub peer_tls: PeerTlsSection,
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

/// What is wrong with a configuration, and where.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError {
    /// The file, when it came from one.
    pub file: Option<PathBuf>,
    /// The line in it, from 1.
    pub line: Option<usize>,
    /// What is wrong, naming the key.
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

/// See [`NodeConfig::group_of`].
pub(crate) fn group_of(cluster: u64, founders: &[u64]) -> u64 {
    let mut hash = FnvHasher::default();
    hash.write(&cluster.to_le_bytes());
    for founder in founders {
        hash.write(&founder.to_le_bytes());
    }
    hash.finish()
}

impl NodeConfig {
    /// Reads the text of a configuration file; `file` names it in errors.
    pub fn parse(text: &str, file: &Path) -> Result<NodeConfig, ConfigError> {
        toml::from_str(text).map_err(|error| explain::explain(text, file, &error))
    }

    /// The members and where they listen for peers; a cluster without a list is this node alone.
    pub fn members(&self) -> BTreeMap<u64, String> {
        if self.cluster.peers.is_empty() {
            return BTreeMap::from([(self.node.id, self.node.peer_listen.to_string())]);
        }
        self.cluster.peers.clone()
    }

    /// The identity of the group that replicates the data, if the configured members founded it.
    pub fn group(&self) -> u64 {
        let members: Vec<u64> = self.members().into_keys().collect();
        self.group_of(&members)
    }

    /// The identity of the group that replicates the data: of the cluster and of its founders, in ascending order. It stays
    /// when members come and go. Nodes that were told other founders count other quorums from the first entry on, so to
    /// each other they are strangers.
    pub fn group_of(&self, founders: &[u64]) -> u64 {
        group_of(self.cluster.identity(), founders)
    }

    /// Whether changes are logged.
    pub fn logs_audit(&self) -> bool {
        self.audit.log.unwrap_or(self.auth.is_on())
    }

    /// Refuses what cannot work, naming the key.
    pub fn validate(&self) -> Result<(), ConfigError> {
        match self.first_fault() {
            None => Ok(()),
            Some(message) => Err(ConfigError {
                file: None,
                line: None,
                message,
            }),
        }
    }

    fn first_fault(&self) -> Option<String> {
        let has_no_folder = self.node.data.as_os_str().is_empty();
        (has_no_folder
            .then(|| "node.data is empty: name a folder, or leave the key out".to_owned()))
        .or_else(|| self.fault_of_members())
        .or_else(|| self.fault_of_exposure())
        .or_else(|| self.http.fault(self.auth.is_on()))
        .or_else(|| self.auth.fault())
        .or_else(|| self.etcd.fault())
        .or_else(|| self.links.fault())
        .or_else(|| self.crawl.fault())
        .or_else(|| self.models.fault())
        .or_else(|| self.invoices.fault())
        .or_else(|| self.payouts.fault())
        .or_else(|| {
            (self.payouts.has_drop() && !self.ledger.enabled).then(|| {
                "payouts have an outbox or an inbox, and need ledger.enabled = true".to_owned()
            })
        })
        .or_else(|| self.dht.fault())
        .or_else(|| crate::gnutella::fault(self))
        .or_else(|| self.blobs.fault(self.tls.is_on()))
        .or_else(|| self.discovery.fault(&self.dht, &self.node))
        .or_else(|| self.ledger.fault(self.node.insecure))
        .or_else(|| self.columns.fault(self.node.insecure || self.auth.is_on()))
        .or_else(|| self.tls.fault())
        .or_else(|| self.peer_tls.fault())
        .or_else(|| self.fault_of_times())
        .or_else(|| self.fault_of_sizes())
    }

    fn fault_of_members(&self) -> Option<String> {
        let members = self.members();
        if members.contains_key(&0) {
            return Some("node.id and the keys of cluster.peers start at 1; 0 names nobody".into());
        }
        if !members.contains_key(&self.node.id) {
            let listed: Vec<String> = members.keys().map(u64::to_string).collect();
            return Some(format!(
                "node.id is {0}, but cluster.peers lists only {1}: this node belongs there, too (--peer {0}=HOST:PORT)",
                self.node.id,
                listed.join(", ")
            ));
        }
        if self.cluster.name.is_empty() {
            return Some("cluster.name must not be empty".into());
        }
        let mut owners = BTreeMap::new();
        for (id, address) in &members {
            if let Some(other) = owners.insert(address, id) {
                return Some(format!(
                    "cluster.peers.{other} and cluster.peers.{id} are both `{address}`: every member has an address of its own"
                ));
            }
        }
        members.iter().find_map(|(id, address)| {
            let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
            let is_good = !host.is_empty() && port.parse::<u16>().is_ok();
            (!is_good).then(|| format!("cluster.peers.{id} must be `host:port`, not `{address}`"))
        })
    }

    fn fault_of_exposure(&self) -> Option<String> {
        let is_open = |address: SocketAddr| !address.ip().is_loopback();
        let node = &self.node;
        let further = self
            .etcd
            .listen
            .iter()
            .map(|address| ("etcd.listen", *address));
        let mut listened = [("node.listen", node.listen)].into_iter().chain(further);
        if let Some((key, address)) = listened.find(|(_, address)| is_open(*address))
            && !node.insecure
            && !self.auth.is_on()
        {
            return Some(format!(
                "{key} is {address}, which other machines can reach, and clients are not authenticated: whoever \
                 reaches it can read and change everything. Listen on 127.0.0.1, ask for API keys (auth.mode = \
                 \"keys\"; `engine keys new` makes one), or say --insecure (node.insecure = true) when the network \
                 itself keeps strangers out"
            ));
        }
        let is_guarded = self.peer_tls.is_on() && self.peer_tls.required;
        if is_open(node.peer_listen) && !node.insecure && !node.insecure_peers && !is_guarded {
            return Some(format!(
                "node.peer_listen is {}, which other machines can reach, and peers are not authenticated: whoever \
                 reaches it can take part in the cluster. Listen on 127.0.0.1, require a cluster key (--cluster-key FILE; \
                 `engine cluster key FILE` makes one), or say --insecure-peers \
                 (node.insecure_peers = true) when the network itself keeps strangers out of that port",
                node.peer_listen
            ));
        }
        None
    }

    fn fault_of_times(&self) -> Option<String> {
        let (raft, limits) = (&self.raft, &self.limits);
        if raft.heartbeat_interval.is_zero() || raft.election_timeout < raft.heartbeat_interval * 2
        {
            return Some(format!(
                "raft.heartbeat_interval ({}) must be above zero and at most half of raft.election_timeout ({})",
                format_duration(raft.heartbeat_interval),
                format_duration(raft.election_timeout)
            ));
        }
        if raft.lease_reads && !raft.check_quorum {
            return Some("raft.lease_reads needs raft.check_quorum".into());
        }
        let times = [
            ("limits.request_timeout", limits.request_timeout),
            ("limits.head_timeout", limits.head_timeout),
            ("limits.body_timeout", limits.body_timeout),
            ("limits.write_timeout", limits.write_timeout),
            ("limits.watch_progress", limits.watch_progress),
        ];
        times.into_iter().find_map(|(key, time)| {
            (time.is_zero() || time > Duration::from_secs(86_400))
                .then(|| format!("{key} must be above zero and at most a day"))
        })
    }

    fn fault_of_sizes(&self) -> Option<String> {
        let (raft, limits) = (&self.raft, &self.limits);
        let ranges: [(&str, u64, u64, u64); 15] = [
            ("limits.key_bytes", limits.key_bytes, 1, 64 << 10),
            ("limits.value_bytes", limits.value_bytes, 1, 4 << 20),
            (
                "limits.command_bytes",
                limits.command_bytes,
                1 << 10,
                8 << 20,
            ),
            ("limits.body_bytes", limits.body_bytes, 1 << 10, 64 << 20),
            ("limits.head_bytes", limits.head_bytes, 4 << 10, 1 << 20),
            ("limits.range_keys", limits.range_keys as u64, 1, 1 << 20),
            ("limits.range_bytes", limits.range_bytes, 1 << 10, 256 << 20),
            ("limits.connections", limits.connections as u64, 1, 1 << 20),
            ("limits.watches", limits.watches as u64, 1, 1 << 20),
            (
                "limits.pending_requests",
                limits.pending_requests as u64,
                1,
                1 << 20,
            ),
            (
                "limits.requests_per_second",
                limits.requests_per_second,
                0,
                1_000_000,
            ),
            ("limits.burst", limits.burst.unwrap_or(1), 1, 1_000_000),
            ("raft.snapshot_entries", raft.snapshot_entries, 1, u64::MAX),
            (
                "raft.snapshot_bytes",
                raft.snapshot_bytes,
                1 << 10,
                u64::MAX,
            ),
            ("raft.segment_bytes", raft.segment_bytes, 64 << 10, 4 << 30),
        ];
        ranges
            .into_iter()
            .find_map(|(key, value, least, most)| {
                (!(least..=most).contains(&value))
                    .then(|| format!("{key} is {value}; it must be from {least} to {most}"))
            })
            .or_else(|| {
                let needed = limits.key_bytes + limits.value_bytes + 1024;
                (limits.command_bytes < needed).then(|| {
                    format!(
                        "limits.command_bytes is {}; one key and value within their limits need {needed}",
                        limits.command_bytes
                    )
                })
            })
    }
}
