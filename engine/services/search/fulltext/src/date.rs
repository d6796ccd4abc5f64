//! Elasticsearch-compatible dates: formats, time zones, and date math such as `now-1d/d`. A date is milliseconds since
//! 1970.

use jiff::{
    Span, Timestamp, ZonedDateTime,
    civil::DateTime,
    tz::{Offset, TimeZone, TimeZoneDatabase},
};

const MONTHS: [&str; 12] = [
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
/// The letters of a pattern for year, month, day, hour, minute, second and millisecond.
const PARTS: &str = "yMdHmsS";
const WEEKDAYS: [&str; 7] = [
    "Monday",
    "Tuesday",
    "Wednesday",
    "Thursday",
    "Friday",
    "Saturday",
    "Sunday",
];
/// The letters that data version 22 added: the name and number of the weekday, the hour from 1 to 12, and AM or PM.
const LATER_PARTS: &str = "Eeha";
/// The format names that data version 22 added.
const LATER_NAMES: [(&str, &str); 13] = [
    ("basic_date_time", "yyyyMMdd'T'HHmmss.SSSX"),
    ("basic_date_time_no_millis", "yyyyMMdd'T'HHmmssX"),
    ("basic_time", "HHmmss.SSSX"),
    ("basic_time_no_millis", "HHmmssX"),
    ("date_hour", "yyyy-MM-dd'T'HH"),
    ("date_hour_minute", "yyyy-MM-dd'T'HH:mm"),
    (
        "date_hour_minute_second_fraction",
        "yyyy-MM-dd'T'HH:mm:ss.SSS",
    ),
    (
        "date_hour_minute_second_millis",
        "yyyy-MM-dd'T'HH:mm:ss.SSS",
    ),
    ("hour", "HH"),
    ("hour_minute", "HH:mm"),
    ("hour_minute_second", "HH:mm:ss"),
    ("hour_minute_second_millis", "HH:mm:ss.SSS"),
    ("time", "HH:mm:ss.SSSXXX"),
];
const NANOS_PER_MILLI: i64 = 1_000_000;
const ISO: &str = "yyyy-MM-dd'T'HH:mm:ss.SSSXXX";

/// A time zone.
#[derive(Clone, Debug)]
pub struct Zone(TimeZone);

/// A calendar unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unit(char);

/// The accepted date formats of a field. The first is used for output.
#[derive(Clone, Debug)]
pub struct DateFormat {
    text: String,
    layouts: Vec<Layout>,
    /// Whether the format has a name or a letter that data version 22 added.
    is_later: bool,
}

#[derive(Clone, Debug)]
enum Layout {
    /// ISO 8601, which may end after any part.
    Iso(Vec<Item>),
    /// A count of units since the epoch, with the unit length in milliseconds.
    Epoch(i64),
    Pattern(Vec<Item>),
}

#[derive(Clone, Copy, Debug)]
enum Item {
    Literal(char),
    /// A pattern letter and its repeat count.
    Part(char, usize),
    /// The start and the end of an optional section, which a pattern writes in square brackets.
    SectionStart,
    SectionEnd,
}

/// The instant to which a date without a time, or a rounded date, resolves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rounding {
    /// The first millisecond of the period.
    Down,
    /// The last millisecond of the period.
    Up,
}

/// The reason why a date or a date format cannot be parsed.
#[derive(Debug, thiserror::Error)]
enum DateError {
    #[error("[{text}] is not a valid date in format [{format}]")]
    Invalid { text: String, format: String },
    #[error(
        "date format [{pattern}] is not supported; patterns may use y, M, d, E, e, H, h, a, m, s, S, X, Z and [optional sections]"
    )]
    UnsupportedFormat { pattern: String },
}

impl From<DateError> for String {
    fn from(error: DateError) -> String {
        error.to_string()
    }
}

impl Unit {
    /// Reads a name such as `month`, `1M` or `M`.
    pub fn named(name: &str) -> Option<Unit> {
        let names = [
            "year", "quarter", "month", "week", "day", "hour", "minute", "second",
        ];
        let short = name.strip_prefix('1').unwrap_or(name).replace('H', "h");
        let mut units = "yqMwdhms".chars().zip(names);
        units
            .find(|(letter, long)| name == *long || short.chars().eq([*letter]))
            .map(|(letter, _)| Unit(letter))
    }
}

