//! The test programs that cargo builds, and the two queues in which they run.
//!
//! Tests that start nodes mostly wait, and need the processor soon when they wake. Their programs run one after the other. Those that only
//! compute run beside them at the lowest priority, and so use the time in which the others wait.

use crate::{XtaskError, cargo, rustc};
use cargo_metadata::Message;
use std::io::BufReader;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Folders whose tests only compute, from the workspace's root.
const COMPUTING: [&str; 8] = [
    "engine/protocols/",
    "engine/storage/",
    "reports/",
    "scenarios/gnutella/",
    "scenarios/src/",
    "scenarios/tests/regressions.rs",
    "sim/src/",
    "sim/tests/",
];

/// A program with tests.
#[derive(Debug)]
pub struct Program {
    /// Its first source file, from the workspace's root.
    pub source: PathBuf,
    executable: PathBuf,
    /// The folder of its package, in which it runs.
    package: PathBuf,
}

impl Program {
    /// Returns true if its tests neither wait nor have deadlines.
    pub fn computes(&self) -> bool {
        COMPUTING
            .iter()
            .any(|folder| self.source.starts_with(folder))
    }

    /// Returns the command that runs it as cargo would.
    pub fn command(&self) -> Command {
        let mut command = Command::new(&self.executable);
        command.current_dir(&self.package);
        command.env("CARGO_MANIFEST_DIR", &self.package);
        command
    }
}

/// Returns a `cargo test` for a selection of packages.
pub fn cargo_test(root: &Path, selection: &[&str]) -> Result<Command, XtaskError> {
    let mut command = cargo::command(root);
    command.args(["test", "--no-fail-fast"]).args(selection);
    rustc::set_up(&mut command)?;
    Ok(command)
}

/// Builds the tests of a selection of packages, without their examples. Returns `None` if that fails; cargo has then said why.
pub fn build(root: &Path, selection: &[&str]) -> Result<Option<Vec<Program>>, XtaskError> {
    let mut command = cargo_test(root, selection)?;
    command.args([
        "--tests",
        "--no-run",
        "--message-format=json-render-diagnostics",
    ]);
    let child = command.stdout(Stdio::piped()).spawn();
    let mut child = child.map_err(XtaskError::io("start cargo"))?;
    let stdout = child.stdout.take().expect("it was piped");
    let mut programs = Vec::new();
    for message in Message::parse_stream(BufReader::new(stdout)) {
        let message = message.map_err(XtaskError::io("read what cargo built"))?;
        if let Message::CompilerArtifact(artifact) = message
            && let (true, Some(executable)) = (artifact.profile.test, artifact.executable)
        {
            let source = artifact.target.src_path.as_std_path();
            programs.push(Program {
                source: source.strip_prefix(root).unwrap_or(source).to_owned(),
                executable: executable.into(),
                package: artifact.manifest_path.with_file_name("").into(),
            });
        }
    }
    programs.sort_by(|one, other| one.source.cmp(&other.source));
    let status = child.wait().map_err(XtaskError::io("wait for cargo"))?;
    Ok(status.success().then_some(programs))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tests_that_start_nodes_do_not_run_in_the_background() {
        let computes = |source: &str| {
            let (executable, package) = Default::default();
            let source = source.into();
            Program {
                source,
                executable,
                package,
            }
            .computes()
        };
        assert!(computes("engine/protocols/raft/tests/raft/main.rs"));
        assert!(computes("scenarios/tests/regressions.rs"));
        assert!(!computes("scenarios/tests/chaos/main.rs"));
        assert!(!computes("engine/node/tests/process/main.rs"));
    }
}
