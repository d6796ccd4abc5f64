//! The fault plan: all external events of one run, as data.
//!
//! A plan can be generated from a seed ([`Plan::draw`]), saved to a file, edited, shrunk, replayed and kept as a
//! regression test. It describes the network, disks and clocks, and lists every fault with its time. The plan and the
//! binary fully determine a run: the simulation has no other input.

mod calls;
mod check;
pub mod display;
mod draw;
mod event;
pub(crate) mod fault;
mod menu;
mod partition;
mod profile;
mod read;
mod recipe;
mod shrink;
mod swarm_option;
mod trigger;
mod turning_point;

pub use calls::Calls;
pub use check::{MAX_FAULTS, MAX_NODES, MAX_RUN_NS, PlanError};
pub use event::{Action, Corruption, Event, MemberFault};
pub use fault::{Affliction, Fault, FaultKind, Loss, Outcast, Strike, Target};
pub use menu::{Menu, Recipe};
pub use partition::{GroupMember, Partition};
pub use profile::{DiskProfile, NetworkProfile, PacketOrder, PowerCutProfile};
pub use shrink::{Trial, shrink};
pub use swarm_option::SwarmOption;
pub use trigger::{NodeFilter, Reaction, Trigger};
pub use turning_point::turn;

use crate::clock::ClockProfile;
use holdfast_record::{Lane, PlannedCall};
use serde::{Deserialize, Serialize};

/// The version of the format that this build reads and writes.
pub const PLAN_VERSION: u32 = 1;

/// All external events of one run. Times are simulated nanoseconds since the run began.
///
/// A run has two phases. Until [`horizon_ns`](Plan::horizon_ns), faults are injected and only safety is checked.
/// Then all faults end, stopped nodes restart, packet loss and duplication stop, and clocks are left alone. The system
/// must recover within [`liveness_ns`](Plan::liveness_ns), except for the [`outcasts`](Plan::outcasts). A
/// plan without a liveness phase ends at its horizon, and is checked only for safety.
///
/// ```
/// use holdfast_sim::plan::{Action, Plan, Reaction, Trigger};
///
/// // Kill the first node that acknowledges a change after one second, and restart it a second later.
/// let mut plan = Plan::quiet("flags", 7, 3, 5_000_000_000);
/// let kill = Reaction::Kill { after_ns: 10_000, for_ns: 1_000_000_000 };
/// plan.add_event(1_000_000_000, Action::On(Trigger::new("acknowledge", kill)));
///
/// assert_eq!(Plan::from_json("plan", &plan.to_json()).ok(), Some(plan));
/// ```
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a fault plan")]
pub struct Plan {
    /// The format's version: [`PLAN_VERSION`].
    pub version: u32,
    /// The scenario that the plan was generated for.
    pub scenario: String,
    /// The lane that the plan was generated for. Defaults to the fast lane.
    #[serde(default = "fast", skip_serializing_if = "is_fast")]
    pub lane: Lane,
    /// The seed for all random choices that the plan leaves open, such as which packets and sectors are lost.
    pub seed: u64,
    /// A seed offset that varies which packets and sectors are lost. It does not affect clients or settings.
    #[serde(rename = "luck", default, skip_serializing_if = "is_zero")]
    pub seed_offset: u32,
    /// Whether programs use their lowest allowed limits, so that a few calls reach them: snapshots after a few entries,
    /// and small files. Otherwise the limits are drawn from the seed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tight: bool,
    /// The swarm options enabled in this run.
    #[serde(rename = "twists", default, skip_serializing_if = "Vec::is_empty")]
    pub swarm_options: Vec<SwarmOption>,
    /// The number of nodes.
    pub nodes: u32,
    /// The number of nodes, counted from the last, that are not initial members. If nonzero, members are added, removed
    /// and replaced during the safety phase.
    #[serde(rename = "spares", default, skip_serializing_if = "is_zero")]
    pub joining_nodes: u32,
    /// Has no effect. Saved plans may have this field.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub upgrade: bool,
    /// The end of the safety phase.
    pub horizon_ns: u64,
    /// The duration of the liveness phase.
    pub liveness_ns: u64,
    /// The network's baseline behaviour.
    pub network: NetworkProfile,
    /// The disks' baseline behaviour.
    pub disk: DiskProfile,
    /// The initial state of each node's clocks.
    pub clocks: Vec<ClockProfile>,
    /// The clock drift that nodes are configured to tolerate, in parts per million.
    #[serde(default = "usual_drift_bound")]
    pub drift_bound_ppm: u32,
    /// The faults, in order of start time.
    pub faults: Vec<Fault>,
    /// The nodes that stay faulty after the faults end: fewer than half. The others must recover without them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outcasts: Vec<Outcast>,
    /// A point from which random draws change and later faults are dropped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fork: Option<Fork>,
    /// The client calls, in time order. If absent, clients make all the calls that the seed generates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub calls: Option<Vec<PlannedCall>>,
    /// The triggers, disk errors and operator actions, in time order. Only the full lane performs them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<Event>,
}

