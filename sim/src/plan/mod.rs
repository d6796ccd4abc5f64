//! The fault plan: everything that happens to one run from outside, as data.
//!
//! A plan is drawn from a seed ([`FaultPlan::draw`]), written to a file, edited, shrunk, replayed and kept as a
//! regression. It says how network, disks and clocks behave and lists every fault with its time. Together with the
//! binary it is the whole run: a world takes no other input.

mod calls;
mod check;
mod draw;
mod fault;
mod menu;
mod profile;
mod read;
mod recipe;
mod shrink;
mod turn;
mod twist;
pub(crate) mod words;

pub use calls::Calls;
pub use check::{MAX_FAULTS, MAX_NODES, MAX_RUN_NS, PlanError};
pub use fault::{Affliction, Fault, FaultKind, Loss, Outcast, Strike, Target};
pub use menu::{Menu, Recipe};
pub use profile::{DiskProfile, NetworkProfile, PacketOrder, PowerCutProfile};
pub use shrink::{Trial, shrink};
pub use turn::turn;
pub use twist::Twist;

use crate::clock::ClockProfile;
use holdfast_record::{Lane, PlannedCall};
use serde::{Deserialize, Serialize};

/// The version of the format that this build reads and writes.
pub const PLAN_VERSION: u32 = 1;

/// Everything that happens to one run from outside. Times are simulated nanoseconds since the run began.
///
/// A run has two phases. Until [`horizon_ns`](FaultPlan::horizon_ns) faults fly and only safety is asked for. Then
/// every fault ends, what is down is started, nothing is lost or duplicated and no clock is touched any more: within
/// [`liveness_ns`](FaultPlan::liveness_ns) the system must be well again, the [`outcasts`](FaultPlan::outcasts)
/// excepted. A plan without a liveness phase ends at its horizon, and is judged by its safety alone.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FaultPlan {
    /// The format's version: [`PLAN_VERSION`].
    pub version: u32,
    /// The scenario that the plan was drawn for.
    pub scenario: String,
    /// The lane that the plan was drawn for; the fast lane where a file does not say.
    #[serde(default = "fast", skip_serializing_if = "is_fast")]
    pub lane: Lane,
    /// The seed of all that the plan leaves to chance: which packets are lost, which sectors.
    pub seed: u64,
    /// Varies which packets and sectors are lost. Clients and settings stay as the seed draws them.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub luck: u32,
    /// Whether programs have the lowest limits that they may have, so that few calls reach one: snapshots after a few entries,
    /// short files. Otherwise the seed draws them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tight: bool,
    /// The unusual inputs and settings of this run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub twists: Vec<Twist>,
    /// How many nodes there are.
    pub nodes: u32,
    /// How many of them, the last ones, do not belong to the group at first. Where there are any, somebody adds, removes
    /// and replaces members while faults fly.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub spares: u32,
    /// Whether the members begin with the program of version 1, and are upgraded one after the other while faults fly.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub upgrade: bool,
    /// Where the safety phase ends.
    pub horizon_ns: u64,
    /// How long the liveness phase lasts.
    pub liveness_ns: u64,
    /// How packets travel.
    pub network: NetworkProfile,
    /// How disks behave.
    pub disk: DiskProfile,
    /// How each node's clocks start out.
    pub clocks: Vec<ClockProfile>,
    /// How far clocks may drift, parts per million: what the nodes are told to allow for.
    #[serde(default = "usual_drift_bound")]
    pub drift_bound_ppm: u32,
    /// The faults, in order of their beginning.
    pub faults: Vec<Fault>,
    /// Who stays unwell when they end: less than half of the nodes. The others must recover without them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outcasts: Vec<Outcast>,
    /// Changes the random draws and drops later faults from a moment on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fork: Option<Fork>,
    /// The calls that clients make, in order of time; absent: all that the seed draws.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub calls: Option<Vec<PlannedCall>>,
}

/// A fork of a run: from `at_ns` on, random draws differ and no new fault begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fork {
    /// When.
    pub at_ns: u64,
    /// Selects the random draws.
    pub luck: u32,
}

fn usual_drift_bound() -> u32 {
    500
}

fn is_zero(number: &u32) -> bool {
    *number == 0
}

fn fast() -> Lane {
    Lane::Fast
}

