//! Lists the faults that took effect, and finds the parts of a file that had no effect in any seed.

use super::Verdict;
use crate::{
    Scenario,
    file::{Expect, Time},
    run::Measurement,
};
use holdfast_sim::full::{FaultEffect, FaultId, FaultOutcome};
use std::collections::BTreeMap;

/// The maximum number of faults of one run that are listed.
const MAX_SHOWN: usize = 30;

/// A part of a file. It is the same in all variants of a sweep.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    /// The `[[fault]]` with this index.
    Fault(usize),
    /// Any other part, by its name.
    Named(String),
}

/// The parts of a file that had no effect, or never all of it, each with its explanation.
pub(super) type Ineffective = BTreeMap<Part, String>;

/// The outcomes of a file's runs.
pub(super) struct Effects<'a> {
    scenario: &'a Scenario,
    runs: &'a [Measurement],
    /// The outcomes of each `[[fault]]`, one for each run.
    written: Vec<Vec<&'a FaultOutcome>>,
    /// The outcomes of the random faults, by their name in `[random]`.
    random: BTreeMap<&'a str, Vec<&'a FaultOutcome>>,
}

impl<'a> Effects<'a> {
    /// `runs` must be those of the scenario's own plans.
    pub fn new(scenario: &'a Scenario, runs: &'a [Measurement]) -> Self {
        let mut written = vec![Vec::new(); scenario.file.fault.len()];
        let mut random = BTreeMap::<_, Vec<_>>::new();
        for run in runs {
            let ids = scenario.fault_ids(&scenario.plan(run.run.record.seed));
            for outcome in &run.outcomes {
                match ids.iter().position(|id| *id == outcome.id) {
                    Some(index) => written[index].push(outcome),
                    None => random
                        .entry(crate::file::family(&outcome.kind))
                        .or_default()
                        .push(outcome),
                }
            }
        }
        Effects {
            scenario,
            runs,
            written,
            random,
        }
    }

    /// Prints how often each fault took effect.
    pub fn print(&self) {
        if self.written.is_empty() && self.random.is_empty() {
            return println!("  faults: none");
        }
        println!("  faults:");
        for (index, outcomes) in self.written.iter().enumerate() {
            let full = outcomes
                .iter()
                .filter(|outcome| outcome.effect == FaultEffect::Full);
            let summary = match (full.count(), shortfall(outcomes)) {
                (count, None) => format!("took effect in {count} of {count} seeds"),
                (0, Some(reason)) => reason,
                (count, Some(reason)) => format!(
                    "took effect in {count} of {} seeds; in another, {reason}",
                    outcomes.len()
                ),
            };
            println!("    {}: {summary}", self.label(index));
        }
        for (name, outcomes) in &self.random {
            let count = outcomes
                .iter()
                .filter(|outcome| has_effect(outcome))
                .count();
            println!(
                "    random {name}: {count} of {} took effect",
                outcomes.len()
            );
        }
    }

    fn label(&self, index: usize) -> String {
        let table = self.scenario.file.fault[index].iter();
        let keys = Vec::from_iter(table.map(|(key, value)| format!("{key} = {value}")));
        format!("fault {} ({})", index + 1, keys.join(", "))
    }

    /// Returns the parts of the file that had no effect.
    pub fn ineffective(&self) -> Ineffective {
        let mut parts = Ineffective::new();
        for (index, outcomes) in self.written.iter().enumerate() {
            if outcomes
                .iter()
                .all(|outcome| outcome.effect != FaultEffect::Full)
            {
                let reason = shortfall(outcomes).unwrap_or_default();
                parts.insert(
                    Part::Fault(index),
                    format!("{}: {reason}", self.label(index)),
                );
            }
        }
        let named = [
            self.random_kinds(),
            self.workloads(),
            self.expectations(),
            self.links(),
        ];
        for (name, reason) in named.concat() {
            parts.insert(
                Part::Named(name.clone()),
                format!("{name}: no effect: {reason}"),
            );
        }
        parts
    }

    fn random_kinds(&self) -> Vec<(String, String)> {
        let file = &self.scenario.file;
        // A few seeds that the command line selects cannot be expected to draw every kind.
        let has_all_seeds = self.runs.len() as u64 >= self.scenario.seed_count();
        let Some(random) = file.random.as_ref().filter(|_| has_all_seeds) else {
            return Vec::new();
        };
        let check = |name: String, outcomes: Vec<&FaultOutcome>| {
            let reason = shortfall(&outcomes).map_or_else(
                || "no seed drew it; run more seeds".to_owned(),
                |example| format!("{} were drawn, for example with {example}", outcomes.len()),
            );
            (!outcomes.iter().any(|outcome| has_effect(outcome))).then_some((name, reason))
        };
        let Some(names) = &random.faults else {
            let all = self.random.values().flatten().copied().collect();
            return Vec::from_iter(check("[random]".to_owned(), all));
        };
        let outcomes = |name: &str| self.random.get(name).cloned().unwrap_or_default();
        let names = names.iter();
        names
            .filter_map(|name| check(format!("random `{name}`"), outcomes(name)))
            .collect()
    }

