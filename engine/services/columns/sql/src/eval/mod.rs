//! Evaluates expressions over a batch. A single-row result represents a constant for all rows.

mod arithmetic;
mod build;
mod calls;
mod cast;

use crate::{
    Array, Batch, Bitmap, Builder, ErrorKind, Result, Subtype, Type, Value,
    array::ViewCache,
    bits,
    convert::cast_value,
    expr::{Arithmetic, Comparison, Expr, Kind, Op},
};
use arithmetic::{both_valid, check_finite};
pub use build::cast;
pub(crate) use calls::MAX_TEXT_BYTES;
use polars_arrow::{array::PrimitiveArray, compute::utils::combine_validities_and};
use polars_compute::comparisons::{TotalEqKernel, TotalOrdKernel};
use std::sync::atomic::Ordering;

/// The maximum length of an `IN` list that is searched linearly.
const SHORT_LIST: usize = 6;

impl Expr {
    /// Evaluates the expression for each row.
    pub fn eval(&self, batch: &Batch) -> Result<Array> {
        Ok(self.compute(batch)?.spread(batch.rows))
    }

    /// Evaluates the expression for each row. A `numeric` without a precision keeps its [scale](crate::scale).
    pub fn eval_scaled(&self, batch: &Batch) -> Result<Array> {
        Ok(self.widened(self.compute_scaled(batch)?).spread(batch.rows))
    }

    /// Evaluates the expression for each row. Wide decimals may be stored in 64 bits.
    pub fn eval_narrow(&self, batch: &Batch) -> Result<Array> {
        Ok(self.compute_narrow(batch)?.spread(batch.rows))
    }

    /// Returns the rows for which a condition is true.
    pub fn true_mask(&self, batch: &Batch) -> Result<Bitmap> {
        Ok(self.eval(batch)?.true_mask())
    }

    fn compute(&self, batch: &Batch) -> Result<Array> {
        Ok(self.widened(self.compute_narrow(batch)?))
    }

    fn widened(&self, array: Array) -> Array {
        match array {
            Array::Int(narrow) if self.ty.is_wide() => {
                let wide = narrow
                    .values()
                    .iter()
                    .map(|number| i128::from(*number))
                    .collect();
                Array::Wide(
                    PrimitiveArray::from_vec(wide).with_validity(narrow.validity().cloned()),
                )
            }
            array => array,
        }
    }

    fn compute_scaled(&self, batch: &Batch) -> Result<Array> {
        if self.subtype == Subtype::Numeric {
            self.compute_node(batch)
        } else {
            self.compute_narrow(batch)
        }
    }

    /// Keeps wide decimals in 64 bits where possible: most values are small, and 64-bit arithmetic is several times
    /// faster.
    fn compute_narrow(&self, batch: &Batch) -> Result<Array> {
        self.compute_node(batch).map(Array::untagged)
    }

    /// Tags a result with the scale of each row, if its type has one.
    fn with_scales(&self, result: Array, scale: impl Fn(usize) -> u8) -> Array {
        if self.subtype == Subtype::Numeric {
            result.tagged(self.ty, scale)
        } else {
            result
        }
    }

    fn compute_arithmetic(&self, op: Arithmetic, sides: &[Expr], batch: &Batch) -> Result<Array> {
        let operand = |side: &Expr| {
            let array = side.compute_scaled(batch)?;
            check_finite(&array, side.ty, op.symbol()).map(|()| array)
        };
        let operands = [operand(&sides[0])?, operand(&sides[1])?];
        let [left, right] = operands.clone().map(Array::untagged);
        let result = arithmetic::compute(op, &left, &right, self.ty)?;

        Ok(self.with_scales(result, |row| {
            let [left, right] =
                [0, 1].map(|side| sides[side].sql_type().scale_of(operands[side].int_at(row)));
            if op == Arithmetic::Multiply {
                left + right
            } else {
                left.max(right)
            }
        }))
    }