fn is_fast(lane: &Lane) -> bool {
    *lane == Lane::Fast
}

/// Which end of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// It ends. Before the beginnings of the same instant.
    End,
    /// It begins.
    Begin,
}

/// One step of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// When, simulated nanoseconds.
    pub at_ns: u64,
    /// Beginning or end.
    pub phase: Phase,
    /// Its place in [`FaultPlan::faults`].
    pub fault: usize,
}

impl FaultPlan {
    /// Adds a fault with a new id, at its place in time.
    pub fn add(&mut self, at_ns: u64, until_ns: Option<u64>, kind: FaultKind) {
        let id = self.faults.iter().map(|fault| fault.id + 1).max();
        self.faults.push(Fault {
            id: id.unwrap_or(0),
            at_ns,
            until_ns,
            kind,
        });
        self.faults.sort_by_key(|fault| (fault.at_ns, fault.id));
    }

    /// A plan in which nothing happens: good links, good disks, right clocks, no faults.
    pub fn quiet(scenario: &str, seed: u64, nodes: u32, horizon_ns: u64) -> Self {
        FaultPlan {
            version: PLAN_VERSION,
            scenario: scenario.to_owned(),
            lane: fast(),
            seed,
            luck: 0,
            tight: false,
            twists: Vec::new(),
            nodes,
            spares: 0,
            upgrade: false,
            horizon_ns,
            liveness_ns: horizon_ns,
            network: NetworkProfile::default(),
            disk: DiskProfile::default(),
            clocks: vec![ClockProfile::default(); nodes as usize],
            drift_bound_ppm: usual_drift_bound(),
            faults: Vec::new(),
            outcasts: Vec::new(),
            fork: None,
            calls: None,
        }
    }

    /// Whether a twist is on.
    pub fn has(&self, twist: Twist) -> bool {
        self.twists.contains(&twist)
    }

    /// Whether some nodes have to find out what became of the group before they take part: new members, and those that
    /// lose their disks.
    pub fn has_newcomers(&self) -> bool {
        let loses = |fault: &Fault| matches!(fault.kind, FaultKind::LoseDisk { .. });
        self.spares > 0 || self.faults.iter().any(loses)
    }

    /// The seed of what happens outside of programs: to packets, to disks, between two events of one instant.
    pub fn chance(&self) -> u64 {
        self.seed ^ u64::from(self.luck).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }

    /// Every beginning and end in the order in which a world performs them. What lasts and says no end, or one after
    /// the horizon, ends at the horizon.
    pub fn steps(&self) -> Vec<Step> {
        let mut steps = Vec::with_capacity(self.faults.len() * 2);
        let end = self.fork.map_or(u64::MAX, |fork| fork.at_ns);
        let begun = self.faults.iter().take_while(|fault| fault.at_ns <= end);
        for (place, fault) in begun.enumerate() {
            steps.push(Step {
                at_ns: fault.at_ns,
                phase: Phase::Begin,
                fault: place,
            });
            if fault.kind.lasts() {
                steps.push(Step {
                    at_ns: fault.ends(self.horizon_ns),
                    phase: Phase::End,
                    fault: place,
                });
            }
        }
        steps.sort_by_key(|step| (step.at_ns, step.phase, self.faults[step.fault].id));
        steps
    }

    /// What a fault means now: its targets as nodes. `leader` is who leads at this moment, if anybody does.
    pub fn strike(&self, fault: &Fault, leader: Option<u32>) -> Strike {
        fault.strike(self.seed, self.nodes, leader, self.horizon_ns)
    }

    /// The plan as indented JSON.
    pub fn to_json(&self) -> String {
        let mut json = serde_json::to_string_pretty(self).expect("a plan is plain data");
        json.push('\n');
        json
    }

    /// The plan as JSON with one line for each field, fault and call.
    pub fn to_short_json(&self) -> String {
        let mut short = String::new();
        for line in self.to_json().lines() {
            match line {
                "{" => short.push('{'),
                "  ]" | "  ]," if short.ends_with('}') => short.extend(["\n", line]),
                "}" | "    {" => short.extend(["\n", line]),
                _ if line.starts_with("  \"") => short.extend(["\n", line]),
                _ => short.extend([" ", line.trim_start()]),
            }
        }
        short + "\n"
    }
}
