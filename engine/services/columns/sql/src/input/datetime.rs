//! Parses dates and times by the rules in appendix B of PostgreSQL's manual, with the month before the day.

use super::scan::{split_fraction, take_while, unsigned};
use crate::{
    Result, SessionZone, Type,
    time::{self, DAY, HOUR, JULIAN_EPOCH, MINUTE, MONTHS, SECOND, WEEKDAYS},
};
use jiff::tz::TimeZone;

/// A time zone in a literal or in `AT TIME ZONE`.
pub(crate) enum Zone {
    /// An offset from UTC, in microseconds.
    Fixed(i64),
    Rules(TimeZone),
    /// `MSK`: Moscow's standard time, whose offset has changed.
    Moscow(TimeZone),
}

impl Zone {
    pub fn find(name: &str) -> Result<Zone> {
        let hours = match &*name.to_ascii_uppercase() {
            "MSK" => return time::zone("Europe/Moscow").map(Zone::Moscow),
            "Z" | "ZULU" | "UT" => 0,
            "AKST" => -9,
            "AKDT" => -8,
            "AST" => -4,
            "ADT" => -3,
            "HKT" | "AWST" => 8,
            "KST" => 9,
            "NZST" => 12,
            "NZDT" => 13,
            _ => return time::zone(name).map(Zone::Rules),
        };
        Ok(Zone::Fixed(hours * HOUR))
    }

    pub fn to_local(&self, utc: i64) -> Option<i64> {
        match self {
            Zone::Fixed(offset) => Some(utc + offset),
            Zone::Moscow(rules)
                if rules
                    .to_offset_info(jiff::Timestamp::from_microsecond(utc).ok()?)
                    .abbreviation()
                    != "MSK" =>
            {
                Some(utc + 3 * HOUR)
            }
            Zone::Rules(rules) | Zone::Moscow(rules) => time::to_local(utc, rules),
        }
    }

    pub fn to_utc(&self, local: i64) -> Option<i64> {
        match self {
            Zone::Fixed(offset) => Some(local - offset),
            Zone::Rules(rules) => time::to_utc(local, rules),
            Zone::Moscow(rules) => {
                let near = time::to_utc(local, rules)?;
                Some(local - (self.to_local(near)? - near))
            }
        }
    }

    /// Parses an offset east of Greenwich, such as `-08`, `+0530` or `+05:30`.
    pub fn of_offset(text: &str) -> Option<Zone> {
        let digits = text.strip_prefix(['+', '-'])?.trim_start();
        let parts: Vec<i64> = digits.split(':').map(unsigned).collect::<Option<_>>()?;
        let (hours, minutes, seconds) = match parts[..] {
            [number] if digits.len() > 2 => (number / 100, number % 100, 0),
            [hours] => (hours, 0, 0),
            [hours, minutes] => (hours, minutes, 0),
            [hours, minutes, seconds] => (hours, minutes, seconds),
            _ => return None,
        };
        let sign = if text.starts_with('-') { -1 } else { 1 };
        (hours < 16 && minutes < 60 && seconds < 60)
            .then(|| Zone::Fixed(sign * (hours * HOUR + minutes * MINUTE + seconds * SECOND)))
    }
}

/// The fields that have been read.
#[derive(Default)]
struct Fields {
    year: Option<i64>,
    month: Option<i64>,
    day: Option<i64>,
    has_month_name: bool,
    /// The microseconds since midnight.
    time: Option<i64>,
    /// The hours that `AM` or `PM` adds.
    meridiem: Option<i64>,
    zone: Option<Zone>,
    /// Whether a number is a time of day even without a date.
    is_time_only: bool,
}

/// Sets a field, unless it has been set.
fn set<T>(field: &mut Option<T>, value: T) -> Option<()> {
    field.replace(value).is_none().then_some(())
}

fn month_of(word: &str) -> Option<i64> {
    let is_named =
        |name: &&str| word.eq_ignore_ascii_case(name) || word.eq_ignore_ascii_case(&name[..3]);
    let index = MONTHS
        .iter()
        .position(is_named)
        .or((word == "sept").then_some(8));
    index.map(|index| index as i64 + 1)
}

