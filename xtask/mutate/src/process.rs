//! Runs a range of seeds in one worker process, with limits that turn a runaway mutant into a failure.

use super::lanes::TestedLane;
use holdfast_record::{Lane, SeedRecord};
use rustix::process::{Pid, Resource, Rlimit, Signal, prlimit};
use serde::Serialize;
use std::fs::File;
use std::io::{self, Seek};
use std::ops::Range;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};
use xtask::XtaskError;

const MAX_ADDRESS_SPACE: u64 = 8 << 30;
/// The wall-clock limit as a multiple of the CPU limit. It only ends deadlocks, so it allows for a busy machine.
const WALL_CLOCK_FACTOR: u32 = 10;
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A lane and the binary that runs it.
pub(super) struct Runner<'a> {
    pub tested: &'a TestedLane,
    pub program: &'a Path,
}

/// A seed that violated a property, crashed or hung.
#[derive(Clone, Debug, Serialize)]
pub(super) struct FailedSeed {
    pub scenario: String,
    pub lane: Lane,
    pub seed: u64,
    pub property: String,
    pub message: String,
}

/// The output of a worker.
pub(super) struct Finished {
    pub records: Vec<SeedRecord>,
    pub stderr: String,
    pub failure: Option<FailedSeed>,
}

impl Runner<'_> {
    /// Runs `seeds` until one fails. `selected` is the id of a mutant, or `record`.
    pub(super) fn run(
        &self,
        seeds: &Range<u64>,
        selected: &str,
        cpu_limit: Duration,
    ) -> Result<Finished, XtaskError> {
        let TestedLane { scenario, lane, .. } = self.tested;
        let mut command = Command::new(self.program);
        command.args(["run", scenario, "--lane", &lane.to_string()]);
        command.args(["--from", &seeds.start.to_string()]);
        command.args(["--to", &seeds.end.to_string(), "--stop-on-failure"]);
        command.args(["--cpu-seconds", &cpu_limit.as_secs().to_string()]);
        command.env("HOLDFAST_MUTATION", selected);
        let (status, stdout, stderr) = capture(&mut command, cpu_limit * WALL_CLOCK_FACTOR)
            .map_err(XtaskError::io(format!("run {}", self.program.display())))?;

        // A worker that dies may leave an incomplete last line.
        let parse = |line| serde_json::from_str(line).ok();
        let records: Vec<SeedRecord> = stdout.lines().map_while(parse).collect();
        let next_seed = seeds.start + records.len() as u64;
        let failure = match records.last().and_then(|record| record.failure.clone()) {
            Some(failure) => Some((next_seed - 1, failure.property, failure.message)),
            None if next_seed == seeds.end => None,
            None => {
                let lines = stderr.lines().filter(|line| !line.starts_with("mutant "));
                let first_lines = Vec::from_iter(lines.take(5)).join("\n");
                let message = format!("the worker died, {status}\n{first_lines}");
                Some((next_seed, property_of(status).to_owned(), message))
            }
        };

        Ok(Finished {
            records,
            stderr,
            failure: failure.map(|(seed, property, message)| FailedSeed {
                scenario: scenario.clone(),
                lane: *lane,
                seed,
                property,
                message,
            }),
        })
    }
}

/// Returns the property that a worker violated by dying.
fn property_of(status: ExitStatus) -> &'static str {
    match status.signal().and_then(Signal::from_named_raw) {
        Some(Signal::XCPU | Signal::KILL) => "terminates",
        _ => "no-panic",
    }
}

/// Runs a program for at most `timeout`, and returns its status, standard output and standard error.
fn capture(command: &mut Command, timeout: Duration) -> io::Result<(ExitStatus, String, String)> {
    let stdout = tempfile::tempfile()?;
    let stderr = tempfile::tempfile()?;
    command.stdin(Stdio::null());
    command.stdout(stdout.try_clone()?);
    let mut child = command.stderr(stderr.try_clone()?).spawn()?;

    let limited = limit(&child, Resource::As, MAX_ADDRESS_SPACE)
        .and_then(|()| limit(&child, Resource::Core, 0));
    let deadline = Instant::now() + timeout;
    while limited.is_ok() && child.try_wait()?.is_none() && Instant::now() < deadline {
        std::thread::sleep(POLL_INTERVAL);
    }
    child.kill()?;
    let status = child.wait()?;

    limited?;
    Ok((status, content(stdout)?, content(stderr)?))
}

fn limit(child: &Child, resource: Resource, value: u64) -> io::Result<()> {
    let inherited = rustix::process::getrlimit(resource);
    let lowered = Rlimit {
        current: Some(inherited.current.map_or(value, |old| old.min(value))),
        ..inherited
    };
    prlimit(Some(Pid::from_child(child)), resource, lowered)?;
    Ok(())
}

fn content(mut file: File) -> io::Result<String> {
    let mut bytes = Vec::new();
    file.rewind()?;
    io::copy(&mut file, &mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
