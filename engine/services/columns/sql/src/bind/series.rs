//! Binds the table functions: `generate_series` and ClickHouse's `numbers`.

use super::{Bound, Planner, calls::unnamed, invalid};
use crate::{
    ErrorKind, Field, Result, SessionZone, Table, Type, Value,
    expr::{Arithmetic, Expr},
    plan::{Lateral, Plan},
    table::Series,
};
use sqlparser::ast;
use std::sync::Arc;

impl<'a> Planner<'a> {
    pub(super) fn table_function(
        &mut self,
        name: &str,
        written: &'a [ast::FunctionArg],
        alias: Option<&ast::TableAlias>,
    ) -> Result<Bound> {
        let (mut arguments, scope) =
            self.within(Vec::new(), |planner| planner.exprs(unnamed(written)?))?;
        let column = match (name, arguments.len()) {
            ("generate_series", 2 | 3) => {
                alias.map_or(name.to_owned(), |alias| self.fold(&alias.name))
            }
            ("numbers", 1 | 2) => {
                let count = arguments.remove(arguments.len() - 1);
                let first = self.coerce(arguments.pop().unwrap_or(Expr::int(0)), Type::Int64)?;
                let count = self.coerce(count, Type::Int64)?;
                let before = self.arithmetic(Arithmetic::Subtract, count, Expr::int(1))?;
                arguments = vec![
                    first.clone(),
                    self.arithmetic(Arithmetic::Add, first, before)?,
                ];
                "number".into()
            }
            (_, count) => {
                return Err(ErrorKind::NoFunction.because(format!(
                    "table function {name} with {count} arguments is not supported (available: generate_series, numbers)"
                )));
            }
        };
        arguments.resize(3, Expr::literal(Type::Int32, 1));

        let mut bound = self.series(column, arguments)?;
        if !scope.subqueries.is_empty() {
            let (columns, left) = (
                bound.unchanged(),
                self.attach(Plan::unit(), scope.subqueries),
            );
            let join = Lateral {
                left,
                right: bound.plan,
                is_outer: false,
            };
            bound.plan = Plan::Lateral(Box::new(join)).project(columns);
        }
        Ok(bound)
    }

    /// Plans a series, given its first value, last value and step.
    fn series(&mut self, name: String, arguments: Vec<Expr>) -> Result<Bound> {
        let has = |test: fn(Type) -> bool| arguments.iter().any(|argument| test(argument.ty));
        let (ty, step_type) = if has(|ty| ty == Type::TimestampTz) {
            (Type::TimestampTz, Type::Interval)
        } else if has(|ty| matches!(ty, Type::Date | Type::Timestamp | Type::Interval)) {
            (Type::Timestamp, Type::Interval)
        } else if has(|ty| ty.scale() > 0) {
            let ty =
                self.common_type(arguments.iter().filter(|argument| !argument.ty.is_float()))?;
            (ty, ty)
        } else {
            (Type::Int64, Type::Int64)
        };
        let is_widened = arguments.iter().all(Expr::fits_integer);
        let arguments = arguments.into_iter().zip([ty, ty, step_type]);
        let arguments: Vec<Expr> = arguments
            .map(|(argument, ty)| self.coerce(argument, ty))
            .collect::<Result<_>>()?;

        let constants: Vec<&Value> = arguments.iter().filter_map(Expr::value).collect();
        let mut bound = match constants[..] {
            [_, _, Value::Int(0)] => {
                return invalid("the step of generate_series must not be zero");
            }
            // As a table, it has a known size and is not generated if only its rows are counted.
            [&Value::Int(first), &Value::Int(last), &Value::Int(step)] if ty == Type::Int64 => {
                let is_empty = (last - first).signum() == -step.signum();
                let count = if is_empty {
                    0
                } else {
                    (last - first) / step + 1
                };
                self.scan(Table {
                    name: "generate_series".into(),
                    fields: vec![Field {
                        name,
                        ty,
                        nullable: false,
                    }],
                    hidden: 0,
                    rows: Arc::new(Series {
                        first: first as i64,
                        step: step as i64,
                        count: count.min(i64::MAX.into()) as usize,
                    }),
                })
            }
            _ => {
                let var = self.var(&name, ty, false);
                let zone = if self.is_zoned(ty) {
                    self.zone.clone()
                } else {
                    SessionZone::default()
                };
                Bound {
                    plan: Plan::Series(var, arguments, zone),
                    columns: vec![(name, var)],
                }
            }
        };
        bound.columns[0].1.is_widened = is_widened && ty == Type::Int64;
        Ok(bound)
    }
}
