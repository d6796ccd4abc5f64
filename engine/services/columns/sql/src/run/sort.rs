//! Stable sorting, in memory or by merging runs in a temporary file.

use super::{
    BATCH_ROWS, Context, Input, Reservation, Step,
    memory::check_rows,
    resolve_keys,
    spill::{Run, SpillFile},
};
use crate::{
    Array, Batch, Result, Subtype,
    expr::{Comparison, Expr, Op},
    plan::SortKey,
    scale::untagged,
};
use std::cmp::Ordering;

/// The number of rows of a run that are written and read at once.
const RUN_BLOCK_ROWS: usize = 1024;

pub(super) struct Key {
    array: Array,
    descending: bool,
    nulls_first: bool,
}

/// The sort keys of a set of rows.
pub(super) struct Order(pub Vec<Key>);

impl Order {
    /// The memory overhead of sorting, per row.
    pub const BYTES_PER_ROW: usize = 20;

    pub fn key(mut array: Array, key: &SortKey) -> Result<Key> {
        if let Some(element) = key.expr.sql_type().element() {
            let keys = array
                .values()
                .map(|value| crate::list::sort_key(element.ty, &value));
            array = Array::of(crate::Type::Bytes, &keys.collect::<Result<Vec<_>>>()?);
        }
        if key.expr.subtype == Subtype::Jsonb {
            let keys = array.values().map(|value| crate::json::sort_key(&value));
            array = Array::of(crate::Type::Bytes, &keys.collect::<Result<Vec<_>>>()?);
        }
        Ok(Key {
            array,
            descending: key.descending,
            nulls_first: key.nulls_first,
        })
    }

    pub fn ascending(array: Array) -> Key {
        Key {
            array,
            descending: false,
            nulls_first: false,
        }
    }

    pub fn of(keys: &[SortKey], batch: &Batch) -> Result<Order> {
        Ok(Order(
            keys.iter()
                .map(|key| Order::key(key.expr.eval(batch)?, key))
                .collect::<Result<_>>()?,
        ))
    }

    pub fn compare(&self, left: u32, other: u32) -> Ordering {
        let left = left as usize;
        let other = other as usize;
        let by = |key: &Key| {
            let (order, is_reversed) = match (key.array.is_null(left), key.array.is_null(other)) {
                (false, false) => (key.array.compare(left, other), key.descending),
                (left, other) => (left.cmp(&other), key.nulls_first),
            };
            if is_reversed { order.reverse() } else { order }
        };
        self.0
            .iter()
            .map(by)
            .find(|order| order.is_ne())
            .unwrap_or(Ordering::Equal)
    }

    /// Returns an abbreviated key for a row: an integer that is consistent with the sort order and decides most
    /// comparisons.
    fn prefix(&self, row: usize) -> u64 {
        let Some(Key {
            array,
            descending,
            nulls_first,
        }) = self.0.first()
        else {
            return 0;
        };
        let prefix = match array {
            _ if array.is_null(row) => return if *nulls_first { 0 } else { u64::MAX },
            Array::Bool(array) => array.value(row).into(),
            Array::Int(array) => array.value(row) as u64 ^ 1 << 63,
            Array::Wide(array) => {
                untagged(array.value(row)).clamp(i64::MIN.into(), i64::MAX.into()) as u64 ^ 1 << 63
            }
            Array::Float(array) => crate::value::ordered_bits(array.value(row)),
            Array::Text(array) => array
                .value(row)
                .iter()
                .zip((0..8).rev())
                .map(|(byte, position)| u64::from(*byte) << (8 * position))
                .sum(),
        };
        if *descending { !prefix } else { prefix }
    }

    /// Returns the indexes of the first `limit` rows in sort order.
    fn first(&self, rows: usize, limit: usize) -> Vec<u32> {
        let mut entries: Vec<(u64, u32)> = (0..rows)
            .map(|row| (self.prefix(row), row as u32))
            .collect();
        let order = |left: &(u64, u32), other: &(u64, u32)| {
            left.0
                .cmp(&other.0)
                .then_with(|| self.compare(left.1, other.1).then(left.1.cmp(&other.1)))
        };
        if limit < rows {
            entries.select_nth_unstable_by(limit, order);
            entries.truncate(limit);
        }
        entries.sort_unstable_by(order);
        entries.iter().map(|(_, row)| *row).collect()
    }

    /// Returns the indexes of all rows in sort order.
    pub fn sort(&self, rows: usize) -> Vec<u32> {
        self.first(rows, rows)
    }
}

/// Returns the row indexes in ascending order of these columns, with nulls last.
pub fn sorted_order(keys: Vec<Array>, rows: usize) -> Vec<u32> {
    Order(keys.into_iter().map(Order::ascending).collect()).sort(rows)
}

struct Sort {
    input: Input,
    keys: Vec<SortKey>,
    limit: usize,
    output: Option<Output>,
    memory: Reservation,
}

enum Output {
    /// All rows, and the order in which the remaining ones are returned.
    Sorted(Batch, std::vec::IntoIter<u32>),
    /// Sorted runs, each with the rows that have been read from it but not yet returned.
    Merged(Vec<(Run, Batch)>),
}

pub(super) fn build(mut input: Input, keys: Vec<SortKey>, limit: Option<usize>) -> Input {
    let keys = resolve_keys(keys, &input.columns);
    let columns = input.columns.clone();
    if let Some(rows) = limit {
        input.step.keep_first(keys.clone(), rows);
    }
    let step = Sort {
        input: input.gathered(),
        keys,
        limit: limit.unwrap_or(usize::MAX),
        output: None,
        memory: Reservation::new("sorting"),
    };
    Input {
        step: Box::new(step),
        columns,
    }
}

