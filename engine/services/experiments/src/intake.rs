//! Converts a file of exposures or events into table rows. Nothing is stored until the whole file is validated.

use holdfast_experiment::{
    Design, Mutant,
    events::{self, Fault, Kind, Options, Row, Summary, format_time},
};
use holdfast_planted::planted;
use holdfast_tabular::{Quoting, RowWriter};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    fmt::Write,
    hash::BuildHasherDefault,
};
use xxhash_rust::xxh3::{Xxh3Default, xxh3_128};

/// The size of one transaction, in bytes.
const PIECE_BYTES: usize = 16 << 20;
/// The maximum number of experiments that one file may refer to.
const MAX_EXPERIMENTS: usize = 200;

/// The options of an upload.
#[derive(Clone, Debug)]
pub(crate) struct FileOptions {
    pub events: Options,
    pub table: holdfast_tabular::Options,
}

impl FileOptions {
    fn read(
        &self,
        kind: Kind,
        mut file: &[u8],
        each: &mut dyn FnMut(&Row<'_>) -> Result<(), String>,
    ) -> Result<Summary, Fault> {
        events::read_with(kind, &mut file, &self.events, &self.table, each)
    }
}

/// CSV rows, in chunks that are stored one at a time.
#[derive(Debug, Default)]
pub(crate) struct Rows(pub Vec<Vec<u8>>);

impl Rows {
    /// Adds a row of either table: a text cell, the time, and three more cells.
    pub fn push(&mut self, first: &str, time: i64, rest: [Option<&str>; 3]) {
        if self.0.last().is_none_or(|piece| piece.len() > PIECE_BYTES) {
            self.0.push(Vec::new());
        }
        let piece = self.0.last_mut().expect("there is one");
        let mut row = RowWriter::new(piece, Quoting::Always);
        row.text(first);
        row.value(Some(format_time(time)));
        for cell in rest {
            match cell {
                Some(text) => row.text(text),
                None => row.value(cell),
            }
        }
        row.end();
    }
}

/// Reads events. A missing ID is derived from the event's content and the number of identical events before it in the
/// file. The event therefore counts once if it is uploaded again, even within a longer export.
pub(crate) fn of_events(
    file: &[u8],
    options: &FileOptions,
    mutant: Option<Mutant>,
) -> Result<(Rows, Summary), Fault> {
    let (mut rows, mut text) = (Rows::default(), String::new());
    let mut equals: HashMap<u64, u32, BuildHasherDefault<Xxh3Default>> = HashMap::default();
    let summary = options.read(Kind::Events, file, &mut |row| {
        let value = row.value.map(|value| format!("{value:?}"));
        if row.id.is_none() {
            text.clear();
            let _ = write!(
                text,
                "{}\n{}\n{}\n{}",
                row.time,
                row.unit,
                row.name,
                value.as_deref().unwrap_or_default()
            );
            let hash = xxh3_128(text.as_bytes()) as u64;
            let number = equals.entry(hash).or_default();
            *number += u32::from(!planted!(mutant, TwinsMerged));
            text.clear();
            let _ = write!(text, "{hash:016x}-{number}");
        }
        rows.push(
            row.name,
            row.time,
            [Some(row.unit), value.as_deref(), row.id.or(Some(&text))],
        );
        Ok(())
    })?;
    Ok((rows, summary))
}

fn experiment_of<'r>(row: &Row<'r>) -> Result<&'r str, String> {
    row.experiment.ok_or_else(|| "the experiment is missing: add an `experiment` column, or specify one experiment for the whole file".to_owned())
}

/// Returns the experiments that a file of exposures refers to.
pub(crate) fn experiments(file: &[u8], options: &FileOptions) -> Result<BTreeSet<String>, Fault> {
    let mut names = BTreeSet::new();
    options.read(Kind::Exposures, file, &mut |row| {
        let name = experiment_of(row)?;
        match names.contains(name) {
            true => Ok(()),
            false if names.len() == MAX_EXPERIMENTS => Err(format!(
                "a file may refer to at most {MAX_EXPERIMENTS} experiments"
            )),
            false => {
                names.insert(name.to_owned());
                Ok(())
            }
        }
    })?;
    Ok(names)
}

/// Reads exposures. `only` is the experiment of the whole file. `designs` maps each experiment to its design, or to the
/// reason why it has none.
pub(crate) fn of_exposures(
    file: &[u8],
    options: &FileOptions,
    only: Option<&str>,
    designs: &BTreeMap<String, Result<Design, String>>,
) -> Result<(Rows, Summary), Fault> {
    let mut rows = Rows::default();
    let summary = options.read(Kind::Exposures, file, &mut |row| {
        let id = row
            .experiment
            .or(only)
            .map_or_else(|| experiment_of(row), Ok)?;
        let design = designs
            .get(id)
            .ok_or_else(|| format!("the row belongs to another experiment, `{id}`"))?;
        let variant = design.as_ref().map_err(String::clone)?.variant_of(row)?;
        rows.push(id, row.time, [Some(row.unit), Some(variant), row.cluster]);
        Ok(())
    })?;
    Ok((rows, summary))
}
