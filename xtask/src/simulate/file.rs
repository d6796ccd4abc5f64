//! Runs a scenario file with `holdfast-sim`.

use super::Arguments;
use crate::build::has_whole_node;
use crate::{Output, Verdict, XtaskError, cargo};
use holdfast_record::needs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The program that runs scenario files, and the one that it needs for a sweep.
pub(crate) const PROGRAMS: [&str; 2] = ["holdfast-sim", "holdfast-what-if"];

/// Returns whether a scenario's name on the command line is that of a file.
pub(crate) fn is_file(scenario: &str) -> bool {
    Path::new(scenario)
        .extension()
        .is_some_and(|extension| extension.eq_ignore_ascii_case("toml"))
}

/// Builds the simulator with the services that a file needs, and returns its path.
pub(crate) fn build(root: &Path, file: &str) -> Result<PathBuf, XtaskError> {
    let bytes = std::fs::read(file).map_err(XtaskError::io(format!("read {file}")))?;
    // The simulator reports a file that is not text.
    let text = holdfast_text::decode(&bytes, holdfast_text::Charset::Utf8).unwrap_or_default();
    let [simulator, reporter] = PROGRAMS;
    let announce = |description| {
        Output::Text.note(&format!(
            "building {description}; the first time, this takes minutes"
        ));
    };

    let mut command = cargo::command(root);
    command.args(["build", "--bin", simulator]);
    command.args([
        "--package",
        cargo::FEATURES,
        "--package",
        "holdfast-simulator",
    ]);
    if needs::search_or_columns(&text) {
        announce("all services, with polars and tantivy");
    } else if !has_whole_node(root) {
        announce("the services for scenario files, without search and the column store");
        command.arg("--no-default-features");
    }
    let mut built = cargo::built(&mut command, &[simulator], Output::Text)?;

    if needs::sweep(&text) {
        announce("the report of a sweep, with polars");
        cargo::build_one(root, reporter, Output::Text)?;
    }
    Ok(built.remove(simulator).expect("the build has produced it"))
}

/// Runs the command for a file.
pub(super) fn run(root: &Path, file: &str, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    let unsupported = [
        ("--gate", arguments.gate),
        ("--shard", arguments.shard.is_some()),
        ("--lane", arguments.lane.is_some()),
        ("--minutes", arguments.minutes.is_some()),
        ("--mutant", arguments.mutant.is_some()),
        ("--jobs", arguments.jobs.is_some()),
        ("--report", arguments.report),
        ("--tables", arguments.tables),
        ("--json", arguments.json),
    ];
    if let Some((option, _)) = unsupported.iter().find(|(_, is_set)| *is_set) {
        return Err(XtaskError::Usage(format!(
            "a scenario file does not take {option}"
        )));
    }

    let mut command = Command::new(build(root, file)?);
    command.args([file, "--program", "cargo xtask simulate", "--out"]);
    command.arg(root.join("reports/runs"));
    let from = Some(arguments.from).filter(|from| *from > 0);
    for (option, value) in [
        ("--seeds", arguments.seeds),
        ("--from", from),
        ("--seed", arguments.seed),
    ] {
        command.args(
            value
                .iter()
                .flat_map(|value| [option.to_owned(), value.to_string()]),
        );
    }
    if let Some(plan) = &arguments.replay {
        command.arg("--replay").arg(plan);
    }

    let status = command
        .status()
        .map_err(XtaskError::io("start the simulator"))?;
    match status.code() {
        Some(code @ (0 | 1)) => Ok(Verdict::of(code == 0)),
        _ => Err(XtaskError::Usage(format!("{file} was not run to its end"))),
    }
}
