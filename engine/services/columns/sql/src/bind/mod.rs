//! Turns statements into plans: looks up names, checks types, and makes joins of subqueries.

mod aggregates;
mod calls;
mod changes;
mod clauses;
mod coerce;
mod expr;
mod from;
mod operators;
mod query;
mod scope;
mod select;
mod subquery;
mod system;
mod windows;

use crate::{
    Cursor, Dialect, ErrorKind, Field, Name, Result, Table, Type, Value,
    expr::{Expr, Var},
    optimize::optimize,
    plan::Plan,
    statement::Select,
};
use scope::Scope;
use sqlparser::ast;
use std::collections::BTreeMap;

/// The most tables and subqueries in a statement, counted each time that they are used.
const MAX_RELATIONS: usize = 1000;
/// The most levels of an expression.
const MAX_DEPTH: usize = 200;

/// Finds tables by their names.
pub trait Catalog {
    /// Returns a table as it is now, or as it was.
    fn table(&self, name: &Name, moment: Option<Moment>) -> Result<Table>;

    /// Gives a name the schema in which the search path finds it. A name that it does not find stays as it is.
    fn qualify(&self, name: &Name) -> Name {
        name.clone()
    }

    /// Lists the tables with their numbers in PostgreSQL's catalogue and their bytes on the disk.
    fn listed(&self) -> Vec<(Name, i64, u64)> {
        Vec::new()
    }

    /// True for a table of PostgreSQL's catalogue that never has rows, such as that of triggers. A query that needs rows of one has
    /// none either, and its expressions are not looked at.
    fn is_always_empty(&self, _name: &Name) -> bool {
        false
    }
}

/// An earlier state of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// By its number.
    Version(u64),
    /// By a time, in microseconds since 1970.
    Time(i64),
}

/// The things that a statement sees beside tables.
#[derive(Clone, Debug, Default)]
pub struct Environment {
    /// The dialect that it was written in.
    pub dialect: Dialect,
    /// The value of `now()`.
    pub now: i64,
    /// The seed of `random()`.
    pub seed: u64,
    /// The schema of tables that name none.
    pub schema: String,
    /// The settings of the session, with names in small letters. `user` and `database` are among them.
    pub settings: BTreeMap<String, String>,
    /// `$1` and so on. A text takes the type that its place asks for. Without a value, the statement can only be described.
    pub parameters: Vec<(Type, Option<Value>)>,
}

/// A query that is ready to run.
#[derive(Clone, Debug)]
pub struct Query {
    /// The columns of its answer.
    pub fields: Vec<Field>,
    plan: Plan,
    columns: Vec<Var>,
    /// The name of each column of the plan.
    names: Vec<String>,
}

impl Query {
    /// A query for all of a table.
    pub fn of(table: Table) -> Query {
        let var = |(id, field): (usize, &Field)| Var {
            id,
            ty: field.ty,
            nullable: field.nullable,
        };
        let (fields, columns): (_, Vec<Var>) = (
            table.fields.clone(),
            table.fields.iter().enumerate().map(var).collect(),
        );
        Query {
            fields,
            plan: Plan::Scan(table.into(), columns.clone(), Vec::new()),
            columns,
            names: Vec::new(),
        }
    }

    /// Begins to run it.
    pub fn run(self) -> Cursor {
        Cursor::new(self.plan, &self.columns)
    }

    /// Returns its steps as lines for people.
    pub fn explain(&self) -> Vec<String> {
        let (mut lines, name) = (Vec::new(), |id: usize| {
            self.names
                .get(id)
                .filter(|name| !name.is_empty())
                .cloned()
                .unwrap_or_else(|| format!("#{id}"))
        });
        optimize(self.plan.clone()).explain(0, &name, &mut lines);
        lines
    }
}

/// A plan with the names of its columns. It puts out exactly these.
#[derive(Clone)]
struct Bound {
    plan: Plan,
    columns: Vec<(String, Var)>,
}

/// Plans one statement.
pub struct Planner<'a> {
    catalog: &'a dyn Catalog,
    environment: &'a Environment,
    /// The name of each column so far, by its id.
    names: Vec<String>,
    /// The queries that are being planned, the innermost last.
    scopes: Vec<Scope<'a>>,
    /// The queries that `WITH` has named.
    named: Vec<&'a ast::Cte>,
    parameters: Vec<Type>,
    relations: usize,
    depth: usize,
}

