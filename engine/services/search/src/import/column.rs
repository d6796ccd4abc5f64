//! Finds the type of a column: the first reading that fits all of its cells.

use super::{Known, text_mapping};
use holdfast_fulltext::{
    date::{DateFormat, Rounding, Zone},
    options::excerpt,
};
use serde_json::{Value, json};

/// Cells that stand for no value, in a column that is not text.
const BLANKS: [&str; 12] = [
    "#div/0!", "#ref!", "#value!", "-", "–", "n/a", "na", "nan", "null", "none", "#n/a", "\\n",
];
const DAYS: [&str; 11] = [
    "yyyy-M-d",
    "yyyy/M/d",
    "d.M.yyyy",
    "d/M/yyyy",
    "M/d/yyyy",
    "d-M-yyyy",
    "d MMM yyyy",
    "d-MMM-yyyy",
    "d MMMM yyyy",
    "MMM d, yyyy",
    "MMMM d, yyyy",
];

enum Reading {
    Boolean,
    /// With this mark before the fraction.
    Number(char),
    Date(DateFormat),
}

impl Reading {
    fn json(&self, cell: &str) -> Option<String> {
        match self {
            Reading::Boolean => ["true", "false"]
                .into_iter()
                .find(|word| word.eq_ignore_ascii_case(cell))
                .map(str::to_owned),
            Reading::Number(mark) => number(cell, *mark),
            Reading::Date(format) => {
                let date = format
                    .read(cell, &Zone::UTC, Rounding::Down)
                    .ok()
                    .filter(|_| cell.len() > 7)?;
                Some(format!(
                    "\"{}\"",
                    format
                        .print(date, &Zone::UTC)
                        .trim_end_matches("T00:00:00.000Z")
                ))
            }
        }
    }

    fn suits(&self, kind: &str) -> bool {
        match self {
            Reading::Boolean => kind == "boolean",
            Reading::Number(_) => kind == "double" || super::WHOLE.contains(&kind),
            Reading::Date(_) => kind == "date",
        }
    }
}

/// Reads a number whose thousands may be grouped. One with a leading zero or a plus is a code, and no number.
fn number(cell: &str, mark: char) -> Option<String> {
    let (whole, fraction) = cell
        .split_once(mark)
        .map_or((cell, String::new()), |(whole, fraction)| {
            (whole, format!(".{fraction}"))
        });
    let groups: Vec<&str> = whole
        .split([',', '.', '\'', '\u{a0}', '\u{202f}'])
        .collect();
    let is_grouped = (1..=3).contains(&groups[0].trim_start_matches('-').len())
        && groups[1..].iter().all(|group| group.len() == 3);
    let json = groups.concat() + &fraction;
    let number: serde_json::Number = json
        .parse()
        .ok()
        .filter(|_| groups.len() == 1 || is_grouped)?;
    (number.is_i64() || !fraction.is_empty() || json[1..].contains(['+', '-'])).then_some(json)
}

pub(super) struct Column {
    pub name: String,
    /// Those that fit all cells so far.
    readings: Vec<Reading>,
    /// True if the index has the field. Then a cell that fits no reading is refused there.
    is_known: bool,
    has_values: bool,
    /// The marks that were seen in cells.
    marks: String,
    /// True if two readings make different values of a cell.
    is_ambiguous: bool,
    /// The cell that fit no reading that was left.
    misfit: String,
    /// The number of cells that are mostly digits, less that of the others.
    digits: i64,
}

impl Column {
    pub fn new(name: String, separator: u8, known: &Known) -> Column {
        let marks = if separator == b';' {
            [',', '.']
        } else {
            ['.', ',']
        };
        let with_times =
            |day| format!("iso8601||{day}||{day} H:mm||{day} H:mm:ssXXX||{day} H:mm:ss.SSSXXX");
        let excluded = known
            .is_day_first
            .map(|is_day_first| if is_day_first { "M/d/yyyy" } else { "d/M/yyyy" });
        let dates = DAYS
            .iter()
            .filter(|day| Some(**day) != excluded)
            .filter_map(|day| DateFormat::new(&with_times(day)).ok())
            .map(Reading::Date);
        let readings = [Reading::Boolean]
            .into_iter()
            .chain(marks.map(Reading::Number))
            .chain(dates);
        let readings = readings
            .filter(|reading| {
                known
                    .fields
                    .get(&name)
                    .is_none_or(|kind| reading.suits(kind))
            })
            .collect();
        Column {
            readings,
            is_known: known.fields.contains_key(&name),
            name,
            has_values: false,
            marks: String::new(),
            is_ambiguous: false,
            misfit: String::new(),
            digits: 0,
        }
    }

    pub fn see(&mut self, cell: &str) {
        if is_blank(cell) {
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
        let read: Vec<Option<String>> = self
            .readings
            .iter()
            .map(|reading| reading.json(cell))
            .collect();
        let mut values = read.iter().flatten();
        match values.next() {
            None if self.is_known => return,
            None => self.misfit = excerpt(cell),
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

    /// `None` for text. Dates stay text if no cell tells days from months.
    fn reading(&self) -> Option<&Reading> {
        match &self.readings[..] {
            [Reading::Date(_), _, ..] if self.is_ambiguous => None,
            readings => readings
                .first()
                .filter(|_| self.has_values || self.is_known),
        }
    }

    pub fn doubt(&self) -> Option<String> {
        let doubt = match &self.readings[..] {
            [] if self.digits > 0 && !self.is_known => format!(
                "`{}` is no number or date like the others, so all are text; --type changes that",
                self.misfit
            ),
            _ if !self.is_ambiguous => return None,
            [Reading::Date(_), _, ..] => {
                "no date tells days from months, so they stay text; say --dates dmy or --dates mdy"
                    .to_owned()
            }
            [Reading::Number(mark), _] => {
                format!("`{mark}` is taken as the decimal mark, though no number proves it")
            }
            _ => return None,
        };
        Some(format!("in the column {}, {doubt}", self.name))
    }

    pub fn mapping(&self) -> Option<Value> {
        let kind = match self.reading() {
            _ if !self.has_values || self.name == "_id" => return None,
            None => return Some(text_mapping()),
            Some(Reading::Boolean) => "boolean",
            Some(Reading::Date(_)) => "date",
            Some(Reading::Number(mark)) if self.marks.contains([*mark, 'e', 'E']) => "double",
            Some(Reading::Number(_)) => "long",
        };
        Some(json!({"type": kind}))
    }

    /// The JSON of a cell, unless it has no value.
    pub fn json(&self, cell: &str) -> Option<String> {
        let reading = self.reading();
        if cell.is_empty() || reading.is_some() && is_blank(cell) {
            return None;
        }
        reading
            .and_then(|reading| reading.json(cell))
            .or_else(|| Some(Value::from(cell).to_string()))
    }
}

fn is_blank(cell: &str) -> bool {
    cell.is_empty() || BLANKS.iter().any(|blank| blank.eq_ignore_ascii_case(cell))
}
