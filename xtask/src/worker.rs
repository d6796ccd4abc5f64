//! Runs seeds in worker processes, and handles workers that die.
//!
//! The protocol is defined in [`holdfast_record::worker`]. A worker that panics, aborts, is killed or times out has
//! found a failure: the seed that it was running gets a failure record, and a new process continues with the rest. A
//! worker that exits with its own error ends the run.

use crate::XtaskError;
use holdfast_record::coverage::Inventory;
use holdfast_record::worker::{MutantInfo, ScenarioInfo, Shrunk};
use holdfast_record::{Failure, Lane, SeedRecord, Timeline};
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, VecDeque};
use std::io::{BufRead, BufReader, Read};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::thread::JoinHandle;
use std::time::Duration;

/// The time limit for shrinking one failure in the fast lane.
pub const SHRINK_SECONDS: u64 = 30;
/// The time limit in the full lane, where one run takes seconds.
const FULL_SHRINK_SECONDS: u64 = 120;
/// The number of trailing lines of a worker's standard error to keep for a report.
const STDERR_TAIL_LINES: usize = 30;
/// The number of records buffered between the pipe reader and the consumer.
const RECORDS_IN_FLIGHT: usize = 256;
/// The exit code of a Rust program whose main thread panicked.
const PANICKED: i32 = 101;

/// The order in which the seeds of a range run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// Ascending.
    Up,
    /// Descending.
    Down,
}

/// The action to take after a seed fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterFailure {
    /// Run the remaining seeds.
    Continue,
    /// Skip the remaining seeds.
    Stop,
}

/// Seeds to run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// The scenario.
    pub scenario: String,
    /// The lane.
    pub lane: Lane,
    /// The seeds.
    pub seeds: Range<u64>,
    /// The order in which the seeds run.
    pub order: Order,
    /// The planted bug to enable, if any.
    pub mutant: Option<String>,
    /// Whether to check only externally visible properties.
    pub black_box: bool,
    /// Whether to continue after a failure.
    pub after_failure: AfterFailure,
}

/// A failed run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    /// The scenario.
    pub scenario: String,
    /// The lane.
    pub lane: Lane,
    /// The planted bug, if any.
    pub mutant: Option<String>,
    /// The seed or the plan of the run.
    pub source: Source,
}

/// A seed or a saved fault plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// A seed.
    Seed(u64),
    /// The path of a plan.
    Plan(PathBuf),
}

impl Job {
    fn all(&self) -> VecDeque<u64> {
        match self.order {
            Order::Up => self.seeds.clone().collect(),
            Order::Down => self.seeds.clone().rev().collect(),
        }
    }
}

/// Creates a temporary file for a worker's timeline. It is deleted on drop.
pub(crate) fn timeline_file() -> Result<tempfile::NamedTempFile, XtaskError> {
    tempfile::NamedTempFile::new().map_err(XtaskError::io("create a temporary file"))
}

/// Reads the timeline that a worker wrote; `None` if it died before it wrote one.
pub(crate) fn read_timeline(path: &Path) -> Result<Option<Timeline>, XtaskError> {
    let bytes = std::fs::read(path).map_err(XtaskError::io("read a timeline"))?;
    if bytes.is_empty() {
        return Ok(None);
    }
    let timeline = serde_json::from_slice(&bytes).map_err(|e| XtaskError::Io {
        operation: "parse a timeline".into(),
        source: e.into(),
    })?;
    Ok(Some(timeline))
}

/// The worker binary.
#[derive(Clone, Debug)]
pub struct Worker {
    program: PathBuf,
    timeout: Duration,
    variables: Vec<(&'static str, PathBuf)>,
}

impl Worker {
    /// Creates a worker that is considered hung after five minutes without output.
    pub fn new(program: PathBuf) -> Self {
        Worker {
            program,
            timeout: Duration::from_secs(300),
            variables: Vec::new(),
        }
    }

    /// Returns the path of its binary.
    pub(crate) fn program(&self) -> &Path {
        &self.program
    }

    /// Sets the wall-clock timeout for one seed.
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Worker { timeout, ..self }
    }

    /// Sets the path of the engine binary, for benchmarks.
    pub fn with_engine(self, engine: PathBuf) -> Self {
        self.with_variable(holdfast_fixtures::ENGINE, engine)
    }

