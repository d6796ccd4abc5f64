//! How the replicas of one seed are configured. Options whose every value must be safe are drawn: a bug that shows
//! only without pre-vote, or only with leases, is found by the seeds that run so.

use super::workload::Lengths;
use holdfast_raft::{Config, Membership};
use holdfast_replica::{Mutant, Settings};
use holdfast_sim::{
    draw::{Domain, Draws},
    plan::{FaultPlan, SwarmOption},
};

const MS: u64 = 1_000_000;

/// The entity of [`Domain::Workload`] that draws settings; clients are numbered from zero.
const ENTITY: u64 = u64::MAX;
/// The entity that decides whether values are long.
const LENGTHS: u64 = u64::MAX - 1;
/// The entity that decides whether the group may rest.
const REST: u64 = u64::MAX - 2;
/// The share of seeds in which it may.
const RESTING: f64 = 1.0 / 8.0;
/// The entity that decides whether there are transactions, and how much watches are told at once.
const TRANSACTIONS: u64 = u64::MAX - 3;
/// The entity that draws tiny limits.
const TINY: u64 = u64::MAX - 4;
/// The share of seeds with transactions that put several keys.
const TRANSACTING: f64 = 1.0 / 4.0;
/// Most events that a watcher is told at once, where nothing else is drawn.
pub const WATCH_LIMIT: usize = 256;
/// The share of seeds with long values.
const LONG: f64 = 1.0 / 8.0;
/// The bytes a second that a link needs for long values.
const WIDE_LINK: u64 = 20_000_000;

/// What one seed decides for all of its replicas and clients.
#[derive(Clone, Debug)]
pub struct Chosen {
    /// The replicas' settings; the id is filled in for each.
    pub settings: Settings,
    /// Bytes after which a log begins a new segment.
    pub segment_bytes: u64,
    /// Bytes in which snapshots are sent.
    pub snapshot_chunk_bytes: usize,
    /// How many clients there are.
    pub clients: u32,
    /// How many keys they share.
    pub keys: u32,
    /// The share of clients that have a session.
    pub sessions: f64,
    /// How long values are.
    pub lengths: Lengths,
    /// Whether some puts are transactions of several.
    pub transactions: bool,
    /// Most events that a watcher is told at once: few where transactions may lie across the end of what it is told.
    pub watch_limit: usize,
    /// Mean nanoseconds between two orders to hand leadership over; `None`: nobody gives any.
    pub transfers_every: Option<u64>,
    /// Nanoseconds without a request after which the group rests; `None`: it never does.
    pub rest_after: Option<u64>,
}

