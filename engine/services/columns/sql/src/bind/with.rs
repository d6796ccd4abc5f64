//! Binds `WITH` queries. Each is bound at its first use.

use super::{Bound, MAX_DEPTH, Planner, clauses::check_query, invalid, query::with_constants};
use crate::{
    ErrorKind, Field, Name, Result, Table, Type,
    expr::{Expr, Var},
    optimize::optimize_and_estimate,
    parse::SCALAR_QUOTE,
    plan::{Plan, Recursive, Shared},
    quote,
    working_table::WorkingTable,
};
use sqlparser::ast::{self, SetExpr, SetOperator, SetQuantifier};
use std::sync::Arc;

/// The maximum number of levels in the plan of a `WITH` query, including those that it uses.
const MAX_PLAN_DEPTH: usize = 4 * MAX_DEPTH;
/// The type of a recursive query's column whose decimal places grow with each iteration.
const GROWING_DECIMAL: Type = Type::Decimal(Type::MAX_DIGITS, 18);

/// A `WITH` query in scope.
pub(super) struct Named<'a> {
    cte: &'a ast::Cte,
    is_recursive: bool,
    /// The number of scopes that enclose its definition.
    scopes: usize,
    state: State,
}

enum State {
    Unbound,
    /// It is being bound, and must not reference itself here.
    Binding,
    /// Its recursive term is being bound. Holds the working table, and the number of references to it.
    Recursing(Table, Vec<Var>, usize),
    /// Holds the names of its columns.
    Shared(Arc<Shared>, Vec<String>),
}

impl<'a> Planner<'a> {
    pub(super) fn define_named(&mut self, with: &'a ast::With) {
        let scopes = self.scopes.len();
        self.named.extend(with.cte_tables.iter().map(|cte| Named {
            cte,
            is_recursive: with.recursive,
            scopes,
            state: State::Unbound,
        }));
    }

    pub(super) fn named_query(&self, name: &Name) -> Option<usize> {
        let matches = |named: &Named| {
            self.fold(&named.cte.alias.name) == name.table
                && named.cte.alias.name.quote_style != Some(SCALAR_QUOTE)
        };
        self.named
            .iter()
            .rposition(matches)
            .filter(|_| name.schema.is_empty())
    }

