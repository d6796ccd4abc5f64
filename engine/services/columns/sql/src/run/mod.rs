//! Executes plans. Each operator pulls batches from its inputs.

mod aggregate;
mod apply;
mod columns;
mod context;
mod fold;
mod groups;
mod join;
mod join_side;
mod key_set;
mod keys;
mod lateral;
mod memory;
pub mod order;
mod parallel;
mod probe;
mod ranges;
mod scan;
mod shards;
mod sort;
mod spill;
mod step;
mod steps;
mod subplan;
mod union;
mod unnest;
mod window;
mod with;

use crate::{
    Batch, Result,
    expr::{Id, Var},
    plan::Plan,
};
pub(crate) use columns::resolve_columns;
pub use context::{Context, Scanned};
pub use memory::{Budget, Reservation};
use std::collections::BTreeSet;
use step::Input;
use subplan::Subplans;

/// Builds the operators for a plan. They output the `needed` columns, and few others.
fn build(mut plan: Plan, needed: &BTreeSet<Id>) -> Input {
    match &mut plan {
        Plan::Project(_, columns) => columns.retain(|(var, _)| needed.contains(&var.id)),
        Plan::Aggregate(_, _, calls) => calls.retain(|(var, _)| needed.contains(&var.id)),
        _ => {}
    }
    let mut used = if matches!(plan, Plan::Project(..) | Plan::Aggregate(..)) {
        BTreeSet::new()
    } else {
        needed.clone()
    };
    plan.parts()
        .1
        .into_iter()
        .for_each(|expr| expr.add_columns(&mut used));
    let subplans = Subplans(build);
    match plan {
        Plan::Scan(table, columns, conditions) => scan::build(table, &columns, conditions, needed),
        Plan::Filter(input, conditions) => steps::filter(build(*input, &used), conditions),
        Plan::Project(input, columns) => steps::project(build(*input, &used), columns),
        Plan::Join(join) => join::build(*join, needed, &used, subplans),
        Plan::Aggregate(input, keys, calls) => aggregate::build(build(*input, &used), keys, calls),
        Plan::Window(input, var, _) | Plan::Apply(input, var, _) if !needed.contains(&var.id) => {
            build(*input, needed)
        }
        Plan::Window(input, var, call) => window::build(*input, var, *call, used, subplans),
        Plan::Sort(input, keys, limit) => sort::build(build(*input, &used), keys, limit),
        Plan::Limit(input, skipped, limit) => {
            steps::limit(build(*input, &used).gathered(), skipped, limit)
        }
        Plan::Union(inputs, columns) => union::union(inputs, &columns, needed, subplans),
        Plan::Shared(shared, columns) => with::shared(shared, columns, subplans),
        Plan::Recursive(query) => with::recursive(*query, subplans),
        Plan::Lateral(join) => lateral::join(*join, needed, subplans),
        Plan::Unnest(unnest) => unnest::build(*unnest, needed, &used, subplans),
        Plan::Series(column, arguments, zone) => lateral::series(column, arguments, zone),
        Plan::Apply(input, var, mut subquery) => {
            let outer = subquery.outer_columns();
            apply::apply(
                build(*input, &(&used | &outer)).gathered(),
                var,
                *subquery,
                &outer,
                subplans,
            )
        }
    }
}

/// A running query.
pub struct Cursor(Input);

impl Cursor {
    pub(crate) fn new(plan: Plan, columns: &[Var]) -> Cursor {
        Cursor(Subplans(build).optimized(plan, columns))
    }

    /// Returns the next batch, or `None` at the end. Must not be called again after an error.
    pub fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        self.0.next(context)
    }
}
