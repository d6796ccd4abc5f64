//! Builds workers from the instrumented copy, and drops the mutants that do not compile.

use super::lanes::TestedLane;
use super::mutant::{Mutant, hash};
use super::tree::Tree;
use crate::simulate::is_heavy;
use crate::{Output, XtaskError, cargo};
use cargo_metadata::Message;
use cargo_metadata::diagnostic::{Diagnostic, DiagnosticLevel, DiagnosticSpan};
use holdfast_record::Lane;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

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
        let what = format!("lock {}", directory.display());
        let lock = std::fs::create_dir_all(&directory)
            .and_then(|()| File::create(directory.join("lock")))
            .map_err(XtaskError::io(&what))?;
        if lock.try_lock().is_err() {
            output.note("waiting for another `cargo xtask mutate` to finish");
            lock.lock().map_err(XtaskError::io(what))?;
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
        let names = worker_names(self.root, lanes)?;

        // Without this cache, every run would rebuild the crates of these mutants, and all that depend on them.
        let cache = self.directory.join("uncompilable.txt");
        let mut uncompilable = std::fs::read_to_string(&cache).unwrap_or_default();
        let key = |mutant: &Mutant| format!("{} {:x}\n", mutant.id, hash(&tree.text(&mutant.file)));

        let attempt = loop {
            mutants.retain(|mutant| !uncompilable.contains(&key(mutant)));
            tree.write(&self.directory.join("source"), mutants)?;
            let attempt = self.attempt(&names, lanes)?;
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

        let what = format!("write {}", cache.display());
        std::fs::write(&cache, uncompilable).map_err(XtaskError::io(what))?;
        let path = |name: &String| {
            let path = attempt.binaries.get(name).cloned();
            path.ok_or_else(|| XtaskError::Build(name.clone()))
        };
        names.iter().map(path).collect()
    }

    fn command(&self, binaries: &[String], lanes: &[TestedLane]) -> Command {
        // Cargo runs in the real root. Inside the copy it would merge both configuration files, and rebuild everything.
        let mut command = cargo::command(self.root);
        command.args([
            "build",
            "--workspace",
            "--keep-going",
            "--message-format=json",
        ]);
        command.arg("--manifest-path");
        command.arg(self.directory.join("source/Cargo.toml"));
        command.arg("--target-dir").arg(&self.directory);
        command.args(binaries.iter().flat_map(|name| ["--bin", name]));
        if !lanes.iter().any(|tested| is_heavy(&tested.scenario)) {
            command.arg("--no-default-features");
        }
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

    fn attempt(&self, binaries: &[String], lanes: &[TestedLane]) -> Result<Attempt, XtaskError> {
        let finished = self
            .command(binaries, lanes)
            .stderr(Stdio::inherit())
            .output();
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

/// Returns the name of each lane's worker: `seeds-SCENARIO` if all lanes have such a small one, and otherwise `seeds`.
fn worker_names(root: &Path, lanes: &[TestedLane]) -> Result<Vec<String>, XtaskError> {
    let members = cargo::members(root)?;
    let small = |tested: &TestedLane| {
        let name = format!("seeds-{}", tested.scenario);
        let mut targets = members.iter().flat_map(|package| &package.targets);
        (tested.lane == Lane::Fast && targets.any(|target| target.name == name)).then_some(name)
    };
    let names: Option<Vec<String>> = lanes.iter().map(small).collect();
    Ok(names.unwrap_or_else(|| vec!["seeds".to_owned(); lanes.len()]))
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
