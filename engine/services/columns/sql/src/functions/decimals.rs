//! Decimal quotients and products that need rounding. They are computed in 256 bits.

use super::definition::{Call, Function, ParameterType, function};
use crate::{
    Result, Subtype, Type, Value,
    numeric::{division_by_zero, scales},
    scale::untagged,
    types::power,
};
use ethnum::I256;

const SIGNIFICANT_DIGITS: i32 = 16;
const OPERANDS: &[ParameterType] = &[ParameterType::Number, ParameterType::Number];

// The planner chooses the precision and scale of the results.
pub(super) const ALL: &[Function] = &[
    function(":quotient", OPERANDS, Type::NUMERIC, quotient).keeping_scale(),
    function(":product", OPERANDS, Type::NUMERIC, product).keeping_scale(),
    function(":numeric", &[ParameterType::Any], Type::NUMERIC, exact)
        .keeping_scale()
        .refined(Subtype::Numeric),
    function(
        ":float_numeric",
        &[ParameterType::Any],
        Type::NUMERIC,
        |c| match c.result.read(&digits(c))? {
            Value::Int(0) => exact(c),
            rounded => Ok(rounded),
        },
    ),
    // Returns an array unchanged, unless `numeric[]` would round an element.
    function(
        ":numeric_elements",
        &[ParameterType::Any],
        Type::Text,
        |c| {
            for element in crate::list::split(&c.text(0))?.into_iter().flatten() {
                Type::NUMERIC.read_exactly(&element)?;
            }
            Ok(c.values[0].clone())
        },
    )
    .typed_as(0),
    function(
        ":truncated_numeric",
        &[ParameterType::Any],
        Type::NUMERIC,
        truncated,
    ),
    function(":numeric_text", &[ParameterType::Number], Type::Text, |c| {
        Ok(c.sql_type(0).show(&c.values[0]).into())
    })
    .keeping_scale(),
    // The argument has no tag, and so no trailing zeros.
    function(
        ":trim_scale",
        &[ParameterType::Number],
        Type::NUMERIC,
        |c| Ok(c.values[0].clone()),
    )
    .refined(Subtype::Numeric),
    function("pg:scale", &[ParameterType::Number], Type::Int32, |c| {
        Ok(scales(&digits(c)).0.into())
    })
    .keeping_scale(),
    function("pg:min_scale", &[ParameterType::Number], Type::Int32, |c| {
        Ok(scales(&digits(c)).1.into())
    }),
];

/// Converts the argument without rounding it. A float has no scale to keep.
fn exact(call: &mut Call) -> Result<Value> {
    let value = call.result.read_exactly(&digits(call))?;
    Ok(if call.types[0].is_float() {
        value.untagged()
    } else {
        value
    })
}

/// Returns the digits of the argument. As in PostgreSQL, a float has only those that its type guarantees.
fn digits(call: &Call) -> String {
    let precision = match call.types[0] {
        Type::Float32 => f32::DIGITS,
        Type::Float64 => f64::DIGITS,
        _ => return call.sql_type(0).show(&call.values[0]),
    };
    format!("{:.*e}", precision as usize - 1, call.float(0))
}

/// Converts the argument to a decimal, and drops the places that do not fit.
fn truncated(call: &mut Call) -> Result<Value> {
    let text = digits(call);
    let rounded = call.result.read(&text)?.int();

    // The first digit that does not fit shows whether it has been rounded away from zero.
    let mantissa = text.split(['e', 'E']).next().unwrap_or_default();
    let excess = scales(&text).0 - i64::from(call.result.scale());
    let mut digits = mantissa.bytes().rev().filter(u8::is_ascii_digit);
    let is_rounded_up = excess > 0 && digits.nth(excess as usize - 1) >= Some(b'5');
    Ok(Value::Int(
        rounded - rounded.signum() * i128::from(is_rounded_up),
    ))
}

/// Returns the unscaled value and the scale of an argument.
fn operand(call: &Call, at: usize) -> (i128, i32) {
    (
        untagged(call.values[at].int()),
        call.types[at].scale().into(),
    )
}

