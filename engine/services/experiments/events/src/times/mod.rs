//! Parses row timestamps.

mod counts;
mod error;
mod iso;
mod spelled;

use crate::{
    Dates, Options,
    cells::{is_digits, is_missing},
    evidence::Evidence,
    zones::{self, HeaderZone, InvalidZone},
};
use counts::Count;
use error::{TimeError, TimeErrorKind};
use holdfast_money::table::Day;
use holdfast_tabular::DateOrder;
use jiff::{
    Timestamp,
    civil::DateTime,
    tz::{AmbiguousOffset, Offset, TimeZone},
};
use spelled::{Spelling, WrittenDay};
use std::{collections::BTreeMap, ops::Range};

const SECOND: i64 = 1_000_000;
const DAY: i64 = 86_400 * SECOND;
/// The supported range in microseconds, from the start of 1990 to the end of 2200.
const YEARS: Range<i64> = 7_305 * DAY..84_371 * DAY;
/// The capacity of the cache of parsed dates.
const MAX_DAYS: usize = 1_024;

/// An assumption that the user should know about.
#[derive(Clone, Copy)]
enum Guess {
    Utc,
    Region,
    Midnight,
    Serial,
    ShortYear,
    Gap,
    Fold,
}

/// The note for each assumption, in variant order.
const NOTES: [&str; 7] = [
    "Timestamps without a time zone are read as UTC: set `time_zone` if they are local",
    "The time zone in the header is assumed to observe daylight saving time: set `time_zone` if its offset is fixed",
    "Dates without a time are read as midnight",
    "Five-digit numbers are read as spreadsheet serial dates",
    "Two-digit years are read as the last part of the date, in the range 1969 to 2068",
    "Local times skipped at the start of daylight saving time are read with the offset before the transition",
    "Local times that occur twice at the end of daylight saving time are read as the first occurrence",
];

/// Reads the times of one file.
pub struct Times {
    zone: Option<TimeZone>,
    dates: Option<Dates>,
    order: Evidence<DateOrder>,
    /// The first line on which each assumption was made.
    guesses: [Option<u64>; NOTES.len()],
    /// A cache of non-ISO dates. A file has few distinct ones, and they are slow to parse.
    days: BTreeMap<String, Option<WrittenDay>>,
    line: u64,
}

impl Times {
    pub fn new(options: &Options) -> Result<Times, InvalidZone> {
        let order = options.dates.map(|dates| match dates {
            Dates::Dmy => DateOrder::DayFirst,
            Dates::Mdy => DateOrder::MonthFirst,
        });
        Ok(Times {
            zone: zones::of_options(options)?,
            dates: options.dates,
            order: Evidence::new(order),
            guesses: Default::default(),
            days: BTreeMap::new(),
            line: 0,
        })
    }

    /// Resets all state except the evidence for the order of day and month.
    pub fn restart(&mut self) {
        self.guesses = Default::default();
    }

    /// Parses a cell into microseconds since 1970.
    #[inline]
    pub fn read(&mut self, cell: &str, header: &HeaderZone, line: u64) -> Result<i64, TimeError> {
        self.line = line;
        let time = match iso::parse(cell) {
            Some((local, "Z")) => Ok(local),
            Some((local, zone)) => self
                .resolve(local, zone, header)
                .or_else(|_| self.read_other(cell, header)),
            None if is_missing(cell) => return Err(TimeError::Missing),
            None => self.read_other(cell, header),
        };
        match time {
            Ok(time) if YEARS.contains(&time) => Ok(time),
            Ok(_) => Err(TimeErrorKind::OutOfRange.in_cell(cell)),
            Err(kind) => Err(kind.in_cell(cell)),
        }
    }

    /// Parses a time cell together with a date cell. The date is used only if the time cell has none.
    pub fn read_pair(
        &mut self,
        date: &str,
        cell: &str,
        header: &HeaderZone,
        line: u64,
    ) -> Result<i64, TimeError> {
        let (before, _) = cell.split_once(':').unwrap_or_default();
        if before.len() <= 2 && is_digits(before) {
            return self.read(&[date, cell].join(" "), header, line);
        }
        if cell.len() <= 6 && is_digits(cell) {
            return Err(TimeErrorKind::MalformedTimeOfDay.in_cell(cell));
        }
        self.read(cell, header, line)
    }

