//! Plans `INSERT`, `UPDATE`, `DELETE` and `MERGE` as one query. Each of its rows deletes a row, inserts one, or both.

use super::{
    Planner, Query,
    from::From,
    invalid,
    rules::{TableRules, Target},
    scope::{Entry, Visibility},
};
use crate::{
    Array, Batch, Field, Name, Result, SqlType, Type,
    command::{Action, Assignments, MergeAction, MergeClause, OnConflict, Write},
    expr::{Comparison, Expr, Op, Var},
    parse::{Strictness, UNCHANGED},
    plan::{JoinKind, Plan, Window},
    statement::Select,
};
use sqlparser::ast;

/// The plan of a [`Write`].
#[derive(Debug)]
pub struct WritePlan {
    /// The query. [`split`](Self::split) interprets its rows, each of which counts as an affected row.
    pub query: Query,
    /// The columns of `RETURNING`.
    pub returned: Vec<(Field, SqlType)>,
}

/// The effects of a batch of affected rows.
#[derive(Debug)]
pub struct Written {
    /// The ids of the rows to delete. An id that occurs twice in a statement is an error.
    pub deleted: Vec<u64>,
    /// The rows to insert, with all columns of the table.
    pub inserted: Batch,
    /// The rows of `RETURNING`.
    pub returned: Batch,
}

impl WritePlan {
    /// Interprets a batch of the query.
    pub fn split(&self, mut batch: Batch) -> Written {
        let returned = Batch {
            rows: batch.rows,
            columns: batch
                .columns
                .split_off(batch.columns.len() - self.returned.len()),
        };
        let is_inserted = batch
            .columns
            .pop()
            .expect("the plan has this column")
            .true_mask();
        let Some(Array::Int(ids)) = batch.columns.pop() else {
            unreachable!("row ids are integers")
        };
        Written {
            deleted: ids.non_null_values_iter().map(|id| id as u64).collect(),
            inserted: if is_inserted.unset_bits() == 0 {
                batch
            } else {
                batch.filter(&is_inserted)
            },
            returned,
        }
    }
}

/// The affected rows.
pub(super) struct Affected {
    pub plan: Plan,
    /// The value of each column. For a deleted row, it is the old value.
    pub values: Vec<Expr>,
    /// The id of the row that is deleted or replaced, or null.
    pub deleted: Expr,
    is_inserted: Expr,
    /// The columns of other tables, which `RETURNING` can use.
    others: Vec<Entry>,
}

/// A scan of the changed table.
pub(super) struct Changed<'r> {
    from: From,
    rules: &'r TableRules,
}

impl Changed<'_> {
    /// Returns the old values, and the row id. They are null if an outer join finds no row.
    fn row(&self) -> (Vec<Expr>, Expr) {
        let values = self.from.entries.iter().map(|entry| Expr {
            nullable: true,
            ..entry.expr.clone()
        });
        let mut values: Vec<Expr> = values.collect();
        let id = values.pop().expect("a table has a row id");
        (values, id)
    }
}

/// A condition, and the new values if it holds. No values delete the row, and `None` leaves it as it is.
type Branch = (Expr, Option<Vec<Expr>>);

fn identity(plan: &Plan) -> impl Iterator<Item = (Var, Expr)> + use<> {
    plan.outputs().into_iter().map(|var| (var, var.into()))
}

fn equal(this: Expr, other: Expr) -> Expr {
    Expr::test(Op::Compare(Comparison::Equal), vec![this, other])
}