    /// Passes a path in an environment variable.
    pub fn with_variable(mut self, name: &'static str, path: PathBuf) -> Self {
        self.variables.push((name, path));
        self
    }

    /// Lists the scenarios.
    pub fn scenarios(&self) -> Result<Vec<ScenarioInfo>, XtaskError> {
        self.query(&["list"])
    }

    /// Lists the planted bugs.
    pub fn mutants(&self) -> Result<Vec<MutantInfo>, XtaskError> {
        self.query(&["mutants"])
    }

    /// Lists the operations, fault kinds and fault points that the worker can exercise. The command is optional in the
    /// worker protocol: the list is empty if the worker rejects it as a usage error.
    pub(crate) fn inventory(&self) -> Result<Inventory, XtaskError> {
        match self.query(&["inventory"]) {
            Err(XtaskError::Worker { problem, .. }) if problem.starts_with("exit status: 2:") => {
                Ok(Inventory::default())
            }
            result => result,
        }
    }

    /// Runs the program with `arguments` and reads its standard output as one JSON document.
    pub fn query<T: DeserializeOwned>(&self, arguments: &[&str]) -> Result<T, XtaskError> {
        self.query_with_stderr(arguments, Stdio::piped())
    }

    /// Works like [`Worker::query`], but passes the program's standard error through to the user.
    pub fn query_with_progress<T: DeserializeOwned>(
        &self,
        arguments: &[&str],
    ) -> Result<T, XtaskError> {
        self.query_with_stderr(arguments, Stdio::inherit())
    }

    fn query_with_stderr<T: DeserializeOwned>(
        &self,
        arguments: &[&str],
        stderr: Stdio,
    ) -> Result<T, XtaskError> {
        let mut command = Command::new(&self.program);
        command.args(arguments).stderr(stderr);
        command.envs(self.variables.clone());
        let output = command
            .output()
            .map_err(XtaskError::io(format!("start {}", self.program.display())))?;
        if !output.status.success() {
            let message = String::from_utf8_lossy(&output.stderr);
            return Err(broken(&command, format!("{}: {message}", output.status)));
        }
        serde_json::from_slice(&output.stdout)
            .map_err(|e| broken(&command, format!("printed invalid output: {e}")))
    }

    /// Runs a job and passes each record to `on_record` as it arrives. In the full lane, each seed runs in its own process.
    pub fn run(&self, job: &Job, mut on_record: impl FnMut(SeedRecord)) -> Result<(), XtaskError> {
        let mut left = job.all();
        while !left.is_empty() {
            let mut command = self.command(job);
            match job.lane {
                Lane::Fast => self.range(&mut command, job, &left),
                Lane::Full => {
                    command.args(["--seed", &left[0].to_string()]);
                }
            }
            let expected = match job.lane {
                Lane::Fast => left.len(),
                Lane::Full => 1,
            };
            let failed = self.follow(&mut command, job, &mut left, expected, &mut on_record)?;
            if failed && job.after_failure == AfterFailure::Stop {
                break;
            }
        }
        Ok(())
    }

    /// Runs one seed and writes its timeline to `timeline`. If the process dies, the record reports `no-panic` and no
    /// timeline is written.
    pub fn run_one(&self, job: &Job, seed: u64, timeline: &Path) -> Result<SeedRecord, XtaskError> {
        let mut command = self.command(job);
        command.args(["--seed", &seed.to_string()]);
        command.arg("--timeline").arg(timeline);
        let mut record = None;
        let mut left = VecDeque::from([seed]);
        self.follow(&mut command, job, &mut left, 1, &mut |r| record = Some(r))?;
        Ok(record.expect("`follow` yields a record for every seed that it takes"))
    }

    /// Replays a saved fault plan.
    pub fn replay(
        &self,
        scenario: &str,
        lane: Option<Lane>,
        mutant: Option<&str>,
        plan: &Path,
        timeline: &Path,
    ) -> Result<SeedRecord, XtaskError> {
        let mut command = Command::new(&self.program);
        command.args(["run", scenario, "--replay"]).arg(plan);
        command.arg("--timeline").arg(timeline);
        if let Some(lane) = lane {
            command.args(["--lane", &lane.to_string()]);
        }
        if let Some(mutant) = mutant {
            command.args(["--mutant", mutant]);
        }
        let mut process = Process::start(&mut command)?;
        let record = process.record(self.timeout);
        let (status, stderr_tail) = process.finish();
        match record {
            Some(line) => parse(&command, &line),
            None if !died(status) => Err(XtaskError::Usage(
                stderr_tail.trim_start_matches("seeds: ").into(),
            )),
            // No record can be synthesized: the seed and lane are in the plan, which only the worker parses.
            None => Err(broken(&command, format!("died, {status}:\n{stderr_tail}"))),
        }
    }

