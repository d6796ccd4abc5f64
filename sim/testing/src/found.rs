//! The result of a search.

use holdfast_record::{Failure, TimelineEvent};
use holdfast_reports::{
    html::{self, Page},
    story,
};
use holdfast_sim::{
    plan::Plan,
    runner::{Counterexample, Run},
};
use std::{
    fmt, io,
    path::{Path, PathBuf},
};

/// A failed run after shrinking. `Display` prints its events.
#[derive(Clone, Debug)]
pub struct Found {
    /// The violated property.
    pub failure: Failure,
    /// The plan of the run.
    pub plan: Plan,
    /// The number of faults before and after shrinking.
    pub faults: (usize, usize),
    heading: String,
    /// The command that reproduces the run, unless it is the default.
    command: Option<String>,
    run: Run,
}

impl Found {
    pub(crate) fn new(mut found: Counterexample) -> Found {
        if let Some(turn) = &found.turning_point {
            let events = &mut found.run.timeline.events;
            events.insert(0, story::turning(turn));
            events.sort_by_key(TimelineEvent::at);
        }
        Found {
            heading: found.heading(),
            faults: (found.original_faults, found.plan.fault_count()),
            failure: found.failure,
            plan: found.plan,
            command: None,
            run: found.run,
        }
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
        html::page(&Page {
            record: &self.run.record,
            timeline: &self.run.timeline,
            reproduce: &self.reproduce(directory),
        })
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
        std::fs::write(&plan, self.plan.to_short_json())?;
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
        writeln!(f, "{}:", self.heading)?;
        for line in self.story() {
            writeln!(f, "| {line}")?;
        }
        Ok(())
    }
}
