//! Cut-off times and the resulting submission schedule for payment files.

use crate::Calendar;
use holdfast_money::Date;
use jiff::{Timestamp, civil, tz::TimeZone};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::{borrow::Cow, fmt, iter, str::FromStr};

/// A timestamp that falls on the last [`Date`] or the day before in every zone. Later times are clamped to it.
const LAST_TIME: u64 = 16_756_675_200;
const MAX_LEAD: u32 = 24 * 60;
const MAX_DAYS: u32 = 30;
const MAX_HOLIDAYS: usize = 1_000;

/// A local time of day, formatted as 16:45.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TimeOfDay {
    /// The hour, from 0 to 23.
    pub hour: u8,
    /// The minute, from 0 to 59.
    pub minute: u8,
}

impl TimeOfDay {
    const MIDNIGHT: TimeOfDay = TimeOfDay { hour: 0, minute: 0 };

    fn exists(&self) -> bool {
        self.hour < 24 && self.minute < 60
    }
}

impl FromStr for TimeOfDay {
    type Err = String;

    fn from_str(text: &str) -> Result<TimeOfDay, String> {
        let read = || {
            let lower = text.trim().to_ascii_lowercase();
            let (clock, half) = lower.split_at(lower.find(['a', 'p']).unwrap_or(lower.len()));
            let (hour, minute) = match clock.trim_end().split(':').collect::<Vec<_>>()[..] {
                [hour] if !half.is_empty() => (hour, "00"),
                [hour, minute] | [hour, minute, "00"] if minute.len() == 2 => (hour, minute),
                _ => return None,
            };
            let hour = match (hour.parse().ok()?, half) {
                (hour, "") => hour,
                (hour @ 1..=12, "am" | "a.m.") => hour % 12,
                (hour @ 1..=12, "pm" | "p.m.") => hour % 12 + 12,
                _ => return None,
            };
            let minute = minute.parse().ok()?;
            Some(TimeOfDay { hour, minute }).filter(TimeOfDay::exists)
        };
        read().ok_or_else(|| format!("`{text}` is not a valid time of day such as 16:45"))
    }
}

impl fmt::Display for TimeOfDay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:02}:{:02}", self.hour, self.minute)
    }
}

impl Serialize for TimeOfDay {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for TimeOfDay {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<TimeOfDay, D::Error> {
        String::deserialize(from)?
            .parse()
            .map_err(de::Error::custom)
    }
}

impl JsonSchema for TimeOfDay {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "TimeOfDay".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "examples": ["16:45"]})
    }
}

/// The schedule on which files are sent to the bank.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Flow {
    /// A file is sent shortly before each cut-off.
    Batches,
    /// On a banking day, files are sent immediately until shortly before the last cut-off. Later files wait for the
    /// next banking day.
    Continuous,
}

/// The days and times at which a bank accepts files. Times are Unix timestamps in seconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hours {
    /// The banking days.
    pub calendar: Calendar,
    /// Additional days on which the bank is closed.
    pub holidays: Vec<Date>,
    /// The bank's time zone, such as `Europe/Berlin`. An unknown zone is treated as UTC.
    pub zone: String,
    /// Local cut-off times, in any order. If empty, files are sent immediately at any time on a banking day.
    pub cut_offs: Vec<TimeOfDay>,
    /// Minutes between sending a file and its cut-off.
    pub lead: u32,
    /// Settlement time, in banking days after the day of the cut-off.
    pub days: u32,
    /// The schedule on which files are sent.
    pub flow: Flow,
}

/// The submission and settlement times of one file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Departure {
    /// The time at which the file is written. Never earlier than the requested time.
    pub at: u64,
    /// The cut-off that the file meets.
    pub cut_off: u64,
    /// The local banking day of the cut-off.
    pub day: Date,
    /// The settlement date.
    pub arrives: Date,
}

