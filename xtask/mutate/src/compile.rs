//! Builds workers from the instrumented copy, and drops the mutants that do not compile.

use super::lanes::TestedLane;
use super::mutant::{Mutant, hash};
use super::tree::Tree;
use cargo_metadata::Message;
use cargo_metadata::diagnostic::{Diagnostic, DiagnosticLevel, DiagnosticSpan};
use holdfast_record::Lane;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use xtask::build::{self, Build, CORE, Level, Program};
use xtask::{Output, XtaskError, cargo};

/// The directory of the instrumented copy and its binaries. One process uses it at a time.
pub(super) struct Builder<'a> {
    root: &'a Path,
    directory: PathBuf,
    output: Output,
    _lock: File,
}

/// The result of one invocation of Cargo.
#[derive(Default)]
struct Attempt {
    is_success: bool,
    binaries: BTreeMap<String, PathBuf>,
    errors: Vec<Diagnostic>,
}

impl<'a> Builder<'a> {
    pub(super) fn lock(root: &'a Path, output: Output) -> Result<Self, XtaskError> {
        let directory = cargo::target_directory(root).join("mutate");
        let operation = format!("lock {}", directory.display());
        let lock = std::fs::create_dir_all(&directory)
            .and_then(|()| File::create(directory.join("lock")))
            .map_err(XtaskError::io(&operation))?;
        if lock.try_lock().is_err() {
            output.note("waiting for another `cargo xtask mutate` to finish");
            lock.lock().map_err(XtaskError::io(operation))?;
        }
        Ok(Builder {
            root,
            directory,
            output,
            _lock: lock,
        })
    }

    /// Returns the worker of each lane. Removes the mutants that do not compile from `mutants`.
    pub(super) fn build(
        &self,
        tree: &Tree,
        lanes: &[TestedLane],
        mutants: &mut Vec<&Mutant>,
    ) -> Result<Vec<PathBuf>, XtaskError> {
        let programs = smallest_build(lanes).programs(self.root)?;

        // Without this cache, every run would rebuild the crates of these mutants, and all that depend on them.
        let cache = self.directory.join("uncompilable.txt");
        let mut uncompilable = std::fs::read_to_string(&cache).unwrap_or_default();
        let key = |mutant: &Mutant| format!("{} {:x}\n", mutant.id, hash(&tree.text(&mutant.file)));

        let attempt = loop {
            mutants.retain(|mutant| !uncompilable.contains(&key(mutant)));
            tree.write(&self.directory.join("source"), mutants)?;
            let attempt = self.attempt(&programs)?;
            if attempt.is_success {
                break attempt;
            }

            let causes = attempt
                .errors
                .iter()
                .flat_map(|error| causes(error, mutants));
            let causes = BTreeSet::from_iter(causes.map(key));
            if causes.is_empty() {
                for error in &attempt.errors {
                    eprintln!("{}", error.rendered.as_ref().unwrap_or(&error.message));
                }
                return Err(XtaskError::Build("the instrumented copy".into()));
            }
            let count = causes.len();
            (self.output).note(&format!("dropping mutants that do not compile: {count}"));
            uncompilable.extend(causes);
        };

        let operation = format!("write {}", cache.display());
        std::fs::write(&cache, uncompilable).map_err(XtaskError::io(operation))?;
        let path = |program: &Program| {
            let name = &program.binary;
            let path = attempt.binaries.get(name).cloned();
            path.ok_or_else(|| XtaskError::Build(name.clone()))
        };
        programs.iter().map(path).collect()
    }

    fn command(&self, programs: &[Program]) -> Command {
        // Cargo runs in the real root. Inside the copy it would merge both configuration files, and rebuild everything.
        let mut command = cargo::command(self.root);
        command.args(["build", "--keep-going", "--message-format=json"]);
        command.arg("--manifest-path");
        command.arg(self.directory.join("source/Cargo.toml"));
        command.arg("--target-dir").arg(&self.directory);
        build::select(&mut command, self.root, programs, Level::Optimised);
        if self.output == Output::Json {
            command.arg("--quiet");
        }

        if std::env::var_os("CARGO_BUILD_BUILD_DIR").is_none() {
            command.env("CARGO_BUILD_BUILD_DIR", cargo::target_directory(self.root));
        }
        // A wrapper is part of the hash of workspace crates only. So they never replace those of the normal build.
        command.env("RUSTC_WORKSPACE_WRAPPER", "env");
        command
    }

    fn attempt(&self, programs: &[Program]) -> Result<Attempt, XtaskError> {
        let finished = self.command(programs).stderr(Stdio::inherit()).output();
        let finished = finished.map_err(XtaskError::io("run cargo"))?;

        let mut attempt = Attempt {
            is_success: finished.status.success(),
            ..Attempt::default()
        };
        for message in Message::parse_stream(&finished.stdout[..]) {
            match message.map_err(XtaskError::io("read cargo's build messages"))? {
                Message::CompilerArtifact(artifact) => {
                    if let Some(path) = artifact.executable {
                        attempt.binaries.insert(artifact.target.name, path.into());
                    }
                }
                Message::CompilerMessage(compiler)
                    if compiler.message.level == DiagnosticLevel::Error =>
                {
                    attempt.errors.push(compiler.message);
                }
                _ => {}
            }
        }
        Ok(attempt)
    }
}

/// Returns the smallest build that has a worker for each lane.
fn smallest_build(lanes: &[TestedLane]) -> Build {
    let names = lanes.iter().map(|tested| tested.scenario.clone()).collect();
    let needs_no_node =
        |tested: &TestedLane| tested.lane == Lane::Fast && CORE.contains(&tested.scenario.as_str());
    if lanes.iter().all(needs_no_node) {
        Build::FastLanes(names)
    } else {
        Build::Scenarios(names)
    }
}

/// Returns the mutants that may have caused an error: those on the lines that it mentions, or else in those functions.
fn causes<'a>(error: &Diagnostic, mutants: &[&'a Mutant]) -> Vec<&'a Mutant> {
    let notes = error.children.iter().flat_map(|note| &note.spans);
    let spans = Vec::from_iter(error.spans.iter().chain(notes).map(call_site));
    let within = |lines: fn(&Mutant) -> &std::ops::RangeInclusive<usize>| {
        let is_mentioned = |mutant: &&Mutant| {
            spans.iter().any(|span| {
                Path::new(&span.file_name).ends_with(&mutant.file)
                    && lines(mutant).contains(&span.line_start)
            })
        };
        Vec::from_iter(mutants.iter().copied().filter(is_mentioned))
    };

    let on_lines = within(|mutant| &mutant.location.lines);
    if on_lines.is_empty() {
        within(|mutant| &mutant.location.function_lines)
    } else {
        on_lines
    }
}

/// Returns the outermost macro call that produced a span, or the span itself.
fn call_site(span: &DiagnosticSpan) -> &DiagnosticSpan {
    (span.expansion.as_ref()).map_or(span, |expansion| call_site(&expansion.span))
}
