//! `UNION ALL`.

use super::{
    context::Context,
    key_set::KeySet,
    step::{Input, Step},
    subplan::Subplans,
};
use crate::{
    Batch, Result,
    expr::{Expr, Id, Var},
    plan::Plan,
};
use std::collections::{BTreeSet, VecDeque};

struct Union(VecDeque<Input>);

pub(super) fn union(
    inputs: Vec<Plan>,
    columns: &[Var],
    needed: &BTreeSet<Id>,
    subplans: Subplans,
) -> Input {
    let input = |plan: Plan| {
        let pairs = columns
            .iter()
            .zip(plan.outputs())
            .filter(|(column, _)| needed.contains(&column.id));
        let own: Vec<(Var, Expr)> = pairs.map(|(column, own)| (*column, own.into())).collect();
        subplans.build(plan.project(own), needed).gathered()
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