    /// Like [`shrink`](Worker::shrink), with the time limit of the run's lane.
    pub(crate) fn shrink_in_time(&self, cause: &Cause) -> Option<Shrunk> {
        let seconds = match cause.lane {
            Lane::Fast => SHRINK_SECONDS,
            Lane::Full => FULL_SHRINK_SECONDS,
        };
        self.shrink(cause, seconds)
    }

    /// Finds a small plan that fails in the same way. Returns `None` if the run cannot be shrunk.
    pub fn shrink(&self, cause: &Cause, seconds: u64) -> Option<Shrunk> {
        let lane = cause.lane.to_string();
        let seconds = seconds.to_string();
        let source = match &cause.source {
            Source::Seed(seed) => ["--seed".to_owned(), seed.to_string()],
            Source::Plan(plan) => ["--replay".to_owned(), plan.display().to_string()],
        };
        let mut arguments = vec!["shrink", &cause.scenario, "--lane", &lane];
        arguments.extend(["--seconds", &seconds, &source[0], &source[1]]);
        if let Some(mutant) = &cause.mutant {
            arguments.extend(["--mutant", mutant]);
        }
        self.query(&arguments).ok()
    }

    /// Returns whether a plan passes without a planted bug.
    pub fn passes(&self, scenario: &str, plan: &str) -> Result<bool, XtaskError> {
        let file = temporary(plan.as_bytes())?;
        let record: SeedRecord =
            self.query(&["run", scenario, "--replay", &file.path().to_string_lossy()])?;
        Ok(record.failure.is_none())
    }

    fn command(&self, job: &Job) -> Command {
        let mut command = Command::new(&self.program);
        command.args(["run", &job.scenario, "--lane", &job.lane.to_string()]);
        if let Some(mutant) = &job.mutant {
            command.args(["--mutant", mutant]);
        }
        if job.black_box {
            command.arg("--black-box");
        }
        command
    }

    fn range(&self, command: &mut Command, job: &Job, left: &VecDeque<u64>) {
        let first = left[0];
        let last = left[left.len() - 1];
        command.args(["--from", &first.min(last).to_string()]);
        command.args(["--to", &(first.max(last) + 1).to_string()]);
        if job.order == Order::Down {
            command.args(["--order", "reverse"]);
        }
        if job.after_failure == AfterFailure::Stop {
            command.arg("--stop-on-failure");
        }
    }

    /// Removes up to `expected` seeds from `left`, in order, as the process reports them. Synthesizes a record for a
    /// seed that kills the process. Returns whether the last seed failed.
    fn follow(
        &self,
        command: &mut Command,
        job: &Job,
        left: &mut VecDeque<u64>,
        expected: usize,
        on_record: &mut dyn FnMut(SeedRecord),
    ) -> Result<bool, XtaskError> {
        let mut process = Process::start(command)?;
        let mut failed = false;
        for _ in 0..expected {
            let Some(line) = process.record(self.timeout) else {
                let hung = process.hung;
                let (status, stderr_tail) = process.finish();
                if failed && status.success() && job.after_failure == AfterFailure::Stop {
                    return Ok(true);
                }
                if !hung && !died(status) {
                    let problem =
                        format!("exited before seed {}, {status}:\n{stderr_tail}", left[0]);
                    return Err(broken(command, problem));
                }
                let seed = left.pop_front().expect("a seed is still without a record");
                on_record(crash_record(job, seed, hung, status, &stderr_tail));
                return Ok(true);
            };
            let record: SeedRecord = parse(command, &line)?;
            let seed = left.pop_front().expect("a seed is still without a record");
            if record.seed != seed || record.lane != job.lane {
                let problem = format!(
                    "reported {} seed {}, but {} seed {seed} was expected",
                    record.lane, record.seed, job.lane
                );
                return Err(broken(command, problem));
            }
            failed = record.failure.is_some();
            on_record(record);
            if failed && job.after_failure == AfterFailure::Stop {
                return Ok(true);
            }
        }
        let (status, stderr_tail) = process.finish();
        if !status.success() {
            return Err(broken(
                command,
                format!("failed after its last seed, {status}:\n{stderr_tail}"),
            ));
        }
        Ok(failed)
    }
}

