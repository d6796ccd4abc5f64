//! Derives a run's parameters from its seed: node count, configuration and faults.

use super::byzantine::Lie;
use crate::overlay::{Ids, Links};
use holdfast_kademlia::{
    Config, items::ItemLimits, limiter::RateLimits, pace::Pace, peers::PeerLimits,
};
use holdfast_sim::draw::{Domain, SeededRng};

const MS: u64 = 1_000_000;
const MINUTE: u64 = 60_000 * MS;
/// The fraction of seeds with tiny limits.
const TINY_LIMITS: f64 = 0.1;

/// The fault scenario applied to an overlay.
#[derive(Clone, Debug, PartialEq)]
pub enum Trial {
    /// This percentage of the nodes is dead but still in the routing tables.
    Dead(u32),
    /// Nodes join and leave, with this median session length in minutes.
    Churn(u64),
    /// This percentage of the nodes dies at once.
    MassDeath(u32),
    /// The network is partitioned into two halves for this many minutes.
    Halves(u64),
    /// A few nodes are isolated for this many minutes.
    Alone(u64),
    /// Datagrams from this percentage of the nodes are dropped for a few minutes.
    Mute(u32),
    /// This percentage of the nodes dies and soon restarts with new ids and empty routing tables.
    Comeback(u32),
    /// This percentage of the nodes is Byzantine.
    ByzantineNodes(u32, Vec<Lie>),
    /// No lookups are made for a while.
    Idle,
    /// Items are stored and looked up while faults affect the nodes that store them.
    Stores(Stores),
    /// The nodes have tiny limits, and join and leave. This percentage of them is Byzantine.
    TinyLimits(u32, Vec<Lie>),
}

/// The fault scenario applied to the nodes that store items.
#[derive(Clone, Debug, PartialEq)]
pub enum Stores {
    /// This percentage of the nodes is dead before the first put, but still in the routing tables.
    Dead(u32),
    /// This percentage of the nodes dies after the puts.
    MassDeath(u32),
    /// Nodes join and leave with one-hour sessions, and all items are republished after an hour.
    Churn,
    /// The network is partitioned into two halves for this many minutes, and clients write in both.
    Halves(u64),
    /// This percentage of the nodes is Byzantine.
    ByzantineNodes(u32, Vec<Lie>),
}

impl Trial {
    /// Returns the percentage of Byzantine nodes and their behaviours.
    pub fn byzantine_nodes(&self) -> Option<(u32, &[Lie])> {
        match self {
            Trial::ByzantineNodes(percent, lies)
            | Trial::TinyLimits(percent, lies)
            | Trial::Stores(Stores::ByzantineNodes(percent, lies)) => Some((*percent, lies)),
            _ => None,
        }
    }

    /// Returns the name used in records.
    pub fn name(&self) -> &'static str {
        match self {
            Trial::Dead(0) => "none",
            Trial::Dead(_) => "dead-contacts",
            Trial::Churn(_) => "churn",
            Trial::MassDeath(_) => "mass-death",
            Trial::Halves(_) => "two-halves",
            Trial::Alone(_) => "few-cut-off",
            Trial::Mute(_) => "mute-nodes",
            Trial::Comeback(_) => "back-under-another-id",
            Trial::ByzantineNodes(..) => "liars",
            Trial::Idle => "idle",
            Trial::Stores(Stores::Dead(0)) => "stores",
            Trial::Stores(Stores::Dead(_)) => "stores-dead-contacts",
            Trial::Stores(Stores::MassDeath(_)) => "stores-mass-death",
            Trial::Stores(Stores::Churn) => "stores-churn",
            Trial::Stores(Stores::Halves(_)) => "stores-two-halves",
            Trial::Stores(Stores::ByzantineNodes(..)) => "stores-liars",
            Trial::TinyLimits(..) => "tiny-limits",
        }
    }
}

/// The parameters derived from a seed.
#[derive(Clone, Debug)]
pub struct Chosen {
    /// The initial number of nodes.
    pub nodes: u32,
    /// Whether the nodes join through the protocol. Otherwise, their tables are filled from global knowledge.
    pub is_grown: bool,
    /// The node configuration.
    pub config: Config,
    /// The network's latency and loss.
    pub links: Links,
    /// The method of generating node ids.
    pub ids: Ids,
    /// The base-2 logarithm of the number of nodes per subnet.
    pub network_bits: u32,
    /// The fault scenario.
    pub trial: Trial,
    /// The number of lookups per round.
    pub lookups: u32,
}

