//! `cargo xtask test`: builds the tests, installs the clients that they use, and runs each test in its own process.
//!
//! Rust's test harness cannot skip at run time. A test that lacks a prerequisite calls [`skip`] and returns; `report` then
//! counts it as skipped, not as passed.

mod programs;
mod report;
mod runner;

use crate::{Output, Verdict, XtaskError, cargo, clients, tools};
use programs::Selection;
use report::Report;
use runner::Runner;
use std::ffi::OsString;
use std::path::Path;

pub use holdfast_fixtures::{ENGINE, SKIPS, skip};

/// Clients that tests start, in addition to those that manifests declare.
const CLIENTS: [clients::Client; 4] = [
    clients::LYCHEE,
    clients::SCHEMATHESIS,
    clients::LIBTORRENT,
    clients::BITTORRENT_DHT,
];
/// The tests that may be skipped under `--strict`, with a reason for each.
const ALLOWED_SKIPS: &str = ".ci/allowed-skips.json";

/// Run the tests of the workspace, with the binaries and clients that they need
///
/// Uses cargo-nextest where it is installed. Clients from PyPI and npm are installed in the target directory. Tests whose
/// prerequisites are missing are reported as skipped.
#[derive(Debug, Default, clap::Args)]
pub struct Arguments {
    /// Run only tests whose names contain this
    pub filter: Option<String>,
    /// Build and run only the tests of this package; may be repeated
    #[arg(long, short, value_name = "NAME")]
    pub package: Vec<String>,
    /// Install missing Debian packages with apt-get, as root or through passwordless sudo
    #[arg(long)]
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

fn install(root: &Path, arguments: &Arguments) -> Result<Prerequisites, XtaskError> {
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
    for client in CLIENTS.into_iter().chain(clients::declared(root)?) {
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

    if !root.join("../shared/data").is_dir() {
        found
            .hints
            .push("put third-party test data in ../shared/data (see xtask/README.md)".into());
    }
    Ok(found)
}

/// Runs the command.
pub fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    let output = Output::of(arguments.json);
    let selection = Selection::new(root, &arguments.package)?;
    let allowed_path = root.join(ALLOWED_SKIPS);
    let allowed = crate::parse_json(&allowed_path, &crate::read_text(&allowed_path)?)?;

    // Installing mostly waits for the network, so it runs concurrently with the build.
    let (programs, prerequisites) = std::thread::scope(|scope| {
        let installer = scope.spawn(|| install(root, arguments));
        (
            selection.build(output),
            installer.join().expect("the installer does not panic"),
        )
    });
    let Prerequisites {
        mut variables,
        hints,
    } = prerequisites?;

    let mut report = Report::default();
    match programs {
        Ok(programs) => {
            if selection.needs_engine() {
                variables.push((ENGINE, cargo::build_one(root, "engine", output)?.into()));
            }
            let skips = tempfile::NamedTempFile::new()
                .map_err(XtaskError::io("create a temporary file"))?;
            variables.push((SKIPS, skips.path().into()));

            let runner = Runner {
                selection: &selection,
                variables,
                arguments,
            };
            runner.run(&programs, &mut report)?;
            report.read_skips(&crate::read_text(skips.path())?);
        }
        Err(error @ XtaskError::Build(_)) => report.broken.push(error.to_string()),
        Err(error) => return Err(error),
    }
    if arguments.strict {
        report.reject_skips_except(&allowed);
    }

    match output {
        Output::Text => print!("{}", report.text(&hints)),
        Output::Json => println!("{}", crate::json(&report.json())),
    }
    Ok(Verdict::of(report.passed()))
}
