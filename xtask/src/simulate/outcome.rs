//! The result of a simulation: its report files, JSON document and text output.

use super::{Search, Target, coverage, reproduce};
use crate::XtaskError;
use holdfast_record::coverage::{Gaps, Inventory};
use holdfast_record::{Lane, SeedRecord, Timeline};
use holdfast_reports::html;
use holdfast_reports::summary::Summary;
use holdfast_reports::table::grouped;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

/// The number of failing seeds printed per property. The JSON document lists all of them.
const MAX_PRINTED_SEEDS: usize = 3;
/// A mark counts as missed if it is not reached in this multiple of the average number of seeds that it needs. That
/// happens by chance once in 500 million runs.
const MISSED_MARK_FACTOR: u64 = 20;

/// The output directory of a run. It is displayed relative to the workspace root.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RunDirectory {
    #[serde(skip)]
    root: PathBuf,
    relative: PathBuf,
}

impl RunDirectory {
    /// Creates an empty directory in `reports/runs`, replacing the output of an earlier run with the same name.
    pub(super) fn create(root: &Path, name: &str) -> Result<Self, XtaskError> {
        let is_plain =
            |character: char| character.is_ascii_alphanumeric() || "-_.".contains(character);
        let relative =
            Path::new("reports/runs").join(name.replace(|character| !is_plain(character), "-"));
        let path = root.join(&relative);
        let operation = |verb: &str| format!("{verb} {}", path.display());
        if path.exists() {
            std::fs::remove_dir_all(&path).map_err(XtaskError::io(operation("empty")))?;
        }
        std::fs::create_dir_all(&path).map_err(XtaskError::io(operation("create")))?;
        Ok(RunDirectory {
            root: root.to_path_buf(),
            relative,
        })
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.root.join(&self.relative).join(name)
    }

    pub(super) fn write(&self, name: &str, bytes: &[u8]) -> Result<PathBuf, XtaskError> {
        let path = self.path(name);
        let operation = format!("write {}", path.display());
        std::fs::write(&path, bytes).map_err(XtaskError::io(operation))?;
        Ok(self.relative.join(name))
    }

    /// Returns the path relative to the workspace root.
    pub fn relative(&self) -> &Path {
        &self.relative
    }
}

/// The result of a simulation, as printed by `--json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Outcome {
    /// Whether the run passed.
    pub passed: bool,
    /// The number of seeds run, excluding determinism reruns.
    pub seeds: u64,
    /// The wall-clock duration in seconds.
    pub seconds: f64,
    /// The planted bug, if any.
    pub mutant: Option<String>,
    /// The directory of records.jsonl, records.parquet and the HTML reports.
    #[serde(rename = "folder")]
    pub directory: RunDirectory,
    /// All failing seeds, ordered by scenario, lane and seed.
    pub failures: Vec<FailedSeed>,
    /// The results of the determinism check, per scenario and lane.
    pub determinism: Vec<Determinism>,
    /// Declared coverage marks that no seed reached.
    pub unreached: Vec<Unreached>,
    /// The states that each lane of a timed run reached.
    pub searches: Vec<Search>,
    /// The HTML reports that were written.
    pub pages: Vec<Page>,
    /// Aggregate statistics.
    pub summary: Summary,
    /// The operations, faults and fault points that never ran. Absent unless a range of full-lane seeds ran.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gaps: Option<Gaps>,
    /// Everything that could have run.
    #[serde(default)]
    pub(super) inventory: Inventory,
    #[serde(skip)]
    pub(super) records: Vec<SeedRecord>,
    /// The scenarios and lanes that ran, in order.
    #[serde(skip)]
    targets: Vec<Target>,
}

/// A shrunk run. Pairs of numbers are before and after shrinking.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShrunkRun {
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

/// A seed that violated a property.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedSeed {
    /// The scenario.
    pub scenario: String,
    /// The lane.
    pub lane: Lane,
    /// The seed.
    pub seed: u64,
    /// The property; `no-panic` if the worker died, `terminates` if it hung.
    pub property: String,
    /// The failure message.
    pub message: String,
    /// The time of the violation, in simulated nanoseconds.
    pub at_ns: u64,
    /// The node on which the violation occurred, if known.
    pub node: Option<u32>,
    /// The command that reproduces the failure.
    pub reproduce: String,
    /// The shrunk run. Present only for the first failure of each scenario and lane.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub smaller: Option<ShrunkRun>,
}

/// The result of rerunning a sample of seeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Determinism {
    /// The scenario.
    pub scenario: String,
    /// The lane.
    pub lane: Lane,
    /// The number of seeds that were rerun, in another process and in reverse order.
    pub seeds: u64,
    /// The seeds whose two runs differed.
    pub divergences: Vec<Divergence>,
}

/// A seed whose two runs differed. Each run is described by its trace hash and any violated property.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Divergence {
    /// The seed.
    pub seed: u64,
    /// The result of the first run.
    pub first: String,
    /// The result of the second run.
    pub second: String,
}

