//! The result of a search.

use crate::search::Run;
use holdfast_record::Failure;
use holdfast_reports::story;
use holdfast_sim::plan::{Event, FaultPlan, PacketOrder, Plan};
use std::{
    fmt, io,
    path::{Path, PathBuf},
};

/// A failed run after shrinking. `Display` prints its events.
#[derive(Clone, Debug)]
pub struct Found {
    /// The violated property.
    pub failure: Failure,
    /// The fault plan, without its events.
    pub plan: FaultPlan,
    /// The number of faults before and after shrinking.
    pub faults: (usize, usize),
    events: Vec<Event>,
    /// The command that reproduces the run, unless it is the default.
    command: Option<String>,
    pub(crate) run: Run,
}

impl Found {
    /// Describes the run of `plan`, which was shrunk from `original`. Returns `None` if it has not failed.
    pub(crate) fn new(original: &Plan, plan: Plan, mut run: Run) -> Option<Found> {
        run.timeline.plan = plan.to_json();
        Some(Found {
            failure: run.record.failure.clone()?,
            faults: (original.fault_count(), plan.fault_count()),
            plan: plan.base,
            events: plan.events,
            command: None,
            run,
        })
    }

    /// Returns the plan with its triggers and operator actions.
    pub fn plan_with_events(&self) -> Plan {
        Plan::from(self.plan.clone()).with(|plan| plan.events.clone_from(&self.events))
    }

    /// Sets the command that the HTML page shows for reproducing the run.
    pub fn set_command(&mut self, command: String) {
        self.command = Some(command);
    }

    /// Describes the run, one line per event.
    pub fn story(&self) -> Vec<String> {
        story::with_messages(&self.run.timeline)
    }

    /// Renders the run as an HTML page.
    pub fn page(&self) -> String {
        self.page_in(Path::new(""))
    }

    fn page_in(&self, directory: &Path) -> String {
        self.run.page(&self.reproduce(directory))
    }

    /// Writes the plan and the HTML page to a directory. Returns the path of the plan file.
    ///
    /// # Errors
    /// Fails if the directory is not writable.
    #[allow(
        clippy::disallowed_methods,
        reason = "it is written when the run is over"
    )]
    pub fn save(&self, directory: impl AsRef<Path>) -> io::Result<PathBuf> {
        let directory = directory.as_ref();
        std::fs::create_dir_all(directory)?;
        let plan = directory.join(self.file());
        std::fs::write(&plan, self.plan_with_events().to_short_json())?;
        std::fs::write(plan.with_extension("html"), self.page_in(directory))?;
        Ok(plan)
    }

    fn file(&self) -> String {
        let sanitize = |c: char| {
            if c.is_alphanumeric() || c == '-' || c == '_' {
                c
            } else {
                '-'
            }
        };
        let name: String = self.plan.scenario.chars().map(sanitize).collect();
        format!("{name}.json")
    }

    fn reproduce(&self, directory: &Path) -> String {
        let file = directory.join(self.file());
        let default = || format!("HOLDFAST_PLAN={} cargo run", file.display());
        self.command.clone().unwrap_or_else(default)
    }
}

impl fmt::Display for Found {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (drawn, left) = self.faults;
        writeln!(
            f,
            "{}, seed {}, with {left} of {drawn} faults{}:",
            self.plan.scenario,
            self.plan.seed,
            network(&self.plan)
        )?;
        for line in self.story() {
            writeln!(f, "| {line}")?;
        }
        Ok(())
    }
}

/// Describes the network's packet loss, duplication and reordering.
fn network(plan: &FaultPlan) -> String {
    let network = &plan.network;
    let mut text = String::new();
    for (share, label) in [(network.loss, "lost"), (network.duplication, "doubled")] {
        if share > 0.0 {
            text += &format!(", {:.1} % of messages {label}", share * 100.0);
        }
    }
    if network.order == PacketOrder::Independent {
        text += ", with reordering";
    }
    text
}