/// Returns whether a word has no effect.
fn is_noise(word: &str) -> bool {
    let is_weekday =
        |name: &&str| word.eq_ignore_ascii_case(name) || word.eq_ignore_ascii_case(&name[..3]);
    WEEKDAYS.iter().any(is_weekday)
        || matches!(
            word,
            "at" | "on" | "ad" | "t" | "tues" | "weds" | "thur" | "thurs"
        )
}

fn time_of_day(hour: i64, minute: i64, second: i64, fraction: f64) -> Option<i64> {
    let micros = (fraction * 1e6).round_ties_even() as i64;
    (hour <= 24 && minute < 60 && second <= 60)
        .then(|| hour * HOUR + minute * MINUTE + second * SECOND + micros)
        .filter(|time| *time <= DAY)
}

/// Parses a date, a time or a timestamp.
pub(super) fn read(text: &str, ty: Type, session: &SessionZone) -> Option<i64> {
    let text = text.trim_ascii().to_ascii_lowercase();
    if text == "epoch" && ty != Type::Time || text == "allballs" && ty == Type::Time {
        return Some(0);
    }

    let mut fields = Fields {
        is_time_only: ty == Type::Time,
        ..Fields::default()
    };
    let mut rest = text.as_str();
    while !rest.is_empty() {
        fields.take(&mut rest)?;
        rest = rest.trim_start_matches([' ', '\t', '\n', ',']);
    }

    let time = match (fields.time, fields.meridiem) {
        (Some(time), Some(hours)) => {
            (time < 13 * HOUR).then_some(time % (12 * HOUR) + hours * HOUR)?
        }
        (None, Some(_)) => return None,
        (time, None) => time.or((ty != Type::Time).then_some(0))?,
    };
    if ty == Type::Time && (fields.year, fields.month, fields.day) == (None, None, None) {
        return Some(time);
    }
    let date = time::date(fields.year?, fields.month?, fields.day?)?;
    let local = date * DAY + time;
    match (ty, fields.zone) {
        (Type::Time, _) => Some(time),
        (Type::Date, _) => Some(date),
        (Type::Timestamp, _) => Some(local),
        (_, Some(zone)) => zone.to_utc(local),
        (_, None) => Some(session.to_utc(local)),
    }
}

impl Fields {
    fn has_date(&self) -> bool {
        self.year.is_some() && self.month.is_some() && self.day.is_some()
    }

    fn set_date(&mut self, date: i64) {
        let (year, month, day) = time::civil(date);
        self.year = Some(year);
        self.month = Some(month);
        self.day = Some(day);
    }

    /// Reads the next token.
    fn take(&mut self, rest: &mut &str) -> Option<()> {
        let start = *rest;
        if let Some(digits) = rest.strip_prefix(['+', '-']) {
            *rest = digits.trim_start();
            take_while(rest, |letter| letter.is_ascii_digit() || letter == ':');
            return set(
                &mut self.zone,
                Zone::of_offset(&start[..start.len() - rest.len()])?,
            );
        }
        if rest.starts_with(|first: char| first.is_ascii_alphabetic()) {
            return self.take_word(rest);
        }

        let digits = take_while(rest, |letter| letter.is_ascii_digit());
        let is_time = self.has_date() || self.is_time_only && digits.len() == 6;
        let token = match rest.chars().next() {
            _ if digits.is_empty() => return None,
            Some(':') => {
                *rest = start;
                return self.clock(take_while(rest, |letter| {
                    letter.is_ascii_digit() || ":.".contains(letter)
                }));
            }
            Some(separator @ ('-' | '/' | '.')) if !is_time => {
                let has_name = rest[1..].starts_with(|first: char| first.is_ascii_alphabetic());
                *rest = start;
                return self.date(take_while(rest, |letter| {
                    letter.is_ascii_digit()
                        || letter == separator
                        || has_name && letter.is_ascii_alphabetic()
                }));
            }
            _ => {
                *rest = start;
                take_while(rest, |letter| letter.is_ascii_digit() || letter == '.')
            }
        };
        if self.has_date() || self.is_time_only {
            self.compact_time(token)
        } else if token.len() >= 6 {
            let (year, month_and_day) = token.split_at(token.len() - 4);
            self.set_year(year)?;
            set(&mut self.month, unsigned(&month_and_day[..2])?)?;
            set(&mut self.day, unsigned(&month_and_day[2..])?)
        } else {
            self.number(token)
        }
    }

