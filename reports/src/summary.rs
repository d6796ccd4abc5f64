//! Aggregates records into summary rows: what ran, the marks reached, and the violations.

use crate::ReportError;
use crate::table::{Align, Table, grouped, short, three_digits, wrapped};
use holdfast_record::{Lane, SeedRecord, coverage::is_coverage_mark};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The terminal width that the tables are designed for, in characters.
pub const WIDTH: usize = 120;

/// The statistics of a run. Rows are sorted by scenario, lane and name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Summary {
    /// One row per scenario and lane.
    pub lanes: Vec<LaneSummary>,
    /// One row per scenario, lane and mark.
    pub marks: Vec<MarkSummary>,
    /// One row per scenario, lane and violated property.
    pub failures: Vec<FailureSummary>,
}

/// The statistics of one scenario in one lane.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LaneSummary {
    /// The scenario.
    pub scenario: String,
    /// The lane.
    pub lane: Lane,
    /// The number of seeds run.
    pub seeds: u64,
    /// The total simulated time of all seeds, in hours.
    pub simulated_hours: f64,
    /// Client operations that received a response.
    pub operations: u64,
    /// Client operations whose outcome stayed unknown.
    pub unknown: u64,
    /// Messages handled.
    pub messages: u64,
    /// Faults that took effect, by kind. Kinds with a count of 0 are omitted.
    pub faults: BTreeMap<String, u64>,
    /// The number of seeds with a violation.
    pub failures: u64,
    /// Simulated seconds per CPU second.
    pub speedup: f64,
    /// Messages per CPU second.
    pub messages_per_cpu_second: f64,
    /// CPU milliseconds per seed, on average.
    pub cpu_ms_per_seed: f64,
}

/// The hit statistics of a mark.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MarkSummary {
    /// The scenario.
    pub scenario: String,
    /// The lane.
    pub lane: Lane,
    /// The mark's name.
    pub mark: String,
    /// The total hit count over all seeds.
    pub count: u64,
    /// The number of seeds that reached it.
    pub seeds: u64,
    /// The number of seeds that declared it.
    pub of_seeds: u64,
}

/// The violation statistics of a property.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureSummary {
    /// The scenario.
    pub scenario: String,
    /// The lane.
    pub lane: Lane,
    /// The property.
    pub property: String,
    /// The number of seeds that violated it.
    pub seeds: u64,
    /// The lowest such seed.
    pub first_seed: u64,
    /// The failure message of that seed.
    pub message: String,
}

impl Summary {
    /// Returns the marks that no seed reached.
    pub fn unreached(&self) -> impl Iterator<Item = &MarkSummary> {
        self.marks.iter().filter(|mark| mark.count == 0)
    }
}

/// Aggregates records of any scenarios and lanes, in any order. A duplicate seed is counted twice.
pub fn aggregate(records: &[SeedRecord]) -> Result<Summary, ReportError> {
    let mut groups: BTreeMap<(&str, Lane), Vec<&SeedRecord>> = BTreeMap::new();
    for record in records {
        let group = groups.entry((&record.scenario, record.lane));
        group.or_default().push(record);
    }
    let mut summary = Summary::default();
    for ((scenario, lane), records) in groups {
        summary.lanes.push(lane_summary(scenario, lane, &records));
        summary.marks.extend(marks(scenario, lane, &records));
        summary.failures.extend(failures(scenario, lane, &records));
    }
    Ok(summary)
}

fn lane_summary(scenario: &str, lane: Lane, records: &[&SeedRecord]) -> LaneSummary {
    let sum = |number: fn(&SeedRecord) -> u64| records.iter().map(|r| number(r)).sum::<u64>();
    let mut faults = BTreeMap::new();
    for (kind, count) in records.iter().flat_map(|r| &r.faults) {
        if *count > 0 {
            *faults.entry(kind.clone()).or_default() += count;
        }
    }
    let cpu_seconds = sum(|r| r.cpu_ns) as f64 / 1e9;
    let per_cpu_second = |n: f64| {
        if cpu_seconds > 0.0 {
            n / cpu_seconds
        } else {
            0.0
        }
    };
    let simulated_seconds = sum(|r| r.simulated_ns) as f64 / 1e9;
    let messages = sum(|r| r.messages);
    LaneSummary {
        scenario: scenario.to_owned(),
        lane,
        seeds: records.len() as u64,
        simulated_hours: simulated_seconds / 3600.0,
        operations: sum(|r| r.operations),
        unknown: sum(|r| r.unknown),
        messages,
        faults,
        failures: sum(|r| r.failure.is_some().into()),
        speedup: per_cpu_second(simulated_seconds),
        messages_per_cpu_second: per_cpu_second(messages as f64),
        cpu_ms_per_seed: cpu_seconds * 1e3 / records.len() as f64,
    }
}