    fn compute_cast(&self, operand: &Expr, batch: &Batch) -> Result<Array> {
        let from = operand.sql_type();
        let convert = |input: Array| {
            let untagged = input.clone().untagged();
            let result = cast::cast_narrow(&untagged, from.ty, self.ty)?;
            let scaled = if operand.subtype == Subtype::Numeric {
                input
            } else {
                untagged
            };
            Ok(self.with_scales(result, |row| from.scale_of(scaled.int_at(row))))
        };
        match &operand.kind {
            // A function runs once for repeated arguments, and so does its cast.
            Kind::Call(Op::Function(function), arguments) => {
                calls::call(function, arguments, operand.ty, batch, &convert)
            }
            _ => convert(operand.compute_node(batch)?),
        }
    }

    /// Computes values that may be tagged with their scales.
    fn compute_node(&self, batch: &Batch) -> Result<Array> {
        let (op, arguments) = match &self.kind {
            _ if batch.rows == 0 => return Ok(Builder::new(self.ty).finish()),
            Kind::Column(index) => return Ok(batch.columns[*index].clone()),
            Kind::Literal(Value::Int(number)) if i64::try_from(*number).is_ok() => {
                return Ok(Array::ints(vec![*number as i64]));
            }
            Kind::Literal(value) => return Ok(Array::of(self.ty, [value])),
            Kind::Parameter(number) => {
                return Err(ErrorKind::Invalid
                    .because(format!("no value supplied for parameter ${}", number + 1)));
            }
            Kind::Operand(_) => {
                return Err(crate::Error::unsupported("a random value in this position"));
            }
            Kind::Call(op, arguments) => (op, arguments),
        };
        let first = || arguments[0].compute(batch);
        match op {
            Op::And | Op::Or => logic(op, arguments, batch),
            Op::Not => first().map(|array| tested(&array, !&array.true_mask())),
            Op::IsNull => first().map(|array| {
                Array::bools(
                    array
                        .validity()
                        .map_or_else(|| Bitmap::new_zeroed(array.len()), |valid| !valid),
                )
            }),
            Op::Compare(comparison) => Ok(compare(
                *comparison,
                &first()?,
                &arguments[1].compute(batch)?,
            )),
            Op::Arithmetic(op) => self.compute_arithmetic(*op, arguments, batch),
            Op::Cast => self.compute_cast(&arguments[0], batch),
            Op::TryCast => {
                let values: Vec<Value> = first()?
                    .values()
                    .map(|value| cast_value(value, arguments[0].ty, self.ty).unwrap_or_default())
                    .collect();
                Ok(Array::of(self.ty, &values))
            }
            // `FILTER` and most uses of `CASE` only select between columns and constants.
            Op::Case
                if let [condition, then, otherwise] = &arguments[..]
                    && then.is_leaf()
                    && otherwise.is_leaf() =>
            {
                let mask = condition.true_mask(batch)?;
                select(&mask, then, otherwise, batch)
            }
            Op::Case | Op::Coalesce => choose(op, arguments, batch),
            Op::In(values) => {
                first().map(|array| tested(&array, among(&array, arguments[0].ty, values)))
            }
            Op::Matches(pattern) => first().map(|array| tested(&array, pattern.matches(&array))),
            Op::Among(keys) => first().map(|array| tested(&array, keys.contains(&array))),
            Op::Function(function) => calls::call(function, arguments, self.ty, batch, &Ok),
            Op::External(function) => calls::call_external(function, arguments, batch),
            Op::Let(number) => {
                let mut batch = batch.clone();
                let mut body = arguments[1].clone();
                body.replace(&mut |part| {
                    (part.kind == Kind::Operand(*number)).then_some(Expr {
                        kind: Kind::Column(batch.columns.len()),
                        ..*part
                    })
                });
                batch.columns.push(arguments[0].eval_scaled(&batch)?);
                body.compute_scaled(&batch)
            }
            Op::Random(counter) => {
                let first = counter.0.fetch_add(batch.rows as u64, Ordering::Relaxed);
                let draw = |row| {
                    (xxhash_rust::xxh3::xxh3_64(&first.wrapping_add(row).to_le_bytes()) >> 11)
                        as f64
                        / (1u64 << 53) as f64
                };
                Ok(Array::Float(PrimitiveArray::from_vec(
                    (0..batch.rows as u64).map(draw).collect(),
                )))
            }
        }
    }

    /// Returns whether the expression is a column or a constant, which can be evaluated for any row at no cost.
    fn is_leaf(&self) -> bool {
        matches!(self.kind, Kind::Column(_) | Kind::Literal(_))
    }

