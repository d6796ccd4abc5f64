//! Lets an operator run the plans that it contains.

use super::{step::Input, steps};
use crate::{
    expr::{Expr, Id, Var},
    optimize::optimize,
    plan::Plan,
};
use std::collections::BTreeSet;

/// Builds the operators for a plan. Plans and operators are mutually recursive, so an operator that contains a plan receives
/// this from its builder.
#[derive(Clone, Copy)]
pub(super) struct Subplans(pub fn(Plan, &BTreeSet<Id>) -> Input);

impl Subplans {
    /// Builds operators that output the `needed` columns, and few others.
    pub fn build(self, plan: Plan, needed: &BTreeSet<Id>) -> Input {
        (self.0)(plan, needed)
    }

    /// Builds operators that output exactly these columns.
    pub fn with_columns(self, plan: Plan, columns: &[Var]) -> Input {
        let input = self.build(plan, &columns.iter().map(|column| column.id).collect());
        let outputs = columns.iter().map(|var| (*var, Expr::from(*var))).collect();
        steps::project(input, outputs).gathered()
    }

    /// Like [`with_columns`](Self::with_columns), for a plan that has not been optimized.
    pub fn optimized(self, plan: Plan, columns: &[Var]) -> Input {
        self.with_columns(optimize(plan), columns)
    }
}
