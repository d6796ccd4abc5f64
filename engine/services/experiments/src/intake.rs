//! Turns a file of exposures or events into rows of the tables. Nothing is stored before the whole file is checked.

use holdfast_experiment::{
    Design, Mutant,
    events::{self, Fault, Kind, Options, Row, Summary, format_time},
};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    fmt::Write,
    hash::BuildHasherDefault,
};
use xxhash_rust::xxh3::{Xxh3Default, xxh3_128};

/// The bytes of one transaction.
const PIECE_BYTES: usize = 16 << 20;
/// The most experiments that one file names.
const MAX_EXPERIMENTS: usize = 200;

/// Rows in CSV, in pieces that are stored one by one.
#[derive(Debug, Default)]
pub(crate) struct Rows(pub Vec<String>);

impl Rows {
    /// Adds a row of either table: a text, the time, and three more cells.
    pub fn push(&mut self, first: &str, time: i64, rest: [Option<&str>; 3]) {
        if self.0.last().is_none_or(|piece| piece.len() > PIECE_BYTES) {
            self.0.push(String::new());
        }
        let piece = self.0.last_mut().expect("there is one");
        let quote = |piece: &mut String, text: &str| {
            piece.push('"');
            match text.contains('"') {
                true => piece.push_str(&text.replace('"', "\"\"")),
                false => piece.push_str(text),
            }
            piece.push('"');
        };
        quote(piece, first);
        let _ = write!(piece, ",{}", format_time(time));
        for cell in rest {
            piece.push(',');
            cell.into_iter().for_each(|text| quote(piece, text));
        }
        piece.push('\n');
    }
}

/// Reads events. One without an id gets one from its content and the number of its equals before it in the file. So it counts once if
/// the file comes again, or within a longer export.
pub(crate) fn of_events(
    mut file: &[u8],
    options: &Options,
    mutant: Option<Mutant>,
) -> Result<(Rows, Summary), Fault> {
    let (mut rows, mut text) = (Rows::default(), String::new());
    let mut equals: HashMap<u64, u32, BuildHasherDefault<Xxh3Default>> = HashMap::default();
    let summary = events::read(Kind::Events, &mut file, options, &mut |row| {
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
            *number += u32::from(!Mutant::TwinsMerged.is_in(mutant));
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
    row.experiment.ok_or_else(|| "the experiment is missing: give the column `experiment`, or name one for the whole file".to_owned())
}

/// Returns the experiments that a file of exposures names.
pub(crate) fn experiments(mut file: &[u8], options: &Options) -> Result<BTreeSet<String>, Fault> {
    let mut names = BTreeSet::new();
    events::read(Kind::Exposures, &mut file, options, &mut |row| {
        let name = experiment_of(row)?;
        match names.contains(name) {
            true => Ok(()),
            false if names.len() == MAX_EXPERIMENTS => Err(format!(
                "a file may name at most {MAX_EXPERIMENTS} experiments"
            )),
            false => {
                names.insert(name.to_owned());
                Ok(())
            }
        }
    })?;
    Ok(names)
}

/// Reads exposures. `only` is the experiment of the whole file. An experiment without a design has the reason for that.
pub(crate) fn of_exposures(
    mut file: &[u8],
    options: &Options,
    only: Option<&str>,
    designs: &BTreeMap<String, Result<Design, String>>,
) -> Result<(Rows, Summary), Fault> {
    let mut rows = Rows::default();
    let summary = events::read(Kind::Exposures, &mut file, options, &mut |row| {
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
