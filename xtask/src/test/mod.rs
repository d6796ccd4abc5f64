//! `cargo xtask test`: builds the tests and runs each in its own process, those of the core first.
//!
//! Rust's test harness cannot skip at run time. A test that lacks a prerequisite calls [`holdfast_fixtures::skip`] and returns; `report` then
//! counts it as skipped, not as passed. Tests of a tier that is not selected are left out in the same way.

mod left_out;
mod programs;
mod report;
mod runner;

use crate::{Output, Verdict, XtaskError, cargo, clients, lint, tools};
use cargo_metadata::Package;
use holdfast_fixtures::ENGINE;
use left_out::LeftOut;
use programs::{Program, Selection};
use report::Report;
use runner::Runner;
use std::ffi::OsString;
use std::path::Path;

/// Clients that tests start, in addition to those that manifests declare.
const CLIENTS: [clients::Client; 4] = [
    clients::LYCHEE,
    clients::SCHEMATHESIS,
    clients::LIBTORRENT,
    clients::BITTORRENT_DHT,
];
/// The tests that may be skipped under `--strict`, with a reason for each.
const ALLOWED_SKIPS: &str = ".ci/allowed-skips.json";

/// Run the tests of the workspace, those of the core first
///
/// Needs only Rust and a C compiler, and uses cargo-nextest where it is installed. Tests whose prerequisites are missing
/// are reported as skipped.
#[derive(Debug, Default, clap::Args)]
#[command(group = clap::ArgGroup::new("everything").multiple(true))]
pub struct Arguments {
    /// Run only tests whose names contain this
    pub filter: Option<String>,
    /// Build and run only the tests of this package; may be repeated
    #[arg(long, short, value_name = "NAME")]
    pub package: Vec<String>,
    /// Stop after the core packages, without building the `engine` binary
    #[arg(long)]
    pub core: bool,
    /// Add the suites with third-party programs, the search for planted bugs, all seeds of the example files, and the tests
    /// of the benchmarks and of `mutate`. Installs clients from PyPI and npm in the target directory
    #[arg(long, group = "everything")]
    pub all: bool,
    /// With --all, add only the suites and planted bugs that the changes since this commit affect
    #[arg(long, value_name = "COMMIT", requires = "everything")]
    pub since: Option<String>,
    /// With --all, add only the suites of this package, and the planted bugs of its scenarios; may be repeated
    #[arg(
        long,
        value_name = "NAME",
        requires = "everything",
        conflicts_with = "since"
    )]
    pub suite: Vec<String>,
    /// Install missing Debian packages with apt-get, as root or through passwordless sudo. Implies --all
    #[arg(long, group = "everything")]
    pub apt: bool,
    /// Fail if a test is skipped or ignored and not listed in .ci/allowed-skips.json
    #[arg(long)]
    pub strict: bool,
    /// Use the built-in runner even if cargo-nextest is installed
    #[arg(long)]
    pub no_nextest: bool,
    /// Print one JSON document; test output goes to standard error
    #[arg(long)]
    pub json: bool,
}

