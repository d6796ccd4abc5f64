//! Operators whose arguments come from other rows: `LATERAL` joins and `generate_series`.

use super::{
    columns::column_index,
    context::{BATCH_ROWS, Context},
    step::{Input, Step},
    subplan::Subplans,
};
use crate::{
    Array, Batch, Builder, ErrorKind, Result, SessionZone, Type, Value,
    expr::{Expr, Id, Var},
    plan::{self, Plan},
    time::Interval,
};
use std::collections::BTreeSet;

struct Lateral {
    left: Input,
    right: Plan,
    subplans: Subplans,
    is_outer: bool,
    /// The left columns that the right side references.
    referenced: Vec<Var>,
    right_columns: Vec<Var>,
    /// The left rows that remain. The first is the current one.
    rows: Batch,
    /// The right side of the current row, and whether it has produced a row.
    running: Option<(Input, bool)>,
}

pub(super) fn join(mut join: plan::Lateral, needed: &BTreeSet<Id>, subplans: Subplans) -> Input {
    let outer = join.right.outer_columns();
    let left = subplans.build(join.left, &(needed | &outer));
    let among = |columns: &[Var], ids: &BTreeSet<Id>| -> Vec<Var> {
        columns
            .iter()
            .filter(|var| ids.contains(&var.id))
            .copied()
            .collect()
    };
    let right_columns = among(&join.right.outputs(), needed);
    Input {
        columns: [&left.columns[..], &right_columns].concat(),
        step: Box::new(Lateral {
            referenced: among(&left.columns, &outer),
            left,
            right: join.right,
            subplans,
            is_outer: join.is_outer,
            right_columns,
            rows: Batch::default(),
            running: None,
        }),
    }
}

impl Lateral {
    fn start_right(&self) -> Input {
        let constant = |var: &Var| {
            let value = self.rows.columns[column_index(var.id, &self.left.columns)].get(0);
            (*var, Expr::literal(var.ty, value))
        };
        let constants: Vec<(Var, Expr)> = self.referenced.iter().map(constant).collect();
        let mut plan = self.right.clone();
        plan.for_each_expr(&mut |expr| expr.substitute(&constants));
        self.subplans.optimized(plan, &self.right_columns)
    }

    fn paired(&self, right: Batch) -> Batch {
        let mut both = self.rows.take(&vec![0; right.rows]);
        both.columns.extend(right.columns);
        both
    }
}

impl Step for Lateral {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        if self.rows.rows == 0 {
            let Some(rows) = self.left.next(context)? else {
                return Ok(None);
            };
            self.rows = rows;
        }
        let running = self.running.take();
        let (mut right, has_match) = running.unwrap_or_else(|| (self.start_right(), false));
        if let Some(batch) = right.next(context)? {
            self.running = Some((right, true));
            return Ok(Some(self.paired(batch)));
        }

        let padded = (self.is_outer && !has_match).then(|| {
            let types = self.right_columns.iter().map(|var| var.ty);
            self.paired(Batch::of(
                types,
                &[vec![Value::Null; self.right_columns.len()]],
            ))
        });
        self.rows = self.rows.slice(1, usize::MAX);
        Ok(Some(padded.unwrap_or_default()))
    }
}

struct Series {
    ty: Type,
    /// The next value, the last value and the step.
    arguments: Vec<Expr>,
    zone: SessionZone,
}

pub(super) fn series(column: Var, arguments: Vec<Expr>, zone: SessionZone) -> Input {
    let ty = column.ty;
    Input {
        columns: vec![column],
        step: Box::new(Series {
            ty,
            arguments,
            zone,
        }),
    }
}

impl Step for Series {
    fn next(&mut self, _: &mut Context<'_>) -> Result<Option<Batch>> {
        let values = self.arguments.iter().map(Expr::constant);
        let [Value::Int(mut next), Value::Int(last), Value::Int(step)] =
            values.collect::<Result<Vec<_>>>()?[..]
        else {
            return Ok(None);
        };
        let mut values = Builder::new(self.ty);
        let mut rows = 0;
        while rows < BATCH_ROWS && (step == 0 || next.cmp(&last) != step.cmp(&0)) {
            let after = if self.ty.is_timestamp() {
                self.zone.after(next as i64, Interval::unpack(step))
            } else {
                next.saturating_add(step)
            };
            if step == 0 || after.cmp(&next) != step.cmp(&0) {
                let message = "the step of generate_series must not be zero, or change direction";
                return Err(ErrorKind::Invalid.because(message));
            }
            values.push(&Value::Int(next));
            next = after;
            rows += 1;
        }
        let next = self.ty.holds(next).then_some(Value::Int(next));
        self.arguments[0] = Expr::literal(self.ty, next);
        let columns: Vec<Array> = vec![values.finish()];
        Ok((rows > 0).then_some(Batch { rows, columns }))
    }
}
