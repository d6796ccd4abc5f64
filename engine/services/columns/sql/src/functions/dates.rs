//! Date and time functions.

use super::definition::{
    Call, FLOAT, Function, INT, INTERVAL, ParameterType, TEXT, function, invalid,
};
use crate::{
    Error, Result, Subtype,
    Type::{self, Date, Int64, Text, Timestamp, TimestampTz},
    Value, excerpt,
    time::{self, DAY, HOUR, Interval, MINUTE, MONTHS, SECOND, WEEKDAYS, civil, first_of},
};

const MOMENT: ParameterType = ParameterType::Moment;

pub(super) const ALL: &[Function] = &[
    function(":extract", &[TEXT, ParameterType::Any], Int64, |c| {
        whole_part(c).map(Value::from)
    })
    .with_resolution(unit_resolution),
    function(
        ":extract_seconds",
        &[TEXT, ParameterType::Any],
        Type::Decimal(20, 6),
        seconds,
    ),
    function("date_trunc datetrunc", &[TEXT, MOMENT], Timestamp, |c| {
        truncate(c.int(1), &c.text(0)).map(Value::from)
    })
    .with_resolution(unit_resolution)
    .typed_as(1),
    function("date_bin", &[INTERVAL, MOMENT, MOMENT], Timestamp, date_bin)
        .optional(1)
        .typed_as(1),
    function(
        "date_diff datediff",
        &[TEXT, MOMENT, MOMENT],
        Int64,
        date_diff,
    ),
    function("age", &[MOMENT, MOMENT], Type::Interval, age),
    function("make_date", &[INT, INT, INT], Date, |c| {
        time::date(c.int(0), c.int(1), c.int(2)).map_or_else(
            || {
                invalid(format!(
                    "invalid date {}-{}-{}",
                    c.int(0),
                    c.int(1),
                    c.int(2)
                ))
            },
            |date| Ok(date.into()),
        )
    }),
    function(
        "to_timestamp fromunixtimestamp",
        &[FLOAT],
        TimestampTz,
        |c| {
            Ok(Value::Int(if c.float(0).is_nan() {
                i128::MAX
            } else {
                (c.float(0) * 1e6).round() as i128
            }))
        },
    ),
    function("to_char", &[MOMENT, TEXT], Text, to_char),
    function(":to_local", &[TEXT, MOMENT], Timestamp, |c| {
        let time = c.int(1);
        Ok(Value::Int(
            time::to_local(time, c.zone(0)?).map_or(i128::MAX, i128::from),
        ))
    }),
    function(":to_utc", &[TEXT, MOMENT], TimestampTz, |c| {
        let time = c.int(1);
        Ok(Value::Int(
            time::to_utc(time, c.zone(0)?).map_or(i128::MAX, i128::from),
        ))
    }),
    function(":after", &[MOMENT, INTERVAL], Timestamp, |c| {
        Ok(Value::Int(
            Interval::unpack(c.values[1].int()).after(c.int(0)),
        ))
    })
    .typed_as(0),
    function(
        ":time_after",
        &[ParameterType::Any, INTERVAL],
        Type::Time,
        |c| {
            Ok(
                (c.int(0) + Interval::unpack(c.values[1].int()).micros % DAY)
                    .rem_euclid(DAY)
                    .into(),
            )
        },
    ),
    function(
        ":since",
        &[ParameterType::Any, ParameterType::Any],
        Type::Interval,
        |c| {
            Ok(Interval {
                months: 0,
                micros: c.int(0) - c.int(1),
            }
            .into())
        },
    ),
    function(":times", &[INTERVAL, FLOAT], Type::Interval, |c| {
        Ok(Value::Int(
            Interval::unpack(c.values[0].int())
                .times(c.float(1))
                .map_or(i128::MAX, Interval::pack),
        ))
    })
    .typed_as(0),
    function(":hours_text", &[INTERVAL], Text, |c| {
        Ok(Interval::unpack(c.values[0].int()).in_hours().into())
    }),
    function("make_time", &[INT, INT, FLOAT], Type::Time, |c| {
        time_of_day(c, 0).map(Value::from)
    }),
    function(
        "make_timestamp",
        &[INT, INT, INT, INT, INT, FLOAT],
        Timestamp,
        |c| match time::date(c.int(0), c.int(1), c.int(2)) {
            Some(date) => Ok((date * DAY + time_of_day(c, 3)?).into()),
            None => invalid(format!(
                "invalid date {}-{}-{}",
                c.int(0),
                c.int(1),
                c.int(2)
            )),
        },
    ),
];

/// Combines the hours, minutes and seconds that start at this argument.
fn time_of_day(call: &Call, first: usize) -> Result<i64> {
    let hour = call.int(first);
    let minute = call.int(first + 1);
    let second = call.float(first + 2);
    if !(0..24).contains(&hour) || !(0..60).contains(&minute) || !(0.0..=60.0).contains(&second) {
        return invalid(format!("invalid time {hour}:{minute}:{second}"));
    }
    Ok(hour * HOUR + minute * MINUTE + (second * 1e6).round() as i64)
}

