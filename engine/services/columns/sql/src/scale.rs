//! The scale of a `numeric` without a precision: the number of decimal places that each value shows.
//!
//! All values of a column have the same number of places in their representation, so `1.5` and `1.50` are the same
//! integer. A value that shows trailing zeros is therefore *tagged*: its scale is kept in the upper bits of its 128, in
//! a range that no decimal of 38 digits reaches. Any other value is unchanged, and shows no trailing zeros.
//!
//! ```text
//! magnitude of a tagged value:   11 | scale (6 bits) | magnitude of the number (119 bits)
//! ```
//!
//! Tags pass through tables, projections and joins like any other bits. [`Expr::eval`](crate::expr::Expr::eval) removes
//! them, so that comparisons, keys and functions see only numbers. Whatever keeps a scale asks for it with
//! [`Expr::eval_scaled`](crate::expr::Expr::eval_scaled).

use crate::{Array, SqlType, Subtype, Type, Value, numeric::without_zeros};
use polars_arrow::array::PrimitiveArray;

const NUMBER_BITS: u32 = 119;
const NUMBER_MASK: u128 = (1 << NUMBER_BITS) - 1;
/// The smallest magnitude of a tagged value.
const TAGGED: u128 = 0b11 << 125;
const _: () = assert!(TAGGED > 10u128.pow(Type::MAX_DIGITS as u32));

/// Returns the scale in the tag of a value, if it has one.
fn tag(number: i128) -> Option<u8> {
    let scale = number.unsigned_abs().checked_sub(TAGGED)? >> NUMBER_BITS;
    // Saturated results have all bits set, and must stay out of range.
    (scale <= u128::from(Type::MAX_DIGITS)).then_some(scale as u8)
}

/// Returns a number without its tag.
pub(crate) fn untagged(number: i128) -> i128 {
    match tag(number) {
        Some(_) => number.signum() * (number.unsigned_abs() & NUMBER_MASK) as i128,
        None => number,
    }
}

impl Type {
    /// Returns an untagged number that shows `scale` places, or more if it needs them.
    ///
    /// A number of 36 digits or more leaves no room for a tag, and shows no trailing zeros.
    pub fn tagged(self, number: i128, scale: u8) -> i128 {
        let magnitude = number.unsigned_abs();
        let scale = scale.min(Type::MAX_DIGITS);
        let has_room = self.is_wide() && magnitude <= NUMBER_MASK;
        if !has_room || scale <= without_zeros(number, self.scale()).1 {
            return number;
        }
        let magnitude = (TAGGED | u128::from(scale) << NUMBER_BITS | magnitude) as i128;
        if number < 0 { -magnitude } else { magnitude }
    }

    /// Returns a value of a `numeric` without a precision that shows `scale` places.
    pub fn with_scale(self, value: Value, scale: i64) -> Value {
        match value {
            Value::Int(number) => {
                let scale = scale.clamp(0, Type::MAX_DIGITS.into()) as u8;
                Value::Int(self.tagged(untagged(number), scale))
            }
            other => other,
        }
    }
}

impl SqlType {
    /// Returns the number of decimal places that a value shows.
    pub(crate) fn scale_of(self, number: i128) -> u8 {
        match self.subtype {
            Subtype::Numeric => {
                tag(number).unwrap_or_else(|| without_zeros(number, self.ty.scale()).1)
            }
            _ => self.ty.scale(),
        }
    }
}

impl Value {
    /// Returns the value without the scale of a `numeric` that has no precision.
    #[must_use]
    pub fn untagged(self) -> Value {
        match self {
            Value::Int(number) => Value::Int(untagged(number)),
            other => other,
        }
    }
}

impl Array {
    /// Returns the values without the scales of a `numeric` that has no precision.
    #[must_use]
    pub fn untagged(self) -> Array {
        match &self {
            Array::Wide(numbers)
                if numbers.values().iter().any(|number| tag(*number).is_some()) =>
            {
                let plain = numbers.values().iter().copied().map(untagged).collect();
                Array::Wide(PrimitiveArray::from_vec(plain)).with_validity(self.validity().cloned())
            }
            _ => self,
        }
    }

    /// Returns the integer in a row, which is arbitrary if the row is null. A single row stands for all rows.
    pub(crate) fn int_at(&self, row: usize) -> i128 {
        let row = row.min(self.len() - 1);
        match self {
            Array::Int(numbers) => numbers.value(row).into(),
            Array::Wide(numbers) => numbers.value(row),
            _ => 0,
        }
    }

    /// Tags the numbers of type `ty` with the scale of each row.
    pub(crate) fn tagged(self, ty: Type, scale: impl Fn(usize) -> u8) -> Array {
        if !ty.is_wide() {
            return self;
        }
        let numbers = (0..self.len()).map(|row| ty.tagged(self.int_at(row), scale(row)));
        Array::Wide(PrimitiveArray::from_vec(numbers.collect()))
            .with_validity(self.validity().cloned())
    }
}
