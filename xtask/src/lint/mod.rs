//! `cargo xtask lint`: workspace rules that the compiler does not check.
//!
//! Cargo runs rustfmt and clippy; the other checks are implemented here. [`layers`] checks layer dependencies with
//! `cargo metadata`, [`source`] checks that code uses the `Host` where it must, and [`conventions`] checks the
//! directory layout. `clippy.toml` bans the same calls individually, using type information; the source scan bans whole
//! modules and cannot be overridden by an `allow`.

pub mod conventions;
mod external;
mod features;
pub mod layers;
pub mod source;
pub(crate) mod tests;
mod tokens;

use crate::{Output, Verdict, XtaskError, cargo, conformance::testbed};
use serde::Serialize;
use std::fmt;
use std::path::{Path, PathBuf};

/// The builds with fewer features. Selecting `holdfast-features` reuses the third-party crates of the whole build.
const REDUCED_BUILDS: [&str; 3] = [
    // The first `simulate`.
    "--package holdfast-features --no-default-features --package holdfast-harness --lib",
    // The node without search, the column store, PDF and neural networks, as for most scenario files.
    "--package holdfast-features --no-default-features --package holdfast-scenarios --lib",
    // The smallest engine.
    "--package holdfast-features --no-default-features --package holdfast-node --features holdfast-node/kv --bin engine",
];
/// The script that makes Clippy the compiler.
const CLIPPY_WRAPPER: &str = "xtask/clippy-wrapper.sh";
/// The gRPC message generator, which is a workspace of its own.
const GENERATOR: &str = "--manifest-path xtask/proto/Cargo.toml";

/// Check formatting, clippy, layering, source conventions, licences, workflows and scripts
///
/// The layer check uses `cargo metadata` to verify allowed and banned dependencies. The source check verifies that the
/// engine and the simulator access files, sockets, threads, clocks and randomness only through the `Host`. Each finding
/// gives its location, the rule and a fix.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Skip clippy and third-party linters
    #[arg(long)]
    pub quick: bool,
    /// Fail if a third-party linter cannot be installed, instead of skipping it
    #[arg(long, conflicts_with = "quick")]
    pub strict: bool,
    /// Also run clippy on what the default build leaves out: the benchmarks, `mutate`, sim/testbed and the reduced builds
    #[arg(long, conflicts_with = "quick")]
    pub all: bool,
    /// Lint by building with Clippy as the compiler. This is fast after tests that were built that way, as in .ci/run
    #[arg(long, conflicts_with = "quick")]
    pub build: bool,
    /// Print one JSON document instead of text
    #[arg(long)]
    pub json: bool,
}

/// A rule violation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Finding {
    /// The file, relative to the workspace root.
    pub file: PathBuf,
    /// The one-based line number.
    pub line: usize,
    /// The violated rule.
    pub rule: &'static str,
    /// A description of the problem.
    pub problem: String,
    /// The suggested fix.
    pub instead: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Finding {
            file,
            line,
            rule,
            problem,
            instead,
        } = self;
        let file = file.display();
        write!(f, "{file}:{line}: [{rule}] {problem}; {instead}")
    }
}

/// The result of the whole command, as printed by `--json`.
#[derive(Debug, Serialize)]
struct Report {
    passed: bool,
    /// The Cargo checks and third-party linters that ran, and whether each passed. Their output goes to standard error.
    cargo: Vec<(&'static str, bool)>,
    /// Linters that are not available.
    skipped: Vec<&'static str>,
    findings: Vec<Finding>,
}

/// Runs the command.
pub fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    let output = Output::of(arguments.json);
    let mut checks = Vec::new();
    let cargo_command = |name: &str, options: &str| {
        let mut command = cargo::command(root);
        command.arg(name).args(options.split(' '));
        if arguments.build {
            command.env("RUSTC_WORKSPACE_WRAPPER", root.join(CLIPPY_WRAPPER));
        }
        command
    };
    for (name, options) in cargo_checks(root, arguments)? {
        checks.push((name, cargo_command(name, &options)));
    }
    let mut skipped = Vec::new();
    if !arguments.quick {
        for linter in external::linters(root)? {
            match linter.command(root, output)? {
                Some(command) => checks.push((linter.name, command)),
                None => skipped.push(linter.name),
            }
        }
    }

    // Most of these checks use one processor, so the built-in ones run beside them.
    let mut results = Vec::new();
    let findings = std::thread::scope(|scope| {
        output.note("checking layers, source and conventions");
        let built_in = scope.spawn(|| findings(root));
        for (name, mut command) in checks {
            output.note(&format!("running {name}"));
            results.push((name, crate::succeeds(command.stdout(std::io::stderr()))?));
        }
        built_in.join().expect("the built-in checks do not panic")
    })?;