impl Zone {
    /// Coordinated Universal Time.
    pub const UTC: Zone = Zone(TimeZone::UTC);

    /// Reads a name such as `Europe/Paris`, or an offset such as `+01:00`.
    pub fn named(name: &str) -> Result<Zone, String> {
        let zone = offset(name).or_else(|| TimeZoneDatabase::bundled().get(name).ok());
        zone.map(Zone).ok_or_else(|| {
            format!("unknown time zone [{name}]; expected a name or offset, such as Europe/Paris or +01:00")
        })
    }

    fn at(&self, date: i64) -> Option<ZonedDateTime> {
        Some(
            Timestamp::from_millisecond(date)
                .ok()?
                .to_zoned_datetime(self.0.clone()),
        )
    }

    /// Rounds down to a multiple of `length` milliseconds in this zone's local time.
    pub fn floor_to(&self, date: i64, length: i64) -> Option<i64> {
        let offset = |date| Some(i64::from(self.at(date)?.offset().seconds()) * 1000);
        let floor = date - (date + offset(date)?).rem_euclid(length);
        // The UTC offset may have changed since then.
        let moved = floor + offset(date)? - offset(floor)?;
        Some(if moved <= date && offset(moved)? == offset(floor)? {
            moved
        } else {
            floor
        })
    }

    /// Rounds down to the beginning of a unit. Weeks begin on Monday.
    pub fn floor(&self, date: i64, Unit(unit): Unit) -> Option<i64> {
        let day = self.at(date)?.date();
        let first = match unit {
            'y' => day.first_of_year(),
            'q' => day
                .first_of_month()
                .with()
                .month((day.month() - 1) / 3 * 3 + 1)
                .build()
                .ok()?,
            'M' => day.first_of_month(),
            'w' => day
                .checked_sub(Span::new().days(day.weekday().to_monday_zero_offset()))
                .ok()?,
            'd' => day,
            _ => return self.floor_to(date, duration(&format!("1{unit}")).ok()?),
        };
        Some(
            first
                .to_zoned_datetime(self.0.clone())
                .ok()?
                .timestamp()
                .as_millisecond(),
        )
    }

    /// Adds a number of units.
    pub fn add(&self, date: i64, count: i64, Unit(unit): Unit) -> Option<i64> {
        let span = match unit {
            'y' => Span::new().try_years(count),
            'q' => Span::new().try_months(count.checked_mul(3)?),
            'M' => Span::new().try_months(count),
            'w' => Span::new().try_weeks(count),
            'd' => Span::new().try_days(count),
            'h' => Span::new().try_hours(count),
            'm' => Span::new().try_minutes(count),
            _ => Span::new().try_seconds(count),
        };
        Some(
            self.at(date)?
                .checked_add(span.ok()?)
                .ok()?
                .timestamp()
                .as_millisecond(),
        )
    }

    fn calculate(&self, mut date: i64, mut steps: &str, rounding: Rounding) -> Option<i64> {
        while !steps.is_empty() {
            let end = steps.find(|letter: char| letter.is_ascii_alphabetic())?;
            let unit = Unit::named(&steps[end..=end])?;
            date = match (&steps[..end], rounding) {
                ("/", Rounding::Down) => self.floor(date, unit)?,
                ("/", Rounding::Up) => self.add(self.floor(date, unit)?, 1, unit)? - 1,
                (count, _) if count.starts_with(['+', '-']) => {
                    self.add(date, count.parse().ok()?, unit)?
                }
                _ => return None,
            };
            steps = &steps[end + 1..];
        }
        Some(date)
    }
}

/// Reads a duration such as `90s` or `5m`, in milliseconds.
pub fn duration(text: &str) -> Result<i64, String> {
    let units = [
        ("ms", 1),
        ("s", 1000),
        ("m", 60_000),
        ("h", 3_600_000),
        ("d", 86_400_000),
    ];
    let read = |(unit, length): (&str, i64)| {
        Some(i64::from(text.strip_suffix(unit)?.parse::<u32>().ok()?) * length)
    };
    let length = units
        .into_iter()
        .find_map(read)
        .or((text == "0").then_some(0));
    length.ok_or_else(|| {
        format!("invalid duration [{text}]: expected a value such as 500ms, 30s, 5m, 2h or 7d")
    })
}