/// Returns the parameters for `seed`.
pub fn choose(seed: u64) -> Chosen {
    let mut rng = SeededRng::new(seed, Domain::Scenario, 0);
    let mut limits_rng = SeededRng::new(seed, Domain::Scenario, 2);
    let has_tiny_limits = limits_rng.chance(TINY_LIMITS);
    let trial = if has_tiny_limits {
        Trial::TinyLimits(rng.range(5, 26) as u32, lies(&mut rng))
    } else {
        trial(&mut rng)
    };
    let max = match trial {
        Trial::Dead(_) | Trial::ByzantineNodes(..) => 2_000,
        Trial::MassDeath(_) | Trial::Mute(_) | Trial::Comeback(_) => 800,
        Trial::Churn(_) | Trial::Halves(_) | Trial::Alone(_) | Trial::Idle => 300,
        Trial::Stores(Stores::Churn | Stores::Halves(_)) | Trial::TinyLimits(..) => 250,
        Trial::Stores(_) => 600,
    };
    let is_grown = rng.chance(0.25);
    let nodes = rng.magnitude(200, if is_grown { 250 } else { max }) as u32;
    let is_secure = rng.chance(0.3);
    // Wide buckets are never combined with shared subnets. With few subnets and two contacts per subnet, a first bucket
    // of 128 never splits, so nodes would not learn their neighbours.
    let is_wide = rng.chance(0.2);
    let paths = *rng.pick(&[1, 1, 1, 2, 4]);
    let mut items = ItemLimits::default();
    let mut peers = PeerLimits::default();
    // Use lifetimes short enough that anything not republished expires during the run.
    if rng.chance(0.3) && trial != Trial::Stores(Stores::Churn) {
        items.lifetime = rng.range(4, 12) * MINUTE;
        peers.lifetime = rng.range(2, 8) * MINUTE;
    }
    let mut chosen = Chosen {
        nodes,
        is_grown,
        config: Config {
            alpha: *rng.pick(&[3, 3, 3, 4, 8]),
            paths,
            wide_buckets: is_wide,
            secure_ids: is_secure,
            version: rng.chance(0.5).then_some(*b"HF\0\x01"),
            items,
            peers,
            ..Config::default()
        },
        links: Links {
            jitter_ns: if rng.chance(0.5) {
                rng.magnitude(MS, 50 * MS)
            } else {
                0
            },
            loss: if rng.chance(0.3) {
                rng.unit() * 0.05
            } else {
                0.0
            },
            ..Links::default()
        },
        ids: if is_secure { Ids::Secure } else { Ids::Random },
        network_bits: if rng.chance(0.2) && !is_wide {
            rng.range(1, 4) as u32
        } else {
            0
        },
        trial,
        lookups: rng.range(30, 60) as u32,
    };
    if has_tiny_limits {
        chosen.nodes = limits_rng.magnitude(20, 100) as u32;
        shrink_limits(&mut chosen.config, &mut limits_rng);
    }
    chosen
}

/// Lowers the limits so that a small overlay reaches them.
fn shrink_limits(config: &mut Config, rng: &mut SeededRng) {
    let mut up_to = |max| rng.magnitude(1, max) as usize;
    config.k = 1 + up_to(8);
    config.alpha = up_to(4);
    config.lookups = up_to(6);
    config.lookup_queries = 4 * up_to(32);
    config.proven = up_to(32);
    config.items.items = up_to(6);
    config.peers.torrents = up_to(4);
    config.peers.peers_per_torrent = up_to(5);
    config.peers.peers_per_network = up_to(3);
    config.pace = Some(Pace {
        per_second: 1 + up_to(4) as u32,
        burst: up_to(5) as u32,
    });
    config.rates = RateLimits {
        queries_per_second: up_to(5) as u32,
        query_burst: up_to(10) as u32,
        sources: up_to(200),
        others_per_second: up_to(5) as u32,
        bytes_per_second: 500 * up_to(20) as u32,
        // A burst must hold the longest response.
        byte_burst: 1_500 * up_to(4) as u32,
        block: *rng.pick(&[0, 3_000 * MS]),
    };
}

fn trial(rng: &mut SeededRng) -> Trial {
    match rng.range(0, 118) {
        0..10 => Trial::Dead(0),
        10..18 => Trial::Dead(20),
        18..30 => Trial::Dead(50),
        30..42 => Trial::Churn(*rng.pick(&[20, 60, 60])),
        42..50 => Trial::MassDeath(rng.range(20, 71) as u32),
        50..58 => Trial::Halves(rng.range(3, 40)),
        58..66 => Trial::Alone(rng.range(20, 45)),
        66..70 => Trial::Mute(rng.range(5, 31) as u32),
        70..76 => Trial::Comeback(rng.range(10, 41) as u32),
        76..94 => {
            let percent = rng.range(5, 26) as u32;
            Trial::ByzantineNodes(percent, lies(rng))
        }
        94..100 => Trial::Idle,
        _ => Trial::Stores(stores(rng)),
    }
}

fn stores(rng: &mut SeededRng) -> Stores {
    match rng.range(0, 13) {
        0..3 => Stores::Dead(0),
        3..5 => Stores::Dead(*rng.pick(&[20, 50])),
        5..7 => Stores::MassDeath(rng.range(20, 71) as u32),
        7 | 8 => Stores::Churn,
        9 => Stores::Halves(rng.range(2, 8)),
        _ => {
            let percent = rng.range(5, 26) as u32;
            let mut lies = lies(rng);
            if !lies.contains(&Lie::Poison) && rng.chance(0.6) {
                lies.push(Lie::Poison);
            }
            Stores::ByzantineNodes(percent, lies)
        }
    }
}

fn lies(rng: &mut SeededRng) -> Vec<Lie> {
    let first = *rng.pick(&Lie::ALL);
    let mut lies = vec![first];
    if rng.chance(0.4) {
        let second = *rng.pick(&Lie::ALL);
        lies.extend((second != first).then_some(second));
    }
    lies
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn seeds_cover_every_trial_and_byzantine_behaviour_within_bounds() {
        let mut trials = BTreeSet::new();
        let mut lies = BTreeSet::new();
        for seed in 0..500 {
            let chosen = choose(seed);
            assert!((20..=2_000).contains(&chosen.nodes));
            trials.insert(chosen.trial.name());
            if let Some((percent, drawn)) = chosen.trial.byzantine_nodes() {
                assert!((5..=25).contains(&percent));
                lies.extend(drawn.to_vec());
            }
        }
        assert_eq!((trials.len(), lies.len()), (17, Lie::ALL.len()));
    }
}
