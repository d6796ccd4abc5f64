//! The state of one aggregate, for all groups.

use super::{
    context::Context,
    keys::{ABSENT, Keys},
    memory::check_rows,
    order::Order,
    spill::{Run, SpillFile},
    step::Input,
};
use crate::{
    Array, Batch, Builder, Result, Subtype, Type, Value,
    expr::Var,
    plan::{Aggregate, Fold, SortKey},
    time::Interval,
};
use std::{cmp::Ordering, ops::Range};

pub(super) struct Directory {
    call: Aggregate,
    ty: Type,
    /// For `DISTINCT`: the (group, value) pairs seen so far.
    seen: Keys,
    /// Once `seen` must not grow: the file for the pairs that it lacks, and those that have not been written yet.
    unseen: Option<(Run, Vec<Batch>)>,
    /// The number of skipped rows in each group. Trailing groups with none may be absent.
    left_out: Vec<u64>,
    /// For a sum of `numeric` without a precision: the largest scale in each group.
    scales: Vec<u8>,
    state: State,
    /// The memory used by strings and rows in the state.
    bytes: usize,
}

enum State {
    Count,
    Sum(Vec<i128>),
    FloatSum(Vec<CompensatedSum>),
    /// The sums of values and of their squares.
    Moments(Vec<[CompensatedSum; 2]>),
    Values(Vec<Value>),
    /// The group, argument and other sort keys of each row.
    Rows(Vec<Batch>),
}

/// A compensated sum: a value and its rounding error. With 106 bits of precision, row order almost never affects the
/// 53-bit result.
#[derive(Clone, Copy, Default)]
pub(super) struct CompensatedSum(f64, f64);

impl CompensatedSum {
    pub fn of(number: f64) -> CompensatedSum {
        CompensatedSum(number, 0.0)
    }

    pub fn plus(self, other: CompensatedSum) -> CompensatedSum {
        let sum = self.0 + other.0;
        let addend = sum - self.0;
        CompensatedSum(
            sum,
            self.1 + other.1 + ((self.0 - (sum - addend)) + (other.0 - addend)),
        )
    }

    pub fn times(self, other: CompensatedSum) -> CompensatedSum {
        let product = self.0 * other.0;
        CompensatedSum(
            product,
            self.0.mul_add(other.0, -product) + self.0 * other.1 + self.1 * other.0,
        )
    }

    pub fn value(self) -> f64 {
        if self.0.is_finite() {
            self.0 + self.1
        } else {
            self.0
        }
    }
}

impl Aggregate {
    /// Returns 1 if the argument is also the first sort key, which then needs no column of its own, and otherwise 0.
    fn keys_in_argument(&self) -> usize {
        let is_same = |key: &SortKey| key.expr == self.argument && !key.expr.is_random();
        usize::from(self.order.first().is_some_and(is_same))
    }
}

impl Directory {
    pub fn new(ty: Type, call: Aggregate) -> Directory {
        let state = match call.fold {
            Fold::Count => State::Count,
            Fold::Sum if ty.is_float() => State::FloatSum(Vec::new()),
            Fold::Sum => State::Sum(Vec::new()),
            Fold::Variance(_) => State::Moments(Vec::new()),
            Fold::Min | Fold::Max => State::Values(Vec::new()),
            _ => State::Rows(Vec::new()),
        };
        Directory {
            call,
            ty,
            seen: Keys::default(),
            unseen: None,
            left_out: Vec::new(),
            scales: Vec::new(),
            state,
            bytes: 0,
        }
    }

    pub fn size(&self) -> usize {
        self.bytes
            + self.seen.size()
            + self.left_out.len() * 8
            + self.scales.len()
            + match &self.state {
                State::Count | State::Rows(_) => 0,
                State::Sum(sums) => size_of_val(&sums[..]),
                State::FloatSum(sums) => size_of_val(&sums[..]),
                State::Moments(sums) => size_of_val(&sums[..]),
                State::Values(values) => size_of_val(&values[..]),
            }
    }

