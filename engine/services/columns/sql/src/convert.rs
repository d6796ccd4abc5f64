//! Converts single values to other types.

use crate::{
    Result, Type, Value,
    numeric::round_division,
    time::{DAY, Interval},
    types::power,
};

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