impl Sort {
    fn first(&self, batches: Vec<Batch>) -> Result<(Batch, Vec<u32>)> {
        let all = Batch::concat(batches);
        check_rows(all.rows)?;
        let first = Order::of(&self.keys, &all)?.first(all.rows, self.limit);
        Ok((all, first))
    }

    /// Returns a condition that holds only for rows that come after the last of these sorted rows.
    fn cutoff(&self, top_rows: &Batch) -> Result<Option<Expr>> {
        let SortKey {
            expr, descending, ..
        } = &self.keys[0];
        if top_rows.rows == 0 || expr.subtype.is_composite() || expr.subtype == Subtype::Jsonb {
            return Ok(None);
        }
        let last = expr.eval(&top_rows.slice(top_rows.rows - 1, 1))?.get(0);
        let comparison = if *descending {
            Comparison::GreaterOrEqual
        } else {
            Comparison::LessOrEqual
        };
        let is_before = Expr::test(
            Op::Compare(comparison),
            vec![expr.clone(), Expr::literal(expr.ty, last)],
        );
        Ok(Some(Expr::test(Op::Not, vec![is_before])))
    }

    fn consume(&mut self, context: &mut Context<'_>) -> Result<Output> {
        let mut batches = vec![self.input.empty()];
        let mut rows = 0;
        let mut is_too_late = None::<Expr>;
        let mut file = None;
        let mut runs = Vec::new();
        while let Some(mut batch) = self.input.next(context)? {
            if let Some(is_too_late) = &is_too_late {
                batch = batch.filter(&!&is_too_late.true_mask(&batch)?);
            }
            rows += batch.rows;
            self.memory.grow(
                context.budget,
                batch.size() + batch.rows * Order::BYTES_PER_ROW,
            )?;

            if rows / 2 > self.limit {
                batches.push(batch);
                let (all, first) = self.first(batches)?;
                let top_rows = all.take(&first).compact();
                self.memory.resize(
                    context.budget,
                    top_rows.size() + top_rows.rows * Order::BYTES_PER_ROW,
                )?;
                (is_too_late, rows, batches) =
                    (self.cutoff(&top_rows)?, top_rows.rows, vec![top_rows]);
            } else if batch.rows > 0 {
                batches.push(batch.compact());
            }
            if self.memory.should_spill(context.budget) {
                file = file.or_else(|| SpillFile::create(context));
                if let Some(file) = &file {
                    runs.push(self.write_run(
                        std::mem::replace(&mut batches, vec![self.input.empty()]),
                        file,
                        context,
                    )?);
                    rows = 0;
                }
            }
        }

        let Some(file) = file else {
            return self
                .first(batches)
                .map(|(all, order)| Output::Sorted(all, order.into_iter()));
        };
        runs.push(self.write_run(batches, &file, context)?);
        Ok(Output::Merged(
            runs.into_iter()
                .map(|run| (run, self.input.empty()))
                .collect(),
        ))
    }

    fn write_run(
        &mut self,
        batches: Vec<Batch>,
        file: &SpillFile,
        context: &mut Context<'_>,
    ) -> Result<Run> {
        let (all, order) = self.first(batches)?;
        let mut run = file.run();
        for rows in order.chunks(RUN_BLOCK_ROWS) {
            run.write(&all.take(rows), context)?;
        }
        self.memory.clear();
        Ok(run)
    }

    /// Returns the rows that no unread row of any run can precede.
    fn merge(&mut self, runs: &mut [(Run, Batch)], context: &mut Context<'_>) -> Result<Batch> {
        // For each pending row: its run, and whether unread rows may directly follow it.
        let mut sources = Vec::new();
        for (number, (run, pending)) in runs.iter_mut().enumerate() {
            if pending.rows < RUN_BLOCK_ROWS / 2
                && let Some(block) = run.read(context)?
            {
                *pending = Batch::concat(vec![std::mem::take(pending), block]).compact();
            }
            sources.extend(
                (1..=pending.rows).map(|count| (number, count == pending.rows && !run.is_empty())),
            );
        }
        let all = Batch::concat(runs.iter().map(|(_, pending)| pending.clone()).collect());
        self.memory
            .resize(context.budget, all.size() + all.rows * Order::BYTES_PER_ROW)?;

        let mut order = Order::of(&self.keys, &all)?.sort(all.rows);
        order.truncate(
            order
                .iter()
                .position(|row| sources[*row as usize].1)
                .map_or(all.rows, |at| at + 1),
        );
        let mut consumed = vec![0; runs.len()];
        order
            .iter()
            .for_each(|row| consumed[sources[*row as usize].0] += 1);
        for ((_, pending), consumed) in runs.iter_mut().zip(consumed) {
            *pending = pending.slice(consumed, usize::MAX);
        }
        Ok(all.take(&order))
    }
}

impl Step for Sort {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        let mut output = self
            .output
            .take()
            .map_or_else(|| self.consume(context), Ok)?;
        let batch = match &mut output {
            Output::Sorted(all, order) => all.take(&order.take(BATCH_ROWS).collect::<Vec<_>>()),
            Output::Merged(runs) => self.merge(runs, context)?.slice(0, self.limit),
        };
        self.limit -= batch.rows;
        self.output = Some(output);
        Ok((batch.rows > 0).then_some(batch))
    }
}
