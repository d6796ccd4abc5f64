//! Calendar arithmetic. Dates are days since 1970, and times are microseconds.

use crate::{
    Result, Value,
    zone_names::{abbreviated_or_named, posix, unknown},
};
use jiff::{
    Timestamp,
    tz::{Offset, TimeZone},
};
use std::{io::Write, ops::RangeInclusive};

/// Microseconds per second.
pub const SECOND: i64 = 1_000_000;
/// Microseconds per minute.
pub const MINUTE: i64 = 60 * SECOND;
/// Microseconds per hour.
pub const HOUR: i64 = 60 * MINUTE;
/// Microseconds per day.
pub const DAY: i64 = 24 * HOUR;
/// The range of valid dates: the years 1 to 9999.
pub(crate) const DAYS: RangeInclusive<i128> = -719_162..=2_932_896;
/// The names of the months.
pub const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];

/// The names of the days of the week.
pub(crate) const WEEKDAYS: [&str; 7] = [
    "Monday",
    "Tuesday",
    "Wednesday",
    "Thursday",
    "Friday",
    "Saturday",
    "Sunday",
];
/// The Julian day of 1 January 1970.
pub(crate) const JULIAN_EPOCH: i64 = 2_440_588;
/// The days in 400 years.
const ERA: i64 = 146_097;
/// The days from 1 March of the year 0 to 1970.
const EPOCH: i64 = 719_468;

/// Returns the year, month and day of a date.
pub fn civil(date: i64) -> (i64, i64, i64) {
    // Years begin in March here, so that the leap day comes last.
    let era = (date + EPOCH).div_euclid(ERA);
    let day = (date + EPOCH).rem_euclid(ERA);
    let year = (day - day / 1460 + day / 36_524 - day / (ERA - 1)) / 365;
    let day = day - (365 * year + year / 4 - year / 100);
    let month = (5 * day + 2) / 153;
    (
        era * 400 + year + i64::from(month >= 10),
        (month + 2) % 12 + 1,
        day - (153 * month + 2) / 5 + 1,
    )
}

/// Returns the first day of a month. A month outside 1 to 12 carries over into another year.
pub(crate) fn first_of(year: i64, month: i64) -> i64 {
    let months = year * 12 + month - 3;
    let year = months.div_euclid(12);
    let month = months.rem_euclid(12);
    let era = year.div_euclid(400);
    let year = year.rem_euclid(400);
    era * ERA + 365 * year + year / 4 - year / 100 + (153 * month + 2) / 5 - EPOCH
}

/// Returns the date for a year, month and day, if it is valid.
pub fn date(year: i64, month: i64, day: i64) -> Option<i64> {
    if !(1..=9999).contains(&year) || !(1..=12).contains(&month) || !(1..=31).contains(&day) {
        return None;
    }
    let date = first_of(year, month) + day - 1;
    (day <= 28 || date < first_of(year, month + 1)).then_some(date)
}

/// A parsed timestamp, before time zone conversion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written {
    /// The local time.
    pub local: i64,
    /// The UTC offset in microseconds, if one was given.
    pub offset: Option<i64>,
}

impl Written {
    /// Returns the time in UTC. Without an offset, the time is assumed to be in UTC.
    pub fn utc(self) -> i64 {
        self.local - self.offset.unwrap_or(0)
    }
}

/// Consumes a leading number whose digit count is in the given range.
pub(crate) fn number(text: &mut &str, digits: RangeInclusive<usize>) -> Option<i64> {
    let length = text
        .bytes()
        .take(*digits.end())
        .take_while(u8::is_ascii_digit)
        .count();
    let number = text
        .bytes()
        .take(length)
        .fold(0, |number, digit| number * 10 + i64::from(digit - b'0'));
    *text = &text[length..];
    digits.contains(&length).then_some(number)
}

fn skip(text: &mut &str, marks: &[char]) -> Option<()> {
    *text = text.strip_prefix(marks)?;
    Some(())
}