    /// Evaluates the expression for the given rows only, since other rows might cause an error.
    fn eval_at(&self, batch: &Batch, rows: &[u32]) -> Result<Array> {
        if rows.len() == batch.rows {
            return self.eval_scaled(batch);
        }
        let used = self.columns();
        let column = |(index, array): (usize, &Array)| {
            if used.contains(&index) {
                array.take(rows)
            } else {
                array.clone()
            }
        };
        self.eval_scaled(&Batch {
            rows: rows.len(),
            columns: batch.columns.iter().enumerate().map(column).collect(),
        })
    }
}

/// Builds the result of a predicate, which is null wherever its argument is null.
fn tested(argument: &Array, result: Bitmap) -> Array {
    Array::bools(result).with_validity(argument.validity().cloned())
}

/// Evaluates `AND` or `OR` with SQL's three-valued logic.
fn logic(op: &Op, arguments: &[Expr], batch: &Batch) -> Result<Array> {
    let mut decided = Bitmap::new_zeroed(batch.rows);
    let mut unknown = Bitmap::new_zeroed(batch.rows);
    for argument in arguments {
        let array = argument.eval(batch).or_else(|_| {
            // Rows whose result is already known must not cause an error, as in `x <> 0 AND 1 / x > 1`.
            let open: Vec<u32> = (!&decided).true_idx_iter().map(|row| row as u32).collect();
            let mut indexes = vec![Array::NO_ROW; batch.rows];
            (0..)
                .zip(&open)
                .for_each(|(index, row)| indexes[*row as usize] = index);
            argument
                .eval_at(batch, &open)
                .map(|array| array.take(&indexes))
        })?;
        let decides = if *op == Op::Or {
            array.true_mask()
        } else {
            tested(&array, !&array.true_mask()).true_mask()
        };
        decided = &decided | &decides;
        if let Some(valid) = array.validity() {
            unknown = &unknown | &!valid;
        }
    }
    let validity = (unknown.set_bits() > 0).then(|| &decided | &!&unknown);
    Ok(Array::bools(if *op == Op::Or { decided } else { !&decided }).with_validity(validity))
}

/// Returns the values of `then` in the rows of `mask`, and those of `otherwise` in the others.
fn select(mask: &Bitmap, then: &Expr, otherwise: &Expr, batch: &Batch) -> Result<Array> {
    if otherwise.value().is_some_and(Value::is_null) {
        let values = then.eval_scaled(batch)?;
        let validity = combine_validities_and(values.validity(), Some(mask));
        return Ok(values.with_validity(validity));
    }

    let evaluate = |expr: &Expr| expr.compute_scaled(batch).map(|array| expr.widened(array));
    let sides = [evaluate(otherwise)?, evaluate(then)?];
    let starts = [0, sides[0].len()];
    // A constant has one row.
    let strides = sides.each_ref().map(|side| usize::from(side.len() > 1));
    let indexes = mask.iter().map(usize::from).enumerate();
    let indexes: Vec<u32> = indexes
        .map(|(row, side)| (starts[side] + row * strides[side]) as u32)
        .collect();
    Ok(Array::concat(&sides).take(&indexes))
}

/// Evaluates `CASE` or `coalesce`. Each branch is evaluated only for the rows that reach it.
fn choose(op: &Op, arguments: &[Expr], batch: &Batch) -> Result<Array> {
    let mut open: Vec<u32> = (0..batch.rows as u32).collect();
    let mut results = Vec::new();
    let mut indexes = vec![0; batch.rows];
    let mut length = 0;
    let branches = arguments.chunks(if *op == Op::Case { 2 } else { 1 });
    let last = branches.len() - 1;
    for (number, branch) in branches.enumerate() {
        let first = branch[0].eval_at(batch, &open)?;
        let selected = match branch {
            [_, _] => Some(first.true_mask()),
            _ => first.validity().filter(|_| number < last).cloned(),
        };
        let chosen = match &selected {
            None => std::mem::take(&mut open),
            Some(selected) => {
                let chosen = selected.true_idx_iter().map(|at| open[at]).collect();
                open = (!selected).true_idx_iter().map(|at| open[at]).collect();
                chosen
            }
        };
        results.push(match (branch, &selected) {
            ([_, result], _) => result.eval_at(batch, &chosen)?,
            (_, Some(selected)) => first.filter(selected),
            (_, None) => first,
        });
        for row in chosen {
            indexes[row as usize] = length;
            length += 1;
        }
        if open.is_empty() {
            break;
        }
    }
    Ok(Array::concat(&results).take(&indexes))
}