    /// Returns the expression that ClickHouse's `WITH expression AS name` defines.
    pub(super) fn named_scalar(&self, name: &str) -> Option<&'a ast::Expr> {
        let is_match = |name_of: &ast::Ident| {
            name_of.quote_style == Some(SCALAR_QUOTE) && name_of.value == name
        };
        let named = self
            .named
            .iter()
            .rfind(|named| is_match(&named.cte.alias.name))?;
        match &named.cte.query.body.as_select()?.projection[..] {
            [ast::SelectItem::UnnamedExpr(value)] => Some(value),
            _ => None,
        }
    }

    /// Plans one use of a `WITH` query.
    pub(super) fn use_named(&mut self, at: usize) -> Result<Bound> {
        let name = self.fold(&self.named[at].cte.alias.name);
        let (shared, names) = match &mut self.named[at].state {
            State::Shared(shared, names) => (shared.clone(), names.clone()),
            State::Recursing(table, columns, references) => {
                *references += 1;
                let table = table.clone();
                let columns = columns.clone();
                let mut bound = self.scan(table);
                for ((_, var), column) in bound.columns.iter_mut().zip(columns) {
                    var.subtype = column.subtype;
                }
                return Ok(bound);
            }
            State::Binding => {
                return invalid(format!(
                    "recursive query {} must have the form: non-recursive term UNION [ALL] recursive term",
                    quote(&name)
                ));
            }
            State::Unbound => {
                let before = self.working_references();
                let mut bound = self.bind_named(at)?;
                // Its rows can differ from one outer row, or one iteration, to the next.
                if self.working_references() > before || !bound.plan.outer_columns().is_empty() {
                    return Ok(bound);
                }
                let (names, columns): (Vec<String>, _) = bound.columns.into_iter().unzip();
                let shared = Arc::new(Shared::new(
                    name,
                    bound.plan,
                    columns,
                    optimize_and_estimate,
                ));
                if shared.depth > MAX_PLAN_DEPTH {
                    return Err(ErrorKind::Limit.because("the chain of WITH queries is too long"));
                }
                self.named[at].state = State::Shared(shared.clone(), names.clone());
                (shared, names)
            }
        };

        let is_recursing = self
            .named
            .iter()
            .any(|named| matches!(named.state, State::Recursing(..)));
        shared.add_use(is_recursing || !self.scopes.is_empty());
        let vars: Vec<Var> = names
            .iter()
            .zip(&shared.columns)
            .map(|(name, var)| self.var_for(name, &(*var).into()))
            .collect();
        Ok(Bound {
            columns: names.into_iter().zip(vars.clone()).collect(),
            plan: Plan::Shared(shared, vars),
        })
    }

    fn working_references(&self) -> usize {
        let references = self.named.iter().map(|named| match named.state {
            State::Recursing(.., references) => references,
            _ => 0,
        });
        references.sum()
    }

    /// Binds a `WITH` query with only the names that are visible at its definition.
    fn bind_named(&mut self, at: usize) -> Result<Bound> {
        let Named {
            cte,
            is_recursive,
            scopes,
            ..
        } = self.named[at];
        let inner_scopes = self.scopes.split_off(scopes);
        let later = self.named.split_off(at + usize::from(is_recursive));
        let bound = if is_recursive {
            self.named[at].state = State::Binding;
            let bound = self.deeper(|planner| planner.recursive(at));
            self.named[at].state = State::Unbound;
            bound
        } else {
            self.bind_query(&cte.query)
        };
        self.named.extend(later);
        self.scopes.extend(inner_scopes);
        self.renamed(bound?, Some(&cte.alias))
    }

    fn recursive(&mut self, at: usize) -> Result<Bound> {
        let ast::Cte { query, alias, .. } = self.named[at].cte;
        check_query(query)?;
        let has_clauses = query.with.is_some()
            || query.order_by.is_some()
            || query.limit_clause.is_some()
            || query.fetch.is_some();
        let (start, step, is_distinct) = match &*query.body {
            SetExpr::SetOperation {
                op: SetOperator::Union,
                set_quantifier:
                    quantifier @ (SetQuantifier::All | SetQuantifier::Distinct | SetQuantifier::None),
                left,
                right,
            } if !has_clauses => (left, right, *quantifier != SetQuantifier::All),
            _ => return self.bind_query(query),
        };

        let start = self.body(start)?;
        let start = self.renamed(start, Some(alias))?;
        let column = |(name, var): &(String, Var)| {
            let column = self.var_for(name, &Expr::from(*var).cast(with_headroom(var.ty)));
            Var {
                nullable: true,
                subtype: column.ty.with(column.subtype).unbounded().subtype,
                ..column
            }
        };
        let mut columns: Vec<Var> = start.columns.iter().map(column).collect();
        let working = Arc::new(WorkingTable::default());

        let (mut rows, references) = self.recursive_term(at, step, &columns, &working)?;
        if references == 0 {
            let both = self.union(vec![start, rows])?;
            return Ok(if is_distinct { both.distinct() } else { both });
        }
        if rows.columns.len() != columns.len() {
            return invalid("both terms of a recursive query must have the same number of columns");
        }
        let before = columns.clone();
        for (column, (_, next)) in columns.iter_mut().zip(&rows.columns) {
            if column.ty.digits().is_some() && next.ty.scale() > column.ty.scale() {
                column.ty = GROWING_DECIMAL;
            } else if column.ty.is_number() && next.ty.is_float() {
                column.ty = Type::Float64;
            }
        }
        if columns != before {
            rows = self.recursive_term(at, step, &columns, &working)?.0;
        }

        let names = start.columns.iter().map(|(name, _)| name.clone());
        let named_columns = names.zip(columns.clone()).collect();
        let query = Recursive {
            start: self.with_types(start, &columns)?,
            step: self.with_types(rows, &columns)?,
            working,
            is_distinct,
            columns,
        };
        Ok(Bound {
            plan: Plan::Recursive(Box::new(query)),
            columns: named_columns,
        })
    }

    /// Binds the recursive term. Also returns how often it references the query itself.
    fn recursive_term(
        &mut self,
        at: usize,
        term: &'a SetExpr,
        columns: &[Var],
        working: &Arc<WorkingTable>,
    ) -> Result<(Bound, usize)> {
        let field = |var: &Var| Field::new(&self.names[var.id], var.ty);
        let table = Table {
            name: "the previous iteration".into(),
            fields: columns.iter().map(field).collect(),
            hidden: 0,
            rows: working.clone(),
        };
        self.named[at].state = State::Recursing(table, columns.to_vec(), 0);
        let bound = self.body(term)?;
        let references = match self.named[at].state {
            State::Recursing(.., references) => references,
            _ => 0,
        };
        Ok((bound, references))
    }

    fn with_types(&mut self, term: Bound, columns: &[Var]) -> Result<Plan> {
        let values = with_constants(&term).into_iter().zip(columns);
        let items = values.map(|(value, column)| {
            Ok((
                String::new(),
                self.coerce(value, column.ty.with(column.subtype).unbounded())?,
            ))
        });
        let items = items.collect::<Result<_>>()?;
        Ok(self.select_from(term.plan, items).plan)
    }
}

/// Returns a wider type, so that a number can grow.
fn with_headroom(ty: Type) -> Type {
    match ty {
        Type::Decimal(_, scale) => Type::Decimal(Type::MAX_DIGITS, scale),
        _ if ty.is_integer() => Type::Int64,
        _ => ty,
    }
}
