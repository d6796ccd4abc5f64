//! The replica configuration for one seed. Options that must be safe with any value are randomized, so a bug that
//! appears only without pre-vote, or only with leases, is found by the seeds that use that setting.

use holdfast_raft::{Config, Membership};
use holdfast_replica::Settings;
use holdfast_sim::{
    draw::{Domain, SeededRng},
    plan::{Plan, SwarmOption},
};

const MS: u64 = 1_000_000;

/// The entity of [`Domain::Workload`] used to generate settings. Client entities are numbered from zero.
const ENTITY: u64 = u64::MAX;
/// The entity that decides whether values are long.
const LENGTHS: u64 = u64::MAX - 1;
/// The entity that decides whether the group may quiesce.
const REST: u64 = u64::MAX - 2;
/// The fraction of seeds in which the group may quiesce.
const RESTING: f64 = 1.0 / 8.0;
/// The entity that decides whether transactions are used, and the number of events per watch response.
const TRANSACTIONS: u64 = u64::MAX - 3;
/// The entity used to generate tiny limits.
const TINY: u64 = u64::MAX - 4;
/// The fraction of seeds with transactions that put several keys.
const TRANSACTING: f64 = 1.0 / 4.0;
/// The default maximum number of events per watch response.
pub const WATCH_LIMIT: usize = 256;
/// The fraction of seeds with long values.
const LONG: f64 = 1.0 / 8.0;
/// The link bandwidth required for long values, in bytes per second.
const WIDE_LINK: u64 = 20_000_000;

/// The distribution of value lengths.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Lengths {
    /// The fraction of values that are longer than their digits.
    pub share: f64,
    /// The maximum length of most long values.
    pub typical_max: u64,
    /// The maximum length of the remaining few.
    pub longest: u64,
}

impl Lengths {
    /// Short values, with an occasional one of a few kilobytes.
    pub const SHORT: Lengths = Lengths {
        share: 1.0 / 100.0,
        typical_max: 4 << 10,
        longest: 4 << 10,
    };
    /// Includes values the size of documents and images.
    pub const LONG: Lengths = Lengths {
        share: 1.0 / 16.0,
        typical_max: 60 << 10,
        longest: 1 << 20,
    };
}

/// The settings that one seed chooses for all of its replicas and clients.
#[derive(Clone, Debug)]
pub struct Chosen {
    /// The replicas' settings; the id is filled in for each.
    pub settings: Settings,
    /// The size in bytes at which the log starts a new segment.
    pub segment_bytes: u64,
    /// The chunk size for snapshot transfers, in bytes.
    pub snapshot_chunk_bytes: usize,
    /// The number of clients.
    pub clients: u32,
    /// The number of keys that the clients share.
    pub keys: u32,
    /// The fraction of clients that have a session.
    pub sessions: f64,
    /// The distribution of value lengths.
    pub lengths: Lengths,
    /// Whether some puts are multi-key transactions.
    pub transactions: bool,
    /// The maximum number of events per watch response. It is small when transactions are used, so that they can
    /// straddle the limit.
    pub watch_limit: usize,
    /// The mean interval between leadership transfer requests in nanoseconds, or `None` for no transfers.
    pub transfers_every: Option<u64>,
    /// The idle time in nanoseconds after which the group quiesces, or `None` if it never does.
    pub rest_after: Option<u64>,
}

/// Returns the settings for a plan's seed.
pub fn choose(plan: &Plan) -> Chosen {
    let mut rng = SeededRng::new(plan.seed, Domain::Workload, ENTITY);
    let check_quorum = rng.chance(0.8);
    let election_timeout = rng.magnitude(150 * MS, 1_000 * MS);
    let voters = (1..=u64::from(plan.nodes - plan.joining_nodes)).collect();
    // Some seeds replicate one entry per message, which exposes the interleavings between entries. They need many
    // in-flight messages, or followers would never catch up.
    let is_narrow = rng.chance(0.3);
    let raft = Config {
        id: 1,
        membership: Membership {
            voters,
            learners: Vec::new(),
        },
        election_timeout,
        heartbeat_interval: election_timeout / rng.range(3, 11),
        max_inflight_messages: rng.magnitude(if is_narrow { 32 } else { 1 }, 256) as usize,
        max_inflight_bytes: rng.magnitude(1 << 12, 1 << 20),
        max_append_bytes: if is_narrow {
            1
        } else {
            rng.magnitude(1 << 11, 1 << 16)
        },
        max_uncommitted_bytes: 1 << 20,
        max_apply_bytes: rng.magnitude(256, 1 << 20),
        max_pending_reads: 1_000,
        pre_vote: rng.chance(0.7),
        check_quorum,
        lease_reads: check_quorum && rng.chance(0.6),
        max_clock_drift_ppm: plan.drift_bound_ppm.max(500),
    };
    let snapshots = rng.chance(0.7);
    let snapshot_entries = if snapshots {
        rng.magnitude(20, 2_000)
    } else {
        1_000_000
    };
    // With small chunks and a small window, a transfer over a slow link would outlast the run.
    let snapshot_chunk_bytes = rng.magnitude(256, 10_000);
    let snapshot_window = snapshot_chunk_bytes * rng.range(4, 17);
    let chosen = Chosen {
        settings: Settings {
            raft,
            max_command_bytes: 1 << 16,
            max_pending: 1_000,
            request_timeout: 2_000 * MS,
            snapshot_entries,
            snapshot_bytes: 1 << 30,
            keep_entries: rng.magnitude(1, 500),
            hold_bytes: rng.magnitude(1 << 10, 1 << 17),
            snapshot_retry: 500 * MS,
            snapshot_window,
        },
        snapshot_chunk_bytes: snapshot_chunk_bytes as usize,
        segment_bytes: rng.magnitude(1 << 10, 1 << 18),
        clients: rng.range(8, 17) as u32,
        keys: rng.magnitude(2, 32) as u32,
        sessions: *rng.pick(&[0.0, 0.5, 1.0]),
        transfers_every: rng
            .chance(0.4)
            .then(|| rng.magnitude(300 * MS, 10_000 * MS)),
        lengths: Lengths::SHORT,
        rest_after: rest_after(plan),
        transactions: false,
        watch_limit: WATCH_LIMIT,
    };
    let chosen = with_transactions(chosen, plan.seed);
    let is_wide = plan
        .network
        .bytes_per_second
        .is_none_or(|rate| rate >= WIDE_LINK);
    let mut rng = SeededRng::new(plan.seed, Domain::Workload, LENGTHS);
    let chosen = if is_wide && rng.chance(LONG) {
        with_long_values(chosen, &mut rng)
    } else {
        chosen
    };
    let chosen = with_swarm_options(chosen, plan);
    if plan.tight {
        with_low_limits(chosen)
    } else {
        chosen
    }
}

