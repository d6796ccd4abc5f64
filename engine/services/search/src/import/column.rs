//! Infers the type of a column: the first interpretation that fits all of its cells.

use super::{Known, text_mapping};
use holdfast_fulltext::{
    date::{DateFormat, Rounding, Zone},
    options::excerpt,
};
use holdfast_tabular::{DateOrder, Day, Mark, Options, currency_sign, is_code, is_missing};
use serde_json::{Value, json};

/// The accepted date and time formats, after the date is rewritten with the year first.
const TIMES: &str =
    "iso8601||yyyy-M-d||yyyy-M-d H:mm||yyyy-M-d H:mm:ssXXX||yyyy-M-d H:mm:ss.SSSXXX";

enum Reading {
    Boolean,
    /// A number with this decimal mark.
    Number(Mark),
    Date {
        order: DateOrder,
        /// The order of dot-separated dates.
        dotted: DateOrder,
        format: DateFormat,
    },
}

impl Reading {
    fn json(&self, cell: &str) -> Option<String> {
        match self {
            Reading::Boolean => ["true", "false"]
                .into_iter()
                .find(|word| word.eq_ignore_ascii_case(cell))
                .map(str::to_owned),
            Reading::Number(mark) => number(cell, *mark),
            Reading::Date {
                order,
                dotted,
                format,
            } => {
                let rewritten = Day::split_prefix(cell).and_then(|(day, time)| {
                    let order = if day.is_dotted { dotted } else { order };
                    Some(format!("{}{time}", day.date(Some(*order))?))
                });
                let text = rewritten.as_deref().unwrap_or(cell);
                let date = format
                    .read(text, &Zone::UTC, Rounding::Down)
                    .ok()
                    .filter(|_| text.len() > 7)?;
                Some(format!(
                    "\"{}\"",
                    format
                        .print(date, &Zone::UTC)
                        .trim_end_matches("T00:00:00.000Z")
                ))
            }
        }
    }

    fn is_compatible_with(&self, kind: &str) -> bool {
        match self {
            Reading::Boolean => kind == "boolean",
            Reading::Number(_) => kind == "double" || super::INTEGER_TYPES.contains(&kind),
            Reading::Date { .. } => kind == "date",
        }
    }
}

/// Returns the JSON of a number, unless the cell is more likely a code.
fn number(cell: &str, mark: Mark) -> Option<String> {
    let json = holdfast_tabular::number(cell, mark).filter(|json| !is_code(cell, json))?;
    let number: serde_json::Number = json.parse().ok()?;
    (number.is_i64() || json[1..].contains(['.', '+', '-'])).then(|| json.into_owned())
}

pub(super) struct Column {
    pub name: String,
    /// The interpretations that fit all cells so far.
    readings: Vec<Reading>,
    /// Whether the index already has the field. If so, a cell that fits no interpretation is left for the index to
    /// reject.
    is_known: bool,
    has_values: bool,
    /// The separators and exponent marks seen in cells.
    marks: String,
    /// Whether two interpretations give different values for some cell.
    is_ambiguous: bool,
    /// The cell that fit none of the remaining interpretations.
    mismatched_cell: String,
    /// The number of cells that are mostly digits, minus the number of other cells.
    digits: i64,
    /// The first cell with a currency sign.
    first_amount: Option<String>,
}

impl Column {
    pub fn new(name: String, separator: u8, known: &Known, options: &Options) -> Column {
        let customary = Mark::customary(separator);
        let marks = options
            .decimal
            .map_or(vec![customary, customary.other()], |mark| vec![mark]);
        let requested = options.dates.or(match known.is_day_first {
            Some(true) => Some(DateOrder::DayFirst),
            Some(false) => Some(DateOrder::MonthFirst),
            None => None,
        });
        let orders = requested.map_or(vec![DateOrder::DayFirst, DateOrder::MonthFirst], |order| {
            vec![order]
        });
        let dates = orders.into_iter().map(|order| Reading::Date {
            order,
            dotted: requested.unwrap_or(DateOrder::DayFirst),
            format: DateFormat::new(TIMES).expect("the format is valid"),
        });
        let readings = [Reading::Boolean]
            .into_iter()
            .chain(marks.into_iter().map(Reading::Number))
            .chain(dates);
        let readings = readings
            .filter(|reading| {
                known
                    .fields
                    .get(&name)
                    .is_none_or(|kind| reading.is_compatible_with(kind))
            })
            .collect();
        Column {
            readings,
            is_known: known.fields.contains_key(&name),
            name,
            has_values: false,
            marks: String::new(),
            is_ambiguous: false,
            mismatched_cell: String::new(),
            digits: 0,
            first_amount: None,
        }
    }