fn no_unit<T>(unit: &str, ty: Type) -> Result<T> {
    Err(Error::unsupported(format!(
        "unit \"{}\" for type {ty}",
        excerpt(unit)
    )))
}

/// Returns the day of the week, with Monday as 0.
pub(super) fn weekday(date: i64) -> i64 {
    (date + 3).rem_euclid(7)
}

/// Returns the ISO 8601 year and week number, which are those of the week's Thursday.
pub(super) fn iso_week(date: i64) -> (i64, i64) {
    let thursday = date - weekday(date) + 3;
    let year = civil(thursday).0;
    (year, (thursday - first_of(year, 1)) / 7 + 1)
}

/// Returns the second argument in microseconds.
fn micros(call: &Call) -> i64 {
    match call.types[1] {
        Date => call.int(1) * DAY,
        Type::Interval => Interval::unpack(call.values[1].int()).micros,
        _ => call.int(1),
    }
}

pub(super) fn whole_part(call: &Call) -> Result<i64> {
    let unit = call.text(0);
    let ty = call.types[1];
    let micros = micros(call);
    let (date, time) = match ty {
        Type::Interval if call.subtypes[1] == Subtype::Hours => (0, micros),
        Type::Interval => (micros / DAY, micros % DAY),
        _ => (micros.div_euclid(DAY), micros.rem_euclid(DAY)),
    };
    let months = i64::from(Interval::unpack(call.values[1].int()).months);
    Ok(match (&*unit, ty) {
        ("hour", _) => time / HOUR,
        ("minute", _) => time % HOUR / MINUTE,
        ("microsecond", _) => time % MINUTE,
        ("year", Type::Interval) => months / 12,
        ("month", Type::Interval) => months % 12,
        ("day", Type::Interval) => date,
        (_, Type::Interval | Type::Time) => return no_unit(&unit, ty),
        ("year", _) => civil(date).0,
        ("month", _) => civil(date).1,
        ("day", _) => civil(date).2,
        ("quarter", _) => (civil(date).1 + 2) / 3,
        ("decade", _) => civil(date).0 / 10,
        ("century", _) => (civil(date).0 + 99) / 100,
        ("dow" | "dayofweek", _) => (weekday(date) + 1) % 7,
        ("isodow", _) => weekday(date) + 1,
        ("doy" | "dayofyear", _) => date - first_of(civil(date).0, 1) + 1,
        ("week" | "isoweek", _) => iso_week(date).1,
        ("isoyear", _) => iso_week(date).0,
        _ => return no_unit(&unit, ty),
    })
}

fn seconds(call: &mut Call) -> Result<Value> {
    let micros = micros(call);
    let is_interval = call.types[1] == Type::Interval;
    let within = if is_interval {
        micros % MINUTE
    } else {
        micros.rem_euclid(MINUTE)
    };
    let months = if is_interval {
        Interval::unpack(call.values[1].int()).months
    } else {
        0
    };
    Ok(Value::Int(match &*call.text(0) {
        "second" => within.into(),
        "millisecond" => i128::from(within) * 1000,
        _ => {
            // A year has 365.25 days.
            let quarter_days = i128::from(months / 12) * 1461 + i128::from(months % 12) * 120;
            i128::from(micros) + quarter_days * i128::from(DAY / 4)
        }
    }))
}

/// Subtracts field by field, borrowing days from the month of the earlier timestamp.
fn age(call: &mut Call) -> Result<Value> {
    let earlier = call.int(0).min(call.int(1));
    let later = call.int(0).max(call.int(1));
    let [from, to] = [earlier, later].map(|time| {
        let (year, month, day) = civil(time.div_euclid(DAY));
        (year * 12 + month, day * DAY + time.rem_euclid(DAY))
    });
    let mut months = to.0 - from.0;
    let mut micros = to.1 - from.1;
    if micros < 0 {
        months -= 1;
        micros += (first_of(0, from.0 + 1) - first_of(0, from.0)) * DAY;
    }
    let age = Interval {
        months: months as i32,
        micros,
    }
    .pack();
    Ok(Value::Int(if call.int(0) < call.int(1) {
        -age
    } else {
        age
    }))
}

/// Returns the number of whole units before a time. Weeks begin on Monday.
fn units_before(time: i64, unit: Interval) -> i64 {
    if unit.months == 0 {
        return (time + 3 * DAY).div_euclid(unit.micros);
    }
    let (year, month, _) = civil(time.div_euclid(DAY));
    (year * 12 + month - 1) / i64::from(unit.months)
}