    /// Parses formats other than ISO 8601.
    fn read_other(&mut self, cell: &str, header: &HeaderZone) -> Result<i64, TimeErrorKind> {
        match counts::parse(cell)? {
            Some(Count::Epoch(time)) => return Ok(time),
            Some(Count::Serial(local)) => {
                self.guess(Guess::Serial);
                if local % DAY == 0 {
                    self.guess(Guess::Midnight);
                }
                return self.resolve(local, "", header);
            }
            None => {}
        }

        let Spelling { date, clock, zone } =
            spelled::split(cell).ok_or(TimeErrorKind::Malformed)?;
        let written = self.written_day(&date).ok_or(TimeErrorKind::Malformed)?;
        let day = self.day_number(written)?;
        if clock.is_none() {
            self.guess(Guess::Midnight);
        }
        self.resolve(day * DAY + clock.unwrap_or(0), zone, header)
    }

    fn written_day(&mut self, date: &str) -> Option<WrittenDay> {
        if let Some(known) = self.days.get(date) {
            return *known;
        }
        if self.days.len() == MAX_DAYS {
            self.days.clear();
        }
        *self
            .days
            .entry(date.to_owned())
            .or_insert(spelled::day(date))
    }

    /// Determines the order of day and month, and returns the days since 1970.
    fn day_number(&mut self, written: WrittenDay) -> Result<i64, TimeErrorKind> {
        let day = written.day;
        if written.has_short_year {
            if written.separator == Some('-') && self.dates.is_none() {
                return Err(TimeErrorKind::AmbiguousYear);
            }
            self.guess(Guess::ShortYear);
        }
        let order = if written.separator == Some('.') && self.dates.is_none() {
            if day.order() == Some(DateOrder::MonthFirst) {
                return Err(TimeErrorKind::DottedMonthFirst);
            }
            Some(DateOrder::DayFirst)
        } else {
            if let Day::Ordered(_, order) = day {
                self.order
                    .prove(order, self.line, "dates")
                    .map_err(TimeErrorKind::ConflictingOrder)?;
            }
            self.order.choice()
        };
        let date = day.date(order).ok_or(TimeErrorKind::AmbiguousOrder)?;
        Ok(date.number())
    }

    /// Converts a local time to UTC. `zone` is the text that follows the time.
    fn resolve(
        &mut self,
        local: i64,
        zone: &str,
        header: &HeaderZone,
    ) -> Result<i64, TimeErrorKind> {
        let zone = zone.trim_ascii_start();
        if zone.is_empty() {
            return self.resolve_without_zone(local, header);
        }
        let minus = |seconds: i32| local - i64::from(seconds) * SECOND;
        if let Some(seconds) = zones::offset(zone).or_else(|| spelled::offset_before_name(zone)) {
            return Ok(minus(seconds));
        }
        let name = zone.trim_matches(['[', ']', '(', ')']);
        let zone_offset = self
            .zone
            .as_ref()
            .and_then(|zone| offset_of_abbreviation(zone, local, name));
        if let Some(seconds) = zone_offset
            .or_else(|| zones::abbreviation(name))
            .or_else(|| zones::offset(name))
        {
            return Ok(minus(seconds));
        }
        match zones::named(name) {
            Some(named) => self.resolve_with_offsets(local, offsets(&named, local)),
            None => Err(TimeErrorKind::UnknownZone {
                zone: zone.to_owned(),
            }),
        }
    }

    fn resolve_without_zone(
        &mut self,
        local: i64,
        header: &HeaderZone,
    ) -> Result<i64, TimeErrorKind> {
        let found = match (header, &self.zone) {
            (HeaderZone::Exact(zone), _) | (_, Some(zone)) => offsets(zone, local),
            (HeaderZone::Likely(zone), None) => {
                self.guess(Guess::Region);
                offsets(zone, local)
            }
            (HeaderZone::Unclear(name), None) => {
                return Err(TimeErrorKind::AmbiguousHeaderZone { zone: name.clone() });
            }
            (HeaderZone::None, None) => {
                self.guess(Guess::Utc);
                return Ok(local);
            }
        };
        self.resolve_with_offsets(local, found)
    }