    fn take_word(&mut self, rest: &mut &str) -> Option<()> {
        let start = *rest;
        let word = take_while(rest, |letter| letter.is_ascii_alphabetic());
        if let Some(month) = month_of(word) {
            if let Some(separator @ ('-' | '/' | '.')) = rest.chars().next()
                && rest[1..].starts_with(|first: char| first.is_ascii_digit())
            {
                *rest = start;
                return self.date(take_while(rest, |letter| {
                    letter.is_ascii_alphanumeric() || letter == separator
                }));
            }
            // A number before the name has been taken for the month.
            if !self.has_month_name && self.day.is_none() {
                self.day = self.month.take();
            }
            self.has_month_name = true;
            return set(&mut self.month, month);
        }

        match word {
            _ if is_noise(word) => Some(()),
            "am" => set(&mut self.meridiem, 0),
            "pm" => set(&mut self.meridiem, 12),
            "j" if self.year.or(self.month).is_none() => {
                let (days, fraction) = split_fraction(take_while(rest, |letter| {
                    letter.is_ascii_digit() || letter == '.'
                }))?;
                self.set_date(i64::from(days.parse::<i32>().ok()?) - JULIAN_EPOCH);
                if fraction > 0.0 {
                    set(&mut self.time, (fraction * DAY as f64) as i64)
                } else {
                    Some(())
                }
            }
            _ => {
                *rest = start;
                let name = take_while(rest, |letter| {
                    letter.is_ascii_alphanumeric() || "+-/_:".contains(letter)
                });
                set(&mut self.zone, Zone::find(name).ok()?)
            }
        }
    }

    /// Reads a date whose fields have separators.
    fn date(&mut self, token: &str) -> Option<()> {
        let parts = || token.split(['-', '/', '.']);
        for month in parts().filter_map(month_of) {
            self.has_month_name = true;
            set(&mut self.month, month)?;
        }
        for number in parts().filter(|part| month_of(part).is_none()) {
            self.number(number)?;
        }
        self.has_date().then_some(())
    }

    fn set_year(&mut self, digits: &str) -> Option<()> {
        let year = match unsigned(digits)? {
            year if digits.len() > 2 => year,
            year @ ..70 => year + 2000,
            year => year + 1900,
        };
        set(&mut self.year, year)
    }

    /// Reads one field of a date. Those before it determine which.
    fn number(&mut self, digits: &str) -> Option<()> {
        let number = unsigned(digits)?;
        match (self.year, self.month, self.day) {
            (Some(year), None, None) if digits.len() == 3 && (1..=366).contains(&number) => {
                self.set_date(time::date(year, 1, 1)? + number - 1);
                Some(())
            }
            (None, None, None) if digits.len() > 2 => self.set_year(digits),
            (None, Some(_), None) if digits.len() > 2 && self.has_month_name => {
                self.set_year(digits)
            }
            (_, None, _) => set(&mut self.month, number),
            (_, _, None) => set(&mut self.day, number),
            _ => self.set_year(digits),
        }
    }

    fn clock(&mut self, token: &str) -> Option<()> {
        let (whole, fraction) = split_fraction(token)?;
        let parts: Vec<i64> = whole.split(':').map(unsigned).collect::<Option<_>>()?;
        let time = match parts[..] {
            [minute, second] if token.contains('.') => time_of_day(0, minute, second, fraction),
            [hour, minute] => time_of_day(hour, minute, 0, 0.0),
            [hour, minute, second] => time_of_day(hour, minute, second, fraction),
            _ => None,
        };
        set(&mut self.time, time?)
    }

    /// Reads a time such as `0405` or `040506.789`.
    fn compact_time(&mut self, token: &str) -> Option<()> {
        let (digits, fraction) = split_fraction(token)?;
        let number = match digits.len() {
            4 => unsigned(digits)? * 100,
            6 => unsigned(digits)?,
            _ => return None,
        };
        set(
            &mut self.time,
            time_of_day(number / 10_000, number / 100 % 100, number % 100, fraction)?,
        )
    }
}