/// A fork of a run: from `at_ns` on, random draws differ and no new fault begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fork {
    /// The time of the fork.
    pub at_ns: u64,
    /// The seed offset for the later draws.
    #[serde(rename = "luck")]
    pub seed_offset: u32,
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

/// The start or the end of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// The fault ends. Ends are ordered before starts at the same instant.
    End,
    /// The fault starts.
    Begin,
}

/// One step of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// The time, in simulated nanoseconds.
    pub at_ns: u64,
    /// Whether the fault starts or ends.
    pub phase: Phase,
    /// The fault's index in [`Plan::faults`].
    pub fault: usize,
}

impl Plan {
    /// Adds a fault with a new id, keeping the list in time order.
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

    /// Creates a plan without faults, with healthy links and disks and accurate clocks.
    pub fn quiet(scenario: &str, seed: u64, nodes: u32, horizon_ns: u64) -> Self {
        Plan {
            version: PLAN_VERSION,
            scenario: scenario.to_owned(),
            lane: fast(),
            seed,
            seed_offset: 0,
            tight: false,
            swarm_options: Vec::new(),
            nodes,
            joining_nodes: 0,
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
            events: Vec::new(),
        }
    }

    /// Returns whether a swarm option is enabled.
    pub fn has(&self, option: SwarmOption) -> bool {
        self.swarm_options.contains(&option)
    }

    /// Returns whether some nodes must query the group's state before they join: new members, and nodes that lose their
    /// disks.
    pub fn has_joining_members(&self) -> bool {
        let loses = |fault: &Fault| matches!(fault.kind, FaultKind::LoseDisk { .. });
        self.joining_nodes > 0 || self.faults.iter().any(loses)
    }

    /// Returns the seed for the environment: packets, disks and the order of simultaneous events.
    pub fn chance(&self) -> u64 {
        self.seed ^ u64::from(self.seed_offset).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }

    /// Returns the start and end of every fault, in execution order. A fault with no end time, or one after the
    /// horizon, ends at the horizon.
    pub fn steps(&self) -> Vec<Step> {
        let mut steps = Vec::with_capacity(self.faults.len() * 2);
        let end = self.fork.map_or(u64::MAX, |fork| fork.at_ns);
        let begun = self.faults.iter().take_while(|fault| fault.at_ns <= end);
        for (index, fault) in begun.enumerate() {
            steps.push(Step {
                at_ns: fault.at_ns,
                phase: Phase::Begin,
                fault: index,
            });
            if fault.kind.lasts() {
                steps.push(Step {
                    at_ns: fault.ends(self.horizon_ns),
                    phase: Phase::End,
                    fault: index,
                });
            }
        }
        steps.sort_by_key(|step| (step.at_ns, step.phase, self.faults[step.fault].id));
        steps
    }

    /// Resolves a fault's targets to nodes. `leader` is the current leader, if any.
    pub fn strike(&self, fault: &Fault, leader: Option<u32>) -> Strike {
        fault.strike(self.seed, self.nodes, leader, self.horizon_ns)
    }

    /// Serializes the plan as indented JSON.
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).expect("a plan is plain data") + "\n"
    }

    /// Serializes the plan as JSON with one line per field, fault, event and call.
    pub fn to_short_json(&self) -> String {
        shorten(&self.to_json())
    }
}

fn shorten(json: &str) -> String {
    let mut short = String::new();
    for line in json.lines() {
        let ends_list = matches!(line, "  ]" | "  ],") && short.ends_with('}');
        if line == "{" {
            short.push('{');
        } else if ends_list || matches!(line, "}" | "    {") || line.starts_with("  \"") {
            short.extend(["\n", line]);
        } else {
            short.extend([" ", line.trim_start()]);
        }
    }
    short + "\n"
}