impl<'a> Planner<'a> {
    /// Makes a planner.
    pub fn new(catalog: &'a dyn Catalog, environment: &'a Environment) -> Planner<'a> {
        let parameters = environment.parameters.iter().map(|(ty, _)| *ty).collect();
        Planner {
            catalog,
            environment,
            names: Vec::new(),
            scopes: Vec::new(),
            named: Vec::new(),
            parameters,
            relations: 0,
            depth: 0,
        }
    }

    /// The types of the parameters that were met, as far as their places tell them.
    pub fn parameters(&self) -> &[Type] {
        &self.parameters
    }

    /// Plans a query.
    pub fn query(&mut self, select: &'a Select) -> Result<Query> {
        self.bind_query(&select.query)
            .map(|bound| self.finish(bound))
    }

    /// Computes the default of a column.
    pub fn constant(
        catalog: &dyn Catalog,
        environment: &Environment,
        text: &str,
        field: &Field,
    ) -> Result<Value> {
        let (written, mut planner) = (
            crate::parse::parse_expression(text)?,
            Planner::new(catalog, environment),
        );
        let value = planner.alone(&written)?;
        if value.is_random() {
            return Err(crate::Error::unsupported("a random default value"));
        }
        planner.assign(value, field)?.constant()
    }

    fn finish(&self, Bound { plan, columns }: Bound) -> Query {
        let (fields, columns) = columns
            .into_iter()
            .map(|(name, var)| {
                (
                    Field {
                        name,
                        ty: var.ty,
                        nullable: var.nullable,
                    },
                    var,
                )
            })
            .unzip();
        Query {
            fields,
            plan,
            columns,
            names: self.names.clone(),
        }
    }

    fn var(&mut self, name: &str, ty: Type, nullable: bool) -> Var {
        self.names.push(name.to_owned());
        Var {
            id: self.names.len() - 1,
            ty,
            nullable,
        }
    }

    /// Computes named expressions from the rows of a plan.
    fn select_from(&mut self, plan: Plan, items: Vec<(String, Expr)>) -> Bound {
        let item = |(name, expr): (String, Expr)| {
            let var = self.var(&name, expr.ty, expr.nullable);
            ((name, var), (var, expr))
        };
        let (columns, exprs) = items.into_iter().map(item).unzip();
        Bound {
            plan: plan.project(exprs),
            columns,
        }
    }

    fn count_relation(&mut self) -> Result<()> {
        self.relations += 1;
        match self.relations <= MAX_RELATIONS {
            true => Ok(()),
            false => Err(ErrorKind::Limit.because(format!(
                "a statement can use at most {MAX_RELATIONS} tables, subqueries and windows"
            ))),
        }
    }

    /// Does work one level deeper.
    fn deeper<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(ErrorKind::Limit.because(format!(
                "an expression or query is nested more than {MAX_DEPTH} levels deep"
            )));
        }
        let done = work(self);
        self.depth -= 1;
        done
    }

    fn fold(&self, identifier: &ast::Ident) -> String {
        self.environment.dialect.fold(identifier)
    }

    fn table_name<'i>(&self, parts: impl IntoIterator<Item = &'i ast::Ident>) -> Result<Name> {
        let database = self.environment.settings.get("database");
        self.environment
            .dialect
            .table_name(parts, database.map(String::as_str))
    }

    fn object_name(&self, name: &ast::ObjectName) -> Result<Name> {
        self.table_name(crate::parse::identifiers(name))
    }

    /// The name of a table with its schema.
    fn qualified(&self, name: &Name) -> Name {
        self.catalog.qualify(name).within(&self.environment.schema)
    }

    fn is_clickhouse(&self) -> bool {
        self.environment.dialect == Dialect::ClickHouse
    }
}

fn invalid<T>(message: impl Into<String>) -> Result<T> {
    Err(ErrorKind::Invalid.because(message))
}

/// Refuses the first of some clauses that a statement has.
fn refuse<const N: usize>(clauses: [(bool, &str); N]) -> Result<()> {
    clauses
        .iter()
        .find(|(is_there, _)| *is_there)
        .map_or(Ok(()), |(_, clause)| Err(crate::Error::unsupported(clause)))
}
