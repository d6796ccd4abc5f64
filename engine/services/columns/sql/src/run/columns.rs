//! Evaluates expressions on the columns of an operator.

use crate::{
    Array, Batch, Result,
    expr::{Expr, Id, Kind, Var},
    plan::SortKey,
};

pub(super) fn eval_all(exprs: &[Expr], batch: &Batch) -> Result<Vec<Array>> {
    exprs.iter().map(|expr| expr.eval(batch)).collect()
}

/// Evaluates the values of output columns, which keep their scales.
pub(super) fn eval_outputs(exprs: &[Expr], batch: &Batch) -> Result<Vec<Array>> {
    exprs.iter().map(|expr| expr.eval_scaled(batch)).collect()
}

/// Replaces the column ids in an expression with column indexes.
pub(crate) fn resolve_columns(mut expr: Expr, columns: &[Var]) -> Expr {
    expr.replace(&mut |part| {
        Some(Expr {
            kind: Kind::Column(column_index(part.column()?, columns)),
            ..*part
        })
    });
    expr
}

pub(super) fn column_index(id: Id, columns: &[Var]) -> usize {
    columns
        .iter()
        .position(|column| column.id == id)
        .expect("the input has each column that is needed")
}

pub(super) fn resolve_keys(keys: Vec<SortKey>, columns: &[Var]) -> Vec<SortKey> {
    keys.into_iter()
        .map(|key| SortKey {
            expr: resolve_columns(key.expr, columns),
            ..key
        })
        .collect()
}
