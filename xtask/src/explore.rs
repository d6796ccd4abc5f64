//! `cargo xtask explore`: a web page for stepping through a simulated run, rewinding it and injecting faults.

use crate::build::{self, Level};
use crate::simulate::file;
use crate::{Output, Verdict, XtaskError};
use holdfast_record::Lane;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The directory for saved plans, relative to the workspace root.
const OUTPUT_DIRECTORY: &str = "reports/runs/explored";

/// Explore a simulated cluster in the browser: step, pause, rewind, cut links, kill nodes, and save the result as a
/// plan
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  cargo xtask explore raft-kv                                three nodes, no faults yet
  cargo xtask explore raft-kv --seed 42                      start with the faults of seed 42
  cargo xtask explore ledger                                 any other scenario
  cargo xtask explore scenarios/examples/split-brain.toml    a scenario file
  cargo xtask explore --replay scenarios/regressions/keep-torn-tail.json --mutant keep-torn-tail

Press Ctrl+C to stop. Plans are saved in reports/runs/explored; replay one with `cargo xtask simulate --replay FILE`.")]
pub struct Arguments {
    /// The scenario, or a scenario file
    #[arg(default_value = "raft-kv")]
    pub scenario: String,
    /// The lane: `fast` or `full` [default: `full`, but `fast` for raft-kv and segments]
    #[arg(
        long,
        default_value = "full",
        default_value_ifs = [("scenario", "raft-kv", "fast"), ("scenario", "segments", "fast")],
        hide_default_value = true
    )]
    pub lane: Lane,
    /// Start with the plan that this seed generates
    #[arg(long, value_name = "S", conflicts_with = "replay")]
    pub seed: Option<u64>,
    /// Start with a saved plan
    #[arg(long, value_name = "FILE")]
    pub replay: Option<PathBuf>,
    /// Enable a planted bug (see `cargo xtask bugs`)
    #[arg(long, value_name = "NAME")]
    pub mutant: Option<String>,
    /// The local port; 0 picks a free one
    #[arg(long, default_value_t = 7700)]
    pub port: u16,
}

/// Runs the command.
pub fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    let scenario = &arguments.scenario;
    let program = if file::is_file(scenario) {
        if arguments.lane != Lane::Full {
            return Err(XtaskError::Usage(
                "a scenario file has only the full lane".into(),
            ));
        }
        file::build(root, scenario)?
    } else {
        let mutant = arguments.mutant.as_deref();
        let worker = build::worker(root, Some(scenario), mutant, Level::Quick, Output::Text)?;
        worker.program().to_owned()
    };
    let mut command = Command::new(program);
    command.args(["explore", scenario, "--folder"]);
    command.arg(root.join(OUTPUT_DIRECTORY));
    command.args(["--lane", &arguments.lane.to_string()]);
    command.args(["--port", &arguments.port.to_string()]);
    if let Some(seed) = arguments.seed {
        command.args(["--seed", &seed.to_string()]);
    }
    if let Some(plan) = &arguments.replay {
        command.arg("--replay").arg(plan);
    }
    if let Some(mutant) = &arguments.mutant {
        command.args(["--mutant", mutant]);
    }
    let status = command.status();
    let status = status.map_err(XtaskError::io("start the explorer"))?;
    if status.success() {
        Ok(Verdict::Passed)
    } else {
        // The explorer has already printed the reason.
        Err(XtaskError::Usage(
            "the explorer exited with an error".into(),
        ))
    }
}
