//! The settings of a run.

use super::decode::DetectPeerProtocol;
use crate::plan::Plan;
use std::time::Duration;

/// The coverage marks that the world itself reports, if the scenario declares them.
pub const MARKS: &[&str] = &[
    "all-nodes-lost-power",
    "power-failed-in-a-disk-job",
    "wall-clock-went-back",
];

/// The default delay before a process that exited on its own is restarted.
const RESTART_AFTER: Duration = Duration::from_millis(500);

/// Simulated time that a scenario has for its final checks after the plan ends.
const FINAL_CHECK_TIMEOUT: Duration = Duration::from_secs(60);

/// The time during which the default plan can inject faults.
const DEFAULT_HORIZON_NS: u64 = 1_000_000_000;

/// The settings of a run.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The fault plan. Its seed determines all random choices.
    pub plan: Plan,
    /// Maximum number of clients, in addition to the plan's nodes.
    pub clients: u32,
    /// The delay before a process that exited on its own is restarted; `None` disables restarts.
    pub restart_after: Option<Duration>,
    /// Simulated time after which the run is stopped.
    pub limit: Duration,
    /// Maximum number of events (packets, timers, faults) before the run is stopped.
    pub max_events: u64,
    /// The coverage marks that the scenario declares. They may include [`MARKS`].
    pub marks: &'static [&'static str],
    /// Whether undeclared marks are allowed.
    pub any_marks: bool,
    /// Whether to record a timeline.
    pub timeline: bool,
    /// Recognises the protocol between the nodes, so that the timeline can name its messages.
    pub peer_protocol: Option<DetectPeerProtocol>,
}

impl Settings {
    /// Creates settings for this plan and number of clients. Processes that exit restart after half a second, and a
    /// scenario that outlasts its plan by a minute is stopped.
    pub fn new(plan: Plan, clients: u32) -> Self {
        let end = plan.horizon_ns.saturating_add(plan.liveness_ns);
        Settings {
            plan,
            clients,
            restart_after: Some(RESTART_AFTER),
            limit: Duration::from_nanos(end) + FINAL_CHECK_TIMEOUT,
            max_events: u64::MAX,
            marks: MARKS,
            any_marks: false,
            timeline: false,
            peer_protocol: None,
        }
    }
}

impl Default for Settings {
    /// Returns settings for one machine and one client, with seed 0 and no faults. Faults can be added to the first
    /// second of the plan, which ends after two.
    fn default() -> Self {
        let plan = Plan::quiet("default", 0, 1, DEFAULT_HORIZON_NS);
        Settings::new(plan, 1)
    }
}