fn compare(comparison: Comparison, this: &Array, other: &Array) -> Array {
    fn kernel<A: TotalEqKernel + TotalOrdKernel<Scalar = <A as TotalEqKernel>::Scalar>>(
        comparison: Comparison,
        this: &A,
        other: &A,
        constant: &<A as TotalEqKernel>::Scalar,
    ) -> Bitmap {
        match (comparison, this.len() == other.len()) {
            (Comparison::Equal, true) => this.tot_eq_kernel(other),
            (Comparison::NotEqual, true) => this.tot_ne_kernel(other),
            (Comparison::Less, true) => this.tot_lt_kernel(other),
            (Comparison::LessOrEqual, true) => this.tot_le_kernel(other),
            (Comparison::Greater, true) => this.tot_gt_kernel(other),
            (Comparison::GreaterOrEqual, true) => this.tot_ge_kernel(other),
            (Comparison::Equal, false) => this.tot_eq_kernel_broadcast(constant),
            (Comparison::NotEqual, false) => this.tot_ne_kernel_broadcast(constant),
            (Comparison::Less, false) => this.tot_lt_kernel_broadcast(constant),
            (Comparison::LessOrEqual, false) => this.tot_le_kernel_broadcast(constant),
            (Comparison::Greater, false) => this.tot_gt_kernel_broadcast(constant),
            (Comparison::GreaterOrEqual, false) => this.tot_ge_kernel_broadcast(constant),
        }
    }
    let result = match (this, other) {
        _ if this.len() < other.len() => return compare(comparison.swapped(), other, this),
        (Array::Bool(this), Array::Bool(other)) => kernel(comparison, this, other, &other.value(0)),
        // The Polars kernel uses SIMD only with a nightly compiler.
        (Array::Int(numbers), Array::Int(other)) if other.len() == 1 => {
            let numbers = numbers.values();
            let other = other.value(0);
            match comparison {
                Comparison::Equal => bits(numbers, |number| *number == other),
                Comparison::NotEqual => bits(numbers, |number| *number != other),
                Comparison::Less => bits(numbers, |number| *number < other),
                Comparison::LessOrEqual => bits(numbers, |number| *number <= other),
                Comparison::Greater => bits(numbers, |number| *number > other),
                Comparison::GreaterOrEqual => bits(numbers, |number| *number >= other),
            }
        }
        (Array::Int(this), Array::Int(other)) => kernel(comparison, this, other, &other.value(0)),
        (Array::Wide(this), Array::Wide(other)) => kernel(comparison, this, other, &other.value(0)),
        (Array::Float(this), Array::Float(other)) => {
            kernel(comparison, this, other, &other.value(0))
        }
        (Array::Text(this), Array::Text(other)) => kernel(comparison, this, other, other.value(0)),
        _ => unreachable!("both operands have the same type"),
    };
    Array::bools(result).with_validity(both_valid(this, other))
}

fn among(array: &Array, ty: Type, values: &[Value]) -> Bitmap {
    match array {
        _ if values.len() <= SHORT_LIST => {
            let equal = values.iter().map(|value| {
                compare(Comparison::Equal, array, &Array::of(ty, [value])).true_mask()
            });
            equal.fold(Bitmap::new_zeroed(array.len()), |any, bitmap| {
                &any | &bitmap
            })
        }
        Array::Int(numbers) => bits(numbers.values(), |number| {
            values
                .binary_search_by_key(&i128::from(*number), Value::int)
                .is_ok()
        }),
        Array::Text(texts) => {
            let mut known = ViewCache::default();
            let is_listed = |row| {
                values
                    .binary_search_by_key(&texts.value(row), Value::bytes)
                    .is_ok()
            };
            let views = texts.views().iter().enumerate();
            views
                .map(|(row, view)| *known.get(view, || is_listed(row)))
                .collect()
        }
        _ => (0..array.len())
            .map(|row| {
                values
                    .binary_search_by(|value| array.compare_with(row, value).reverse())
                    .is_ok()
            })
            .collect(),
    }
}
