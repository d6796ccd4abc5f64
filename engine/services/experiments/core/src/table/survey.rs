//! Finds out what the columns of a table with one row per unit hold.

use super::{
    Aggregation, MAX_VARIANTS, TableOptions,
    error::{RowError, TableError},
};
use crate::format::count;
use holdfast_events::{Decimal, ExposureColumns, MAX_VALUE, OnError, Row, parse_time};
use holdfast_tabular::{Form, Layout, Mark, Rows, is_missing, number};
use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
};
use xxhash_rust::xxh3::xxh3_128;

/// The meaning of a cell as a metric.
pub(super) enum Reading {
    Number(f64),
    Missing,
    Text,
}

/// The cells of a column.
#[derive(Clone, Default)]
struct Column {
    numbers: u64,
    has_other_than_bits: bool,
    texts: u64,
    /// The line and the content of the first cell that is not a number.
    first_text: Option<(u64, String)>,
    /// The number of rows with each value, for up to one more value than there may be variants.
    values: BTreeMap<String, u64>,
}

pub(super) struct Table<'t> {
    text: &'t str,
    layout: Layout,
    /// The decimal mark of each column.
    marks: Vec<Mark>,
    /// For each column whose decimal mark is unknown, the line and the content of a cell that depends on it.
    ambiguous: BTreeMap<usize, (u64, String)>,
    pub options: &'t TableOptions,
    pub names: Vec<String>,
    pub time: Option<usize>,
    pub unit: Option<usize>,
    pub variant: usize,
    /// The number of units of each variant.
    pub variants: BTreeMap<String, u64>,
    /// The hashes of the units that have several rows.
    pub repeated: BTreeSet<u128>,

    /// The columns to test, each with whether it holds only 0 and 1.
    pub metrics: Vec<(usize, bool)>,
    pub segments: Vec<usize>,
    pub notes: Vec<String>,
}

/// Returns whether a column's name suggests a row number or an identifier.
pub(super) fn is_identifier(name: &str) -> bool {
    let lower = name.to_lowercase();
    ["", "id", "index", "unnamed: 0"].contains(&lower.as_str())
        || lower.ends_with("_id")
        || lower.ends_with(" id")
        || name.ends_with("Id")
        || name
            .strip_suffix("ID")
            .is_some_and(|stem| stem.ends_with(char::is_lowercase))
}

impl<'t> Table<'t> {
    pub fn survey(text: &'t str, options: &'t TableOptions) -> Result<Table<'t>, TableError> {
        if text.trim_start().starts_with(['{', '[']) {
            return Err(TableError::Json);
        }
        let layout = Layout::detect(text, options.delimiter);
        let header = Rows::new(text, layout.separator)
            .find(|row| row.line >= layout.header && !row.is_empty());
        let names = header
            .ok_or(TableError::Empty)?
            .cells
            .iter()
            .map(|cell| cell.unescaped().into_owned())
            .collect();
        let mut table = Table {
            text,
            layout,
            marks: Vec::new(),
            ambiguous: BTreeMap::new(),
            options,
            names,
            time: None,
            unit: None,
            variant: 0,
            variants: BTreeMap::new(),
            repeated: BTreeSet::new(),
            metrics: Vec::new(),
            segments: Vec::new(),
            notes: Vec::new(),
        };
        for (field, name) in &options.files.columns {
            if !["time", "unit", "variant"].contains(&field.as_str()) {
                return Err(TableError::InapplicableField {
                    field: field.clone(),
                });
            }
            table.column(name)?;
        }

