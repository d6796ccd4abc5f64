//! The settings of a servent.

use crate::{Mutant, Nanos, Rate, SECOND};

/// The most links of a servent, those that are still in their handshake included.
pub const MAX_LINKS: usize = 4_096;

/// The part that a servent plays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It keeps a few ultrapeers and relays nothing.
    Leaf,
    /// It relays queries, and searches on behalf of its leaves.
    Ultrapeer,
}

/// The way in which an ultrapeer spreads queries. All but the default are there for comparisons.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Strategy {
    /// Every query goes to every neighbour, with the highest TTL.
    Flooding,
    /// A search widens step by step until it has enough results.
    Dynamic,
    /// A query floods the ultrapeers, but tables decide about its last hop and about leaves.
    Routed,
    /// A search widens step by step, and tables decide about its last hop and about leaves.
    #[default]
    DynamicRouted,
}

impl Strategy {
    pub(crate) fn is_dynamic(self) -> bool {
        matches!(self, Strategy::Dynamic | Strategy::DynamicRouted)
    }

    pub(crate) fn is_routed(self) -> bool {
        matches!(self, Strategy::Routed | Strategy::DynamicRouted)
    }
}

/// The settings of a servent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// Its part. It never changes by itself.
    pub role: Role,
    /// The most ultrapeers that an ultrapeer keeps as neighbours. It calls others until it has seven eighths of them.
    pub ultrapeers: usize,
    /// The most leaves of an ultrapeer.
    pub leaves: usize,
    /// The number of ultrapeers that a leaf keeps.
    pub uplinks: usize,
    /// Whether it calls hosts that others name. Otherwise it calls only its configured peers.
    pub discovers: bool,
    /// Whether others cannot call it, so that they have to ask for a push.
    pub is_firewalled: bool,
    /// Whether it offers and takes compressed links. Each takes about 350 KiB.
    pub compresses: bool,
    /// Whether it offers and uses the extensions of Holdfast.
    pub has_extensions: bool,
    /// The way in which it spreads queries.
    pub strategy: Strategy,
    /// The highest TTL that it gives a query or lets pass.
    pub max_ttl: u8,
    /// An ultrapeer's routing table has 2^this slots, and a leaf's at least as many.
    pub table_bits: u8,
    /// The least time between two changes that an ultrapeer makes to its table at its neighbours.
    pub table_period: Nanos,
    /// The silence after which a link is pinged. It is closed after half as long again.
    pub keepalive: Nanos,
    /// The mean time after which an ultrapeer calls one more host, so that the parts of a split network join again.
    pub mix_period: Nanos,
    /// The longest time that a search takes.
    pub search_time: Nanos,
    /// The searches that an ultrapeer makes for one leaf.
    pub leaf_queries: Rate,
    /// The queries that it takes from one ultrapeer with a TTL of 1, of 2, and of more. Higher TTLs cost the network more.
    pub relayed_queries: [Rate; 3],
    /// The bytes of queries, hits, pongs and pushes that it sends on one link, before compression. Queries may use half the burst.
    pub output: Rate,
    /// The bytes that it takes from one link, after decompression. It closes a link that sends more.
    pub input: Rate,
    /// A bug to plant.
    pub mutant: Option<Mutant>,
}

impl Default for Config {
    fn default() -> Self {
        let rate = |every, burst| Rate { every, burst };
        Config {
            role: Role::Ultrapeer,
            ultrapeers: 32,
            leaves: 128,
            uplinks: 3,
            discovers: true,
            is_firewalled: false,
            compresses: true,
            has_extensions: true,
            strategy: Strategy::default(),
            max_ttl: 4,
            table_bits: 17,
            table_period: 60 * SECOND,
            keepalive: 60 * SECOND,
            mix_period: 600 * SECOND,
            search_time: 30 * SECOND,
            leaf_queries: rate(2 * SECOND, 60),
            relayed_queries: [
                rate(SECOND / 100, 1_000),
                rate(SECOND / 10, 300),
                rate(SECOND, 150),
            ],
            output: rate(SECOND / (64 << 10), 1 << 20),
            input: rate(SECOND / (512 << 10), 8 << 20),
            mutant: None,
        }
    }
}

impl Config {
    /// The number of ultrapeers that it calls others for.
    pub fn wanted_ultrapeers(&self) -> usize {
        match self.role {
            Role::Leaf => self.uplinks,
            Role::Ultrapeer => {
                self.ultrapeers - (self.ultrapeers / 8).max((self.ultrapeers > 2).into())
            }
        }
    }
}