fn with_swarm_options(mut chosen: Chosen, plan: &Plan) -> Chosen {
    if plan.has(SwarmOption::TinyLimits) {
        draw_tiny_limits(&mut chosen, plan.seed);
    } else if plan.has(SwarmOption::LongWaits) {
        // Not combined with tiny queues, where requests that wait this long would block all others after the last
        // fault.
        chosen.settings.request_timeout = 10_000 * MS;
    }
    if plan.has(SwarmOption::NoHandovers) {
        chosen.transfers_every = None;
    }
    if plan.has(SwarmOption::ShortValues) {
        chosen.lengths.share = 0.0;
    }
    chosen
}

/// Replaces about half of the limits with random values close to the smallest that work.
fn draw_tiny_limits(chosen: &mut Chosen, seed: u64) {
    let mut rng = SeededRng::new(seed, Domain::Workload, TINY);
    let mut tiny = |usual: u64, min: u64, max: u64| {
        let drawn = rng.magnitude(min, max);
        if rng.chance(0.5) { drawn } else { usual }
    };
    let settings = &mut chosen.settings;
    let raft = &mut settings.raft;
    raft.max_uncommitted_bytes = tiny(raft.max_uncommitted_bytes, 1, 1 << 13);
    raft.max_apply_bytes = tiny(raft.max_apply_bytes, 1, 256);
    raft.max_pending_reads = tiny(raft.max_pending_reads as u64, 1, 16) as usize;
    settings.max_pending = tiny(settings.max_pending as u64, 1, 16) as usize;
    settings.max_command_bytes = tiny(settings.max_command_bytes as u64, 256, 1 << 13) as usize;
    settings.keep_entries = tiny(settings.keep_entries + 1, 1, 4) - 1;
    settings.hold_bytes = tiny(settings.hold_bytes, 1, 1 << 10);
    chosen.segment_bytes = tiny(chosen.segment_bytes, 512, 1 << 12);
    // A snapshot with long values is megabytes in size.
    if chosen.lengths == Lengths::SHORT {
        settings.snapshot_entries = tiny(settings.snapshot_entries, 2, 100);
        settings.snapshot_bytes = tiny(settings.snapshot_bytes, 256, 1 << 16);
    }
}

/// Lowers the limits so that a few calls reach them.
fn with_low_limits(mut chosen: Chosen) -> Chosen {
    let settings = &mut chosen.settings;
    settings.snapshot_entries = 3;
    settings.keep_entries = 1;
    settings.hold_bytes = 1 << 10;
    chosen.segment_bytes = 1 << 10;
    chosen.watch_limit = chosen.watch_limit.min(2);
    chosen
}

fn with_transactions(chosen: Chosen, seed: u64) -> Chosen {
    let mut rng = SeededRng::new(seed, Domain::Workload, TRANSACTIONS);
    if rng.chance(TRANSACTING) {
        Chosen {
            transactions: true,
            watch_limit: rng.magnitude(2, WATCH_LIMIT as u64) as usize,
            ..chosen
        }
    } else {
        chosen
    }
}

/// Returns a very short idle time, if any. Clients never pause for more than a few heartbeats, so the group must
/// quiesce between two requests.
fn rest_after(plan: &Plan) -> Option<u64> {
    let mut rng = SeededRng::new(plan.seed, Domain::Workload, REST);
    let is_so = rng.chance(RESTING);
    is_so.then(|| rng.magnitude(MS / 10, 20 * MS))
}

/// Scales up the log, message and snapshot sizes for long values. With chunks sized for short values, a snapshot
/// transfer would outlast the run.
fn with_long_values(mut chosen: Chosen, rng: &mut SeededRng) -> Chosen {
    let raft = &mut chosen.settings.raft;
    if raft.max_append_bytes > 1 {
        raft.max_append_bytes = rng.magnitude(1 << 11, 1 << 20);
    }
    raft.max_inflight_bytes = rng.magnitude(1 << 16, 8 << 20);
    raft.max_uncommitted_bytes = 8 << 20;
    chosen.settings.max_command_bytes = 2 << 20;
    chosen.settings.hold_bytes = rng.magnitude(1 << 10, 8 << 20);
    chosen.snapshot_chunk_bytes = rng.magnitude(1 << 14, 1 << 20) as usize;
    chosen.settings.snapshot_window = chosen.snapshot_chunk_bytes as u64 * rng.range(4, 17);
    chosen.segment_bytes = rng.magnitude(1 << 16, 64 << 20);
    chosen.lengths = Lengths::LONG;
    chosen
}