    fn resolve_with_offsets(
        &mut self,
        local: i64,
        offsets: Option<AmbiguousOffset>,
    ) -> Result<i64, TimeErrorKind> {
        let offset = match offsets.ok_or(TimeErrorKind::OutOfRange)? {
            AmbiguousOffset::Unambiguous { offset } => offset,
            AmbiguousOffset::Gap { before, .. } => {
                self.guess(Guess::Gap);
                before
            }
            AmbiguousOffset::Fold { before, .. } => {
                self.guess(Guess::Fold);
                before
            }
        };
        Ok(local - i64::from(offset.seconds()) * SECOND)
    }

    fn guess(&mut self, guess: Guess) {
        self.guesses[guess as usize].get_or_insert(self.line);
    }

    /// Describes the assumptions that were made.
    pub fn notes(&self) -> impl Iterator<Item = String> {
        let order = self.order.proof().map(|(order, line)| match order {
            DateOrder::DayFirst => {
                format!("Dates are read with the day first, as inferred from line {line}.")
            }
            DateOrder::MonthFirst => {
                format!("Dates are read with the month first, as inferred from line {line}.")
            }
        });
        let guesses = NOTES.iter().zip(self.guesses);
        guesses
            .filter_map(|(note, line)| Some(format!("{note} (first on line {}).", line?)))
            .chain(order)
    }
}

fn civil(local: i64) -> Option<DateTime> {
    Timestamp::from_microsecond(local)
        .ok()
        .map(|time| Offset::UTC.to_datetime(time))
}

/// Returns the offsets that a zone may have at a local time.
fn offsets(zone: &TimeZone, local: i64) -> Option<AmbiguousOffset> {
    Some(zone.to_ambiguous_timestamp(civil(local)?).offset())
}

/// Returns the offset in seconds, if the zone uses this abbreviation at this local time.
fn offset_of_abbreviation(zone: &TimeZone, local: i64, abbreviation: &str) -> Option<i32> {
    let readings = zone.to_ambiguous_timestamp(civil(local)?);
    [readings.earlier().ok()?, readings.later().ok()?]
        .into_iter()
        .find_map(|time| {
            let info = zone.to_offset_info(time);
            (info.abbreviation() == abbreviation).then(|| info.offset().seconds())
        })
}

/// Parses the leading digits as a fraction of a second. Returns the microseconds and the number of digits.
fn fraction(text: &[u8]) -> (i64, usize) {
    let length = text.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let digit = |at: usize| {
        if at < length {
            i64::from(text[at] - b'0')
        } else {
            0
        }
    };
    ((0..6).fold(0, |micros, at| micros * 10 + digit(at)), length)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::{RngExt, SeedableRng};

    #[test]
    fn the_fast_path_agrees_with_the_slow_one() {
        let mut rng = rand_chacha::ChaCha8Rng::seed_from_u64(2);
        let mut times = Times::new(&Options::default()).unwrap();
        for _ in 0..20_000 {
            let [year, month, day, hour, minute, second] =
                [1991..2200, 0..14, 0..33, 0..26, 0..62, 0..62]
                    .map(|range| rng.random_range(range));
            let between = ["T", " "][rng.random_range(0..2)];
            let fraction = ["", ".5", ",25", ".123456789"][rng.random_range(0..4)];
            let zone = [
                "",
                "Z",
                "+01",
                "-03:30",
                " +0100",
                " UTC",
                " CET",
                "[Europe/Paris]",
            ][rng.random_range(0..8)];
            let cell = format!(
                "{year}-{month:02}-{day:02}{between}{hour:02}:{minute:02}:{second:02}{fraction}{zone}"
            );
            let slow = times.read_other(&cell, &HeaderZone::None).ok();
            assert_eq!(times.read(&cell, &HeaderZone::None, 1).ok(), slow, "{cell}");
        }
    }
}