/// Parses a year-first date, optionally followed by a time and a time zone.
pub fn read_timestamp(mut text: &str) -> Option<Written> {
    let year = number(&mut text, 4..=4)?;
    let digits = if skip(&mut text, &['-', '/']).is_some() {
        1..=2
    } else {
        2..=2
    };
    let month = number(&mut text, digits.clone())?;
    if *digits.start() == 1 {
        skip(&mut text, &['-', '/'])?;
    }
    let day = number(&mut text, digits)?;
    read_after(date(year, month, day)?, text)
}

/// Parses a timestamp in SQL. Besides the forms of [`read_timestamp`], it may begin like `01/31/2025`, `Jan 31, 2025` or
/// `31 January 2025`.
pub(crate) fn read_literal(text: &str) -> Option<Written> {
    let mut text = text.trim_ascii();
    if let Some(written) = read_timestamp(text) {
        return Some(written);
    }
    let separators = [' ', ',', '-'];
    let leading_day = number(&mut text, 1..=2);
    if let (Some(month), Some(())) = (leading_day, skip(&mut text, &['/'])) {
        let day = number(&mut text, 1..=2)?;
        skip(&mut text, &['/'])?;
        return read_after(date(number(&mut text, 4..=4)?, month, day)?, text);
    }
    let rest = text.trim_start_matches(separators);
    let (name, rest) = rest.split_at(rest.find(separators)?);
    let is_named =
        |month: &&str| name.eq_ignore_ascii_case(month) || name.eq_ignore_ascii_case(&month[..3]);
    let month = MONTHS.iter().position(is_named)? as i64 + 1;
    text = rest.trim_start_matches(separators);
    let day = leading_day.or_else(|| number(&mut text, 1..=2))?;
    text = text.trim_start_matches(separators);
    let year = number(&mut text, 4..=4)?;
    read_after(date(year, month, day)?, text)
}

/// Parses the optional time and time zone after a date.
pub fn read_after(date: i64, text: &str) -> Option<Written> {
    let mut text = text.trim_start_matches([' ', 'T', 't', ',']);
    let time = if text.starts_with(|first: char| first.is_ascii_digit()) {
        take_time(&mut text)?
    } else {
        0
    };
    let local = date * DAY + time;
    let offset = match text.trim_start() {
        "" => None,
        "Z" | "z" | "UTC" => Some(0),
        zone => Some(match read_offset(zone) {
            Some(offset) => offset,
            None => local - to_utc(local, &abbreviated_or_named(zone)?)?,
        }),
    };
    Some(Written { local, offset })
}

fn take_time(text: &mut &str) -> Option<i64> {
    let mut hour = number(text, 1..=2).filter(|hour| *hour < 24)?;
    skip(text, &[':'])?;
    let mut micros = number(text, 2..=2).filter(|minute| *minute < 60)? * MINUTE;
    if skip(text, &[':']).is_some() {
        micros += number(text, 2..=2).filter(|second| *second < 60)? * SECOND;
        if skip(text, &['.', ',']).is_some() {
            let before = text.len();
            micros += number(text, 1..=6)? * 10i64.pow((6 + text.len() - before) as u32);
            *text = text.trim_start_matches(|digit: char| digit.is_ascii_digit());
        }
    }
    for (half, hours) in [("am", 0), ("pm", 12)] {
        let rest = text.trim_start();
        if rest
            .get(..2)
            .is_some_and(|word| word.eq_ignore_ascii_case(half))
            && matches!(rest.as_bytes().get(2), None | Some(b' '))
        {
            hour = (hour <= 12).then_some(hour % 12 + hours)?;
            *text = &rest[2..];
        }
    }
    Some(hour * HOUR + micros)
}

/// Parses a time of day.
pub fn read_time(mut text: &str) -> Option<i64> {
    take_time(&mut text).filter(|_| text.is_empty() || read_offset(text).is_some())
}

