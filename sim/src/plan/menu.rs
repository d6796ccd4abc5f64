//! The faults and limits from which a scenario's plans are generated.

use super::SwarmOption;

/// A pattern of one or more related faults, injected together as an episode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Recipe {
    /// A two-way partition, often with the leader in the minority.
    Partition,
    /// The same partition repeatedly starts and heals.
    Flap,
    /// A two-way partition with one node that reaches both sides.
    Bridge,
    /// Packets get through in one direction only.
    OneWay,
    /// The leader is partitioned and another is elected; then the old leader rejoins and the new one is killed.
    Depose,
    /// Successive leaders that reach only a few followers are killed, which leaves partially replicated entries from
    /// many terms (Raft, figure 8).
    Splinter,
    /// For a while, each new leader is killed as soon as it has sent its first messages.
    Ambush,
    /// Repeated faults target the current leader before it has stabilized.
    LeaderHunt,
    /// One process is killed.
    Kill,
    /// The processes are killed one after another.
    RollingKills,
    /// One node repeatedly crashes right after it restarts.
    CrashLoop,
    /// One machine loses power.
    PowerCut,
    /// All machines, or all but one, lose power at the same moment.
    Blackout,
    /// One process is paused.
    Pause,
    /// Links are clogged one by one and unclogged in another order.
    Swizzle,
    /// A burst of heavy packet loss.
    LossBurst,
    /// One disk is slow. Its node may crash meanwhile, or go through an election that is shorter than one disk batch.
    SlowDisk,
    /// A sync fails.
    SyncError,
    /// A wall clock is stepped.
    ClockStep,
    /// A clock's drift changes.
    ClockDrift,
    /// A disk, or some of its files, is lost.
    LoseDisk,
    /// The leader is replaced, but keeps receiving messages from its own term. Fast lane only.
    WithholdNewTerms,
    /// The leader fails, and candidates are partitioned at their first vote. Fast lane only.
    CutCandidates,
    /// A minority falls behind, another node loses its disk, and the leader is killed. Has the same requirements as
    /// `LoseDisk`.
    Amnesia,
}

impl Recipe {
    /// The recipes that every simulation supports. This excludes the fast-lane recipes;
    /// [`SyncError`](Recipe::SyncError), which requires restarting nodes that exit on their own;
    /// [`Ambush`](Recipe::Ambush), which requires observing elections as they happen; and
    /// [`LoseDisk`](Recipe::LoseDisk), which requires tracking which nodes have lost data.
    pub const USUAL: [Recipe; 18] = [
        Recipe::Partition,
        Recipe::Flap,
        Recipe::Bridge,
        Recipe::OneWay,
        Recipe::Depose,
        Recipe::Splinter,
        Recipe::LeaderHunt,
        Recipe::Kill,
        Recipe::RollingKills,
        Recipe::CrashLoop,
        Recipe::PowerCut,
        Recipe::Blackout,
        Recipe::Pause,
        Recipe::Swizzle,
        Recipe::LossBurst,
        Recipe::SlowDisk,
        Recipe::ClockStep,
        Recipe::ClockDrift,
    ];
}

/// The faults allowed in a scenario, and their limits. Each seed enables a subset of the recipes and draws its own
/// rates within these limits.
#[derive(Clone, Debug)]
pub struct Menu {
    /// The scenario's name.
    pub scenario: String,
    /// The possible node counts. Each seed picks one.
    pub node_counts: Vec<u32>,
    /// The probability of one or two extra nodes that are not initial members.
    pub joining_nodes: f64,
    /// The duration of the safety phase, in which faults are injected.
    pub horizon_ns: u64,
    /// The time allowed for recovery.
    pub liveness_ns: u64,
    /// The recipes that may be enabled.
    pub recipes: Vec<Recipe>,
    /// The swarm options that may be enabled, each with its probability.
    pub swarm_options: Vec<(SwarmOption, f64)>,
    /// The range from which each seed draws its mean number of episodes.
    pub episodes: (u32, u32),
    /// The approximate failover time, which sets the pace of faults aimed at leaders.
    pub tempo_ns: u64,
    /// Maximum number of nodes down at once; `None` means no limit.
    pub max_down: Option<u32>,
    /// Maximum mean one-way delay.
    pub max_delay_ns: u64,
    /// Maximum packet loss probability while no fault is active.
    pub max_loss: f64,
    /// Maximum packet duplication probability.
    pub max_duplication: f64,
    /// Maximum delay of a duplicate packet.
    pub max_duplicate_ns: u64,
    /// Maximum clock drift, in parts per million. Each seed draws its own bound up to this value; leases rely on that
    /// bound, and clocks drift up to it.
    pub max_drift_ppm: u32,
    /// The probability that some nodes stay faulty throughout the liveness phase.
    pub outcasts: f64,
    /// Maximum step and initial offset of a wall clock.
    pub max_step_ns: u64,
}

impl Menu {
    /// Creates the default menu: three or five nodes, one minute of all the usual recipes, 30 seconds to recover, and
    /// clocks within 200 ppm of drift and one hour of offset.
    pub fn new(scenario: &str) -> Self {
        const MS: u64 = 1_000_000;
        Menu {
            scenario: scenario.to_owned(),
            node_counts: vec![3, 5],
            joining_nodes: 0.0,
            horizon_ns: 60_000 * MS,
            liveness_ns: 30_000 * MS,
            recipes: Recipe::USUAL.to_vec(),
            swarm_options: Vec::new(),
            episodes: (2, 9),
            tempo_ns: 300 * MS,
            max_down: None,
            max_delay_ns: 20 * MS,
            max_loss: 0.1,
            max_duplication: 0.1,
            max_duplicate_ns: 120_000 * MS,
            max_drift_ppm: 200,
            outcasts: 0.0,
            max_step_ns: 3_600_000 * MS,
        }
    }
}
