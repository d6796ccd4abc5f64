//! Runs tests concurrently, one process each: through cargo-nextest, or directly where that is not installed.

use super::Arguments;
use super::programs::{Program, Selection};
use super::report::{Report, Status};
use crate::{XtaskError, cargo, pool};
use holdfast_fixtures::{ENGINE, SKIPS};
use std::ffi::OsString;
use std::path::Path;
use std::process::{Command, Stdio};

/// The report that `.config/nextest.toml` configures.
const JUNIT: &str = "target/nextest/default/junit.xml";

pub struct Runner<'a> {
    pub variables: Vec<(&'static str, OsString)>,
    pub arguments: &'a Arguments,
}

/// A test binary, and the name of a test in it.
type Test<'a> = (&'a Program, String);

impl Runner<'_> {
    /// Runs the tests and doc examples that match the filter.
    pub fn run(
        &self,
        selection: &Selection,
        programs: &[Program],
        report: &mut Report,
    ) -> Result<(), XtaskError> {
        let filter = self.arguments.filter.as_deref().unwrap_or_default();
        let mut tests = Vec::new();
        for program in programs {
            let ignored = program.list(&["--ignored", filter])?;
            for name in program.list(&[filter])? {
                if ignored.contains(&name) {
                    report.set(&program.id, &name, Status::Ignored);
                } else {
                    tests.push((program, name));
                }
            }
        }

        self.run_tests(selection, &tests, self.arguments.filter.as_slice(), report)?;
        self.run_doc_examples(selection, report)
    }

    /// Runs the tests that [`Report::defer_engine_tests`] returned.
    pub fn run_deferred(
        &self,
        selection: &Selection,
        programs: &[Program],
        deferred: &[String],
        report: &mut Report,
    ) -> Result<(), XtaskError> {
        let mut tests = Vec::new();
        let mut filters = Vec::new();
        for (binary, name) in deferred.iter().filter_map(|test| test.split_once(' ')) {
            if let Some(program) = programs.iter().find(|program| program.id == binary) {
                tests.push((program, name.to_owned()));
                filters.push(format!("--filterset=binary_id(={binary}) & test(={name})"));
            }
        }
        self.run_tests(selection, &tests, &filters, report)
    }

    /// Runs `tests`. `filters` are the arguments that make nextest select the same ones.
    fn run_tests(
        &self,
        selection: &Selection,
        tests: &[Test],
        filters: &[String],
        report: &mut Report,
    ) -> Result<(), XtaskError> {
        if tests.is_empty() {
            return Ok(());
        }
        // A test counts as failed until a runner reports otherwise.
        for (program, name) in tests {
            report.set(&program.id, name, Status::Failed);
        }

        let skips = temporary_file()?;
        if !self.arguments.no_nextest && has_nextest(selection.root) {
            self.run_nextest(selection, filters, skips.path(), report)?;
        } else {
            let parallel = parallelism(cargo::processors().max(4))?;
            let statuses = pool::map(tests, parallel, |(program, name)| {
                self.run_one(program, name, skips.path())
            })?;
            for ((program, name), status) in tests.iter().zip(statuses) {
                report.set(&program.id, name, status);
            }
        }
        report.read_skips(&crate::read_text(skips.path())?);
        Ok(())
    }

    fn set_environment(&self, command: &mut Command, skips: &Path) {
        // An inherited path would make the core stage test another binary.
        command.env_remove(ENGINE);
        command.envs(self.variables.clone()).env(SKIPS, skips);
    }

    fn run_nextest(
        &self,
        selection: &Selection,
        filters: &[String],
        skips: &Path,
        report: &mut Report,
    ) -> Result<(), XtaskError> {
        let junit = selection.root.join(JUNIT);
        if junit.exists() {
            std::fs::remove_file(&junit).map_err(XtaskError::io(format!("remove {JUNIT}")))?;
        }

        let mut command = selection.cargo(&["nextest", "run", "--tests"]);
        command.args(["--profile=default", "--no-tests=pass"]);
        // Allow enough threads for both test groups in the configuration.
        command.arg(format!(
            "--test-threads={}",
            parallelism(cargo::processors() + 4)?
        ));
        self.set_environment(command.args(filters), skips);
        let succeeded = crate::succeeds(command.stdout(std::io::stderr()))?;

        report.read_junit(&crate::read_text(&junit)?)?;
        if !succeeded && report.passed() {
            report.broken.push("cargo nextest failed".into());
        }
        Ok(())
    }

    fn run_one(&self, program: &Program, name: &str, skips: &Path) -> Result<Status, XtaskError> {
        let io_error = || XtaskError::io(format!("capture the output of {name}"));
        // Use a file, because a pipe would stay open for as long as any process that the test leaks.
        let log = tempfile::NamedTempFile::new().map_err(io_error())?;
        let sink = || log.as_file().try_clone().map_err(io_error());

        let mut command = program.command();
        self.set_environment(command.args(["--exact", name]), skips);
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

    fn run_doc_examples(
        &self,
        selection: &Selection,
        report: &mut Report,
    ) -> Result<(), XtaskError> {
        let Some(selection) = selection.with_doc_examples()? else {
            return Ok(());
        };
        let mut command = selection.cargo(&["test", "--doc", "--no-fail-fast"]);
        let skips = temporary_file()?;
        self.set_environment(command.args(&self.arguments.filter), skips.path());
        let output = command
            .stderr(Stdio::inherit())
            .output()
            .map_err(XtaskError::io("run cargo"))?;

        let text = String::from_utf8_lossy(&output.stdout);
        report.read_doc_tests(&text);
        report.read_skips(&crate::read_text(skips.path())?);
        if !output.status.success() {
            eprintln!("{text}");
            report.broken.push("cargo test --doc failed".into());
        }
        Ok(())
    }
}

/// Returns whether the installed nextest version supports our configuration.
fn has_nextest(root: &Path) -> bool {
    let mut command = cargo::command(root);
    crate::stdout_of(command.args(["nextest", "show-config", "version"])).is_ok()
}

fn temporary_file() -> Result<tempfile::NamedTempFile, XtaskError> {
    tempfile::NamedTempFile::new().map_err(XtaskError::io("create a temporary file"))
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
