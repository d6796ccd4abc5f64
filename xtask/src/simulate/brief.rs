//! The short summary of a simulation, about ten lines, and the HTML overview of the whole run.

use super::{Outcome, Page, Target, coverage, outcome::COVERAGE};
use crate::build::CORE;
use holdfast_reports::html::{self, Looked, Overview, Shown};
use holdfast_reports::table::{grouped, short, wrapped};
use std::collections::BTreeMap;
use std::fmt;

/// The maximum line width, in characters.
const WIDTH: usize = 110;
/// Fault categories for the summary, each with the fault kinds that it counts. The HTML overview lists all kinds.
const FAULTS: [(&str, &[&str]); 8] = [
    ("process kills", &["kill"]),
    ("power cuts", &["power_cut"]),
    ("partitions", &["partition", "isolate", "one_way", "bridge"]),
    ("clock faults", &["clock_drift", "clock_step"]),
    ("fsync failures", &["sync_error"]),
    (
        "lost or torn writes",
        &["sectors_lost", "sectors_torn", "sectors_garbled"],
    ),
    ("process pauses", &["pause"]),
    (
        "malicious messages",
        &["forged-source", "bogus-contacts", "overlong-answer"],
    ),
];
/// The number of bug classes to list: the most severe of each scenario first, then the next ones.
const FINDS: usize = 8;

/// A short summary of a run: the scenarios, faults and checks, the report to open, and suggested next commands.
#[derive(Debug)]
pub struct Brief<'a>(&'a Outcome);

impl Outcome {
    /// Returns the short summary, which still shows problems in full.
    pub fn brief(&self) -> Brief<'_> {
        Brief(self)
    }
}

impl fmt::Display for Brief<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let outcome = self.0;
        writeln!(f)?;
        outcome.write_problems(f)?;
        outcome.write_failures(f)?;
        let lines = [
            ("scenarios", self.tried()),
            ("faults", self.faults()),
            ("checks", self.finds()),
        ];
        for (label, items) in lines.iter().filter(|(_, items)| !items.is_empty()) {
            write!(f, "{}", wrapped(&format!("{label:<10}"), items, WIDTH))?;
        }
        if let Some(gaps) = &outcome.gaps {
            let headline = coverage::headline(gaps);
            writeln!(
                f,
                "{:<10}  {headline}; {COVERAGE} lists the rest",
                "operations"
            )?;
        }
        for search in &outcome.searches {
            writeln!(f, "{search}")?;
        }
        writeln!(f, "{:<10}  {}", "report", self.page())?;
        for (n, (command, description)) in self.next().iter().enumerate() {
            let label = if n == 0 { "next" } else { "" };
            writeln!(f, "{label:<10}  {command:<62}  {description}")?;
        }
        writeln!(f, "simulate: {}", outcome.closing())
    }
}

