//! Narrows the candidates of a join by its inequalities, as in `time BETWEEN start AND end`.
//!
//! The right rows of each key are sorted by `start`, so the rows that start early enough are a prefix. Those before the
//! running maximum of `end` reaches `time` all end too early. The residual filter tests the rows in between.

use super::{columns::resolve_columns, keys::ABSENT, order::sorted_order};
use crate::{
    Array, Batch,
    expr::{Comparison, Expr, Op, Var},
};
use std::collections::BTreeSet;

/// The minimum average number of rows per key for which sorting pays.
const MIN_ROWS_PER_KEY: usize = 8;

/// Pairs of a left and a right expression.
#[derive(Default)]
pub(super) struct Inequalities {
    /// The right one must not be greater.
    start: Option<(Expr, Expr)>,
    /// The right one must not be less. It may be null.
    end: Option<(Expr, Expr)>,
}

impl Inequalities {
    pub fn among(conditions: &[Expr], left: &[Var], right: &[Var]) -> Inequalities {
        let [of_left, of_right] =
            [left, right].map(|columns| columns.iter().map(|var| var.id).collect::<BTreeSet<_>>());
        let mut found = Inequalities::default();
        for condition in conditions.iter().filter(|condition| !condition.is_random()) {
            // `time <= end OR end IS NULL` describes a range that may be open.
            let (test, unless) = match condition.arguments_of(&Op::Or) {
                Some([test, unless]) => (test, Some(unless)),
                _ => (condition, None),
            };
            let Some((operand, comparison, other)) = test
                .comparison_between(&of_left, &of_right)
                .filter(|(operand, ..)| operand.uses(&of_left))
            else {
                continue;
            };
            let slot = match comparison {
                Comparison::Greater | Comparison::GreaterOrEqual if unless.is_none() => {
                    &mut found.start
                }
                Comparison::Less | Comparison::LessOrEqual
                    if unless.is_none_or(|unless| {
                        unless
                            .arguments_of(&Op::IsNull)
                            .is_some_and(|of| of[0].kind == other.kind)
                    }) =>
                {
                    &mut found.end
                }
                _ => continue,
            };
            slot.get_or_insert_with(|| {
                (
                    resolve_columns(operand.clone(), left),
                    resolve_columns(other.clone(), right),
                )
            });
        }
        found
    }
}

/// The bounds of the right rows, which are sorted by key and start. A null is greater than all values.
pub(super) struct RangeIndex {
    /// The first row of each key, and then the number of rows.
    offsets: Vec<u32>,
    starts: Option<Array>,
    /// The greatest end among the rows of the same key so far.
    max_ends: Option<Array>,
}

impl RangeIndex {
    /// Sorts the rows and their key ids, if an index is worthwhile.
    pub fn build(
        inequalities: &Inequalities,
        rows: &mut Batch,
        keys: &mut Vec<u32>,
        key_count: usize,
    ) -> Option<RangeIndex> {
        if rows.rows == 0 || rows.rows < key_count * MIN_ROWS_PER_KEY {
            return None;
        }
        // An error is left to the residual filter, because another condition may guard against it.
        let [starts, ends] =
            [&inequalities.start, &inequalities.end].map(|sides| sides.as_ref()?.1.eval(rows).ok());
        let by_key = Array::ints(keys.iter().map(|key| i64::from(*key)).collect());
        let order = sorted_order(vec![by_key, starts.clone().or(ends.clone())?], rows.rows);
        (*rows, *keys) = (
            rows.take(&order),
            order.iter().map(|row| keys[*row as usize]).collect(),
        );

        let max_ends = ends.map(|ends| {
            let is_greater = |left: u32, other: u32| {
                !ends.is_null(other as usize)
                    && (ends.is_null(left as usize)
                        || ends.compare(left as usize, other as usize).is_gt())
            };
            let mut greatest = order.clone();
            for at in 1..greatest.len() {
                if keys[at] == keys[at - 1] && is_greater(greatest[at - 1], greatest[at]) {
                    greatest[at] = greatest[at - 1];
                }
            }
            ends.take(&greatest)
        });
        let offsets = (0..=key_count as u32)
            .map(|key| keys.partition_point(|own| *own < key) as u32)
            .collect();
        Some(RangeIndex {
            offsets,
            starts: starts.map(|starts| starts.take(&order)),
            max_ends,
        })
    }

    pub fn size(&self) -> usize {
        4 * self.offsets.len()
            + self
                .starts
                .iter()
                .chain(&self.max_ends)
                .map(Array::size)
                .sum::<usize>()
    }

    /// Replaces the key id of each left row with its first candidate, and returns where the candidates end.
    pub fn narrow(&self, inequalities: &Inequalities, left: &Batch, keys: &mut [u32]) -> Vec<u32> {
        let values = |sides: &Option<(Expr, Expr)>| sides.as_ref()?.0.eval(left).ok();
        let starts = self.starts.as_ref().zip(values(&inequalities.start));
        let max_ends = self.max_ends.as_ref().zip(values(&inequalities.end));
        let narrow = |(row, key): (usize, &mut u32)| {
            if *key == ABSENT {
                return 0;
            }
            let mut first = self.offsets[*key as usize];
            let mut end = self.offsets[*key as usize + 1];
            if let Some((starts, values)) = &starts {
                let value = values.get(row);
                end = partition_point(first..end, |at| {
                    !value.is_null()
                        && !starts.is_null(at)
                        && starts.compare_with(at, &value).is_le()
                });
            }
            if let Some((max_ends, values)) = &max_ends {
                let value = values.get(row);
                first = partition_point(first..end, |at| {
                    !max_ends.is_null(at) && max_ends.compare_with(at, &value).is_lt()
                });
            }
            *key = first;
            end
        };
        keys.iter_mut().enumerate().map(narrow).collect()
    }
}

/// Returns the first row for which the test fails. It must fail for all later rows too.
fn partition_point(mut rows: std::ops::Range<u32>, holds: impl Fn(usize) -> bool) -> u32 {
    while !rows.is_empty() {
        let middle = rows.start.midpoint(rows.end);
        rows = if holds(middle as usize) {
            middle + 1..rows.end
        } else {
            rows.start..middle
        };
    }
    rows.start
}