fn offset(text: &str) -> Option<TimeZone> {
    if text == "Z" {
        return Some(TimeZone::UTC);
    }
    let digits = text.strip_prefix(['+', '-'])?.replace(':', "");
    let seconds = match (digits.len(), i32::from(digits.parse::<u16>().ok()?)) {
        (2, hours) => hours * 3600,
        (4, both) => both / 100 * 3600 + both % 100 * 60,
        _ => return None,
    };
    Offset::from_seconds(if text.starts_with('-') {
        -seconds
    } else {
        seconds
    })
    .ok()
    .map(TimeZone::fixed)
}

impl Default for DateFormat {
    fn default() -> DateFormat {
        DateFormat::new("strict_date_optional_time||epoch_millis").expect("these names are known")
    }
}

impl DateFormat {
    /// Parses format names and patterns such as `dd.MM.yyyy`, separated by `||`.
    pub fn new(text: &str) -> Result<DateFormat, String> {
        let layout = |name: &str| match name.strip_prefix("strict_").unwrap_or(name) {
            "date_optional_time"
            | "date_optional_time_nanos"
            | "date_time"
            | "date_time_no_millis"
            | "iso8601" => parse_pattern(ISO).map(Layout::Iso),
            "epoch_millis" => Ok(Layout::Epoch(1)),
            "epoch_second" => Ok(Layout::Epoch(1000)),
            "date" | "year_month_day" => parse_pattern("yyyy-MM-dd").map(Layout::Pattern),
            "date_hour_minute_second" => {
                parse_pattern("yyyy-MM-dd'T'HH:mm:ss").map(Layout::Pattern)
            }
            "basic_date" => parse_pattern("yyyyMMdd").map(Layout::Pattern),
            "year_month" => parse_pattern("yyyy-MM").map(Layout::Pattern),
            "year" => parse_pattern("yyyy").map(Layout::Pattern),
            short => match LATER_NAMES.iter().find(|(known, _)| *known == short) {
                Some((_, pattern)) => parse_pattern(pattern).map(Layout::Pattern),
                None => parse_pattern(name).map(Layout::Pattern),
            },
        };
        let names = text.split("||").map(str::trim);
        let layouts: Vec<Layout> = names.clone().map(layout).collect::<Result<_, _>>()?;
        let has_later_name = names.clone().any(|name| {
            LATER_NAMES
                .iter()
                .any(|(known, _)| *known == name.trim_start_matches("strict_"))
        });
        let is_later_part = |item: &Item| match item {
            Item::Part(letter, _) => LATER_PARTS.contains(*letter),
            Item::SectionStart | Item::SectionEnd => true,
            Item::Literal(_) => false,
        };
        let has_later_part = layouts.iter().any(
            |layout| matches!(layout, Layout::Pattern(items) if items.iter().any(is_later_part)),
        );
        Ok(DateFormat {
            text: text.to_owned(),
            layouts,
            is_later: has_later_name || has_later_part,
        })
    }

    /// Returns whether the format needs data version 22.
    pub(crate) fn is_later(&self) -> bool {
        self.is_later
    }

    /// Returns whether the format has an optional section, which needs data version 29.
    pub(crate) fn has_sections(&self) -> bool {
        let is_start = |item: &Item| matches!(item, Item::SectionStart);
        self.layouts
            .iter()
            .any(|layout| matches!(layout, Layout::Pattern(items) if items.iter().any(is_start)))
    }

    /// Parses a date. `zone` applies unless the date has an offset.
    pub fn read(&self, text: &str, zone: &Zone, rounding: Rounding) -> Result<i64, String> {
        Ok(self.read_exactly(text, zone, rounding)?.0)
    }

    /// Returns the milliseconds of a date, and the nanoseconds beyond them.
    fn read_exactly(
        &self,
        text: &str,
        zone: &Zone,
        rounding: Rounding,
    ) -> Result<(i64, i64), DateError> {
        let date = self
            .layouts
            .iter()
            .find_map(|layout| layout.read(text, zone, rounding, self));
        date.ok_or_else(|| DateError::Invalid {
            text: crate::options::excerpt(text),
            format: self.text.clone(),
        })
    }

