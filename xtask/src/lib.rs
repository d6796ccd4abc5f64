//! The workspace's development commands. `cargo xtask --help` lists them.
//!
//! This crate links the reports library, and uses the engine only through binaries that it builds and runs, so editing
//! a protocol rebuilds the worker but not xtask. Nothing here is shipped. The main types are [`worker::Worker`], which
//! collects records from worker processes and handles their crashes, and [`lint::Finding`], which describes a problem,
//! its location and its fix.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "tools on a developer's machine: they start processes and write files, and no simulator ever runs them"
)]

pub mod bench;
pub mod bugs;
pub mod build;
pub mod cargo;
mod changes;
pub mod chaos;
pub mod check;
pub mod clients;
pub mod compare;
pub mod conformance;
pub mod dist;
pub mod explore;
pub mod fuzz;
pub mod lint;
pub mod maelstrom;
pub mod mutate;
pub mod pool;
pub mod simulate;
pub mod test;
pub mod tools;
pub mod worker;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

/// The result of a command that ran to completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// No problems were found.
    Passed,
    /// A problem was found: a violated property, a failing test or a lint finding.
    Failed,
}

impl Verdict {
    /// Converts a pass/fail flag to a verdict.
    pub fn of(passed: bool) -> Self {
        if passed {
            Verdict::Passed
        } else {
            Verdict::Failed
        }
    }
}