    /// Adds rows, each to its group. There are `count` groups so far.
    pub fn add(&mut self, batch: &Batch, groups: &[u32], count: usize) -> Result<()> {
        let mut values = match self.call.fold {
            Fold::Count
                if self
                    .call
                    .argument
                    .value()
                    .is_some_and(|value| !value.is_null())
                    && !self.call.distinct =>
            {
                return Ok(());
            }
            Fold::Sum if self.call.argument.subtype == Subtype::Numeric => {
                let values = self.call.argument.eval_scaled(batch)?;
                self.note_scales(&values, groups, count);
                values.untagged()
            }
            Fold::Sum if !self.call.distinct => self.call.argument.eval_narrow(batch)?,
            _ => self.call.argument.eval_scaled(batch)?,
        };
        let numbered = || Array::ints(groups.iter().map(|group| i64::from(*group)).collect());
        if self.call.distinct {
            let pairs = Batch {
                rows: batch.rows,
                columns: vec![numbered(), values.clone()],
            };
            let mut is_new = vec![false; batch.rows];
            if let Some((_, unseen)) = &mut self.unseen {
                let is_unseen =
                    crate::bits(&self.seen.find(&pairs.columns, batch.rows), |number| {
                        *number == ABSENT
                    });
                unseen.push(
                    pairs.filter(
                        &values
                            .validity()
                            .map_or(is_unseen.clone(), |valid| valid & &is_unseen),
                    ),
                );
            } else {
                for row in self.seen.insert(&pairs.columns, batch.rows).1 {
                    is_new[row as usize] = !values.is_null(row as usize);
                }
            }
            values = values.with_validity(Some(crate::bits(&is_new, |is_new| *is_new)));
            check_rows(self.seen.count())?;
        }
        let valid = values.validity().cloned();
        if let State::Rows(rows) = &mut self.state {
            let keys = self.call.order.iter().skip(self.call.keys_in_argument());
            let keys = keys.map(|key| key.expr.eval_scaled(batch));
            let all = Batch {
                rows: batch.rows,
                columns: [Ok(numbered()), Ok(values)]
                    .into_iter()
                    .chain(keys)
                    .collect::<Result<_>>()?,
            };
            let filtered = valid
                .map_or(all.clone(), |valid| all.filter(&valid))
                .compact();
            self.bytes += filtered.size() + filtered.rows * Order::BYTES_PER_ROW;
            rows.push(filtered);
            return Ok(());
        }
        let Some(valid) = valid else {
            return self.fold(&values, groups, count);
        };
        self.left_out.resize(count, 0);
        (!&valid)
            .true_idx_iter()
            .for_each(|row| self.left_out[groups[row] as usize] += 1);
        self.fold(
            &values.filter(&valid),
            &valid
                .true_idx_iter()
                .map(|row| groups[row])
                .collect::<Vec<_>>(),
            count,
        )
    }

    fn note_scales(&mut self, values: &Array, groups: &[u32], count: usize) {
        let ty = self.call.argument.sql_type();
        self.scales.resize(count, 0);
        for row in (0..groups.len()).filter(|row| !values.is_null(*row)) {
            let scale = &mut self.scales[groups[row] as usize];
            *scale = ty.scale_of(values.int_at(row)).max(*scale);
        }
    }

    fn grow(&mut self, count: usize) {
        match &mut self.state {
            State::Count | State::Rows(_) => {}
            State::Sum(sums) => sums.resize(count, 0),
            State::FloatSum(sums) => sums.resize(count, CompensatedSum::default()),
            State::Moments(sums) => sums.resize(count, Default::default()),
            State::Values(values) => values.resize(count, Value::Null),
        }
    }