impl<'a> Planner<'a> {
    /// Plans a write to a table with these rules. The last column of the table must be its hidden row id. The caller
    /// must still run the [`Checks`](super::Checks), and check the keys.
    pub fn write(&mut self, write: &'a Write, rules: &TableRules) -> Result<WritePlan> {
        if let Some(with) = &write.with {
            with.cte_tables
                .iter()
                .try_for_each(super::clauses::check_cte)?;
            self.define_named(with);
        }
        let mut targets = self.targets(rules)?;
        let table =
            |planner: &mut Self| planner.changed_table(&write.table, write.alias.as_deref(), rules);
        let rows = match &write.action {
            Action::Insert {
                columns,
                rows,
                overrides_identity,
                on_conflict,
            } => {
                for target in &mut targets {
                    target.column.is_generated &= !overrides_identity;
                }
                let new = self.new_rows(rules, columns, rows.as_ref(), &targets)?;
                match on_conflict {
                    None => new,
                    Some(conflict) if conflict.assignments.is_empty() => {
                        self.without_conflicts(new, conflict, rules, &table)?
                    }
                    Some(conflict) => table(self)
                        .and_then(|table| self.upserted(new, conflict, table, &targets))?,
                }
            }
            Action::Change {
                assignments,
                from,
                condition,
            } => table(self).and_then(|table| {
                self.updated(table, assignments, from, condition.as_ref(), &targets)
            })?,
            Action::Merge {
                source,
                on,
                clauses,
            } => table(self).and_then(|table| self.merged(table, source, on, clauses, &targets))?,
        };
        self.with_returning(rows, write, rules)
    }

    fn with_returning(
        &mut self,
        rows: Affected,
        write: &'a Write,
        rules: &TableRules,
    ) -> Result<WritePlan> {
        // Each value is computed once, although `RETURNING` uses it again.
        let values: Vec<(Var, Expr)> = rows
            .values
            .into_iter()
            .map(|value| (self.var_for("", &value), value))
            .collect();
        let table = write
            .alias
            .as_ref()
            .map_or(rules.name.clone(), |alias| Name::new("", alias));
        let entry = |((var, _), column): (&(Var, Expr), &super::ColumnRules)| Entry {
            table: table.clone(),
            name: column.field.name.clone(),
            expr: (*var).into(),
            visibility: Visibility::Usual,
        };
        let own: Vec<Entry> = values.iter().zip(&rules.columns).map(entry).collect();

        let is_delete = rows.is_inserted.value() == Some(&false.into());
        let mut items: Vec<_> = own
            .iter()
            .filter(|_| !is_delete)
            .map(|entry| (entry.name.clone(), entry.expr.clone()))
            .collect();
        items.extend([rows.deleted, rows.is_inserted].map(|value| (String::new(), value)));
        let first_returned = items.len();

        let columns = identity(&rows.plan).chain(values).collect();
        let (returned, scope) = self.within([own, rows.others].concat(), |planner| {
            planner.items(&write.returning)
        })?;
        for (name, value) in returned {
            items.push((name, self.for_client(value)?));
        }
        let plan = self.attach(rows.plan.project(columns), scope.subqueries);
        let bound = self.select_from(plan, items);
        let query = self.finish(bound);
        let returned = query
            .fields
            .iter()
            .cloned()
            .zip(query.types.iter().copied())
            .skip(first_returned)
            .collect();
        Ok(WritePlan { query, returned })
    }

