//! Servent configuration.

use crate::{Nanos, Rate, SECOND};

/// The maximum number of links per servent, including those still in the handshake.
pub const MAX_LINKS: usize = 4_096;

/// The role of a servent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Connects to a few ultrapeers and relays nothing.
    Leaf,
    /// Relays queries and searches on behalf of its leaves.
    Ultrapeer,
}

/// An ultrapeer's query propagation strategy. The non-default variants exist for comparison.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Strategy {
    /// Sends every query to every neighbour with the maximum TTL.
    Flooding,
    /// Dynamic querying: widens a search step by step until it has enough results.
    Dynamic,
    /// Floods the ultrapeers, but uses QRP tables to filter the last hop and delivery to leaves.
    Routed,
    /// Dynamic querying, with QRP tables filtering the last hop and delivery to leaves.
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

/// Servent configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The servent's role. It never changes automatically.
    pub role: Role,
    /// The maximum number of ultrapeer neighbours of an ultrapeer. It opens outgoing connections until it has seven
    /// eighths of this number.
    pub ultrapeers: usize,
    /// The maximum number of leaves per ultrapeer.
    pub leaves: usize,
    /// The number of ultrapeers that a leaf connects to.
    pub uplinks: usize,
    /// Whether to connect to hosts learned from peers. If false, only configured peers are dialed.
    pub discovers: bool,
    /// Whether the servent cannot accept incoming connections, so that downloaders must send a push.
    pub is_firewalled: bool,
    /// Whether to offer and accept link compression. Each compressed link uses about 350 KiB.
    pub compresses: bool,
    /// Whether to advertise and use the Holdfast protocol extensions.
    pub has_extensions: bool,
    /// The query propagation strategy.
    pub strategy: Strategy,
    /// The maximum TTL of an originated or relayed query.
    pub max_ttl: u8,
    /// The base-2 logarithm of the slot count of an ultrapeer's QRP table. A leaf's table is at least as large.
    pub table_bits: u8,
    /// The minimum interval between QRP table updates that an ultrapeer sends to its neighbours.
    pub table_period: Nanos,
    /// The idle time after which a link is pinged. The link is closed if it stays idle for a further half of this time.
    pub keepalive: Nanos,
    /// The mean interval at which an ultrapeer connects to one extra host, so that network partitions heal.
    pub mix_period: Nanos,
    /// The search timeout.
    pub search_time: Nanos,
    /// The rate limit on searches that an ultrapeer runs for one leaf.
    pub leaf_queries: Rate,
    /// The rate limits on queries from one ultrapeer with a TTL of 1, 2, and 3 or more. Higher TTLs cost the network
    /// more.
    pub relayed_queries: [Rate; 3],
    /// The per-link limit on outgoing bytes of queries, hits, pongs and pushes, before compression. Queries may use
    /// half of the burst.
    pub output: Rate,
    /// The per-link limit on incoming bytes, after decompression. A link that exceeds it is closed.
    pub input: Rate,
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
        }
    }
}

impl Config {
    /// Returns the target number of ultrapeer links, below which the servent opens outgoing connections.
    pub fn target_ultrapeers(&self) -> usize {
        match self.role {
            Role::Leaf => self.uplinks,
            Role::Ultrapeer => {
                self.ultrapeers - (self.ultrapeers / 8).max((self.ultrapeers > 2).into())
            }
        }
    }
}
