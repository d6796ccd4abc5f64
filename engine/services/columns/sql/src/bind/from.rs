//! Binds the tables and joins of a `FROM` clause.

use super::{
    Bound, Moment, Planner,
    clauses::{check_alias, check_function_name},
    invalid, refuse,
    scope::{Entry, Reach, lookup},
    subquery::untie,
};
use crate::{
    Error, ErrorKind, Name, Result, Type, Value,
    expr::{Comparison, Expr},
    plan::{JoinKind, Lateral, Plan},
    quote,
};
use sqlparser::ast::{self, JoinConstraint, JoinOperator, TableFactor, TableVersion};

/// The maximum number of tables joined in one `FROM` clause.
const MAX_JOINED: usize = 64;

/// The plan of a `FROM` clause, and the column names that it brings into scope.
pub(super) struct From {
    pub plan: Plan,
    pub entries: Vec<Entry>,
    tables: usize,
}

impl From {
    fn join(mut self, kind: JoinKind, mut right: From, on: Vec<Expr>) -> Result<From> {
        let tables = self.tables + right.tables;
        if tables > MAX_JOINED {
            return Err(ErrorKind::Limit.because(format!(
                "a FROM clause can join at most {MAX_JOINED} tables"
            )));
        }
        let padded = |side: &mut From| {
            side.entries
                .iter_mut()
                .for_each(|entry| entry.expr.nullable = true)
        };
        if matches!(kind, JoinKind::Left | JoinKind::Full) {
            padded(&mut right);
        }
        if matches!(kind, JoinKind::Right | JoinKind::Full) {
            padded(&mut self);
        }
        self.entries
            .extend(right.entries.into_iter().filter(|_| kind.shows_right()));
        let outer = right.plan.outer_columns();
        let plan = match kind {
            _ if outer.is_disjoint(&self.plan.ids()) && kind == JoinKind::Right => {
                right.plan.join(JoinKind::Left, self.plan, on)
            }
            _ if outer.is_disjoint(&self.plan.ids()) => self.plan.join(kind, right.plan, on),
            JoinKind::Inner | JoinKind::Left => match untie(right.plan.clone(), &outer) {
                Some((plan, conditions)) => self.plan.join(kind, plan, [conditions, on].concat()),
                None => Plan::Lateral(Box::new(Lateral {
                    left: self.plan,
                    right: right.plan.filter(on),
                    is_outer: kind == JoinKind::Left,
                })),
            },
            _ => return invalid("a LATERAL reference requires an inner or left join"),
        };
        Ok(From {
            plan,
            entries: self.entries,
            tables,
        })
    }
}

impl<'a> Planner<'a> {
    pub(super) fn from(&mut self, list: &'a [ast::TableWithJoins]) -> Result<From> {
        let mut all: Option<From> = None;
        for joined in list {
            let next = self.joined(joined, all.as_ref().map_or(&[], |all| &all.entries))?;
            all = Some(match all {
                Some(all) => all.join(JoinKind::Inner, next, Vec::new())?,
                None => next,
            });
        }
        Ok(all.unwrap_or_else(|| From {
            plan: Plan::unit(),
            entries: Vec::new(),
            tables: 0,
        }))
    }

    /// Returns whether the result is empty regardless of the data. Drivers query catalogue tables that are always empty
    /// here, using SQL that is not supported.
    pub(super) fn has_no_rows(&self, select: &ast::Select) -> bool {
        let mut items = select.projection.iter();
        self.needs_empty_table(&select.from) && !items.any(super::aggregates::is_aggregate_item)
    }

    /// Returns whether every result row requires a row from a table that is always empty.
    fn needs_empty_table(&self, list: &[ast::TableWithJoins]) -> bool {
        let joins = || list.iter().flat_map(|joined| &joined.joins);
        let is_inner = |join: &&ast::Join| {
            matches!(
                join.join_operator,
                JoinOperator::Join(_) | JoinOperator::Inner(_)
            )
        };
        let is_empty = |factor: &TableFactor| match factor {
            TableFactor::Table { name, .. } => {
                let name = self.object_name(name);
                name.is_ok_and(|name| {
                    self.named_query(&name).is_none() && self.catalog.is_always_empty(&name)
                })
            }
            TableFactor::Derived { subquery, .. } if subquery.with.is_none() => {
                matches!(&*subquery.body, ast::SetExpr::Select(select) if self.has_no_rows(select))
            }
            _ => false,
        };
        joins().all(|join| {
            is_inner(&join)
                || matches!(
                    join.join_operator,
                    JoinOperator::Left(_) | JoinOperator::LeftOuter(_)
                )
        }) && list
            .iter()
            .map(|joined| &joined.relation)
            .chain(joins().filter(is_inner).map(|join| &join.relation))
            .any(is_empty)
    }

