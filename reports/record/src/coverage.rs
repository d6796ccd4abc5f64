//! The coverage of a run: which operations, fault kinds, fault points and error branches it exercised.
//!
//! A [`SeedRecord`] carries operations, fault points and branches as marks with a prefix.

use crate::SeedRecord;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const OPERATION: &str = "operation:";
const POINT: &str = "point:";
const BRANCH: &str = "branch:";

/// Returns the mark of an HTTP operation that ran under faults. Its count is the number of successful responses.
pub fn operation_mark(operation: &str) -> String {
    format!("{OPERATION}{operation}")
}

/// Returns the mark of a fault point. Its count is the number of triggers that fired there.
pub fn point_mark(point: &str) -> String {
    format!("{POINT}{point}")
}

/// Returns the mark of a branch that logs a warning or an error at `location`, which is `FILE:LINE`. Its count is the
/// number of times that it ran.
pub fn branch_mark(location: &str) -> String {
    format!("{BRANCH}{location}")
}

/// Returns whether a mark is one of these, and not one that a scenario declares.
pub fn is_coverage_mark(mark: &str) -> bool {
    [OPERATION, POINT, BRANCH]
        .iter()
        .any(|prefix| mark.starts_with(prefix))
}

/// Everything that a worker can exercise, as printed by `seeds inventory`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inventory {
    /// The ids of the HTTP operations.
    pub operations: BTreeSet<String>,
    /// The kinds of fault and operator action.
    pub faults: BTreeSet<String>,
    /// The fault points.
    pub points: BTreeSet<String>,
    /// The locations at which the engine logs a warning or an error. A worker does not know them; they are in the sources.
    #[serde(default)]
    pub branches: BTreeSet<String>,
}

/// The parts of an [`Inventory`] that a set of runs did not exercise.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gaps {
    /// The number of operations in the inventory.
    pub operations: usize,
    /// The operations that never ran under faults.
    pub never_ran: Vec<String>,
    /// The operations that ran under faults, but only returned errors.
    pub never_succeeded: Vec<String>,
    /// The kinds of fault that were never injected.
    pub faults: Vec<String>,
    /// The fault points at which no trigger fired.
    pub points: Vec<String>,
    /// The error and recovery branches that never ran.
    #[serde(default)]
    pub branches: Vec<String>,
}

impl Inventory {
    /// Adds the items of another worker.
    pub fn extend(&mut self, other: Inventory) {
        self.operations.extend(other.operations);
        self.faults.extend(other.faults);
        self.points.extend(other.points);
        self.branches.extend(other.branches);
    }

    /// Returns the items that none of `records` exercised.
    pub fn gaps(&self, records: &[SeedRecord]) -> Gaps {
        let marks = || records.iter().flat_map(|record| &record.marks);
        let seen: BTreeSet<&String> = marks().map(|(mark, _)| mark).collect();
        let faults = records.iter().flat_map(|record| &record.faults);
        let counted = marks().chain(faults).filter(|(_, count)| **count > 0);
        let counted: BTreeSet<&String> = counted.map(|(name, _)| name).collect();

        let select = |items: &BTreeSet<String>, is_gap: &dyn Fn(&String) -> bool| {
            items.iter().filter(|item| is_gap(item)).cloned().collect()
        };
        let has_run = |operation: &String| seen.contains(&operation_mark(operation));
        Gaps {
            operations: self.operations.len(),
            never_ran: select(&self.operations, &|operation| !has_run(operation)),
            never_succeeded: select(&self.operations, &|operation| {
                has_run(operation) && !counted.contains(&operation_mark(operation))
            }),
            faults: select(&self.faults, &|kind| !counted.contains(kind)),
            points: select(&self.points, &|point| !counted.contains(&point_mark(point))),
            branches: select(&self.branches, &|branch| {
                !counted.contains(&branch_mark(branch))
            }),
        }
    }
}