/// Creates a temporary file with these bytes. It is deleted on drop.
fn temporary(bytes: &[u8]) -> Result<tempfile::NamedTempFile, XtaskError> {
    let file =
        tempfile::NamedTempFile::new().and_then(|file| std::fs::write(&file, bytes).map(|()| file));
    file.map_err(XtaskError::io("write a temporary file"))
}

fn parse(command: &Command, line: &str) -> Result<SeedRecord, XtaskError> {
    serde_json::from_str(line)
        .map_err(|e| broken(command, format!("printed an invalid record: {e}: {line}")))
}

fn broken(command: &Command, problem: String) -> XtaskError {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let words: Vec<String> = words.map(|w| w.to_string_lossy().into_owned()).collect();
    XtaskError::Worker {
        command: words.join(" "),
        problem: problem.trim_end().to_string(),
    }
}

/// Returns whether a process was terminated by a panic or a signal.
fn died(status: ExitStatus) -> bool {
    status.code().is_none_or(|code| code == PANICKED)
}

/// Builds the failure record for a seed whose process died.
fn crash_record(
    job: &Job,
    seed: u64,
    hung: bool,
    status: ExitStatus,
    stderr_tail: &str,
) -> SeedRecord {
    let (property, description) = if hung {
        (
            "terminates",
            "the worker timed out without output".to_string(),
        )
    } else {
        ("no-panic", format!("the worker died, {status}"))
    };
    SeedRecord {
        scenario: job.scenario.clone(),
        lane: job.lane,
        seed,
        nodes: 0,
        simulated_ns: 0,
        cpu_ns: 0,
        messages: 0,
        operations: 0,
        unknown: 0,
        faults: BTreeMap::new(),
        marks: BTreeMap::new(),
        states: BTreeMap::new(),
        trace_hash: String::new(),
        failure: Some(Failure {
            property: property.to_string(),
            message: format!("{description}\n{stderr_tail}")
                .trim_end()
                .to_string(),
            at_ns: 0,
            node: None,
        }),
    }
}

/// A running worker, killed on drop. Its output lines arrive over a channel, so that reads can time out.
struct Process {
    child: Child,
    lines: Receiver<String>,
    errors: Option<JoinHandle<String>>,
    hung: bool,
}

impl Process {
    fn start(command: &mut Command) -> Result<Self, XtaskError> {
        let program = command.get_program().to_string_lossy().into_owned();
        let mut child = command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(XtaskError::io(format!("start {program}")))?;
        let stdout = child.stdout.take().expect("the stream is piped");
        let stderr = child.stderr.take().expect("the stream is piped");
        let (sender, lines) = sync_channel(RECORDS_IN_FLIGHT);
        std::thread::spawn(move || {
            for line in BufReader::new(stdout).lines().map_while(Result::ok) {
                if sender.send(line).is_err() {
                    break;
                }
            }
        });
        Ok(Process {
            child,
            lines,
            errors: Some(std::thread::spawn(move || last_lines(stderr))),
            hung: false,
        })
    }

    /// Returns the next line, or `None` if the process exited or was killed after a timeout.
    fn record(&mut self, timeout: Duration) -> Option<String> {
        match self.lines.recv_timeout(timeout) {
            Ok(line) => Some(line),
            Err(RecvTimeoutError::Disconnected) => None,
            Err(RecvTimeoutError::Timeout) => {
                self.hung = true;
                // The process may have just exited; it is reaped either way.
                let _ = self.child.kill();
                None
            }
        }
    }

    fn finish(mut self) -> (ExitStatus, String) {
        let status = self.child.wait().expect("a child can be waited for");
        let errors = self.errors.take().expect("finished only once");
        (status, errors.join().unwrap_or_default())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both calls fail only if the process has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn last_lines(stream: impl Read) -> String {
    let mut last = VecDeque::new();
    for line in BufReader::new(stream).lines().map_while(Result::ok) {
        if last.len() == STDERR_TAIL_LINES {
            last.pop_front();
        }
        last.push_back(line);
    }
    Vec::from(last).join("\n")
}
