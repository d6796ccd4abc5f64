//! Converts a file of exposures or events into table rows. Nothing is stored until the whole file is validated.

use crate::Table;
use holdfast_api::Problem;
use holdfast_events as events;
use holdfast_events::{Attributes, Each, Fault, Kind, Options, Row, Summary, format_time};
use holdfast_experiment::{ALIAS_EVENT, Admission, Aliases, Design};
use holdfast_planted::planted;
use holdfast_tabular::{Quoting, RowWriter};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    fmt::Write,
    hash::BuildHasherDefault,
};
use xxhash_rust::xxh3::{Xxh3Default, xxh3_128};

/// The size of one transaction, in bytes.
const CHUNK_BYTES: usize = 16 << 20;
/// The maximum number of experiments that one file may refer to.
const MAX_EXPERIMENTS: usize = 200;

/// The options of an upload.
#[derive(Clone, Debug)]
pub(crate) struct FileOptions {
    pub events: Options,
    pub table: holdfast_tabular::Options,
}

impl FileOptions {
    fn read(&self, kind: Kind, mut file: &[u8], on_row: &mut Each<'_>) -> Result<Summary, Fault> {
        events::read_with_attributes(kind, &mut file, &self.events, &self.table, on_row)
    }
}

/// CSV rows, in chunks that are stored one at a time.
#[derive(Debug, Default)]
pub(crate) struct Rows(pub Vec<Vec<u8>>);

impl Rows {
    /// Adds a row of either table: a text cell, the time, and the other cells.
    pub fn push(&mut self, first: &str, time: i64, rest: &[Option<&str>]) {
        if self.0.last().is_none_or(|chunk| chunk.len() > CHUNK_BYTES) {
            self.0.push(Vec::new());
        }
        let chunk = self.0.last_mut().expect("there is one");
        let mut row = RowWriter::new(chunk, Quoting::Always);
        row.text(first);
        row.value(Some(format_time(time)));
        for cell in rest.iter().copied() {
            match cell {
                Some(text) => row.text(text),
                None => row.value(cell),
            }
        }
        row.end();
    }
}

/// The rows of an upload: without attributes, with them, and the links from anonymous ids to user ids.
#[derive(Default)]
struct Upload {
    rows: [Rows; 3],
    aliases: Aliases,
}

/// The rows to store, by table.
pub(crate) type Batches = Vec<(Table, Rows)>;

impl Upload {
    /// Adds a row. `added` has the cells of the columns for attributes.
    fn push(
        &mut self,
        first: &str,
        row: &Row<'_>,
        rest: [Option<&str>; 2],
        added: &[Option<&str>],
        attributes: &Attributes<'_>,
    ) {
        let cells = [Some(row.unit), rest[0], rest[1]];
        if added.iter().all(Option::is_none) {
            self.rows[0].push(first, row.time, &cells);
        } else {
            self.rows[1].push(first, row.time, &[&cells, added].concat());
        }
        if let Some(anonymous) = attributes
            .anonymous_id()
            .filter(|anonymous| self.aliases.link(anonymous, row.unit))
        {
            self.rows[2].push(
                ALIAS_EVENT,
                row.time,
                &[Some(anonymous), None, Some(row.unit)],
            );
        }
    }

    fn into_batches(self, [narrow, wide]: [Table; 2]) -> Batches {
        [narrow, wide, Table::EVENTS]
            .into_iter()
            .zip(self.rows)
            .collect()
    }
}

/// Returns attributes as a JSON object, unless there are none.
pub(crate) fn to_json<'a>(
    attributes: impl IntoIterator<Item = (&'a str, String)>,
) -> Option<String> {
    let all: BTreeMap<&str, String> = attributes.into_iter().collect();
    (!all.is_empty()).then(|| serde_json::to_string(&all).expect("strings encode"))
}

