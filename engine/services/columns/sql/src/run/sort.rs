//! Stable in-memory sorting.

use super::{BATCH_ROWS, Context, Input, Reservation, Step, memory::check_rows, placed_keys};
use crate::{Array, Batch, Result, plan::SortKey};
use std::cmp::Ordering;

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

    pub fn key(array: Array, key: &SortKey) -> Key {
        Key {
            array,
            descending: key.descending,
            nulls_first: key.nulls_first,
        }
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
                .map(|key| Ok(Order::key(key.expr.eval(batch)?, key)))
                .collect::<Result<_>>()?,
        ))
    }

    pub fn compare(&self, one: u32, other: u32) -> Ordering {
        let (one, other) = (one as usize, other as usize);
        let by = |key: &Key| {
            let (order, is_reversed) = match (key.array.is_null(one), key.array.is_null(other)) {
                (false, false) => (key.array.compare(one, other), key.descending),
                (one, other) => (one.cmp(&other), key.nulls_first),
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
                array.value(row).clamp(i64::MIN.into(), i64::MAX.into()) as u64 ^ 1 << 63
            }
            Array::Float(array) => match array.value(row) + 0.0 {
                number if number.is_nan() => u64::MAX,
                number if number < 0.0 => !number.to_bits(),
                number => number.to_bits() | 1 << 63,
            },
            Array::Text(array) => array
                .value(row)
                .iter()
                .zip((0..8).rev())
                .map(|(byte, place)| u64::from(*byte) << (8 * place))
                .sum(),
        };
        if *descending { !prefix } else { prefix }
    }

    /// Returns the indexes of the first `most` rows in sort order.
    fn first(&self, rows: usize, most: usize) -> Vec<u32> {
        let mut entries: Vec<(u64, u32)> = (0..rows)
            .map(|row| (self.prefix(row), row as u32))
            .collect();
        let order = |one: &(u64, u32), other: &(u64, u32)| {
            one.0
                .cmp(&other.0)
                .then_with(|| self.compare(one.1, other.1).then(one.1.cmp(&other.1)))
        };
        if most < rows {
            entries.select_nth_unstable_by(most, order);
            entries.truncate(most);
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
    most: usize,
    sorted: Option<(Batch, std::vec::IntoIter<u32>)>,
    memory: Reservation,
}

pub(super) fn build(input: Input, keys: Vec<SortKey>, most: Option<usize>) -> Input {
    let (keys, columns, memory) = (
        placed_keys(keys, &input.columns),
        input.columns.clone(),
        Reservation::new("sorting"),
    );
    Input {
        step: Box::new(Sort {
            input,
            keys,
            most: most.unwrap_or(usize::MAX),
            sorted: None,
            memory,
        }),
        columns,
    }
}

impl Sort {
    fn first(&self, batches: Vec<Batch>) -> Result<(Batch, Vec<u32>)> {
        let all = Batch::concat(batches);
        check_rows(all.rows)?;
        let first = Order::of(&self.keys, &all)?.first(all.rows, self.most);
        Ok((all, first))
    }

    fn consume(&mut self, context: &mut Context<'_>) -> Result<(Batch, Vec<u32>)> {
        let (mut batches, mut rows) = (vec![self.input.empty()], 0);
        while let Some(batch) = self.input.next(context)? {
            rows += batch.rows;
            self.memory.grow(
                context.budget,
                batch.size() + batch.rows * Order::BYTES_PER_ROW,
            )?;
            if rows / 2 <= self.most {
                batches.push(batch.compact());
                continue;
            }
            batches.push(batch);
            let (all, first) = self.first(batches)?;
            let kept = all.take(&first).compact();
            self.memory.resize(
                context.budget,
                kept.size() + kept.rows * Order::BYTES_PER_ROW,
            )?;
            (rows, batches) = (kept.rows, vec![kept]);
        }
        self.first(batches)
    }
}

impl Step for Sort {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        if self.sorted.is_none() {
            let (all, order) = self.consume(context)?;
            self.sorted = Some((all, order.into_iter()));
        }
        let (all, order) = self.sorted.as_mut().expect("it was sorted");
        let rows: Vec<u32> = order.take(BATCH_ROWS).collect();
        Ok((!rows.is_empty()).then(|| all.take(&rows)))
    }
}
