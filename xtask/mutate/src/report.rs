//! The results of a run, as JSON and as text.

use super::mutant::Mutant;
use super::trial::Outcome;
use serde::Serialize;
use std::fmt;

/// The results for all mutants, as printed by `--json`.
#[derive(Serialize)]
pub(super) struct Report<'a> {
    /// The number of mutants from which the sample was drawn.
    pub population: usize,
    pub sample: u64,
    pub cpu_seconds: u64,
    #[serde(flatten)]
    pub totals: Totals,
    pub mutants: Vec<Trial<'a>>,
}

#[derive(Default, Serialize)]
pub(super) struct Totals {
    pub killed: usize,
    pub survived: usize,
    pub no_effect: usize,
    pub never_reached: usize,
    pub equivalent: usize,
}

#[derive(Serialize)]
pub(super) struct Trial<'a> {
    #[serde(flatten)]
    pub mutant: &'a Mutant,
    #[serde(flatten)]
    pub outcome: Outcome,
}

impl Totals {
    pub(super) fn of(trials: &[Trial<'_>]) -> Totals {
        let mut totals = Totals::default();
        for trial in trials {
            match trial.outcome {
                Outcome::Killed { .. } => totals.killed += 1,
                Outcome::Survived { .. } => totals.survived += 1,
                Outcome::NoEffect { .. } => totals.no_effect += 1,
                Outcome::NeverReached => totals.never_reached += 1,
                Outcome::Equivalent { .. } => totals.equivalent += 1,
            }
        }
        totals
    }
}

impl fmt::Display for Trial<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}: ", self.mutant)?;
        match &self.outcome {
            Outcome::Killed { cpu_seconds, by } => write!(
                out,
                "killed after {cpu_seconds:.1} s by {} {} seed {} ({})",
                by.scenario, by.lane, by.seed, by.property
            ),
            Outcome::Survived { changed_traces } => {
                write!(out, "survived (changed traces: {changed_traces})")
            }
            Outcome::NoEffect { was_triggered } if *was_triggered => write!(out, "no effect"),
            Outcome::NoEffect { .. } => {
                write!(
                    out,
                    "no effect (no seed had the boundary value or the error)"
                )
            }
            Outcome::NeverReached => write!(out, "never reached"),
            Outcome::Equivalent { reason } => write!(out, "equivalent ({reason})"),
        }
    }
}

impl Report<'_> {
    fn section(
        &self,
        out: &mut fmt::Formatter<'_>,
        title: &str,
        includes: fn(&Outcome) -> bool,
    ) -> fmt::Result {
        let trials = Vec::from_iter(self.mutants.iter().filter(|trial| includes(&trial.outcome)));
        if trials.is_empty() {
            return Ok(());
        }

        writeln!(out, "{title}:")?;
        for trial in trials {
            writeln!(out, "  {trial}")?;
            writeln!(out, "      - {}", trial.mutant.before)?;
            writeln!(out, "      + {}", trial.mutant.after)?;
        }
        writeln!(out)
    }
}

impl fmt::Display for Report<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.section(out, "Never reached", |outcome| {
            matches!(outcome, Outcome::NeverReached)
        })?;
        self.section(
            out,
            "No effect on any trace (possibly equivalent)",
            |outcome| matches!(outcome, Outcome::NoEffect { .. }),
        )?;
        self.section(out, "Survived", |outcome| {
            matches!(outcome, Outcome::Survived { .. })
        })?;

        let totals = &self.totals;
        writeln!(
            out,
            "{} of {} mutants killed within {} CPU seconds each: {} survived, {} had no effect, {} never reached. \
             {} more are equivalent.",
            totals.killed,
            self.mutants.len() - totals.equivalent,
            self.cpu_seconds,
            totals.survived,
            totals.no_effect,
            totals.never_reached,
            totals.equivalent
        )?;
        writeln!(
            out,
            "This is sample {} of {} possible mutants. To run one again, add `--id ID` to the same command.",
            self.sample, self.population
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{find, process::FailedSeed};

    #[test]
    fn an_equivalent_mutant_does_not_count_unless_it_is_killed() {
        let mutants = find::mutants("a.rs", "fn f() { g(); h(); i(); }").unwrap();
        let by = FailedSeed {
            scenario: "a".into(),
            lane: holdfast_record::Lane::Fast,
            seed: 0,
            property: "b".into(),
            message: String::new(),
        };
        let cpu_seconds = 1.0;
        let reason = "only logs".to_owned();
        let outcomes = [
            Outcome::Killed { cpu_seconds, by }.unless_equivalent(Some(&reason)),
            Outcome::NeverReached.unless_equivalent(Some(&reason)),
            Outcome::NeverReached.unless_equivalent(None),
        ];
        let trials = mutants.iter().zip(outcomes);
        let trials = Vec::from_iter(trials.map(|(mutant, outcome)| Trial { mutant, outcome }));
        let report = Report {
            population: 3,
            sample: 0,
            cpu_seconds: 30,
            totals: Totals::of(&trials),
            mutants: trials,
        };

        let text = report.to_string();
        assert!(text.contains("1 of 2 mutants killed"), "{text}");
        assert!(text.contains("1 never reached. 1 more are"), "{text}");
    }
}
