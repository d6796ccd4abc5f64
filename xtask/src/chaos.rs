//! `cargo xtask chaos`: injects faults into real processes, each with its own network and disk.

use crate::{Output, Verdict, XtaskError, cargo};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// The log directory, relative to the workspace root.
const OUTPUT_DIRECTORY: &str = "reports/runs/chaos";

/// Run real nodes under injected faults, and check client responses against the log
///
/// Uses the simulator's workload and checks. Each node gets its own network and a small disk, in Linux namespaces.
/// In `raft-kv`, nodes are killed and paused, disks fill up, and links are cut, some in one direction only. In
/// `corruption`, the files of one node are corrupted while all services are under load.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  cargo xtask chaos raft-kv --time 5m
  cargo xtask chaos --nodes 5 --seed 7
  cargo xtask chaos corruption --time 200s

Requires `ip` (iproute2), `setpriv` and `unshare` (util-linux), and permission to create namespaces.")]
pub struct Arguments {
    /// The scenario to run
    #[arg(default_value = "raft-kv", value_parser = ["raft-kv", "corruption"])]
    pub scenario: String,
    /// Duration of the run, such as 90s or 5m. `corruption` corrupts one place per second of it
    #[arg(long, value_name = "TIME", default_value = "1m", value_parser = time)]
    pub time: Duration,
    /// Number of nodes
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=9))]
    pub nodes: u64,
    /// Seed for faults and client calls. Runs still differ, because faults target the current leader in real time
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
}

/// Parses a duration such as `90s`, `5m` or `1h`.
pub(crate) fn time(text: &str) -> Result<Duration, String> {
    let digits = text.trim_end_matches(|c: char| !c.is_ascii_digit());
    let seconds = match &text[digits.len()..] {
        "s" | "" => 1,
        "m" | "min" => 60,
        "h" => 3600,
        unit => return Err(format!("unknown unit `{unit}`: expected s, m or h")),
    };
    let number: u64 = digits
        .parse()
        .map_err(|_| "expected a number and a unit, such as 5m")?;
    let all = number.checked_mul(seconds).filter(|all| *all > 0);
    all.map(Duration::from_secs)
        .ok_or_else(|| "expected a duration of at least one second".to_owned())
}

/// Runs the command.
pub fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    let is_corruption = arguments.scenario == "corruption";
    if is_corruption && arguments.nodes < 3 {
        let problem = "`corruption` needs at least three nodes";
        return Err(XtaskError::Usage(problem.into()));
    }
    let binaries = cargo::build(root, &["engine", "chaos"], Output::Text)?;
    let directory = root
        .join(OUTPUT_DIRECTORY)
        .join(format!("seed-{}", arguments.seed));
    // Files left by an earlier run would be mistaken for this run's.
    match std::fs::remove_dir_all(&directory) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            return Err(XtaskError::io("clear the directory of an earlier run")(
                error,
            ));
        }
        _ => {}
    }
    // The init process of a PID namespace ignores Ctrl+C, so kill the whole namespace when this process exits for any
    // reason.
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "unshare"]);
    if !rustix::process::geteuid().is_root() {
        command.args(["--user", "--map-root-user"]);
    }
    let sites = is_corruption.then(|| arguments.time.as_secs().to_string());
    let status = command
        .args(["--net", "--mount", "--pid", "--fork", "--kill-child"])
        .arg(&binaries["chaos"])
        .arg("--engine")
        .arg(&binaries["engine"])
        .arg("--folder")
        .arg(&directory)
        .args(["--seconds", &arguments.time.as_secs().to_string()])
        .args(["--nodes", &arguments.nodes.to_string()])
        .args(["--seed", &arguments.seed.to_string()])
        .args(sites.iter().flat_map(|sites| ["--places", sites]))
        .status()
        .map_err(XtaskError::io("start `setpriv` (Debian: util-linux)"))?;
    match status.code() {
        Some(0) => Ok(Verdict::Passed),
        Some(1) => Ok(Verdict::Failed),
        _ => Err(XtaskError::Usage(
            "failed to set up the nodes: this requires Linux, `ip`, and permission to create namespaces".into(),
        )),
    }
}