fn read_offset(mut text: &str) -> Option<i64> {
    let sign = if text.starts_with('-') { -1 } else { 1 };
    skip(&mut text, &['+', '-'])?;
    let mut offset = number(&mut text, 1..=2).filter(|hours| *hours < 24)? * HOUR;
    for unit in [MINUTE, SECOND] {
        if !text.is_empty() {
            skip(&mut text, &[':']);
            offset += number(&mut text, 2..=2).filter(|count| *count < 60)? * unit;
        }
    }
    text.is_empty().then_some(sign * offset)
}

/// Finds a time zone by its name, such as `Europe/Berlin`.
pub fn zone(name: &str) -> Result<TimeZone> {
    abbreviated_or_named(name)
        .or_else(|| posix(name))
        .ok_or_else(|| unknown(name))
}

/// Converts a UTC time to local time in a zone.
pub(crate) fn to_local(utc: i64, zone: &TimeZone) -> Option<i64> {
    Some(
        utc + i64::from(
            zone.to_offset(Timestamp::from_microsecond(utc).ok()?)
                .seconds(),
        ) * SECOND,
    )
}

/// Converts a local time in a zone to UTC. As in PostgreSQL, a skipped or repeated local time resolves to the later
/// instant.
pub fn to_utc(local: i64, zone: &TimeZone) -> Option<i64> {
    let shown = Offset::UTC.to_datetime(Timestamp::from_microsecond(local).ok()?);
    Some(
        zone.to_ambiguous_timestamp(shown)
            .later()
            .ok()?
            .as_microsecond(),
    )
}

pub(crate) fn write_date(date: i64, out: &mut Vec<u8>) {
    let (year, month, day) = civil(date);
    let _ = write!(out, "{year:04}-{month:02}-{day:02}");
}

pub(crate) fn write_time(micros: u64, out: &mut Vec<u8>) {
    let seconds = micros / SECOND as u64;
    let fraction = micros % SECOND as u64;
    let _ = write!(
        out,
        "{:02}:{:02}:{:02}",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60
    );
    if fraction > 0 {
        out.extend(format!(".{fraction:06}").trim_end_matches('0').bytes());
    }
}

/// A span of time. It does not distinguish a day from 24 hours.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Interval {
    /// The number of months, whose length varies.
    pub months: i32,
    /// The remainder, in microseconds.
    pub micros: i64,
}

impl Interval {
    /// The length of a month when intervals are compared.
    pub const MONTH: i64 = 30 * DAY;

    /// Packs the interval into an integer that preserves ordering and addition.
    pub fn pack(self) -> i128 {
        let months = i128::from(self.months);
        ((i128::from(self.micros) + months * i128::from(Self::MONTH)) << 32) + months
    }

    /// The inverse of [`pack`](Self::pack).
    pub fn unpack(packed: i128) -> Interval {
        let months = packed as i32;
        let micros =
            ((packed - i128::from(months)) >> 32) - i128::from(months) * i128::from(Self::MONTH);
        Interval {
            months,
            micros: micros as i64,
        }
    }

    /// Returns the length of a unit, such as `day` or `months`.
    pub(crate) fn of_unit(unit: &str) -> Option<Interval> {
        let unit = unit.to_ascii_lowercase();
        let (months, micros) = match if unit.len() > 2 {
            unit.trim_end_matches('s')
        } else {
            &unit
        } {
            "century" => (1200, 0),
            "decade" => (120, 0),
            "year" | "yr" | "y" => (12, 0),
            "quarter" => (3, 0),
            "month" | "mon" => (1, 0),
            "week" | "w" => (0, 7 * DAY),
            "day" | "d" => (0, DAY),
            "hour" | "hr" | "h" => (0, HOUR),
            "minute" | "min" | "m" => (0, MINUTE),
            "second" | "sec" | "s" => (0, SECOND),
            "millisecond" | "ms" => (0, 1000),
            "microsecond" | "us" => (0, 1),
            _ => return None,
        };
        Some(Interval { months, micros })
    }

    /// Multiplies the interval by a factor. A fraction of a month becomes days.
    pub(crate) fn times(self, factor: f64) -> Option<Interval> {
        let months = f64::from(self.months) * factor;
        let micros = (self.micros as f64 * factor + months.fract() * Self::MONTH as f64).round();
        (months.abs() < 1e6 && micros.abs() < 4e18).then_some(Interval {
            months: months as i32,
            micros: micros as i64,
        })
    }

