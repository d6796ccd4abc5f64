//! Subqueries in expressions. A subquery that is correlated only through its `WHERE` becomes a join. Any other is
//! executed per row.

use super::{Planner, expr::operands, invalid};
use crate::{
    Result, Type,
    expr::{Comparison, Expr, Id, Op, Var},
    plan::{Fold, JoinKind, Plan},
};
use sqlparser::ast;
use std::collections::BTreeSet;

#[derive(Clone)]
pub(super) struct Subquery {
    /// The column that represents its result in expressions.
    pub result: Var,
    pub plan: Plan,
    /// Whether it is an `EXISTS` test. Otherwise it is a scalar subquery, and the plan has one column.
    is_test: bool,
}

/// Decorrelates a plan by extracting the conditions that use `outer` columns. Returns `None` if other parts of the plan
/// use them too.
pub(super) fn decorrelate(mut plan: Plan, outer: &BTreeSet<Id>) -> Option<(Plan, Vec<Expr>)> {
    if plan.outer_columns().is_empty() {
        return Some((plan, Vec::new()));
    }
    match plan {
        Plan::Filter(input, conditions) => {
            let (input, mut tied) = decorrelate(*input, outer)?;
            let mut parts = Vec::new();
            conditions
                .into_iter()
                .for_each(|condition| condition.split(&Op::And, &mut parts));
            tied.extend(parts.extract_if(.., |part| part.uses(outer)));
            Some((input.filter(parts), tied))
        }
        Plan::Project(input, mut columns) if !columns.iter().any(|(_, expr)| expr.uses(outer)) => {
            let (input, tied) = decorrelate(*input, outer)?;
            let is_missing = |var: &Var| {
                !columns.iter().any(|(own, _)| own.id == var.id)
                    && tied
                        .iter()
                        .any(|condition| condition.uses(&[var.id].into()))
            };
            let missing: Vec<Var> = input.outputs().into_iter().filter(is_missing).collect();
            columns.extend(missing.into_iter().map(|var| (var, var.into())));
            Some((input.project(columns), tied))
        }
        _ => None,
    }
}

impl<'a> Planner<'a> {
    fn pending(&mut self, subquery: Subquery) -> Result<Expr> {
        self.count_relation()?;
        let result = subquery.result;
        self.scope().subqueries.push(subquery);
        Ok(result.into())
    }

    pub(super) fn exists(&mut self, plan: Plan) -> Result<Expr> {
        let result = self.var("", Type::Bool, false);
        self.pending(Subquery {
            result,
            plan,
            is_test: true,
        })
    }

    pub(super) fn scalar(&mut self, query: &'a ast::Query) -> Result<Expr> {
        let bound = self.bind_query(query)?;
        let [(_, column)] = bound.columns[..] else {
            return invalid("a scalar subquery must return exactly one column");
        };
        self.scalar_of(bound.plan, column)
    }

    /// Returns the value of a plan with this one column, and at most one row.
    pub(super) fn scalar_of(&mut self, plan: Plan, column: Var) -> Result<Expr> {
        let result = Var {
            nullable: true,
            ..self.var_for("", &column.into())
        };
        self.pending(Subquery {
            result,
            plan,
            is_test: false,
        })
    }

    /// Returns the plan of a subquery, and the condition that compares each of its rows with the left side.
    fn compared(
        &mut self,
        left: &'a ast::Expr,
        comparison: Comparison,
        query: &'a ast::Query,
    ) -> Result<(Plan, Expr)> {
        let left = match left {
            ast::Expr::Tuple(values) if comparison == Comparison::Equal => values
                .iter()
                .map(|value| self.expr(value))
                .collect::<Result<_>>()?,
            value => vec![self.expr(value)?],
        };
        let bound = self.bind_query(query)?;
        if bound.columns.len() != left.len() {
            return invalid(format!(
                "the subquery returns {} columns, but the comparison expects {}",
                bound.columns.len(),
                left.len()
            ));
        }
        let tests = left
            .into_iter()
            .zip(&bound.columns)
            .map(|(left, (_, var))| self.compare(comparison, left, (*var).into()))
            .collect::<Result<_>>()?;
        Ok((bound.plan, Expr::joined(Op::And, tests)))
    }

    /// Binds `IN` and `ANY`. The result is true if any comparison is true, and otherwise null if any is null.
    pub(super) fn any_row(
        &mut self,
        left: &'a ast::Expr,
        comparison: Comparison,
        query: &'a ast::Query,
    ) -> Result<Expr> {
        let (rows, test) = self.compared(left, comparison, query)?;
        let is_true = self.exists(rows.clone().filter(vec![test.clone()]))?;
        let is_unknown = match test.arguments_of(&Op::Compare(comparison)) {
            _ if !test.nullable => return Ok(is_true),
            // Neither of these two tests needs to compare pairs of rows.
            Some([left, right]) => {
                let left_is_null = Expr::test(
                    Op::And,
                    vec![left.clone().is_null(), self.exists(rows.clone())?],
                );
                Expr::test(
                    Op::Or,
                    vec![
                        left_is_null,
                        self.exists(rows.filter(vec![right.clone().is_null()]))?,
                    ],
                )
            }
            _ => self.exists(rows.filter(vec![test.is_null()]))?,
        };
        Ok(Expr::test(
            Op::Or,
            vec![
                is_true,
                Expr::test(Op::And, vec![is_unknown, Expr::null(Type::Bool)]),
            ],
        ))
    }

