//! The date format of sitemaps.

use jiff::civil::Date;

const MONTHS: [&str; 12] = [
    "jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec",
];

/// Converts a date to the sitemap format, `2026-03-01` or `2026-03-01T12:00:00Z`.
///
/// Accepts ISO 8601, even with a space separator, without seconds or without a zone (UTC), `2026/3/1`, `1.3.2026`, and
/// HTTP dates. Rejects `1/3/2026`, which could be in March or January.
pub fn w3c_date(text: &str) -> Option<String> {
    let text = text.trim();
    if is_date(text) && (text.len() == 10 || text.ends_with('Z')) {
        return Some(text.to_owned());
    }
    let (day, time) = named_month(text).or_else(|| {
        let (day, time) = text.split_once(['T', 't', ' ']).unwrap_or((text, ""));
        let parts: Vec<&str> = day.split(['-', '/', '.']).collect();
        match parts[..] {
            [year, month, day] if year.len() == 4 => Some((iso(year, month, day)?, time)),
            [date, month, year] if year.len() == 4 && day.contains('.') => {
                Some((iso(year, month, date)?, time))
            }
            _ => None,
        }
    })?;
    let date = match time.trim() {
        "" => day,
        time => format!("{day}T{}", clock(time)?),
    };
    is_date(&date).then_some(date)
}

fn iso(year: &str, month: &str, day: &str) -> Option<String> {
    let number = |text: &str| text.parse::<u16>().ok();
    let year = number(year)?;
    let month = number(month)?;
    let day = number(day)?;
    Some(format!("{year:04}-{month:02}-{day:02}"))
}

/// Parses the date in `Sun, 01 Mar 2026 12:00:00 GMT`, and returns it with the unparsed time.
fn named_month(text: &str) -> Option<(String, &str)> {
    let text = text.split_once(", ").map_or(text, |(_, rest)| rest);
    let mut words = text.splitn(4, ' ');
    let day = words.next()?;
    let month = words.next()?;
    let year = words.next()?;
    let is_match = |name: &&str| month.get(..3).is_some_and(|m| m.eq_ignore_ascii_case(name));
    let month = MONTHS.iter().position(is_match)? + 1;
    let day = iso(year, &month.to_string(), day).filter(|_| year.len() == 4)?;
    Some((day, words.next().unwrap_or_default()))
}

/// Normalises a time of day to include seconds and a zone.
fn clock(time: &str) -> Option<String> {
    let end = time.find(|letter: char| !matches!(letter, '0'..='9' | ':' | '.'));
    let (clock, zone) = time.split_at(end.unwrap_or(time.len()));
    let mut parts = clock.split(['.', ':']).map(|part| part.parse::<u8>().ok());
    let hour = parts.next()??;
    let minute = parts.next()??;
    let second = parts.next().unwrap_or(Some(0))?;
    let zone = match zone.trim().to_ascii_uppercase().replace(':', "").as_str() {
        "" | "Z" | "GMT" | "UTC" => "Z".to_owned(),
        zone if zone.len() == 3 => format!("{zone}:00"),
        zone => format!("{}:{}", zone.get(..3)?, zone.get(3..)?),
    };
    Some(format!("{hour:02}:{minute:02}:{second:02}{zone}"))
}

/// Returns whether `text` is an XML Schema `date` or `dateTime` with a four-digit year.
pub(super) fn is_date(text: &str) -> bool {
    let within = |text: &str, at: usize, before: u8, range: std::ops::RangeInclusive<u32>| {
        let follows = text.as_bytes().get(at - 1) == Some(&before);
        follows && digits(text, at..at + 2).is_some_and(|number| range.contains(&number))
    };
    if leading_date(text).is_none() {
        return false;
    }
    let mut rest = &text[10..];
    if within(rest, 1, b'T', 0..=23)
        && within(rest, 4, b':', 0..=59)
        && within(rest, 7, b':', 0..=59)
    {
        rest = &rest[9..];
        let fraction = rest.strip_prefix('.').unwrap_or_default();
        let after = fraction.trim_start_matches(|letter: char| letter.is_ascii_digit());
        if after.len() < fraction.len() {
            rest = after;
        }
    }
    let has_hours = within(rest, 1, b'+', 0..=14) || within(rest, 1, b'-', 0..=14);
    matches!(rest, "" | "Z") || (rest.len() == 6 && has_hours && within(rest, 4, b':', 0..=59))
}

/// Parses the `YYYY-MM-DD` at the start of a text. XML Schema has no year 0.
fn leading_date(text: &str) -> Option<Date> {
    let date = text
        .get(..10)
        .filter(|date| date.split('-').map(str::len).eq([4, 2, 2]))?;
    date.parse().ok().filter(|date: &Date| date.year() > 0)
}

fn digits(text: &str, range: std::ops::Range<usize>) -> Option<u32> {
    let all = text.as_bytes().get(range)?;
    all.iter().try_fold(0, |sum, digit| {
        Some(sum * 10 + char::from(*digit).to_digit(10)?)
    })
}

/// Returns the number of days from year 0 to a date produced by [`w3c_date`].
pub(super) fn day_number(date: &str) -> u32 {
    let start = Date::constant(0, 2, 29);
    leading_date(date).map_or(0, |date| {
        (date.duration_since(start).as_hours() / 24) as u32
    })
}
