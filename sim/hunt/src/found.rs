//! The result of a hunt.

use holdfast_record::{Failure, SeedRecord, Timeline};
use holdfast_reports::{
    html::{self, Page},
    story,
};
use holdfast_sim::plan::{FaultPlan, PacketOrder};
use std::{
    fmt, io,
    path::{Path, PathBuf},
};

/// A failed run after shrinking. `Display` prints its events.
#[derive(Clone, Debug)]
pub struct Found {
    /// The violated property.
    pub failure: Failure,
    /// The fault plan. [`replay`](crate::replay) runs it again.
    pub plan: FaultPlan,
    /// The number of faults before and after shrinking.
    pub faults: (usize, usize),
    pub(crate) record: SeedRecord,
    pub(crate) timeline: Timeline,
}

impl Found {
    /// Describes the run, one line per event.
    pub fn story(&self) -> Vec<String> {
        story::with_messages(&self.timeline)
    }

    /// Renders the run as an HTML page.
    pub fn page(&self) -> String {
        self.page_in(Path::new(""))
    }

    fn page_in(&self, directory: &Path) -> String {
        html::page(&Page {
            record: &self.record,
            timeline: &self.timeline,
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
        let kept = |c: char| {
            if c.is_alphanumeric() || c == '-' || c == '_' {
                c
            } else {
                '-'
            }
        };
        let name: String = self.plan.scenario.chars().map(kept).collect();
        format!("{name}.json")
    }

    fn reproduce(&self, directory: &Path) -> String {
        let file = directory.join(self.file());
        format!("HOLDFAST_PLAN={} cargo run", file.display())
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
    for (share, what) in [(network.loss, "lost"), (network.duplication, "doubled")] {
        if share > 0.0 {
            text += &format!(", {:.1} % of messages {what}", share * 100.0);
        }
    }
    if network.order == PacketOrder::Independent {
        text += ", with reordering";
    }
    text
}
