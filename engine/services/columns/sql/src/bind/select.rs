//! Binds one `SELECT`, from `FROM` to `ORDER BY`.

use super::{
    Bound, Planner,
    arguments::name_of,
    clauses::{check_select, check_wildcard},
    invalid,
    query::OrderAndLimit,
    reject_unsupported,
    scope::{Entry, Visibility},
};
use crate::{
    Error, ErrorKind, Name, Result, Type,
    expr::{Comparison, Expr, Id, Op, Var},
    plan::{Plan, SortKey, Window},
    quote,
    statement::find_name,
};
use sqlparser::ast::{self, SelectItem, SelectItemQualifiedWildcardKind};
use std::{collections::BTreeSet, ops::Range};

/// The maximum number of result columns, as in PostgreSQL.
const MAX_COLUMNS: usize = 1664;

/// The expressions that are evaluated after grouping.
struct PostAggregation {
    items: Vec<(String, Expr)>,
    having: Vec<Expr>,
    qualify: Vec<Expr>,
    order: Vec<SortKey>,
    distinct_on: Vec<Expr>,
    /// The keys of `LIMIT BY`.
    limit_by: Vec<Expr>,
}

impl<'a> Planner<'a> {
    pub(super) fn select(
        &mut self,
        select: &'a ast::Select,
        ending: &OrderAndLimit<'a>,
    ) -> Result<Bound> {
        check_select(select)?;

        let from = self.from(&select.from)?;
        Ok(self
            .within(from.entries, |planner| {
                planner.clauses(from.plan, select, ending)
            })?
            .0)
    }

