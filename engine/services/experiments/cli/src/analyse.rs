//! `engine experiments analyse`, which needs no server.

use crate::{Choices, design};
use clap::{Args, ValueEnum};
use holdfast_cli::{
    Failure,
    os::files::{files_within, is_directory, open_input},
    upload::about,
};
use holdfast_events as events;
use holdfast_events::{Each, Kind, Options};
use holdfast_experiment::{
    Admission, Aggregation, Aliases, Design, Exposed, Horizon, Report, TableOptions, analyse_sums,
    analyse_table,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    io::{Cursor, Read},
    path::{Path, PathBuf},
    sync::Arc,
};

/// The maximum size of a file that is held in memory: Parquet, or a table with one row per user.
const MAX_FILE_BYTES: u64 = 2 << 30;

/// A function that converts a Parquet file to CSV.
pub type ParquetToCsv = fn(Vec<u8>) -> Result<Vec<u8>, String>;

#[derive(Debug, Args)]
pub struct Analyse {
    /// A CSV, xlsx or Parquet file with one row per user; or a directory containing plan.json or plan.yaml, and files or
    /// directories whose names start with `exposures` and `events`, or the results of `report --sql` as sums/METRIC.csv
    #[arg(value_name = "FILE|DIR")]
    path: PathBuf,
    /// Plan file, if it is not in the directory
    #[arg(long, value_name = "FILE")]
    plan: Option<PathBuf>,
    /// Cutoff time of the directory's files, if the experiment is still running [default: the files are complete]
    #[arg(long, value_name = "TIME")]
    as_of: Option<String>,
    #[command(flatten)]
    choices: Choices,
    #[command(flatten)]
    table: PerUser,
}

#[derive(Debug, Default, PartialEq, Args)]
#[command(next_help_heading = "One row per user")]
struct PerUser {
    /// The control [default: a variant with a usual name, or else the first in alphabetical order]
    #[arg(long, value_name = "VARIANT")]
    control: Option<String>,
    /// The planned split, such as old=90,new=10 [default: even]
    #[arg(long, value_name = "VARIANT=WEIGHT", value_delimiter = ',', value_parser = weight)]
    weights: Vec<(String, f64)>,
    /// The outcomes that decide [default: compare all columns with numbers or booleans, without a recommendation]
    #[arg(long, value_name = "COLUMN", value_delimiter = ',')]
    metrics: Vec<String>,
    /// How to combine the rows of one unit [default: reject rows of a unit that differ]
    #[arg(long, value_name = "HOW")]
    aggregate: Option<Aggregate>,
    /// The maximum value of a unit: a number, or a percentile of the values above 0, such as 99%
    #[arg(long, value_name = "CAP")]
    cap: Option<String>,
    /// The metrics for which lower values are better
    #[arg(long, value_name = "COLUMN", value_delimiter = ',')]
    lower_is_better: Vec<String>,
    /// The columns by which to break down the results
    #[arg(long, value_name = "COLUMN", value_delimiter = ',')]
    by: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Aggregate {
    Sum,
    Mean,
    Max,
    /// Use each unit's first row
    First,
    /// Treat each row as an independent unit
    None,
}

impl From<Aggregate> for Aggregation {
    fn from(aggregate: Aggregate) -> Aggregation {
        match aggregate {
            Aggregate::Sum => Aggregation::Sum,
            Aggregate::Mean => Aggregation::Mean,
            Aggregate::Max => Aggregation::Max,
            Aggregate::First => Aggregation::First,
            Aggregate::None => Aggregation::Rows,
        }
    }
}

fn weight(pair: &str) -> Result<(String, f64), &'static str> {
    let parsed = pair.rsplit_once('=').and_then(|(name, weight)| {
        Some((name.to_owned(), weight.trim_end_matches('%').parse().ok()?))
    });
    parsed.ok_or("expected pairs such as old=90,new=10")
}

fn read_whole(source: impl Read, file: &Path) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    source
        .take(MAX_FILE_BYTES + 1)
        .read_to_end(&mut bytes)
        .map_err(|error| about(file, error))?;
    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(about(
            file,
            "exceeds 2 GiB: split it into files of exposures and events",
        ));
    }
    Ok(bytes)
}

