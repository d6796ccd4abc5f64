//! `cargo xtask chaos`: real processes on networks and disks of their own, under faults.

use crate::{Output, Verdict, XtaskError, cargo};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// Where logs are written, relative to the workspace's root.
const FOLDER: &str = "reports/runs/chaos";

/// Run real engines under faults, and hold what clients were told against the log
///
/// The workload and the checks are those of the simulator. Each node has a network and a small disk of its own, in namespaces
/// of Linux. It is killed and frozen, its disk fills up, and links are cut, some in one direction only.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  cargo xtask chaos raft-kv --time 5m
  cargo xtask chaos --nodes 5 --seed 7

Needs `ip` (iproute2), `setpriv` and `unshare` (util-linux), and a system that lets its users make namespaces.")]
pub struct Arguments {
    /// What runs
    #[arg(default_value = "raft-kv", value_parser = ["raft-kv"])]
    pub scenario: String,
    /// For how long, such as 90s or 5m
    #[arg(long, value_name = "TIME", default_value = "1m", value_parser = time)]
    pub time: Duration,
    /// How many nodes
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=9))]
    pub nodes: u64,
    /// Draws faults and calls. Runs still differ, since faults follow the leader, in real time
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
}

/// Reads a time such as `90s`, `5m` or `1h`.
pub(crate) fn time(text: &str) -> Result<Duration, String> {
    let digits = text.trim_end_matches(|c: char| !c.is_ascii_digit());
    let seconds = match &text[digits.len()..] {
        "s" | "" => 1,
        "m" | "min" => 60,
        "h" => 3600,
        unit => return Err(format!("`{unit}` is no unit: there are s, m and h")),
    };
    let number: u64 = digits
        .parse()
        .map_err(|_| "a time is a number and a unit, such as 5m")?;
    let all = number.checked_mul(seconds).filter(|all| *all > 0);
    all.map(Duration::from_secs)
        .ok_or_else(|| "a time of at least a second".to_owned())
}

/// Runs the command.
pub fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    let binaries = cargo::build(root, &["engine", "chaos"], Output::Text)?;
    let folder = root.join(FOLDER).join(format!("seed-{}", arguments.seed));
    // What an earlier run has left would be read as this one's.
    match std::fs::remove_dir_all(&folder) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            return Err(XtaskError::io("clear the folder of an earlier run")(error));
        }
        _ => {}
    }
    // The first process of a namespace ignores Ctrl+C. So all of it is killed when this process ends, however it does.
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "unshare"]);
    if !rustix::process::geteuid().is_root() {
        command.args(["--user", "--map-root-user"]);
    }
    let status = command
        .args(["--net", "--mount", "--pid", "--fork", "--kill-child"])
        .arg(&binaries["chaos"])
        .arg("--engine")
        .arg(&binaries["engine"])
        .arg("--folder")
        .arg(&folder)
        .args(["--seconds", &arguments.time.as_secs().to_string()])
        .args(["--nodes", &arguments.nodes.to_string()])
        .args(["--seed", &arguments.seed.to_string()])
        .status()
        .map_err(XtaskError::io("start `setpriv` (Debian: util-linux)"))?;
    match status.code() {
        Some(0) => Ok(Verdict::Passed),
        Some(1) => Ok(Verdict::Failed),
        _ => Err(XtaskError::Usage(
            "the machines could not be made: this needs Linux, `ip`, and the right to make namespaces".into(),
        )),
    }
}