/// Reads events. A missing ID is derived from the event's content and the number of identical events before it in the
/// file. The event therefore counts once if it is uploaded again, even within a longer export.
pub(crate) fn of_events(file: &[u8], options: &FileOptions) -> Result<(Batches, Summary), Fault> {
    let mut upload = Upload::default();
    let mut text = String::new();
    let mut remaining = options
        .table
        .max_unpacked_bytes
        .map_or(u64::MAX, |limit| limit.saturating_mul(2));
    let mut equals: HashMap<u64, u32, BuildHasherDefault<Xxh3Default>> = HashMap::default();
    let summary = options.read(Kind::Events, file, &mut |row, attributes| {
        if row.name == ALIAS_EVENT || row.name.starts_with("$sql/") {
            return Err(format!("the event name `{}` is reserved", row.name));
        }
        let value = row.value.map(|value| format!("{value:?}"));
        let json = to_json(attributes.all());
        // Each row repeats the names of its columns, so a small file can grow without bound.
        remaining = remaining
            .checked_sub(json.as_ref().map_or(0, |json| json.len() as u64))
            .ok_or("the other columns take too much space: remove some, or split the file")?;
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
            text.extend(json.iter().flat_map(|json| ["\n", json]));
            let hash = xxh3_128(text.as_bytes()) as u64;
            let number = equals.entry(hash).or_default();
            *number += u32::from(!planted!("twin-events-merged"));
            text.clear();
            let _ = write!(text, "{hash:016x}-{number}");
        }
        upload.push(
            row.name,
            row,
            [value.as_deref(), row.id.or(Some(&text))],
            &[attributes.currency(), json.as_deref()],
            attributes,
        );
        Ok(())
    })?;
    Ok((
        upload.into_batches([Table::EVENTS, Table::WIDE_EVENTS]),
        summary,
    ))
}

fn experiment_of<'r>(row: &Row<'r>) -> Result<&'r str, String> {
    row.experiment.ok_or_else(|| "the experiment is missing: add an `experiment` column, or specify one experiment for the whole file".to_owned())
}

/// Returns the experiments that a file of exposures refers to.
pub(crate) fn experiments(file: &[u8], options: &FileOptions) -> Result<BTreeSet<String>, Fault> {
    let mut names = BTreeSet::new();
    options.read(Kind::Exposures, file, &mut |row, _| {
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
    designs: &BTreeMap<String, Result<Design, Problem>>,
) -> Result<(Batches, Summary), Fault> {
    let mut flag = None;
    loop {
        let mut upload = Upload::default();
        let mut admissions = BTreeMap::new();
        let mut excluded = 0;
        let mut summary = options.read(Kind::Exposures, file, &mut |row, attributes| {
            let id = only.map_or_else(|| experiment_of(row), Ok)?;
            let (id, design) = designs.get_key_value(id).expect("each has a design");
            let design = design.as_ref().map_err(|problem| problem.detail.clone())?;
            let admission = admissions
                .entry(id)
                .or_insert_with(|| Admission::new(design, flag.as_deref()));
            let Some(row) = admission.admit(design, row, attributes) else {
                excluded += 1;
                return Ok(());
            };
            if let Some(other) = row.experiment.filter(|named| named != id) {
                return Err(format!("the row belongs to another experiment, `{other}`"));
            }
            let segments = design
                .segments()
                .iter()
                .filter_map(|name| Some((name.as_str(), attributes.get(name)?)));
            upload.push(
                id,
                &row,
                [Some(design.variant_of(&row)?), row.cluster],
                &[to_json(segments).as_deref()],
                attributes,
            );
            Ok(())
        })?;

        let sole = admissions
            .values()
            .next()
            .map_or(Ok(None), Admission::sole_flag);
        flag = sole.map_err(|reason| Fault {
            line: None,
            column: None,
            reason,
        })?;
        if flag.is_none() {
            (summary.rows, summary.skipped) = (summary.rows - excluded, summary.skipped + excluded);
            summary
                .notes
                .extend(admissions.values().flat_map(Admission::notes));
            return Ok((
                upload.into_batches([Table::EXPOSURES, Table::WIDE_EXPOSURES]),
                summary,
            ));
        }
    }
}