/// Opens a file. Parquet is converted to CSV.
fn open(file: &Path, parquet: Option<ParquetToCsv>) -> Result<Box<dyn Read>, Failure> {
    let (begin, source) = open_input(file)
        .and_then(holdfast_tabular::peek)
        .map_err(|error| about(file, error))?;
    if !begin.starts_with(b"PAR1") {
        return Ok(Box::new(source));
    }
    let convert = parquet.ok_or_else(|| {
        about(
            file,
            "is Parquet, which needs a binary with the `columns` feature",
        )
    })?;
    Ok(Box::new(Cursor::new(
        convert(read_whole(source, file)?).map_err(|error| about(file, error))?,
    )))
}

impl Analyse {
    pub(crate) fn run(&self, parquet: Option<ParquetToCsv>) -> Result<Report, Failure> {
        let is_table = !is_directory(&self.path);
        if is_table && (self.plan.is_some() || self.as_of.is_some()) {
            return Err(about(
                &self.path,
                "is not a directory, which --plan and --as-of need",
            ));
        }
        if !is_table && self.table != PerUser::default() {
            return Err(about(
                &self.path,
                "is a directory: put the control, the weights, the metrics, their caps and the segments in its plan",
            ));
        }
        if is_table {
            self.of_table(parquet)
        } else {
            self.of_directory(parquet)
        }
    }

    fn of_table(&self, parquet: Option<ParquetToCsv>) -> Result<Report, Failure> {
        let name = self.path.file_name().unwrap_or_default();
        let options = TableOptions {
            name: name.to_string_lossy().into_owned(),
            control: self.table.control.clone(),
            weights: self.table.weights.clone(),
            metrics: self.table.metrics.clone(),
            aggregation: self.table.aggregate.map(Aggregation::from),
            cap: self.table.cap.clone(),
            lower: self.table.lower_is_better.clone(),
            segments: self.table.by.clone(),
            delimiter: self.choices.table.delimiter,
            files: self.choices.over(&Options::default())?,
        };

        let bytes = read_whole(open(&self.path, parquet)?, &self.path)?;
        let text = holdfast_tabular::read(
            bytes,
            &self.choices.table.clone().with_limit(MAX_FILE_BYTES),
        );
        analyse_table(&text.map_err(|error| about(&self.path, error))?, &options)
            .map_err(|reason| about(&self.path, reason))
    }

    fn of_directory(&self, parquet: Option<ParquetToCsv>) -> Result<Report, Failure> {
        let dir = &self.path;
        let all = files_within(dir).map_err(|error| about(dir, error))?;
        let named = |begin: &str, sample: &str| {
            let is_named = |file: &&PathBuf| {
                let inner = file.strip_prefix(dir).unwrap_or(file);
                let is_hidden = file
                    .file_name()
                    .is_some_and(|name| name.to_string_lossy().starts_with(['.', '_', '~']));
                inner.to_string_lossy().to_lowercase().starts_with(begin) && !is_hidden
            };
            let found: Vec<&PathBuf> = all.iter().filter(is_named).collect();
            (!found.is_empty())
                .then_some(found)
                .ok_or_else(|| about(dir, format!("has no {sample}; see --help for an example")))
        };
        let plan = self
            .plan
            .as_ref()
            .map_or_else(|| named("plan.", "plan.json").map(|found| found[0]), Ok)?;
        let mut design = design(plan)?;
        if design.has_queries() {
            return Err(about(plan, "events that are defined in SQL need a server"));
        }

        design.plan.files = self.choices.over(&design.plan.files)?;
        for (field, attribute) in [
            ("cluster", &design.plan.cluster),
            ("unit", &design.plan.unit),
        ] {
            if let Some(attribute) = attribute {
                design
                    .plan
                    .files
                    .columns
                    .entry(field.to_owned())
                    .or_insert(attribute.clone());
            }
        }
        let as_of = self
            .as_of
            .as_ref()
            .map(|time| events::parse_time(time, &design.plan.files))
            .transpose();
        let as_of = as_of.map_err(|reason| Failure::Invalid(format!("--as-of: {reason}")))?;
        let horizon = as_of.map_or(Horizon::Whole, Horizon::Running);
        if let Ok(sums) = named("sums/", "sums") {
            if named("exposure", "exposures").is_ok() {
                return Err(about(
                    dir,
                    "has both sums and exposures: remove one of them",
                ));
            }
            return self.of_sums(design, horizon, &sums, parquet);
        }

        let directory = Directory {
            exposures: named("exposure", "exposures.csv")?,
            events: named("event", "events.csv")?,
            design: Arc::new(design),
            horizon,
            table: &self.choices.table,
            parquet,
            skipped: BTreeSet::new(),
            described: BTreeSet::new(),
        };
        directory.analyse()
    }

