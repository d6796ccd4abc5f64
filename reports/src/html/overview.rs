//! The page of a whole run.

use super::injected;
use crate::summary::{FailureSummary, LaneSummary, Summary};
use crate::table::{grouped, short, three_digits};
use askama::Template;
use holdfast_record::Lane;
use std::collections::BTreeMap;

pub(super) const OVERVIEW_STYLE: &str = include_str!("overview.css");

/// The contents of a run's page.
#[derive(Clone, Copy, Debug)]
pub struct Overview<'a> {
    /// Whether the run passed.
    pub passed: bool,
    /// A one-line verdict.
    pub verdict: &'a str,
    /// The run's statistics.
    pub summary: &'a Summary,
    /// The scenarios, by name.
    pub scenarios: &'a BTreeMap<&'a str, Looked<'a>>,
    /// Seeds that have pages of their own.
    pub shown: &'a [Shown],
}

/// The description of a scenario.
#[derive(Clone, Copy, Debug)]
pub struct Looked<'a> {
    /// A one-line description of what it runs.
    pub description: &'a str,
    /// The kinds of bug that it looks for.
    pub finds: &'a [String],
}

/// A seed that has a page of its own.
#[derive(Clone, Debug)]
pub struct Shown {
    /// The scenario.
    pub scenario: String,
    /// The lane.
    pub lane: Lane,
    /// The seed.
    pub seed: u64,
    /// The file name of the page, in the same directory.
    pub file: String,
}

/// Renders the page. All text is escaped, so it cannot inject markup or script.
pub fn overview(run: &Overview<'_>) -> String {
    OverviewPage { run }.to_string()
}

#[derive(Template)]
#[template(path = "overview.html")]
struct OverviewPage<'a> {
    run: &'a Overview<'a>,
}

impl OverviewPage<'_> {
    /// Returns the seeds of a lane that have a page.
    fn pages(&self, lane: &LaneSummary) -> Vec<&Shown> {
        let pages = self.run.shown.iter();
        pages
            .filter(|page| page.scenario == lane.scenario && page.lane == lane.lane)
            .collect()
    }

    /// Returns the page of a failure's first seed.
    fn first_page(&self, row: &FailureSummary) -> Option<&Shown> {
        self.run.shown.iter().find(|page| {
            (&page.scenario, page.lane, page.seed) == (&row.scenario, row.lane, row.first_seed)
        })
    }
}

/// Returns a lane's simulated time, operations, messages, faults and speedup.
fn figures(lane: &LaneSummary) -> [String; 5] {
    [
        format!("{} h", three_digits(lane.simulated_hours)),
        grouped(lane.operations),
        short(lane.messages as f64),
        grouped(injected(&lane.faults)),
        format!("{}×", short(lane.speedup)),
    ]
}
