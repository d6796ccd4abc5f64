//! Checked arithmetic, which fails where the Polars kernels would wrap around.

use crate::{
    Array, Bitmap, Builder, Result, Type, Value, expr::Arithmetic, numeric::division_by_zero,
};
use polars_arrow::{array::PrimitiveArray, compute::utils::combine_validities_and};

/// Applies an operation to two slices, either of which may be a constant. Also returns whether it failed for any row.
fn zip<T: Copy + Default>(
    this: &[T],
    other: &[T],
    operation: impl Fn(T, T) -> (T, bool),
) -> (Vec<T>, bool) {
    match (this, other) {
        (&[this], _) => gather(other.iter().map(|other| operation(this, *other))),
        (_, &[other]) => gather(this.iter().map(|this| operation(*this, other))),
        _ => gather(
            this.iter()
                .zip(other)
                .map(|(this, other)| operation(*this, *other)),
        ),
    }
}

/// Collects the results in a plain loop, so that the failure flag stays in a register.
fn gather<T: Copy + Default>(results: impl ExactSizeIterator<Item = (T, bool)>) -> (Vec<T>, bool) {
    let mut all = vec![T::default(); results.len()];
    let mut has_failed = false;
    for (slot, (result, fails)) in all.iter_mut().zip(results) {
        *slot = result;
        has_failed |= fails;
    }
    (all, has_failed)
}

pub(super) fn compute(op: Arithmetic, this: &Array, other: &Array, ty: Type) -> Result<Array> {
    let validity = both_valid(this, other);
    match (this, other) {
        (Array::Float(this), Array::Float(divisors)) => {
            let this = this.values();
            let other = divisors.values();
            let (results, has_zero) = match op {
                Arithmetic::Add => zip(this, other, |this, other| (this + other, false)),
                Arithmetic::Subtract => zip(this, other, |this, other| (this - other, false)),
                Arithmetic::Multiply => zip(this, other, |this, other| (this * other, false)),
                Arithmetic::Divide => zip(this, other, |this, other| (this / other, other == 0.0)),
                Arithmetic::Remainder => {
                    zip(this, other, |this, other| (this % other, other == 0.0))
                }
            };
            let counts = |row: usize| {
                other[row % other.len()] == 0.0
                    && validity.as_ref().is_none_or(|valid| valid.get_bit(row))
            };
            if has_zero && (0..results.len()).any(counts) {
                return Err(division_by_zero());
            }
            return Ok(Array::Float(
                PrimitiveArray::from_vec(results).with_validity(validity),
            ));
        }
        (Array::Int(this), Array::Int(other)) => {
            let this = this.values();
            let other = other.values();
            let checked = |result: Option<i64>| (result.unwrap_or(0), result.is_none());
            let (results, has_failed) = match op {
                Arithmetic::Add => zip(this, other, i64::overflowing_add),
                Arithmetic::Subtract => zip(this, other, i64::overflowing_sub),
                Arithmetic::Multiply => zip(this, other, i64::overflowing_mul),
                Arithmetic::Divide => {
                    zip(this, other, |this, other| checked(this.checked_div(other)))
                }
                Arithmetic::Remainder => {
                    zip(this, other, |this, other| checked(this.checked_rem(other)))
                }
            };
            // A numeric result type can hold every result that fits in 64 bits.
            if !has_failed
                && (ty.is_number() || results.iter().all(|result| ty.holds((*result).into())))
            {
                return Ok(Array::ints(results).with_validity(validity));
            }
        }
        _ => {}
    }
    row_by_row(op, this, other, ty)
}

/// Computes the result in 128 bits, skipping null rows.
fn row_by_row(op: Arithmetic, this: &Array, other: &Array, ty: Type) -> Result<Array> {
    let mut results = Builder::new(ty);
    for row in 0..this.len().max(other.len()) {
        let (Value::Int(this), Value::Int(other)) = (
            this.get(row.min(this.len() - 1)),
            other.get(row.min(other.len() - 1)),
        ) else {
            results.push(&Value::Null);
            continue;
        };
        let result = match op {
            Arithmetic::Divide | Arithmetic::Remainder if other == 0 => {
                return Err(division_by_zero());
            }
            Arithmetic::Add => this.checked_add(other),
            Arithmetic::Subtract => this.checked_sub(other),
            Arithmetic::Multiply => this.checked_mul(other),
            Arithmetic::Divide => this.checked_div(other),
            Arithmetic::Remainder => this.checked_rem(other),
        };
        let result = result.filter(|result| ty.holds(*result));
        results.push(&Value::Int(result.ok_or_else(|| {
            ty.out_of_range(&format!("the result of {}", op.symbol()))
        })?));
    }
    Ok(results.finish())
}

/// Returns the combined validity of two arrays, either of which may be a constant.
pub(super) fn both_valid(this: &Array, other: &Array) -> Option<Bitmap> {
    let rows = this.len().max(other.len());
    let spread = |array: &Array| {
        array.validity().map(|valid| {
            if valid.len() == rows {
                valid.clone()
            } else {
                Bitmap::new_zeroed(rows)
            }
        })
    };
    combine_validities_and(spread(this).as_ref(), spread(other).as_ref())
}

/// Rejects infinite dates and timestamps, which can only be stored, compared and cast.
pub(super) fn check_finite(array: &Array, ty: Type, operation: &str) -> Result<()> {
    match (array, ty.infinity()) {
        (Array::Int(numbers), Some(infinity))
            if numbers
                .non_null_values_iter()
                .any(|number| i128::from(number).abs() == infinity) =>
        {
            Err(crate::Error::unsupported(format!(
                "{operation} of an infinite {ty}"
            )))
        }
        _ => Ok(()),
    }
}
