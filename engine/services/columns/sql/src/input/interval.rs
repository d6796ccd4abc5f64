//! Parses intervals in PostgreSQL's own form, that of the SQL standard, and that of ISO 8601.

use super::scan::{split_fraction, take_while, unsigned};
use crate::{
    Value,
    time::{DAY, HOUR, Interval, MINUTE, SECOND},
};

/// The longest time, in microseconds, to which any timestamp can be added without overflow.
const MAX_MICROS: i128 = 4_000_000_000_000_000_000;

/// The first and the last field of a qualifier such as `DAY TO SECOND`, by their [names](unit_name).
pub(crate) type Qualifier = [&'static str; 2];

/// The three fields of an interval in PostgreSQL.
#[derive(Clone, Copy, Default)]
pub(crate) struct Parts {
    months: i128,
    days: i128,
    micros: i128,
}

/// Returns the standard name of a unit, given in lowercase.
pub(crate) fn unit_name(word: &str) -> Option<&'static str> {
    Some(match word {
        "millennium" | "millenniums" | "millennia" | "mil" | "mils" => "millennium",
        "century" | "centuries" | "cent" | "c" => "century",
        "decade" | "decades" | "dec" | "decs" => "decade",
        "year" | "years" | "yr" | "yrs" | "y" => "year",
        "quarter" | "quarters" | "qtr" => "quarter",
        "month" | "months" | "mon" | "mons" => "month",
        "week" | "weeks" | "w" => "week",
        "day" | "days" | "d" => "day",
        "hour" | "hours" | "hr" | "hrs" | "h" => "hour",
        "minute" | "minutes" | "min" | "mins" | "m" => "minute",
        "second" | "seconds" | "sec" | "secs" | "s" => "second",
        "millisecond" | "milliseconds" | "msec" | "msecs" | "ms" => "millisecond",
        "microsecond" | "microseconds" | "usec" | "usecs" | "us" => "microsecond",
        _ => return None,
    })
}

/// Returns whether the text of an interval has neither days nor months.
pub(crate) fn is_in_hours(text: &str) -> bool {
    read(text, None).is_some_and(Parts::is_in_hours)
}

pub(crate) fn read(text: &str, qualifier: Option<Qualifier>) -> Option<Parts> {
    if let Some(fields) = text.strip_prefix('P') {
        return read_iso(fields);
    }
    let text = text
        .to_ascii_lowercase()
        .replace("- ", "-")
        .replace("+ ", "+");
    let mut rest = text.as_str();
    let mut tokens = Vec::new();
    loop {
        take_while(&mut rest, |letter| {
            letter.is_ascii_whitespace() || "@,".contains(letter)
        });
        tokens.push(match rest.chars().next() {
            None => break,
            Some('a'..='z') => take_while(&mut rest, |letter| letter.is_ascii_alphabetic()),
            Some('0'..='9' | '.' | '+' | '-') => {
                take_while(&mut rest, |letter| "0123456789.:+-".contains(letter))
            }
            Some(_) => return None,
        });
    }
    let sign = if tokens.pop_if(|last| *last == "ago").is_some() {
        -1
    } else {
        1
    };

    // A number without a unit takes it from what follows.
    let mut parts = Parts::default();
    let mut unit = Some(qualifier.map_or("second", |[_, last]| last));
    for token in tokens.iter().rev() {
        if token.starts_with(|first: char| first.is_ascii_alphabetic()) {
            unit = Some(unit_name(token)?);
        } else if token.contains(':') {
            parts.micros += clock(token, qualifier)?;
            unit = Some("day");
        } else if let Some((years, months)) = token
            .rsplit_once('-')
            .filter(|(years, _)| !years.is_empty())
        {
            let months = unsigned(months).filter(|months| *months < 12)?;
            parts.add(years, "year")?;
            parts.months += i128::from(if years.starts_with('-') {
                -months
            } else {
                months
            });
            unit = None;
        } else {
            parts.add(token, unit?)?;
            unit = (unit == Some("hour")).then_some("day");
        }
    }
    let starts_with_number = tokens
        .first()?
        .contains(|letter: char| letter.is_ascii_digit());
    starts_with_number.then_some(Parts {
        months: sign * parts.months,
        days: sign * parts.days,
        micros: sign * parts.micros,
    })
}

