//! The functions that only PostgreSQL's dialect has, or that differ in it.

use super::{
    dates,
    definition::{
        ANY, ARRAY, Call, FLOAT, Function, INT, ParameterType, TEXT, TEXTS, function, invalid,
    },
    numbers::defined,
};
use crate::{
    Error, Result,
    Type::{self, Bool, Bytes, Float64, Int32, Int64, Text, Timestamp, TimestampTz},
    Value,
    input::{Zone, interval::unit_name},
    json, list,
    time::{DAY, HOUR, Interval, JULIAN_EPOCH, MINUTE, SECOND, civil, first_of},
    value::bounded,
    zone_names::unknown,
};
use sha2::{Digest, Sha224, Sha384, Sha512};

const BYTES: ParameterType = ParameterType::Type(Bytes);
const MOMENT: ParameterType = ParameterType::Moment;

pub(super) const ALL: &[Function] = &[
    // The planner chooses the type of the result.
    function(":read_postgres", &[TEXT, TEXT], Timestamp, |c| {
        c.session_zone()?.read_postgres(c.result, &c.text(1))
    }),
    function("pg::extract", &[TEXT, ANY], Int64, extract)
        .with_resolution(dates::unit_resolution)
        .taking_nulls()
        .making_nulls(),
    function("pg:date_trunc", &[TEXT, MOMENT], Timestamp, date_trunc)
        .with_resolution(dates::unit_resolution)
        .typed_as(1)
        .taking_nulls(),
    function(":round_time", &[ANY, INT], Timestamp, |c| {
        // PostgreSQL rounds half away from the start of 2000.
        let origin = if c.result == Type::Time {
            0
        } else {
            i128::from(first_of(2000, 1) * DAY)
        };
        let unit = c.values[1].int();
        Ok(match c.values[0] {
            Value::Int(time) if !c.result.is_infinite(time) => {
                Value::Int(origin + crate::numeric::round_division(time - origin, unit) * unit)
            }
            _ => c.values[0].clone(),
        })
    })
    .taking_nulls(),
    function(":zone_offset", &[TEXT, TEXT, MOMENT], Int64, |c| {
        let offset = c.session_zone()?.to_local(c.int(2)) - c.int(2);
        match &*c.text(1) {
            "timezone" => Ok((offset / SECOND).into()),
            "timezone_hour" => Ok((offset / HOUR).into()),
            "timezone_minute" => Ok((offset % HOUR / MINUTE).into()),
            unit => Err(Error::unsupported(format!("unit \"{unit}\""))),
        }
    }),
    function("pg::to_local", &[TEXT, MOMENT], Timestamp, |c| {
        in_zone(c, Zone::to_local)
    }),
    function("pg::to_utc", &[TEXT, MOMENT], TimestampTz, |c| {
        in_zone(c, Zone::to_utc)
    }),
    function(
        ":make_timestamptz",
        &[TEXT, MOMENT],
        TimestampTz,
        |c| match Zone::of_offset(&c.text(0)) {
            Some(zone) => Ok(zone.to_utc(c.int(1)).into()),
            None if c.text(0).starts_with(|first: char| !first.is_alphabetic()) => {
                Err(unknown(&c.text(0)))
            }
            None => in_zone(c, Zone::to_utc),
        },
    ),
    function("pg:isfinite", &[ANY], Bool, |c| {
        match (&c.values[0], c.types[0]) {
            (Value::Null, _) => Ok(Value::Null),
            (Value::Int(time), ty) if !ty.is_number() => Ok((!ty.is_infinite(*time)).into()),
            (_, ty) => invalid(format!(
                "isfinite requires a date, a timestamp or an interval, not {ty}"
            )),
        }
    })
    .taking_nulls(),
    function(":overlaps", &[ANY, ANY, ANY, ANY], Bool, |c| {
        Ok(overlaps(&c.values).into())
    })
    .taking_nulls(),
    function("pg:sinh", &[FLOAT], Float64, |c| {
        Ok(c.float(0).sinh().into())
    }),
    function("pg:cosh", &[FLOAT], Float64, |c| {
        Ok(c.float(0).cosh().into())
    }),
    function("pg:tanh", &[FLOAT], Float64, |c| {
        Ok(c.float(0).tanh().into())
    }),
    function("pg:asinh", &[FLOAT], Float64, |c| {
        Ok(c.float(0).asinh().into())
    }),
    function("pg:acosh", &[FLOAT], Float64, |c| {
        defined(c, "acosh", c.float(0).acosh())
    }),
    function("pg:atanh", &[FLOAT], Float64, |c| {
        defined(c, "atanh", c.float(0).atanh())
    }),
    function("pg:cot", &[FLOAT], Float64, |c| {
        Ok(c.float(0).tan().recip().into())
    }),
    function(
        "pg:factorial",
        &[INT],
        Type::Decimal(Type::MAX_DIGITS, 0),
        |c| match c.values[0].int() {
            ..0 => invalid("the factorial of a negative number is undefined"),
            number => Ok(Value::Int(
                (1..=number)
                    .try_fold(1, i128::checked_mul)
                    .unwrap_or(i128::MAX),
            )),
        },
    ),
    function(":shift_left", &[ANY, INT], Int64, |c| {
        Ok(shifted(c, i64::wrapping_shl))
    }),
    function(":shift_right", &[ANY, INT], Int64, |c| {
        Ok(shifted(c, i64::wrapping_shr))
    }),
    function(
        "pg:float4send",
        &[ParameterType::Type(Type::Float32)],
        Bytes,
        |c| Ok(Value::Text((c.float(0) as f32).to_be_bytes().into())),
    ),
    function("pg:float8send", &[FLOAT], Bytes, |c| {
        Ok(Value::Text(c.float(0).to_be_bytes().into()))
    }),
    function("pg:sha224", &[BYTES], Bytes, |c| {
        Ok(Value::Text(Sha224::digest(c.values[0].bytes()).to_vec()))
    }),
    function("pg:sha384", &[BYTES], Bytes, |c| {
        Ok(Value::Text(Sha384::digest(c.values[0].bytes()).to_vec()))
    }),
    function("pg:sha512", &[BYTES], Bytes, |c| {
        Ok(Value::Text(Sha512::digest(c.values[0].bytes()).to_vec()))
    }),
    function("pg:get_byte", &[BYTES, INT], Int32, |c| {
        let byte = usize::try_from(c.int(1))
            .ok()
            .and_then(|index| c.values[0].bytes().get(index));
        byte.map_or_else(
            || invalid(format!("index {} is out of range", c.int(1))),
            |byte| Ok(i64::from(*byte).into()),
        )
    }),
    function(":bytea_substr", &[BYTES, INT, INT], Bytes, |c| {
        match c.int_or(2, i64::MAX) {
            ..0 => invalid("substring length must not be negative"),
            length => Ok(Value::Text(
                slice(
                    c.values[0].bytes(),
                    c.int(1),
                    c.int(1).saturating_add(length),
                )
                .into(),
            )),
        }
    })
    .optional(1),
    function(":bytea_overlay", &[BYTES, BYTES, INT, INT], Bytes, |c| {
        let bytes = c.values[0].bytes();
        let new = c.values[1].bytes();
        let start = c.int(2);
        if start < 1 {
            return invalid("the position of overlay must be positive");
        }
        let end = start.saturating_add(c.int_or(3, new.len() as i64));
        Ok(Value::Text(
            [slice(bytes, 1, start), new, slice(bytes, end, i64::MAX)].concat(),
        ))
    })
    .optional(1),
    function(":bytea_strpos", &[BYTES, BYTES], Int32, |c| {
        let found = memchr::memmem::find(c.values[0].bytes(), c.values[1].bytes());
        Ok(found.map_or(0, |offset| offset as i64 + 1).into())
    }),
    function(":bytea_ltrim", &[BYTES, BYTES], Bytes, |c| {
        Ok(Value::Text(
            c.values[0].bytes()[untrimmed(c).start..].into(),
        ))
    }),
    function(":bytea_rtrim", &[BYTES, BYTES], Bytes, |c| {
        Ok(Value::Text(c.values[0].bytes()[..untrimmed(c).end].into()))
    }),
    function(":bytea_btrim", &[BYTES, BYTES], Bytes, |c| {
        Ok(Value::Text(
            c.values[0]
                .bytes()
                .get(untrimmed(c))
                .unwrap_or_default()
                .into(),
        ))
    }),
    function(":array_fill", &[ANY, ARRAY], Text, array_fill).taking_nulls(),
    function(":array_bucket", &[ARRAY, ANY], Int32, |c| {
        match c.list(0)? {
            bounds if bounds.contains(&Value::Null) => {
                invalid("the bounds of width_bucket must not be null")
            }
            bounds => Ok((bounds.partition_point(|bound| *bound <= c.values[1]) as i64).into()),
        }
    }),
    function("pg:trim_array", &[ARRAY, INT], Text, |c| {
        let elements = c.list(0)?;
        match usize::try_from(c.int(1))
            .ok()
            .and_then(|count| elements.len().checked_sub(count))
        {
            Some(length) => c.array(elements.into_iter().take(length)),
            None => invalid(format!(
                "the number of elements to trim must be between 0 and {}",
                elements.len()
            )),
        }
    })
    .typed_as(0),
    function(":json_of_texts", &[TEXTS, TEXTS], Type::Json, json_object).optional(1),
];

