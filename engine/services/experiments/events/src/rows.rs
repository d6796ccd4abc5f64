//! Converts the cells of a record to a row.

use crate::{
    Attributes, Each, Fault, OnError, Options, Row, Summary,
    cells::{self, is_missing_name},
    columns::{FIELDS, Field, Layout},
    numbers::{self, Numbers},
    times::Times,
};
use holdfast_tabular::Mark;
use holdfast_text::Ending;
use std::fmt::Display;

/// The name of an exposure in Segment's specification. Its product events have a `variant` too, such as a colour.
const SEGMENT_EXPOSURE: &str = "Experiment Viewed";
const MAX_NOTES: usize = 20;
const MAX_SKIPPED_NOTES: usize = 10;
/// The maximum number of notes on columns and titles, which leaves room for those on times, values and skipped rows.
const MAX_LAYOUT_NOTES: usize = 7;

/// The trimmed cells of a record, by field. A field without a column is empty.
pub struct Record<'a> {
    pub line: u64,
    pub layout: &'a Layout,
    pub cells: [&'a str; FIELDS],
    /// Returns the cell in any column.
    pub cell: &'a dyn Fn(usize) -> String,
    /// Whether the value is a JSON number.
    pub has_json_number: bool,
    /// The decimal mark that the separator suggests.
    pub customary_mark: Mark,
}

impl<'a> Record<'a> {
    #[inline]
    pub fn get(&self, field: Field) -> &'a str {
        self.cells[field as usize]
    }

    #[inline(always)]
    fn id(&self, field: Field) -> Result<Option<&'a str>, Fault> {
        match self.get(field) {
            "" => Ok(None),
            cell if cells::is_plain(cell) => Ok(Some(cell)),
            // R writes `NA` for a missing cell, but as a cluster it is more likely a region.
            "NA" if field == Field::Cluster => Ok(Some("NA")),
            cell => cells::id(cell).map_err(|reason| self.fault(field, reason)),
        }
    }

    /// Returns an error for one cell.
    #[cold]
    pub fn fault(&self, field: Field, reason: impl Display) -> Fault {
        Fault {
            column: self.layout.name(field),
            ..Fault::of_line(self.line, reason.to_string())
        }
    }

    /// Checks that columns with the same name have the same value.
    #[inline]
    pub fn check_twins<'b>(&self, cell: impl Fn(usize) -> &'b str) -> Result<(), Fault> {
        match self
            .layout
            .twins
            .iter()
            .find(|(field, twin)| cell(*twin) != self.get(*field))
        {
            Some((field, _)) => Err(self.fault(
                *field,
                "two columns have this name but different values: rename one",
            )),
            None => Ok(()),
        }
    }
}

/// A record scanner for one file format.
pub trait Scanner: Clone {
    /// Passes the complete records of a window to the sink, and returns the number of bytes consumed.
    fn scan(&mut self, text: &str, ending: Ending, sink: &mut impl Sink) -> Result<usize, Fault>;

    /// Adopts the evidence from a copy that has scanned ahead.
    fn learn(&mut self, scout: Self);
}

/// A consumer of a scanner's records.
pub trait Sink {
    /// Consumes a record. On an error, the scanner checks whether the record is a header, and otherwise calls
    /// [`Sink::reject`].
    fn take(&mut self, record: &Record<'_>) -> Result<(), Fault>;

    /// Handles an invalid row, and returns the error if reading must stop.
    fn reject(&mut self, fault: Fault) -> Result<(), Fault>;

    /// Adds a note to the summary.
    fn note(&mut self, note: &str);
}

/// Collects evidence for the date order and the decimal mark.
pub struct Survey {
    times: Times,
    numbers: Numbers,
    has_segment_exposures: bool,
}

impl Survey {
    pub fn new(options: &Options) -> Result<Survey, Fault> {
        Ok(Survey {
            times: Times::new(options).map_err(|error| Fault::of_file(error.to_string()))?,
            numbers: Numbers::new(options),
            has_segment_exposures: false,
        })
    }

    /// Returns whether a record in a file of exposures is another kind of event.
    #[inline]
    fn is_other_event(&self, record: &Record<'_>) -> bool {
        let names_experiment = || {
            [Field::Experiment, Field::Flag]
                .iter()
                .any(|field| !record.get(*field).is_empty())
        };
        match record.get(Field::Trigger) {
            "" => false,
            _ if record.layout.column(Field::Name).is_none() => true,
            event => self.has_segment_exposures && event != SEGMENT_EXPOSURE && !names_experiment(),
        }
    }

    #[inline]
    fn time(&mut self, record: &Record<'_>) -> Result<i64, Fault> {
        let cell = record.get(Field::Time);
        let zone = &record.layout.zone;
        let time = match record.get(Field::Date) {
            "" => self.times.read(cell, zone, record.line),
            date => self.times.read_pair(date, cell, zone, record.line),
        };
        time.map_err(|reason| record.fault(Field::Time, reason))
    }

