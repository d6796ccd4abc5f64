//! Shrinks a failed run to a minimal one that violates the same property, and describes it in a few lines.

use super::one::{read_timeline, timeline_file};
use super::outcome::Outcome;
use crate::XtaskError;
use crate::worker::{Cause, Worker};
use holdfast_record::TimelineEvent;
use holdfast_reports::story::{story, turning};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::path::PathBuf;

/// A shrunk run. Pairs of numbers are before and after shrinking.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Smaller {
    /// The number of faults.
    pub faults: (usize, usize),
    /// The number of client calls.
    pub calls: (usize, usize),
    /// The events of the run, one line each.
    pub story: Vec<String>,
    /// The path of the run's HTML report, relative to the workspace root.
    pub page: PathBuf,
    /// The command that reproduces the run.
    pub reproduce: String,
}

/// Shrinks a failed run and writes the HTML report of the result as `name`. Returns `None` if the run has no plan or
/// cannot be shrunk.
pub(super) fn smaller(
    worker: &Worker,
    cause: &Cause,
    name: &str,
    outcome: &mut Outcome,
) -> Result<Option<Smaller>, XtaskError> {
    let Some(shrunk) = worker.shrink_in_time(cause) else {
        return Ok(None);
    };
    let plan = outcome
        .folder
        .write(&format!("{name}.plan.json"), shrunk.plan.as_bytes())?;
    let mutant = cause.mutant.as_deref();
    let timeline = timeline_file()?;
    let record = worker.replay(
        &cause.scenario,
        Some(cause.lane),
        mutant,
        &outcome.folder.path(&format!("{name}.plan.json")),
        timeline.path(),
    )?;
    let reproduce = super::replay(&cause.scenario, None, &plan, mutant);
    let Some(mut drawn) = read_timeline(timeline.path())? else {
        return Ok(None);
    };
    // Keep the compact form of the plan, because writing the report saves it again.
    drawn.plan = shrunk.plan;
    if let Some(turn) = &shrunk.turn {
        drawn.events.insert(0, turning(turn));
        drawn.events.sort_by_key(TimelineEvent::at);
    }
    outcome.write_page(name, &record, Some(&drawn), &reproduce)?;
    let page = outcome.pages.last().expect("a report was just written");
    Ok(Some(Smaller {
        faults: shrunk.faults,
        calls: shrunk.calls,
        story: story(&drawn),
        page: page.page.clone(),
        reproduce,
    }))
}

impl fmt::Display for Smaller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let faults = self.faults;
        let calls = self.calls;
        writeln!(
            f,
            "  shrunk to {} of {} faults and {} of {} calls:",
            faults.1, faults.0, calls.1, calls.0
        )?;
        for line in &self.story {
            writeln!(f, "  | {line}")?;
        }
        writeln!(f, "  reproduce the shrunk run: {}", self.reproduce)?;
        write!(
            f,
            "  to add a regression test, copy that plan to scenarios/regressions; `cargo xtask test` runs it"
        )
    }
}