    /// Adds values, none of which is null.
    fn fold(&mut self, values: &Array, groups: &[u32], count: usize) -> Result<()> {
        self.grow(count);
        let groups = groups.iter().map(|group| *group as usize);
        match (&mut self.state, values) {
            (State::Count, _) => {}
            (State::Sum(sums), Array::Int(values)) if count == 1 => {
                sums[0] = sums[0].wrapping_add(
                    values
                        .values()
                        .iter()
                        .fold(0i128, |sum, value| sum.wrapping_add((*value).into())),
                )
            }
            (State::Sum(sums), Array::Int(values)) => groups
                .zip(values.values().iter())
                .for_each(|(group, value)| sums[group] = sums[group].wrapping_add((*value).into())),
            (State::Sum(sums), Array::Wide(values)) => {
                for (group, value) in groups.zip(values.values().iter()) {
                    // Leave headroom, so that adding 64-bit values cannot overflow the sum.
                    let sum = sums[group]
                        .checked_add(*value)
                        .filter(|sum| sum.unsigned_abs() < i128::MAX as u128 - (1 << 120));
                    sums[group] = sum.ok_or_else(|| self.ty.out_of_range("a sum"))?;
                }
            }
            (State::FloatSum(sums), Array::Float(values)) => groups
                .zip(values.values().iter())
                .for_each(|(group, value)| {
                    sums[group] = sums[group].plus(CompensatedSum::of(*value))
                }),
            (State::Moments(sums), Array::Float(values)) => {
                for (group, value) in
                    groups.zip(values.values().iter().copied().map(CompensatedSum::of))
                {
                    sums[group] = [
                        sums[group][0].plus(value),
                        sums[group][1].plus(value.times(value)),
                    ];
                }
            }
            (State::Values(best), _) => {
                let ordering = if self.call.fold == Fold::Min {
                    Ordering::Less
                } else {
                    Ordering::Greater
                };
                for (row, group) in groups.enumerate() {
                    if best[group].is_null() || values.compare_with(row, &best[group]) == ordering {
                        let before = std::mem::replace(&mut best[group], values.get(row));
                        self.bytes = self.bytes + best[group].bytes().len() - before.bytes().len();
                    }
                }
            }
            _ => unreachable!("the planner has checked the type"),
        }
        Ok(())
    }

    /// Adds the state of later rows. `groups` has the group here for each group of `other`.
    pub fn merge(&mut self, mut other: Directory, groups: &[u32], count: usize) -> Result<()> {
        self.grow(count);
        other.grow(groups.len());
        self.left_out.resize(
            if other.left_out.is_empty() {
                self.left_out.len()
            } else {
                count
            },
            0,
        );
        let indexes = || groups.iter().map(|group| *group as usize);
        indexes()
            .zip(other.left_out)
            .for_each(|(group, left_out)| self.left_out[group] += left_out);
        if !other.scales.is_empty() {
            self.scales.resize(count, 0);
            for (group, scale) in indexes().zip(other.scales) {
                self.scales[group] = self.scales[group].max(scale);
            }
        }

        match (&mut self.state, other.state) {
            (State::Count, _) => {}
            (State::Sum(_), State::Sum(sums)) => self.fold(
                &Array::Wide(polars_arrow::array::PrimitiveArray::from_vec(sums)),
                groups,
                count,
            )?,
            (State::FloatSum(sums), State::FloatSum(others)) => indexes()
                .zip(others)
                .for_each(|(group, other)| sums[group] = sums[group].plus(other)),
            (State::Moments(sums), State::Moments(others)) => {
                indexes().zip(others).for_each(|(group, other)| {
                    sums[group] = [0, 1].map(|at| sums[group][at].plus(other[at]))
                });
            }
            (State::Values(_), State::Values(mut values)) => {
                let groups: Vec<u32> = groups
                    .iter()
                    .zip(&values)
                    .filter(|(_, value)| !value.is_null())
                    .map(|(group, _)| *group)
                    .collect();
                values.retain(|value| !value.is_null());
                self.fold(&Array::of(self.ty, &values), &groups, count)?;
            }
            _ => unreachable!("only these folds are merged"),
        }
        Ok(())
    }