    fn clauses(
        &mut self,
        plan: Plan,
        select: &'a ast::Select,
        ending: &OrderAndLimit<'a>,
    ) -> Result<Bound> {
        let alias = |item: &'a SelectItem| match item {
            SelectItem::ExprWithAlias { expr, alias } => Some((self.fold(alias), expr)),
            _ => None,
        };
        self.scope().aliases = select.projection.iter().filter_map(alias).collect();
        self.scope().named_windows = &select.named_window;
        let mut plan = self.filtered(plan, select.prewhere.iter().chain(&select.selection))?;
        (self.scope().aggregates, self.scope().windows) = (Some(Vec::new()), Some(Vec::new()));
        self.scope().sets = Some(Vec::new());
        let mut late = self.late(select, ending)?;
        let aggregates = self.scope().aggregates.take().unwrap_or_default();
        let mut windows = self.scope().windows.take().unwrap_or_default();
        let mut subqueries = std::mem::take(&mut self.scope().subqueries);
        let computed: BTreeSet<Id> = aggregates
            .iter()
            .map(|(var, _)| var.id)
            .chain(windows.iter().map(|(var, _)| var.id))
            .chain(self.scope().grouping_calls.iter().map(|(var, _)| var.id))
            .collect();
        let mut grouping = self.grouping(&select.group_by, &late.items, &computed)?;
        let mut sets = self.scope().sets.take().unwrap_or_default();
        if !grouping.keys.is_empty() {
            let mut used = BTreeSet::new();
            late.exprs()
                .chain(windows.iter_mut().flat_map(|(_, window)| window.exprs()))
                .chain(sets.iter_mut().flat_map(|set| set.exprs()))
                .for_each(|expr| expr.add_columns(&mut used));
            used.extend(
                subqueries
                    .iter_mut()
                    .flat_map(|subquery| subquery.plan.outer_columns()),
            );
            self.add_dependent_keys(&mut grouping, &used);
        }
        let has_aggregates = !aggregates.is_empty() || !self.scope().grouping_calls.is_empty();
        if !grouping.keys.is_empty() || has_aggregates || !late.having.is_empty() {
            let is_in_key = |var: Var| grouping.keys.iter().any(|key| key.uses(&[var.id].into()));
            let scope = self.scope();
            let early = [
                std::mem::take(&mut scope.early_subqueries),
                std::mem::take(&mut scope.subqueries),
                subqueries
                    .extract_if(.., |subquery| is_in_key(subquery.result))
                    .collect(),
            ]
            .concat();
            plan = self.attach(plan, early);
            // A set that is grouped by is expanded first.
            let is_early = sets.iter().any(|set| is_in_key(set.result()));
            plan = self.with_sets(plan, sets.extract_if(.., |_| is_early).collect())?;
            let rows = plan.ids();
            let keys: Vec<(Var, Expr)> = (0..grouping.keys.len())
                .map(|at| {
                    (
                        self.key_var(&grouping, at, &rows),
                        grouping.keys[at].clone(),
                    )
                })
                .collect();
            let loose = &rows - &keys.iter().map(|(var, _)| var.id).collect();
            let mut stray = None;
            let mut regroup = |expr: &mut Expr| {
                expr.replace(&mut |part| {
                    keys.iter()
                        .find(|(_, key)| {
                            key == part || key.column().is_some() && key.column() == part.column()
                        })
                        .map(|(var, _)| Expr {
                            subtype: part.subtype,
                            ..Expr::from(*var).cast(part.ty)
                        })
                });
                if grouping.sets.len() > 1 {
                    expr.nullable |= expr.value().is_none()
                        && !aggregates
                            .iter()
                            .any(|(var, _)| Some(var.id) == expr.column());
                }
                stray = stray.or(expr.columns().intersection(&loose).next().copied());
            };
            late.exprs()
                .chain(windows.iter_mut().flat_map(|(_, window)| window.exprs()))
                .chain(sets.iter_mut().flat_map(|set| set.exprs()))
                .for_each(&mut regroup);
            subqueries
                .iter_mut()
                .for_each(|subquery| subquery.plan.for_each_expr(&mut regroup));
            if let Some(id) = stray {
                return invalid(format!(
                    "column {} must appear in the GROUP BY clause or be used in an aggregate function",
                    quote(&self.names[id])
                ));
            }
            plan = self.grouped(plan, &keys, &grouping.sets, aggregates)?;
        }
        let set_ids: BTreeSet<Id> = sets.iter().map(|set| set.result().id).collect();
        let uses_set = windows
            .iter_mut()
            .any(|(_, window)| window.exprs().any(|expr| expr.uses(&set_ids)))
            || subqueries
                .iter_mut()
                .any(|subquery| !subquery.plan.outer_columns().is_disjoint(&set_ids))
            || late
                .having
                .iter()
                .chain(&late.qualify)
                .any(|condition| condition.uses(&set_ids));
        reject_unsupported([(
            uses_set,
            "a set-returning function in a window, a subquery or HAVING",
        )])?;
        reject_unsupported([(
            subqueries.iter_mut().any(|subquery| {
                windows
                    .iter()
                    .any(|(var, _)| subquery.plan.outer_columns().contains(&var.id))
            }),
            "comparing a window function with a subquery",
        )])?;
        if late.having.iter().any(|condition| {
            windows
                .iter()
                .any(|(var, _)| condition.uses(&[var.id].into()))
        }) {
            return invalid("window functions are not allowed in HAVING; use QUALIFY");
        }
        plan = self
            .attach(plan, subqueries)
            .filter(std::mem::take(&mut late.having));
        plan = windows.into_iter().fold(plan, |plan, (var, window)| {
            Plan::Window(Box::new(plan), var, Box::new(window))
        });
        plan = plan.filter(std::mem::take(&mut late.qualify));