    /// Binds a table and its joins. `LATERAL` subqueries and functions can reference the columns `before` them.
    fn joined(&mut self, joined: &'a ast::TableWithJoins, before: &[Entry]) -> Result<From> {
        use JoinOperator::*;
        let ast::TableWithJoins { relation, joins } = joined;
        let mut left = self.factor(relation, [before, &[]])?;
        for join in joins {
            // `GLOBAL` matters only with shards, and every node has all rows.
            let ast::Join {
                relation,
                global: _,
                join_operator,
            } = join;
            let (kind, constraint) = match join_operator {
                Join(constraint) | Inner(constraint) | CrossJoin(constraint) => {
                    (JoinKind::Inner, constraint)
                }
                Left(constraint) | LeftOuter(constraint) => (JoinKind::Left, constraint),
                Right(constraint) | RightOuter(constraint) => (JoinKind::Right, constraint),
                FullOuter(constraint) => (JoinKind::Full, constraint),
                Semi(constraint) | LeftSemi(constraint) => (JoinKind::Semi, constraint),
                Anti(constraint) | LeftAnti(constraint) => (JoinKind::Anti, constraint),
                _ => return Err(Error::unsupported(join)),
            };
            let right = self.factor(relation, [before, &left.entries])?;
            left = match constraint {
                JoinConstraint::None if matches!(join_operator, CrossJoin(_)) => {
                    left.join(kind, right, Vec::new())?
                }
                JoinConstraint::None => {
                    return Err(ErrorKind::Syntax.because("JOIN requires ON or USING"));
                }
                JoinConstraint::On(condition) => self.join_on(left, kind, right, condition)?,
                JoinConstraint::Using(names) => {
                    let names = names
                        .iter()
                        .map(|name| Ok(self.object_name(name)?.table))
                        .collect::<Result<Vec<_>>>()?;
                    self.join_using(left, kind, right, &names)?
                }
                JoinConstraint::Natural => {
                    let shared = left.entries.iter().filter(|entry| {
                        entry.reach == Reach::Usual
                            && !lookup(&right.entries, None, &entry.name).is_empty()
                    });
                    let names: Vec<String> = shared.map(|entry| entry.name.clone()).collect();
                    self.join_using(left, kind, right, &names)?
                }
            };
        }
        Ok(left)
    }

    fn join_on(
        &mut self,
        mut left: From,
        kind: JoinKind,
        mut right: From,
        condition: &'a ast::Expr,
    ) -> Result<From> {
        let (condition, scope) = self
            .within([&left.entries[..], &right.entries].concat(), |planner| {
                planner.condition(condition)
            })?;
        for mut subquery in scope.subqueries {
            let used = subquery.plan.outer_columns();
            let side = match (
                used.is_disjoint(&left.plan.ids()),
                used.is_disjoint(&right.plan.ids()),
            ) {
                (true, _) => &mut right,
                (_, true) => &mut left,
                _ => {
                    return Err(Error::unsupported(
                        "a subquery in ON that references both sides of the join",
                    ));
                }
            };
            side.plan = self.attach(
                std::mem::replace(&mut side.plan, Plan::unit()),
                vec![subquery],
            );
        }
        left.join(kind, right, vec![condition])
    }

    fn join_using(
        &mut self,
        mut left: From,
        kind: JoinKind,
        mut right: From,
        names: &[String],
    ) -> Result<From> {
        let (mut on, mut merged) = (Vec::new(), Vec::new());
        for name in names {
            let side = |side: &mut From| {
                let [only] = lookup(&side.entries, None, name)[..] else {
                    return Err(ErrorKind::NoColumn.because(format!(
                        "each side of the join must have exactly one column named {}",
                        quote(name)
                    )));
                };
                side.entries[only].reach = Reach::Qualified;
                Ok(side.entries[only].clone())
            };
            let (one, other) = (side(&mut left)?, side(&mut right)?);
            on.push(self.compare(Comparison::Equal, one.expr.clone(), other.expr.clone())?);
            let expr = match kind {
                JoinKind::Right => other.expr,
                JoinKind::Full => Expr {
                    nullable: true,
                    ..self.coalesce(vec![one.expr, other.expr])?
                },
                _ => one.expr,
            };
            merged.push(Entry {
                table: Name::new("", ""),
                name: one.name,
                expr,
                reach: Reach::Usual,
            });
        }
        let mut joined = left.join(kind, right, on)?;
        joined.entries.splice(..0, merged);
        Ok(joined)
    }