    /// Keeps the distinct values from growing in memory.
    pub fn spill_to(&mut self, file: &SpillFile) {
        if self.call.distinct && !matches!(self.state, State::Rows(_)) {
            self.seen.finish();
            self.unseen = Some((file.run(), Vec::new()));
        }
    }

    /// Writes the values that are waiting to be spilled.
    pub fn flush(&mut self, context: &mut Context<'_>) -> Result<()> {
        let Some((run, unseen)) = &mut self.unseen else {
            return Ok(());
        };
        unseen
            .drain(..)
            .filter(|pairs| pairs.rows > 0)
            .try_for_each(|pairs| run.write(&pairs, context))
    }

    pub fn forget_seen(&mut self) {
        self.seen = Keys::default();
    }

    /// Adds the distinct ones among the spilled values, which have all been counted as skipped.
    fn add_unseen(
        &mut self,
        run: Run,
        count: usize,
        distinct: fn(Input) -> Input,
        context: &mut Context<'_>,
    ) -> Result<()> {
        let columns = [(0, Type::Int64), (1, self.call.argument.ty)].map(|(id, ty)| Var {
            id,
            ty,
            nullable: false,
            subtype: Subtype::None,
        });
        let mut pairs = distinct(run.into_input(&columns));
        while let Some(pairs) = pairs.next(context)? {
            let groups: Vec<u32> = pairs.columns[0]
                .values()
                .map(|group| group.int() as u32)
                .collect();
            groups
                .iter()
                .for_each(|group| self.left_out[*group as usize] -= 1);
            self.fold(&pairs.columns[1], &groups, count)?;
        }
        Ok(())
    }

    /// Finishes the input, which had `count` groups. `distinct` removes the duplicates among spilled rows.
    pub fn end(
        &mut self,
        count: usize,
        distinct: fn(Input) -> Input,
        context: &mut Context<'_>,
    ) -> Result<()> {
        if let Some((run, _)) = self.unseen.take() {
            self.add_unseen(run, count, distinct, context)?;
        }
        if let State::Rows(batches) = &mut self.state {
            let mut results = vec![Value::Null; count];
            if !batches.is_empty() {
                let all = Batch::concat(std::mem::take(batches));
                check_rows(all.rows)?;
                let keys = all.columns[2 - self.call.keys_in_argument()..]
                    .iter()
                    .zip(&self.call.order)
                    .map(|(array, key)| Order::key(array.clone(), key));
                let order = Order(keys.collect::<Result<_>>()?);
                let (mut rows, ends) = by_group(&all.columns[0], count);
                let mut start = 0;
                for (result, end) in results.iter_mut().zip(ends) {
                    let rows = &mut rows[std::mem::replace(&mut start, end)..end];
                    if !rows.is_empty() {
                        order.select(rows, needed_ranks(&self.call.fold, rows.len()));
                        *result = ordered(&self.call.fold, &all, rows);
                    }
                }
            }
            self.state = State::Values(results);
        }
        self.grow(count);
        self.left_out
            .resize(if self.left_out.is_empty() { 0 } else { count }, 0);
        Ok(())
    }

    /// Returns the results for a range of groups. `sizes` holds the number of rows in each group.
    pub fn results(&mut self, groups: Range<usize>, sizes: &[u64]) -> Result<Array> {
        let mut results = Builder::new(self.ty);
        for group in groups {
            let count = sizes[group] - self.left_out.get(group).unwrap_or(&0);
            results.push(&match (&mut self.state, &self.call.fold) {
                (State::Count, _) => Value::Int(count.into()),
                (State::Values(values), _) => std::mem::take(&mut values[group]),
                _ if count == 0 => Value::Null,
                (State::Sum(sums), _) if self.ty.holds(sums[group]) => {
                    let scale = self.scales.get(group);
                    Value::Int(
                        scale.map_or(sums[group], |scale| self.ty.tagged(sums[group], *scale)),
                    )
                }
                (State::Sum(_), _) => return Err(self.ty.out_of_range("a sum")),
                (State::FloatSum(sums), _) => sums[group].value().into(),
                (State::Moments(sums), Fold::Variance(fewer)) => {
                    variance(sums[group], count, *fewer)
                }
                _ => Value::Null,
            });
        }
        Ok(results.finish())
    }
}

