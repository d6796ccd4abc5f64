//! Runs a libFuzzer process and parses its standard error.

use crate::XtaskError;
use std::collections::VecDeque;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;

/// The number of output lines to keep.
const MAX_RETAINED_LINES: usize = 60;
/// The number of lines of a panic message to show.
const MAX_PANIC_LINES: usize = 6;

/// The progress of a fuzzing process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The number of inputs executed.
    pub executed: u64,
    /// The number of edges covered.
    pub edges: u64,
    /// The number of inputs in the corpus.
    pub inputs: u64,
    /// Executions per second.
    pub per_second: u64,
}

impl Status {
    /// Parses a line such as `#4096 NEW    cov: 70 ft: 90 corp: 7/10Kb lim: 4 exec/s: 12 rss: 30Mb`. Other lines are
    /// ignored.
    fn read(&mut self, line: &str) {
        let Some(executed) = line.strip_prefix('#') else {
            return;
        };
        let mut words = executed.split_whitespace();
        let Some(Ok(executed)) = words.next().map(str::parse) else {
            return;
        };
        self.executed = executed;
        while let Some(word) = words.next() {
            let value = match word {
                "cov:" => &mut self.edges,
                "corp:" => &mut self.inputs,
                "exec/s:" => &mut self.per_second,
                _ => continue,
            };
            let number = words.next().and_then(|word| word.split('/').next());
            if let Some(Ok(number)) = number.map(str::parse) {
                *value = number;
            }
        }
    }
}

/// The parsed output of the process.
#[derive(Debug, Default)]
struct ProcessOutput {
    status: Status,
    /// The path to which the process wrote a failing input.
    artifact: Option<PathBuf>,
    lines: VecDeque<String>,
    /// The first lines of the panic or crash report.
    panic: Vec<String>,
    has_ended: bool,
}

impl ProcessOutput {
    fn read(&mut self, line: String) {
        self.status.read(&line);
        if let Some((_, path)) = line.split_once("Test unit written to ") {
            self.artifact = Some(path.trim().into());
        }
        let is_panic = line.contains("panicked at") || line.starts_with("==");
        if is_panic || (1..MAX_PANIC_LINES).contains(&self.panic.len()) {
            self.panic.push(line.clone());
        }
        if self.lines.len() == MAX_RETAINED_LINES {
            self.lines.pop_front();
        }
        self.lines.push_back(line);
    }
}

/// The result of a finished process.
#[derive(Debug)]
pub struct Ended {
    /// The number of inputs executed.
    pub executed: u64,
    /// The path of the failing input, under the configured artifact prefix.
    pub artifact: Option<PathBuf>,
    /// The start of the panic or crash report.
    pub panic_message: String,
}

/// A running libFuzzer process.
#[derive(Debug)]
pub struct Job {
    child: Mutex<Child>,
    output: Arc<Mutex<ProcessOutput>>,
    reader: JoinHandle<()>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex
        .lock()
        .unwrap_or_else(|poisoned| poisoned.into_inner())
}

impl Job {
    /// Starts the process.
    pub fn start(mut command: Command) -> Result<Job, XtaskError> {
        let mut child = command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(XtaskError::io("start libFuzzer"))?;
        let stderr = child.stderr.take().expect("the stream is piped");
        let output = Arc::new(Mutex::new(ProcessOutput::default()));
        let shared_output = output.clone();
        let reader = std::thread::spawn(move || {
            let lines = BufReader::new(stderr).split(b'\n');
            for line in lines.map_while(Result::ok) {
                lock(&shared_output).read(String::from_utf8_lossy(&line).into_owned());
            }
            lock(&shared_output).has_ended = true;
        });
        Ok(Job {
            child: Mutex::new(child),
            output,
            reader,
        })
    }

    /// Returns the current progress.
    pub fn status(&self) -> Status {
        lock(&self.output).status
    }

    /// Returns whether the process has closed its standard error.
    pub fn has_ended(&self) -> bool {
        lock(&self.output).has_ended
    }

    /// Returns whether the process ended with a failing input.
    pub fn has_failed(&self) -> bool {
        let output = lock(&self.output);
        output.has_ended && output.artifact.is_some()
    }

    /// Kills the process. Its findings are already on disk.
    pub fn stop(&self) {
        // This fails only if the process has already exited.
        let _ = lock(&self.child).kill();
    }

    /// Waits for the process to exit. A nonzero exit code without a failing input is an error of the fuzzer itself.
    pub fn wait(self) -> Result<Ended, XtaskError> {
        let status = lock(&self.child)
            .wait()
            .map_err(XtaskError::io("wait for libFuzzer"))?;
        let _ = self.reader.join();
        let output = lock(&self.output);
        // A killed process has no exit code.
        if output.artifact.is_none() && status.code().is_some_and(|code| code != 0) {
            let words: Vec<&str> = output.lines.iter().map(String::as_str).collect();
            return Err(XtaskError::Worker {
                command: "libFuzzer".to_string(),
                problem: format!("exited with {status}:\n{}", words.join("\n")),
            });
        }
        Ok(Ended {
            executed: output.status.executed,
            artifact: output.artifact.clone(),
            panic_message: output.panic.join("\n"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_lines_are_parsed_and_other_lines_are_ignored() {
        let mut status = Status::default();
        status.read("INFO: Loaded 1 PC tables (17427 PCs)");
        status.read("# is no number");
        assert_eq!(status, Status::default());
        status.read("#4096\tREDUCE cov: 70 ft: 90 corp: 7/10Kb lim: 4 exec/s: 12 rss: 30Mb L: 3/4 MS: 1 Custom-");
        let expected = Status {
            executed: 4_096,
            edges: 70,
            inputs: 7,
            per_second: 12,
        };
        assert_eq!(status, expected);
        status.read("#8192\tDONE");
        assert_eq!((status.executed, status.edges), (8_192, 70));
    }

    fn job(script: &str) -> Job {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        Job::start(command).unwrap()
    }

    #[test]
    fn a_failure_is_reported_with_its_last_output() {
        let script = "echo '#12 NEW cov: 3 ft: 4' >&2; echo \"thread '<unnamed>' panicked at x.rs:1\" >&2; \
                      echo 'it broke' >&2; \
                      echo \"artifact_prefix='a/'; Test unit written to a/crash-1\" >&2; exit 77";
        let job = job(script);
        let ended = job.wait().unwrap();
        assert_eq!(ended.executed, 12);
        assert_eq!(ended.artifact, Some("a/crash-1".into()));
        assert!(
            ended.panic_message.contains("panicked at x.rs:1\nit broke"),
            "{ended:?}"
        );
    }

    #[test]
    fn job_that_fails_without_an_artifact_is_an_error() {
        let error = job("echo 'no such flag' >&2; exit 1").wait().unwrap_err();
        assert!(error.to_string().contains("no such flag"), "{error}");
        assert_eq!(job("echo '#5 DONE' >&2").wait().unwrap().executed, 5);
    }

    #[test]
    fn stopped_job_is_not_an_error() {
        let job = job("exec sleep 60");
        job.stop();
        assert_eq!(job.wait().unwrap().artifact, None);
    }
}
