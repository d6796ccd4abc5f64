//! `cargo xtask fuzz`: coverage-guided fuzzing of the code that handles untrusted input.
//!
//! The targets are functions of `holdfast-fuzz` and `holdfast-kademlia-fuzz`, linked with LLVM's libFuzzer. Inputs that reach
//! new code stay in `target/fuzz/corpus`. `cargo xtask test` runs the inputs in `fixtures/fuzz`.

mod job;
mod keep;
mod targets;

use crate::tools::{self, Tool};
use crate::{Output, Verdict, XtaskError, cargo};
use job::{Ended, Job, Status};
use serde::Serialize;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use targets::{Suite, TARGETS, Target};

/// The compiler that libFuzzer needs.
const COMPILER: Tool = Tool {
    program: "c++",
    package: "g++",
    needed_for: "libFuzzer, which is written in C++",
};

/// Fuzz the code that handles untrusted input, and keep the inputs that add coverage
///
/// Without a target name, fuzzes all targets in turn. Requires a C++ compiler. Commit any changes in fixtures/fuzz.
#[derive(Debug, clap::Args)]
#[command(after_help = format!("\
Targets:
{}

An input that crashes a target is written to its directory in fixtures/fuzz. `cargo xtask test` runs it from then on, and
fails until the bug is fixed; leave it there afterwards.", targets::list()))]
pub struct Arguments {
    /// The target; see the list below
    pub target: Option<String>,
    /// Minutes to fuzz each target
    #[arg(long, default_value_t = 10)]
    pub minutes: u64,
    /// Number of parallel processes per target
    #[arg(long, default_value_t = 1)]
    pub jobs: usize,
    /// Print one JSON document instead of text
    #[arg(long)]
    pub json: bool,
}

/// The result of fuzzing one target.
#[derive(Debug, Serialize)]
struct Report {
    target: &'static str,
    /// The number of inputs executed by all processes.
    executions: u64,
    /// The number of edges covered.
    edges: u64,
    /// The number of inputs kept.
    #[serde(rename = "kept")]
    retained: usize,
    /// The total size of the kept inputs, in bytes.
    #[serde(rename = "kept_bytes")]
    retained_bytes: u64,
    /// The paths of failing inputs, relative to the workspace root.
    broken_by: Vec<PathBuf>,
}

/// Runs the command.
pub fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    let output = Output::of(arguments.json);
    let targets = chosen(arguments.target.as_deref())?;
    if arguments.jobs == 0 || arguments.minutes == 0 {
        let problem = "--minutes and --jobs must be at least 1";
        return Err(XtaskError::Usage(problem.to_string()));
    }
    if std::env::var_os("CXX").is_none() && !tools::provide(&[COMPILER], output)?.is_empty() {
        let problem = "no C++ compiler (`c++`) found, and libFuzzer requires one: install it (g++ on Debian), or set CXX to its path";
        return Err(XtaskError::Usage(problem.to_string()));
    }
    let mut reports = Vec::new();
    for target in &targets {
        let program = build(root, target, output)?;
        let report = fuzz(root, target, &program, arguments, output)?;
        output.note(&format_report(target, &report));
        reports.push(report);
    }
    if output == Output::Json {
        println!("{}", crate::json(&reports));
    }
    Ok(Verdict::of(reports.iter().all(|r| r.broken_by.is_empty())))
}

fn chosen(name: Option<&str>) -> Result<Vec<Target>, XtaskError> {
    let Some(name) = name else {
        return Ok(TARGETS.to_vec());
    };
    let found = TARGETS.iter().find(|target| target.name == name);
    let Some(target) = found else {
        let problem = format!(
            "target `{name}` not found; available targets:\n{}",
            targets::list()
        );
        return Err(XtaskError::Usage(problem));
    };
    Ok(vec![*target])
}

/// Formats a report, with next steps for each failing input.
fn format_report(target: &Target, report: &Report) -> String {
    let package = target.package();
    let fixtures = target.fixtures();
    let Report {
        target,
        executions,
        edges,
        retained,
        retained_bytes,
        broken_by,
    } = report;
    let mut text = format!(
        "{target}: {executions} executions, {edges} edges covered, {retained} inputs ({retained_bytes} bytes) kept in {fixtures}"
    );
    for input in broken_by {
        text += &format!(
            "\n{target}: FAILED on input {0}\n  `cargo test --package {package}` runs it from now on; fix the bug, and \
             commit the input with the fix",
            input.display()
        );
    }
    text
}

