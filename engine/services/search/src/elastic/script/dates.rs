//! The methods of the dates in `doc`, which are in UTC.

use super::{
    Outcome,
    date_text::iso_text,
    value::{Value, unsupported},
};
use holdfast_fulltext::date::{Unit, Zone};

const DAY_MILLIS: i64 = 86_400_000;

/// Returns the number of whole days since the start of the year or the month.
fn days_into(date: i64, unit: &str) -> Option<i64> {
    Some((date - Zone::UTC.floor(date, Unit::named(unit)?)?) / DAY_MILLIS)
}

/// Returns the year for 0, and the month for 1.
fn calendar_part(date: i64, index: usize) -> Option<i64> {
    iso_text(date).split('-').nth(index)?.parse().ok()
}

pub(super) fn method(date: i64, name: &str, arguments: &[Value]) -> Outcome<Value> {
    let time = date.rem_euclid(DAY_MILLIS);
    let part = match (name, arguments) {
        ("getMillis" | "toEpochMilli", []) => return Ok(Value::Long(date)),
        ("toEpochSecond", []) => return Ok(Value::Long(date.div_euclid(1000))),
        ("toInstant", []) => return Ok(Value::Date(date)),
        ("isBefore", [Value::Date(other)]) => return Ok(Value::Boolean(date < *other)),
        ("isAfter", [Value::Date(other)]) => return Ok(Value::Boolean(date > *other)),
        ("getDayOfWeek" | "getDayOfWeekEnum", []) => {
            // The first day of 1970 was a Thursday.
            return Ok(Value::Weekday(
                (date.div_euclid(DAY_MILLIS) + 3).rem_euclid(7) as i32 + 1,
            ));
        }
        ("getYear", []) => calendar_part(date, 0),
        ("getMonthValue", []) => calendar_part(date, 1),
        ("getDayOfYear", []) => days_into(date, "year").map(|days| days + 1),
        ("getDayOfMonth", []) => days_into(date, "month").map(|days| days + 1),
        ("getHour", []) => Some(time / 3_600_000),
        ("getMinute", []) => Some(time / 60_000 % 60),
        ("getSecond", []) => Some(time / 1000 % 60),
        _ => None,
    };
    part.map_or_else(
        || unsupported("ZonedDateTime", name, arguments),
        |part| Ok(Value::Int(part as i32)),
    )
}
