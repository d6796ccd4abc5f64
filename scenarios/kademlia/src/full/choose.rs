//! Derives a run's parameters from its seed: faults and their durations, node kinds, and the workload.

use holdfast_kademlia::Config;
use holdfast_peers::{LocalNode, Settings};
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
    plan::{Menu, Plan, Recipe},
};
use std::{net::SocketAddr, path::PathBuf, time::Duration};

const SECOND: u64 = 1_000_000_000;
const MINUTE: u64 = 60 * SECOND;

/// The IPv4 and IPv6 ports of the nodes.
pub(super) const PORTS: [u16; 2] = [6881, 6882];
/// The directory for routing tables.
pub(super) const DIRECTORY: &str = "/data/dht";
/// A host name that initially does not resolve.
pub(super) const LATE_NAME: &str = "late";
/// The maximum number of bootstrap nodes. They use every available address family and are never read-only.
pub(super) const WELL_KNOWN: u32 = 3;
/// The time allowed for routing tables to recover after the last fault: the maximum backoff of a node without contacts
/// (5 minutes), plus twice the interval at which a node looks itself up and retries contacts presumed dead (15
/// minutes). Two intervals are needed because the first node to do so may have no better-informed contact.
pub(super) const SETTLING: Duration = Duration::from_secs(36 * 60);
/// The additional time that the checker needs.
const CHECK_TIME: u64 = 10 * MINUTE;
/// The time after the last fault by which peers that were not reannounced have expired everywhere.
const PEERS_EXPIRED: u64 = 52 * MINUTE;
/// The same for items.
const ITEMS_EXPIRED: u64 = 126 * MINUTE;

/// Entities of [`Domain::Scenario`].
const SHAPE: u64 = 1;
const NODES: u64 = 1 << 32;

/// The configuration of one node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Kind {
    /// Whether it uses each address family.
    pub families: [bool; 2],
    /// Whether it only sends queries.
    pub is_read_only: bool,
}

/// All seed-derived parameters other than the fault plan.
#[derive(Clone, Debug)]
pub(super) struct Chosen {
    /// The nodes.
    pub kinds: Vec<Kind>,
    /// The interval between routing table saves.
    pub save_interval: Duration,
    /// The timeout for a lookup.
    pub lookup_timeout: Duration,
    /// The number of paths per lookup.
    pub paths: usize,
    /// The number of bootstrap nodes.
    pub well_known: u32,
    /// Whether the bootstrap list also has a name that initially does not resolve, and when it starts to resolve, if
    /// ever.
    pub late_name: Option<Option<Duration>>,
    /// The probability that a file is corrupted while its node is down.
    pub corruption_rate: f64,
    /// The mean interval between a client's requests.
    pub pause: Duration,
    /// The time after the last fault of a second check, for republished and expired records.
    pub last_look: Option<Duration>,
}

/// Returns the fault plan for a seed.
pub(super) fn plan(seed: u64) -> Plan {
    let mut plan = Plan::draw(seed, &menu());
    let mut shape = SeededRng::new(seed, Domain::Scenario, SHAPE);
    // The recipes assume sub-second elections; routing tables change over minutes.
    let max = if plan.nodes > 60 { 4 } else { 30 };
    let slowness = shape.magnitude(1, max);
    plan.horizon_ns *= slowness;
    for fault in &mut plan.faults {
        fault.at_ns *= slowness;
        fault.until_ns = fault.until_ns.map(|until| until * slowness);
    }
    plan.liveness_ns = SETTLING.as_nanos() as u64 + CHECK_TIME;
    let lot = shape.unit();
    if lot < 0.12 && plan.nodes <= 40 {
        plan.liveness_ns = ITEMS_EXPIRED + CHECK_TIME;
    } else if lot < 0.35 && plan.nodes <= 60 {
        plan.liveness_ns = PEERS_EXPIRED + CHECK_TIME;
    }
    plan
}

fn menu() -> Menu {
    let mut menu = Menu::new(holdfast_kademlia_fast_lane::NAME);
    menu.node_counts = vec![20, 20, 24, 28, 32, 36, 40, 40, 40, 44, 48, 56, 80, 120, 200];
    menu.recipes.push(Recipe::SyncError);
    menu.horizon_ns = MINUTE;
    menu.liveness_ns = SETTLING.as_nanos() as u64;
    menu
}