/// Returns the [resolution](Function::resolution) of a function that extracts a unit from a timestamp, or truncates to it.
pub(super) fn unit_resolution(call: &Call) -> i64 {
    if !matches!(call.types[1], Timestamp | TimestampTz) {
        return 1;
    }
    match call.text(0).to_lowercase().trim_end_matches('s') {
        "second" => SECOND,
        "minute" => MINUTE,
        "hour" => HOUR,
        "day" | "dow" | "isodow" | "doy" | "week" | "month" | "quarter" | "year" | "isoyear" => DAY,
        _ => 1,
    }
}

fn unit_of(name: &str) -> Result<Interval> {
    Interval::of_unit(name)
        .filter(|unit| unit.months <= 120)
        .map_or_else(|| no_unit(name, Timestamp), Ok)
}

pub(super) fn truncate(time: i64, unit: &str) -> Result<i64> {
    let unit = unit_of(unit)?;
    Ok(match unit.months {
        0 => units_before(time, unit) * unit.micros - 3 * DAY,
        months => first_of(0, units_before(time, unit) * i64::from(months) + 1) * DAY,
    })
}

fn date_diff(call: &mut Call) -> Result<Value> {
    let unit = unit_of(&call.text(0))?;
    Ok((units_before(call.int(2), unit) - units_before(call.int(1), unit)).into())
}

fn date_bin(call: &mut Call) -> Result<Value> {
    match Interval::unpack(call.values[0].int()) {
        Interval {
            months: 0,
            micros: width @ 1..,
        } => Ok(Value::Int(
            call.values[1].int() - i128::from((call.int(1) - call.int_or(2, 0)).rem_euclid(width)),
        )),
        _ => invalid("date_bin requires a positive interval without months or years"),
    }
}

/// Returns the text of a `to_char` field, and the width to which it is padded.
pub(super) fn field(name: &str, micros: i64) -> Option<(String, usize)> {
    let date = micros.div_euclid(DAY);
    let time = micros.rem_euclid(DAY);
    let (year, month, day) = civil(date);
    let month_name = MONTHS[month as usize - 1];
    let day_name = WEEKDAYS[weekday(date) as usize];
    let word = |word: &str, width| Some((word.to_owned(), width));
    let (number, width) = match name {
        "MONTH" => return word(month_name, 9),
        "MON" => return word(&month_name[..3], 0),
        "DAY" => return word(day_name, 9),
        "DY" => return word(&day_name[..3], 0),
        "AM" | "PM" => return word(if time < 12 * HOUR { "AM" } else { "PM" }, 0),
        "YYYY" => (year, 4),
        "IYYY" => (iso_week(date).0, 4),
        "YY" => (year % 100, 2),
        "Q" => ((month + 2) / 3, 1),
        "MM" => (month, 2),
        "IW" => (iso_week(date).1, 2),
        "WW" => ((date - first_of(year, 1)) / 7 + 1, 2),
        "DDD" => (date - first_of(year, 1) + 1, 3),
        "DD" => (day, 2),
        "ID" => (weekday(date) + 1, 1),
        "D" => ((weekday(date) + 1) % 7 + 1, 1),
        "HH24" => (time / HOUR, 2),
        "HH12" | "HH" => ((time / HOUR + 11) % 12 + 1, 2),
        "MI" => (time % HOUR / MINUTE, 2),
        "SS" => (time % MINUTE / SECOND, 2),
        "MS" => (time % SECOND / 1000, 3),
        "US" => (time % SECOND, 6),
        _ => return None,
    };
    Some((number.to_string(), width))
}

fn to_char(call: &mut Call) -> Result<Value> {
    let format = call.text(1);
    let mut result = String::new();
    let mut rest = &*format;
    while let Some(first) = rest.chars().next() {
        if let Some(quoted) = rest.strip_prefix('"') {
            let (text, after) = quoted.split_once('"').unwrap_or((quoted, ""));
            result += text;
            rest = after;
        } else if !first.is_ascii_alphabetic()
            || first == 'T' && !rest.starts_with("TZ") && !rest.starts_with("TM")
        {
            result.push(first);
            rest = &rest[first.len_utf8()..];
        } else {
            let named = rest.strip_prefix("FM").unwrap_or(rest);
            let found = (1..=5).rev().find_map(|length| {
                Some((
                    named.get(..length)?,
                    field(&named.get(..length)?.to_ascii_uppercase(), call.int(0))?,
                ))
            });
            let (name, (text, width)) =
                found.ok_or_else(|| Error::unsupported(format!("to_char format \"{rest}\"")))?;
            let width = if named.len() < rest.len() { 0 } else { width };
            result += &match text.starts_with(|first: char| first.is_ascii_digit()) {
                true => format!("{text:0>width$}"),
                false if name == name.to_uppercase() => format!("{:width$}", text.to_uppercase()),
                false if name == name.to_lowercase() => format!("{:width$}", text.to_lowercase()),
                false => format!("{text:width$}"),
            };
            rest = &named[name.len()..];
        }
    }
    Ok(result.into())
}