impl Hours {
    /// Validates the time zone, the cut-off times and the limits.
    ///
    /// # Errors
    /// Returns a message that names the invalid value.
    pub fn check(&self) -> Result<(), String> {
        let Hours {
            zone, lead, days, ..
        } = self;
        Err(
            if TimeZone::get(zone)
                .ok()
                .is_none_or(|zone| zone.is_unknown())
            {
                format!(
                    "`{zone}` is not a valid time zone such as Europe/Berlin or America/New_York"
                )
            } else if let Some(time) = self.cut_offs.iter().find(|time| !time.exists()) {
                format!("`{time}` is not a valid time of day such as 16:45")
            } else if *lead > MAX_LEAD {
                format!("the lead time must be at most {MAX_LEAD} minutes, not {lead}")
            } else if *days > MAX_DAYS {
                format!("the settlement time must be at most {MAX_DAYS} banking days, not {days}")
            } else if self.holidays.len() > MAX_HOLIDAYS {
                format!("at most {MAX_HOLIDAYS} holidays are allowed")
            } else {
                return Ok(());
            },
        )
    }

    /// Returns true for a banking day.
    pub fn is_open(&self, day: Date) -> bool {
        self.calendar.is_open(day) && !self.holidays.contains(&day)
    }

    /// Adds `banking_days` to `day`. With 0, returns `day` even if it is not a banking day.
    pub fn plus_days(&self, day: Date, banking_days: u32) -> Date {
        let later = self.open_days(day).filter(|open| *open > day);
        later.take(banking_days as usize).last().unwrap_or(day)
    }

    /// Returns the first scheduled departure at or after `time`.
    pub fn next(&self, time: u64) -> Departure {
        let (lead, flow) = match self.cut_offs[..] {
            [] => (0, Flow::Continuous),
            _ => (u64::from(self.lead) * 60, self.flow),
        };
        let departure = self.leaving(time.saturating_add(lead));
        let latest = departure.cut_off - lead;
        let at = match flow {
            Flow::Batches => latest,
            Flow::Continuous => latest.min(self.start_of(departure.day)),
        };
        Departure {
            at: at.max(time),
            ..departure
        }
    }

    /// Returns the departure of a file written at `time`. Uses the first cut-off at or after `time`, ignoring the lead
    /// time.
    pub fn leaving(&self, time: u64) -> Departure {
        let zone = self.time_zone();
        let today = self.local(time).0;
        let first_cut_off = |day: Date| {
            let end = self
                .cut_offs
                .is_empty()
                .then(|| self.start_of(day.plus(1)).saturating_sub(1));
            let cut_offs = self
                .cut_offs
                .iter()
                .map(|clock| instant(&zone, day, *clock));
            Some((
                day,
                cut_offs
                    .chain(end)
                    .filter(|cut_off| *cut_off >= time)
                    .min()?,
            ))
        };
        let (day, cut_off) = self
            .open_days(today)
            .find_map(first_cut_off)
            .unwrap_or((today, time));
        Departure {
            at: time,
            cut_off,
            day,
            arrives: self.plus_days(day, self.days),
        }
    }

    /// Returns the timestamp of local midnight at the start of `day`.
    pub fn start_of(&self, day: Date) -> u64 {
        instant(&self.time_zone(), day, TimeOfDay::MIDNIGHT)
    }

    /// Returns the local day and time.
    pub fn local(&self, time: u64) -> (Date, TimeOfDay) {
        let time = Timestamp::from_second(time.min(LAST_TIME) as i64).expect("the time is bounded");
        let local = self.time_zone().to_datetime(time);
        let day = Date::new(local.year(), local.month(), local.day()).expect("the time is bounded");
        let hour = local.hour() as u8;
        let minute = local.minute() as u8;
        (day, TimeOfDay { hour, minute })
    }

    /// Returns the banking days from `first` to the end of the calendar.
    fn open_days(&self, first: Date) -> impl Iterator<Item = Date> {
        let days = iter::successors(Some(first), |day| {
            Some(day.plus(1)).filter(|next| next > day)
        });
        days.filter(|day| self.is_open(*day))
    }

    fn time_zone(&self) -> TimeZone {
        TimeZone::get(&self.zone).unwrap_or(TimeZone::UTC)
    }
}

/// Converts a local time to UTC. A time in a DST gap moves forward by the gap; an ambiguous time resolves to its first
/// occurrence.
fn instant(zone: &TimeZone, day: Date, clock: TimeOfDay) -> u64 {
    let (year, month, day) = day.parts();
    let local = civil::date(year, month, day).at(
        clock.hour.min(23) as i8,
        clock.minute.min(59) as i8,
        0,
        0,
    );
    zone.to_timestamp(local)
        .map_or(0, |time| time.as_second().max(0) as u64)
}
