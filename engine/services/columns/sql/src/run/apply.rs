//! Runs a scalar subquery for each distinct value of the columns that it references.

use super::{
    columns::column_index,
    context::Context,
    key_set::KeySet,
    memory::Reservation,
    step::{Input, Step},
    steps::several_rows,
    subplan::Subplans,
};
use crate::{
    Array, Batch, Builder, Result, Value,
    expr::{Expr, Id, Var},
    plan::Plan,
};
use std::collections::{BTreeMap, BTreeSet};

struct Apply {
    input: Input,
    result: Var,
    subquery: Plan,
    subplans: Subplans,
    /// The indexes of the input columns that the subquery references.
    outer: Vec<usize>,
    known: BTreeMap<Vec<Value>, Value>,
    memory: Reservation,
}

pub(super) fn apply(
    input: Input,
    result: Var,
    subquery: Plan,
    outer: &BTreeSet<Id>,
    subplans: Subplans,
) -> Input {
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
            subplans,
            outer,
            known: BTreeMap::new(),
            memory,
        }),
        columns,
    }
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
            let mut rows = self.subplans.optimized(plan, &outputs);
            let mut result = None;
            while let Some(batch) = rows.next(context)? {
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
