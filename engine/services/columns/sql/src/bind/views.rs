//! Plans SQL that is stored as text: views, default values and constraints.

use super::{Bound, Catalog, Environment, Planner, invalid, scope::Entry};
use crate::{
    Dialect, Result,
    expr::Expr,
    parse::{parse_expression, parse_query},
};

/// The nesting depth that one view counts as. Expanding it needs more stack than an expression.
const VIEW_DEPTH: usize = 4;

/// The definition of a view.
pub struct View<'c> {
    sql: String,
    final_sql: Option<String>,
    dialect: Dialect,
    columns: Vec<Option<String>>,
    catalog: Box<dyn Catalog + 'c>,
}

impl<'c> View<'c> {
    /// Creates a view from its query, the names of its columns, and the catalogue in which the query's names are resolved.
    /// A column without a name is omitted.
    pub fn new(
        sql: String,
        dialect: Dialect,
        columns: Vec<Option<String>>,
        catalog: impl Catalog + 'c,
    ) -> View<'c> {
        View {
            sql,
            final_sql: None,
            dialect,
            columns,
            catalog: Box::new(catalog),
        }
    }

    /// Sets the query that is used instead if ClickHouse's `FINAL` follows the name.
    #[must_use]
    pub fn with_final(mut self, sql: String) -> View<'c> {
        self.final_sql = Some(sql);
        self
    }

    pub(super) fn apply_final(&mut self) {
        if let Some(sql) = self.final_sql.take() {
            self.sql = sql;
        }
    }
}

impl Planner<'_> {
    /// Creates a planner for a syntax tree with a shorter lifetime. It continues with this planner's column ids and limits,
    /// until it is passed to [`resume`](Self::resume).
    fn suspend<'b>(
        &mut self,
        catalog: &'b dyn Catalog,
        environment: &'b Environment,
    ) -> Planner<'b> {
        Planner {
            names: std::mem::take(&mut self.names),
            relations: self.relations,
            depth: self.depth + VIEW_DEPTH,
            ..Planner::new(catalog, environment)
        }
    }

    fn resume(&mut self, inner: Planner<'_>) {
        self.names = inner.names;
        self.relations = inner.relations;
    }

    pub(super) fn expand(&mut self, view: &View<'_>) -> Result<Bound> {
        let select = parse_query(&view.sql, view.dialect)?;
        let environment = Environment {
            dialect: view.dialect,
            parameters: Vec::new(),
            ..self.environment.clone()
        };
        let mut inner = self.suspend(&*view.catalog, &environment);
        inner.is_in_view = true;
        let bound = inner.bind_query(&select.query);
        self.resume(inner);

        let bound = bound?;
        if bound.columns.len() != view.columns.len() {
            return invalid("a view needs a column that no longer exists");
        }
        let named = bound.columns.iter().zip(&view.columns);
        let items = named
            .filter_map(|((_, var), name)| Some((name.clone()?, Expr::from(*var))))
            .collect();
        Ok(self.select_from(bound.plan, items))
    }

    /// Binds an expression without subqueries, with these columns in scope.
    pub(super) fn stored_expr(&mut self, sql: &str, entries: Vec<Entry>) -> Result<Expr> {
        let written = parse_expression(sql)?;
        let mut inner = self.suspend(self.catalog, self.environment);
        inner.is_in_definition = true;
        let bound = inner.within(entries, |planner| planner.expr(&written));
        let has_parameters = inner.parameters.len() > self.environment.parameters.len();
        self.resume(inner);

        let (expr, scope) = bound?;
        if !scope.subqueries.is_empty() || has_parameters {
            return invalid(
                "a default value or a constraint must not contain a subquery or a parameter",
            );
        }
        Ok(expr)
    }
}
