//! Splits conditions into parts that can be moved separately.

use crate::{
    Value,
    expr::{Expr, Op},
};

/// Splits conditions into conjuncts, also factoring out terms common to all branches of an `OR`.
pub(super) fn conjuncts(conditions: Vec<Expr>) -> Vec<Expr> {
    let split = |condition: Expr, op| {
        let mut parts = Vec::new();
        condition.split(&op, &mut parts);
        parts
    };
    let mut all = Vec::new();
    for condition in conditions
        .into_iter()
        .flat_map(|condition| split(condition, Op::And))
    {
        let mut branches: Vec<Vec<Expr>> = split(condition, Op::Or)
            .into_iter()
            .map(|branch| split(branch, Op::And))
            .collect();
        let is_shared = |part: &&Expr| branches.iter().all(|branch| branch.contains(part));
        let shared: Vec<Expr> = branches[0].iter().filter(is_shared).cloned().collect();
        branches
            .iter_mut()
            .for_each(|branch| branch.retain(|part| !shared.contains(part)));
        all.extend(shared);
        if !branches.iter().any(Vec::is_empty) {
            all.push(Expr::joined(
                Op::Or,
                branches
                    .into_iter()
                    .map(|branch| Expr::joined(Op::And, branch))
                    .collect(),
            ));
        }
    }
    all.retain(|condition| condition.value() != Some(&Value::Bool(true)));
    all
}
