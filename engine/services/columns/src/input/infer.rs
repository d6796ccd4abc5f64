//! Infers the type and format of a column: the first candidate that matches all its cells.

use super::{
    Import, OnError,
    cells::{Reading, moment},
    records::{Cell, Record},
};
use holdfast_sql::{
    Type, excerpt,
    time::{DAY, read_time},
};
use holdfast_tabular::{DateOrder, Mark, currency_sign, is_code, is_missing, number};

/// The maximum scale at which a number is inferred to be an exact decimal, such as an amount of money.
const EXACT_SCALE: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CellFormat {
    Bool,
    /// A number with this decimal mark.
    Number(Mark),
    /// A date with this day/month order.
    Date(DateOrder),
    Time,
    Json,
}

/// A candidate format, and statistics on the cells parsed with it.
#[derive(Clone, Debug)]
struct Candidate {
    format: CellFormat,
    mismatches: u64,
    first_mismatch: Option<(u64, String)>,
    /// Whether it has been ruled out after too many mismatches.
    is_eliminated: bool,
    integer_digits: usize,
    scale: usize,
    has_exponent: bool,
    has_time: bool,
    has_zone: bool,
    currency: Option<char>,
}

pub(super) struct TypeInference {
    /// The type, if the target table or the user specifies it.
    known: Option<Type>,
    values: u64,
    candidates: Vec<Candidate>,
    /// Whether some cell has two possible interpretations.
    is_ambiguous: bool,
    delimiter: u8,
}

impl Candidate {
    fn fits(&mut self, text: &str, cell: &Cell, is_known: bool) -> bool {
        match (self.format, cell) {
            (CellFormat::Json, cell) => matches!(cell, Cell::Nested(_)),
            (CellFormat::Bool | CellFormat::Number(_), Cell::String(_)) if !is_known => false,
            (CellFormat::Bool, _) => ["true", "false", "yes", "no"]
                .iter()
                .any(|word| word.eq_ignore_ascii_case(text)),
            (CellFormat::Time, _) => read_time(text).is_some(),
            (CellFormat::Date(order), _) => moment(text, Some(order))
                .inspect(|written| {
                    self.has_time |= written.local % DAY != 0 || text.contains(':');
                    self.has_zone |= written.offset.is_some();
                })
                .is_some(),
            (CellFormat::Number(mark), _) => number(text, mark).is_some_and(|number| {
                let unsigned = number.trim_start_matches('-');
                let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
                let is_code = is_code(text, &number);
                if !is_code {
                    (self.integer_digits, self.scale, self.has_exponent) = (
                        self.integer_digits.max(whole.len()),
                        self.scale.max(fraction.len()),
                        self.has_exponent || unsigned.contains('e'),
                    );
                }
                let has_other_currency = currency_sign(text)
                    .is_some_and(|sign| *self.currency.get_or_insert(sign) != sign);
                is_known || !is_code && !has_other_currency
            }),
        }
    }

    fn ty(&self) -> Type {
        match self.format {
            CellFormat::Bool => Type::Bool,
            CellFormat::Time => Type::Time,
            CellFormat::Json => Type::Json,
            CellFormat::Date(_) if self.has_zone => Type::TimestampTz,
            CellFormat::Date(_) => {
                if self.has_time {
                    Type::Timestamp
                } else {
                    Type::Date
                }
            }
            CellFormat::Number(_)
                if self.has_exponent
                    || self.scale > EXACT_SCALE
                    || self.integer_digits + self.scale > Type::MAX_DIGITS.into() =>
            {
                Type::Float64
            }
            CellFormat::Number(_)
                if self.scale == 0 && self.integer_digits <= Type::NARROW_DIGITS.into() =>
            {
                Type::Int64
            }
            CellFormat::Number(_) => {
                let scale = if self.scale == 0 {
                    0
                } else {
                    self.scale.max(2)
                };
                Type::Decimal(
                    if self.integer_digits + scale <= Type::NARROW_DIGITS.into() {
                        Type::NARROW_DIGITS
                    } else {
                        Type::MAX_DIGITS
                    },
                    scale as u8,
                )
            }
        }
    }
}

impl TypeInference {
    pub fn new(known: Option<Type>, delimiter: u8, import: &Import) -> TypeInference {
        let customary = Mark::customary(delimiter);
        let formats = [
            CellFormat::Bool,
            CellFormat::Number(customary),
            CellFormat::Number(customary.other()),
            CellFormat::Date(DateOrder::DayFirst),
            CellFormat::Date(DateOrder::MonthFirst),
            CellFormat::Time,
            CellFormat::Json,
        ];
        let is_possible = |format: &CellFormat| match (format, known) {
            (CellFormat::Date(order), _) if import.table.dates.is_some_and(|own| own != *order) => {
                false
            }
            (CellFormat::Number(mark), _) if import.table.decimal == Some(mark.other()) => false,
            (_, None) => true,
            (CellFormat::Number(_), Some(ty)) => ty.is_number(),
            (CellFormat::Date(_), Some(ty)) => ty == Type::Date || ty.is_timestamp(),
            _ => false,
        };
        let candidate = |format| Candidate {
            format,
            mismatches: 0,
            first_mismatch: None,
            is_eliminated: false,
            integer_digits: 0,
            scale: 0,
            has_exponent: false,
            has_time: false,
            has_zone: false,
            currency: None,
        };
        TypeInference {
            known,
            values: 0,
            candidates: formats
                .into_iter()
                .filter(is_possible)
                .map(candidate)
                .collect(),
            is_ambiguous: false,
            delimiter,
        }
    }

