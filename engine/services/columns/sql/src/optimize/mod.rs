//! Predicate pushdown and join ordering.

mod conjuncts;
mod estimate;
mod joins;

use crate::{
    expr::{Expr, Id, Var},
    plan::{Join, JoinKind, Plan},
};
use conjuncts::conjuncts;
pub(crate) use estimate::rows as estimated_rows;
use std::collections::BTreeSet;

/// The maximum number of nodes in a condition that is pushed down further. A condition grows with each column
/// substituted into it.
const MAX_MOVED_PARTS: usize = 2000;

pub(crate) fn optimize(plan: Plan) -> Plan {
    push(plan, Vec::new())
}

/// Returns the optimized plan and its estimated number of rows.
pub(crate) fn optimize_and_estimate(plan: Plan) -> (Plan, f64) {
    let plan = optimize(plan);
    let rows = estimated_rows(&plan);
    (plan, rows)
}

/// Pushes conditions down into `plan`. The result produces the rows for which all of them hold.
fn push(plan: Plan, conditions: Vec<Expr>) -> Plan {
    match plan {
        Plan::Scan(table, columns, own) => Plan::Scan(table, columns, [own, conditions].concat()),
        Plan::Filter(input, own) => {
            let (random, steady) = conjuncts(own).into_iter().partition(Expr::is_random);
            push(*input, [steady, conditions].concat()).filter(random)
        }
        Plan::Project(input, columns) => {
            let (below, above) = through(conditions, &columns, &BTreeSet::new());
            push(*input, below).project(columns).filter(above)
        }
        Plan::Aggregate(input, keys, calls) if !keys.is_empty() => {
            let (below, above) = through(
                conditions,
                &keys,
                &calls.iter().map(|(var, _)| var.id).collect(),
            );
            Plan::Aggregate(Box::new(push(*input, below)), keys, calls).filter(above)
        }
        Plan::Sort(input, keys, None) => Plan::Sort(Box::new(push(*input, conditions)), keys, None),
        Plan::Apply(input, var, subquery) => {
            let (above, below) = conditions
                .into_iter()
                .partition(|condition| condition.uses(&[var.id].into()));
            Plan::Apply(Box::new(push(*input, below)), var, subquery).filter(above)
        }
        Plan::Union(inputs, columns) => {
            let input = |input: Plan| {
                let own: Vec<(Var, Expr)> = columns
                    .iter()
                    .copied()
                    .zip(input.outputs().into_iter().map(Expr::from))
                    .collect();
                let mut conditions = conditions.clone();
                conditions
                    .iter_mut()
                    .for_each(|condition| condition.substitute(&own));
                push(input, conditions)
            };
            Plan::Union(inputs.into_iter().map(input).collect(), columns)
        }
        Plan::Shared(shared, columns) if !shared.is_buffered() => {
            let own = shared.columns.iter().map(|var| Expr::from(*var));
            push(
                shared
                    .plan
                    .clone()
                    .project(columns.into_iter().zip(own).collect()),
                conditions,
            )
        }
        // The right side is optimized for each left row, once its references are constants.
        Plan::Lateral(mut join) => {
            let of_left = join.left.ids();
            let (below, above) = conditions
                .into_iter()
                .partition(|condition| condition.columns().is_subset(&of_left));
            join.left = push(join.left, below);
            Plan::Lateral(join).filter(above)
        }
        Plan::Unnest(mut unnest) => {
            let of_input = unnest.input.ids();
            let (below, above) = conditions
                .into_iter()
                .partition(|condition| condition.columns().is_subset(&of_input));
            unnest.input = push(unnest.input, below);
            Plan::Unnest(unnest).filter(above)
        }
        Plan::Join(join) if join.kind == JoinKind::Inner => {
            joins::order(Plan::Join(join), conditions, push)
        }
        Plan::Join(join) => outer_join(*join, conditions),
        mut other => {
            for input in other.parts().0 {
                *input = optimize(std::mem::replace(
                    input,
                    Plan::Union(Vec::new(), Vec::new()),
                ));
            }
            other.filter(conditions)
        }
    }
}

/// Partitions conditions into those that can be pushed below the computation of these columns, and the rest.
fn through(
    conditions: Vec<Expr>,
    columns: &[(Var, Expr)],
    later: &BTreeSet<Id>,
) -> (Vec<Expr>, Vec<Expr>) {
    let mut below = Vec::new();
    let mut above = Vec::new();
    for condition in conditions {
        let mut moved = condition.clone();
        let mut parts = 0;
        moved.substitute(columns);
        let is_large = moved.any(&mut |_| {
            parts += 1;
            parts > MAX_MOVED_PARTS
        });
        if is_large || moved.is_random() || condition.uses(later) {
            above.push(condition)
        } else {
            below.push(moved)
        }
    }
    (below, above)
}

/// Pushes conditions into a join other than an inner join, such as an outer, semi or anti join.
fn outer_join(join: Join, conditions: Vec<Expr>) -> Plan {
    let Join {
        kind,
        left,
        right,
        on,
    } = join;
    if kind == JoinKind::Full {
        return on_smaller_side(optimize(left), kind, optimize(right), conjuncts(on))
            .filter(conditions);
    }
    let of_left = left.ids();
    let of_right = right.ids();
    let (early, late) = conditions
        .into_iter()
        .partition(|condition| condition.columns().is_subset(&of_left));
    let (on_right, on) = conjuncts(on)
        .into_iter()
        .partition(|condition| condition.columns().is_subset(&of_right) && !condition.is_random());
    let left = push(left, early);
    let right = push(right, on_right);
    on_smaller_side(left, kind, right, on).filter(late)
}

/// Joins two plans, with the left one on the right if it is much smaller. The hash table is built on the right.
fn on_smaller_side(left: Plan, kind: JoinKind, right: Plan, on: Vec<Expr>) -> Plan {
    match kind.swapped() {
        Some(swapped) if estimate::rows(&left) * 2.0 < estimate::rows(&right) => {
            right.join(swapped, left, on)
        }
        _ => left.join(kind, right, on),
    }
}