    /// Applies a `WHERE` clause. A subquery test that is a top-level conjunct becomes a semi join or an anti join.
    pub(super) fn filtered(
        &mut self,
        mut plan: Plan,
        written: impl IntoIterator<Item = &'a ast::Expr>,
    ) -> Result<Plan> {
        let mut conditions = Vec::new();
        for part in written
            .into_iter()
            .flat_map(|condition| operands(condition, &ast::BinaryOperator::And))
        {
            conditions.push(match part {
                ast::Expr::In {
                    expr,
                    target: ast::InTarget::Subquery(subquery),
                    negated: false,
                    global: _,
                } => {
                    let (rows, test) = self.compared(expr, Comparison::Equal, subquery)?;
                    self.exists(rows.filter(vec![test]))?
                }
                _ => self.condition(part)?,
            });
        }
        let subqueries = std::mem::take(&mut self.scope().subqueries);
        let results = subqueries
            .iter()
            .map(|subquery| subquery.result.id)
            .collect();
        plan = plan.filter(
            conditions
                .extract_if(.., |condition| !condition.uses(&results))
                .collect(),
        );
        for subquery in subqueries {
            let result = Expr::from(subquery.result);
            let tests = [
                (JoinKind::Semi, result.clone()),
                (JoinKind::Anti, result.not()),
            ];
            let decides =
                tests
                    .into_iter()
                    .filter(|_| subquery.is_test)
                    .find_map(|(kind, test)| {
                        Some((
                            kind,
                            conditions.iter().position(|condition| *condition == test)?,
                        ))
                    });
            plan = match (self.attach(plan, vec![subquery]), decides) {
                (Plan::Join(mut join), Some((kind, at))) => {
                    join.kind = kind;
                    conditions.remove(at);
                    Plan::Join(join)
                }
                (plan, _) => plan,
            };
        }
        Ok(plan.filter(conditions))
    }

    /// Adds a result column to the plan for each subquery.
    pub(super) fn attach(&mut self, mut rows: Plan, subqueries: Vec<Subquery>) -> Plan {
        for Subquery {
            result,
            mut plan,
            is_test,
        } in subqueries
        {
            let outer = plan.outer_columns();
            let join = if outer.is_empty() {
                None
            } else if is_test {
                decorrelate(plan.clone(), &outer)
                    .map(|(plan, tied)| (JoinKind::Mark(result), plan, tied, None))
            } else {
                self.lookup(plan.clone(), &outer)
                    .map(|(plan, tied, value)| (JoinKind::Single, plan, tied, Some(value)))
            };
            rows = match join {
                Some((kind, plan, tied, None)) => rows.join(kind, plan, tied),
                Some((kind, plan, tied, Some(value))) => {
                    let columns = rows
                        .outputs()
                        .into_iter()
                        .map(|var| (var, var.into()))
                        .chain([(result, value)])
                        .collect();
                    rows.join(kind, plan, tied).project(columns)
                }
                None if is_test => {
                    let found = self.var("", Type::Bool, true);
                    let marker = self.var("", Type::Bool, false);
                    let first = Plan::Limit(Box::new(plan), 0, 1)
                        .project(vec![(marker, Expr::literal(Type::Bool, true))]);
                    let columns = rows
                        .outputs()
                        .into_iter()
                        .map(|var| (var, var.into()))
                        .chain([(result, Expr::from(found).is_null().not())])
                        .collect();
                    Plan::Apply(Box::new(rows), found, Box::new(first)).project(columns)
                }
                None => Plan::Apply(Box::new(rows), result, Box::new(plan)),
            };
        }
        rows
    }

    /// Decorrelates a scalar subquery. Returns the plan to join with, the join conditions, and the expression for its
    /// value after the join.
    fn lookup(&mut self, plan: Plan, outer: &BTreeSet<Id>) -> Option<(Plan, Vec<Expr>, Expr)> {
        let Plan::Project(input, columns) = &plan else {
            return None;
        };
        let (column, mut value) = columns[0].clone();
        let Plan::Aggregate(rows, no_keys, calls) = &**input else {
            return decorrelate(plan, outer).map(|(plan, tied)| (plan, tied, column.into()));
        };
        let is_tied = |call: &crate::plan::Aggregate| {
            call.argument.uses(outer) || call.order.iter().any(|key| key.expr.uses(outer))
        };
        if !no_keys.is_empty() || calls.iter().any(|(_, call)| is_tied(call)) {
            return None;
        }
        let (rows, tied) = decorrelate((**rows).clone(), outer)?;
        let mut keys = Vec::new();
        let mut on = Vec::new();
        for condition in tied {
            let sides = condition.arguments_of(&Op::Compare(Comparison::Equal))?;
            let (own, other) = [(&sides[0], &sides[1]), (&sides[1], &sides[0])]
                .into_iter()
                .find(|(own, other)| !own.uses(outer) && other.columns().is_subset(outer))?;
            let key = self.var("", own.ty, true);
            keys.push((key, own.clone()));
            on.push(Expr::test(
                Op::Compare(Comparison::Equal),
                vec![key.into(), other.clone()],
            ));
        }
        // For an outer row without a matching group, a count is 0 rather than null.
        let counts = calls.iter().filter(|(_, call)| call.fold == Fold::Count);
        value.substitute(
            &counts
                .map(|(var, _)| {
                    (
                        *var,
                        Expr::call(Op::Coalesce, var.ty, vec![(*var).into(), Expr::int(0)]),
                    )
                })
                .collect::<Vec<_>>(),
        );
        Some((
            Plan::Aggregate(Box::new(rows), keys, calls.clone()),
            on,
            value,
        ))
    }
}
