//! The faults of `[random]`, which each seed draws.

use super::{
    error::{Checked, require},
    syntax::{File, Random, Time},
};
use holdfast_scenarios::custom::draw_events;
use holdfast_sim::plan::{Action, FaultKind, Loss, Menu, Plan, Recipe};

/// The timed faults, and the patterns in which they are drawn.
const TIMED: [(&str, &[Recipe]); 12] = [
    (
        "partition",
        &[
            Recipe::Partition,
            Recipe::Flap,
            Recipe::Bridge,
            Recipe::Depose,
        ],
    ),
    ("one_way", &[Recipe::OneWay, Recipe::Splinter]),
    ("hold", &[Recipe::Swizzle]),
    ("loss", &[Recipe::LossBurst]),
    (
        "kill",
        &[
            Recipe::Kill,
            Recipe::RollingKills,
            Recipe::CrashLoop,
            Recipe::LeaderHunt,
            Recipe::Ambush,
        ],
    ),
    ("power_cut", &[Recipe::PowerCut, Recipe::Blackout]),
    ("pause", &[Recipe::Pause]),
    ("slow_disk", &[Recipe::SlowDisk]),
    ("sync_error", &[Recipe::SyncError]),
    ("lose_disk", &[Recipe::LoseDisk, Recipe::Amnesia]),
    ("clock_step", &[Recipe::ClockStep]),
    ("clock_drift", &[Recipe::ClockDrift]),
];
const DEFAULT: [&str; 7] = [
    "partition",
    "one_way",
    "hold",
    "loss",
    "kill",
    "power_cut",
    "pause",
];
/// The events, by [`Action::name`]. They need a cluster.
const EVENTS: [&str; 14] = [
    "trigger",
    "read_error",
    "write_error",
    "full_disk",
    "nearly_full_disk",
    "failing_disk",
    "slow_node",
    "slow_tasks",
    "stall_group",
    "corrupt",
    "restart",
    "transfer_leadership",
    "replace_member",
    "backup",
];
/// Events are not drawn for shorter runs.
const MIN_DURATION: Time = Time::millis(5_000);

impl Random {
    pub(super) fn has(&self, name: &str) -> bool {
        match &self.faults {
            Some(names) => names.iter().any(|other| other == name),
            None => DEFAULT.contains(&name),
        }
    }

    pub(super) fn check(&self, file: &File) -> Checked {
        let message = format!("random faults need a `duration` of at least {MIN_DURATION}");
        require(file.duration >= MIN_DURATION, "random", message)?;
        require(
            self.max_down != Some(0),
            "random.max_down",
            "`max_down` must not be 0",
        )?;
        require(
            self.faults != Some(Vec::new()),
            "random.faults",
            "`faults` must not be empty",
        )?;
        require(
            self.max_down.is_none() || TIMED.iter().any(|(name, _)| self.has(name)),
            "random.max_down",
            "`max_down` limits timed faults, but `faults` has none",
        )?;

        let mut known = Vec::from(TIMED.map(|(name, _)| name));
        known.extend(EVENTS.iter().filter(|_| file.cluster));
        for name in self.faults.iter().flatten() {
            let message = format!("fault `{name}` not found (available: {})", known.join(", "));
            require(known.contains(&name.as_str()), "random.faults", message)?;
        }
        Ok(())
    }

    /// Adds the faults of the plan's seed.
    pub(super) fn draw(&self, plan: &mut Plan) {
        let mut quiet = plan.clone();
        quiet.faults.clear();
        quiet.events.clear();

        let mut menu = Menu::new(&plan.scenario);
        let chosen = TIMED.iter().filter(|(name, _)| self.has(name));
        menu.recipes = chosen
            .flat_map(|(_, recipes)| recipes.iter().copied())
            .collect();
        menu.horizon_ns = plan.horizon_ns;
        menu.max_down = self.max_down;

        if !menu.recipes.is_empty() {
            // A pattern may combine several kinds.
            let faults = quiet.vary(&menu, 0, plan.seed).faults;
            for mut fault in faults
                .into_iter()
                .filter(|candidate| self.has(family(candidate.kind.name())))
            {
                // Only the fast lane loses single files.
                if let FaultKind::LoseDisk { loss, .. } = &mut fault.kind {
                    *loss = Loss::Everything;
                }
                plan.add(fault.at_ns, fault.until_ns, fault.kind);
            }
        }

        draw_events(&mut quiet);
        let is_chosen = |action: &Action| self.has(action.name());
        for event in quiet
            .events
            .into_iter()
            .filter(|candidate| is_chosen(&candidate.action))
        {
            plan.add_event(event.at_ns, event.action);
        }
    }
}

/// Returns the name in `faults` that selects a kind of fault, given its name in a plan.
pub(crate) fn family(kind: &str) -> &str {
    match kind {
        "bridge" | "isolate" => "partition",
        "ambush" => "kill",
        kind => kind,
    }
}
