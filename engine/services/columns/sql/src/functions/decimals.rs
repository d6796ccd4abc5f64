//! Decimal quotients and products that need rounding. They are computed in 256 bits.

use super::{Call, Function, Takes, function};
use crate::{Result, Type, Value, eval::division_by_zero, types::power};
use ethnum::I256;

const SIGNIFICANT_DIGITS: i32 = 16;
const OPERANDS: &[Takes] = &[Takes::Number, Takes::Number];

// The planner chooses the precision and scale of the results.
pub(super) const ALL: &[Function] = &[
    function(":quotient", OPERANDS, Type::NUMERIC, quotient),
    function(":product", OPERANDS, Type::NUMERIC, product),
];

/// Returns the unscaled value and the scale of an argument.
fn operand(call: &Call, at: usize) -> (i128, i32) {
    (call.values[at].int(), call.types[at].scale().into())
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
fn used_places((number, scale): (i128, i32)) -> i32 {
    let mut shorter = (SIGNIFICANT_DIGITS..scale).step_by(4);
    shorter
        .find(|places| number % power((scale - places) as u8) == 0)
        .unwrap_or(scale)
}

/// Rounds at the same place as PostgreSQL, which keeps at least 16 significant digits, unless the result type has
/// fewer places.
fn quotient(call: &mut Call) -> Result<Value> {
    let (dividend, divisor) = (operand(call, 0), operand(call, 1));
    if divisor.0 == 0 {
        return Err(division_by_zero());
    }
    let (one, other) = (leading_digit(dividend), leading_digit(divisor));
    let position = one.0 - other.0 - i32::from(one.1 <= other.1);
    let scale = i32::from(call.result.scale());
    let places = (SIGNIFICANT_DIGITS - 4 * position)
        .max(used_places(dividend))
        .max(used_places(divisor))
        .min(scale);

    let digits = places - dividend.1 + divisor.1;
    let quotient = divide(dividend.0.into(), divisor.0.into(), digits)
        .and_then(|quotient| quotient.checked_mul(power((scale - places) as u8)));
    Ok(Value::Int(quotient.unwrap_or(i128::MAX)))
}

fn product(call: &mut Call) -> Result<Value> {
    let (one, other) = (operand(call, 0), operand(call, 1));
    let digits = i32::from(call.result.scale()) - one.1 - other.1;
    let product = divide(
        I256::new(one.0).wrapping_mul(other.0.into()),
        I256::ONE,
        digits,
    );
    Ok(Value::Int(product.unwrap_or(i128::MAX)))
}