/// An error that prevented a command from completing.
#[derive(Debug, thiserror::Error)]
pub enum XtaskError {
    /// The arguments are invalid. The message explains what is expected.
    #[error("{0}")]
    Usage(String),
    /// A process could not be started, or a file could not be read or written.
    #[error("cannot {operation}: {source}")]
    Io {
        /// The operation that failed, e.g. `write reports/runs/x/summary.json`.
        operation: String,
        /// The underlying error.
        source: std::io::Error,
    },
    /// A build failed. Cargo has already printed the reason.
    #[error("cargo could not build {0}")]
    Build(String),
    /// The worker violated the protocol of `holdfast_record::worker`, or exited with an error.
    #[error("the worker `{command}` {problem}")]
    Worker {
        /// The worker's command line.
        command: String,
        /// The problem, with the worker's last lines of standard error.
        problem: String,
    },
    /// `cargo metadata` failed.
    #[error("{0}")]
    Metadata(#[from] cargo_metadata::Error),
    /// A report could not be generated.
    #[error("{0}")]
    Report(#[from] holdfast_reports::ReportError),
}

impl XtaskError {
    /// Wraps an I/O error with the operation that failed.
    pub fn io(operation: impl Into<String>) -> impl FnOnce(std::io::Error) -> XtaskError {
        let operation = operation.into();
        move |source| XtaskError::Io { operation, source }
    }
}

/// Returns the exit code for the result of a command, and prints its error.
pub fn exit_code(result: Result<Verdict, XtaskError>) -> ExitCode {
    match result {
        Ok(Verdict::Passed) => ExitCode::SUCCESS,
        Ok(Verdict::Failed) => ExitCode::from(1),
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::from(2)
        }
    }
}

/// Returns the root of the workspace that contains the current directory.
pub fn workspace_root() -> Result<PathBuf, XtaskError> {
    let current_dir =
        std::env::current_dir().map_err(XtaskError::io("determine the current directory"))?;
    current_dir
        .ancestors()
        .find(|dir| dir.join("xtask/Cargo.toml").is_file() && dir.join("engine").is_dir())
        .map(PathBuf::from)
        .ok_or_else(|| {
            XtaskError::Usage(format!(
                "{} is not inside the workspace",
                current_dir.display()
            ))
        })
}

/// Runs a program and returns its standard output. If it fails, the error contains its standard error.
pub fn stdout_of(command: &mut Command) -> Result<String, XtaskError> {
    let operation = format!("run {}", command.get_program().display());
    let output = command.output().map_err(XtaskError::io(&operation))?;
    if !output.status.success() {
        let message = String::from_utf8_lossy(&output.stderr);
        return Err(XtaskError::io(operation)(std::io::Error::other(
            message.trim(),
        )));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Runs a program that prints its own results, and returns whether it succeeded.
fn succeeds(command: &mut Command) -> Result<bool, XtaskError> {
    let operation = format!("run {}", command.get_program().display());
    Ok(command
        .status()
        .map_err(XtaskError::io(operation))?
        .success())
}

/// Reads a text file.
pub fn read_text(path: &Path) -> Result<String, XtaskError> {
    std::fs::read_to_string(path).map_err(XtaskError::io(format!("read {}", path.display())))
}

/// Parses JSON that was read from `path`.
pub fn parse_json<T: serde::de::DeserializeOwned>(
    path: &Path,
    text: &str,
) -> Result<T, XtaskError> {
    serde_json::from_str(text)
        .map_err(|error| XtaskError::Usage(format!("{}: {error}", path.display())))
}

/// The output format of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Output {
    /// Human-readable tables, with progress on standard error.
    Text,
    /// One JSON document on standard output and nothing else.
    Json,
}

impl Output {
    /// Returns the format that the `--json` flag selects.
    pub fn of(json: bool) -> Self {
        if json { Output::Json } else { Output::Text }
    }

    /// Returns a progress bar of `length` steps on standard error. It is drawn only for text output to a terminal.
    pub fn bar(self, length: u64, label: &str) -> indicatif::ProgressBar {
        use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
        let target = match self {
            Output::Text => ProgressDrawTarget::stderr(),
            Output::Json => ProgressDrawTarget::hidden(),
        };
        let style = ProgressStyle::with_template(
            "{prefix:<28} {bar:32} {human_pos}/{human_len}  {elapsed} (left {eta})  {msg}",
        )
        .expect("a well-formed template");
        ProgressBar::with_draw_target(Some(length), target)
            .with_style(style)
            .with_prefix(label.to_string())
    }

    /// Returns a bar that fills up until a deadline and shows the number of completed steps. It is drawn like
    /// [`Output::bar`].
    pub fn countdown(self, until: std::time::Instant, label: &str) -> indicatif::ProgressBar {
        use indicatif::{ProgressState, ProgressStyle};
        let began = std::time::Instant::now();
        let time = until.saturating_duration_since(began).as_secs_f64();
        let filled = move |_: &ProgressState, out: &mut dyn std::fmt::Write| {
            let share = (began.elapsed().as_secs_f64() / time.max(0.001)).min(1.0);
            let cells = (share * 32.0) as usize;
            let _ = write!(out, "{}{}", "█".repeat(cells), "░".repeat(32 - cells));
        };
        let template = "{prefix:<28} {filled} {human_pos} seeds  {elapsed} of {time}  {msg}";
        let style = ProgressStyle::with_template(template)
            .expect("a well-formed template")
            .with_key("filled", filled)
            .with_key(
                "time",
                move |_: &ProgressState, out: &mut dyn std::fmt::Write| {
                    let _ = write!(out, "{time:.0}s");
                },
            );
        let bar = self.bar(0, label).with_style(style);
        bar.enable_steady_tick(std::time::Duration::from_millis(200));
        bar
    }

    /// Returns a spinner on standard error that shows the task and elapsed time, for work of unknown duration. It is
    /// drawn only for text output to a terminal, and cleared when dropped or finished.
    pub fn spinner(self, label: &str) -> indicatif::ProgressBar {
        use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
        let target = match self {
            Output::Text => ProgressDrawTarget::stderr(),
            Output::Json => ProgressDrawTarget::hidden(),
        };
        let style = ProgressStyle::with_template("{spinner} {prefix}  {elapsed}")
            .expect("a well-formed template");
        let bar = ProgressBar::with_draw_target(None, target)
            .with_style(style)
            .with_prefix(label.to_string())
            .with_finish(indicatif::ProgressFinish::AndClear);
        bar.enable_steady_tick(std::time::Duration::from_millis(200));
        bar
    }

    /// Prints a status line to standard error, unless the output is JSON.
    pub fn note(self, line: &str) {
        if self == Output::Text {
            eprintln!("{line}");
        }
    }
}

/// Serializes a document for `--json`.
pub fn json<T: serde::Serialize>(document: &T) -> String {
    serde_json::to_string_pretty(document).expect("documents have string keys")
}
