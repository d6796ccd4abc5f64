//! Counts the seeds in which each fault of a test took effect.

use crate::faults;
use holdfast_sim::{
    full::{FaultEffect, FaultId, FaultOutcome},
    plan::Recipe,
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt};

/// The effects of one run's planned and injected faults.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Outcomes {
    pub planned: Vec<FaultOutcome>,
    pub injected: Vec<faults::Outcome>,
}

/// The faults of a test, by label.
#[derive(Default)]
pub(crate) struct Tally {
    runs: u64,
    rows: BTreeMap<String, Row>,
}

#[derive(Default)]
struct Row {
    /// Whether the test names the fault, so that it must take effect.
    is_named: bool,
    /// The number of runs in which it took effect.
    runs: u64,
    /// Why it had no effect, in the lowest seed that gives a reason.
    no_effect_reason: Option<(u64, String)>,
}

/// The source of a run's planned faults.
pub(crate) enum Source<'a> {
    /// The recipe of each fault, by id.
    Recipes(&'a BTreeMap<u32, Recipe>),
    /// The test's own plan.
    Plan,
}

fn recipe_label(recipe: Recipe) -> String {
    format!("`Recipe::{recipe:?}`")
}

impl Tally {
    /// Creates the tally of a test that names these recipes.
    pub fn new(named: &[Recipe]) -> Tally {
        let mut tally = Tally::default();
        for recipe in named {
            tally.row(recipe_label(*recipe)).is_named = true;
        }
        tally
    }

    pub fn add(&mut self, seed: u64, source: &Source<'_>, outcomes: Outcomes) {
        let mut results = Vec::new();
        for outcome in outcomes.planned {
            let kind = &outcome.kind;
            let label = match (source, outcome.id) {
                (Source::Recipes(recipes), FaultId::Fault(id)) => match recipes[&id] {
                    // These recipes add crashes and partitions, which are not what their names promise.
                    Recipe::SlowDisk if kind != "slow_disk" => {
                        format!("`{kind}` during a slow disk")
                    }
                    Recipe::ClockDrift if kind != "clock_drift" => {
                        format!("`{kind}` during a drift")
                    }
                    recipe => recipe_label(recipe),
                },
                // The only generated event is an option of the partitions.
                (Source::Recipes(_), FaultId::Event(_)) => continue,
                (Source::Plan, FaultId::Fault(id)) => format!("the plan's `{kind}` with id {id}"),
                (Source::Plan, FaultId::Event(_)) => format!("the plan's `{kind}` event"),
            };
            self.row(label.clone()).is_named |= matches!(source, Source::Plan);
            results.push(match outcome.effect {
                FaultEffect::Full | FaultEffect::Partial(_) => (label, None),
                FaultEffect::None(reason) => (label, Some(reason)),
            });
        }
        for outcome in outcomes.injected {
            self.row(outcome.label.clone()).is_named = true;
            results.push((outcome.label, outcome.no_effect_reason));
        }

        // Keep one result for each label: an effect, if it has one.
        results.sort();
        results.dedup_by(|next, first| next.0 == first.0);
        self.runs += 1;
        for (label, no_effect_reason) in results {
            let row = self.row(label);
            row.runs += u64::from(no_effect_reason.is_none());
            let no_effect_reason = no_effect_reason.map(|reason| (seed, reason));
            row.no_effect_reason = row
                .no_effect_reason
                .take()
                .into_iter()
                .chain(no_effect_reason)
                .min();
        }
    }

    /// Describes each fault that the test names, and that took effect in no run.
    pub fn ineffective_faults(&self) -> Vec<String> {
        let rows = self.rows.iter();
        let ineffective = rows.filter(|(_, row)| row.is_named && row.runs == 0);
        ineffective.map(|(label, row)| row.explain(label)).collect()
    }

    /// Checks that some fault took effect. The error explains why none did.
    pub fn check_any_effect(&self) -> Result<(), String> {
        if self.rows.values().any(|row| row.runs > 0) {
            return Ok(());
        }
        let reason = match self.rows.iter().next() {
            Some((label, row)) => row.explain(label),
            None => NOT_GENERATED.to_owned(),
        };
        Err(format!(
            "no fault took effect ({reason}); if the test needs none, pass `faults = []`"
        ))
    }

    fn row(&mut self, label: String) -> &mut Row {
        self.rows.entry(label).or_default()
    }
}

const NOT_GENERATED: &str =
    "no seed generated it: raise `seeds` or `seconds`, or lower `failover_ms`";

impl Row {
    fn explain(&self, label: &str) -> String {
        match &self.no_effect_reason {
            Some((seed, reason)) => format!("{label} had no effect: in seed {seed}, {reason}"),
            None => format!("{label} had no effect: {NOT_GENERATED}"),
        }
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "faults that took effect, in how many of {} runs:",
            self.runs
        )?;
        let mut rows = self.rows.iter().filter(|(_, row)| row.runs > 0).peekable();
        if rows.peek().is_none() {
            writeln!(f, "  none")?;
        }
        rows.try_for_each(|(label, row)| writeln!(f, "{:>7}  {label}", row.runs))
    }
}
