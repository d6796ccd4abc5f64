//! Dates as people and banks write them.

use crate::{
    Date,
    text::{Vocabulary, words},
};
use std::{ops::RangeInclusive, sync::LazyLock};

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

/// The days from 1982 to 2064 as spreadsheets count them, in which 1970-01-01 is [`SERIAL_OF_1970`].
const SERIALS: RangeInclusive<i64> = 30_000..=60_000;
const SERIAL_OF_1970: i64 = 25_569;

/// The order of the day and the month in a date that ends with its year.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DateOrder {
    /// As in 31/01/2027.
    DayFirst,
    /// As in 01/31/2027.
    MonthFirst,
}

/// A cell with a date, whose order may still be open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Day {
    /// A date whose spelling allows one reading.
    Plain(Date),
    /// A date that exists in only one of the orders, such as 31/01/2027.
    Ordered(Date, DateOrder),
    /// A date that exists in both orders, such as 01/02/2027.
    Open {
        /// The date if the day is first.
        day_first: Date,
        /// The date if the month is first.
        month_first: Date,
    },
}

impl Day {
    /// Reads a date. A weekday before it and a time after it are ignored.
    pub fn parse(cell: &str) -> Option<Day> {
        let words = words(cell);
        let mut parts = words.iter().filter_map(|word| {
            let digits = word
                .find(|c: char| !c.is_ascii_digit())
                .unwrap_or(word.len());
            match digits {
                0 => MONTHS.get(word).map(Part::Month),
                _ => Some(Part::Digits(&word[..digits])),
            }
        });
        use Part::*;
        let date = match [
            parts.next()?,
            parts.next().unwrap_or(End),
            parts.next().unwrap_or(End),
        ] {
            [Digits(all), ..] if all.len() == 8 => {
                date(&all[..4], all[4..6].parse().ok()?, &all[6..])
            }
            [Digits(serial), ..] if serial.len() == 5 => {
                let serial = serial
                    .parse()
                    .ok()
                    .filter(|serial| SERIALS.contains(serial))?;
                Some(Date::new(1970, 1, 1)?.plus(serial - SERIAL_OF_1970))
            }
            [Digits(year), Digits(month), Digits(day)] if year.len() == 4 => {
                date(year, month.parse().ok()?, day)
            }
            [Digits(year), Month(month), Digits(day)] if year.len() == 4 => date(year, month, day),
            [Digits(day), Month(month), Digits(year)]
            | [Month(month), Digits(day), Digits(year)] => date(year, month, day),
            // Dates with points begin with the day.
            [Digits(day), Digits(month), Digits(year)] if cell.contains(&format!("{day}.")) => {
                date(year, month.parse().ok()?, day)
            }
            [Digits(first), Digits(second), Digits(year)] => {
                return Day::in_either_order(first, second, year);
            }
            _ => None,
        };
        date.map(Day::Plain)
    }

    fn in_either_order(first: &str, second: &str, year: &str) -> Option<Day> {
        let day_first = date(year, second.parse().ok()?, first);
        let month_first = date(year, first.parse().ok()?, second);
        Some(match (day_first, month_first) {
            (Some(one), Some(other)) if one == other => Day::Plain(one),
            (Some(day_first), Some(month_first)) => Day::Open {
                day_first,
                month_first,
            },
            (Some(date), None) => Day::Ordered(date, DateOrder::DayFirst),
            (None, date) => Day::Ordered(date?, DateOrder::MonthFirst),
        })
    }

    /// Returns the order that this date proves.
    pub fn order(self) -> Option<DateOrder> {
        match self {
            Day::Ordered(_, order) => Some(order),
            _ => None,
        }
    }

    /// Returns the date. `usual` decides only if it exists in both orders.
    pub fn date(self, usual: Option<DateOrder>) -> Option<Date> {
        match self {
            Day::Plain(date) | Day::Ordered(date, _) => Some(date),
            Day::Open {
                day_first,
                month_first,
            } => usual.map(|order| match order {
                DateOrder::DayFirst => day_first,
                DateOrder::MonthFirst => month_first,
            }),
        }
    }
}

#[derive(Clone, Copy)]
enum Part<'a> {
    Digits(&'a str),
    Month(i8),
    End,
}

fn date(year: &str, month: i8, day: &str) -> Option<Date> {
    let year = match (year.len(), year.parse().ok()?) {
        (2, year) => 2000 + year,
        (_, year) => year,
    };
    Date::new(year, month, day.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(cell: &str, usual: Option<DateOrder>) -> Option<String> {
        Day::parse(cell)?.date(usual).map(|date| date.to_string())
    }

    #[test]
    fn the_usual_spellings_are_read() {
        let spellings = "2027-02-03|2027/2/3|2027-02-03T23:10:00+01:00|20270203|3.2.27|03.02.2027 10:15|3 Feb 2027|03-FEB-27|\
            February 3rd, 2027|Wed, 3 Feb 2027|3. Februar 2027|3 févr. 2027|46421";
        for cell in spellings.split('|') {
            assert_eq!(read(cell, None).as_deref(), Some("2027-02-03"), "{cell}");
        }
        for cell in [
            "",
            "pending",
            "30.02.2027",
            "13/13/2027",
            "12,50",
            "2027-02",
        ] {
            assert_eq!(read(cell, Some(DateOrder::DayFirst)), None, "{cell}");
        }
    }

    #[test]
    fn slashes_need_the_usual_order_unless_one_order_is_impossible() {
        assert_eq!(read("03/02/2027", None), None);
        assert_eq!(
            read("03/02/2027", Some(DateOrder::MonthFirst)).as_deref(),
            Some("2027-03-02")
        );
        assert_eq!(read("13/02/2027", None).as_deref(), Some("2027-02-13"));
    }
}