    /// Returns whether a cell is a number or a date, and so unlikely to be a column name.
    pub fn is_data(text: &str) -> bool {
        [Mark::Point, Mark::Comma]
            .into_iter()
            .any(|mark| number(text, mark).is_some())
            || [DateOrder::DayFirst, DateOrder::MonthFirst]
                .into_iter()
                .any(|order| moment(text, Some(order)).is_some())
    }

    pub fn see(&mut self, record: &Record, at: usize) {
        let Some(text) = record
            .get(at)
            .map(str::trim)
            .filter(|text| !is_missing(text))
        else {
            return;
        };
        self.values += 1;
        for candidate in self
            .candidates
            .iter_mut()
            .filter(|candidate| !candidate.is_eliminated)
        {
            if !candidate.fits(text, &record.cells[at], self.known.is_some()) {
                candidate.mismatches += 1;
                candidate
                    .first_mismatch
                    .get_or_insert_with(|| (record.line, excerpt(text)));
                candidate.is_eliminated =
                    candidate.mismatches > 100 && candidate.mismatches * 2 > self.values;
            }
        }
        if !self.is_ambiguous
            && text.contains(['.', ',', '/', '-'])
            && let [Some(best), Some(other)] = self.best()
        {
            self.is_ambiguous = match (best.format, other.format) {
                (CellFormat::Number(best), CellFormat::Number(other)) => {
                    text.contains(['.', ',']) && number(text, best) != number(text, other)
                }
                // Dates with dots are day-first in all locales.
                (CellFormat::Date(_), CellFormat::Date(_)) => {
                    !text
                        .split(' ')
                        .next()
                        .is_some_and(|date| date.contains('.'))
                        && moment(text, None).is_none()
                }
                _ => false,
            };
        }
    }

    /// Returns the first two candidates among those with the fewest mismatches.
    fn best(&self) -> [Option<&Candidate>; 2] {
        let fewest = self
            .candidates
            .iter()
            .filter(|candidate| !candidate.is_eliminated)
            .map(|candidate| candidate.mismatches)
            .min();
        let mut best = self.candidates.iter().filter(|candidate| {
            !candidate.is_eliminated
                && Some(candidate.mismatches) == fewest
                && candidate.mismatches < self.values
        });
        [best.next(), best.next()]
    }

    /// Returns whether no cell had a value.
    pub fn is_empty(&self) -> bool {
        self.values == 0
    }

    /// Returns whether further cells could change the result.
    pub fn is_open(&self) -> bool {
        self.known.is_none()
            || !self.candidates.is_empty() && self.values == 0
            || self.is_ambiguous && self.best()[1].is_some()
    }

    /// Returns the type, the parsing rules, and an optional note for the user.
    pub fn decide(&self, import: &Import) -> (Type, Reading, Option<String>) {
        let best = self.best();
        let lenient = |mark, order| Reading::Lenient { mark, order };
        let Some(first) = best[0] else {
            return (
                self.known.unwrap_or(Type::Text),
                lenient(
                    import.table.decimal.unwrap_or(Mark::Point),
                    import.table.dates,
                ),
                None,
            );
        };
        let is_ambiguous = self.is_ambiguous && best[1].is_some();
        let (reading, doubt) = match first.format {
            CellFormat::Number(mark) => (
                lenient(mark, None),
                (is_ambiguous && self.delimiter != b',').then(|| {
                    format!(
                        "the decimal mark is ambiguous: reading 1{0}250 as 1250 and 1{1}250 as 1.25; to override, set \
                         decimal=point or decimal=comma",
                        mark.other().as_char(), mark.as_char()
                    )
                }),
            ),
            CellFormat::Date(order) => (lenient(Mark::Point, (!is_ambiguous).then_some(order)), None),
            _ => (lenient(Mark::Point, None), None),
        };
        // If the user allows invalid rows, use the type of the majority.
        let is_tolerated = first.mismatches * 2 < self.values && import.on_error != OnError::Reject;
        match (self.known, &first.first_mismatch) {
            (Some(ty), _) => (ty, reading, doubt),
            (None, Some((line, text))) if !is_tolerated => {
                let note = format!(
                    "imported as text because \"{text}\" on line {line} is not a valid {}, unlike most values; set its \
                     type, or choose how to handle invalid rows",
                    first.ty()
                );
                (
                    Type::Text,
                    reading,
                    (first.mismatches * 2 < self.values).then_some(note),
                )
            }
            (None, _) if is_ambiguous && matches!(first.format, CellFormat::Date(_)) => (
                Type::Text,
                reading,
                Some(
                    "imported as text because the day/month order is ambiguous; set dates=dmy or dates=mdy"
                        .into(),
                ),
            ),
            (None, _) => (first.ty(), reading, doubt),
        }
    }
}