/// A coverage mark that no seed reached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unreached {
    /// The scenario.
    pub scenario: String,
    /// The lane.
    pub lane: Lane,
    /// The mark.
    pub mark: String,
    /// Whether enough seeds ran to rule out chance.
    pub required: bool,
}

/// The HTML report of one seed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// The scenario.
    pub scenario: String,
    /// The lane.
    pub lane: Lane,
    /// The seed.
    pub seed: u64,
    /// The path of the report, relative to the workspace root.
    pub page: PathBuf,
    /// The path of the fault plan for `--replay`, if there is one.
    pub plan: Option<PathBuf>,
}

impl Outcome {
    /// Creates an empty outcome.
    pub(super) fn new(directory: RunDirectory, mutant: Option<String>) -> Self {
        Outcome {
            passed: false,
            seeds: 0,
            seconds: 0.0,
            mutant,
            directory,
            failures: Vec::new(),
            determinism: Vec::new(),
            unreached: Vec::new(),
            searches: Vec::new(),
            pages: Vec::new(),
            summary: Summary::default(),
            gaps: None,
            inventory: Inventory::default(),
            records: Vec::new(),
            targets: Vec::new(),
        }
    }

    /// Adds the records of a scenario and lane, one per seed. If `marks_count` is set, a mark that is unreached after
    /// many times the seeds it usually needs fails the run.
    pub(super) fn add(&mut self, target: &Target, records: Vec<SeedRecord>, marks_count: bool) {
        self.targets.push(target.clone());
        let ran = records.len() as u64;
        for mark in &target.info.marks {
            let mut counts = records.iter().filter_map(|r| r.marks.get(mark));
            if !counts.any(|count| *count > 0) {
                let every = target.info.mark_every.get(mark);
                let is_missed =
                    every.is_some_and(|every| ran >= every.saturating_mul(MISSED_MARK_FACTOR));
                self.unreached.push(Unreached {
                    scenario: target.scenario.clone(),
                    lane: target.info.lane,
                    mark: mark.clone(),
                    required: marks_count && is_missed,
                });
            }
        }
        self.add_records(records);
    }

    /// Adds more records for a scenario and lane that was already added.
    pub(super) fn add_records(&mut self, records: Vec<SeedRecord>) {
        for record in &records {
            let Some(failure) = &record.failure else {
                continue;
            };
            let mutant = self.mutant.as_deref();
            self.failures.push(FailedSeed {
                scenario: record.scenario.clone(),
                lane: record.lane,
                seed: record.seed,
                property: failure.property.clone(),
                message: failure.message.clone(),
                at_ns: failure.at_ns,
                node: failure.node,
                reproduce: reproduce(&record.scenario, record.lane, record.seed, mutant),
                smaller: None,
            });
        }
        self.seeds += records.len() as u64;
        self.records.extend(records);
    }

    /// Returns the record of the lowest failing seed of a scenario and lane.
    pub(super) fn first_failure(&self, target: &Target) -> Option<&SeedRecord> {
        let failed = self.records.iter().filter(|r| r.failure.is_some());
        failed
            .filter(|r| target.holds(&r.scenario, r.lane))
            .min_by_key(|r| r.seed)
    }

    /// Returns the record with the most kinds of faults among the first `of` seeds of a scenario and lane.
    pub(super) fn eventful(&self, target: &Target, of: usize) -> Option<&SeedRecord> {
        let matches_target = |r: &&SeedRecord| target.holds(&r.scenario, r.lane);
        let kinds = |r: &SeedRecord| r.faults.values().filter(|count| **count > 0).count();
        let first = self.records.iter().filter(matches_target).take(of);
        first.max_by_key(|r| (kinds(r), std::cmp::Reverse(r.seed)))
    }

    /// Writes a seed's HTML report and plan. Does nothing without a timeline, which a crashed worker does not write.
    pub(super) fn write_page(
        &mut self,
        name: &str,
        record: &SeedRecord,
        timeline: Option<&Timeline>,
        reproduce: &str,
    ) -> Result<(), XtaskError> {
        let Some(timeline) = timeline else {
            return Ok(());
        };
        let page = html::Page {
            record,
            timeline,
            reproduce,
        };
        let html = html::page(&page);
        let plan = match timeline.plan.as_str() {
            "" => None,
            plan => {
                let name = format!("{name}.plan.json");
                Some(self.directory.write(&name, plan.as_bytes())?)
            }
        };
        self.pages.push(Page {
            scenario: record.scenario.clone(),
            lane: record.lane,
            seed: record.seed,
            page: self
                .directory
                .write(&format!("{name}.html"), html.as_bytes())?,
            plan,
        });
        Ok(())
    }
}

/// The file name of the HTML overview.
pub(super) const OVERVIEW: &str = "index.html";
/// The file name of the list of everything that never ran.
pub(super) const COVERAGE: &str = "coverage.txt";

