//! The result types of numeric operations.

use super::{build::function_call, coerce::narrowest};
use crate::{
    Subtype, Type,
    expr::{Arithmetic, Expr, Op},
};

/// The range of the number of decimal places in a result that must be rounded.
const MIN_SCALE: u8 = 18;
const MAX_SCALE: u8 = 20;
/// The maximum number of decimal places in an exact product.
const MAX_PRODUCT_SCALE: u8 = 30;

/// Returns the type of a rounded result with up to `integer_digits` digits before the point.
fn rounded_type(integer_digits: u8, operands: [&Expr; 2]) -> Type {
    let decimals = Type::MAX_DIGITS.saturating_sub(integer_digits);
    let decimals = decimals.clamp(MIN_SCALE, MAX_SCALE);
    // Only a declared type has more places than a rounded result.
    let declared = operands.map(|operand| operand.ty.scale()).into_iter();
    let declared = declared.filter(|scale| *scale > MAX_SCALE);
    Type::decimal(integer_digits, declared.fold(decimals, u8::max))
}

/// Builds a decimal division whose result has up to `integer_digits` digits before the point.
pub(super) fn quotient(integer_digits: u8, dividend: Expr, divisor: Expr) -> Expr {
    let ty = rounded_type(integer_digits, [&dividend, &divisor]);
    function_call(":quotient", ty, vec![dividend, divisor])
}

/// Builds a numeric operation. Integers yield a `bigint`, decimals a decimal, and floats a `double precision`.
pub(super) fn numbers(op: Arithmetic, left: Expr, right: Expr) -> Expr {
    let call = |ty, left, right| Expr::call(Op::Arithmetic(op), ty, vec![left, right]);
    let digits = narrowest(&left).digits().zip(narrowest(&right).digits());
    let Some(((left_whole, left_scale), (right_whole, right_scale))) = digits else {
        let ty = Type::Float64;
        return call(ty, left.cast(ty), right.cast(ty));
    };

    match op {
        _ if left.ty.is_integer() && right.ty.is_integer() => call(Type::Int64, left, right),
        Arithmetic::Multiply => {
            let integer_digits = left_whole + right_whole;
            let scale = left_scale + right_scale;
            let rounded = rounded_type(integer_digits, [&left, &right]);
            let has_quotient = left_scale.max(right_scale) >= MIN_SCALE;
            if scale <= rounded.scale() || scale <= MAX_PRODUCT_SCALE && !has_quotient {
                call(Type::decimal(integer_digits, scale), left, right)
            } else {
                function_call(":product", rounded, vec![left, right])
            }
        }
        Arithmetic::Divide => quotient(left_whole + right_scale, left, right),
        Arithmetic::Add | Arithmetic::Subtract | Arithmetic::Remainder => {
            let scale = left_scale.max(right_scale);
            let has_scale = [left.subtype, right.subtype].contains(&Subtype::Numeric);
            let scaled = |side: Expr, integer_digits| match side.ty.scale() {
                own if own == scale => side,
                _ if has_scale => side.rescaled(Type::Decimal(Type::MAX_DIGITS, scale)),
                _ => side.cast(Type::decimal(integer_digits, scale)),
            };
            call(
                Type::decimal(left_whole.max(right_whole) + 1, scale),
                scaled(left, left_whole),
                scaled(right, right_whole),
            )
        }
    }
}