fn extract(call: &mut Call) -> Result<Value> {
    let unit = call.text(0);
    let ty = call.types[1];
    let Value::Int(time) = call.values[1] else {
        return Ok(Value::Null);
    };
    if ty.is_infinite(time) {
        // The fields that repeat have no value, and the others would be infinite.
        return match &*unit {
            "microsecond" | "minute" | "hour" | "day" | "week" | "month" | "quarter" | "dow"
            | "isodow" | "doy" => Ok(Value::Null),
            _ => Err(Error::unsupported(format!(
                "the {unit} of an infinite {ty}"
            ))),
        };
    }

    let months = i64::from(Interval::unpack(time).months);
    let year = |date: i64| civil(date).0;
    Ok(match (&*unit, ty) {
        ("quarter", Type::Interval) => months % 12 / 3 + 1,
        ("decade", Type::Interval) => months / 120,
        ("century", Type::Interval) => months / 1200,
        ("millennium", Type::Interval) => months / 12_000,
        ("millennium", Type::Date) => (year(call.int(1)) + 999) / 1000,
        ("millennium", Timestamp | TimestampTz) => (year(call.int(1).div_euclid(DAY)) + 999) / 1000,
        ("julian", Type::Date) => call.int(1) + JULIAN_EPOCH,
        _ => dates::whole_part(call)?,
    }
    .into())
}

