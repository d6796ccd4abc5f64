//! Date parsing for the formats that spreadsheets and banks use.

use holdfast_text::{Vocabulary, key, words};
use jiff::{Span, civil::Date};
use std::{ops::RangeInclusive, sync::LazyLock};

const ENGLISH_MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];
static MONTHS: LazyLock<Vocabulary<i8>> = LazyLock::new(|| {
    Vocabulary::new(&[
        (
            1,
            "jan|january|januar|jänner|janv|janvier|januari|ene|enero",
        ),
        (2, "feb|february|februar|fév|févr|février|februari|febrero"),
        (3, "mar|march|mrz|märz|mars|mrt|maart|marzo"),
        (4, "apr|april|avr|avril|abr|abril"),
        (5, "may|mai|mei|mayo"),
        (6, "jun|june|juni|juin|junio"),
        (7, "jul|july|juli|juil|juillet|julio"),
        (8, "aug|august|août|augustus|ago|agosto"),
        (9, "sep|sept|september|septembre|septiembre"),
        (10, "oct|october|okt|oktober|octobre|octubre"),
        (11, "nov|november|novembre|noviembre"),
        (12, "dec|december|dez|dezember|décembre|dic|diciembre"),
    ])
});

/// The spreadsheet serial dates for 1982 to 2064, in days since [`SERIAL_EPOCH`].
const SERIALS: RangeInclusive<i64> = 30_000..=60_000;
const SERIAL_EPOCH: Date = jiff::civil::date(1899, 12, 30);

/// The order of the day and the month in a date that ends with its year.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum DateOrder {
    /// As in 31/01/2027.
    #[value(name = "dmy")]
    DayFirst,
    /// As in 01/31/2027.
    #[value(name = "mdy")]
    MonthFirst,
}

/// A parsed date, interpreted in both day/month orders. At least one is valid, and both are equal if the order does not
/// matter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Day {
    /// The date if the day is first.
    pub day_first: Option<Date>,
    /// The date if the month is first.
    pub month_first: Option<Date>,
    /// Whether a dot follows the first number. Such dates are day-first unless an option overrides it.
    pub is_dotted: bool,
}

#[derive(Clone, Copy)]
enum Part<'a> {
    Digits(&'a str),
    Month(i8),
}

impl Day {
    /// Finds the date in a cell of a known date column, ignoring a leading weekday and a trailing time.
    pub fn find(cell: &str) -> Option<Day> {
        let words = words(cell);
        let mut parts = words.iter().filter_map(|word| match split_digits(word).0 {
            "" => MONTHS.get(word).map(Part::Month),
            digits => Some(Part::Digits(digits)),
        });

        match parts.next()? {
            Part::Digits(all) if all.len() == 8 => {
                Day::of_parts([&all[..4], &all[4..6], &all[6..]].map(Part::Digits), false)
            }
            Part::Digits(serial) if serial.len() == 5 => {
                let serial = serial.parse().ok().filter(|days| SERIALS.contains(days))?;
                let date = SERIAL_EPOCH.checked_add(Span::new().days(serial)).ok();
                Day::new(date, date, false)
            }
            first => {
                let is_dotted =
                    matches!(first, Part::Digits(day) if cell.contains(&format!("{day}.")));
                Day::of_parts([first, parts.next()?, parts.next()?], is_dotted)
            }
        }
    }

    /// Parses the date at the start of `text`, for a column that might also be text. Returns the date and the remaining
    /// text.
    pub fn split_prefix(text: &str) -> Option<(Day, &str)> {
        if !text.starts_with(char::is_alphanumeric) {
            return None;
        }

        let mut rest = text;
        let parts = [
            take_part(&mut rest)?,
            take_part(&mut rest)?,
            take_part(&mut rest)?,
        ];
        // 1.2.10 is a version.
        let is_version = matches!(parts, [Part::Digits(one), Part::Digits(two), Part::Digits(three)]
            if three.len() == 2 && one.len() + two.len() < 4 && !text.contains('/'));
        let is_dotted = split_digits(text).1.starts_with('.');
        let day = Day::of_parts(parts, is_dotted).filter(|_| !is_version)?;
        Some((day, rest))
    }