impl Brief<'_> {
    /// Returns each scenario with its simulated time, followed by the total number of operations. There is no total time:
    /// an hour of a large DHT costs as much as a minute of a cluster.
    fn tried(&self) -> Vec<String> {
        let lanes = &self.0.summary.lanes;
        let mut names: Vec<String> = Vec::new();
        for target in self.0.targets() {
            let own = lanes.iter().filter(|lane| lane.scenario == target.scenario);
            let time = simulated_time(own.map(|lane| lane.simulated_hours).sum());
            let name = format!("{} ({time})", target.scenario);
            if !names.contains(&name) {
                names.push(name);
            }
        }
        let operations: u64 = lanes.iter().map(|lane| lane.operations).sum();
        names.push(match operations {
            0..1_000 => format!("{operations} operations"),
            _ => format!("{} operations", short(operations as f64)),
        });
        names
    }

    /// Returns the counts of injected faults.
    fn faults(&self) -> Vec<String> {
        let lanes = &self.0.summary.lanes;
        let count = |kinds: &[&str]| -> u64 {
            let all = lanes.iter().flat_map(|lane| &lane.faults);
            let these = all.filter(|(kind, _)| kinds.contains(&kind.as_str()));
            these.map(|(_, count)| count).sum()
        };
        let counts = FAULTS.iter().map(|(words, kinds)| (words, count(kinds)));
        counts
            .filter(|(_, count)| *count > 0)
            .map(|(words, count)| format!("{} {words}", grouped(count)))
            .collect()
    }

    fn finds(&self) -> Vec<String> {
        let targets = self.0.targets();
        let longest = targets.iter().map(|p| p.finds.len()).max().unwrap_or(0);
        let mut finds: Vec<String> = Vec::new();
        for nth in 0..longest {
            for kind in targets.iter().filter_map(|target| target.finds.get(nth)) {
                if !finds.contains(kind) {
                    finds.push(kind.clone());
                }
            }
        }
        let more = finds.len().saturating_sub(FINDS);
        finds.truncate(FINDS);
        if more > 0 {
            finds.push(format!("and {more} more bug classes"));
        }
        finds
    }

    /// Returns the report to open: that of the first failure, or else the overview.
    fn page(&self) -> String {
        let first = self.0.failures.first().and_then(|broken| {
            let of = |page: &&Page| page.scenario == broken.scenario && page.seed == broken.seed;
            self.0.pages.iter().find(of)
        });
        let smaller = self.0.failures.first().and_then(|b| b.smaller.as_ref());
        let first = first.map(|page| smaller.map_or(&page.page, |smaller| &smaller.page));
        match first {
            Some(page) => {
                format!(
                    "{}  (message-level timeline of the failure)",
                    page.display()
                )
            }
            None => format!(
                "{}  (statistics and message-level timelines)",
                self.0.overview().display()
            ),
        }
    }

    fn next(&self) -> Vec<(String, &'static str)> {
        if let Some(broken) = self.0.failures.first() {
            return vec![(broken.reproduce.clone(), "reproduce the failure")];
        }
        let mut targets = self.0.targets().iter();
        let is_core = targets.all(|target| CORE.contains(&target.scenario.as_str()));
        let description = match self.0.targets() {
            [first, rest @ ..] if rest.iter().all(|target| target.scenario == first.scenario) => {
                format!(" {}", first.scenario)
            }
            _ if is_core => " --core".to_owned(),
            _ => String::new(),
        };
        vec![
            (
                "cargo xtask bugs --mutant read-before-commit-in-term".to_owned(),
                "plant a known etcd bug and detect it",
            ),
            (
                format!("cargo xtask simulate{description} --minutes 10 --fresh"),
                "run longer, with new seeds",
            ),
        ]
    }
}

fn simulated_time(hours: f64) -> String {
    let (count, unit) = match hours {
        48.0.. => (hours / 24.0, "days"),
        1.0.. => (hours, "hours"),
        _ => (hours * 60.0, "minutes"),
    };
    format!("{} simulated {unit}", short(count))
}

/// Renders the HTML overview of the whole run.
pub(super) fn overview(outcome: &Outcome) -> String {
    let file = |page: &Page| {
        let name = page.page.file_name().unwrap_or_default();
        name.to_string_lossy().into_owned()
    };
    let shown: Vec<Shown> = outcome
        .pages
        .iter()
        .map(|page| Shown {
            scenario: page.scenario.clone(),
            lane: page.lane,
            seed: page.seed,
            file: file(page),
        })
        .collect();
    let targets = outcome.targets();
    fn looked(target: &Target) -> Looked<'_> {
        Looked {
            description: &target.description,
            finds: &target.finds,
        }
    }
    let scenarios: BTreeMap<&str, Looked> = targets
        .iter()
        .map(|target| (target.scenario.as_str(), looked(target)))
        .collect();
    html::overview(&Overview {
        passed: outcome.passed,
        verdict: &outcome.closing(),
        summary: &outcome.summary,
        scenarios: &scenarios,
        shown: &shown,
    })
}