    /// Parses a date in a query, which may use date math: `now-1d/d`, `2027-01-31||+1M`.
    pub fn calculate(
        &self,
        text: &str,
        now: i64,
        zone: &Zone,
        rounding: Rounding,
    ) -> Result<i64, String> {
        let (date, steps) = match (text.strip_prefix("now"), text.split_once("||")) {
            (Some(steps), _) => (now, steps),
            (_, Some((date, steps))) => (self.read(date, zone, Rounding::Down)?, steps),
            _ => return self.read(text, zone, rounding),
        };
        zone.calculate(date, steps, rounding).ok_or_else(|| {
            format!("invalid date math [{text}]: expected an expression such as now-1d/d")
        })
    }

    /// Like [`calculate`](Self::calculate), in nanoseconds.
    pub fn calculate_nanos(
        &self,
        text: &str,
        now: i64,
        zone: &Zone,
        rounding: Rounding,
    ) -> Result<i128, String> {
        let (date, nanos) = if text.starts_with("now") || text.contains("||") {
            let is_rounded_up = rounding == Rounding::Up && text.contains('/');
            (
                self.calculate(text, now, zone, rounding)?,
                if is_rounded_up {
                    NANOS_PER_MILLI - 1
                } else {
                    0
                },
            )
        } else {
            self.read_exactly(text, zone, rounding)?
        };
        Ok(i128::from(date) * i128::from(NANOS_PER_MILLI) + i128::from(nanos))
    }

    /// Formats a date given in nanoseconds. An ISO format shows as many digits as are needed.
    pub fn print_nanos(&self, nanos: i64, zone: &Zone) -> String {
        let time = Timestamp::from_nanosecond(nanos.into())
            .map(|time| time.to_zoned_datetime(zone.0.clone()));
        let needed = format!("{:09}", nanos.rem_euclid(1000 * NANOS_PER_MILLI))
            .trim_end_matches('0')
            .len();
        match (&self.layouts[0], time) {
            (Layout::Iso(items), Ok(time)) if needed > 3 => {
                let widened = |item: &Item| match item {
                    Item::Part('S', _) => Item::Part('S', needed),
                    other => *other,
                };
                items
                    .iter()
                    .map(|item| widened(item).print(&time))
                    .collect()
            }
            (Layout::Pattern(items), Ok(time)) => {
                items.iter().map(|item| item.print(&time)).collect()
            }
            _ => self.print(nanos.div_euclid(NANOS_PER_MILLI), zone),
        }
    }

    /// Formats a date.
    pub fn print(&self, date: i64, zone: &Zone) -> String {
        match (&self.layouts[0], zone.at(date)) {
            (Layout::Epoch(unit), _) => date.div_euclid(*unit).to_string(),
            (Layout::Iso(items) | Layout::Pattern(items), Some(time)) => {
                let omits_millis = self
                    .text
                    .split("||")
                    .next()
                    .is_some_and(|name| name.ends_with("no_millis"));
                let shown = items.iter().filter(|item| {
                    !(omits_millis && matches!(item, Item::Literal('.') | Item::Part('S', _)))
                });
                shown.map(|item| item.print(&time)).collect()
            }
            (_, None) => date.to_string(),
        }
    }
}

fn parse_pattern(pattern: &str) -> Result<Vec<Item>, DateError> {
    let mut items = Vec::new();
    let mut is_quoted = false;
    let mut open_sections = 0_usize;
    for written in pattern.chars() {
        let letter = if written == 'u' { 'y' } else { written };
        match items.last_mut() {
            _ if letter == '\'' => is_quoted = !is_quoted,
            _ if !is_quoted && letter == '[' => {
                open_sections += 1;
                items.push(Item::SectionStart);
            }
            _ if !is_quoted && letter == ']' && open_sections > 0 => {
                open_sections -= 1;
                items.push(Item::SectionEnd);
            }
            _ if is_quoted || !letter.is_ascii_alphabetic() => items.push(Item::Literal(written)),
            Some(Item::Part(last, count @ ..9)) if *last == letter => *count += 1,
            _ if PARTS.contains(letter)
                || LATER_PARTS.contains(letter)
                || "XZ".contains(letter) =>
            {
                items.push(Item::Part(letter, 1))
            }
            _ => {
                return Err(DateError::UnsupportedFormat {
                    pattern: pattern.to_owned(),
                });
            }
        }
    }
    Ok(items)
}

/// The progress of reading a date.
#[derive(Clone)]
struct Reading<'a> {
    rest: &'a str,
    /// The values of the [`PARTS`].
    parts: [i32; 7],
    zone: TimeZone,
    /// The hours that AM or PM adds.
    afternoon: Option<i32>,
}

