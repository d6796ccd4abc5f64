//! Streaming operators, which process one batch at a time.

use super::{
    Context, Cursor, Input, KeySet, Reservation, Step, build, column_index, eval_outputs,
    parallel::Part, resolve_columns,
};
use crate::{
    Array, Batch, Builder, ErrorKind, Result, Value,
    expr::{Expr, Id, Var},
    plan::{Plan, SortKey},
};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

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
            (self.skipped, self.limit) = (self.skipped - first, self.limit - slice.rows);
            slice
        }))
    }
}

struct Union(VecDeque<Input>);

pub(super) fn union(inputs: Vec<Plan>, columns: &[Var], needed: &BTreeSet<Id>) -> Input {
    let input = |plan: Plan| {
        let pairs = columns
            .iter()
            .zip(plan.outputs())
            .filter(|(column, _)| needed.contains(&column.id));
        let own: Vec<(Var, Expr)> = pairs.map(|(column, own)| (*column, own.into())).collect();
        build(plan.project(own), needed).gathered()
    };
    let inputs: VecDeque<Input> = inputs.into_iter().map(input).collect();
    Input {
        columns: inputs[0].columns.clone(),
        step: Box::new(Union(inputs)),
    }
}

impl Step for Union {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        while let Some(input) = self.0.front_mut() {
            match input.next(context)? {
                None => self.0.pop_front(),
                batch => return Ok(batch),
            };
        }
        Ok(None)
    }

    fn restrict(&mut self, column: usize, keys: &KeySet) {
        self.0
            .iter_mut()
            .for_each(|input| input.step.restrict(column, keys));
    }
}

struct Apply {
    input: Input,
    result: Var,
    subquery: Plan,
    /// The indexes of the input columns that the subquery references.
    outer: Vec<usize>,
    known: BTreeMap<Vec<Value>, Value>,
    memory: Reservation,
}

pub(super) fn apply(input: Input, result: Var, subquery: Plan, outer: &BTreeSet<Id>) -> Input {
    let outer = outer
        .iter()
        .map(|id| column_index(*id, &input.columns))
        .collect();
    let columns = [&input.columns[..], &[result]].concat();
    let memory = Reservation::new("a subquery");
    Input {
        step: Box::new(Apply {
            input,
            result,
            subquery,
            outer,
            known: BTreeMap::new(),
            memory,
        }),
        columns,
    }
}

pub(super) fn several_rows() -> crate::Error {
    ErrorKind::Cardinality.because("a scalar subquery returned more than one row")
}

impl Apply {
    fn evaluate(&mut self, values: Vec<Value>, context: &mut Context<'_>) -> Result<&Value> {
        if !self.known.contains_key(&values) {
            let columns = self.outer.iter().map(|index| self.input.columns[*index]);
            let constants: Vec<(Var, Expr)> = columns
                .zip(&values)
                .map(|(var, value)| (var, Expr::literal(var.ty, value.clone())))
                .collect();
            let mut plan = self.subquery.clone();
            plan.for_each_expr(&mut |expr| expr.substitute(&constants));
            let outputs = plan.outputs();
            let mut cursor = Cursor::new(plan, &outputs);
            let mut result = None;
            while let Some(batch) = cursor.next(context)? {
                if result.replace(batch.columns[0].get(0)).is_some() || batch.rows > 1 {
                    return Err(several_rows());
                }
            }
            self.memory.grow(
                context.budget,
                2 * values.iter().chain(&result).map(Value::size).sum::<usize>(),
            )?;
            self.known
                .insert(values.clone(), result.unwrap_or_default());
        }
        Ok(&self.known[&values])
    }
}

impl Step for Apply {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        let Some(mut batch) = self.input.next(context)? else {
            return Ok(None);
        };
        let mut results = Builder::new(self.result.ty);
        for row in 0..if self.outer.is_empty() { 1 } else { batch.rows } {
            let values = self
                .outer
                .iter()
                .map(|index| batch.columns[*index].get(row))
                .collect();
            results.push(self.evaluate(values, context)?);
        }
        batch
            .columns
            .push(Array::spread(results.finish(), batch.rows));
        Ok(Some(batch))
    }

    fn restrict(&mut self, column: usize, keys: &KeySet) {
        if column < self.input.columns.len() {
            self.input.step.restrict(column, keys);
        }
    }
}
