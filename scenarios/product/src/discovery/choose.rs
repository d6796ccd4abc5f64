//! Derives a run's parameters from its seed: faults and their durations, members and their configuration, and blobs.

use holdfast_blobs::{BlobId, FetchSettings, StoreLimits};
use holdfast_node::config::EngineConfig;
use holdfast_peers::{
    LocalNode, Settings,
    cluster::{ClusterSecret, ItemName},
};
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
    plan::{FaultKind, Menu, Plan, Recipe},
};
use std::{
    net::{SocketAddr, SocketAddrV4},
    path::PathBuf,
    time::Duration,
};

const SECOND: u64 = 1_000_000_000;
const MINUTE: u64 = 60 * SECOND;

/// The client port of nodes and dishonest providers.
pub(super) const CLIENT_PORT: u16 = 7480;
/// The peer port of a member with a fixed address. A member that moves cycles through consecutive ports.
pub(super) const PEER_PORT: u16 = 7481;
/// The number of ports that a moving member cycles through.
const PORTS: u32 = 4;
/// The DHT port of all machines.
pub(super) const DHT_PORT: u16 = 6881;
/// A member's data directory.
const DATA: &str = "/data";
/// The file that holds the cluster's secret key.
pub(super) const KEY_FILE: &str = "/secret/cluster.key";
/// The file that holds the key for peer encryption, and that key.
pub(super) const PEER_KEY_FILE: &str = "/secret/peer.key";
pub(super) const PEER_KEY: &str = "the-key-that-all-members-of-the-cluster-share";
/// The directory for a neighbour's routing table.
const TABLES: &str = "/dht";
/// The directory for a neighbour's downloads.
pub(super) const DOWNLOADS: &str = "/downloads";
/// The number of blobs.
pub(super) const BLOBS: usize = 12;
/// The maximum disk slowdown factor.
const SLOWEST_DISK: u32 = 40;
/// The time that routing tables need to recover after the last fault; see the `kademlia` scenario.
const TABLES_SETTLED: Duration = Duration::from_secs(36 * 60);
/// The additional time until DHT records are restored. Longer than the announce interval.
const ANNOUNCED: Duration = Duration::from_secs(17 * 60);
/// The time a discovery round may take beyond its interval, including one retry after a conflicting update.
const ROUND: Duration = Duration::from_secs(4 * 60);
/// The additional time that the checker needs.
const CHECK_TIME: Duration = Duration::from_secs(15 * 60);
/// The time after which items that were not republished have expired everywhere, assuming accurate clocks.
pub(super) const ITEMS_EXPIRED: Duration = Duration::from_secs(126 * 60);

/// Entities of [`Domain::Scenario`].
const SHAPE: u64 = 1;
const MEMBERS: u64 = 2;
const CONTENT: u64 = 1 << 32;

/// A member's configuration and behaviour.
#[derive(Clone, Copy, Debug)]
pub(super) struct Kind {
    /// Whether it is configured with the member addresses instead of discovering them.
    pub has_static_peers: bool,
    /// Whether it has the cluster's secret key.
    pub writes: bool,
    /// Whether its peer address changes on each start.
    pub moves: bool,
}

/// All seed-derived parameters other than the fault plan.
#[derive(Clone, Debug)]
pub(super) struct Chosen {
    /// The members, which run on the first machines. The other machines are DHT neighbours that fetch blobs.
    pub members: Vec<Kind>,
    /// The interval between lookups of the cluster's item.
    pub interval: Duration,
    /// The start delay of the members that are configured with the member addresses.
    pub late: Duration,
    /// The timeout for a node to discover the members.
    pub discovery_timeout: Duration,
    election_timeout: Duration,
    save_interval: Duration,
    /// The limits of a member's blob store.
    pub limits: StoreLimits,
    /// The lengths of all blobs, before duplicates are extended. The second exceeds the size limit.
    pub lengths: Vec<u64>,
    chunk_bytes: u64,
    /// The mean interval between a client's requests.
    pub pause: Duration,
    /// Dishonest providers that claim to have blobs.
    pub dishonest_providers: u32,
    /// Whether one of them replays old member lists.
    pub replays: bool,
    /// Whether a node close to the item serves member lists not signed by the cluster's key.
    pub forges: bool,
    /// The probability that a blob is corrupted while its node is down.
    pub corruption_rate: f64,
    /// Whether additional power cuts are injected during blob uploads.
    pub cuts_puts: bool,
    /// Whether all members stay down long enough for their DHT records to expire.
    pub is_forgotten: bool,
    /// The wrong list that is published during the faults, if any. Such a run ends with them.
    pub wrong_list: Option<WrongList>,
}

/// The error in a correctly signed list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WrongList {
    /// It names a non-member.
    NonMember,
    /// It has another host's address for some members. These runs use peer encryption.
    Address,
}