impl Reading<'_> {
    /// Consumes the text of a literal or a part.
    fn read(&mut self, item: Item) -> Option<()> {
        let text = self.rest;
        self.rest = match item {
            Item::SectionStart | Item::SectionEnd => text,
            Item::Literal(letter) => text.strip_prefix(letter)?,
            Item::Part('X' | 'Z', _) => {
                let rest = text.trim_start_matches(|letter: char| {
                    letter.is_ascii_digit() || "Z+-:".contains(letter)
                });
                self.zone = offset(&text[..text.len() - rest.len()])?;
                rest
            }
            Item::Part('E', count) => read_name(text, &WEEKDAYS, count)?.1,
            Item::Part('e', count) => read_part(text, 'e', count)?.1,
            Item::Part('a', _) => {
                let (half, rest) = read_name(text, &["AM", "PM"], 4)?;
                self.afternoon = Some(12 * (half - 1));
                rest
            }
            Item::Part('h', count) => {
                let (hour, rest) =
                    read_part(text, 'h', count).filter(|(hour, _)| (1..=12).contains(hour))?;
                self.parts[3] = hour;
                rest
            }
            Item::Part(letter, count) => {
                let (number, rest) = read_part(text, letter, count)?;
                self.parts[PARTS.find(letter)?] = number;
                rest
            }
        };
        Some(())
    }

    /// Consumes a pattern with optional sections. A section that does not match in full consumes nothing.
    fn read_sections(&mut self, items: &[Item]) -> Option<()> {
        let mut starts = Vec::new();
        // The depth inside a section that did not match.
        let mut skipped = 0_usize;
        for item in items {
            match (item, skipped) {
                (Item::SectionStart, 0) => starts.push(self.clone()),
                (Item::SectionEnd, 0) => drop(starts.pop()),
                (Item::SectionStart, _) => skipped += 1,
                (Item::SectionEnd, _) => skipped -= 1,
                (_, 0) if self.read(*item).is_none() => {
                    *self = starts.pop()?;
                    skipped = 1;
                }
                _ => {}
            }
        }
        self.rest.is_empty().then_some(())
    }

    /// Consumes a pattern without sections. An offset at its end may be absent.
    fn read_all(&mut self, layout: &Layout, items: &[Item], format: &DateFormat) -> Option<()> {
        let mut may_have_offset = false;
        for (index, item) in items.iter().enumerate() {
            let is_offset = matches!(item, Item::Part('X' | 'Z', _));
            may_have_offset = match item {
                Item::Literal(letter) => {
                    matches!(layout, Layout::Iso(_)) && !self.rest.starts_with(*letter)
                }
                _ => is_offset && !(format.is_later && index + 1 < items.len()),
            };
            if may_have_offset {
                break;
            }
            self.read(*item)?;
            if is_offset && self.rest.is_empty() {
                return None;
            }
        }
        if !self.rest.is_empty() {
            self.zone = offset(self.rest).filter(|_| may_have_offset)?;
        }
        Some(())
    }
}

impl Layout {
    /// Returns the milliseconds of a date, and the nanoseconds beyond them.
    fn read(
        &self,
        text: &str,
        zone: &Zone,
        rounding: Rounding,
        format: &DateFormat,
    ) -> Option<(i64, i64)> {
        let items = match self {
            Layout::Epoch(unit) => return read_epoch(text, *unit, zone),
            Layout::Iso(items) | Layout::Pattern(items) => items,
        };
        let mut reading = Reading {
            rest: text,
            parts: match rounding {
                Rounding::Down => [1970, 1, 1, 0, 0, 0, 0],
                Rounding::Up => [1970, 1, 1, 23, 59, 59, 999_999_999],
            },
            zone: zone.0.clone(),
            afternoon: None,
        };
        if items.iter().any(|item| matches!(item, Item::SectionStart)) {
            reading.read_sections(items)?;
        } else {
            reading.read_all(self, items, format)?;
        }

        let Reading {
            mut parts,
            zone,
            afternoon,
            ..
        } = reading;
        parts[3] = afternoon.map_or(parts[3], |hours| parts[3] % 12 + hours);

        let [_, month, day, hour, minute, second, _] = parts.map(|part| part as i8);
        let nanos = parts[6] % NANOS_PER_MILLI as i32;
        let time = DateTime::new(
            parts[0] as i16,
            month,
            day,
            hour,
            minute,
            second,
            parts[6] - nanos,
        )
        .ok()?;
        Some((
            zone.to_ambiguous_timestamp(time)
                .compatible()
                .ok()?
                .as_millisecond(),
            nanos.into(),
        ))
    }
}

