//! Compares the speed, politeness and accuracy of link checkers on a site with known faults.
//!
//! The site runs in a separate process, so its resource usage is not attributed to a checker. The checkers run one at a
//! time as processes, configured as similarly as possible: check fragments and other hosts, time out after five
//! seconds, make three attempts, and use no rate limit. A checker that cannot follow links is given the list of pages.

mod checkers;
mod process;

use crate::{measure::Result, measure::median, site::Site};
use checkers::{Checker, Task};
use holdfast_record::worker::CheckerRow;
use holdfast_web_scenario::links::web::{Truth, serve::Summary};
use serde::de::DeserializeOwned;
use std::{
    collections::BTreeSet,
    io::{BufRead, BufReader, Write},
    os::unix::fs::PermissionsExt,
    path::PathBuf,
    process::{Child, ChildStdin, ChildStdout, Command, Stdio},
};

/// The default number of runs per checker.
const REPETITIONS: usize = 3;

/// Options of the link checker benchmark.
#[derive(clap::Args)]
pub struct Arguments {
    /// Path to the Holdfast binary that provides `links check`.
    #[arg(long)]
    engine: Option<PathBuf>,
    /// Path to lychee.
    #[arg(long)]
    lychee: Option<PathBuf>,
    /// Path to linkchecker.
    #[arg(long)]
    linkchecker: Option<PathBuf>,
    /// Seed for generating the site.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of ordinary pages on the site.
    #[arg(long, default_value_t = 2000)]
    pages: usize,
    /// Include faults that make a checker wait.
    #[arg(long)]
    slow: bool,
    /// Number of runs per checker.
    #[arg(long, default_value_t = REPETITIONS)]
    repetitions: usize,
    /// Accepted for consistency with the other benchmarks; the output is always a JSON array.
    #[arg(long)]
    json: bool,
}

/// Runs the benchmark and prints the rows as JSON.
pub fn print(arguments: &Arguments) -> Result<()> {
    println!("{}", serde_json::to_string(&rows(arguments)?)?);
    Ok(())
}

fn rows(arguments: &Arguments) -> Result<Vec<CheckerRow>> {
    let directory = tempfile::Builder::new()
        .prefix("holdfast-links-")
        .tempdir()?;
    // linkchecker drops root privileges and accesses files as the user `nobody`.
    std::fs::set_permissions(directory.path(), PermissionsExt::from_mode(0o777))?;
    let path = |name: &str| directory.path().join(name);
    let mut served = Served::start(arguments, path("truth.json"), path("authority.pem"))?;
    std::fs::write(path("pages.txt"), served.site.pages.join("\n") + "\n")?;
    let checkers = [
        (Checker::Ours, &arguments.engine),
        (Checker::Lychee, &arguments.lychee),
        (Checker::Linkchecker, &arguments.linkchecker),
    ];
    let mut runs: Vec<Runs> = Vec::new();
    for (checker, program) in checkers {
        runs.push(match program {
            Some(program) => Runs::new(checker, program.clone())?,
            None => Runs::skipped(checker, "not installed".into()),
        });
    }
    for _ in 0..arguments.repetitions.max(1) {
        for run in runs.iter_mut().filter(|run| run.skipped.is_none()) {
            served.request::<Summary>("reset")?;
            let task = Task {
                root: &served.site.root,
                pages: &path("pages.txt"),
                authority: &path("authority.pem"),
                directory: directory.path(),
            };
            match run.checker.run(&run.program, &task) {
                Ok(done) => {
                    let summary = served.request("summary")?;
                    run.done.push((done, summary));
                }
                Err(error) => run.skipped = Some(error.to_string()),
            }
        }
    }
    Ok(runs.iter().map(|run| run.row(&served)).collect())
}

/// The results of one checker's runs.
struct Runs {
    checker: Checker,
    program: PathBuf,
    name: String,
    skipped: Option<String>,
    done: Vec<(checkers::Done, Summary)>,
}

impl Runs {
    fn new(checker: Checker, program: PathBuf) -> Result<Self> {
        let name = checker.version(&program)?;
        Ok(Runs {
            checker,
            program,
            name,
            skipped: None,
            done: Vec::new(),
        })
    }

    fn skipped(checker: Checker, reason: String) -> Self {
        Runs {
            checker,
            program: PathBuf::new(),
            name: checker.name().to_string(),
            skipped: Some(reason),
            done: Vec::new(),
        }
    }

    fn row(&self, served: &Served) -> CheckerRow {
        let faults = served.expected.faults() as u64;
        let mut row = CheckerRow {
            name: self.name.clone(),
            skipped: self.skipped.clone(),
            faults,
            ..CheckerRow::default()
        };
        let Some((_, last)) = self.done.last().filter(|_| self.skipped.is_none()) else {
            return row;
        };
        let middle = |of: fn(&checkers::Done) -> f64| {
            median(self.done.iter().map(|(done, _)| of(done)).collect())
        };
        let mut missed = BTreeSet::new();
        let mut alarms = BTreeSet::new();
        for (done, _) in &self.done {
            let score = served
                .expected
                .score(done.broken.iter().map(String::as_str));
            missed.extend(score.missed);
            alarms.extend(score.false_alarms);
            alarms.extend(
                score
                    .unknown
                    .into_iter()
                    .map(|target| format!("not a link ({target})")),
            );
        }
        row.wall_seconds = middle(|done| done.usage.wall_seconds);
        row.cpu_seconds = middle(|done| done.usage.cpu_seconds);
        row.peak_bytes = middle(|done| done.usage.peak_bytes);
        row.requests = last.requests;
        row.distinct = last.distinct;
        row.duplicates = last.duplicates;
        row.forbidden = last.forbidden;
        row.missed = missed.into_iter().collect();
        row.false_alarms = alarms.into_iter().collect();
        row.note = self.checker.note().to_string();
        row
    }
}

/// The site's process, which exits when this is dropped.
struct Served {
    site: Site,
    expected: Truth,
    child: Child,
    input: Option<ChildStdin>,
    output: BufReader<ChildStdout>,
}

impl Served {
    fn start(arguments: &Arguments, expected_path: PathBuf, authority: PathBuf) -> Result<Self> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["site", "--seed", &arguments.seed.to_string()]);
        command.args(["--pages", &arguments.pages.to_string()]);
        command.arg("--truth").arg(&expected_path);
        command.arg("--authority").arg(&authority);
        if arguments.slow {
            command.arg("--slow");
        }
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let input = child.stdin.take();
        let mut output = BufReader::new(
            child
                .stdout
                .take()
                .ok_or("the site's stdout is not piped")?,
        );
        let site = line(&mut output)?;
        Ok(Served {
            site,
            expected: serde_json::from_slice(&std::fs::read(expected_path)?)?,
            child,
            input,
            output,
        })
    }

    fn request<T: DeserializeOwned>(&mut self, word: &str) -> Result<T> {
        let input = self.input.as_mut().ok_or("the site's stdin is closed")?;
        writeln!(input, "{word}")?;
        input.flush()?;
        line(&mut self.output)
    }
}

fn line<T: DeserializeOwned>(output: &mut BufReader<ChildStdout>) -> Result<T> {
    let mut line = String::new();
    output.read_line(&mut line)?;
    Ok(serde_json::from_str(&line)?)
}

impl Drop for Served {
    fn drop(&mut self) {
        self.input = None;
        // The process exits when its stdin closes. It is fine if it has already exited.
        let _ = self.child.wait();
    }
}