/// Returns the compiler flags that instrument edges and comparisons for libFuzzer. They match
/// `cargo fuzz --sanitizer none` and do not need a nightly compiler.
fn flags(target: &Target) -> Vec<&'static str> {
    let mut flags = vec![
        "-Cpasses=sancov-module",
        "-Cllvm-args=-sanitizer-coverage-level=4",
        "-Cllvm-args=-sanitizer-coverage-inline-8bit-counters",
        "-Cllvm-args=-sanitizer-coverage-pc-table",
        "-Copt-level=1",
    ];
    if target.sees_comparisons {
        flags.push("-Cllvm-args=-sanitizer-coverage-trace-compares");
    }
    flags
}

/// Writes a script that calls rustc with [`flags`]. Cargo uses it only for our crates and caches those separately, so the
/// third-party crates of the normal build are reused.
fn wrapper(root: &Path, target: &Target) -> Result<PathBuf, XtaskError> {
    let directory = cargo::target_directory(root).join("fuzz");
    let path = directory.join(if target.sees_comparisons {
        "rustc-compares"
    } else {
        "rustc-edges"
    });
    let script = format!("#!/bin/sh\nexec \"$@\" {}\n", flags(target).join(" "));

    std::fs::create_dir_all(&directory)
        .and_then(|()| std::fs::write(&path, script))
        .and_then(|()| std::fs::set_permissions(&path, PermissionsExt::from_mode(0o755)))
        .map_err(XtaskError::io(format!("write {}", path.display())))?;
    Ok(path)
}

/// Builds a target and returns the path of its binary.
fn build(root: &Path, target: &Target, output: Output) -> Result<PathBuf, XtaskError> {
    let binary = target.binary();
    output.note(&format!("building {binary} with coverage instrumentation"));

    let mut cargo = cargo::command(root);
    cargo
        .args([
            "build",
            "--package",
            cargo::FEATURES,
            "--package",
            target.package(),
        ])
        .args(["--features", "libfuzzer", "--bin", &binary])
        .env("RUSTC_WORKSPACE_WRAPPER", wrapper(root, target)?);
    let built = cargo::executables(&mut cargo, &binary, output)?.pop();
    built
        .map(|(_, program)| program)
        .ok_or(XtaskError::Build(binary))
}

/// Fuzzes one target for the requested time or until it fails, then saves the inputs worth keeping.
fn fuzz(
    root: &Path,
    target: &Target,
    program: &Path,
    arguments: &Arguments,
    output: Output,
) -> Result<Report, XtaskError> {
    let fixtures = root.join(target.fixtures());
    let corpus = root.join("target/fuzz/corpus").join(target.name);
    for directory in [&fixtures, &corpus] {
        std::fs::create_dir_all(directory)
            .map_err(XtaskError::io(format!("make {}", directory.display())))?;
    }
    let seconds = arguments.minutes * 60;
    let mut jobs = Vec::new();
    for _ in 0..arguments.jobs {
        let mut command = Command::new(program);
        command
            .current_dir(root)
            .env("HOLDFAST_FUZZ_TARGET", target.name)
            .args([&corpus, &fixtures])
            .arg(format!("-max_total_time={seconds}"))
            .arg(format!("-max_len={}", target.longest))
            // Every input must be handled quickly and with little memory.
            .args(["-timeout=10", "-rss_limit_mb=512"])
            .arg(format!("-artifact_prefix={}/", target.fixtures()))
            // Periodically reload the inputs that the other processes found.
            .arg(format!("-reload={}", u8::from(arguments.jobs > 1)));
        if target.suite != Suite::Parsers {
            command.arg("-dict=fixtures/fuzz/kademlia/krpc.dict");
        }
        jobs.push(Job::start(command)?);
    }
    watch(target, &jobs, Duration::from_secs(seconds), output);
    let edges = jobs.iter().map(|job| job.status().edges).max();
    let mut broken_by = Vec::new();
    let mut executions = 0;
    for job in jobs {
        let Ended {
            executed,
            artifact,
            panic_message,
        } = job.wait()?;
        executions += executed;
        if let Some(artifact) = artifact {
            output.note(&panic_message);
            broken_by.push(artifact);
        }
    }
    let spinner = output.spinner(&format!("{}: minimising the corpus", target.name));
    let merged = match target.suite {
        Suite::Dht { keeps_counts } => keep::merge(program, keeps_counts, &corpus, &fixtures)?,
        Suite::Parsers => keep::measure(&fixtures, edges.unwrap_or(0))?,
    };
    spinner.finish_and_clear();
    Ok(Report {
        target: target.name,
        executions,
        edges: merged.edges,
        retained: merged.inputs,
        retained_bytes: merged.bytes,
        broken_by,
    })
}