    if output == Output::Text {
        findings.iter().for_each(|finding| println!("{finding}"));
    }
    let report = Report {
        passed: findings.is_empty()
            && results.iter().all(|(_, passed)| *passed)
            && (skipped.is_empty() || !arguments.strict),
        cargo: results,
        skipped,
        findings,
    };
    match output {
        Output::Json => println!("{}", crate::json(&report)),
        Output::Text => println!("{}", closing(&report)),
    }
    Ok(Verdict::of(report.passed))
}

/// Returns the Cargo subcommands to run, each with its options.
fn cargo_checks(
    root: &Path,
    arguments: &Arguments,
) -> Result<Vec<(&'static str, String)>, XtaskError> {
    let mut checks = vec![("fmt", "--all --check".to_owned())];
    if arguments.quick {
        return Ok(checks);
    }

    checks.push(("fmt", format!("{GENERATOR} --check")));
    let testbed = format!("--manifest-path {}/Cargo.toml", testbed::DIRECTORY);
    checks.push(("fmt", format!("{testbed} --check")));

    let mut workspace = "--workspace --lib --bins --tests --examples".to_owned();
    let mut selections = Vec::new();
    if arguments.all {
        let options = format!("--locked {testbed} --all-targets -- -D warnings");
        checks.push(("clippy", options));
        selections.extend(REDUCED_BUILDS);
    } else {
        for package in cargo::members(root)? {
            if !cargo::is_in_default_build(&package) {
                workspace += &format!(" --exclude {}", package.name);
            }
        }
    }
    // This comes last, because it restores the whole `engine` binary, which the smallest one replaces.
    selections.push(&workspace);

    if arguments.build {
        // With Clippy as the compiler, running the generator lints it too.
        checks.extend(
            selections
                .iter()
                .map(|selection| ("build", selection.to_string())),
        );
    } else {
        let clippy = |selection: &str| ("clippy", format!("{selection} -- -D warnings"));
        checks.extend(selections.into_iter().map(clippy));
        checks.push(clippy(&format!("--locked {GENERATOR}")));
    }
    checks.push(("run", format!("--locked {GENERATOR} -- --check")));
    Ok(checks)
}

fn closing(report: &Report) -> String {
    let mut words = vec![match report.findings.len() {
        0 => "layers, source and conventions: passed".to_string(),
        n => format!("layers, source and conventions: {n} findings"),
    }];
    for (name, passed) in &report.cargo {
        let verdict = if *passed {
            "passed"
        } else {
            "FAILED, see above"
        };
        words.push(format!("{name}: {verdict}"));
    }
    for name in &report.skipped {
        words.push(format!("{name}: SKIPPED, not installed"));
    }
    format!("lint: {}", words.join("; "))
}

/// Runs the built-in checks and returns their findings, sorted by file and line.
pub fn findings(root: &Path) -> Result<Vec<Finding>, XtaskError> {
    let mut all = layers::check(root)?;
    all.extend(source::check(root)?);
    all.extend(conventions::check(root)?);
    all.extend(tests::check(root)?);
    all.extend(features::check(root)?);
    all.sort();
    Ok(all)
}

/// Returns the files under `dir` whose names end in one of `endings`, sorted and relative to `root`. Skips build output
/// and hidden directories.
pub(crate) fn files(root: &Path, dir: &Path, endings: &[&str]) -> Result<Vec<PathBuf>, XtaskError> {
    let mut found = Vec::new();
    let mut directories = vec![root.join(dir)];
    while let Some(directory) = directories.pop() {
        let operation = || format!("list {}", directory.display());
        for entry in std::fs::read_dir(&directory).map_err(XtaskError::io(operation()))? {
            let entry = entry.map_err(XtaskError::io(operation()))?;
            let name = entry.file_name().to_string_lossy().into_owned();
            let kind = entry.file_type().map_err(XtaskError::io(operation()))?;
            if kind.is_dir() && name != "target" && !name.starts_with('.') {
                directories.push(entry.path());
            } else if kind.is_file() && endings.iter().any(|ending| name.ends_with(ending)) {
                let path = entry.path();
                let relative = path
                    .strip_prefix(root)
                    .expect("it was found under the root");
                found.push(relative.to_path_buf());
            }
        }
    }
    found.sort();
    Ok(found)
}

fn read(root: &Path, file: &Path) -> Result<String, XtaskError> {
    crate::read_text(&root.join(file))
}