fn date_trunc(call: &mut Call) -> Result<Value> {
    if call.values.iter().any(Value::is_null) {
        return Ok(Value::Null);
    }
    let unit = call.text(0).to_lowercase();
    let years = match unit_name(&unit) {
        Some(_) if Timestamp.is_infinite(call.values[1].int()) => return Ok(call.values[1].clone()),
        Some("century") => 100,
        Some("millennium") => 1000,
        name => return dates::truncate(call.int(1), name.unwrap_or(&unit)).map(Value::from),
    };
    let year = civil(call.int(1).div_euclid(DAY)).0;
    Ok((first_of((year - 1) / years * years + 1, 1) * DAY).into())
}

/// Converts the second argument with the zone that the first names, reusing that of the previous row if it is the same.
fn in_zone(call: &mut Call, convert: fn(&Zone, i64) -> Option<i64>) -> Result<Value> {
    let known = match call
        .named_zone
        .take()
        .filter(|(name, _)| *name == call.values[0])
    {
        Some(known) => known,
        None => (call.values[0].clone(), Zone::find(&call.text(0))?),
    };
    let time = convert(&known.1, call.int(1));
    call.named_zone = Some(known);
    Ok(Value::Int(time.map_or(i128::MAX, i128::from)))
}

/// Compares two periods, each of which has its bounds in either order. A null bound is later than the other.
fn overlaps(bounds: &[Value]) -> Option<bool> {
    let mut periods = [&bounds[..2], &bounds[2..]]
        .map(|pair| [(&pair[0]).min(&pair[1]), (&pair[0]).max(&pair[1])]);
    periods.sort();
    let [[first_start, first_end], [second_start, second_end]] = periods;
    if second_start.is_null() || first_end.is_null() {
        return None;
    }
    if first_start != second_start && second_start < first_end {
        return Some(true);
    }
    (!second_end.is_null()).then_some(first_start == second_start)
}