/// Formats the full results as tables.
impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.summary)?;
        for determinism in &self.determinism {
            writeln!(f, "{determinism}")?;
        }
        for search in &self.searches {
            writeln!(f, "{search}")?;
        }
        if let Some(gaps) = &self.gaps {
            write!(f, "{}", coverage::lists(gaps))?;
        }
        self.write_unreached(f)?;
        self.write_failures(f)?;
        for page in &self.pages {
            let Page {
                scenario,
                lane,
                seed,
                page,
                plan,
            } = page;
            writeln!(
                f,
                "report for {scenario} {lane} seed {seed}: {}",
                page.display()
            )?;
            if let Some(plan) = plan {
                writeln!(f, "  fault plan for --replay: {}", plan.display())?;
            }
        }
        writeln!(f, "records: {}", self.directory.relative().display())?;
        writeln!(f, "simulate: {}", self.closing())
    }
}

impl Outcome {
    /// Returns the path of the HTML overview, relative to the workspace root.
    pub fn overview(&self) -> PathBuf {
        self.directory.relative().join(OVERVIEW)
    }

    /// Returns the scenarios and lanes that ran, in order.
    pub(super) fn targets(&self) -> &[Target] {
        &self.targets
    }

    /// Writes the problems other than failures: nondeterministic seeds and missed marks.
    pub(super) fn write_problems(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for determinism in &self.determinism {
            if !determinism.divergences.is_empty() {
                writeln!(f, "{determinism}")?;
            }
        }
        self.write_unreached(f)
    }

    fn write_unreached(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for mark in self.unreached.iter().filter(|mark| mark.required) {
            let Unreached {
                scenario,
                lane,
                mark,
                ..
            } = mark;
            writeln!(
                f,
                "UNREACHED: no seed of {scenario} {lane} reached the mark `{mark}`"
            )?;
        }
        Ok(())
    }

    pub(super) fn write_failures(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut printed: BTreeMap<(&str, Lane, &str), usize> = BTreeMap::new();
        for broken in &self.failures {
            let count = printed
                .entry((&broken.scenario, broken.lane, &broken.property))
                .or_default();
            *count += 1;
            if *count <= MAX_PRINTED_SEEDS {
                writeln!(f, "{broken}")?;
            }
        }
        for ((scenario, lane, property), count) in printed {
            if count > MAX_PRINTED_SEEDS {
                let more = count - MAX_PRINTED_SEEDS;
                writeln!(
                    f,
                    "... and {property} was violated in {more} more seeds of {scenario} {lane}"
                )?;
            }
        }
        Ok(())
    }

    /// Returns the one-line verdict.
    pub(super) fn closing(&self) -> String {
        let seeds = format!("{} in {:.1} s", seeds_of(self.seeds), self.seconds);
        if self.passed {
            return format!("PASSED, {seeds}");
        }
        let mut problems = Vec::new();
        if !self.failures.is_empty() {
            problems.push(format!(
                "a property was violated in {}",
                seeds_of(self.failures.len() as u64)
            ));
        }
        let diverged: usize = self.determinism.iter().map(|d| d.divergences.len()).sum();
        if diverged > 0 {
            problems.push(format!("{diverged} seeds were nondeterministic"));
        }
        let unreached = self.unreached.iter().filter(|mark| mark.required).count();
        if unreached > 0 {
            problems.push(format!("{unreached} coverage marks were never reached"));
        }
        format!("FAILED, {seeds}: {}", problems.join(", "))
    }
}

fn seeds_of(count: u64) -> String {
    let s = if count == 1 { "" } else { "s" };
    format!("{} seed{s}", grouped(count))
}

impl fmt::Display for Determinism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Determinism {
            scenario,
            lane,
            seeds,
            divergences,
        } = self;
        write!(f, "determinism, {scenario} {lane}: ")?;
        if divergences.is_empty() {
            return write!(
                f,
                "{seeds} seeds ran twice, in different processes and orders, with identical traces"
            );
        }
        write!(f, "{} seeds were NONDETERMINISTIC", divergences.len())?;
        for Divergence {
            seed,
            first,
            second,
        } in divergences.iter().take(MAX_PRINTED_SEEDS)
        {
            write!(f, "\n  seed {seed}: {first}, then {second}")?;
        }
        Ok(())
    }
}

impl fmt::Display for FailedSeed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let FailedSeed {
            scenario,
            lane,
            seed,
            property,
            message,
            smaller,
            ..
        } = self;
        writeln!(f, "FAILED: {scenario} {lane} seed {seed}: {property}")?;
        for line in message.lines() {
            writeln!(f, "  | {line}")?;
        }
        write!(f, "  reproduce: {}", self.reproduce)?;
        match smaller {
            Some(smaller) => write!(f, "\n{smaller}"),
            None => Ok(()),
        }
    }
}

impl fmt::Display for ShrunkRun {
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
