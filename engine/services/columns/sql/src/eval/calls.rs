//! Calls scalar functions, which take one row at a time.

use super::arithmetic::check_finite;
use crate::{
    Array, Batch, Builder, ErrorKind, ExternalFunction, Result, Type, Value,
    expr::Expr,
    functions::{Call, Extract, Function},
    scale::untagged,
};
use polars_arrow::array::{BinaryViewArray, MutableBinaryViewArray, PrimitiveArray};
use polars_compute::min_max::MinMaxKernel;
use std::borrow::Cow;

/// The maximum number of bytes of text that a function may return for one batch.
pub(crate) const MAX_TEXT_BYTES: usize = 256 << 20;

/// Returns the result of a function for each row, passed through `convert`, which must treat each row by itself.
pub(super) fn call(
    function: &Function,
    arguments: &[Expr],
    ty: Type,
    batch: &Batch,
    convert: &dyn Fn(Array) -> Result<Array>,
) -> Result<Array> {
    let mut arrays = arguments
        .iter()
        .map(|argument| {
            if function.keeps_scale {
                argument.compute_scaled(batch)
            } else {
                argument.compute(batch)
            }
        })
        .collect::<Result<Vec<_>>>()?;
    let mut call = Call::new(
        arrays.iter().map(|array| array.get(0)).collect(),
        &arguments.iter().map(Expr::sql_type).collect::<Vec<_>>(),
        ty,
    );
    if !function.takes_nulls {
        arguments
            .iter()
            .zip(&arrays)
            .try_for_each(|(argument, array)| check_finite(array, argument.ty, function.name()))?;
    }

    // Dates and codes repeat, and so do the days and hours of timestamps.
    let mut varying = arrays.iter_mut().filter(|array| array.len() > 1);
    if let (Some(array), None) = (varying.next(), varying.next())
        && let Array::Int(numbers) = &*array
        && let Some(distinct) = Distinct::of(numbers, (function.resolution)(&call))
    {
        *array = array.take(&distinct.rows);
        let results =
            convert(call_each(function, &mut call, &arrays, ty)?)?.take(&distinct.indexes);
        if let Array::Text(texts) = &results {
            check_size(function, texts.total_bytes_len())?;
        }
        return Ok(results);
    }
    if let Some(extract) = function.extract
        && let [Array::Text(texts), others @ ..] = &arrays[..]
        && others
            .iter()
            .all(|other| other.len() == 1 && !other.is_null(0))
    {
        return convert(extract_each(extract, &call, texts));
    }
    convert(call_each(function, &mut call, &arrays, ty)?)
}

fn extract_each(extract: Extract, call: &Call, texts: &BinaryViewArray) -> Array {
    let mut results = MutableBinaryViewArray::<[u8]>::with_capacity(texts.len());
    for text in texts {
        let text = text.map(|bytes| {
            // Strict validation is much faster.
            str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed)
        });
        let result = text.as_deref().and_then(|text| extract(call, text));
        results.push(result.as_deref().map(str::as_bytes));
    }
    Array::Text(results.freeze())
}

/// Runs a function for each row of `arrays`. `call` holds the values of the first.
fn call_each(function: &Function, call: &mut Call, arrays: &[Array], ty: Type) -> Result<Array> {
    let mut results = Builder::new(ty);
    let mut bytes = 0;
    for row in 0..arrays.iter().map(Array::len).max().unwrap_or(1) {
        for (value, array) in call
            .values
            .iter_mut()
            .zip(arrays)
            .filter(|(_, array)| array.len() > 1)
        {
            match (value, array) {
                (Value::Text(text), Array::Text(texts)) if !array.is_null(row) => {
                    texts.value(row).clone_into(text)
                }
                (value, _) => *value = array.get(row),
            }
        }
        let result = if function.takes_nulls || !call.values.iter().any(Value::is_null) {
            (function.run)(call)?
        } else {
            Value::Null
        };
        if matches!(result, Value::Int(number) if !ty.holds(untagged(number))) {
            return Err(ty.out_of_range(&format!("the result of {}", function.name())));
        }
        bytes += result.bytes().len();
        check_size(function, bytes)?;
        results.push(&result);
    }
    Ok(results.finish())
}

fn check_size(function: &Function, bytes: usize) -> Result<()> {
    if bytes <= MAX_TEXT_BYTES {
        return Ok(());
    }
    Err(ErrorKind::Memory.because(format!(
        "{} returns more than {MAX_TEXT_BYTES} bytes for one batch of rows",
        function.name()
    )))
}

/// The distinct intervals that the numbers of an array fall into. Nulls count as one more.
struct Distinct {
    /// The first row of each, in ascending order.
    rows: Vec<u32>,
    /// For each row, the index of its interval in `rows`.
    indexes: Vec<u32>,
}

impl Distinct {
    /// Groups numbers by the intervals between the multiples of `width`. Returns `None` unless they span few enough.
    fn of(numbers: &PrimitiveArray<i64>, width: i64) -> Option<Distinct> {
        let (min, max) = numbers.min_max_ignore_nan_kernel()?;
        let first = min.div_euclid(width);
        let count = max.div_euclid(width).abs_diff(first).saturating_add(1);
        if count > numbers.len() as u64 / 2 {
            return None;
        }

        let null_slot = count as usize;
        let mut slots = vec![Array::NO_ROW; null_slot + 1];
        let mut rows = Vec::new();
        // Rows in time order stay in one interval for long, which saves the division.
        let mut last = (0, i128::from(first) * i128::from(width));
        let indexes = numbers.iter().zip(0..).map(|(number, row)| {
            let slot = number.map_or(null_slot, |number| {
                if !(0..i128::from(width)).contains(&(i128::from(*number) - last.1)) {
                    let interval = number.div_euclid(width);
                    last = (
                        (interval - first) as usize,
                        i128::from(interval) * i128::from(width),
                    );
                }
                last.0
            });
            if slots[slot] == Array::NO_ROW {
                slots[slot] = rows.len() as u32;
                rows.push(row);
            }
            slots[slot]
        });
        let indexes = indexes.collect();
        Some(Distinct { rows, indexes })
    }
}

pub(super) fn call_external(
    function: &ExternalFunction,
    arguments: &[Expr],
    batch: &Batch,
) -> Result<Array> {
    let columns = arguments
        .iter()
        .map(|argument| argument.eval(batch))
        .collect::<Result<_>>()?;
    let arguments = Batch {
        rows: batch.rows,
        columns,
    };
    let mut results = Builder::new(function.result.ty);
    for values in (0..batch.rows).map(|row| arguments.row(row)) {
        results.push(&if values.iter().any(Value::is_null) {
            Value::Null
        } else {
            (function.run)(&values)?
        });
    }
    Ok(results.finish())
}