    fn of_parts(parts: [Part<'_>; 3], is_dotted: bool) -> Option<Day> {
        use Part::{Digits, Month};

        let only = match parts {
            [Digits(year), month, Digits(day)] if year.len() == 4 => date(year, month, day),
            [Digits(day), month @ Month(_), Digits(year)]
            | [month @ Month(_), Digits(day), Digits(year)] => date(year, month, day),
            [Digits(first), Digits(second), Digits(year)] => {
                let day_first = date(year, Digits(second), first);
                return Day::new(day_first, date(year, Digits(first), second), is_dotted);
            }
            _ => None,
        };
        Day::new(only, only, false)
    }

    fn new(day_first: Option<Date>, month_first: Option<Date>, is_dotted: bool) -> Option<Day> {
        day_first.or(month_first).map(|_| Day {
            day_first,
            month_first,
            is_dotted,
        })
    }

    /// Returns the date in the given order. Without an order, returns it only if it is unambiguous.
    pub fn date(self, order: Option<DateOrder>) -> Option<Date> {
        match order {
            Some(DateOrder::DayFirst) => self.day_first,
            Some(DateOrder::MonthFirst) => self.month_first,
            None if self.day_first == self.month_first => self.day_first,
            None => self.day_first.xor(self.month_first),
        }
    }
}

fn split_digits(text: &str) -> (&str, &str) {
    text.split_at(text.bytes().take_while(u8::is_ascii_digit).count())
}

/// Consumes a number or month name, and any preceding punctuation, from the start of `text`.
fn take_part<'a>(text: &mut &'a str) -> Option<Part<'a>> {
    let trimmed = text.trim_start_matches([' ', ',', '.', '/', '-']);
    let (digits, rest) = split_digits(trimmed);
    if !digits.is_empty() {
        let mut suffixes = ["st", "nd", "rd", "th"].into_iter();
        *text = suffixes
            .find_map(|suffix| rest.strip_prefix(suffix))
            .unwrap_or(rest);
        return Some(Part::Digits(digits));
    }

    *text = trimmed.trim_start_matches(char::is_alphabetic);
    let name = Some(&trimmed[..trimmed.len() - text.len()]).filter(|name| name.len() >= 3)?;
    let is_named = |month: &str| {
        month
            .get(..name.len())
            .is_some_and(|begin| begin.eq_ignore_ascii_case(name))
    };
    let english = (1..).zip(ENGLISH_MONTHS).find(|(_, month)| is_named(month));
    let month = english.map(|(number, _)| number);
    month.or_else(|| MONTHS.get(&key(name))).map(Part::Month)
}

/// Builds a date. Two-digit years map to 1969 to 2068, as in POSIX.
fn date(year: &str, month: Part<'_>, day: &str) -> Option<Date> {
    let small = |digits: &str| digits.parse().ok().filter(|_| digits.len() <= 2);
    let year = match (year.len(), year.parse().ok()?) {
        (2, year @ ..69) => 2000 + year,
        (2, year) => 1900 + year,
        (4, year) => year,
        _ => return None,
    };
    let month = match month {
        Part::Digits(digits) => small(digits)?,
        Part::Month(month) => month,
    };
    Date::new(year, month, small(day)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn split_prefix_and_find_parse_common_date_formats_identically() {
        let spellings = "2027-02-13|2027/2/13|13.02.27|2/13/2027|13 Feb 2027|February 13th, 2027|13. Februar 2027|13 févr. 2027";
        for cell in spellings.split('|') {
            let cell = format!("{cell} 10:15");
            let (day, rest) = Day::split_prefix(&cell).expect(&cell);
            assert_eq!(day.date(None), Some(jiff::civil::date(2027, 2, 13)));
            assert_eq!((Day::find(&cell), rest), (Some(day), " 10:15"));
        }
        for cell in ["1.2.10", "-1/2/2027", "Room 1 2027", "30.02.2027", "46421"] {
            assert_eq!(Day::split_prefix(cell), None, "{cell}");
        }
        assert_eq!(Day::find("1/2/2027").map(|day| day.date(None)), Some(None));
    }
}