/// Shows progress until all jobs have exited, and stops them all when one finds a failure.
fn watch(target: &Target, jobs: &[Job], span: Duration, output: Output) {
    let began = Instant::now();
    let bar = output.bar(span.as_secs(), target.name);
    let mut reported = 0;
    while !jobs.iter().all(Job::has_ended) {
        std::thread::sleep(Duration::from_millis(200));
        if jobs.iter().any(Job::has_failed) {
            jobs.iter().for_each(Job::stop);
        }
        let passed = began.elapsed().as_secs().min(span.as_secs());
        let message = progress(&jobs.iter().map(Job::status).collect::<Vec<_>>());
        bar.set_position(passed);
        bar.set_message(message.clone());
        // Without a visible progress bar, print one line per minute.
        if bar.is_hidden() && passed / 60 > reported {
            reported = passed / 60;
            output.note(&format!("{}: {reported} min, {message}", target.name));
        }
    }
    bar.finish_and_clear();
}

/// Formats the combined progress of jobs that share a corpus.
fn progress(status: &[Status]) -> String {
    let max = |value: fn(&Status) -> u64| status.iter().map(value).max().unwrap_or(0);
    let executed: u64 = status.iter().map(|status| status.executed).sum();
    let speed: u64 = status.iter().map(|status| status.per_second).sum();
    format!(
        "{executed} executions, {speed}/s, {} edges, {} inputs in the corpus",
        max(|status| status.edges),
        max(|status| status.inputs)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn target_is_selected_by_name_and_defaults_to_all() {
        assert_eq!(chosen(None).unwrap().len(), TARGETS.len());
        assert_eq!(chosen(Some("node")).unwrap(), [TARGETS[2]]);
        let error = chosen(Some("nodes")).unwrap_err().to_string();
        assert!(
            error.contains("target `nodes` not found") && error.contains("\n  codec "),
            "{error}"
        );
    }

    #[test]
    fn every_directory_of_seeds_has_a_target() {
        let seeds = Path::new(env!("CARGO_MANIFEST_DIR")).join("../fixtures/fuzz/parsers");
        let entries = std::fs::read_dir(seeds).unwrap();
        let mut directories: Vec<_> = entries.map(|entry| entry.unwrap().file_name()).collect();
        directories.sort();

        let parsers = TARGETS
            .iter()
            .filter(|target| target.suite == Suite::Parsers);
        assert_eq!(
            directories,
            Vec::from_iter(parsers.map(|target| target.name))
        );
    }

    #[test]
    fn report_lists_statistics_and_failing_inputs() {
        let mut report = Report {
            target: "codec",
            executions: 5,
            edges: 6,
            retained: 7,
            retained_bytes: 8,
            broken_by: Vec::new(),
        };
        let success = "codec: 5 executions, 6 edges covered, 7 inputs (8 bytes) kept in fixtures/fuzz/kademlia/codec";
        assert_eq!(format_report(&TARGETS[0], &report), success);
        report
            .broken_by
            .push("fixtures/fuzz/kademlia/codec/crash-12".into());
        let text = format_report(&TARGETS[0], &report);
        assert!(
            text.starts_with(success)
                && text.contains("FAILED on input fixtures/fuzz/kademlia/codec/crash-12\n")
        );
    }

    #[test]
    fn progress_sums_executions_but_not_shared_edges_or_inputs() {
        let status = |executed, edges, inputs| Status {
            executed,
            edges,
            inputs,
            per_second: 10,
        };
        let text = progress(&[status(100, 7, 3), status(200, 6, 4)]);
        assert_eq!(
            text,
            "300 executions, 20/s, 7 edges, 4 inputs in the corpus"
        );
    }
}