/// Shifts as C does for the type of the result: the count wraps around, and so does the result.
fn shifted(call: &Call, shift: fn(i64, u32) -> i64) -> Value {
    let bits = if call.result == Int64 { 64 } else { 32 };
    let result = shift(call.int(0), call.int(1).rem_euclid(bits) as u32);
    match call.result {
        Type::Int16 => i64::from(result as i16),
        Int32 => i64::from(result as i32),
        _ => result,
    }
    .into()
}

/// Returns the bytes between two positions, which count from 1 and may be out of range.
fn slice(bytes: &[u8], start: i64, end: i64) -> &[u8] {
    let offset = |position: i64| (position.max(1) as usize - 1).min(bytes.len());
    &bytes[offset(start)..offset(end.max(start))]
}

/// Returns the range from the first to the last byte that the second argument does not contain.
fn untrimmed(call: &Call) -> std::ops::Range<usize> {
    let bytes = call.values[0].bytes();
    let is_retained = |byte: &u8| !call.values[1].bytes().contains(byte);
    bytes.iter().position(is_retained).unwrap_or(bytes.len())
        ..bytes
            .iter()
            .rposition(is_retained)
            .map_or(0, |last| last + 1)
}

fn array_fill(call: &mut Call) -> Result<Value> {
    let length = match call.list(1)?[..] {
        [] if !call.values[1].is_null() => 0,
        [Value::Int(length @ 0..)] => length as usize,
        [_, _, ..] => return Err(Error::unsupported("an array with several dimensions")),
        _ => return invalid("the length of an array must not be null or negative"),
    };
    bounded(length.saturating_mul(call.values[0].size()))?;
    list::write(call.types[0], &vec![call.values[0].clone(); length])
}

/// Builds an object from an array of keys and one of values, or from one array in which they alternate.
fn json_object(call: &mut Call) -> Result<Value> {
    let first = call.list(0)?;
    let (keys, values): (Vec<Value>, Vec<Value>) = match call.values.len() {
        1 => (
            first.iter().step_by(2).cloned().collect(),
            first.into_iter().skip(1).step_by(2).collect(),
        ),
        _ => (first, call.list(1)?),
    };
    if keys.len() != values.len() || keys.contains(&Value::Null) {
        return invalid("a JSON object requires one value for each key, and no key may be null");
    }
    let member = |(key, value): (&Value, &Value)| {
        Ok(format!(
            "{} : {}",
            json::quoted(&key.text()),
            list::in_json(Text.into(), value)?
        ))
    };
    let members = keys
        .iter()
        .zip(&values)
        .map(member)
        .collect::<Result<Vec<_>>>()?;
    Ok(format!("{{{}}}", members.join(", ")).into())
}