    fn factor(&mut self, factor: &'a TableFactor, before: [&[Entry]; 2]) -> Result<From> {
        self.count_relation()?;
        let (bound, hidden, name, alias) = match factor {
            TableFactor::Table {
                name,
                alias,
                args,
                version,
                with_hints,
                with_ordinality,
                partitions,
                json_path,
                sample,
                index_hints,
            } => {
                refuse([
                    (*with_ordinality, "WITH ORDINALITY"),
                    (sample.is_some(), "TABLESAMPLE"),
                    (!partitions.is_empty(), "PARTITION after a table"),
                    (
                        !with_hints.is_empty() || !index_hints.is_empty(),
                        "a table hint",
                    ),
                    (json_path.is_some(), "a JSON path after a table"),
                    (
                        args.is_some() && version.is_some(),
                        "AS OF after a function",
                    ),
                ])?;
                let (bound, hidden, name) = match args {
                    None => self.relation(name, version.as_ref())?,
                    Some(ast::TableFunctionArgs { args, settings }) => {
                        refuse([(settings.is_some(), "SETTINGS in a table function")])?;
                        self.function_in_from(name, args, alias.as_ref(), before)?
                    }
                };
                (bound, hidden, name, alias)
            }
            TableFactor::Function {
                lateral: _,
                name,
                args,
                with_ordinality: false,
                alias,
            } => {
                let (bound, hidden, name) =
                    self.function_in_from(name, args, alias.as_ref(), before)?;
                (bound, hidden, name, alias)
            }
            TableFactor::Derived {
                lateral: false,
                subquery,
                alias,
                sample: None,
            } => (self.bind_query(subquery)?, 0, Name::new("", ""), alias),
            TableFactor::Derived {
                lateral: true,
                subquery,
                alias,
                sample: None,
            } => {
                let (bound, _) =
                    self.within(before.concat(), |planner| planner.bind_query(subquery))?;
                (bound, 0, Name::new("", ""), alias)
            }
            TableFactor::NestedJoin {
                table_with_joins,
                alias: None,
            } => return self.deeper(|planner| planner.joined(table_with_joins, &before.concat())),
            other => return Err(Error::unsupported(format!("FROM {other}"))),
        };
        let bound = self.renamed(bound, alias.as_ref())?;
        let mut entries = bound.entries(
            &alias
                .as_ref()
                .map_or(name, |alias| Name::new("", &self.fold(&alias.name))),
        );
        entries
            .iter_mut()
            .rev()
            .take(hidden)
            .for_each(|entry| entry.reach = Reach::Hidden);
        Ok(From {
            plan: bound.plan,
            entries,
            tables: 1,
        })
    }

    fn function_in_from(
        &mut self,
        written: &ast::ObjectName,
        arguments: &'a [ast::FunctionArg],
        alias: Option<&ast::TableAlias>,
        before: [&[Entry]; 2],
    ) -> Result<(Bound, usize, Name)> {
        check_function_name(written)?;
        let name = self.object_name(written)?;
        let (bound, _) = self.within(before.concat(), |planner| {
            planner.table_function(&name.table, arguments, alias)
        })?;
        Ok((bound, 0, name))
    }

    /// Plans a table or a `WITH` query. Also returns its number of hidden columns and its name.
    fn relation(
        &mut self,
        written: &ast::ObjectName,
        version: Option<&'a TableVersion>,
    ) -> Result<(Bound, usize, Name)> {
        let name = self.object_name(written)?;
        if let (Some(at), None) = (self.named_query(&name), version) {
            return Ok((self.use_named(at)?, 0, name));
        }

        let moment = version.map(|version| self.moment(version)).transpose()?;
        let table = self.catalog.table(&name, moment.flatten())?;
        let hidden = table.hidden;
        Ok((self.scan(table), hidden, self.qualified(&name)))
    }

    pub(super) fn renamed(
        &self,
        mut bound: Bound,
        alias: Option<&ast::TableAlias>,
    ) -> Result<Bound> {
        alias.map(check_alias).transpose()?;
        let names = alias.map_or(&[][..], |alias| &alias.columns);
        if names.len() > bound.columns.len() {
            return invalid(format!(
                "{} column aliases specified for {} columns",
                names.len(),
                bound.columns.len()
            ));
        }
        bound
            .columns
            .iter_mut()
            .zip(names)
            .for_each(|((name, _), given)| *name = self.fold(&given.name));
        Ok(bound)
    }

    fn moment(&mut self, version: &'a TableVersion) -> Result<Option<Moment>> {
        let (written, ty) = match version {
            TableVersion::VersionAsOf(number) => (number, Type::Int64),
            TableVersion::TimestampAsOf(time) | TableVersion::ForSystemTimeAsOf(time) => {
                (time, Type::TimestampTz)
            }
            other => return Err(Error::unsupported(other)),
        };
        let moment = self.alone(written)?;
        let is_null = moment.value().is_some_and(Value::is_null);
        Ok(match self.known(moment, ty)? {
            Value::Int(number) if ty == Type::Int64 => Some(Moment::Version(number as u64)),
            Value::Int(time) => Some(Moment::Time(time as i64)),
            _ if is_null => return invalid("AS OF requires a non-null value"),
            _ => None,
        })
    }
}
