//! Prints what a run did not exercise.

use crate::{XtaskError, lint};
use holdfast_record::coverage::Gaps;
use holdfast_reports::{summary::WIDTH, table::wrapped};
use std::{collections::BTreeSet, path::Path};

/// The names of directories and files whose code no seed runs.
const NOT_SIMULATED: [&str; 4] = ["cli", "tests", "tests.rs", "tokio_host"];

/// Returns the locations at which the engine logs a warning or an error, as `FILE:LINE`.
pub(super) fn error_branches(root: &Path) -> Result<BTreeSet<String>, XtaskError> {
    let mut branches = BTreeSet::new();
    let engine = Path::new("engine");
    if !root.join(engine).is_dir() {
        return Ok(branches);
    }

    for file in lint::files(root, engine, &[".rs"])? {
        if file
            .iter()
            .any(|part| NOT_SIMULATED.iter().any(|name| part == *name))
        {
            continue;
        }
        let source = crate::read_text(&root.join(&file))?;
        let lines = (1..).zip(source.lines());
        let logging =
            lines.filter(|(_, line)| line.contains("warn!(") || line.contains("::error!("));
        branches.extend(logging.map(|(number, _)| format!("{}:{number}", file.display())));
    }
    Ok(branches)
}

/// Returns one line with the number of operations that ran under faults.
pub(super) fn headline(gaps: &Gaps) -> String {
    let ran = gaps.operations - gaps.never_ran.len();
    let succeeded = ran - gaps.never_succeeded.len();
    format!(
        "{ran} of {} HTTP operations ran under faults, {succeeded} successfully",
        gaps.operations
    )
}

/// Returns the headline, and the lists of everything that never ran.
pub(super) fn lists(gaps: &Gaps) -> String {
    let mut text = format!("coverage: {}\n", headline(gaps));
    for (label, items) in [
        ("operations that never ran", &gaps.never_ran),
        ("operations that only failed", &gaps.never_succeeded),
        ("faults never injected", &gaps.faults),
        ("fault points never triggered", &gaps.points),
        ("error and recovery branches never reached", &gaps.branches),
    ] {
        if !items.is_empty() {
            text += &wrapped(label, items, WIDTH);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_record::coverage::Inventory;

    #[test]
    fn gaps_distinguish_operations_that_never_ran_from_those_that_only_failed() {
        let record = r#"{"scenario": "s", "lane": "full", "seed": 4, "nodes": 3, "simulated_ns": 9, "cpu_ns": 1,
            "messages": 7, "operations": 5, "unknown": 0, "faults": {"kill": 1, "pause": 0},
            "marks": {"operation:get": 2, "operation:put": 0, "point:commit": 1, "branch:a.rs:7": 3}, "trace_hash": "", "failure": null}"#;
        let inventory = r#"{"operations": ["get", "put", "list"], "faults": ["kill", "pause"], "points": ["commit", "read"],
            "branches": ["a.rs:7", "a.rs:70"]}"#;
        let inventory: Inventory = serde_json::from_str(inventory).unwrap();

        let gaps = inventory.gaps(&[serde_json::from_str(record).unwrap()]);
        assert_eq!(
            headline(&gaps),
            "2 of 3 HTTP operations ran under faults, 1 successfully"
        );
        assert_eq!([gaps.never_ran, gaps.never_succeeded], [["list"], ["put"]]);
        assert_eq!([gaps.faults, gaps.points], [["pause"], ["read"]]);
        assert_eq!(gaps.branches, ["a.rs:70"]);
    }
}
