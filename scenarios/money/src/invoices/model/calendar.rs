//! Dates in the Gregorian calendar.

/// The number of days since 1970-01-01.
pub type Day = i64;

fn month_length(year: i64, month: i64) -> i64 {
    match month {
        2 if year % 4 == 0 => 29,
        2 => 28,
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    }
}

/// Returns the day of a date from 1970 to 2099.
fn from_parts(year: i64, month: i64, day: i64) -> Day {
    let earlier_months: i64 = (1..month).map(|month| month_length(year, month)).sum();
    (year - 1970) * 365 + (year - 1969) / 4 + earlier_months + day - 1
}

/// Returns the year, the month and the day of the month.
pub fn parts(day: Day) -> (i64, i64, i64) {
    let mut year = 1970 + day / 365;
    if from_parts(year, 1, 1) > day {
        year -= 1;
    }

    let mut month = 1;
    let mut rest = day - from_parts(year, 1, 1);
    while rest >= month_length(year, month) {
        rest -= month_length(year, month);
        month += 1;
    }
    (year, month, rest + 1)
}

/// Adds months. A day that the resulting month lacks becomes its last day.
pub fn add_months(day: Day, months: i64) -> Day {
    let (year, month, day) = parts(day);
    let months = year * 12 + month - 1 + months;
    let year = months / 12;
    let month = months % 12 + 1;
    from_parts(year, month, day.min(month_length(year, month)))
}

/// Formats a day as in ISO 8601.
pub fn date(day: Day) -> String {
    let (year, month, day) = parts(day);
    format!("{year}-{month:02}-{day:02}")
}

/// Parses a date in a request, if the field is present.
pub fn day_of(date: &serde_json::Value) -> Option<Day> {
    let mut parts = date.as_str()?.split('-').map(|part| part.parse().ok());
    Some(from_parts(parts.next()??, parts.next()??, parts.next()??))
}