fn marks(scenario: &str, lane: Lane, records: &[&SeedRecord]) -> Vec<MarkSummary> {
    let mut marks: BTreeMap<&String, MarkSummary> = BTreeMap::new();
    let all = records.iter().flat_map(|r| &r.marks);
    for (mark, count) in all.filter(|(mark, _)| !is_coverage_mark(mark)) {
        let row = marks.entry(mark).or_insert_with(|| MarkSummary {
            scenario: scenario.to_owned(),
            lane,
            mark: mark.clone(),
            count: 0,
            seeds: 0,
            of_seeds: 0,
        });
        row.count += count;
        row.seeds += u64::from(*count > 0);
        row.of_seeds += 1;
    }
    marks.into_values().collect()
}

fn failures(scenario: &str, lane: Lane, records: &[&SeedRecord]) -> Vec<FailureSummary> {
    let mut failures: BTreeMap<&String, FailureSummary> = BTreeMap::new();
    for record in records {
        let Some(failure) = &record.failure else {
            continue;
        };
        let row = failures
            .entry(&failure.property)
            .or_insert_with(|| FailureSummary {
                scenario: scenario.to_owned(),
                lane,
                property: failure.property.clone(),
                seeds: 0,
                first_seed: u64::MAX,
                message: String::new(),
            });
        row.seeds += 1;
        if record.seed < row.first_seed {
            row.first_seed = record.seed;
            row.message.clone_from(&failure.message);
        }
    }
    failures.into_values().collect()
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.lanes_table())?;
        writeln!(
            f,
            "sim. h: simulated hours; sim/CPU: simulated seconds per CPU second; ms/seed: CPU milliseconds per seed\n"
        )?;
        for lane in self.lanes.iter().filter(|lane| !lane.faults.is_empty()) {
            let items: Vec<String> = lane
                .faults
                .iter()
                .map(|(kind, count)| format!("{kind} {}", grouped(*count)))
                .collect();
            let label = format!("faults, {} {}", lane.scenario, lane.lane);
            write!(f, "{}", wrapped(&label, &items, WIDTH))?;
        }
        if !self.marks.is_empty() {
            write!(f, "\n{}", self.marks_table())?;
        }
        if !self.failures.is_empty() {
            write!(f, "\n{}", self.failures_table())?;
        }
        Ok(())
    }
}

impl Summary {
    fn lanes_table(&self) -> Table {
        use Align::{Left, Right};
        let mut table = Table::new(&[
            ("scenario", Left),
            ("lane", Left),
            ("seeds", Right),
            ("sim. h", Right),
            ("operations", Right),
            ("unknown", Right),
            ("messages", Right),
            ("faults", Right),
            ("failures", Right),
            ("sim/CPU", Right),
            ("msgs/CPU s", Right),
            ("ms/seed", Right),
        ]);
        for row in &self.lanes {
            table.row(vec![
                row.scenario.clone(),
                row.lane.to_string(),
                grouped(row.seeds),
                three_digits(row.simulated_hours),
                grouped(row.operations),
                grouped(row.unknown),
                short(row.messages as f64),
                grouped(row.faults.values().sum()),
                grouped(row.failures),
                format!("{}×", short(row.speedup)),
                short(row.messages_per_cpu_second),
                three_digits(row.cpu_ms_per_seed),
            ]);
        }
        table
    }

    fn marks_table(&self) -> Table {
        use Align::{Left, Right};
        let mut table = Table::new(&[
            ("mark", Left),
            ("scenario", Left),
            ("lane", Left),
            ("reached", Right),
            ("in seeds", Right),
            ("of", Right),
            ("", Left),
        ]);
        for row in &self.marks {
            table.row(vec![
                row.mark.clone(),
                row.scenario.clone(),
                row.lane.to_string(),
                grouped(row.count),
                grouped(row.seeds),
                grouped(row.of_seeds),
                String::from(if row.count == 0 { "not reached" } else { "" }),
            ]);
        }
        table
    }

    fn failures_table(&self) -> Table {
        use Align::{Left, Right};
        let mut table = Table::new(&[
            ("violated property", Left),
            ("scenario", Left),
            ("lane", Left),
            ("seeds", Right),
            ("first seed", Right),
            ("message", Left),
        ]);
        for row in &self.failures {
            table.row(vec![
                row.property.clone(),
                row.scenario.clone(),
                row.lane.to_string(),
                grouped(row.seeds),
                row.first_seed.to_string(),
                first_line(&row.message),
            ]);
        }
        table
    }
}

/// Returns the first line of a message, truncated to fit a table.
fn first_line(message: &str) -> String {
    const LONGEST: usize = 60;
    let line = message.lines().next().unwrap_or("");
    if line.chars().count() > LONGEST {
        let mut cut: String = line.chars().take(LONGEST - 1).collect();
        cut.push('…');
        return cut;
    }
    line.to_string()
}