/// The third-party programs that tests start.
#[derive(Default)]
struct Prerequisites {
    /// The environment variables that locate and configure clients.
    variables: Vec<(&'static str, OsString)>,
    /// Instructions for installing the missing ones.
    hints: Vec<String>,
}

/// Returns the source of the tests of these packages, which names the variables of their clients.
fn test_sources(packages: &[&Package]) -> Result<String, XtaskError> {
    let mut text = String::new();
    for package in packages {
        let manifest = package.manifest_path.as_std_path();
        let directories = ["src", "tests"].map(|name| manifest.with_file_name(name));
        for directory in directories.iter().filter(|directory| directory.is_dir()) {
            for file in lint::files(directory, Path::new(""), &[".rs", ".py", ".js", ".mjs"])? {
                text += &crate::read_text(&directory.join(file))?;
            }
        }
    }
    Ok(text)
}

/// Installs the system programs, and the clients that the tests of `packages` use.
fn install(
    root: &Path,
    arguments: &Arguments,
    packages: &[&Package],
) -> Result<Prerequisites, XtaskError> {
    let output = Output::of(arguments.json);
    let mut found = Prerequisites::default();
    let missing = if arguments.apt {
        tools::install(&tools::TOOLS, output)?
    } else {
        tools::missing(&tools::TOOLS)
    };
    if !missing.is_empty() {
        let packages: Vec<&str> = missing.iter().map(|tool| tool.package).collect();
        found.hints.push(format!(
            "sudo apt-get install {} (or pass --apt)",
            packages.join(" ")
        ));
    }

    // Clients are installed without bytecode. Without this cache, each test would compile every module that it imports.
    let bytecode = cargo::target_directory(root).join("clients/pycache");
    found.variables.extend([
        ("PYTHONPYCACHEPREFIX", bytecode.into()),
        ("PYTHONDONTWRITEBYTECODE", "".into()),
    ]);

    let mut unavailable = 0;
    let sources = test_sources(packages)?;
    let all = CLIENTS.into_iter().chain(clients::declared(root)?);
    for client in all.filter(|client| sources.contains(client.variable)) {
        match clients::ensure(root, &client, output)? {
            Some(location) => found.variables.push((client.variable, location.into())),
            None => unavailable += 1,
        }
    }
    if unavailable > 0 {
        found.hints.push(format!(
            "{unavailable} clients were not installed: they need python3-venv, npm and network access (see {}/clients/*.log)",
            cargo::target_directory(root).display()
        ));
    }

    Ok(found)
}

/// Runs the command.
pub fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    let output = Output::of(arguments.json);
    let (core, mut rest) = Selection::stages(root, arguments)?;
    let left_out = LeftOut::new(root, arguments)?;
    if arguments.package.is_empty() {
        rest.packages.retain(|package| {
            cargo::is_in_default_build(package) || !left_out.contains(&package.name)
        });
    }
    let allowed_path = root.join(ALLOWED_SKIPS);
    let allowed = crate::parse_json(&allowed_path, &crate::read_text(&allowed_path)?)?;

    let packages = core.packages.iter().chain(&rest.packages);
    let with_suites = Vec::from_iter(packages.filter(|package| !left_out.contains(&package.name)));
    let needs_clients = !with_suites.is_empty();
    // Installing mostly waits for the network, so it runs concurrently with the first build.
    let first = if core.packages.is_empty() {
        &rest
    } else {
        &core
    };
    let (built, prerequisites) = std::thread::scope(|scope| {
        let installer =
            needs_clients.then(|| scope.spawn(|| install(root, arguments, &with_suites)));
        let built = first.build(output);
        let installed = installer.map(|thread| thread.join().expect("it does not panic"));
        (built, installed.transpose())
    });
    let Prerequisites {
        mut variables,
        mut hints,
    } = prerequisites?.unwrap_or_default();
    variables.push((holdfast_fixtures::LEFT_OUT, left_out.variable().into()));
    if !root.join("../shared/data").is_dir() {
        hints.push("put third-party test data in ../shared/data (see xtask/README.md)".into());
    }

    let mut report = Report::default();
    let runner = Runner {
        variables,
        arguments,
    };
    match built.and_then(|programs| run_stages(runner, &core, &rest, programs, &mut report)) {
        Err(error @ XtaskError::Build(_)) => report.broken.push(error.to_string()),
        result => result?,
    }
    if arguments.strict {
        report.reject_skips_except(&allowed);
    }

    report.left_out_reason = left_out.reason();
    match output {
        Output::Text => print!("{}", report.text(&hints)),
        Output::Json => println!("{}", crate::json(&report.json())),
    }
    Ok(Verdict::of(report.passed()))
}

/// Runs the core without the `engine` binary, and then everything else. `first` has the programs of the first stage that
/// has any packages.
fn run_stages(
    mut runner: Runner,
    core: &Selection,
    rest: &Selection,
    first: Vec<Program>,
    report: &mut Report,
) -> Result<(), XtaskError> {
    let output = Output::of(runner.arguments.json);
    let (core_programs, rest_programs) = if core.packages.is_empty() {
        (Vec::new(), Some(first))
    } else {
        (first, None)
    };

    runner.run(core, &core_programs, report)?;
    let deferred = report.defer_engine_tests();
    if runner.arguments.core {
        return Ok(());
    }
    if !report.is_empty() {
        output.note(&format!("\ncore: {}\n", report.counts()));
    }

    let rest_programs = rest_programs.map_or_else(|| rest.build(output), Ok)?;
    if rest.needs_engine() || !deferred.is_empty() {
        let engine = cargo::build_one(rest.root, "engine", output)?;
        runner.variables.push((ENGINE, engine.into()));
    }
    runner.run_deferred(core, &core_programs, &deferred, report)?;
    runner.run(rest, &rest_programs, report)
}