/// Parses the text after the `P` of `P1Y2M3DT4H5M6S`.
fn read_iso(text: &str) -> Option<Parts> {
    let (date, time) = text.split_once('T').unwrap_or((text, ""));
    let mut parts = Parts::default();
    for (fields, designators, units) in [
        (date, "YMWD", &["year", "month", "week", "day"][..]),
        (time, "HMS", &["hour", "minute", "second"]),
    ] {
        for field in fields.split_inclusive(|letter: char| letter.is_ascii_alphabetic()) {
            let designator = field.chars().next_back()?;
            let unit = units[designators.find(designator)?];
            parts.add(field.strip_suffix(designator)?, unit)?;
        }
    }
    (!text.is_empty()).then_some(parts)
}

fn clock(token: &str, qualifier: Option<Qualifier>) -> Option<i128> {
    let (whole, fraction) = split_fraction(token.strip_prefix(['+', '-']).unwrap_or(token))?;
    let numbers: Vec<i64> = whole.split(':').map(unsigned).collect::<Option<_>>()?;
    let (hours, minutes, seconds) = match numbers[..] {
        [minutes, seconds] if token.contains('.') || qualifier == Some(["minute", "second"]) => {
            (0, minutes, seconds)
        }
        [hours, minutes] => (hours, minutes, 0),
        [hours, minutes, seconds] => (hours, minutes, seconds),
        _ => return None,
    };
    if minutes >= 60 || seconds > 60 {
        return None;
    }
    let rest = minutes * MINUTE + seconds * SECOND + (fraction * 1e6).round_ties_even() as i64;
    let micros = i128::from(hours) * i128::from(HOUR) + i128::from(rest);
    Some(if token.starts_with('-') {
        -micros
    } else {
        micros
    })
}

impl Parts {
    /// Adds a number of units. A fraction of a year becomes whole months, and other fractions become days and time.
    fn add(&mut self, number: &str, unit: &str) -> Option<()> {
        let sign = if number.starts_with('-') { -1 } else { 1 };
        let (whole, fraction) = split_fraction(number.strip_prefix(['+', '-']).unwrap_or(number))?;
        let whole = if whole.is_empty() && number.contains(|digit: char| digit.is_ascii_digit()) {
            0
        } else {
            i128::from(unsigned(whole)?)
        };
        let length = match unit {
            "millennium" => Interval {
                months: 12_000,
                micros: 0,
            },
            unit => Interval::of_unit(unit)?,
        };
        let part_of = |length: i64| (fraction * length as f64).round_ties_even() as i128;

        let micros = if length.months >= 12 {
            self.months +=
                sign * (whole * i128::from(length.months) + part_of(length.months.into()));
            0
        } else {
            self.months += sign * whole * i128::from(length.months);
            sign * (whole * i128::from(length.micros)
                + part_of(length.micros + i64::from(length.months) * Interval::MONTH))
        };
        let days = if (1..DAY).contains(&length.micros) {
            0
        } else {
            micros / i128::from(DAY)
        };
        self.days += days;
        self.micros += micros - days * i128::from(DAY);
        Some(())
    }

    /// Drops the fields after the last of a qualifier, and rounds the seconds to a number of decimal places.
    pub fn truncated(self, last: &str, scale: u32) -> Parts {
        let micros = |unit: i64| self.micros - self.micros % i128::from(unit);
        match last {
            "year" => Parts {
                months: self.months - self.months % 12,
                ..Parts::default()
            },
            "month" => Parts {
                months: self.months,
                ..Parts::default()
            },
            "day" => Parts { micros: 0, ..self },
            "hour" => Parts {
                micros: micros(HOUR),
                ..self
            },
            "minute" => Parts {
                micros: micros(MINUTE),
                ..self
            },
            _ => {
                let unit = 10i128.pow(6u32.saturating_sub(scale));
                Parts {
                    micros: crate::numeric::round_division(self.micros, unit) * unit,
                    ..self
                }
            }
        }
    }

    pub fn is_in_hours(self) -> bool {
        self.months == 0 && self.days == 0
    }

    /// Returns the interval, if it is in range.
    pub fn value(self) -> Option<Value> {
        let micros = self.days.checked_mul(DAY.into())? + self.micros;
        let months = i32::try_from(self.months)
            .ok()
            .filter(|months| months.unsigned_abs() < 1_000_000)?;
        (micros.abs() < MAX_MICROS).then(|| {
            Interval {
                months,
                micros: micros as i64,
            }
            .into()
        })
    }
}