/// Computes a variance from the sums of the values and of their squares. The divisor is `count - fewer`.
pub(super) fn variance([sum, squares]: [CompensatedSum; 2], count: u64, fewer: u8) -> Value {
    if count <= u64::from(fewer) {
        return Value::Null;
    }
    let count = count as f64;
    let spread = squares
        .times(CompensatedSum::of(count))
        .plus(sum.times(sum).times(CompensatedSum::of(-1.0)))
        .value();
    Value::Float(if spread < 0.0 {
        0.0
    } else {
        spread / (count * (count - f64::from(fewer)))
    })
}

/// Returns the rows in order of their groups, by a counting sort, and the end of each group among them.
fn by_group(groups: &Array, count: usize) -> (Vec<u32>, Vec<usize>) {
    let Array::Int(groups) = groups else {
        unreachable!("groups are numbered");
    };
    let groups = || groups.values().iter().map(|group| *group as usize);
    let mut offsets = vec![0; count];
    groups().for_each(|group| offsets[group] += 1);
    let mut total = 0;
    for offset in &mut offsets {
        let size = std::mem::replace(offset, total);
        total += size;
    }

    let mut rows = vec![0; total];
    for (group, row) in groups().zip(0..) {
        rows[offsets[group]] = row;
        offsets[group] += 1;
    }
    (rows, offsets)
}

/// Returns the ranks that a fold reads among `count` sorted rows.
fn needed_ranks(fold: &Fold, count: usize) -> Range<usize> {
    match fold {
        Fold::First => 0..1,
        Fold::DiscretePercentile(share) => {
            let end = ((share * count as f64).ceil() as usize).max(1);
            end - 1..end
        }
        Fold::Percentile(share) => {
            let position = share * (count - 1) as f64;
            position as usize..position.ceil() as usize + 1
        }
        _ => 0..count,
    }
}

/// Folds the rows of one group, which are sorted at the [`needed_ranks`].
fn ordered(fold: &Fold, all: &Batch, rows: &[u32]) -> Value {
    let value = |at: usize| all.columns[1].get(rows[at] as usize);
    match fold {
        Fold::Joined(separator) => Value::Text(
            (0..rows.len())
                .map(|at| value(at).bytes().to_vec())
                .collect::<Vec<_>>()
                .join(&separator[..]),
        ),
        Fold::DiscretePercentile(_) => value(needed_ranks(fold, rows.len()).start),
        Fold::Mode => {
            let runs = rows.chunk_by(|left, other| {
                all.columns[1]
                    .compare(*left as usize, *other as usize)
                    .is_eq()
            });
            let longest = runs.rev().max_by_key(|run| run.len()).unwrap_or(rows);
            all.columns[1].get(longest[0] as usize)
        }
        Fold::Percentile(share) => {
            let position = share * (rows.len() - 1) as f64;
            if let (Value::Int(below), Value::Int(above)) =
                (value(position as usize), value(position.ceil() as usize))
            {
                let part = Interval::unpack(above - below).times(position.fract());
                return part.map(|part| Value::Int(below + part.pack())).into();
            }
            let below = value(position as usize).float();
            let above = value(position.ceil() as usize).float();
            Value::Float(if below == above {
                below
            } else {
                below + (above - below) * position.fract()
            })
        }
        _ => all.columns[all.columns.len() - 1].get(rows[0] as usize),
    }
}
