//! Calendar dates and subscription periods.

use crate::amount::as_text;
use jiff::{Span, Timestamp, civil, tz::TimeZone};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{fmt, ops::RangeInclusive, str::FromStr};

const YEARS: RangeInclusive<i16> = 1900..=2500;
const EPOCH: civil::Date = civil::date(1970, 1, 1);

/// A date between the years 1900 and 2500, formatted as 2027-01-31.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Date(civil::Date);

impl Date {
    /// Creates a date. Returns `None` if it is invalid or out of range.
    pub fn new(year: i16, month: i8, day: i8) -> Option<Date> {
        let date = civil::Date::new(year, month, day).ok()?;
        YEARS.contains(&year).then_some(Date(date))
    }

    /// Returns the date in `zone` at a Unix time in nanoseconds, or `None` if the zone is unknown.
    pub fn at(nanos: u64, zone: &str) -> Option<Date> {
        let time = Timestamp::from_nanosecond(nanos.into()).ok()?;
        let zone = TimeZone::get(zone).ok()?;
        Some(Date::within(zone.to_datetime(time).date()))
    }

    fn within(date: civil::Date) -> Date {
        let first = civil::date(*YEARS.start(), 1, 1);
        Date(date.clamp(first, civil::date(*YEARS.end(), 12, 31)))
    }

    /// Returns the year, month and day of the month.
    pub fn parts(self) -> (i16, i8, i8) {
        (self.0.year(), self.0.month(), self.0.day())
    }

    /// Returns the number of days since 1970-01-01.
    pub fn number(self) -> i64 {
        self.0.duration_since(EPOCH).as_hours() / 24
    }

    /// Adds `days`, saturating at the bounds of the supported range.
    #[must_use]
    pub fn plus(self, days: i64) -> Date {
        let days = Span::new().days(days.clamp(-1_000_000, 1_000_000));
        Date::within(self.0.saturating_add(days))
    }

    fn plus_months(self, months: i64) -> Date {
        let months = Span::new().months(months.min(12_000));
        Date::within(self.0.saturating_add(months))
    }
}

impl FromStr for Date {
    type Err = String;

    fn from_str(text: &str) -> Result<Date, String> {
        let read = || {
            let mut parts = text.trim().splitn(3, ['-', '/', '.']);
            let mut year = parts.next()?;
            let month = parts.next()?;
            let mut day = parts.next()?;
            // With slashes and the year last, the order of day and month is ambiguous.
            if text.contains('.') && year.len() < 4 {
                std::mem::swap(&mut year, &mut day);
            }
            Date::new(year.parse().ok()?, month.parse().ok()?, day.parse().ok()?)
        };
        read().ok_or_else(|| format!("`{text}` is not a valid date, such as 2027-01-31"))
    }
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

as_text!(Date, {"type": "string", "format": "date"});

/// A range of consecutive days.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Period {
    /// The first day.
    pub start: Date,
    /// The last day, inclusive.
    pub end: Date,
}

impl Period {
    /// Returns the number of days in the period.
    pub fn days(self) -> i64 {
        self.end.number() - self.start.number() + 1
    }
}

/// The length of a subscription's periods.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Interval {
    /// A day.
    Day,
    /// Seven days.
    Week,
    /// A month.
    #[default]
    Month,
    /// Three months.
    Quarter,
    /// Twelve months.
    Year,
}

impl Interval {
    /// Returns the period with the zero-based index `number`. Every period is computed from `start`, so one that starts
    /// on the 31st does not drift after a shorter month.
    pub fn period(self, start: Date, number: u32) -> Period {
        let first_day = |number: i64| match self {
            Interval::Day => start.plus(number),
            Interval::Week => start.plus(7 * number),
            Interval::Month => start.plus_months(number),
            Interval::Quarter => start.plus_months(3 * number),
            Interval::Year => start.plus_months(12 * number),
        };
        Period {
            start: first_day(number.into()),
            end: first_day(i64::from(number) + 1).plus(-1),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn date(text: &str) -> Date {
        text.parse().expect("a date")
    }

    #[test]
    fn monthly_periods_preserve_the_anchor_day_after_short_months() {
        let period = |number| Interval::Month.period(date("2028-01-31"), number);
        let starts = [0, 1, 2, 3].map(|number| period(number).start.to_string());
        assert_eq!(
            starts,
            ["2028-01-31", "2028-02-29", "2028-03-31", "2028-04-30"]
        );
        assert_eq!((period(0).end, period(0).days()), (date("2028-02-28"), 29));
    }

    #[test]
    fn ambiguous_date_formats_are_rejected() {
        assert_eq!(
            [date("4.3.2027"), date("2027/03/04")],
            [date("2027-03-04"); 2]
        );
        for unclear in ["04/03/2027", "04-03-2027", "04.03.27"] {
            assert!(unclear.parse::<Date>().is_err(), "{unclear}");
        }
    }

    #[test]
    fn the_day_depends_on_the_time_zone() {
        let late = (date("2026-12-31").number() as u64 * 24 + 23) * 3_600_000_000_000;
        assert_eq!(Date::at(late, "UTC"), Some(date("2026-12-31")));
        assert_eq!(Date::at(late, "Europe/Berlin"), Some(date("2027-01-01")));
        assert_eq!(Date::at(late, "Europe/Atlantis"), None);
    }
}
