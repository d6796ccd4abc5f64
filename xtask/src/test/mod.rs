//! `cargo xtask test`: every test of the workspace, with what they need, and a count of what did not run.
//!
//! Tests that start the engine find it in `HOLDFAST_ENGINE`. A test that cannot run where it is appends a line to the
//! file that `HOLDFAST_SKIPS` names, and passes: what was skipped is told at the end, so that it cannot hide.

mod programs;
mod queue;
mod terminal;

use crate::{Output, Verdict, XtaskError, cargo, clients, tools};
use queue::{Queue, Setting};
use serde::Serialize;
use std::ffi::OsString;
use std::io::Write;
use std::path::Path;
use terminal::Blocking;

pub use holdfast_fixtures::{ENGINE, SKIPS, skip};

/// Clients that tests start, beside those that packages declare; each test finds its own in the variable that the client names.
const CLIENTS: [clients::Client; 4] = [
    clients::LYCHEE,
    clients::SCHEMATHESIS,
    clients::LIBTORRENT,
    clients::BITTORRENT_DHT,
];

/// The variable with the number of tests that run in parallel.
const THREADS: &str = "RUST_TEST_THREADS";
/// The least number of parallel tests. It may exceed the number of processors, since tests that start nodes mostly wait.
const MANY_THREADS: usize = 8;

/// Run every test of the workspace, with the binaries and tools that they need
#[derive(Debug, Default, clap::Args)]
#[command(after_help = "\
Tests that start the engine find it in HOLDFAST_ENGINE. A test that cannot run here says so in the file that
HOLDFAST_SKIPS names; skipped tests are listed and counted at the end.")]
pub struct Arguments {
    /// Run only tests whose names contain this
    pub filter: Option<String>,
    /// Print one JSON document; what tests print goes to standard error
    #[arg(long)]
    pub json: bool,
}

/// What the whole command came to, as `--json` prints it.
#[derive(Debug, Serialize)]
struct Report<'a> {
    passed: bool,
    #[serde(flatten)]
    tally: &'a Tally,
    /// Parts whose tests did not build, or whose test process died.
    broken: &'a [String],
    /// What did not run here, and why.
    skipped: &'a [String],
}

/// What tests came to, as their output tells.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Tally {
    /// How many passed.
    #[serde(rename = "passed_tests")]
    pub passed: u64,
    /// How many failed.
    #[serde(rename = "failed_tests")]
    pub failed: u64,
    /// How many are marked `#[ignore]`.
    #[serde(rename = "ignored_tests")]
    pub ignored: u64,
    /// Those that failed.
    pub failures: Vec<String>,
}

impl Tally {
    fn add(&mut self, other: Tally) {
        self.passed += other.passed;
        self.failed += other.failed;
        self.ignored += other.ignored;
        self.failures.extend(other.failures);
    }

    /// Takes in a line of a test binary's output.
    pub fn read(&mut self, line: &str) {
        if let Some(name) = line
            .strip_prefix("test ")
            .and_then(|l| l.strip_suffix(" ... FAILED"))
        {
            self.failures.push(name.to_string());
        }
        let Some(counts) = line.strip_prefix("test result: ") else {
            return;
        };
        for count in counts.split(['.', ';']) {
            let mut words = count.split_whitespace();
            if let (Some(Ok(number)), Some(what)) =
                (words.next().map(str::parse::<u64>), words.next())
            {
                match what {
                    "passed" => self.passed += number,
                    "failed" => self.failed += number,
                    "ignored" => self.ignored += number,
                    _ => {}
                }
            }
        }
    }
}

