//! The commands of `engine experiments` that read or write files. The others are derived from the operations.
#![allow(missing_docs, reason = "clap turns doc comments into help")]

mod analyse;

use analyse::Analyse;
pub use analyse::ParquetToCsv;
use clap::{Args, Subcommand};
use holdfast_api::{client::decode, percent_encode};
use holdfast_cli::{
    Connection, Failure, finish,
    os::{Output, files::read_input},
    print_json,
    upload::{about, upload},
};
use holdfast_client::{Call, ClientError, Effect};
use holdfast_events::Options;
use holdfast_experiment::{Design, Report, Sizing};
use holdfast_experiments::api::{EVENTS_PATH, EXPOSURES_PATH, Taken};
use holdfast_host::Host;
use http::Method;
use std::{
    io::{self, Write},
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

/// Timeout for a report request.
const TIMEOUT: Duration = Duration::from_secs(900);
const MAX_PLAN_BYTES: u64 = 1 << 20;
const SAMPLE: &str = r#"A plan, in JSON or YAML:
  {"id": "checkout", "variants": ["control", "treatment"], "window": "7d",
   "metrics": [{"name": "converted", "kind": "proportion", "event": "purchase"}]}
Exposures have the columns time, unit and variant. Events have time, unit and event, and may have value and id.

A file with one row per user needs no plan:

  userid,group,converted,revenue"#;

#[derive(Debug, Subcommand)]
pub enum Experiments {
    /// Analyse a table with one row per user, or a directory with a plan, exposures and events, without a server
    #[command(alias = "analyze", after_help = SAMPLE)]
    Analyse {
        #[command(flatten)]
        input: Box<Analyse>,
        #[command(flatten)]
        form: Form,
    },
    /// Validate a plan and estimate its sample size and duration, without a server
    #[command(after_help = SAMPLE)]
    Power {
        /// Plan file. Its metrics must set `baseline` and `effect`
        plan: PathBuf,
    },
    /// Show the sample ratio check, the effects with their confidence intervals, and a recommendation
    Report {
        /// Experiment ID
        id: String,
        #[command(flatten)]
        form: Form,
    },
    /// Upload exposures (time, unit and variant). A unit counts from its first exposure
    Exposures {
        /// Experiment ID, if the files have no experiment column
        #[arg(long, value_name = "ID")]
        experiment: Option<String>,
        #[command(flatten)]
        files: Files,
    },
    /// Upload events (time, unit, event, and optionally value and id). Duplicate events are counted once
    Events(Files),
}

#[derive(Debug, Args)]
pub struct Files {
    /// CSV, xlsx, JSON lines or a JSON array; `-` reads standard input
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    choices: Choices,
}

#[derive(Debug, Args)]
pub struct Choices {
    /// Time zone for timestamps without one, such as Europe/Paris [default: UTC]
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    #[command(flatten)]
    table: holdfast_tabular::Options,
    /// Action on an invalid row: reject the whole file, or skip the row [default: refuse]
    #[arg(long, value_parser = ["refuse", "skip"])]
    on_error: Option<String>,
}

#[derive(Debug, Args)]
pub struct Form {
    /// Also write the report as an HTML page with plots; `-` prints only the HTML
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Print only the Spark or Trino queries that compute the metrics
    #[arg(long)]
    sql: bool,
}

impl Choices {
    fn words(&self) -> [(&'static str, Option<&str>); 2] {
        let all = [("time_zone", &self.time_zone), ("on_error", &self.on_error)];
        all.map(|(name, value)| (name, value.as_deref()))
    }

    /// Returns a plan's options, overridden by these command-line options.
    fn over(&self, options: &Options) -> Result<Options, Failure> {
        let mut all = serde_json::to_value(options).expect("options encode");
        for (name, value) in self.words() {
            value.into_iter().for_each(|value| all[name] = value.into());
        }
        let options: Options = serde_json::from_value(all).expect("the command line was checked");
        let options = options.merged(&self.table);
        options.check().map(|()| options).map_err(Failure::Invalid)
    }
}

impl Form {
    /// Prints a report. `json` is the JSON encoding of the report, if requested.
    fn print(&self, report: &Report, json: Option<&[u8]>) -> Result<(), Failure> {
        let mut out = io::stdout();
        match self.html.as_deref() {
            Some(file) if file == Path::new("-") => {
                return Ok(out.write_all(report.html().as_bytes())?);
            }
            Some(file) => {
                let mut page = Output::open(Some(file))?;
                page.write_all(report.html().as_bytes())?;
                page.finish()?;
            }
            None => {}
        }
        Ok(match json {
            _ if self.sql => out.write_all(report.sql().as_bytes()),
            Some(json) => out.write_all(&[json.trim_ascii_end(), b"\n"].concat()),
            None => out.write_all(report.text().as_bytes()),
        }?)
    }
}

impl Experiments {
    /// Runs the command. Without `parquet`, Parquet files are rejected.
    pub async fn run(
        self,
        host: Host,
        connection: Connection,
        parquet: Option<ParquetToCsv>,
    ) -> ExitCode {
        let host = &host;
        let connection = &connection;
        finish(match self {
            Experiments::Analyse { input, form } => input.run(parquet).and_then(|report| {
                let json = connection
                    .json
                    .then(|| serde_json::to_vec(&report).expect("a report encodes"));
                form.print(&report, json.as_deref())
            }),
            Experiments::Power { plan } => power(&plan, connection),
            Experiments::Report { id, form } => report(&id, &form, host, connection).await,
            Experiments::Exposures { experiment, files } => {
                files
                    .send(EXPOSURES_PATH, experiment.as_deref(), host, connection)
                    .await
            }
            Experiments::Events(files) => files.send(EVENTS_PATH, None, host, connection).await,
        })
    }
}

fn design(file: &Path) -> Result<Design, Failure> {
    let bytes = read_input(file, MAX_PLAN_BYTES).map_err(|error| about(file, error))?;
    let text = holdfast_text::decode(&bytes, holdfast_text::Charset::Detect)
        .map_err(|error| about(file, error))?;
    Design::read(&text).map_err(|error| about(file, error))
}

fn power(plan: &Path, connection: &Connection) -> Result<(), Failure> {
    let sizing = Sizing::of(&design(plan)?).map_err(|reason| about(plan, reason))?;
    Ok(if connection.json {
        print_json(&sizing)
    } else {
        io::stdout().write_all(sizing.text().as_bytes())
    }?)
}

async fn report(
    id: &str,
    form: &Form,
    host: &Host,
    connection: &Connection,
) -> Result<(), Failure> {
    let target = format!(
        "/v1/experiments/{}/report",
        percent_encode(id.as_bytes()).replace('/', "%2F")
    );
    let client = connection.client_for(host, Some(TIMEOUT)).await?;
    let reply = client
        .send(&Call::new(Method::GET, target, Effect::Read))
        .await?;
    form.print(&decode(&reply)?, connection.json.then_some(&reply.body[..]))
}

impl Files {
    async fn send(
        &self,
        path: &str,
        experiment: Option<&str>,
        host: &Host,
        connection: &Connection,
    ) -> Result<(), Failure> {
        let shared = self.choices.table.values();
        let shared = shared.iter().map(|(name, value)| (*name, value.as_deref()));
        let parameters: Vec<_> = shared
            .chain(self.choices.words())
            .chain([("experiment", experiment)])
            .collect();
        for file in &self.files {
            let receipt: Taken = upload(host, connection, file, path, &parameters)
                .await
                .map_err(|failure| match failure {
                    Failure::Client(error @ ClientError::Rejected(_)) => about(file, error),
                    other => other,
                })?;
            if connection.json {
                print_json(&receipt)?;
                continue;
            }
            receipt
                .notes
                .iter()
                .for_each(|note| eprintln!("{}: {note}", file.display()));
            let noun = if receipt.rows == 1 { "row" } else { "rows" };
            writeln!(
                io::stdout(),
                "{}: {} {noun} stored, {} skipped",
                file.display(),
                receipt.rows,
                receipt.skipped
            )?;
        }
        Ok(())
    }
}
