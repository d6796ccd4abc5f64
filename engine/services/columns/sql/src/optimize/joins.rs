//! Greedy ordering of inner joins: repeatedly joins the two inputs with the smallest estimated result.

use super::{conjuncts::conjuncts, estimate};
use crate::{
    expr::{Expr, Id},
    plan::{JoinKind, Plan},
};
use std::collections::{BTreeMap, BTreeSet};

struct Input {
    plan: Plan,
    rows: f64,
    /// A bit set of the original inputs that it contains.
    parts: u128,
}

fn flatten(plan: Plan, inputs: &mut Vec<Plan>, conditions: &mut Vec<Expr>) {
    match plan {
        Plan::Join(join) if join.kind == JoinKind::Inner => {
            flatten(join.left, inputs, conditions);
            flatten(join.right, inputs, conditions);
            conditions.extend(conjuncts(join.on));
        }
        other => inputs.push(other),
    }
}

/// Orders the inner joins at the top of a plan. `push` optimizes each input, given the conditions on it alone.
pub(super) fn order(plan: Plan, above: Vec<Expr>, push: fn(Plan, Vec<Expr>) -> Plan) -> Plan {
    let mut plans = Vec::new();
    let mut conditions = Vec::new();
    flatten(plan, &mut plans, &mut conditions);
    conditions.extend(above);
    let random = conditions
        .extract_if(.., |condition| condition.is_random())
        .collect();
    let ids: Vec<BTreeSet<Id>> = plans.iter().map(Plan::ids).collect();
    let parts_of = |condition: &Expr| {
        (0..)
            .zip(&ids)
            .filter(|(_, ids)| condition.uses(ids))
            .map(|(at, _)| 1u128 << at)
            .sum::<u128>()
    };
    let mut open: Vec<(u128, Expr)> = conditions
        .into_iter()
        .map(|condition| (parts_of(&condition), condition))
        .collect();
    let used: BTreeSet<Id> = open
        .iter()
        .flat_map(|(_, condition)| condition.columns())
        .collect();
    let origins: BTreeMap<_, _> = used
        .into_iter()
        .filter_map(|id| {
            Some((
                id,
                plans.iter().find_map(|plan| estimate::origin(plan, id))?,
            ))
        })
        .collect();
    let mut inputs = Vec::new();
    for (at, plan) in plans.into_iter().enumerate() {
        let plan = push(plan, take(&mut open, 1 << at));
        inputs.push(Input {
            rows: estimate::rows(&plan),
            plan,
            parts: 1 << at,
        });
    }
    while inputs.len() > 1 {
        let cost = |(first, second): (usize, usize)| {
            let left = &inputs[first];
            let other = &inputs[second];
            let on = || {
                open.iter()
                    .filter(|(parts, _)| parts & !(left.parts | other.parts) == 0)
                    .map(|(_, condition)| condition)
            };
            (
                on().next().is_none(),
                estimate::joined(left.rows, other.rows, on(), &|id| origins.get(&id).copied()),
                first,
                second,
            )
        };
        let pairs =
            (0..inputs.len()).flat_map(|second| (0..second).map(move |first| (first, second)));
        let best = pairs
            .map(cost)
            .min_by(|left, other| left.0.cmp(&other.0).then(left.1.total_cmp(&other.1)));
        let (_, rows, first, second) = best.expect("there are two inputs");
        let other = inputs.remove(second);
        let left = inputs.remove(first);
        let parts = left.parts | other.parts;
        let (large, small) = if left.rows >= other.rows {
            (left, other)
        } else {
            (other, left)
        };
        inputs.push(Input {
            plan: large
                .plan
                .join(JoinKind::Inner, small.plan, take(&mut open, parts)),
            rows,
            parts,
        });
    }
    inputs.remove(0).plan.filter(random)
}

/// Removes and returns the conditions that reference only these inputs.
fn take(open: &mut Vec<(u128, Expr)>, available: u128) -> Vec<Expr> {
    open.extract_if(.., |(parts, _)| *parts & !available == 0)
        .map(|(_, condition)| condition)
        .collect()
}