/// The tools and clients of others that tests start.
#[derive(Default)]
struct Provided {
    /// The variables that tell where clients are.
    variables: Vec<(&'static str, OsString)>,
    /// A line for each that cannot be installed.
    missing: Vec<String>,
}

fn provide(root: &Path, output: Output) -> Result<Provided, XtaskError> {
    let line =
        |program, need| format!("{program} is missing, and cannot be installed here: {need}");
    let mut provided = Provided::default();
    for tool in tools::provide(&tools::TOOLS, output)? {
        provided.missing.push(line(tool.program, tool.needed_for));
    }
    for client in CLIENTS.into_iter().chain(clients::declared(root)?) {
        match clients::ensure(root, &client, output)? {
            Some(place) => provided.variables.push((client.variable, place.into())),
            None => provided
                .missing
                .push(line(client.program, client.needed_for)),
        }
    }
    Ok(provided)
}

/// Builds and runs all tests. Returns their counts, and the parts that did not build or whose process died.
fn run_all(
    root: &Path,
    setting: &Setting,
    output: Output,
) -> Result<(Tally, Vec<String>), XtaskError> {
    let mut terminal: Box<dyn Write> = match output {
        Output::Text => Box::new(Blocking(std::io::stdout())),
        Output::Json => Box::new(Blocking(std::io::stderr())),
    };
    let mut front = Queue::new(setting, &mut terminal);
    let mut programs = front.build(root, "engine", &cargo::ENGINE)?;
    programs.extend(front.build(root, "tools", &cargo::TOOLS)?);
    let (computing, waiting): (Vec<_>, Vec<_>) =
        programs.into_iter().partition(|one| one.computes());
    let behind = || {
        // On Linux this holds for this thread, and for the processes that it starts. Without it, tests only disturb each other more.
        let _ = rustix::process::setpriority_process(None, 19);
        let mut printed = Vec::new();
        let mut queue = Queue::new(setting, &mut printed);
        queue.run(&computing)?;
        let reports = queue.build(root, "reports", &cargo::REPORTS)?;
        queue.run(&reports)?;
        queue.run_examples_in_comments(root)?;
        Ok::<_, XtaskError>((queue.end(), printed))
    };
    let (ran, behind) = std::thread::scope(|scope| {
        let behind = scope.spawn(behind);
        (
            front.run(&waiting),
            behind.join().expect("it does not panic"),
        )
    });
    let ((counted, died), printed) = ran.and(behind)?;
    let (mut tally, mut broken) = front.end();
    tally.add(counted);
    broken.extend(died);
    terminal
        .write_all(&printed)
        .map_err(XtaskError::io("print what tests print"))?;
    Ok((tally, broken))
}

/// Runs the command.
pub fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    let output = Output::of(arguments.json);
    // Installing mostly waits for the network, so it runs beside the compiler.
    let (binaries, provided) = std::thread::scope(|scope| {
        let provided = scope.spawn(|| provide(root, output));
        // `seeds` too: that the worker builds is worth a test, and whoever runs tests runs seeds next.
        let binaries = cargo::build(root, &["engine", "seeds"], output);
        (binaries, provided.join().expect("it does not panic"))
    });
    let (
        binaries,
        Provided {
            mut variables,
            missing,
        },
    ) = (binaries?, provided?);
    let skips = root.join("target/skipped-tests.txt");
    let what = format!("write {}", skips.display());
    std::fs::write(&skips, "").map_err(XtaskError::io(what))?;
    variables.extend([
        (ENGINE, binaries["engine"].clone().into()),
        (SKIPS, skips.clone().into()),
    ]);
    if std::env::var_os(THREADS).is_none() {
        let threads = cargo::processors().max(MANY_THREADS);
        variables.push((THREADS, threads.to_string().into()));
    }
    let filter = arguments.filter.clone();
    let (tally, broken) = run_all(root, &Setting { variables, filter }, output)?;
    let skipped = std::fs::read_to_string(&skips)
        .map_err(XtaskError::io(format!("read {}", skips.display())))?;
    let skipped: Vec<String> = skipped.lines().map(without_prefix).chain(missing).collect();
    let passed = tally.failed == 0 && broken.is_empty();
    match output {
        Output::Text => print!("{}", closing(&tally, &broken, &skipped)),
        Output::Json => {
            let report = Report {
                passed,
                tally: &tally,
                broken: &broken,
                skipped: &skipped,
            };
            println!("{}", crate::json(&report));
        }
    }
    Ok(Verdict::of(passed))
}

/// A line of the skips' file; some tests write it as they print it.
fn without_prefix(line: &str) -> String {
    line.trim_start_matches("SKIPPED: ").to_string()
}

/// The last lines: what failed, what was skipped, and the counts.
pub fn closing(tally: &Tally, broken: &[String], skipped: &[String]) -> String {
    let mut lines = vec![String::new()];
    for name in &tally.failures {
        lines.push(format!("FAILED: {name}"));
    }
    for part in broken {
        lines.push(format!(
            "FAILED: tests of the {part} did not build, or a test process died; see above"
        ));
    }
    for skip in skipped {
        lines.push(format!("SKIPPED: {skip}"));
    }
    let failed = tally.failed > 0 || !broken.is_empty();
    let Tally {
        passed, ignored, ..
    } = tally;
    let mut counts = format!(
        "{passed} passed, {} failed, {} skipped",
        tally.failed,
        skipped.len()
    );
    if *ignored > 0 {
        counts += &format!(", {ignored} ignored");
    }
    let verdict = if failed { "FAILED" } else { "PASSED" };
    lines.push(format!("test: {verdict}, {counts}"));
    lines.join("\n") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_added_up() {
        let mut tally = Tally::default();
        for line in [
            "running 3 tests",
            "test a::b ... ok",
            "test a::c ... FAILED",
            "test result: FAILED. 2 passed; 1 failed; 4 ignored; 0 measured; 0 filtered out; finished in 1.58s",
            "test result: ok. 40 passed; 0 failed; 0 ignored; 0 measured; 7 filtered out; finished in 0.00s",
        ] {
            tally.read(line);
        }
        assert_eq!((tally.passed, tally.failed, tally.ignored), (42, 1, 4));
        assert_eq!(tally.failures, ["a::c"]);
    }

    #[test]
    fn nothing_that_did_not_run_is_silent() {
        let tally = Tally {
            passed: 7,
            ..Tally::default()
        };
        let text = closing(&tally, &[], &["http: curl is missing".into()]);
        assert_eq!(
            text,
            "\nSKIPPED: http: curl is missing\ntest: PASSED, 7 passed, 0 failed, 1 skipped\n"
        );
        let text = closing(&tally, &["engine".into()], &[]);
        assert!(
            text.contains("FAILED: tests of the engine did not build"),
            "{text}"
        );
        assert!(
            text.ends_with("test: FAILED, 7 passed, 0 failed, 0 skipped\n"),
            "{text}"
        );
    }
}
