//! Runs each plan in a process of its own.
//!
//! Libraries keep process-wide counters: tokio seeds `select!` from one. Only a fresh process repeats a run exactly.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "this runs before and after a simulation"
)]

use super::{error::RunError, now, run::Detail};
use crate::plan::Plan;
use serde::{Serialize, de::DeserializeOwned};
use std::{
    fs::{self, File},
    io,
    path::PathBuf,
    process::{Child, Command, ExitStatus, Stdio},
    time::Duration,
};

/// The environment variable that names the directory through which a child and its parent communicate.
const DIRECTORY: &str = "HOLDFAST_RUN_DIRECTORY";
const REQUEST: &str = "request.json";
const RESPONSE: &str = "response.json";
const OUTPUT: &str = "output";
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// The number of lines of a crashed child's output that are reported.
const SHOWN_LINES: usize = 10;

/// Runs `command`, which must answer the [`Request`] that it receives. Returns its response and its output.
///
/// # Errors
/// The process cannot start, exits without a response, or exceeds `timeout`.
pub fn run<T: DeserializeOwned>(
    mut command: Command,
    plan: &Plan,
    detail: Detail,
    timeout: Duration,
) -> Result<(T, String), RunError> {
    let directory = tempfile::tempdir()?;
    let path = |name| directory.path().join(name);
    let request = serde_json::to_vec(&(plan, detail)).map_err(io::Error::from)?;
    fs::write(path(REQUEST), request)?;
    let output = File::create(path(OUTPUT))?;
    command
        .env(DIRECTORY, directory.path())
        .stdin(Stdio::null());
    command.stdout(output.try_clone()?).stderr(output);

    let status = wait(command.spawn()?, timeout)?;
    let output = String::from_utf8_lossy(&fs::read(path(OUTPUT))?).into_owned();
    let reason = match (status, fs::read(path(RESPONSE))) {
        (Some(status), Ok(response)) if status.success() => {
            let response = serde_json::from_slice(&response).map_err(io::Error::from)?;
            return Ok((response, output));
        }
        (Some(status), _) => format!("its process ended without a result ({status})"),
        (None, _) => format!("it ran for {timeout:?}; a task may loop or block without awaiting"),
    };

    let lines = Vec::from_iter(output.trim().lines());
    let panic = lines.iter().rposition(|line| line.contains("panicked at"));
    let start = panic.unwrap_or(lines.len().saturating_sub(SHOWN_LINES));
    let last = lines[start..lines.len().min(start + SHOWN_LINES)].join("\n");
    Err(RunError::Unfinished {
        seed: plan.seed,
        reason: format!("{reason}\n{last}"),
    })
}

/// Waits for a process. Kills it and returns `None` after `timeout`.
fn wait(mut child: Child, timeout: Duration) -> io::Result<Option<ExitStatus>> {
    let started = now();
    while now() - started < timeout {
        if let Some(status) = child.try_wait()? {
            return Ok(Some(status));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    child.kill()?;
    child.wait().map(|_| None)
}

/// The run that a parent process has requested from this one.
pub struct Request {
    /// The plan to run.
    pub plan: Plan,
    /// The detail to record.
    pub detail: Detail,
    directory: PathBuf,
}

impl Request {
    /// Returns the request, if [`run`] has started this process.
    ///
    /// # Panics
    /// Panics if the request cannot be read.
    pub fn receive() -> Option<Request> {
        let directory = PathBuf::from(std::env::var_os(DIRECTORY)?);
        let request = fs::read(directory.join(REQUEST)).expect("the parent has written a request");
        let (plan, detail) = serde_json::from_slice(&request).expect("the request is valid");
        Some(Request {
            plan,
            detail,
            directory,
        })
    }

    /// Sends the response, and ends this process.
    ///
    /// # Panics
    /// Panics if the response cannot be written.
    pub fn respond(self, response: &impl Serialize) -> ! {
        let response = serde_json::to_vec(response).expect("a response is plain data");
        fs::write(self.directory.join(RESPONSE), response).expect("the response can be written");
        std::process::exit(0)
    }
}
