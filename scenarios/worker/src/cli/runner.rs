//! Runs seeds and plans in child processes, since a run may panic or hang.

use super::RunArgs;
use holdfast_record::{Lane, SeedRecord, Timeline};
use holdfast_sim::plan::Plan;
use std::{
    io::Write,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

/// Runs seeds and plans with the scenario, lane and planted bug given on the command line.
pub struct Runner {
    program: PathBuf,
    arguments: Vec<String>,
}

/// The seed or plan of a run.
#[derive(Clone, Copy)]
pub enum Source<'a> {
    /// A seed.
    Seed(u64),
    /// A plan.
    Plan(&'a Plan),
}

impl Runner {
    pub fn new(args: &RunArgs) -> Result<Self, String> {
        let mut arguments = vec!["run".to_owned(), args.scenario.clone()];
        if let Some(lane) = args.lane {
            arguments.extend(["--lane".into(), lane.to_string()]);
        } else if args.seed.is_some() {
            arguments.extend(["--lane".into(), Lane::Fast.to_string()]);
        }
        if let Some(mutant) = &args.mutant {
            arguments.extend(["--mutant".into(), mutant.clone()]);
        }
        if args.black_box {
            arguments.push("--black-box".into());
        }
        Ok(Runner {
            program: std::env::current_exe().map_err(|error| error.to_string())?,
            arguments,
        })
    }

    /// Runs a seed or plan, with a limit on its CPU seconds.
    pub fn run(&self, source: Source<'_>, seconds: u64) -> Result<SeedRecord, String> {
        self.run_with(source, seconds, &[])
    }

    /// Runs a seed or plan like [`run`](Runner::run), and also returns its timeline.
    pub fn describe(
        &self,
        source: Source<'_>,
        seconds: u64,
    ) -> Result<(SeedRecord, Timeline), String> {
        let file = tempfile::NamedTempFile::new().map_err(|error| error.to_string())?;
        let path = file.path().to_string_lossy();
        let record = self.run_with(source, seconds, &["--timeline", &path])?;
        let timeline = std::fs::read(file.path()).map_err(|error| error.to_string())?;
        let timeline = serde_json::from_slice(&timeline).map_err(|error| error.to_string())?;
        Ok((record, timeline))
    }

    fn run_with(
        &self,
        source: Source<'_>,
        seconds: u64,
        more: &[&str],
    ) -> Result<SeedRecord, String> {
        let mut command = Command::new(&self.program);
        command.args(&self.arguments).args(more);
        command.args(["--cpu-seconds", &seconds.max(1).to_string()]);
        match source {
            Source::Seed(seed) => command.args(["--seed", &seed.to_string()]),
            Source::Plan(_) => command.args(["--replay", "-"]),
        };
        let describe_error = |error: std::io::Error| error.to_string();
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = child
            .stderr(Stdio::piped())
            .spawn()
            .map_err(describe_error)?;
        if let (Source::Plan(plan), Some(input)) = (source, &mut child.stdin) {
            let json = serde_json::to_vec(plan).expect("a plan is plain data");
            // Ignore write errors: a child that exits immediately reports the cause itself.
            let _ = input.write_all(&json);
        }
        let output = child.wait_with_output().map_err(describe_error)?;
        serde_json::from_slice(&output.stdout).map_err(|_| {
            let stderr = String::from_utf8_lossy(&output.stderr);
            let last = stderr.lines().rfind(|line| !line.trim().is_empty());
            let last = last.unwrap_or("the run exited without output, or timed out");
            last.trim_start_matches("seeds: ").to_owned()
        })
    }
}

/// Reads a plan from a file, or from standard input if its name is `-`.
pub fn load(path: &Path) -> Result<Plan, String> {
    if path != Path::new("-") {
        return Plan::load(path).map_err(|error| error.to_string());
    }
    let json = std::io::read_to_string(std::io::stdin()).map_err(|error| error.to_string())?;
    Plan::from_json("standard input", &json).map_err(|error| error.to_string())
}

/// Reads the fault plan from a timeline.
pub fn plan_of(timeline: &Timeline) -> Result<Plan, String> {
    if timeline.plan.is_empty() {
        return Err("this run has no fault plan".into());
    }
    Plan::from_json("the run's plan", &timeline.plan).map_err(|error| error.to_string())
}