    pub fn see(&mut self, cell: &str) {
        if is_missing(cell) {
            return;
        }
        self.digits += if cell.len() < 40
            && 2 * cell.bytes().filter(u8::is_ascii_digit).count() >= cell.len()
        {
            1
        } else {
            -1
        };
        if self.readings.is_empty() {
            return;
        }
        // Amounts in two currencies cannot be compared.
        let has_other_currency = currency_sign(cell).is_some_and(|sign| {
            let first = self.first_amount.get_or_insert_with(|| excerpt(cell));
            currency_sign(first) != Some(sign)
        });
        let read: Vec<Option<String>> = self
            .readings
            .iter()
            .map(|reading| reading.json(cell).filter(|_| !has_other_currency))
            .collect();
        let mut values = read.iter().flatten();
        match values.next() {
            None if self.is_known => return,
            None => self.mismatched_cell = excerpt(cell),
            first => self.is_ambiguous |= values.any(|other| Some(other) != first),
        }
        let mut read = read.iter();
        self.readings
            .retain(|_| read.next().is_some_and(Option::is_some));
        self.has_values = true;
        self.marks = ".,eE"
            .chars()
            .filter(|mark| self.marks.contains(*mark) || cell.contains(*mark))
            .collect();
    }

    /// Returns the chosen interpretation, or `None` for text. Dates stay text if the day/month order is ambiguous.
    fn reading(&self) -> Option<&Reading> {
        match &self.readings[..] {
            [Reading::Date { .. }, _, ..] if self.is_ambiguous => None,
            readings => readings
                .first()
                .filter(|_| self.has_values || self.is_known),
        }
    }

    pub fn warning(&self) -> Option<String> {
        let warning = match &self.readings[..] {
            [] if self.digits > 0 && !self.is_known => format!(
                "`{}` is not a number or date like the other values, so all are indexed as text; use --type to override",
                self.mismatched_cell
            ),
            [Reading::Date { .. }, _, ..] if self.is_ambiguous => {
                "the day/month order is ambiguous, so the dates are indexed as text; pass --dates dmy or --dates mdy"
                    .to_owned()
            }
            [Reading::Number(mark), _] if self.is_ambiguous => {
                let mark = mark.as_char();
                format!(
                    "`{mark}` is assumed to be the decimal mark; use --decimal to override"
                )
            }
            [Reading::Number(_), ..] => {
                format!(
                    "values such as `{}` are indexed as numbers, without the currency",
                    self.first_amount.as_ref()?
                )
            }
            _ => return None,
        };
        Some(format!("column {}: {warning}", self.name))
    }

    pub fn mapping(&self) -> Option<Value> {
        let kind = match self.reading() {
            _ if !self.has_values || self.name == "_id" => return None,
            None => return Some(text_mapping()),
            Some(Reading::Boolean) => "boolean",
            Some(Reading::Date { .. }) => "date",
            Some(Reading::Number(mark)) if self.marks.contains([mark.as_char(), 'e', 'E']) => {
                "double"
            }
            Some(Reading::Number(_)) => "long",
        };
        Some(json!({"type": kind}))
    }

    /// Returns the JSON of a cell, or `None` if it has no value.
    pub fn json(&self, cell: &str) -> Option<String> {
        let reading = self.reading();
        if cell.is_empty() || reading.is_some() && is_missing(cell) {
            return None;
        }
        reading
            .and_then(|reading| reading.json(cell))
            .or_else(|| Some(Value::from(cell).to_string()))
    }
}