    fn workloads(&self) -> Vec<(String, String)> {
        let requests = || self.runs.iter().flat_map(|run| &run.requests);
        let indexes = self.scenario.measured().map(|(index, _)| index);
        let idle = indexes.filter(|index| requests().all(|request| request.workload != *index));
        let reason = "it had no request to measure before `duration` ended";
        idle.map(|index| (format!("workload {}", index + 1), reason.to_owned()))
            .collect()
    }

    /// Returns the expectations that no run can violate.
    fn expectations(&self) -> Vec<(String, String)> {
        let scenario = self.scenario;
        let mut found = Vec::new();
        let mut check = |table: String, expect: &Expect, timeout: Time| {
            let duration = scenario.file.duration;
            let mut add = |key, reason| found.push((format!("`{key}` of {table}"), reason));
            if expect.availability == Some(0.0) {
                add("availability", "every run has at least 0".to_owned());
            }
            if expect.writes_resume_within >= Some(duration) {
                add(
                    "writes_resume_within",
                    format!("the run lasts only {duration}"),
                );
            }
            if expect.p99_latency >= Some(timeout) {
                let reason =
                    format!("it covers successful requests, and their `timeout` is {timeout}");
                add("p99_latency", reason);
            }
        };
        let timeout = scenario.measured().map(|(_, load)| load.timeout).max();
        check(
            "[expect]".to_owned(),
            &scenario.file.expect,
            timeout.unwrap_or_default(),
        );
        for (index, load) in scenario.measured() {
            check(
                format!("workload {}", index + 1),
                &load.expect,
                load.timeout,
            );
        }
        found
    }

    fn links(&self) -> Vec<(String, String)> {
        let file = &self.scenario.file;
        let is_empty = |region: &&String| {
            let mut loads = self.scenario.measured();
            file.regions[*region].is_empty()
                && loads.all(|(_, load)| load.region.as_ref() != Some(region))
        };
        let check = |(number, link): (usize, &crate::file::Link)| {
            let region = link.between.iter().find(is_empty)?;
            Some((
                format!("link {number}"),
                format!("region `{region}` has no node or client"),
            ))
        };
        (1..).zip(&file.link).filter_map(check).collect()
    }
}

fn has_effect(outcome: &FaultOutcome) -> bool {
    !matches!(outcome.effect, FaultEffect::None(_))
}

/// Describes the first of the outcomes that is not a full effect.
fn shortfall(outcomes: &[&FaultOutcome]) -> Option<String> {
    outcomes.iter().find_map(|outcome| match &outcome.effect {
        FaultEffect::Full => None,
        FaultEffect::Partial(reason) => Some(format!("partial effect: {reason}")),
        FaultEffect::None(reason) => Some(format!("no effect: {reason}")),
    })
}

/// Prints what each fault of one run did, in order of time.
pub(super) fn print_run(outcomes: &[FaultOutcome]) {
    println!(
        "  faults:{}",
        if outcomes.is_empty() { " none" } else { "" }
    );
    let mut outcomes = Vec::from_iter(outcomes);
    outcomes.sort_by_key(|outcome| (outcome.at_ns, matches!(outcome.id, FaultId::Event(_))));
    for outcome in outcomes.iter().take(MAX_SHOWN) {
        let mut line = format!("{:>9.3} s  {}", outcome.at_ns as f64 / 1e9, outcome.kind);
        if !outcome.detail.is_empty() {
            line += &format!(": {}", outcome.detail);
        }
        line.extend(shortfall(&[outcome]).map(|reason| format!(" ({reason})")));
        println!("  {line}");
    }
    if outcomes.len() > MAX_SHOWN {
        println!("    and {} later faults", outcomes.len() - MAX_SHOWN);
    }
}

/// Fails if a part of the file had no effect, and says why.
pub(super) fn verdict(parts: &Ineffective) -> Verdict {
    if parts.is_empty() {
        return Verdict::Passed;
    }
    println!("FAILED: no seed did all that the file describes");
    for explanation in parts.values() {
        println!("  {explanation}");
    }
    Verdict::Failed
}
