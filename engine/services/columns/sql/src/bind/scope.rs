//! Name resolution for the expressions of a query.

use super::{Planner, invalid, subquery::Subquery};
use crate::{
    ErrorKind, Name, Result, excerpt,
    expr::{Expr, Var},
    plan::{Aggregate, Window},
    quote,
    statement::suggestion,
};
use sqlparser::ast;

#[derive(Clone)]
pub(super) struct Entry {
    /// The table name. It has no schema if it is an alias.
    pub table: Name,
    pub name: String,
    pub expr: Expr,
    pub visibility: Visibility,
}

impl Entry {
    /// Returns whether a column qualifier, such as `t` or `s.t`, refers to this column's table.
    pub fn belongs_to(&self, qualifier: &Name, alike: impl Fn(&str, &str) -> bool) -> bool {
        alike(&self.table.table, &qualifier.table)
            && (qualifier.schema.is_empty()
                || alike(&self.table.schema, &qualifier.within("").schema))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Visibility {
    Usual,
    /// Excluded from `*`.
    Hidden,
    /// Merged with another column by `USING`, so it must be qualified with its table name.
    Qualified,
}

/// A set-returning call in a select list, with its result column.
pub(super) enum PendingSet {
    Array(Var, Expr),
    /// `generate_series`, with its arguments.
    Series(Var, Vec<Expr>),
}

impl PendingSet {
    pub fn result(&self) -> Var {
        let (PendingSet::Array(var, _) | PendingSet::Series(var, _)) = self;
        *var
    }

    pub fn exprs(&mut self) -> &mut [Expr] {
        match self {
            PendingSet::Array(_, array) => std::slice::from_mut(array),
            PendingSet::Series(_, arguments) => arguments,
        }
    }
}

#[derive(Default)]
pub(super) struct Scope<'a> {
    pub entries: Vec<Entry>,
    /// The aliases in the select list. A column with the same name takes precedence.
    pub aliases: Vec<(String, &'a ast::Expr)>,
    pub named_windows: &'a [ast::NamedWindowDefinition],
    /// `None` where aggregates are not allowed.
    pub aggregates: Option<Vec<(Var, Aggregate)>>,
    /// The calls of `grouping()`, with their arguments.
    pub grouping_calls: Vec<(Var, Vec<Expr>)>,
    /// `None` where window functions are not allowed.
    pub windows: Option<Vec<(Var, Window)>>,
    /// `None` where set-returning functions are not allowed.
    pub sets: Option<Vec<PendingSet>>,
    /// The subqueries that are not yet part of the plan.
    pub subqueries: Vec<Subquery>,
    /// The pending subqueries that must be evaluated before grouping.
    pub early_subqueries: Vec<Subquery>,
}

/// Returns the indexes of the entries that match a name exactly or, if there are none, case-insensitively.
pub(super) fn lookup(entries: &[Entry], table: Option<&Name>, name: &str) -> Vec<usize> {
    let matching = |alike: &dyn Fn(&str, &str) -> bool| -> Vec<usize> {
        let fits = |entry: &Entry| {
            alike(&entry.name, name)
                && table.map_or(entry.visibility != Visibility::Qualified, |table| {
                    entry.belongs_to(table, alike)
                })
        };
        (0..entries.len())
            .filter(|at| fits(&entries[*at]))
            .collect()
    };
    match matching(&|this, other| this == other) {
        none if none.is_empty() => {
            matching(&|this, other| this.to_lowercase() == other.to_lowercase())
        }
        found => found,
    }
}

impl<'a> Planner<'a> {
    pub(super) fn scope(&mut self) -> &mut Scope<'a> {
        self.scopes
            .last_mut()
            .expect("expressions stand within a query")
    }

    /// Runs `work` in a new scope, and returns its result and that scope.
    pub(super) fn within<T>(
        &mut self,
        entries: Vec<Entry>,
        work: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<(T, Scope<'a>)> {
        self.scopes.push(Scope {
            entries,
            ..Scope::default()
        });
        let done = work(self);
        let scope = self.scopes.pop().expect("it was pushed");
        Ok((done?, scope))
    }

    /// Binds an expression that references no table and no subquery.
    pub(super) fn bind_standalone(&mut self, written: &'a ast::Expr) -> Result<Expr> {
        let (expr, _) = self.within(Vec::new(), |planner| planner.expr(written))?;
        if expr.columns().is_empty() {
            Ok(expr)
        } else {
            invalid(format!(
                "{} must be a constant",
                excerpt(&written.to_string())
            ))
        }
    }

    pub(super) fn column(&mut self, table: Option<&Name>, written: &ast::Ident) -> Result<Expr> {
        let name = &self.fold(written);
        let shown = || table.map_or(quote(name), |table| format!("{table}.{}", quote(name)));
        if table.is_none()
            && self.is_clickhouse()
            && let Some(value) = self.alias_value(name)?
        {
            return Ok(value);
        }
        for level in (0..self.scopes.len()).rev() {
            let scope = &self.scopes[level];
            match lookup(&scope.entries, table, name)[..] {
                [] => {}
                [only] => return Ok(scope.entries[only].expr.clone()),
                _ => {
                    return invalid(format!(
                        "column reference {} is ambiguous; qualify it with a table name",
                        shown()
                    ));
                }
            }
            if table.is_none()
                && level + 1 == self.scopes.len()
                && let Some(at) = scope.aliases.iter().position(|(alias, _)| alias == name)
            {
                // An alias can reference only earlier aliases, which prevents cycles.
                let later = self.scope().aliases.split_off(at);
                let expr = self.count_relation().and_then(|()| self.expr(later[0].1));
                self.scope().aliases.extend(later);
                return expr;
            }
        }
        let is_keyword = written.quote_style.is_none() && !name.eq_ignore_ascii_case("user");
        if table.is_none()
            && is_keyword
            && let Some(value) = self.session_value(name)
        {
            return Ok(value);
        }
        if table.is_none()
            && let Some(row) = self.whole_row(name)?
        {
            return Ok(row);
        }
        let entries = || self.scopes.iter().flat_map(|scope| &scope.entries);
        Err(match table {
            Some(table)
                if !entries().any(|entry| entry.belongs_to(table, str::eq_ignore_ascii_case)) =>
            {
                ErrorKind::NoTable.because(format!("missing FROM-clause entry for table {table}"))
            }
            _ => ErrorKind::NoColumn.because(format!(
                "column {} does not exist{}",
                excerpt(&shown()),
                suggestion(entries().map(|entry| entry.name.as_str()), name)
            )),
        })
    }
}