    fn of_sums(
        &self,
        design: Design,
        horizon: Horizon,
        files: &[&PathBuf],
        parquet: Option<ParquetToCsv>,
    ) -> Result<Report, Failure> {
        let mut results = BTreeMap::new();
        for file in files {
            let bytes = read_whole(open(file, parquet)?, file)?;
            let text = holdfast_tabular::read(bytes, &self.choices.table);
            let text = text.map_err(|error| about(file, error))?.to_string();
            let metric = file.file_stem().unwrap_or_default().to_string_lossy();
            let is_planned = design
                .plan
                .metrics
                .iter()
                .any(|planned| planned.name == metric);
            if !is_planned || results.insert(metric, text).is_some() {
                return Err(about(
                    file,
                    "each file in sums/ must be named after another metric of the plan",
                ));
            }
        }
        let result_of = |metric: &str| results.get(metric).cloned();
        analyse_sums(Arc::new(design), horizon, result_of).map_err(|error| about(&self.path, error))
    }
}

/// The files of an experiment.
struct Directory<'a> {
    exposures: Vec<&'a PathBuf>,
    events: Vec<&'a PathBuf>,
    design: Arc<Design>,
    horizon: Horizon,
    table: &'a holdfast_tabular::Options,
    parquet: Option<ParquetToCsv>,
    /// The warnings about skipped rows.
    skipped: BTreeSet<String>,
    /// The files whose notes have been printed.
    described: BTreeSet<&'a PathBuf>,
}

impl Directory<'_> {
    fn read(&mut self, kind: Kind, on_row: &mut Each<'_>) -> Result<(), Failure> {
        for file in if kind == Kind::Exposures {
            &self.exposures
        } else {
            &self.events
        } {
            let read = events::read_with_attributes(
                kind,
                &mut open(file, self.parquet)?,
                &self.design.plan.files,
                self.table,
                on_row,
            );
            let summary = read.map_err(|error| about(file, error))?;
            if self.described.insert(file) {
                summary
                    .notes
                    .iter()
                    .for_each(|note| eprintln!("{}: {note}", file.display()));
            }
            let name = file.file_name().unwrap_or_default().to_string_lossy();
            self.skipped.extend(
                (summary.skipped > 0)
                    .then(|| format!("Skipped {} invalid rows in {name}.", summary.skipped)),
            );
        }
        Ok(())
    }

    /// Reads the files, and again if they turn out to have an unnamed flag, or to link anonymous ids to user ids.
    fn analyse(mut self) -> Result<Report, Failure> {
        let design = self.design.clone();
        let mut flag = None;
        let mut aliases = Aliases::default();
        loop {
            let mut exposed = Exposed::new(design.clone(), self.horizon);
            let mut admission = Admission::new(&design, flag.as_deref());
            self.read(Kind::Exposures, &mut |row, attributes| {
                attributes
                    .anonymous_id()
                    .inspect(|anonymous| _ = aliases.link(anonymous, row.unit));
                admission
                    .admit(&design, row, attributes)
                    .map_or(Ok(()), |row| exposed.take_with(&row, attributes))
            })?;
            if let Some(sole) = admission.sole_flag().map_err(Failure::Invalid)? {
                flag = Some(sole);
                continue;
            }

            exposed.aliases().clone_from(&aliases);
            let mut join = exposed.join();
            let mut has_new_aliases = false;
            loop {
                self.read(Kind::Events, &mut |row, attributes| {
                    has_new_aliases |= attributes
                        .anonymous_id()
                        .is_some_and(|anonymous| aliases.link(anonymous, row.unit));
                    join.take_with(row, attributes);
                    Ok(())
                })?;
                if has_new_aliases || !join.end_pass() {
                    break;
                }
            }
            if !has_new_aliases {
                let mut report = join.report();
                report
                    .warnings
                    .extend(admission.notes().into_iter().chain(self.skipped));
                return Ok(report);
            }
        }
    }
}
