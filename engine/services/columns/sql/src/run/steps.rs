//! Streaming operators, which process one batch at a time.

use super::{
    columns::{eval_outputs, resolve_columns},
    context::Context,
    key_set::KeySet,
    step::{Input, Part, Step},
};
use crate::{
    Batch, ErrorKind, Result,
    expr::{Expr, Var},
    plan::SortKey,
};
use std::sync::Arc;

struct Filter(Part, Arc<[Expr]>);

pub(super) fn filter(input: Input, conditions: Vec<Expr>) -> Input {
    let conditions = conditions
        .into_iter()
        .map(|condition| resolve_columns(condition, &input.columns))
        .collect();
    Input {
        step: Box::new(Filter(input.step, conditions)),
        columns: input.columns,
    }
}

impl Step for Filter {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        let keep = |batch: Batch, condition: &Expr| match batch.rows {
            0 => Ok(batch),
            _ => Ok(batch.filter(&condition.true_mask(&batch)?)),
        };
        self.0
            .next(context)?
            .map(|batch| self.1.iter().try_fold(batch, keep))
            .transpose()
    }

    fn restrict(&mut self, column: usize, keys: &KeySet) {
        self.0.restrict(column, keys);
    }

    fn fork(&mut self, context: &mut Context<'_>) -> Result<bool> {
        Ok(!self.1.iter().any(Expr::is_random) && self.0.fork(context)?)
    }

    fn next_part(&mut self, context: &mut Context<'_>) -> Option<Part> {
        Some(Box::new(Filter(self.0.next_part(context)?, self.1.clone())))
    }
}

struct Project(Part, Arc<[Expr]>);

pub(super) fn project(input: Input, columns: Vec<(Var, Expr)>) -> Input {
    let (columns, exprs): (_, Vec<Expr>) = columns
        .into_iter()
        .map(|(var, expr)| (var, resolve_columns(expr, &input.columns)))
        .unzip();
    Input {
        step: Box::new(Project(input.step, exprs.into())),
        columns,
    }
}

impl Step for Project {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        let computed = |batch: Batch| {
            Ok(Batch {
                rows: batch.rows,
                columns: eval_outputs(&self.1, &batch)?,
            })
        };
        self.0.next(context)?.map(computed).transpose()
    }

    fn restrict(&mut self, column: usize, keys: &KeySet) {
        if let Some(column) = self.1[column].column() {
            self.0.restrict(column, keys);
        }
    }

    fn keep_first(&mut self, mut order: Vec<SortKey>, rows: usize) {
        for key in &mut order {
            key.expr.replace(&mut |part| {
                Some(
                    self.1[part.column()?]
                        .clone()
                        .cast(part.ty)
                        .refined(part.subtype),
                )
            });
        }
        if !order.iter().any(|key| key.expr.is_random()) {
            self.0.keep_first(order, rows);
        }
    }

    fn fork(&mut self, context: &mut Context<'_>) -> Result<bool> {
        Ok(!self.1.iter().any(Expr::is_random) && self.0.fork(context)?)
    }

    fn next_part(&mut self, context: &mut Context<'_>) -> Option<Part> {
        Some(Box::new(Project(
            self.0.next_part(context)?,
            self.1.clone(),
        )))
    }
}

struct Limit {
    input: Input,
    skipped: usize,
    limit: usize,
}

pub(super) fn limit(input: Input, skipped: usize, limit: usize) -> Input {
    Input {
        columns: input.columns.clone(),
        step: Box::new(Limit {
            input,
            skipped,
            limit,
        }),
    }
}

impl Step for Limit {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        if self.limit == 0 {
            return Ok(None);
        }
        Ok(self.input.next(context)?.map(|batch| {
            let first = self.skipped.min(batch.rows);
            let slice = batch.slice(first, self.limit);
            self.skipped -= first;
            self.limit -= slice.rows;
            slice
        }))
    }
}

pub(super) fn several_rows() -> crate::Error {
    ErrorKind::Cardinality.because("a scalar subquery returned more than one row")
}