/// Generates the remaining parameters.
pub(super) fn choose(plan: &Plan) -> Chosen {
    let mut rng = SeededRng::new(plan.seed, Domain::Scenario, NODES);
    let has_v6 = rng.chance(0.5);
    let read_only = if rng.chance(0.5) { 0.1 } else { 0.0 };
    let well_known = rng.range(1, u64::from(WELL_KNOWN) + 1) as u32;
    let kinds = (0..plan.nodes)
        .map(|node| {
            let family = rng.unit();
            let is_read_only = rng.chance(read_only);
            let families = if !has_v6 {
                [true, false]
            } else if node < WELL_KNOWN {
                [true, true]
            } else if family < 0.15 {
                [false, true]
            } else {
                [true, family < 0.5]
            };
            Kind {
                families,
                is_read_only: is_read_only && node >= WELL_KNOWN,
            }
        })
        .collect();
    let horizon = Duration::from_nanos(plan.horizon_ns);
    let liveness = plan.liveness_ns.saturating_sub(CHECK_TIME);
    Chosen {
        kinds,
        save_interval: Duration::from_nanos(rng.magnitude(2 * SECOND, 300 * SECOND)),
        lookup_timeout: Duration::from_nanos(rng.magnitude(8 * SECOND, 60 * SECOND)),
        paths: if rng.chance(0.3) { 3 } else { 1 },
        well_known,
        late_name: rng.chance(0.5).then(|| {
            let at = Duration::from_nanos(rng.range(0, plan.horizon_ns));
            rng.chance(0.6).then_some(at)
        }),
        corruption_rate: if rng.chance(0.5) { 0.3 } else { 0.0 },
        pause: horizon / 50,
        last_look: (liveness > SETTLING.as_nanos() as u64).then(|| Duration::from_nanos(liveness)),
    }
}

impl Chosen {
    /// Returns a node's settings.
    pub(super) fn settings(&self, node: u32) -> Settings {
        let kind = self.kinds[node as usize];
        let v4 = SocketAddr::new(World::ip(node), PORTS[0]);
        let v6 = SocketAddr::new(World::ip6(node), PORTS[1]);
        let as_v4 = |address| match address {
            SocketAddr::V4(address) => Some(address),
            SocketAddr::V6(_) => None,
        };
        let as_v6 = |address| match address {
            SocketAddr::V6(address) => Some(address),
            SocketAddr::V4(_) => None,
        };
        let mut bootstrap = Vec::new();
        for known in 0..self.well_known {
            bootstrap.push(format!("{}:{}", super::name(known), PORTS[0]));
            if self.kinds[known as usize].families[1] {
                bootstrap.push(format!("[{}]:{}", World::ip6(known), PORTS[1]));
            }
        }
        if self.late_name.is_some() {
            bootstrap.push(format!("{LATE_NAME}:{}", PORTS[0]));
        }
        Settings {
            nodes: vec![LocalNode {
                v4: kind.families[0].then_some(v4).and_then(as_v4),
                v6: kind.families[1].then_some(v6).and_then(as_v6),
                id: None,
                external: None,
            }],
            config: Config {
                read_only: kind.is_read_only,
                paths: self.paths,
                ..Config::default()
            },
            bootstrap,
            directory: Some(DIRECTORY.into()),
            save_interval: self.save_interval,
            lookup_timeout: self.lookup_timeout,
            is_direct: false,
        }
    }
}

/// Returns the node that listens on an address.
pub(super) fn node_at(address: SocketAddr) -> Option<u32> {
    let number = match address {
        SocketAddr::V4(v4) => u32::from(*v4.ip()) & 0xff_ffff,
        SocketAddr::V6(v6) => (u128::from(*v6.ip()) >> 64) as u32,
    };
    let number = number.checked_sub(1)?;
    let index = usize::from(address.is_ipv6());
    let is_there = address.ip() == address_of(number, index).ip() && address.port() == PORTS[index];
    is_there.then_some(number)
}

/// Returns a node's IPv4 or IPv6 address.
pub(super) fn address_of(node: u32, family: usize) -> SocketAddr {
    let ip = match family {
        0 => World::ip(node),
        _ => World::ip6(node),
    };
    SocketAddr::new(ip, PORTS[family])
}

/// Returns the path of a node's routing table file.
pub(super) fn table_path() -> PathBuf {
    PathBuf::from(DIRECTORY).join("node-0.dht")
}
