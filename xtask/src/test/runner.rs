//! Runs tests concurrently, one process each: through cargo-nextest, or directly where that is not installed.

use super::Arguments;
use super::programs::{Program, Selection};
use super::report::{Report, Status};
use crate::{XtaskError, cargo, pool};
use std::ffi::OsString;
use std::process::Stdio;

/// The report that `.config/nextest.toml` configures.
const JUNIT: &str = "target/nextest/default/junit.xml";

pub struct Runner<'a> {
    pub selection: &'a Selection<'a>,
    pub variables: Vec<(&'static str, OsString)>,
    pub arguments: &'a Arguments,
}

impl Runner<'_> {
    pub fn run(&self, programs: &[Program], report: &mut Report) -> Result<(), XtaskError> {
        let filter = self.arguments.filter.as_deref().unwrap_or_default();
        let mut tests = Vec::new();
        for program in programs {
            let ignored = program.list(&["--ignored", filter])?;
            for name in program.list(&[filter])? {
                if ignored.contains(&name) {
                    report.set(&program.id, &name, Status::Ignored);
                } else {
                    // A test counts as failed until a runner reports otherwise.
                    report.set(&program.id, &name, Status::Failed);
                    tests.push((program, name));
                }
            }
        }

        if !self.arguments.no_nextest && self.has_nextest() {
            self.run_nextest(report)?;
        } else {
            let parallel = parallelism(cargo::processors().max(4))?;
            let statuses = pool::map(&tests, parallel, |(program, name)| {
                self.run_one(program, name)
            })?;
            for ((program, name), status) in tests.iter().zip(statuses) {
                report.set(&program.id, name, status);
            }
        }
        self.run_doc_examples(report)
    }

    /// Returns whether the installed nextest version supports our configuration.
    fn has_nextest(&self) -> bool {
        let mut command = cargo::command(self.selection.root);
        crate::stdout_of(command.args(["nextest", "show-config", "version"])).is_ok()
    }

    fn run_nextest(&self, report: &mut Report) -> Result<(), XtaskError> {
        let junit = self.selection.root.join(JUNIT);
        if junit.exists() {
            std::fs::remove_file(&junit).map_err(XtaskError::io(format!("remove {JUNIT}")))?;
        }

        let mut command = self.selection.cargo(&["nextest", "run", "--tests"]);
        command.args(["--profile=default", "--no-tests=pass"]);
        // Allow enough threads for both test groups in the configuration.
        command.arg(format!(
            "--test-threads={}",
            parallelism(cargo::processors() + 4)?
        ));
        command
            .args(&self.arguments.filter)
            .envs(self.variables.clone());
        let succeeded = crate::succeeds(command.stdout(std::io::stderr()))?;

        report.read_junit(&crate::read_text(&junit)?)?;
        if !succeeded && report.passed() {
            report.broken.push("cargo nextest failed".into());
        }
        Ok(())
    }

    fn run_one(&self, program: &Program, name: &str) -> Result<Status, XtaskError> {
        let io_error = || XtaskError::io(format!("capture the output of {name}"));
        // Use a file, because a pipe would stay open for as long as any process that the test leaks.
        let log = tempfile::NamedTempFile::new().map_err(io_error())?;
        let sink = || log.as_file().try_clone().map_err(io_error());

        let mut command = program.command();
        command.args(["--exact", name]).envs(self.variables.clone());
        command.envs(
            holdfast_fixtures::TEST_ID
                .into_iter()
                .zip([&program.id, name]),
        );
        if crate::succeeds(command.stdin(Stdio::null()).stdout(sink()?).stderr(sink()?))? {
            eprintln!("done {} {name}", program.id);
            return Ok(Status::Passed);
        }

        let output = std::fs::read(log.path()).map_err(io_error())?;
        eprintln!(
            "FAILED {} {name}\n{}",
            program.id,
            String::from_utf8_lossy(&output)
        );
        Ok(Status::Failed)
    }

    fn run_doc_examples(&self, report: &mut Report) -> Result<(), XtaskError> {
        let Some(selection) = self.selection.with_doc_examples()? else {
            return Ok(());
        };
        let mut command = selection.cargo(&["test", "--doc", "--no-fail-fast"]);
        command
            .args(&self.arguments.filter)
            .envs(self.variables.clone());
        let output = command
            .stderr(Stdio::inherit())
            .output()
            .map_err(XtaskError::io("run cargo"))?;

        let text = String::from_utf8_lossy(&output.stdout);
        report.read_doc_tests(&text);
        if !output.status.success() {
            eprintln!("{text}");
            report.broken.push("cargo test --doc failed".into());
        }
        Ok(())
    }
}

/// Returns the number of concurrent tests: `RUST_TEST_THREADS`, or `default`.
fn parallelism(default: usize) -> Result<usize, XtaskError> {
    let Ok(text) = std::env::var("RUST_TEST_THREADS") else {
        return Ok(default);
    };
    let count = text.parse().ok().filter(|count| *count > 0);
    count.ok_or_else(|| {
        XtaskError::Usage(format!(
            "RUST_TEST_THREADS is `{text}`; expected a positive integer"
        ))
    })
}