        // After a sort, PostgreSQL expands sets last, unless a key needs them.
        let mut keys = late
            .order
            .iter()
            .map(|key| &key.expr)
            .chain(&late.distinct_on);
        let expands_last =
            !sets.is_empty() && !late.order.is_empty() && !keys.any(|key| key.uses(&set_ids));
        if expands_last && !late.distinct_on.is_empty() && !self.is_clickhouse() {
            plan = self.first_of_each(
                plan,
                std::mem::take(&mut late.distinct_on),
                late.order.clone(),
                0..1,
            );
        }
        plan = self.with_sets(plan, sets)?;
        self.ended(plan, late, select, ending)
    }

    /// Keeps the rows at these zero-based positions in each partition.
    pub(super) fn first_of_each(
        &mut self,
        plan: Plan,
        partition: Vec<Expr>,
        order: Vec<SortKey>,
        range: Range<usize>,
    ) -> Plan {
        let number = self.var("", Type::Int64, false);
        let test = |comparison, bound: usize| {
            Expr::test(
                Op::Compare(comparison),
                vec![
                    number.into(),
                    Expr::int(bound.try_into().unwrap_or(i64::MAX)),
                ],
            )
        };
        let window = Window::row_number(partition, order);
        Plan::Window(Box::new(plan), number, Box::new(window)).filter(vec![
            test(Comparison::Greater, range.start),
            test(Comparison::LessOrEqual, range.end),
        ])
    }

    /// Applies `DISTINCT`, `ORDER BY` and `LIMIT`.
    fn ended(
        &mut self,
        mut plan: Plan,
        mut late: PostAggregation,
        select: &ast::Select,
        ending: &OrderAndLimit<'a>,
    ) -> Result<Bound> {
        if !late.distinct_on.is_empty() {
            plan = self.first_of_each(plan, late.distinct_on, late.order.clone(), 0..1);
        }
        if let Some((_, skipped, limit)) = ending.per_group {
            reject_unsupported([(
                select.distinct == Some(ast::Distinct::Distinct),
                "DISTINCT with LIMIT BY",
            )])?;
            plan = self.first_of_each(
                plan,
                late.limit_by,
                late.order.clone(),
                skipped..skipped.saturating_add(limit),
            );
        }
        // Sort keys are projected as extra columns, so that each is evaluated only once.
        let shown = late.items.len();
        let mut indexes = Vec::new();
        for key in &late.order {
            indexes.push(
                late.items
                    .iter()
                    .position(|(_, item)| *item == key.expr)
                    .unwrap_or_else(|| {
                        late.items.push((String::new(), key.expr.clone()));
                        late.items.len() - 1
                    }),
            );
        }
        let mut bound = self.select_from(plan, late.items);
        if select.distinct == Some(ast::Distinct::Distinct) {
            if bound.columns.len() > shown {
                return invalid(
                    "for SELECT DISTINCT, ORDER BY expressions must appear in the select list",
                );
            }
            bound = bound.distinct();
        }
        let keys = late
            .order
            .into_iter()
            .zip(indexes)
            .map(|(key, index)| SortKey {
                expr: bound.columns[index].1.into(),
                ..key
            })
            .map(|key| self.in_dialect_order(key))
            .collect();
        let has_more = bound.columns.len() > shown;
        bound.columns.truncate(shown);
        let columns = bound.unchanged();
        let plan = ending.apply(bound.plan, keys);
        Ok(Bound {
            plan: if has_more {
                plan.project(columns)
            } else {
                plan
            },
            ..bound
        })
    }

    /// Binds a select list.
    pub(super) fn items(&mut self, projection: &'a [SelectItem]) -> Result<Vec<(String, Expr)>> {
        let mut items = Vec::new();
        for item in projection {
            match item {
                SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => {
                    let bound = self.without_own_alias(expr)?;
                    let is_column = matches!(
                        item,
                        SelectItem::UnnamedExpr(
                            ast::Expr::Identifier(_) | ast::Expr::CompoundIdentifier(_)
                        )
                    );
                    let name = self.item_name(item);
                    let entries = &self.scope().entries;
                    // The result uses the table's spelling of the column name.
                    let entry = entries.iter().find(|entry| {
                        is_column && entry.expr == bound && entry.name.eq_ignore_ascii_case(&name)
                    });
                    items.push((entry.map_or(name, |entry| entry.name.clone()), bound));
                }
                SelectItem::Wildcard(options) => items.extend(self.wildcard(None, options)?),
                SelectItem::QualifiedWildcard(
                    SelectItemQualifiedWildcardKind::ObjectName(table),
                    options,
                ) => items.extend(self.wildcard(Some(&self.object_name(table)?), options)?),
                other => return Err(Error::unsupported(other)),
            }
            if items.len() > MAX_COLUMNS {
                return Err(ErrorKind::Limit
                    .because(format!("a query can select at most {MAX_COLUMNS} columns")));
            }
        }
        Ok(items)
    }

    fn late(
        &mut self,
        select: &'a ast::Select,
        ending: &OrderAndLimit<'a>,
    ) -> Result<PostAggregation> {
        let items = self.items(&select.projection)?;
        let limit_by = ending.per_group.iter().flat_map(|(keys, ..)| *keys);
        let limit_by = limit_by
            .map(|key| self.item_or_expr(key, &items))
            .collect::<Result<_>>()?;
        let distinct_on = match &select.distinct {
            Some(ast::Distinct::On(keys)) => keys
                .iter()
                .map(|key| self.item_or_expr(key, &items))
                .collect::<Result<_>>()?,
            _ => Vec::new(),
        };
        let [having, qualify] = [&select.having, &select.qualify].map(|condition| {
            condition
                .iter()
                .map(|condition| self.condition(condition))
                .collect::<Result<Vec<_>>>()
        });
        Ok(PostAggregation {
            order: self.order(ending.order, &items)?,
            items,
            having: having?,
            qualify: qualify?,
            distinct_on,
            limit_by,
        })
    }

    fn item_name(&self, item: &SelectItem) -> String {
        let mut expr = match item {
            SelectItem::ExprWithAlias { alias, .. } => return self.fold(alias),
            SelectItem::UnnamedExpr(expr) => expr,
            other => return other.to_string(),
        };
        loop {
            return match expr {
                ast::Expr::Identifier(name) => self.fold(name),
                ast::Expr::CompoundIdentifier(parts) => self.fold(&parts[parts.len() - 1]),
                _ if self.is_clickhouse() => expr.to_string(),
                ast::Expr::Nested(inner)
                | ast::Expr::Cast { expr: inner, .. }
                | ast::Expr::Collate { expr: inner, .. } => {
                    expr = inner;
                    continue;
                }
                ast::Expr::Function(function) => name_of(function),
                ast::Expr::CompoundFieldAccess { root, access_chain } => {
                    let mut fields = access_chain.iter().rev();
                    expr = fields
                        .find_map(|access| {
                            if let ast::AccessExpr::Dot(field) = access {
                                Some(field)
                            } else {
                                None
                            }
                        })
                        .unwrap_or(root);
                    continue;
                }
                ast::Expr::Subquery(query)
                    if let Some([only]) =
                        query.body.as_select().map(|select| &select.projection[..]) =>
                {
                    self.item_name(only)
                }
                ast::Expr::Array(_) => "array".into(),
                ast::Expr::Case { .. } => "case".into(),
                ast::Expr::Extract { .. } => "extract".into(),
                ast::Expr::Exists { .. } => "exists".into(),
                ast::Expr::Substring { .. } => "substring".into(),
                _ => "?column?".into(),
            };
        }
    }

    fn wildcard(
        &mut self,
        table: Option<&Name>,
        options: &ast::WildcardAdditionalOptions,
    ) -> Result<Vec<(String, Expr)>> {
        check_wildcard(options)?;
        let entries = self.scope().entries.iter();
        let entries = entries.filter(|entry| {
            table.map_or(entry.visibility == Visibility::Usual, |table| {
                entry.visibility != Visibility::Hidden
                    && entry.belongs_to(table, str::eq_ignore_ascii_case)
            })
        });
        let mut entries: Vec<Entry> = entries.cloned().collect();
        if entries.is_empty() {
            return Err(ErrorKind::NoTable.because(
                table.map_or("SELECT * requires a FROM clause".into(), |table| {
                    format!("missing FROM-clause entry for table {table}")
                }),
            ));
        }
        let excluded = match &options.opt_exclude {
            None => &[][..],
            Some(ast::ExcludeSelectItem::Single(name)) => std::slice::from_ref(name),
            Some(ast::ExcludeSelectItem::Multiple(names)) => names,
        };
        for written in excluded {
            // Parsed as a table name, `t.a` has the table in the schema position.
            let Name {
                schema: table,
                table: column,
            } = self.object_name(written)?;
            let is_excluded =
                |entry: &Entry| table.is_empty() || entry.table.table.eq_ignore_ascii_case(&table);
            let names = entries.iter().map(|entry| {
                if is_excluded(entry) {
                    entry.name.as_str()
                } else {
                    ""
                }
            });
            let at = find_name(names, &column);
            entries.remove(at.ok_or_else(|| {
                ErrorKind::NoColumn.because(format!("column {written} does not exist"))
            })?);
        }
        Ok(entries
            .into_iter()
            .map(|entry| (entry.name, entry.expr))
            .collect())
    }

    /// Resolves a select item by position or name, or else binds the expression.
    pub(super) fn item_or_expr(
        &mut self,
        written: &'a ast::Expr,
        items: &[(String, Expr)],
    ) -> Result<Expr> {
        let at = match written {
            ast::Expr::Identifier(name) => find_name(
                items.iter().map(|(name, _)| name.as_str()),
                &self.fold(name),
            ),
            ast::Expr::Value(ast::ValueWithSpan {
                value: ast::Value::Number(number, _),
                ..
            }) => match number.parse::<usize>() {
                Ok(number) if (1..=items.len()).contains(&number) => Some(number - 1),
                _ => return invalid(format!("position {number} is not in the select list")),
            },
            _ => None,
        };
        match at.map(|at| &items[at]) {
            Some((name, expr))
                if matches!(written, ast::Expr::Identifier(_))
                    && items
                        .iter()
                        .any(|other| other.0 == *name && other.1 != *expr) =>
            {
                // Unlike in PostgreSQL, a selected input column wins, for example over a subquery that inherits its name.
                match self.expr(written) {
                    Ok(input) if items.iter().any(|item| item.0 == *name && item.1 == input) => {
                        Ok(input)
                    }
                    _ => invalid(format!("column reference {} is ambiguous", quote(name))),
                }
            }
            Some((_, expr)) => Ok(expr.clone()),
            None => self.expr(written),
        }
    }

    /// Builds a sort key for `expr` with the direction of `key`.
    pub(super) fn sort_key(&self, expr: Expr, key: &ast::OrderByExpr) -> Result<SortKey> {
        let ast::OrderByExpr {
            expr: _,
            options: ast::OrderByOptions { sort, nulls_first },
            with_fill,
        } = key;
        reject_unsupported([
            (with_fill.is_some(), "WITH FILL"),
            (
                matches!(sort, Some(ast::OrderBySort::Using(_))),
                "ORDER BY with USING",
            ),
            (
                expr.subtype == crate::Subtype::Record,
                "sorting by a row value",
            ),
        ])?;

        self.check_ordered(&expr)?;

        let descending = *sort == Some(ast::OrderBySort::Desc);
        Ok(SortKey {
            expr,
            descending,
            nulls_first: nulls_first.unwrap_or(descending && !self.is_clickhouse()),
        })
    }

    pub(super) fn order(
        &mut self,
        order: Option<&'a ast::OrderBy>,
        items: &[(String, Expr)],
    ) -> Result<Vec<SortKey>> {
        match order.map(|order| &order.kind) {
            None => Ok(Vec::new()),
            Some(ast::OrderByKind::Expressions(keys)) => match &keys[..] {
                [only] if only.expr.to_string().eq_ignore_ascii_case("all") => items
                    .iter()
                    .map(|(_, item)| self.sort_key(item.clone(), only))
                    .collect(),
                _ => keys
                    .iter()
                    .map(|key| {
                        self.item_or_expr(&key.expr, items)
                            .and_then(|expr| self.sort_key(expr, key))
                    })
                    .collect(),
            },
            Some(other) => Err(Error::unsupported(format!("{other:?}"))),
        }
    }
}

impl PostAggregation {
    fn exprs(&mut self) -> impl Iterator<Item = &mut Expr> {
        let named = self
            .items
            .iter_mut()
            .map(|(_, item)| item)
            .chain(self.order.iter_mut().map(|key| &mut key.expr));
        named
            .chain(&mut self.having)
            .chain(&mut self.qualify)
            .chain(&mut self.distinct_on)
            .chain(&mut self.limit_by)
    }
}