/// Returns the fault plan for a seed.
pub(super) fn plan(seed: u64) -> Plan {
    let mut plan = Plan::draw(seed, &menu());
    let mut shape = SeededRng::new(seed, Domain::Scenario, SHAPE);
    // The recipes assume sub-second elections; here elections take many seconds.
    let slowness = shape.magnitude(2, 12);
    plan.horizon_ns *= slowness;
    for fault in &mut plan.faults {
        fault.at_ns *= slowness;
        fault.until_ns = fault.until_ns.map(|until| until * slowness);
        if let FaultKind::SlowDisk { factor, .. } = &mut fault.kind {
            *factor = (*factor).min(SLOWEST_DISK);
        }
    }
    let chosen = choose(&plan);
    let mut liveness = chosen.settling() + CHECK_TIME;
    if chosen.is_forgotten {
        liveness += ITEMS_EXPIRED + chosen.settling() + CHECK_TIME;
    }
    plan.liveness_ns = liveness.as_nanos() as u64;
    plan
}

fn menu() -> Menu {
    let mut menu = Menu::new(super::NAME);
    menu.node_counts = vec![9, 9, 10, 11, 12];
    menu.recipes.push(Recipe::SyncError);
    menu.horizon_ns = MINUTE;
    menu
}

/// Generates the remaining parameters.
pub(super) fn choose(plan: &Plan) -> Chosen {
    let mut rng = SeededRng::new(plan.seed, Domain::Scenario, MEMBERS);
    let count = if plan.nodes > 10 && rng.chance(0.5) {
        5
    } else {
        3
    };
    let mover = if rng.chance(0.7) { 0.6 } else { 0.0 };
    let members = (0..count)
        .map(|member| {
            let has_static_peers = member <= count / 2;
            let writes = rng.chance(0.7);
            let moves = rng.chance(mover);
            let writes = member == 0 || moves || writes;
            Kind {
                has_static_peers,
                writes,
                moves,
            }
        })
        .collect();
    let blob_bytes = (16 << 10) * rng.magnitude(1, 90) + rng.range(0, 2);
    let lengths = (0..BLOBS)
        .map(|blob| match blob {
            0 => blob_bytes,
            1 => blob_bytes + 1,
            2 => rng.range(0, 3),
            // The node's chunk size, plus or minus at most one byte.
            3 => ((256 << 10) + rng.range(0, 3) - 1).min(blob_bytes),
            _ => rng.magnitude(1, blob_bytes),
        })
        .collect();
    let horizon = Duration::from_nanos(plan.horizon_ns);
    let has_outsiders = rng.chance(0.6);
    Chosen {
        members,
        interval: Duration::from_nanos(rng.magnitude(20 * SECOND, 8 * MINUTE)),
        late: if rng.chance(0.4) {
            Duration::from_nanos(rng.magnitude(SECOND, plan.horizon_ns / 3))
        } else {
            Duration::ZERO
        },
        discovery_timeout: Duration::from_nanos(rng.magnitude(20 * SECOND, 10 * MINUTE)),
        election_timeout: Duration::from_nanos(rng.magnitude(4 * SECOND, 20 * SECOND)),
        save_interval: Duration::from_nanos(rng.magnitude(2 * SECOND, 300 * SECOND)),
        limits: StoreLimits {
            blob_bytes,
            store_bytes: blob_bytes * rng.range(2, 7) + rng.range(0, 1_000),
            blobs: rng.range(4, 14) as usize,
        },
        lengths,
        chunk_bytes: rng.magnitude(4 << 10, 256 << 10),
        pause: (horizon / 60).max(Duration::from_secs(1)),
        dishonest_providers: if has_outsiders {
            rng.range(1, 3) as u32
        } else {
            0
        },
        replays: rng.chance(0.5),
        forges: rng.chance(0.4),
        corruption_rate: if rng.chance(0.5) { 0.4 } else { 0.0 },
        cuts_puts: rng.chance(0.5),
        is_forgotten: rng.chance(0.2),
        wrong_list: (rng.chance(0.2))
            .then(|| *rng.pick(&[WrongList::NonMember, WrongList::Address])),
    }
}

/// The seed of the cluster's secret key.
pub(super) const CLUSTER_SEED: [u8; 32] = [0x7a; 32];

/// Returns the name of the cluster's item.
pub(super) fn item_name() -> ItemName {
    let key = ClusterSecret::from_seed(&CLUSTER_SEED).public();
    ItemName::new(key, EngineConfig::default().cluster.identity())
}

/// Returns a member's blob directory.
pub(super) fn blobs_directory() -> PathBuf {
    PathBuf::from(DATA).join("blobs")
}

impl Chosen {
    /// Returns the time allowed for recovery after the last fault.
    pub(super) fn settling(&self) -> Duration {
        TABLES_SETTLED + ANNOUNCED.max(2 * self.interval + ROUND)
    }

    /// Returns the number of members.
    pub(super) fn count(&self) -> u32 {
        self.members.len() as u32
    }

    /// Generates the content of a blob.
    pub(super) fn content(&self, seed: u64, blob: usize) -> Vec<u8> {
        let mut rng = SeededRng::new(seed, Domain::Scenario, CONTENT + blob as u64);
        let length = self.lengths[blob] as usize;
        let mut bytes = Vec::with_capacity(length + 8);
        while bytes.len() < length {
            bytes.extend_from_slice(&rng.bits().to_be_bytes());
        }
        bytes.truncate(length);
        bytes
    }