    /// Parses an interval, such as `1 year 2 days 03:00:00`.
    pub fn read(text: &str) -> Option<Interval> {
        let text = text.replace("- ", "-").replace("+ ", "+");
        let (text, sign) = text
            .strip_suffix(" ago")
            .map_or((&*text, 1), |text| (text, -1));
        let mut rest = text.trim_start_matches(['@', ' ']);
        let mut sum = None;
        while !rest.is_empty() {
            let (amount, after) = rest.split_at(
                rest.find(|letter: char| !"0123456789.:+-".contains(letter))
                    .unwrap_or(rest.len()),
            );
            let after = after.trim_start();
            let (unit, after) = after.split_at(
                after
                    .find(|letter: char| !letter.is_ascii_alphabetic())
                    .unwrap_or(after.len()),
            );
            let part = if unit.is_empty() && (1..=2).contains(&amount.matches(':').count()) {
                let units = amount
                    .trim_start_matches('-')
                    .split(':')
                    .zip([HOUR, MINUTE, SECOND]);
                let micros = units
                    .map(|(count, unit)| Some(count.parse::<f64>().ok()? * unit as f64))
                    .sum::<Option<f64>>()?;
                Interval::of_unit("us")?.times(if amount.starts_with('-') {
                    -micros
                } else {
                    micros
                })?
            } else {
                Interval::of_unit(if unit.is_empty() { "s" } else { unit })?
                    .times(amount.parse().ok()?)?
            };
            sum = Some(sum.unwrap_or(0) + sign * part.pack());
            rest = after.trim_start_matches([' ', ',']);
        }
        sum.filter(|sum| crate::Type::Interval.holds(*sum))
            .map(Interval::unpack)
    }

    pub(crate) fn write(self, out: &mut Vec<u8>) {
        let begin = out.len();
        let rest = self.micros % DAY;
        // A positive field after a negative one has a sign.
        let mut plus = "";
        let months = i64::from(self.months);
        for (count, unit) in [
            (months / 12, "year"),
            (months % 12, "mon"),
            (self.micros / DAY, "day"),
        ] {
            if count != 0 {
                let sign = if count < 0 { "" } else { plus };
                let _ = write!(
                    out,
                    "{sign}{count} {unit}{} ",
                    if count == 1 { "" } else { "s" }
                );
                plus = if count < 0 { "+" } else { "" };
            }
        }
        if rest != 0 || out.len() == begin {
            out.extend(if rest < 0 { "-" } else { plus }.bytes());
            write_time(rest.unsigned_abs(), out);
        } else {
            out.pop();
        }
    }

    /// Returns whether the text of an interval has no unit longer than an hour.
    pub(crate) fn is_in_hours(text: &str) -> bool {
        let mut units = text
            .split(|letter: char| !letter.is_alphabetic())
            .filter_map(Interval::of_unit);
        units.all(|unit| (1..DAY).contains(&unit.micros))
    }

    /// Formats an interval without months, and without converting hours to days.
    pub(crate) fn in_hours(self) -> String {
        let mut text = Vec::from_iter((self.micros < 0).then_some(b'-'));
        write_time(self.micros.unsigned_abs(), &mut text);
        String::from_utf8_lossy(&text).into_owned()
    }

    /// Adds the interval to a timestamp. The day is clamped to the last day of the resulting month.
    pub(crate) fn after(self, time: i64) -> i128 {
        let mut date = time.div_euclid(DAY);
        if self.months != 0 {
            let (year, month, day) = civil(date);
            let month = month + i64::from(self.months);
            date = (first_of(year, month) + day).min(first_of(year, month + 1)) - 1;
        }
        i128::from(date) * i128::from(DAY)
            + i128::from(time.rem_euclid(DAY))
            + i128::from(self.micros)
    }
}

impl From<Interval> for Value {
    fn from(interval: Interval) -> Value {
        Value::Int(interval.pack())
    }
}
