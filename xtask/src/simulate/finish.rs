//! Completes an outcome: aggregates its records, and writes the files of the run.

use super::outcome::{COVERAGE, OVERVIEW, Outcome};
use super::{brief, coverage, junit};
use crate::{Output, XtaskError, cargo};
use holdfast_record::Lane;
use holdfast_reports::summary;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

impl Outcome {
    /// Aggregates the results, and writes the records and the summary.
    pub(super) fn finish(mut self, elapsed: Duration) -> Result<Self, XtaskError> {
        self.seconds = elapsed.as_secs_f64();
        self.summary = summary::aggregate(&self.records)?;
        let has_full_lane = self.records.iter().any(|record| record.lane == Lane::Full);
        if has_full_lane && !self.inventory.operations.is_empty() {
            let gaps = self.gaps.insert(self.inventory.gaps(&self.records));
            self.directory
                .write(COVERAGE, coverage::lists(gaps).as_bytes())?;
        }
        let diverged = self.determinism.iter().any(|d| !d.divergences.is_empty());
        let missing = self.unreached.iter().any(|mark| mark.required);
        self.passed = self.failures.is_empty() && !diverged && !missing;
        let lines = self
            .records
            .iter()
            .map(|record| serde_json::to_string(record).expect("records have string keys") + "\n");
        let lines: String = lines.collect();
        self.directory.write("records.jsonl", lines.as_bytes())?;
        let summary = crate::json(&self) + "\n";
        self.directory.write("summary.json", summary.as_bytes())?;
        let junit = junit::xml(&self).map_err(XtaskError::io("write JUnit XML"))?;
        self.directory.write("junit.xml", &junit)?;
        let overview = brief::overview(&self);
        self.directory.write(OVERVIEW, overview.as_bytes())?;
        Ok(self)
    }

    /// Writes the records as Parquet too. That is a separate program, so that the first results do not wait for its library.
    pub(super) fn write_parquet(&self, root: &Path, output: Output) -> Result<(), XtaskError> {
        let options = [
            "--package",
            cargo::FEATURES,
            "--no-default-features",
            "--features=holdfast-reports/parquet",
        ];
        let program =
            cargo::build_standalone(root, "holdfast-reports", "write-parquet", &options, output)?;
        let files = ["records.jsonl", "records.parquet"].map(|name| self.directory.path(name));
        crate::stdout_of(Command::new(program).args(files))?;
        Ok(())
    }
}