    pub(super) fn changed_table<'r>(
        &mut self,
        name: &Name,
        alias: Option<&str>,
        rules: &'r TableRules,
    ) -> Result<Changed<'r>> {
        let table = self.catalog.table(name, None)?;
        let visible = table.fields.len() - table.hidden;
        if table.hidden != 1 {
            return invalid(format!("table {name} has no row ids"));
        }
        let bound = self.scan(table);
        let mut entries =
            bound.entries(&alias.map_or(rules.name.clone(), |alias| Name::new("", alias)));
        entries[visible].visibility = Visibility::Hidden;
        Ok(Changed {
            from: From::new(bound.plan, entries),
            rules,
        })
    }

    /// Plans the rows of an `INSERT`, and fills the other columns with their defaults.
    fn new_rows(
        &mut self,
        rules: &TableRules,
        columns: &[String],
        rows: Option<&'a Select>,
        targets: &[Target],
    ) -> Result<Affected> {
        let mut plan = Plan::unit();
        let mut values = Vec::from_iter(targets.iter().map(|target| target.default.clone()));
        if let Some(rows) = rows {
            let provided = rules.column_indexes(columns)?;
            let bound = self.inserted(
                rows,
                &Vec::from_iter(provided.iter().map(|at| targets[*at].clone())),
            )?;
            if bound.columns.len() < columns.len() {
                return invalid(format!(
                    "INSERT names {} columns, and gives {} values",
                    columns.len(),
                    bound.columns.len()
                ));
            }
            for (at, (_, var)) in provided.into_iter().zip(bound.columns) {
                values[at] = Expr::from(var).refined(targets[at].column.subtype);
            }
            plan = bound.plan;
        }

        let names = rules.columns.iter().map(|column| column.field.name.clone());
        let bound = self.select_from(plan, names.zip(values).collect());
        Ok(Affected {
            values: bound.columns.iter().map(|(_, var)| (*var).into()).collect(),
            plan: bound.plan,
            deleted: Expr::null(Type::Int64),
            is_inserted: Expr::literal(Type::Bool, true),
            others: Vec::new(),
        })
    }

    /// Binds `SET`, and returns the new value of each column.
    fn set(
        &mut self,
        assignments: &'a Assignments,
        mut values: Vec<Expr>,
        rules: &TableRules,
        targets: &[Target],
    ) -> Result<Vec<Expr>> {
        // A new column that the table does not have yet starts with its default.
        values.extend(
            targets
                .iter()
                .skip(values.len())
                .map(|target| target.default.clone()),
        );
        if matches!(&assignments[..], [(name, _)] if name == UNCHANGED) {
            return Ok(values);
        }
        let indexes = rules.column_indexes(assignments.iter().map(|(name, _)| name))?;
        for (at, (_, value)) in indexes.into_iter().zip(assignments) {
            values[at] = self.assigned(value, &targets[at])?;
        }
        Ok(values)
    }

    /// Plans an `UPDATE`, or a `DELETE` if there are no assignments.
    pub(super) fn updated(
        &mut self,
        table: Changed<'_>,
        assignments: &'a Assignments,
        from: &'a [ast::TableWithJoins],
        condition: Option<&'a ast::Expr>,
        targets: &[Target],
    ) -> Result<Affected> {
        let (old, id) = table.row();
        let mut rows = table.from;
        let mut others = Vec::new();
        if !from.is_empty() {
            let mut joined = self.from(from)?;
            joined.entries.retain(|entry| entry.name != "_row");
            others.clone_from(&joined.entries);
            rows = rows.join(JoinKind::Inner, joined, Vec::new())?;
        }

        let ((mut plan, values), scope) = self.within(rows.entries, |planner| {
            Ok((
                planner.filtered(rows.plan, condition)?,
                planner.set(assignments, old, table.rules, targets)?,
            ))
        })?;
        if !from.is_empty() {
            // A row that matches several others is changed once.
            plan = self.first_of_each(plan, vec![id.clone()], Vec::new(), 0..1);
        }
        Ok(Affected {
            plan: self.attach(plan, scope.subqueries),
            values,
            deleted: id,
            is_inserted: Expr::literal(Type::Bool, !assignments.is_empty()),
            others,
        })
    }

    /// Plans `ON CONFLICT DO NOTHING`.
    fn without_conflicts<'r>(
        &mut self,
        mut new: Affected,
        conflict: &OnConflict,
        rules: &TableRules,
        table: &dyn Fn(&mut Self) -> Result<Changed<'r>>,
    ) -> Result<Affected> {
        let keys = arbiters(conflict, rules)?;
        // The rows are numbered first, because a join can reorder them.
        let position = self.var("", Type::Int64, false);
        new.plan = Plan::Window(
            Box::new(new.plan),
            position,
            Box::new(Window::row_number(Vec::new(), Vec::new())),
        );
        let order = vec![crate::plan::SortKey::ascending(position.into())];
        for key in &keys {
            let table = table(self)?;
            let (old, _) = table.row();
            let on = key
                .iter()
                .map(|at| equal(new.values[*at].clone(), old[*at].clone()))
                .collect();
            new.plan = new.plan.join(JoinKind::Anti, table.from.plan, on);
        }
        for key in keys {
            // A key that contains a null is equal to no other.
            let mut partition: Vec<Expr> = key.iter().map(|at| new.values[*at].clone()).collect();
            let has_null = Expr::joined(
                Op::Or,
                partition.iter().cloned().map(Expr::is_null).collect(),
            );
            partition.push(Expr::from(position).only_if(has_null));
            new.plan = self.first_of_each(new.plan, partition, order.clone(), 0..1);
        }
        Ok(new)
    }

    /// Plans `ON CONFLICT DO UPDATE`.
    fn upserted(
        &mut self,
        new: Affected,
        conflict: &'a OnConflict,
        table: Changed<'_>,
        targets: &[Target],
    ) -> Result<Affected> {
        if conflict.columns.is_empty() && conflict.constraint.is_none() {
            return invalid("ON CONFLICT DO UPDATE requires the columns or the name of a key");
        }
        let (old, id) = table.row();
        let key = arbiters(conflict, table.rules)?[0];
        let on = key
            .iter()
            .map(|at| equal(new.values[*at].clone(), old[*at].clone()))
            .collect();
        let plan = new.plan.join(JoinKind::Left, table.from.plan, on);

        let excluded = targets
            .iter()
            .zip(&new.values)
            .map(|(target, value)| Entry {
                table: Name::new("", "excluded"),
                name: target.column.field.name.clone(),
                expr: value.clone(),
                visibility: Visibility::Qualified,
            });
        let (update, scope) = self.within(
            table.from.entries.into_iter().chain(excluded).collect(),
            |planner| {
                let condition = conflict
                    .condition
                    .as_ref()
                    .map_or(Ok(Expr::literal(Type::Bool, true)), |condition| {
                        planner.condition(condition)
                    })?;
                Ok((
                    condition,
                    Some(planner.set(&conflict.assignments, old, table.rules, targets)?),
                ))
            },
        )?;
        let plan = self.attach(plan, scope.subqueries);
        Ok(self.branched(
            plan,
            id.clone(),
            vec![(id.is_null(), Some(new.values)), update],
            targets,
        ))
    }

    fn merged(
        &mut self,
        table: Changed<'_>,
        source: &'a ast::TableWithJoins,
        on: &'a ast::Expr,
        clauses: &'a [MergeClause],
        targets: &[Target],
    ) -> Result<Affected> {
        let (old, id) = table.row();
        let rules = table.rules;
        let source = self.joined(source, &[])?;
        let of_source = source.entries.clone();
        let mut rows = self.join_on(source, (JoinKind::Left, Strictness::All), table.from, on)?;

        let mut branches = Vec::new();
        for MergeClause {
            is_matched,
            condition,
            action,
        } in clauses
        {
            let entries = if *is_matched {
                rows.entries.clone()
            } else {
                of_source.clone()
            };
            let (branch, scope) = self.within(entries, |planner| {
                let applies = if *is_matched {
                    id.clone().is_null().not()
                } else {
                    id.clone().is_null()
                };
                let condition = condition
                    .as_ref()
                    .map(|condition| planner.condition(condition))
                    .transpose()?;
                let values = match action {
                    MergeAction::Update(assignments) => {
                        Some(planner.set(assignments, old.clone(), rules, targets)?)
                    }
                    MergeAction::Delete => Some(Vec::new()),
                    MergeAction::Insert(columns, values) => {
                        Some(planner.inserted_row(columns, values, rules, targets)?)
                    }
                    MergeAction::Nothing => None,
                };
                Ok((
                    Expr::joined(Op::And, [applies].into_iter().chain(condition).collect()),
                    values,
                ))
            })?;
            rows.plan = self.attach(rows.plan, scope.subqueries);
            branches.push(branch);
        }
        Ok(self.branched(rows.plan, id, branches, targets))
    }

    fn inserted_row(
        &mut self,
        columns: &[String],
        written: &'a [ast::Expr],
        rules: &TableRules,
        targets: &[Target],
    ) -> Result<Vec<Expr>> {
        let provided = rules.column_indexes(columns)?;
        if written.len() > provided.len() || written.len() < columns.len() {
            return invalid(format!(
                "INSERT has {} values for {} columns",
                written.len(),
                provided.len()
            ));
        }
        let mut values = Vec::from_iter(targets.iter().map(|target| target.default.clone()));
        for (at, value) in provided.into_iter().zip(written) {
            values[at] = self.assigned(value, &targets[at])?;
        }
        Ok(values)
    }

    /// Applies to each row the first branch whose condition holds.
    fn branched(
        &mut self,
        plan: Plan,
        id: Expr,
        branches: Vec<Branch>,
        targets: &[Target],
    ) -> Affected {
        let case = |ty, branches: Vec<Expr>| {
            Expr::call(Op::Case, ty, [branches, vec![Expr::null(ty)]].concat())
        };
        let numbers = (0..)
            .zip(&branches)
            .flat_map(|(number, (condition, values))| {
                [
                    condition.clone(),
                    Expr::literal(Type::Int64, values.as_ref().map(|_| number as i64)),
                ]
            });
        let choice = self.var("", Type::Int64, true);
        let columns = identity(&plan)
            .chain([(choice, case(Type::Int64, numbers.collect()))])
            .collect();

        let inserting: Vec<(Expr, Vec<Expr>)> = (0..)
            .zip(branches)
            .filter_map(|(number, (_, values))| {
                Some((
                    equal(choice.into(), Expr::int(number)),
                    values.filter(|values| !values.is_empty())?,
                ))
            })
            .collect();
        let value = |(at, target): (usize, &Target)| {
            let choices = inserting
                .iter()
                .flat_map(|(is_chosen, values)| [is_chosen.clone(), values[at].clone()]);
            case(target.column.field.ty, choices.collect()).refined(target.column.subtype)
        };
        Affected {
            plan: plan
                .project(columns)
                .filter(vec![Expr::from(choice).is_null().not()]),
            values: targets.iter().enumerate().map(value).collect(),
            deleted: id,
            is_inserted: Expr::joined(
                Op::Or,
                inserting
                    .iter()
                    .map(|(is_chosen, _)| is_chosen.clone())
                    .collect(),
            ),
            others: Vec::new(),
        }
    }
}

/// Returns the columns of the keys that an `ON CONFLICT` clause applies to.
fn arbiters<'r>(conflict: &OnConflict, rules: &'r TableRules) -> Result<Vec<&'r Vec<usize>>> {
    let is_general = conflict.columns.is_empty() && conflict.constraint.is_none();
    let columns = rules.column_indexes(&conflict.columns)?;
    let is_named = |(name, key): &&(String, Vec<usize>)| match &conflict.constraint {
        Some(constraint) => constraint == name,
        None => {
            is_general || key.len() == columns.len() && key.iter().all(|at| columns.contains(at))
        }
    };
    let keys: Vec<_> = rules
        .keys
        .iter()
        .filter(is_named)
        .map(|(_, key)| key)
        .collect();
    if keys.is_empty() && !is_general {
        return invalid(format!(
            "table {} has no enforced key that matches ON CONFLICT; add one with ALTER TABLE ... ADD UNIQUE",
            rules.name
        ));
    }
    Ok(keys)
}