/// The settings of a seed.
pub fn choose(plan: &FaultPlan, mutant: Option<Mutant>) -> Chosen {
    let mut draws = Draws::new(plan.seed, Domain::Workload, ENTITY);
    let check_quorum = draws.chance(0.8);
    let election_timeout = draws.magnitude(150 * MS, 1_000 * MS);
    let voters = (1..=u64::from(plan.nodes - plan.spares)).collect();
    // Some replicate entry by entry: whatever may happen between two of them then does. With few messages in flight
    // as well nobody would ever catch up.
    let is_narrow = draws.chance(0.3);
    let raft = Config {
        id: 1,
        membership: Membership {
            voters,
            learners: Vec::new(),
        },
        election_timeout,
        heartbeat_interval: election_timeout / draws.range(3, 11),
        max_inflight_messages: draws.magnitude(if is_narrow { 32 } else { 1 }, 256) as usize,
        max_inflight_bytes: draws.magnitude(1 << 12, 1 << 20),
        max_append_bytes: if is_narrow {
            1
        } else {
            draws.magnitude(1 << 11, 1 << 16)
        },
        max_uncommitted_bytes: 1 << 20,
        max_apply_bytes: draws.magnitude(256, 1 << 20),
        max_pending_reads: 1_000,
        pre_vote: draws.chance(0.7),
        check_quorum,
        lease_reads: check_quorum && draws.chance(0.6),
        max_clock_drift_ppm: plan.drift_bound_ppm.max(500),
        mutant: mutant.and_then(Mutant::raft),
    };
    let snapshots = draws.chance(0.7);
    let snapshot_entries = match snapshots {
        true => draws.magnitude(20, 2_000),
        false => 1_000_000,
    };
    // Small pieces and few of them under way over slow links would outlast every run.
    let snapshot_chunk_bytes = draws.magnitude(256, 10_000);
    let snapshot_window = snapshot_chunk_bytes * draws.range(4, 17);
    let chosen = Chosen {
        settings: Settings {
            raft,
            max_command_bytes: 1 << 16,
            max_pending: 1_000,
            request_timeout: 2_000 * MS,
            snapshot_entries,
            snapshot_bytes: 1 << 30,
            keep_entries: draws.magnitude(1, 500),
            hold_bytes: draws.magnitude(1 << 10, 1 << 17),
            snapshot_retry: 500 * MS,
            snapshot_window,
            mutant,
        },
        snapshot_chunk_bytes: snapshot_chunk_bytes as usize,
        segment_bytes: draws.magnitude(1 << 10, 1 << 18),
        clients: draws.range(8, 17) as u32,
        keys: draws.magnitude(2, 32) as u32,
        sessions: *draws.pick(&[0.0, 0.5, 1.0]),
        transfers_every: draws
            .chance(0.4)
            .then(|| draws.magnitude(300 * MS, 10_000 * MS)),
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
    let mut draws = Draws::new(plan.seed, Domain::Workload, LENGTHS);
    let chosen = match is_wide && draws.chance(LONG) {
        true => with_long_values(chosen, &mut draws),
        false => chosen,
    };
    let chosen = with_swarm_options(chosen, plan);
    match plan.tight {
        true => with_low_limits(chosen),
        false => chosen,
    }
}

fn with_swarm_options(mut chosen: Chosen, plan: &FaultPlan) -> Chosen {
    if plan.has(SwarmOption::TinyLimits) {
        draw_tiny_limits(&mut chosen, plan.seed);
    } else if plan.has(SwarmOption::LongWaits) {
        // With tiny queues, requests that wait so long would keep all others out after the last fault.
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

/// Draws about half of the limits anew, from the least that works.
fn draw_tiny_limits(chosen: &mut Chosen, seed: u64) {
    let mut draws = Draws::new(seed, Domain::Workload, TINY);
    let mut tiny = |usual: u64, least: u64, most: u64| {
        let drawn = draws.magnitude(least, most);
        if draws.chance(0.5) { drawn } else { usual }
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
    // A snapshot with long values has megabytes.
    if chosen.lengths == Lengths::SHORT {
        settings.snapshot_entries = tiny(settings.snapshot_entries, 2, 100);
        settings.snapshot_bytes = tiny(settings.snapshot_bytes, 256, 1 << 16);
    }
}

/// The lowest limits that a few calls reach.
fn with_low_limits(mut chosen: Chosen) -> Chosen {
    let settings = &mut chosen.settings;
    (settings.snapshot_entries, settings.keep_entries) = (3, 1);
    settings.hold_bytes = 1 << 10;
    chosen.segment_bytes = 1 << 10;
    chosen.watch_limit = chosen.watch_limit.min(2);
    chosen
}

fn with_transactions(chosen: Chosen, seed: u64) -> Chosen {
    let mut draws = Draws::new(seed, Domain::Workload, TRANSACTIONS);
    match draws.chance(TRANSACTING) {
        true => Chosen {
            transactions: true,
            watch_limit: draws.magnitude(2, WATCH_LIMIT as u64) as usize,
            ..chosen
        },
        false => chosen,
    }
}

/// Clients leave no pause of more than a few heartbeats, so a group that rests does so between two requests.
fn rest_after(plan: &FaultPlan) -> Option<u64> {
    let mut draws = Draws::new(plan.seed, Domain::Workload, REST);
    let is_so = draws.chance(RESTING) && !plan.upgrade;
    is_so.then(|| draws.magnitude(MS / 10, 20 * MS))
}

/// Logs, messages and snapshots as large as long values need them: in pieces made for short ones a snapshot would outlast
/// every run.
fn with_long_values(mut chosen: Chosen, draws: &mut Draws) -> Chosen {
    let raft = &mut chosen.settings.raft;
    if raft.max_append_bytes > 1 {
        raft.max_append_bytes = draws.magnitude(1 << 11, 1 << 20);
    }
    raft.max_inflight_bytes = draws.magnitude(1 << 16, 8 << 20);
    raft.max_uncommitted_bytes = 8 << 20;
    chosen.settings.max_command_bytes = 2 << 20;
    chosen.settings.hold_bytes = draws.magnitude(1 << 10, 8 << 20);
    chosen.snapshot_chunk_bytes = draws.magnitude(1 << 14, 1 << 20) as usize;
    chosen.settings.snapshot_window = chosen.snapshot_chunk_bytes as u64 * draws.range(4, 17);
    chosen.segment_bytes = draws.magnitude(1 << 16, 64 << 20);
    chosen.lengths = Lengths::LONG;
    chosen
}
