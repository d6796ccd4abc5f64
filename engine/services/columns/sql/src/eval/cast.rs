//! Converts values to other types.

use super::{arithmetic, check_finite, round_division};
use crate::{
    Array, Batch, Builder, ErrorKind, Result, Type, Value,
    expr::{Arithmetic, Expr, Var},
    time::{DAY, Interval},
    types::power,
};
use polars_arrow::array::PrimitiveArray;
use serde::de::IgnoredAny;

/// Returns whether `CAST` can convert from one type to the other.
pub(crate) fn can_cast(from: Type, to: Type) -> bool {
    use Type::*;
    match (from, to) {
        (Text, _)
        | (_, Text)
        | (Date | Timestamp | TimestampTz, Date | Timestamp | TimestampTz) => true,
        (Timestamp | TimestampTz, Time) | (Time, Interval) => true,
        (Bool, other) | (other, Bool) => other.is_number() || other == Bool,
        _ => from == to || from.is_number() && to.is_number(),
    }
}

/// Converts an array as `CAST` does.
pub fn cast(array: &Array, from: Type, to: Type) -> Result<Array> {
    if !can_cast(from, to) && array.validity().is_none_or(|valid| valid.set_bits() > 0) {
        return Err(ErrorKind::Type.because(format!("cannot cast {from} to {to}")));
    }
    if from == to {
        return Ok(array.clone());
    }
    let batch = Batch {
        rows: array.len(),
        columns: vec![array.clone()],
    };
    Expr::from(Var {
        id: 0,
        ty: from,
        nullable: true,
        subtype: crate::Subtype::None,
    })
    .cast(to)
    .eval(&batch)
}

/// Casts an array. Wide decimals may be stored in 64 bits in both the input and the output.
pub(super) fn cast_narrow(array: &Array, from: Type, to: Type) -> Result<Array> {
    match array {
        _ if from.is_within(to) => Ok(array.clone()),
        Array::Int(_) if from.widens_to(to) && from.scale() == to.scale() => Ok(array.clone()),
        Array::Int(_) if from.widens_to(to) && to.scale() - from.scale() <= Type::NARROW_DIGITS => {
            let factor = Array::ints(vec![power(to.scale() - from.scale()) as i64]);
            arithmetic::compute(Arithmetic::Multiply, array, &factor, to)
        }
        Array::Int(numbers) if from.is_number() && to == Type::Float64 => {
            let unit = power(from.scale()) as f64;
            let floats = numbers
                .values()
                .iter()
                .map(|number| *number as f64 / unit)
                .collect();
            Ok(Array::Float(
                PrimitiveArray::from_vec(floats).with_validity(array.validity().cloned()),
            ))
        }
        Array::Int(times)
            if matches!(from, Type::Timestamp | Type::TimestampTz)
                && to == Type::Date
                && check_finite(array, from, "a cast").is_ok() =>
        {
            let dates = times.values().iter().map(|time| time.div_euclid(DAY));
            Ok(Array::ints(dates.collect()).with_validity(array.validity().cloned()))
        }
        Array::Int(numbers)
            if from.is_number()
                && let Some(rounded) = to_integers(numbers, from, to) =>
        {
            Ok(rounded)
        }
        // Valid JSON keeps its text.
        Array::Text(texts)
            if (from, to) == (Type::Text, Type::Json)
                && texts.non_null_values_iter().all(is_json) =>
        {
            Ok(array.clone())
        }
        _ => {
            let mut results = Builder::new(to);
            for value in array.values() {
                results.push(&cast_value(value, from, to)?);
            }
            Ok(results.finish())
        }
    }
}

/// Rounds numbers to an integer type, with halves away from zero. Returns `None` if that is not possible in 64 bits.
fn to_integers(numbers: &PrimitiveArray<i64>, from: Type, to: Type) -> Option<Array> {
    if !to.is_integer() || from.scale() > Type::NARROW_DIGITS {
        return None;
    }
    let unit = power(from.scale()) as i64;
    let round = |number: &i64| {
        let rounds_away = 2 * (number % unit).abs() >= unit;
        number / unit + number.signum() * i64::from(rounds_away)
    };
    let rounded = PrimitiveArray::from_vec(numbers.values().iter().map(round).collect());
    let rounded = rounded.with_validity(numbers.validity().cloned());
    let fits = rounded
        .non_null_values_iter()
        .all(|number| to.holds(number.into()));
    fits.then_some(Array::Int(rounded))
}

fn is_json(text: &[u8]) -> bool {
    str::from_utf8(text).is_ok_and(|text| serde_json::from_str::<IgnoredAny>(text).is_ok())
}

pub(crate) fn cast_value(value: Value, from: Type, to: Type) -> Result<Value> {
    let value = value.untagged();
    let too_large = || to.out_of_range(&from.show(&value));
    let number = match (&value, to) {
        _ if value.is_null() || from == to => return Ok(value),
        (Value::Text(_), Type::Bytes) if !value.bytes().starts_with(b"\\x") => return Ok(value),
        (_, Type::Text) => return Ok(from.show(&value).into()),
        (Value::Text(_), _) => return to.read(&value.text()),
        (Value::Int(number), _) if from.is_infinite(*number) => {
            to.infinity().map(|infinity| infinity * number.signum())
        }
        (Value::Bool(flag), _) => return cast_value(i64::from(*flag).into(), Type::Int16, to),
        (Value::Int(number), Type::Bool) => return Ok((*number != 0).into()),
        (Value::Float(number), Type::Bool) => return Ok((*number != 0.0).into()),
        (Value::Int(number), Type::Float32 | Type::Float64) => {
            // Beyond 53 bits, a division would round twice.
            return if number.unsigned_abs() >> 53 == 0 && from.scale() <= Type::NARROW_DIGITS {
                cast_value(
                    (*number as f64 / power(from.scale()) as f64).into(),
                    Type::Float64,
                    to,
                )
            } else {
                to.read(&from.show(&value))
            };
        }
        (Value::Float(number), Type::Float32)
            if number.is_finite() && (*number as f32).is_infinite() =>
        {
            None
        }
        (Value::Float(number), Type::Float32) => return Ok(f64::from(*number as f32).into()),
        (Value::Float(_), Type::Float64) => return Ok(value),
        (Value::Float(number), _) if !number.is_finite() => None,
        (Value::Float(_), Type::Decimal(..)) => return to.read(&from.show(&value)),
        (Value::Float(number), _) => Some(number.round_ties_even() as i128),
        (Value::Int(micros), Type::Date) => Some(micros.div_euclid(DAY.into())),
        (Value::Int(micros), Type::Time) => Some(micros.rem_euclid(DAY.into())),
        (Value::Int(micros), Type::Interval) => Some(
            Interval {
                months: 0,
                micros: *micros as i64,
            }
            .pack(),
        ),
        (Value::Int(days), _) if from == Type::Date => Some(days * i128::from(DAY)),
        (Value::Int(number), _) if to.scale() >= from.scale() => {
            number.checked_mul(power(to.scale() - from.scale()))
        }
        (Value::Int(number), _) => Some(round_division(*number, power(from.scale() - to.scale()))),
        (Value::Null, _) => None,
    };
    number
        .filter(|number| to.holds(*number))
        .map(Value::Int)
        .ok_or_else(too_large)
}