/// Returns the number of decimal places that an argument shows.
fn shown_scale(call: &Call, at: usize) -> i32 {
    call.sql_type(at).scale_of(call.values[at].int()).into()
}

/// Multiplies a non-negative number by 10 to the power of `digits`, if that is positive.
fn shifted(number: I256, digits: i32) -> Option<I256> {
    let max_digits = i32::from(Type::MAX_DIGITS);
    [digits, digits - max_digits]
        .into_iter()
        .filter(|digits| *digits > 0)
        .try_fold(number, |number, digits| {
            let factor = I256::new(power(digits.min(max_digits) as u8));
            // Two 128-bit factors cannot overflow, and checking is slow.
            if number <= i128::MAX {
                Some(number.wrapping_mul(factor))
            } else {
                number.checked_mul(factor)
            }
        })
}

/// Returns `dividend * 10^digits / divisor`, rounded half away from zero.
fn divide(dividend: I256, divisor: I256, digits: i32) -> Option<i128> {
    let is_negative = dividend.is_negative() != divisor.is_negative();
    let dividend = shifted(dividend.abs(), digits)?;
    let divisor = shifted(divisor.abs(), -digits)?;
    let rounded = dividend.checked_add(divisor >> 1)? / divisor;
    i128::try_from(rounded)
        .ok()
        .map(|rounded| if is_negative { -rounded } else { rounded })
}

/// Returns the position and the value of a number's first digit in base 10,000.
fn leading_digit((number, scale): (i128, i32)) -> (i32, i128) {
    let Some(exponent) = number.abs().checked_ilog10() else {
        return (0, 0);
    };
    let position = (exponent as i32 - scale).div_euclid(4);
    let digit = match scale + 4 * position {
        dropped @ 0.. => number.abs() / power(dropped as u8),
        missing => number.abs() * power(-missing as u8),
    };
    (position, digit)
}

/// Returns the decimal places of a number, without the groups of four zeros that pad an earlier quotient.
fn used_decimals(call: &Call, at: usize) -> i32 {
    if call.subtypes[at] == Subtype::Numeric {
        return shown_scale(call, at);
    }
    let (number, scale) = operand(call, at);
    let mut shorter = (SIGNIFICANT_DIGITS..scale).step_by(4);
    shorter
        .find(|decimals| number % power((scale - decimals) as u8) == 0)
        .unwrap_or(scale)
}

/// Rounds at the same place as PostgreSQL, which keeps at least 16 significant digits, unless the result type has
/// fewer places.
fn quotient(call: &mut Call) -> Result<Value> {
    let dividend = operand(call, 0);
    let divisor = operand(call, 1);
    if divisor.0 == 0 {
        return Err(division_by_zero());
    }
    let this = leading_digit(dividend);
    let other = leading_digit(divisor);
    let position = this.0 - other.0 - i32::from(this.1 <= other.1);
    let scale = i32::from(call.result.scale());
    let decimals = (SIGNIFICANT_DIGITS - 4 * position)
        .max(used_decimals(call, 0))
        .max(used_decimals(call, 1))
        .min(scale);

    let digits = decimals - dividend.1 + divisor.1;
    let quotient = divide(dividend.0.into(), divisor.0.into(), digits)
        .and_then(|quotient| quotient.checked_mul(power((scale - decimals) as u8)));
    Ok(tagged(call, quotient, decimals))
}

fn product(call: &mut Call) -> Result<Value> {
    let this = operand(call, 0);
    let other = operand(call, 1);
    let digits = i32::from(call.result.scale()) - this.1 - other.1;
    let product = divide(
        I256::new(this.0).wrapping_mul(other.0.into()),
        I256::ONE,
        digits,
    );
    let shown = shown_scale(call, 0) + shown_scale(call, 1);
    Ok(tagged(call, product, shown.min(call.result.scale().into())))
}

/// Returns a result that shows `scale` places, or one that the caller rejects as out of range.
fn tagged(call: &Call, result: Option<i128>, scale: i32) -> Value {
    let result = result.filter(|number| call.result.holds(*number));
    Value::Int(result.map_or(i128::MAX, |number| call.result.tagged(number, scale as u8)))
}
