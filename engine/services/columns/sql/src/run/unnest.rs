//! Turns the elements of arrays into rows.

use super::{
    columns::resolve_columns,
    context::{BATCH_ROWS, Context},
    step::{Input, Step},
    subplan::Subplans,
};
use crate::{
    Array, Batch, Builder, Result, Type, Value,
    expr::{Expr, Id, Var},
    list, plan,
};
use std::collections::BTreeSet;

struct Unnest {
    input: Input,
    /// The type of the elements, and the array.
    arrays: Vec<(Type, Expr)>,
    /// The indexes of the input columns that are passed on.
    passthrough: Vec<usize>,
    is_outer: bool,
    /// The remaining input rows, and their arrays.
    pending: (Batch, Batch),
}

pub(super) fn build(
    unnest: plan::Unnest,
    needed: &BTreeSet<Id>,
    used: &BTreeSet<Id>,
    subplans: Subplans,
) -> Input {
    let added = unnest.added();
    let input = subplans.build(unnest.input, used).gathered();
    let (passthrough, columns): (_, Vec<Var>) = input
        .columns
        .iter()
        .enumerate()
        .filter(|(_, var)| needed.contains(&var.id))
        .unzip();
    let arrays = unnest
        .arrays
        .into_iter()
        .map(|(var, array)| (var.ty, resolve_columns(array, &input.columns)))
        .collect();
    let step = Unnest {
        input,
        arrays,
        passthrough,
        is_outer: unnest.is_outer,
        pending: Default::default(),
    };
    // The number is always computed, as the last column.
    let unused = Var {
        id: Id::MAX,
        ty: Type::Int64,
        ..added[0]
    };
    let columns = columns
        .into_iter()
        .chain(added)
        .chain(unnest.number.is_none().then_some(unused));
    Input {
        step: Box::new(step),
        columns: columns.collect(),
    }
}

impl Step for Unnest {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        if self.pending.0.rows == 0 {
            let Some(batch) = self.input.next(context)? else {
                return Ok(None);
            };
            let arrays = self
                .arrays
                .iter()
                .map(|(_, array)| array.eval(&batch))
                .collect::<Result<_>>()?;
            let passthrough = self
                .passthrough
                .iter()
                .map(|at| batch.columns[*at].clone())
                .collect();
            self.pending = (
                Batch {
                    rows: batch.rows,
                    columns: passthrough,
                },
                Batch {
                    rows: batch.rows,
                    columns: arrays,
                },
            );
        }

        let (input, arrays) = &self.pending;
        let mut builders: Vec<Builder> = self
            .arrays
            .iter()
            .map(|(ty, _)| *ty)
            .chain([Type::Int64])
            .map(Builder::new)
            .collect();
        let mut sources = Vec::new();
        let mut row = 0;
        while row < input.rows && sources.len() < BATCH_ROWS {
            let elements = |((ty, _), array): (&(Type, Expr), &Array)| match array.get(row) {
                Value::Null => Ok(Vec::new()),
                array => list::read(*ty, &array.text()),
            };
            let mut lists: Vec<Vec<Value>> = self
                .arrays
                .iter()
                .zip(&arrays.columns)
                .map(elements)
                .collect::<Result<_>>()?;
            let length = lists.iter().map(Vec::len).max().unwrap_or(0);
            lists.push((1..=length as i64).map(Value::from).collect());
            for at in 0..length.max(self.is_outer.into()) {
                sources.push(row as u32);
                for (builder, list) in builders.iter_mut().zip(&lists) {
                    builder.push(list.get(at).unwrap_or(&Value::Null));
                }
            }
            row += 1;
        }

        let mut batch = input.take(&sources);
        batch
            .columns
            .extend(builders.into_iter().map(Builder::finish));
        self.pending = (input.slice(row, usize::MAX), arrays.slice(row, usize::MAX));
        Ok(Some(batch))
    }
}
