//! Binds functions in `FROM`, and `generate_series`.

use super::{Bound, Planner, invalid};
use crate::{
    Field, Name, Result, SessionZone, SqlType, Subtype, Table, Type, Value,
    expr::{Arithmetic, Expr},
    plan::{Lateral, Plan, Window},
    table::Series,
};
use sqlparser::ast;
use std::sync::Arc;

impl<'a> Planner<'a> {
    /// Plans a function in `FROM`. If it has one column without a name of its own, that is called `column`.
    pub(super) fn table_function(
        &mut self,
        name: &str,
        written: Vec<&'a ast::Expr>,
        column: &str,
        is_numbered: bool,
    ) -> Result<Bound> {
        let (mut arguments, scope) = self.within(Vec::new(), |planner| planner.exprs(written))?;
        let bound = self.set_in_from(name, column, &arguments, is_numbered)?;
        let is_numbered = is_numbered && bound.is_none();
        let mut bound = match (bound, name, arguments.len()) {
            (Some(bound), ..) => bound,
            (_, "generate_series", 2 | 3) => self.series(column.to_owned(), arguments)?,
            (_, "numbers", 1 | 2) => {
                let count = arguments.remove(arguments.len() - 1);
                let first = self.coerce(arguments.pop().unwrap_or(Expr::int(0)), Type::Int64)?;
                let count = self.coerce(count, Type::Int64)?;
                let before = self.arithmetic(Arithmetic::Subtract, count, Expr::int(1))?;
                let last = self.arithmetic(Arithmetic::Add, first.clone(), before)?;
                self.series("number".into(), vec![first, last])?
            }
            (_, _, 0)
                if let Ok(table) = self
                    .catalog
                    .table(&Name::new("pg_catalog", &format!("{name}()")), None) =>
            {
                self.scan(table)
            }
            _ => {
                let (value, _) =
                    self.within(Vec::new(), |planner| planner.call(name, arguments))?;
                self.select_from(Plan::unit(), vec![(column.to_owned(), value)])
            }
        };

        if is_numbered {
            let number = self.var("ordinality", Type::Int64, false);
            bound.plan = Plan::Window(
                Box::new(bound.plan),
                number,
                Box::new(Window::row_number(Vec::new(), Vec::new())),
            );
            bound.columns.push(("ordinality".into(), number));
        }
        if !scope.subqueries.is_empty() {
            let columns = bound.unchanged();
            let left = self.attach(Plan::unit(), scope.subqueries);
            let join = Lateral {
                left,
                right: bound.plan,
                is_outer: false,
            };
            bound.plan = Plan::Lateral(Box::new(join)).project(columns);
        }
        Ok(bound)
    }

    pub(super) fn series_zone(&self, ty: Type) -> SessionZone {
        if self.is_zoned(ty) {
            self.zone.clone()
        } else {
            SessionZone::default()
        }
    }

    /// Returns the type of a series, and its first value, last value and step.
    pub(super) fn series_arguments(
        &mut self,
        mut arguments: Vec<Expr>,
    ) -> Result<(SqlType, Vec<Expr>)> {
        arguments.resize(3, Expr::literal(Type::Int32, 1));
        let has = |test: fn(Type) -> bool| arguments.iter().any(|argument| test(argument.ty));
        let (ty, step_type) = if has(|ty| ty == Type::TimestampTz) {
            (Type::TimestampTz, Type::Interval)
        } else if has(|ty| matches!(ty, Type::Date | Type::Timestamp | Type::Interval)) {
            (Type::Timestamp, Type::Interval)
        } else if has(|ty| ty.scale() > 0) {
            let ty = self
                .common_type(arguments.iter().filter(|argument| !argument.ty.is_float()))?
                .ty;
            (ty, ty)
        } else {
            (Type::Int64, Type::Int64)
        };
        let is_widened = ty == Type::Int64 && arguments.iter().all(Expr::fits_integer);
        let arguments = arguments.into_iter().zip([ty, ty, step_type]);
        let arguments: Vec<Expr> = arguments
            .map(|(argument, ty)| self.coerce(argument, ty))
            .collect::<Result<_>>()?;

        Ok((
            ty.with(if is_widened {
                Subtype::Widened
            } else {
                Subtype::None
            }),
            arguments,
        ))
    }

    fn series(&mut self, name: String, arguments: Vec<Expr>) -> Result<Bound> {
        let (SqlType { ty, subtype }, arguments) = self.series_arguments(arguments)?;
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
                Bound {
                    plan: Plan::Series(var, arguments, self.series_zone(ty)),
                    columns: vec![(name, var)],
                }
            }
        };
        bound.columns[0].1.subtype = subtype;
        Ok(bound)
    }
}
