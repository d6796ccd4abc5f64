//! Converts values to other types.

use super::arithmetic::{self, check_finite};
use crate::{
    Array, Builder, Result, Type, convert::cast_value, expr::Arithmetic, time::DAY, types::power,
};
use polars_arrow::array::PrimitiveArray;
use serde::de::IgnoredAny;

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
