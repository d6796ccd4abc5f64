//! `cargo xtask compare`: the speed and traces of two simulation runs, seed by seed.

use crate::{Output, Verdict, XtaskError, cargo};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Compare two runs of `simulate` on their common seeds: CPU time and changed traces
///
/// A refactoring should change no trace. Copy the first run's directory before repeating the command, which overwrites it.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The directory of the earlier run
    before: PathBuf,
    /// The directory of the later run
    after: PathBuf,
}

/// Runs the command.
pub fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    let files = [&arguments.before, &arguments.after].map(|run| run.join("records.parquet"));
    for file in &files {
        std::fs::metadata(file).map_err(XtaskError::io(format!("read {}", file.display())))?;
    }

    // A separate binary, so that xtask does not wait for polars to compile.
    Output::Text.note("building the comparison, with polars; the first time, this takes minutes");
    let program = cargo::build_one(root, "compare-runs", Output::Text)?;
    print!("{}", crate::stdout_of(Command::new(program).args(files))?);
    Ok(Verdict::Passed)
}