    #[inline]
    fn value(&mut self, record: &Record<'_>) -> Result<Option<f64>, Fault> {
        let value = match record.get(Field::Value) {
            "" => return Ok(None),
            number if record.has_json_number => numbers::of_json(number).map(Some),
            cell => self.numbers.read(cell, record.line, record.customary_mark),
        };
        let value = value.map_err(|reason| record.fault(Field::Value, reason))?;
        let has_currency =
            !record.layout.currency.is_empty() || !record.get(Field::Currency).is_empty();
        if has_currency && value.is_some() {
            for (field, sign) in [
                (Field::Value, record.layout.currency.as_str()),
                (Field::Currency, record.get(Field::Currency)),
            ] {
                self.numbers
                    .check_currency(sign)
                    .map_err(|reason| record.fault(field, reason))?;
            }
        }
        Ok(value)
    }
}

impl Sink for Survey {
    fn take(&mut self, record: &Record<'_>) -> Result<(), Fault> {
        self.has_segment_exposures |= record.get(Field::Trigger) == SEGMENT_EXPOSURE;
        // An assumption or a currency from one row must not mask the evidence in another.
        self.numbers.restart();
        let _ = self.value(record);
        self.time(record).map(drop)
    }

    fn reject(&mut self, _: Fault) -> Result<(), Fault> {
        Ok(())
    }

    fn note(&mut self, _: &str) {}
}

/// Converts records to rows for the caller, and maintains the summary.
pub struct Rows<'a> {
    survey: Survey,
    on_error: OnError,
    on_row: &'a mut Each<'a>,
    summary: Summary,
    skipped_notes: Vec<String>,
    /// The number of events in a file of exposures that have no variant.
    other_events: u64,
}

impl<'a> Rows<'a> {
    pub fn new(mut survey: Survey, on_error: OnError, on_row: &'a mut Each<'a>) -> Rows<'a> {
        survey.times.restart();
        survey.numbers.restart();
        Rows {
            survey,
            on_error,
            on_row,
            summary: Summary::default(),
            skipped_notes: Vec::new(),
            other_events: 0,
        }
    }

    pub fn finish(mut self, encoding: Option<&str>) -> Result<Summary, Fault> {
        let notes = &mut self.summary.notes;
        match (self.other_events, self.summary.rows) {
            (0, _) => {}
            (_, 0) => {
                return Err(Fault::of_file(
                    "no row has a variant: set `columns.variant` to its key",
                ));
            }
            (count, _) => notes.push(format!("Ignored {count} events that have no variant.")),
        }
        notes.extend(self.survey.times.notes());
        notes.extend(self.survey.numbers.note());
        notes.extend(encoding.map(str::to_owned));
        self.skipped_notes
            .truncate(MAX_NOTES.saturating_sub(notes.len()));
        notes.splice(..0, self.skipped_notes);
        Ok(self.summary)
    }

    #[cold]
    fn missing(&self, record: &Record<'_>, field: Field) -> Fault {
        let word = field.word(record.layout.kind);
        let remedy = match self.on_error {
            OnError::Reject => ": set `on_error` to `skip` to skip such rows",
            OnError::Skip => "",
        };
        let advice = match record.layout.column(field) {
            Some(_) => String::new(),
            None => format!(" (set `columns.{word}` to its key)"),
        };
        record.fault(field, format!("the {word} is missing{advice}{remedy}"))
    }
}

impl Sink for Rows<'_> {
    #[inline]
    fn take(&mut self, record: &Record<'_>) -> Result<(), Fault> {
        if self.survey.is_other_event(record) {
            self.other_events += 1;
            return Ok(());
        }
        if record.get(Field::Time).is_empty() {
            return Err(self.missing(record, Field::Time));
        }
        let time = self.survey.time(record)?;
        let (user, anonymous) = match record.id(Field::Unit)? {
            None => (None, record.id(Field::Anonymous)?),
            user => (user, record.id(Field::Anonymous).unwrap_or_default()),
        };
        let Some(unit) = user.or(anonymous) else {
            return Err(self.missing(record, Field::Unit));
        };
        let name = record.get(Field::Name);
        if !cells::is_plain(name) {
            if is_missing_name(name) {
                return Err(self.missing(record, Field::Name));
            }
            cells::text(name).map_err(|reason| record.fault(Field::Name, reason))?;
        }
        let row = Row {
            line: record.line,
            time,
            unit,
            name,
            value: self.survey.value(record)?,
            id: record.id(Field::Id)?,
            experiment: record.id(Field::Experiment)?,
            cluster: record.id(Field::Cluster)?,
        };
        (self.on_row)(
            &row,
            &Attributes::of(record, anonymous.filter(|id| *id != unit)),
        )
        .map_err(|reason| Fault::of_line(record.line, reason))?;
        self.summary.rows += 1;
        Ok(())
    }

    fn reject(&mut self, fault: Fault) -> Result<(), Fault> {
        if self.on_error == OnError::Reject {
            return Err(fault);
        }
        self.summary.skipped += 1;
        if self.skipped_notes.len() < MAX_SKIPPED_NOTES {
            self.skipped_notes.push(format!("Skipped {fault}."));
        }
        Ok(())
    }

    fn note(&mut self, note: &str) {
        let notes = &mut self.summary.notes;
        if notes.len() < MAX_LAYOUT_NOTES && !notes.iter().any(|known| known == note) {
            notes.push(note.to_owned());
        }
    }
}