        let known = ExposureColumns::of(&table.names, &options.files);
        table.choose_marks()?;
        let columns = table.count_cells(known.time)?;
        table.choose_unit(known.unit)?;
        table.choose_variant(known.variant, &columns)?;
        if let Some(column) = known
            .experiment
            .filter(|column| *column != table.variant && columns[*column].values.len() > 1)
        {
            return Err(TableError::SeveralExperiments {
                column: table.names[column].clone(),
            });
        }
        table.segments = options
            .segments
            .iter()
            .map(|name| table.column(name))
            .collect::<Result<_, _>>()?;
        table.choose_metrics(&columns)?;
        Ok(table)
    }

    /// Returns the position of a column, ignoring case.
    pub fn column(&self, name: &str) -> Result<usize, TableError> {
        let position = self
            .names
            .iter()
            .position(|header| header.eq_ignore_ascii_case(name.trim()));
        position.ok_or_else(|| TableError::UnknownColumn {
            name: name.to_owned(),
            available: self.names.join(", "),
        })
    }

    fn choose_unit(&mut self, known: Option<usize>) -> Result<(), TableError> {
        let is_named = self.options.files.columns.contains_key("unit");
        self.unit = match self.options.aggregation {
            None => known,
            Some(Aggregation::Rows) if is_named => {
                return Err(TableError::ConflictingUnit);
            }
            Some(Aggregation::Rows) => None,
            Some(_) => Some(known.ok_or(TableError::MissingUnit)?),
        };
        Ok(())
    }

    /// Chooses the decimal mark of each column: by the option, or else by its own cells that are valid with only one mark,
    /// or else by those of the other columns.
    fn choose_marks(&mut self) -> Result<(), TableError> {
        if let Some(decimal) = self.options.files.decimal {
            let mark = if decimal == Decimal::Point {
                Mark::Point
            } else {
                Mark::Comma
            };
            self.marks = vec![mark; self.names.len()];
            return Ok(());
        }

        let mut evidence = vec![[false; 2]; self.names.len()];
        let mut ambiguous = BTreeMap::new();
        self.rows(|line, cells| {
            for (column, cell) in cells
                .iter()
                .enumerate()
                .filter(|(_, cell)| cell.contains(['.', ',']))
            {
                match [Mark::Point, Mark::Comma].map(|mark| number(cell, mark).is_some()) {
                    [true, false] => evidence[column][0] = true,
                    [false, true] => evidence[column][1] = true,
                    [true, true] if cell.contains('.') => {
                        ambiguous
                            .entry(column)
                            .or_insert_with(|| (line, cell.to_string()));
                    }
                    _ => {}
                }
            }
            Ok(())
        })?;

        let proven = |evidence: [bool; 2]| match evidence {
            [true, false] => Some(Mark::Point),
            [false, true] => Some(Mark::Comma),
            _ => None,
        };
        let customary = Mark::customary(self.layout.separator);
        // In other files, a column such as `1,2` is more likely a list than proof of a decimal comma everywhere.
        let of_file = match customary {
            Mark::Comma => proven([0, 1].map(|mark| evidence.iter().any(|seen| seen[mark]))),
            Mark::Point => Some(Mark::Point),
        };
        let marks: Vec<Option<Mark>> = evidence
            .iter()
            .map(|seen| proven(*seen).or(of_file))
            .collect();
        ambiguous.retain(|column, _| marks[*column].is_none());
        self.ambiguous = ambiguous;
        self.marks = marks.iter().map(|mark| mark.unwrap_or(customary)).collect();
        Ok(())
    }

    pub fn read(&self, column: usize, cell: &str) -> Reading {
        let boolean = [["false", "no"], ["true", "yes"]]
            .iter()
            .position(|words| words.iter().any(|word| word.eq_ignore_ascii_case(cell)));
        let value = boolean
            .map(|bit| bit as f64)
            .or_else(|| number(cell, self.marks[column])?.parse().ok());
        match value.filter(|value: &f64| value.abs() <= MAX_VALUE) {
            Some(value) => Reading::Number(value),
            None if cell.is_empty() || is_missing(cell) => Reading::Missing,
            None => Reading::Text,
        }
    }

    fn skips(&self) -> bool {
        self.options.files.on_error == OnError::Skip
    }

    /// Passes each row to `take`, and returns the number of invalid rows that were skipped.
    fn rows(
        &self,
        mut take: impl FnMut(u64, &[Cow<'_, str>]) -> Result<(), RowError>,
    ) -> Result<u64, TableError> {
        let all = Rows::new(self.text, self.layout.separator)
            .filter(|row| row.line >= self.layout.header && !row.is_empty());
        let mut skipped = 0;
        for row in all.skip(1) {
            let cells: Vec<_> = row.cells.iter().map(|cell| cell.unescaped()).collect();
            let result = if row.extent.has_open_quote
                || row.cells.iter().any(|cell| cell.form == Form::Broken)
            {
                return Err(TableError::UnclosedQuote { line: row.line });
            } else if cells.len() != self.names.len() {
                Err(RowError::CellCount {
                    actual: cells.len(),
                    expected: self.names.len(),
                })
            } else {
                take(row.line, &cells)
            };
            match result {
                Err(_) if self.skips() => skipped += 1,
                result => result.map_err(|reason| TableError::Row {
                    line: row.line,
                    reason,
                })?,
            }
        }
        Ok(skipped)
    }

    /// Passes each row to `take` as an exposure, with its cells.
    pub fn for_each_row(
        &self,
        mut take: impl FnMut(&Row<'_>, &[Cow<'_, str>]) -> Result<(), RowError>,
    ) -> Result<u64, TableError> {
        self.rows(|line, cells| {
            let unit = self
                .unit
                .map_or_else(|| line.to_string().into(), |column| cells[column].clone());
            let name = &*cells[self.variant];
            if unit.is_empty() || name.is_empty() {
                return Err(if name.is_empty() {
                    RowError::MissingVariant
                } else {
                    RowError::MissingUnit
                });
            }
            let time = self.time.map_or(Ok(0), |column| {
                parse_time(&cells[column], &self.options.files).map_err(RowError::Time)
            })?;
            take(
                &Row {
                    line,
                    time,
                    unit: &unit,
                    name,
                    value: None,
                    id: None,
                    experiment: None,
                    cluster: None,
                },
                cells,
            )
        })
    }

    /// Surveys all columns, and keeps the time column if each of its cells is a time.
    fn count_cells(&mut self, mut time: Option<usize>) -> Result<Vec<Column>, TableError> {
        let mut columns = vec![Column::default(); self.names.len()];
        let is_time_required = self.options.files.columns.contains_key("time");
        self.rows(|line, cells| {
            time = time.filter(|column| {
                is_time_required || parse_time(&cells[*column], &self.options.files).is_ok()
            });
            for (index, (column, cell)) in columns.iter_mut().zip(cells).enumerate() {
                match self.read(index, cell) {
                    Reading::Number(value) => {
                        column.numbers += 1;
                        column.has_other_than_bits |= value != 0.0 && value != 1.0;
                    }
                    Reading::Text => {
                        column.texts += 1;
                        column
                            .first_text
                            .get_or_insert_with(|| (line, cell.chars().take(60).collect()));
                    }
                    Reading::Missing => {}
                }
                if column.values.len() <= MAX_VARIANTS && !cell.is_empty() {
                    *column.values.entry(cell.to_string()).or_default() += 1;
                }
            }
            Ok(())
        })?;
        self.time = time;
        Ok(columns)
    }

    fn choose_variant(
        &mut self,
        known: Option<usize>,
        columns: &[Column],
    ) -> Result<(), TableError> {
        let has_few_values =
            |column: &usize| (2..=MAX_VARIANTS).contains(&columns[*column].values.len());
        let is_free = |column: &usize| {
            self.options
                .segments
                .iter()
                .all(|name| self.column(name).ok() != Some(*column))
        };
        let candidates: Vec<usize> = (0..columns.len())
            .filter(has_few_values)
            .filter(is_free)
            .filter(|column| columns[*column].numbers == 0)
            .collect();
        let usual = ["version", "test", "experiment"]
            .iter()
            .find_map(|name| self.column(name).ok().filter(has_few_values));
        self.variant = match (known.or(usual), &candidates[..]) {
            (Some(column), _) => column,
            (None, [only]) => {
                self.notes.push(format!("The variant is read from `{}`. Use --columns variant=NAME to choose another column.", self.names[*only]));
                *only
            }
            _ => {
                return Err(TableError::AmbiguousVariant {
                    available: self.names.join(", "),
                });
            }
        };
        if !has_few_values(&self.variant) {
            return Err(TableError::VariantCount {
                column: self.names[self.variant].clone(),
            });
        }
        self.count_units(&columns[self.variant])
    }

    /// Counts the units of each variant, and finds those with several rows.
    fn count_units(&mut self, variant: &Column) -> Result<(), TableError> {
        let mut variants = variant.values.clone();
        let mut seen = BTreeSet::new();
        let mut repeated = BTreeSet::new();
        let skipped = self.for_each_row(|row, _| {
            let hash = xxh3_128(row.unit.as_bytes());
            if self.unit.is_some() && !seen.insert(hash) {
                repeated.insert(hash);
                // Each variant keeps a weight above 0.
                if let Some(units) = variants.get_mut(row.name).filter(|units| **units > 1) {
                    *units -= 1;
                }
            }
            Ok(())
        })?;

        (self.variants, self.repeated) = (variants, repeated);
        self.notes
            .extend((skipped > 0).then(|| format!("Skipped {} invalid rows.", count(skipped))));
        Ok(())
    }

    fn choose_metrics(&mut self, columns: &[Column]) -> Result<(), TableError> {
        let is_used = |column: &usize| {
            [self.time, self.unit, Some(self.variant)].contains(&Some(*column))
                || self.segments.contains(column)
        };
        let free = (0..columns.len())
            .filter(|column| !is_used(column) && !is_identifier(&self.names[*column]));
        let (mut chosen, texts): (Vec<usize>, Vec<usize>) =
            free.partition(|column| columns[*column].numbers > columns[*column].texts);
        if self.options.metrics.is_empty() {
            let names: Vec<&str> = texts
                .iter()
                .map(|column| self.names[*column].as_str())
                .collect();
            let note = format!(
                "These columns hold no numbers, and are not used: `{}`. Use --by for a breakdown.",
                names.join("`, `")
            );
            self.notes.extend((!names.is_empty()).then_some(note));
        } else {
            chosen = self
                .options
                .metrics
                .iter()
                .map(|name| self.column(name))
                .collect::<Result<_, _>>()?;
        }

        for column in chosen {
            if let Some((line, text)) = columns[column]
                .first_text
                .as_ref()
                .filter(|_| !self.skips())
            {
                return Err(TableError::NotANumber {
                    line: *line,
                    column: self.names[column].clone(),
                    text: text.clone(),
                });
            }
            if let Some((line, text)) = self.ambiguous.get(&column) {
                return Err(TableError::AmbiguousMark {
                    line: *line,
                    column: self.names[column].clone(),
                    text: text.clone(),
                });
            }
            let keeps_bits = self.repeated.is_empty()
                || !matches!(
                    self.options.aggregation,
                    Some(Aggregation::Sum | Aggregation::Mean)
                );
            self.metrics
                .push((column, keeps_bits && !columns[column].has_other_than_bits));
        }
        if self.metrics.is_empty() {
            return Err(TableError::NoMetrics);
        }
        Ok(())
    }
}