/// Reads a count of units since 1970. Returns the nearest millisecond, and the distance from it in nanoseconds.
fn read_epoch(text: &str, unit: i64, zone: &Zone) -> Option<(i64, i64)> {
    let date = (text
        .parse::<f64>()
        .ok()
        .filter(|number| number.is_finite())?
        * unit as f64)
        .round() as i64;
    zone.at(date)?;
    let nanos = text.split_once('.').and_then(|(whole, fraction)| {
        let fraction = format!("0.{fraction}")
            .parse::<f64>()
            .ok()
            .filter(|fraction| *fraction < 1.0)?;
        let units = whole.parse::<i64>().ok().filter(|units| *units >= 0)?;
        let beyond = (fraction * (unit * NANOS_PER_MILLI) as f64).round() as i64;
        units
            .checked_mul(unit)?
            .checked_sub(date)?
            .checked_mul(NANOS_PER_MILLI)?
            .checked_add(beyond)
    });
    Some((date, nanos.unwrap_or(0)))
}

/// Reads one of `names`, which is cut to three letters unless `count` is 4 or more. Returns its 1-based number, and the
/// rest of the text.
fn read_name<'a>(text: &'a str, names: &[&str], count: usize) -> Option<(i32, &'a str)> {
    let mut names = (1..).zip(
        names
            .iter()
            .map(|name| if count < 4 { &name[..3] } else { name }),
    );
    names.find_map(|(number, name)| Some((number, text.strip_prefix(name)?)))
}

/// Reads one part of a date. Returns its number, and the rest of the text.
fn read_part(text: &str, letter: char, count: usize) -> Option<(i32, &str)> {
    let (min, max) = match (letter, count) {
        ('M', 3..) => return read_name(text, &MONTHS, count),
        ('S', _) => (1, 9),
        (_, 2) => (2, 2),
        ('y', _) => (4, 4),
        _ => (1, 2),
    };
    let (digits, rest) = text.split_at(
        text.bytes()
            .take(max)
            .take_while(u8::is_ascii_digit)
            .count(),
    );
    let number: i64 = digits.parse().ok().filter(|_| digits.len() >= min)?;
    let number = match (letter, count) {
        ('S', _) => number * 10_i64.pow(9 - digits.len() as u32),
        ('y', 2) => 2000 + number,
        _ => number,
    };
    Some((number as i32, rest))
}

impl Item {
    fn print(self, time: &ZonedDateTime) -> String {
        let (letter, count) = match self {
            Item::Literal(letter) => return letter.to_string(),
            Item::SectionStart | Item::SectionEnd => return String::new(),
            Item::Part(letter, count) => (letter, count),
        };
        let month = MONTHS[time.month() as usize - 1];
        let weekday = time.weekday().to_monday_zero_offset();
        let number: i16 = match (letter, count) {
            ('y', 2) => time.year() % 100,
            ('y', _) => time.year(),
            ('M', 3) => return month[..3].to_owned(),
            ('M', 4..) => return month.to_owned(),
            ('M', _) => time.month().into(),
            ('d', _) => time.day().into(),
            ('E', ..4) => return WEEKDAYS[weekday as usize][..3].to_owned(),
            ('E', _) => return WEEKDAYS[weekday as usize].to_owned(),
            ('e', _) => (weekday + 1).into(),
            ('a', _) => return if time.hour() < 12 { "AM" } else { "PM" }.to_owned(),
            ('h', _) => ((time.hour() + 11) % 12 + 1).into(),
            ('H', _) => time.hour().into(),
            ('m', _) => time.minute().into(),
            ('s', _) => time.second().into(),
            ('S', _) => return format!("{:09}", time.subsec_nanosecond())[..count].to_owned(),
            ('X', _) if time.offset().seconds() == 0 => return "Z".to_owned(),
            ('X', 3..) => return time.strftime("%:z").to_string(),
            _ => return time.strftime("%z").to_string(),
        };
        format!("{number:0count$}")
    }
}
