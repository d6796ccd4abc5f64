//! Runs test programs one after the other, passes their output on, and counts.

use super::Tally;
use super::programs::{self, Program};
use crate::{XtaskError, cargo};
use std::ffi::OsString;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};

/// The environment and the arguments that all tests get.
pub struct Setting {
    pub variables: Vec<(&'static str, OsString)>,
    pub filter: Option<String>,
}

/// Tests that run one after the other.
pub struct Queue<'a> {
    setting: &'a Setting,
    out: &'a mut dyn Write,
    tally: Tally,
    /// The parts that did not build, or whose process died.
    broken: Vec<String>,
}

impl<'a> Queue<'a> {
    pub fn new(setting: &'a Setting, out: &'a mut dyn Write) -> Self {
        Queue {
            setting,
            out,
            tally: Tally::default(),
            broken: Vec::new(),
        }
    }

    /// Builds the tests of a part of the workspace. There are none if that fails.
    pub fn build(
        &mut self,
        root: &Path,
        part: &str,
        selection: &[&str],
    ) -> Result<Vec<Program>, XtaskError> {
        let built = programs::build(root, selection)?;
        self.broken.extend(built.is_none().then(|| part.to_owned()));
        Ok(built.unwrap_or_default())
    }

    pub fn run(&mut self, programs: &[Program]) -> Result<(), XtaskError> {
        for program in programs {
            let name = format!("program {}", program.source.display());
            self.follow(&name, program.command())?;
        }
        Ok(())
    }

    /// Runs the code in doc comments, which only cargo can.
    pub fn run_examples_in_comments(&mut self, root: &Path) -> Result<(), XtaskError> {
        for selection in [&cargo::ENGINE[..], &cargo::TOOLS, &cargo::REPORTS] {
            let mut command = programs::cargo_test(root, selection)?;
            command.args(["--doc", "--quiet"]);
            self.follow("doc comments", command)?;
        }
        Ok(())
    }

    pub fn end(self) -> (Tally, Vec<String>) {
        (self.tally, self.broken)
    }

    fn follow(&mut self, name: &str, mut command: Command) -> Result<(), XtaskError> {
        let unprinted = || XtaskError::io("print what tests print");
        writeln!(self.out, "Testing the {name}").map_err(unprinted())?;
        command.envs(self.setting.variables.iter().cloned());
        command.args(&self.setting.filter).stdout(Stdio::piped());
        let mut child = command
            .spawn()
            .map_err(XtaskError::io(format!("start the {name}")))?;
        let (stdout, before) = (
            child.stdout.take().expect("it was piped"),
            self.tally.failed,
        );
        for line in BufReader::new(stdout).split(b'\n') {
            let line = line.map_err(XtaskError::io("read what tests print"))?;
            let line = String::from_utf8_lossy(&line);
            writeln!(self.out, "{line}").map_err(unprinted())?;
            self.tally.read(&line);
        }
        let status = child.wait().map_err(XtaskError::io("wait for tests"))?;
        if !status.success() && self.tally.failed == before {
            self.broken.push(name.to_owned());
        }
        Ok(())
    }
}
