//! Plans the queries that produce the rows for `INSERT`, `UPDATE` and `DELETE`.

use super::{Planner, Query, clauses::check_query, invalid, query::with_constants, scope::Reach};
use crate::{
    ErrorKind, Field, Name, Result, Value,
    expr::Expr,
    quote,
    statement::{Change, Select, find_name, suggestion},
};
use sqlparser::ast;

impl<'a> Planner<'a> {
    /// Plans the rows of an `INSERT` into these columns, given with their defaults. The result has the types of the
    /// leading target columns.
    pub fn insertion(&mut self, rows: &'a Select, targets: &[(Field, Value)]) -> Result<Query> {
        let query = &rows.query;
        check_query(query)?;
        if let ast::SetExpr::Values(values) = &*query.body
            && query.with.is_none()
            && query.order_by.is_none()
            && query.limit_clause.is_none()
            && query.fetch.is_none()
        {
            let width = values.rows[0].content.len().min(targets.len());
            return self
                .values(values, Some(&targets[..width]))
                .map(|bound| self.finish(bound));
        }
        let bound = self.bind_query(query)?;
        if bound.columns.len() > targets.len() {
            return invalid(format!(
                "the query returns {} columns, but INSERT expects {}",
                bound.columns.len(),
                targets.len()
            ));
        }
        let items = with_constants(&bound)
            .into_iter()
            .zip(targets)
            .map(|(value, (field, _))| Ok((field.name.clone(), self.assign(value, field)?)))
            .collect::<Result<_>>()?;
        let bound = self.select_from(bound.plan, items);
        Ok(self.finish(bound))
    }

    /// Binds the value for a column, which may be `DEFAULT`.
    pub(super) fn assigned(
        &mut self,
        written: &'a ast::Expr,
        (field, default): &(Field, Value),
    ) -> Result<Expr> {
        match written {
            ast::Expr::Identifier(word)
                if word.quote_style.is_none() && word.value.eq_ignore_ascii_case("default") =>
            {
                Ok(Expr::literal(field.ty, default.clone()))
            }
            _ => self
                .expr(written)
                .and_then(|value| self.assign(value, field)),
        }
    }

    /// Plans an `UPDATE` or `DELETE` of a table with these columns and defaults. Each result row has the new values,
    /// for an update, followed by the hidden row id.
    pub fn change(&mut self, change: &'a Change, targets: &[(Field, Value)]) -> Result<Query> {
        let table = self.scan(self.catalog.table(&change.table, None)?);
        let mut entries = table.entries(&match &change.alias {
            Some(alias) => Name::new("", alias),
            None => self.qualified(&change.table),
        });
        entries
            .iter_mut()
            .skip(targets.len())
            .for_each(|entry| entry.reach = Reach::Hidden);
        let mut items: Vec<(String, Expr)> = entries
            .iter()
            .map(|entry| (entry.name.clone(), entry.expr.clone()))
            .collect();
        let names = || targets.iter().map(|(field, _)| field.name.as_str());
        let (plan, scope) = self.within(entries, |planner| {
            let (plan, mut is_set) = (
                planner.filtered(table.plan, change.condition.as_deref())?,
                vec![false; targets.len()],
            );
            for (name, value) in &change.assignments {
                let at = find_name(names(), name).ok_or_else(|| {
                    ErrorKind::NoColumn.because(format!(
                        "column {} does not exist{}",
                        quote(name),
                        suggestion(names(), name)
                    ))
                })?;
                if std::mem::replace(&mut is_set[at], true) {
                    return invalid(format!("multiple assignments to column {}", quote(name)));
                }
                items[at].1 = planner.assigned(value, &targets[at])?;
            }
            Ok(plan)
        })?;
        let plan = self.attach(plan, scope.subqueries);
        let bound = self.select_from(
            plan,
            items.split_off(if change.deletes() { targets.len() } else { 0 }),
        );
        Ok(self.finish(bound))
    }
}
