//! Binds queries: `WITH`, set operations, `VALUES`, `ORDER BY` and `LIMIT`.

use super::{
    Bound, Planner,
    clauses::check_query,
    invalid, reject_unsupported,
    rules::Target,
    scope::{Entry, Visibility},
};
use crate::{
    Error, Field, Name, Result, Subtype, Table, Type, Value,
    expr::{Comparison, Expr, Kind, Op, Var},
    plan::{Aggregate, Fold, Plan, SortKey, Window},
};
use sqlparser::ast::{self, SetExpr, SetOperator, SetQuantifier};

impl Bound {
    pub fn entries(&self, table: &Name) -> Vec<Entry> {
        let entry = |(name, var): &(String, Var)| Entry {
            table: table.clone(),
            name: name.clone(),
            expr: (*var).into(),
            visibility: Visibility::Usual,
        };
        self.columns.iter().map(entry).collect()
    }

    /// Returns the identity projection of its columns.
    pub fn unchanged(&self) -> Vec<(Var, Expr)> {
        self.columns
            .iter()
            .map(|(_, var)| (*var, (*var).into()))
            .collect()
    }

    pub fn distinct(self) -> Bound {
        let keys = self.unchanged();
        Bound {
            plan: Plan::Aggregate(Box::new(self.plan), keys, Vec::new()),
            ..self
        }
    }
}

/// The `ORDER BY`, `OFFSET` and `LIMIT` of a query.
#[derive(Default)]
pub(super) struct OrderAndLimit<'a> {
    pub order: Option<&'a ast::OrderBy>,
    pub skipped: usize,
    pub limit: Option<usize>,
    /// ClickHouse's `LIMIT BY`: the keys, and the rows to skip and to keep for each.
    pub per_group: Option<(&'a [ast::Expr], usize, usize)>,
}

impl OrderAndLimit<'_> {
    pub fn apply(&self, mut plan: Plan, keys: Vec<SortKey>) -> Plan {
        if !keys.is_empty() {
            plan = Plan::Sort(
                Box::new(plan),
                keys,
                self.limit.map(|limit| limit.saturating_add(self.skipped)),
            );
        }
        match (self.skipped, self.limit) {
            (0, None) => plan,
            (skipped, limit) => Plan::Limit(Box::new(plan), skipped, limit.unwrap_or(usize::MAX)),
        }
    }
}

impl<'a> Planner<'a> {
    pub(super) fn bind_query(&mut self, query: &'a ast::Query) -> Result<Bound> {
        check_query(query)?;
        let before = self.named.len();
        if let Some(with) = &query.with {
            self.define_named(with);
        }
        let ending = self.ending(query)?;
        let bound = self.deeper(|planner| match &*query.body {
            SetExpr::Select(select) => planner.select(select, &ending),
            body => {
                let bound = planner.body(body)?;
                let items: Vec<(String, Expr)> = bound
                    .columns
                    .iter()
                    .map(|(name, var)| (name.clone(), (*var).into()))
                    .collect();
                let (keys, scope) = planner
                    .within(bound.entries(&Name::new("", "")), |planner| {
                        planner.order(ending.order, &items)
                    })?;
                reject_unsupported([(
                    !scope.subqueries.is_empty(),
                    "a subquery in the ORDER BY of a UNION",
                )])?;
                Ok(Bound {
                    plan: ending.apply(bound.plan, keys),
                    ..bound
                })
            }
        });
        self.named.truncate(before);
        bound
    }