    /// Whether every member must reject the blob as too large.
    pub(super) fn is_too_large(&self, blob: usize) -> bool {
        self.lengths[blob] > self.limits.blob_bytes
    }

    /// Returns a member's peer address for the given start, counted from 1.
    pub(super) fn peer_address(&self, member: u32, start: u32) -> SocketAddr {
        let slot = if self.members[member as usize].moves {
            (start.max(1) - 1) % PORTS
        } else {
            0
        };
        SocketAddr::new(World::ip(member), PEER_PORT + slot as u16)
    }

    /// Returns a member's client address.
    pub(super) fn client_address(member: u32) -> SocketAddr {
        SocketAddr::new(World::ip(member), CLIENT_PORT)
    }

    /// Returns a member's peer address as given in the static configuration.
    pub(super) fn static_address(member: u32) -> String {
        format!("{}:{PEER_PORT}", super::name(member))
    }

    /// Returns the DHT bootstrap nodes: a few neighbours.
    fn bootstrap(&self) -> Vec<String> {
        let known = self.count()..self.count() + 3;
        known
            .map(|node| format!("{}:{DHT_PORT}", super::name(node)))
            .collect()
    }

    /// Returns a member's configuration for the given start.
    pub(super) fn config(&self, member: u32, start: u32) -> EngineConfig {
        let kind = self.members[member as usize];
        let mut config = holdfast_node_harness::engine_config();
        config.node.id = u64::from(member) + 1;
        config.node.data = DATA.into();
        config.node.listen = Chosen::client_address(member);
        config.node.peer_listen = self.peer_address(member, start);
        config.node.insecure = true;
        if kind.has_static_peers {
            config.cluster.peers = (0..self.count())
                .map(|peer| (u64::from(peer) + 1, Chosen::static_address(peer)))
                .collect();
        }
        config.raft.election_timeout = self.election_timeout;
        config.raft.heartbeat_interval = self.election_timeout / 5;
        if self.wrong_list == Some(WrongList::Address) {
            config.peer_tls.cluster_key = Some(PEER_KEY_FILE.into());
        }
        config.links.enabled = false;
        config.dht.enabled = true;
        config.dht.listen = dht_address(member);
        config.dht.bootstrap = self.bootstrap();
        config.dht.save_interval = self.save_interval;
        config.discovery.key = Some(item_name().key);
        if kind.writes {
            config.discovery.key_file = Some(KEY_FILE.into());
        }
        config.discovery.interval = self.interval;
        config.discovery.timeout = self.discovery_timeout;
        config.blobs.enabled = true;
        config.blobs.blob_bytes = self.limits.blob_bytes;
        config.blobs.store_bytes = self.limits.store_bytes;
        config.blobs.blobs = self.limits.blobs;
        config
    }

    /// Returns the DHT settings of a non-member. `is_persistent` selects whether its routing table is persisted.
    pub(super) fn dht(&self, machine: u32, is_persistent: bool) -> Settings {
        Settings {
            nodes: vec![LocalNode {
                v4: Some(dht_address(machine)),
                ..LocalNode::default()
            }],
            bootstrap: self.bootstrap(),
            directory: is_persistent.then(|| TABLES.into()),
            save_interval: self.save_interval,
            ..Settings::default()
        }
    }

    /// Returns the settings for fetching blobs.
    pub(super) fn fetching(&self, timeout: Duration) -> FetchSettings {
        FetchSettings {
            blob_bytes: self.limits.blob_bytes,
            chunk_bytes: self.chunk_bytes,
            timeout,
            ..FetchSettings::default()
        }
    }
}

/// Returns a machine's DHT address.
pub(super) fn dht_address(machine: u32) -> SocketAddrV4 {
    match World::ip(machine) {
        std::net::IpAddr::V4(ip) => SocketAddrV4::new(ip, DHT_PORT),
        std::net::IpAddr::V6(_) => unreachable!("machines have IPv4 addresses"),
    }
}

/// A blob and its id.
#[derive(Clone, Debug)]
pub(super) struct Blob {
    /// The blob's id.
    pub id: BlobId,
    /// The blob's content.
    pub content: bytes::Bytes,
}

impl Blob {
    /// Returns the length. A blob that would duplicate another is longer than [chosen](Chosen::lengths).
    pub(super) fn bytes(&self) -> u64 {
        self.content.len() as u64
    }

    /// Generates all blobs of a seed.
    pub(super) fn all(plan: &Plan, chosen: &Chosen) -> Vec<Blob> {
        let mut blobs: Vec<Blob> = Vec::new();
        for blob in 0..BLOBS {
            let mut content = chosen.content(plan.seed, blob);
            // Short blobs may be identical, which would give one blob two indexes.
            while blobs.iter().any(|entry| entry.content == content) {
                content.push(blob as u8);
            }
            blobs.push(Blob {
                id: BlobId::of(&content),
                content: content.into(),
            });
        }
        blobs
    }
}
