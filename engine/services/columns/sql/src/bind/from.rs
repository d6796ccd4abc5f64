//! Binds the tables and joins of a `FROM` clause.

use super::{
    Bound, Moment, Planner,
    arguments::unnamed,
    build::random_from,
    clauses::{check_alias, check_function_name},
    invalid, reject_unsupported,
    scope::{Entry, Visibility, lookup},
    subquery::decorrelate,
};
use crate::{
    Error, ErrorKind, Name, Result, Type, Value,
    expr::{Comparison, Expr, Kind, Op},
    parse::Strictness,
    plan::{JoinKind, Lateral, Plan, Unnest},
    quote,
};
use sqlparser::ast::{
    self, JoinConstraint, JoinOperator, TableFactor, TableSampleKind, TableVersion,
};

/// The maximum number of tables joined in one `FROM` clause.
const MAX_JOINED: usize = 64;

/// The plan of a `FROM` clause, and the column names that it brings into scope.
pub(super) struct From {
    pub plan: Plan,
    pub entries: Vec<Entry>,
    tables: usize,
}

impl From {
    pub fn new(plan: Plan, entries: Vec<Entry>) -> From {
        From {
            plan,
            entries,
            tables: 1,
        }
    }

    pub fn join(mut self, kind: JoinKind, mut right: From, on: Vec<Expr>) -> Result<From> {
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
            JoinKind::Inner | JoinKind::Left
                if is_unnest(&right.plan)
                    && (kind == JoinKind::Inner
                        || on.iter().all(|on| on.value() == Some(&true.into()))) =>
            {
                unnest_each(self.plan, right.plan, kind == JoinKind::Left).filter(on)
            }
            JoinKind::Inner | JoinKind::Left => match decorrelate(right.plan.clone(), &outer) {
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

/// Returns whether a plan is that of a set-returning function.
fn is_unnest(plan: &Plan) -> bool {
    let Plan::Project(input, columns) = plan else {
        return false;
    };
    // A value must be null if its element is.
    let is_strict = |value: &Expr| match &value.kind {
        Kind::Call(Op::Function(function), arguments) => {
            !function.takes_nulls && arguments.iter().all(|argument| argument.column().is_some())
        }
        _ => value.column().is_some(),
    };
    let is_own = |value: &Expr| {
        is_strict(value) && value.uses(&input.ids()) && value.columns().is_subset(&input.ids())
    };
    matches!(&**input, Plan::Unnest(unnest) if unnest.input.is_unit())
        && columns.iter().all(|(_, value)| is_own(value))
}

/// Runs a set-returning function for each row of `left`.
fn unnest_each(left: Plan, function: Plan, is_outer: bool) -> Plan {
    let Plan::Project(input, columns) = function else {
        unreachable!("it has been checked")
    };
    let Plan::Unnest(unnest) = *input else {
        unreachable!("it has been checked")
    };
    let passed_through = left.outputs().into_iter().map(|var| (var, var.into()));
    let columns = passed_through.chain(columns).collect();
    Plan::Unnest(Box::new(Unnest {
        input: left,
        is_outer,
        ..*unnest
    }))
    .project(columns)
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

    /// Binds a table and its joins. `LATERAL` subqueries and functions can reference the columns `before` them.
    pub(super) fn joined(
        &mut self,
        joined: &'a ast::TableWithJoins,
        before: &[Entry],
    ) -> Result<From> {
        use JoinOperator::*;
        let ast::TableWithJoins { relation, joins } = joined;
        let mut left = self.factor(relation, [before, &[]])?;
        for join in joins {
            let ast::Join {
                relation,
                global: _,
                join_operator,
            } = join;
            if let ArrayJoin | InnerArrayJoin | LeftArrayJoin = join_operator {
                left = self.array_join(left, relation, *join_operator == LeftArrayJoin)?;
                continue;
            }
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
            let strictness = if self.is_clickhouse() {
                Strictness::of(join)
            } else {
                Strictness::All
            };
            let kind = (kind, strictness);
            left = match constraint {
                JoinConstraint::None if matches!(join_operator, CrossJoin(_)) => {
                    left.join(kind.0, right, Vec::new())?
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
                JoinConstraint::UsingAlias(..) => {
                    return Err(Error::unsupported("an alias after USING"));
                }
                JoinConstraint::Natural => {
                    let shared = left.entries.iter().filter(|entry| {
                        entry.visibility == Visibility::Usual
                            && !lookup(&right.entries, None, &entry.name).is_empty()
                    });
                    let names: Vec<String> = shared.map(|entry| entry.name.clone()).collect();
                    self.join_using(left, kind, right, &names)?
                }
            };
        }
        Ok(left)
    }

    pub(super) fn join_on(
        &mut self,
        mut left: From,
        kind: (JoinKind, Strictness),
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
        self.join_strictly(left, kind, right, vec![condition])
    }

    fn join_using(
        &mut self,
        mut left: From,
        kind: (JoinKind, Strictness),
        mut right: From,
        names: &[String],
    ) -> Result<From> {
        let mut on = Vec::new();
        let mut merged = Vec::new();
        for name in names {
            let side = |side: &mut From| {
                let [only] = lookup(&side.entries, None, name)[..] else {
                    return Err(ErrorKind::NoColumn.because(format!(
                        "each side of the join must have exactly one column named {}",
                        quote(name)
                    )));
                };
                side.entries[only].visibility = Visibility::Qualified;
                Ok(side.entries[only].clone())
            };
            let this = side(&mut left)?;
            let other = side(&mut right)?;
            on.push(self.compare(Comparison::Equal, this.expr.clone(), other.expr.clone())?);
            let expr = match kind.0 {
                JoinKind::Right => other.expr,
                JoinKind::Full => Expr {
                    nullable: true,
                    ..self.coalesce(vec![this.expr, other.expr])?
                },
                _ => this.expr,
            };
            merged.push(Entry {
                table: Name::new("", ""),
                name: this.name,
                expr,
                visibility: Visibility::Usual,
            });
        }
        reject_unsupported([(kind.1 == Strictness::AsOf, "ASOF JOIN with USING")])?;
        let mut joined = self.join_strictly(left, kind, right, on)?;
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
                index_directives,
                inheritance,
            } => {
                reject_unsupported([
                    (
                        *with_ordinality && args.is_none(),
                        "WITH ORDINALITY after a table",
                    ),
                    (!partitions.is_empty(), "PARTITION after a table"),
                    (
                        !with_hints.is_empty() || !index_directives.is_empty(),
                        "a table hint",
                    ),
                    (inheritance.is_some(), "ONLY or * with a table"),
                    (json_path.is_some(), "a JSON path after a table"),
                    (
                        args.is_some() && version.is_some(),
                        "AS OF after a function",
                    ),
                ])?;
                let (mut bound, hidden, name) = match args {
                    None => self.relation(name, version.as_ref())?,
                    Some(ast::TableFunctionArgs { args, settings }) => {
                        reject_unsupported([(settings.is_some(), "SETTINGS in a table function")])?;
                        return self.function_in_from(
                            name,
                            unnamed(args)?,
                            alias.as_ref(),
                            *with_ordinality,
                            before,
                        );
                    }
                };
                if let Some(
                    TableSampleKind::BeforeTableAlias(sample)
                    | TableSampleKind::AfterTableAlias(sample),
                ) = sample
                {
                    bound.plan = bound.plan.filter(vec![self.sample(sample)?]);
                }
                (bound, hidden, name, alias)
            }
            TableFactor::Function {
                lateral: _,
                name,
                args,
                with_ordinality,
                alias,
            } => {
                return self.function_in_from(
                    name,
                    unnamed(args)?,
                    alias.as_ref(),
                    *with_ordinality,
                    before,
                );
            }
            TableFactor::UNNEST {
                alias,
                array_exprs,
                with_offset: false,
                with_offset_alias: None,
                with_ordinality,
            } => {
                let name = ast::Ident::new("unnest").into();
                return self.function_in_from(
                    &name,
                    array_exprs.iter().collect(),
                    alias.as_ref(),
                    *with_ordinality,
                    before,
                );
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
            .for_each(|entry| entry.visibility = Visibility::Hidden);
        Ok(From {
            plan: bound.plan,
            entries,
            tables: 1,
        })
    }

    fn function_in_from(
        &mut self,
        written: &ast::ObjectName,
        arguments: Vec<&'a ast::Expr>,
        alias: Option<&ast::TableAlias>,
        is_numbered: bool,
        before: [&[Entry]; 2],
    ) -> Result<From> {
        check_function_name(written)?;
        let function = self.object_name(written)?.table;
        let name = alias.map_or(function.clone(), |alias| self.fold(&alias.name));
        if let Some(alias) = alias
            && !self.is_clickhouse()
            && super::records::is_record_function(&function)
        {
            let (bound, _) = self.within(before.concat(), |planner| {
                planner.json_records(&function, &arguments, alias, is_numbered)
            })?;
            let entries = bound.entries(&Name::new("", &name));
            return Ok(From::new(bound.plan, entries));
        }
        let (bound, _) = self.within(before.concat(), |planner| {
            planner.table_function(&function.to_lowercase(), arguments, &name, is_numbered)
        })?;
        let bound = self.renamed(bound, alias)?;

        let mut entries = bound.entries(&Name::new("", &name));
        // The name of a function with one column also refers to that column.
        if let [only] = &entries[..]
            && only.name != name
            && lookup(&before.concat(), None, &name).is_empty()
        {
            entries.push(Entry {
                name,
                visibility: Visibility::Hidden,
                ..only.clone()
            });
        }
        Ok(From::new(bound.plan, entries))
    }

    /// Returns the condition that selects the rows of `TABLESAMPLE`. Both methods choose rows independently.
    fn sample(&mut self, sample: &'a ast::TableSample) -> Result<Expr> {
        use ast::TableSampleMethod::{Bernoulli, System};
        let ast::TableSample {
            modifier: _,
            name: Some(Bernoulli | System),
            quantity: Some(quantity @ ast::TableSampleQuantity { unit: None, .. }),
            seed,
            bucket: None,
            offset: None,
        } = sample
        else {
            return Err(Error::unsupported(sample));
        };
        let percent = self
            .bind_standalone(&quantity.value)
            .and_then(|percent| self.known(percent, Type::Float64))?
            .float();
        if !(0.0..=100.0).contains(&percent) {
            return invalid("the sample percentage must be between 0 and 100");
        }
        let draw = match seed {
            Some(seed) => random_from(xxhash_rust::xxh3::xxh3_64(
                seed.value.to_string().as_bytes(),
            )),
            None => self.call("random", Vec::new())?,
        };
        self.compare(
            Comparison::Less,
            draw,
            Expr::literal(Type::Float64, percent / 100.0),
        )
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

        if version.is_none()
            && let Some(mut view) = self.catalog.view(&name)?
        {
            if self.is_final(written) {
                view.apply_final();
            }
            return Ok((self.expand(&view)?, 0, self.qualified(&name)));
        }
        let moment = version.map(|version| self.moment(version)).transpose()?;
        let table = self.catalog.table(&name, moment.flatten())?;
        let hidden = table.hidden;
        let bound = self.scan(table);

        // An earlier version may be older than the key.
        let key = self.catalog.primary_key(&name);
        if version.is_none() && !key.is_empty() && !self.is_clickhouse() {
            let columns: Vec<_> = bound.columns.iter().map(|(_, var)| *var).collect();
            if let Some(key) = key
                .iter()
                .map(|index| columns.get(*index).copied())
                .collect()
            {
                self.primary_keys.push((key, columns));
            }
        }
        Ok((bound, hidden, self.qualified(&name)))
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
            .for_each(|((name, _), column_alias)| *name = self.fold(&column_alias.name));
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
        let moment = self.bind_standalone(written)?;
        let is_null = moment.value().is_some_and(Value::is_null);
        Ok(match self.known(moment, ty)? {
            Value::Int(number) if ty == Type::Int64 => Some(Moment::Version(number as u64)),
            Value::Int(time) => Some(Moment::Time(time as i64)),
            _ if is_null => return invalid("AS OF requires a non-null value"),
            _ => None,
        })
    }
}
