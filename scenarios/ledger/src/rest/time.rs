//! Dates, as days since 1970-01-01, and times, as nanoseconds since then.

use holdfast_ledger_fast_lane::model::SECOND;
use serde_json::Value;

pub(super) const DAY: u64 = 86_400 * SECOND;
/// A day in the year 2298, which is valid but later than any timestamp.
pub(super) const DISTANT_DAY: u64 = 120_000;

fn month_lengths(year: u64) -> [u64; 12] {
    let is_leap = year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400));
    [
        31,
        28 + u64::from(is_leap),
        31,
        30,
        31,
        30,
        31,
        31,
        30,
        31,
        30,
        31,
    ]
}

/// Returns the number of days from 1970 to the start of `year`.
fn first_day(year: u64) -> u64 {
    let leap_years = |year: u64| year / 4 - year / 100 + year / 400;
    (year - 1970) * 365 + leap_years(year - 1) - leap_years(1969)
}

pub(super) fn date(day: u64) -> String {
    let mut year = 1970 + day / 365;
    if first_day(year) > day {
        year -= 1;
    }
    let mut rest = day - first_day(year);
    let mut month = 1;
    for length in month_lengths(year) {
        if rest < length {
            break;
        }
        rest -= length;
        month += 1;
    }
    format!("{year}-{month:02}-{:02}", rest + 1)
}

pub(super) fn time(nanos: u64) -> String {
    let seconds = nanos % DAY / SECOND;
    let clock = format!(
        "{:02}:{:02}:{:02}",
        seconds / 3_600,
        seconds / 60 % 60,
        seconds % 60
    );
    format!("{}T{clock}.{:09}Z", date(nanos / DAY), nanos % SECOND)
}

/// Parses the output of [`time`]. Returns 0 for anything else, which then differs from every expected time.
pub(super) fn parse_time(value: &Value) -> u64 {
    let parts = value
        .as_str()
        .unwrap_or_default()
        .split(['-', 'T', ':', '.', 'Z']);
    let numbers: Vec<u64> = parts.filter_map(|part| part.parse().ok()).collect();
    let [
        year @ 1970..2500,
        month @ 1..=12,
        day @ 1..=31,
        hours,
        minutes,
        seconds,
        nanos,
    ] = numbers[..]
    else {
        return 0;
    };
    let months: u64 = month_lengths(year)[..month as usize - 1].iter().sum();
    (first_day(year) + months + day - 1) * DAY
        + (hours * 3_600 + minutes * 60 + seconds) * SECOND
        + nanos
}