    fn ending(&mut self, query: &'a ast::Query) -> Result<OrderAndLimit<'a>> {
        let (limit, offset) = match &query.limit_clause {
            None => (None, None),
            Some(ast::LimitClause::OffsetCommaLimit { offset, limit }) => {
                (Some(limit), Some(offset))
            }
            Some(ast::LimitClause::LimitOffset {
                limit,
                offset,
                limit_by,
            }) => {
                if !limit_by.is_empty() {
                    reject_unsupported([(
                        query.body.as_select().is_none(),
                        "LIMIT BY after a UNION",
                    )])?;
                    let skipped = self
                        .count(offset.as_ref().map(|offset| &offset.value))?
                        .unwrap_or(0);
                    let per_group = Some((
                        &limit_by[..],
                        skipped,
                        self.count(limit.as_ref())?.unwrap_or(0),
                    ));
                    return Ok(OrderAndLimit {
                        order: query.order_by.as_ref(),
                        per_group,
                        ..OrderAndLimit::default()
                    });
                }
                (limit.as_ref(), offset.as_ref().map(|offset| &offset.value))
            }
        };
        let mut max_rows = self.count(limit)?;
        if let Some(fetch) = &query.fetch {
            max_rows = self.count(fetch.quantity.as_ref())?.or(Some(1));
        }
        Ok(OrderAndLimit {
            order: query.order_by.as_ref(),
            skipped: self.count(offset)?.unwrap_or(0),
            limit: max_rows,
            per_group: None,
        })
    }

    /// Evaluates a constant row count.
    pub(super) fn count(&mut self, written: Option<&'a ast::Expr>) -> Result<Option<usize>> {
        let Some(count) = written
            .map(|written| self.bind_standalone(written))
            .transpose()?
        else {
            return Ok(None);
        };
        match self.known(count, Type::Int64)? {
            Value::Int(count) => usize::try_from(count)
                .map(Some)
                .or_else(|_| invalid("a row count must not be negative")),
            _ => Ok(None),
        }
    }

    /// Evaluates a constant expression. Returns null if it uses a parameter that has no value yet.
    pub(super) fn known(&mut self, expr: Expr, ty: Type) -> Result<Value> {
        match self.coerce(expr, ty)? {
            expr if expr.any(&mut |part| matches!(part.kind, Kind::Parameter(_))) => {
                Ok(Value::Null)
            }
            expr if expr.columns().is_empty() => expr.constant(),
            _ => Err(Error::unsupported(
                "a column reference where a constant is required",
            )),
        }
    }

    pub(super) fn body(&mut self, body: &'a SetExpr) -> Result<Bound> {
        match body {
            SetExpr::Select(select) => self.select(select, &OrderAndLimit::default()),
            SetExpr::Query(query) => self.bind_query(query),
            SetExpr::Values(values) => self.values(values, None),
            SetExpr::SetOperation {
                op,
                set_quantifier: quantifier,
                left,
                right,
            } => {
                let is_all = *quantifier == SetQuantifier::All;
                reject_unsupported([(
                    !is_all && !matches!(quantifier, SetQuantifier::None | SetQuantifier::Distinct),
                    "BY NAME",
                )])?;
                let mut sides = vec![&**right, &**left];
                while let Some(SetExpr::SetOperation {
                    op: SetOperator::Union,
                    set_quantifier,
                    left,
                    right,
                }) = sides.last().copied()
                    && *op == SetOperator::Union
                    && set_quantifier == quantifier
                {
                    sides.splice(sides.len() - 1.., [&**right, &**left]);
                }
                let sides = sides
                    .into_iter()
                    .rev()
                    .map(|side| self.deeper(|planner| planner.body(side)))
                    .collect::<Result<Vec<_>>>()?;
                match op {
                    SetOperator::Union if is_all => self.union(sides),
                    SetOperator::Union => Ok(self.union(sides)?.distinct()),
                    _ => self.compare_sides(sides, *op, is_all),
                }
            }
            _ => Err(Error::unsupported("this statement type inside a query")),
        }
    }

    pub(super) fn union(&mut self, sides: Vec<Bound>) -> Result<Bound> {
        let names: Vec<String> = sides[0]
            .columns
            .iter()
            .map(|(name, _)| name.clone())
            .collect();
        let (plans, rows): (Vec<Plan>, Vec<Vec<Expr>>) = sides
            .into_iter()
            .map(|side| (side.plan.clone(), with_constants(&side)))
            .unzip();
        let rows = self.aligned(rows, "all queries in a UNION, INTERSECT or EXCEPT")?;
        Ok(self.stacked(plans.into_iter().zip(rows).collect(), &names))
    }

    /// Builds the `UNION ALL` of inputs that have the same column types.
    fn stacked(&mut self, sides: Vec<(Plan, Vec<Expr>)>, names: &[String]) -> Bound {
        let column = |(at, name): (usize, &String)| {
            let values = sides.iter().map(|(_, row)| &row[at]);
            let mut var = self.var(
                name,
                sides[0].1[at].ty,
                values.clone().any(|value| value.nullable),
            );
            var.subtype = common_subtype(values);
            (name.clone(), var)
        };
        let columns: Vec<(String, Var)> = names.iter().enumerate().map(column).collect();
        let inputs = sides
            .into_iter()
            .map(|(plan, row)| {
                self.select_from(plan, names.iter().cloned().zip(row).collect())
                    .plan
            })
            .collect();
        Bound {
            plan: Plan::Union(inputs, columns.iter().map(|(_, var)| *var).collect()),
            columns,
        }
    }

    /// Coerces the values of each column to their common type.
    fn aligned(&mut self, rows: Vec<Vec<Expr>>, clause: &str) -> Result<Vec<Vec<Expr>>> {
        let width = rows[0].len();
        if rows.iter().any(|row| row.len() != width) {
            return invalid(format!("{clause} must have the same number of columns"));
        }
        let types = (0..width)
            .map(|at| self.common_type(rows.iter().map(|row| &row[at])))
            .collect::<Result<Vec<_>>>()?;
        rows.into_iter()
            .map(|row| {
                row.into_iter()
                    .zip(&types)
                    .map(|(value, ty)| self.coerce(value, *ty))
                    .collect()
            })
            .collect()
    }

    /// Plans `INTERSECT` or `EXCEPT`: groups the rows of both inputs, and filters on the inputs in which each group
    /// occurs.
    fn compare_sides(&mut self, sides: Vec<Bound>, op: SetOperator, is_all: bool) -> Result<Bound> {
        let marked = |(number, side): (i64, Bound)| {
            let items = side
                .columns
                .iter()
                .map(|(name, _)| name.clone())
                .zip(with_constants(&side))
                .chain([(String::new(), Expr::int(number))])
                .collect();
            self.select_from(side.plan, items)
        };
        let sides = (0..).zip(sides).map(marked).collect();
        let mut both = self.union(sides)?;
        let (_, side) = both.columns.pop().expect("it was added");
        let columns = both.unchanged();
        let mut keys = both.unchanged();
        if is_all {
            // Numbering the duplicates of each input makes them distinct.
            let number = self.var("", Type::Int64, false);
            let partition = keys.iter().map(|(_, key)| key.clone()).chain([side.into()]);
            let window = Window::row_number(partition.collect(), Vec::new());
            both.plan = Plan::Window(Box::new(both.plan), number, Box::new(window));
            keys.push((number, number.into()));
        }
        let [first, last] = [Fold::Min, Fold::Max].map(|fold| {
            (
                self.var("", Type::Int64, false),
                Aggregate {
                    fold,
                    argument: side.into(),
                    distinct: false,
                    order: Vec::new(),
                },
            )
        });
        let is = |var: Var, side| {
            Expr::test(
                Op::Compare(Comparison::Equal),
                vec![var.into(), Expr::int(side)],
            )
        };
        let conditions = vec![
            is(first.0, 0),
            is(last.0, (op == SetOperator::Intersect).into()),
        ];
        Ok(Bound {
            plan: Plan::Aggregate(Box::new(both.plan), keys, vec![first, last])
                .filter(conditions)
                .project(columns),
            ..both
        })
    }

    /// Plans `VALUES`. For an `INSERT`, `targets` holds the target columns and their defaults.
    pub(super) fn values(
        &mut self,
        values: &'a ast::Values,
        targets: Option<&[Target]>,
    ) -> Result<Bound> {
        let ast::Values {
            explicit_row: _,
            value_keyword: _,
            rows: written_rows,
        } = values;
        let mut plans = Vec::new();
        let mut rows = Vec::new();
        for (number, written) in (1..).zip(written_rows) {
            let (row, scope) = self.within(Vec::new(), |planner| match targets {
                None => written
                    .content
                    .iter()
                    .map(|value| planner.expr(value))
                    .collect(),
                Some(targets) if written.content.len() != targets.len() => invalid(format!(
                    "row {number} has {} values for {} columns",
                    written.content.len(),
                    targets.len()
                )),
                Some(targets) => written
                    .content
                    .iter()
                    .zip(targets)
                    .map(|(value, target)| planner.assigned(value, target))
                    .collect::<Result<Vec<_>>>(),
            })?;
            plans.push(
                (!scope.subqueries.is_empty()).then(|| self.attach(Plan::unit(), scope.subqueries)),
            );
            rows.push(row);
        }
        let rows = if targets.is_some() {
            rows
        } else {
            self.aligned(rows, "all rows in VALUES")?
        };
        let names: Vec<String> = (1..=rows[0].len())
            .map(|number| format!("column{number}"))
            .collect();
        let Some(constants) = rows
            .iter()
            .map(|row| row.iter().map(|value| value.value().cloned()).collect())
            .collect::<Option<Vec<Vec<Value>>>>()
        else {
            return Ok(self.stacked(
                plans
                    .into_iter()
                    .map(|plan| plan.unwrap_or_else(Plan::unit))
                    .zip(rows)
                    .collect(),
                &names,
            ));
        };
        let field = |(at, name): (usize, String)| Field {
            name,
            ty: rows[0][at].ty,
            nullable: rows.iter().any(|row| row[at].nullable),
        };
        Ok(self.scan(
            Table::of(
                "VALUES",
                names.into_iter().enumerate().map(field).collect(),
                &constants,
            )
            .with_subtypes(
                (0..rows[0].len())
                    .map(|at| common_subtype(rows.iter().map(|row| &row[at])))
                    .collect(),
            ),
        ))
    }

    pub(super) fn scan(&mut self, table: Table) -> Bound {
        let columns: Vec<(String, Var)> = table
            .fields
            .iter()
            .enumerate()
            .map(|(at, field)| {
                (
                    field.name.clone(),
                    Var {
                        subtype: table.rows.subtype(at),
                        ..self.var(&field.name, field.ty, field.nullable)
                    },
                )
            })
            .collect();
        Bound {
            plan: Plan::Scan(
                table.into(),
                columns.iter().map(|(_, var)| *var).collect(),
                Vec::new(),
            ),
            columns,
        }
    }
}

/// Returns the columns of a query as expressions. Constants are kept as constants, so that the type of a null or a
/// string literal can still be inferred from context.
pub(super) fn with_constants(bound: &Bound) -> Vec<Expr> {
    let constant = |var: &Var| match &bound.plan {
        Plan::Project(_, columns) => columns
            .iter()
            .find(|(own, expr)| {
                own == var && matches!(expr.kind, Kind::Literal(_) | Kind::Parameter(_))
            })
            .map(|(_, expr)| expr.clone()),
        _ => None,
    };
    bound
        .columns
        .iter()
        .map(|(_, var)| constant(var).unwrap_or((*var).into()))
        .collect()
}

/// Returns the subtype that all values have, if they have the same.
fn common_subtype<'e>(values: impl Iterator<Item = &'e Expr>) -> Subtype {
    let subtypes = values.map(|value| value.subtype);
    subtypes
        .reduce(|this, other| if this == other { this } else { Subtype::None })
        .unwrap_or_default()
}
