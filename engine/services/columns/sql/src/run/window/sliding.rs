//! Aggregates over a moving frame.

use super::pages::PURPOSE;
use crate::{
    Result, SqlType, Subtype, Value,
    plan::Fold,
    run::{
        fold::{CompensatedSum, variance},
        memory::{Budget, Reservation},
    },
};
use std::ops::Range;

/// A partial aggregate over a range of rows.
#[derive(Clone, Default)]
pub(super) struct Partial {
    value: Value,
    /// The scale of `value`, if it is a `numeric` without a precision.
    scale: u8,
    sum: CompensatedSum,
    squares: CompensatedSum,
    count: i64,
}

impl Partial {
    pub fn of(value: Value, ty: SqlType, fold: &Fold) -> Partial {
        let sum = CompensatedSum::of(value.float());
        Partial {
            sum,
            squares: match fold {
                Fold::Variance(_) => sum.times(sum),
                _ => CompensatedSum::default(),
            },
            count: (!value.is_null()).into(),
            scale: ty.scale_of(value.int()),
            value: value.untagged(),
        }
    }

    pub fn with(&self, other: &Partial, fold: &Fold) -> Partial {
        let value_of = |from: &Partial| (from.value.clone(), from.scale);
        let (value, scale) = match (fold, &self.value, &other.value) {
            (_, Value::Null, _) => value_of(other),
            (_, _, Value::Null) => value_of(self),
            (Fold::Sum, Value::Int(one), Value::Int(two)) => (
                Value::Int(one.saturating_add(*two)),
                self.scale.max(other.scale),
            ),
            (Fold::Max, one, two) => value_of(if one > two { self } else { other }),
            (Fold::Min, one, two) => value_of(if one <= two { self } else { other }),
            // The other folds need only the type of the values.
            _ => value_of(self),
        };
        Partial {
            value,
            scale,
            sum: self.sum.plus(other.sum),
            squares: self.squares.plus(other.squares),
            count: self.count + other.count,
        }
    }

    pub fn finish(self, fold: &Fold, ty: SqlType) -> Value {
        match (fold, self.value) {
            (Fold::Count, _) => self.count.into(),
            (Fold::Variance(fewer), _) => {
                variance([self.sum, self.squares], self.count as u64, *fewer)
            }
            (Fold::Sum, Value::Float(_)) => self.sum.value().into(),
            (_, Value::Int(number)) if ty.subtype == Subtype::Numeric => {
                Value::Int(ty.ty.tagged(number, self.scale))
            }
            (_, value) => value,
        }
    }
}

/// Folds a frame whose edges only move forward, in amortized constant time per row, using a two-stack queue.
pub(super) struct Sliding {
    frame: Range<usize>,
    /// For each older row, the fold from that row to the last older row. The oldest is on top.
    older: Vec<Partial>,
    newer: Partial,
    memory: Reservation,
}

impl Default for Sliding {
    fn default() -> Sliding {
        Sliding {
            frame: 0..0,
            older: Vec::new(),
            newer: Partial::default(),
            memory: Reservation::new(PURPOSE),
        }
    }
}

impl Sliding {
    /// Empties the frame, and moves it to `row`.
    pub fn reset(&mut self, row: usize) {
        self.frame = row..row;
        self.older.clear();
        self.newer = Partial::default();
    }

    /// Moves to `frame`, and returns its fold. `partial` returns that of one row.
    pub fn over(
        &mut self,
        frame: Range<usize>,
        fold: &Fold,
        budget: &Budget,
        partial: &mut impl FnMut(usize) -> Result<Partial>,
    ) -> Result<Partial> {
        for row in self.frame.end..frame.end {
            self.newer = self.newer.with(&partial(row)?, fold);
        }
        for oldest in self.frame.start..frame.start {
            if self.older.is_empty() {
                let rows = frame.end - oldest;
                if rows > self.older.capacity() {
                    self.memory.resize(budget, rows * size_of::<Partial>())?;
                    self.older.reserve_exact(rows);
                }
                self.newer = Partial::default();
                for row in (oldest..frame.end).rev() {
                    let later = self.older.last().unwrap_or(&self.newer);
                    self.older.push(partial(row)?.with(later, fold));
                }
            }
            self.older.pop();
        }
        self.frame = frame;
        Ok(match self.older.last() {
            Some(older) => older.with(&self.newer, fold),
            None => self.newer.clone(),
        })
    }
}
