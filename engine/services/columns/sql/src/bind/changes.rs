//! Plans `INSERT`, `UPDATE` and `DELETE` for a table without rules. See [`Planner::write`] for the general case.

use super::{
    Bound, Planner, Query,
    clauses::check_query,
    invalid,
    query::with_constants,
    rules::{TableRules, Target},
};
use crate::{
    Field, Result, Value,
    expr::Expr,
    statement::{Change, Select},
};
use sqlparser::ast;

impl<'a> Planner<'a> {
    /// Plans the rows of an `INSERT` into these columns, given with their defaults. The result has the types of the
    /// leading target columns.
    pub fn insertion(&mut self, rows: &'a Select, targets: &[(Field, Value)]) -> Result<Query> {
        let targets: Vec<_> = targets.iter().map(Target::constant).collect();
        self.inserted(rows, &targets)
            .map(|bound| self.finish(bound))
    }

    pub(super) fn inserted(&mut self, rows: &'a Select, targets: &[Target]) -> Result<Bound> {
        let query = &rows.query;
        check_query(query)?;
        if let ast::SetExpr::Values(values) = &*query.body
            && query.with.is_none()
            && query.order_by.is_none()
            && query.limit_clause.is_none()
            && query.fetch.is_none()
        {
            let width = values.rows[0].content.len().min(targets.len());
            return self.values(values, Some(&targets[..width]));
        }

        let bound = self.bind_query(query)?;
        if bound.columns.len() > targets.len() {
            return invalid(format!(
                "the query returns {} columns, but INSERT expects {}",
                bound.columns.len(),
                targets.len()
            ));
        }
        let item = |(value, target): (Expr, &Target)| {
            Ok((
                target.column.field.name.clone(),
                self.assign_to(value, &target.column)?,
            ))
        };
        let items = with_constants(&bound)
            .into_iter()
            .zip(targets)
            .map(item)
            .collect::<Result<_>>()?;
        Ok(self.select_from(bound.plan, items))
    }

    /// Plans an `UPDATE` or `DELETE` of a table with these columns and defaults. Each result row has the new values,
    /// for an update, followed by the hidden row id.
    pub fn change(&mut self, change: &'a Change, targets: &[(Field, Value)]) -> Result<Query> {
        let targets: Vec<_> = targets.iter().map(Target::constant).collect();
        let rules = TableRules::new(
            self.qualified(&change.table),
            targets.iter().map(|target| target.column.clone()).collect(),
        );
        let table = self.changed_table(&change.table, change.alias.as_deref(), &rules)?;
        let rows = self.updated(
            table,
            &change.assignments,
            &[],
            change.condition.as_deref(),
            &targets,
        )?;

        let names = targets
            .iter()
            .map(|target| target.column.field.name.clone());
        let values = names.zip(rows.values).filter(|_| !change.deletes());
        let bound = self.select_from(
            rows.plan,
            values.chain([("_row".to_owned(), rows.deleted)]).collect(),
        );
        Ok(self.finish(bound))
    }
}
