//! Turns statements into plans: resolves names, checks types, and rewrites subqueries as joins.

mod aggregates;
mod arguments;
mod arrays;
mod build;
mod calls;
mod casts;
mod changes;
mod clauses;
mod clickhouse;
mod coerce;
mod expr;
mod from;
mod grouping;
mod json;
mod numbers;
mod operators;
mod postgres;
mod query;
mod records;
mod rules;
mod scope;
mod select;
mod series;
mod sets;
mod subquery;
mod system;
mod views;
mod windows;
mod with;
mod writes;
mod zones;

use crate::{
    Cursor, Dialect, ErrorKind, ExternalFunction, Field, Name, Result, SessionZone, SqlType,
    Subtype, Table, Type, Value,
    expr::{Expr, Var},
    optimize::optimize,
    plan::Plan,
    statement::Select,
};
pub use rules::{Checks, ColumnRules, Completion, TableRules};
use scope::Scope;
use sqlparser::ast;
use std::collections::BTreeMap;
pub use views::View;
pub use writes::{WritePlan, Written};

/// The maximum number of tables and subqueries in a statement, counting every use.
const MAX_RELATIONS: usize = 1000;
/// The maximum nesting depth of an expression.
const MAX_DEPTH: usize = 200;

/// Looks up tables by name.
pub trait Catalog {
    /// Returns a table at its current version or at an earlier one.
    fn table(&self, name: &Name, moment: Option<Moment>) -> Result<Table>;

    /// Qualifies a name with the schema in which the search path finds it. A name that is not found is returned
    /// unchanged.
    fn qualify(&self, name: &Name) -> Name {
        name.clone()
    }

    /// Returns the definition of a view, or `None` for any other name.
    fn view(&self, _name: &Name) -> Result<Option<View<'_>>> {
        Ok(None)
    }

    /// Returns the indexes of the columns of a table's primary key, or none if it has no enforced one.
    fn primary_key(&self, _name: &Name) -> Vec<usize> {
        Vec::new()
    }

    /// Returns the function with this lowercase name and number of arguments, if the catalogue provides one.
    fn function(&self, _name: &str, _arguments: usize) -> Option<ExternalFunction> {
        None
    }

    /// Lists the relations with their PostgreSQL OIDs and their sizes on disk in bytes.
    fn listed(&self) -> Vec<(Name, i64, u64)> {
        Vec::new()
    }
}

/// A reference to an earlier version of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// A version number.
    Version(u64),
    /// A timestamp, in microseconds since 1970.
    Time(i64),
}

/// The session context of a statement.
#[derive(Clone, Debug, Default)]
pub struct Environment {
    /// The SQL dialect of the statement.
    pub dialect: Dialect,
    /// The value of `now()`.
    pub now: i64,
    /// The seed of `random()`.
    pub seed: u64,
    /// The schema for unqualified table names.
    pub schema: String,
    /// The session settings, with lowercase names. They include `user`, `database` and `timezone`.
    pub settings: BTreeMap<String, String>,
    /// The parameters `$1`, `$2` and so on. The type of a text parameter is inferred from context. Without values, the
    /// statement can only be described.
    pub parameters: Vec<(Type, Option<Value>)>,
}

/// A query that is ready to run.
#[derive(Clone, Debug)]
pub struct Query {
    /// The result columns.
    pub fields: Vec<Field>,
    /// The refined type of each result column.
    pub types: Vec<SqlType>,
    plan: Plan,
    columns: Vec<Var>,
    /// The name of each column of the plan.
    names: Vec<String>,
}

impl Query {
    /// Creates a query that scans a whole table.
    pub fn of(table: Table) -> Query {
        let var = |(id, field): (usize, &Field)| Var {
            id,
            ty: field.ty,
            nullable: field.nullable,
            subtype: table.rows.subtype(id),
        };
        let (fields, columns): (_, Vec<Var>) = (
            table.fields.clone(),
            table.fields.iter().enumerate().map(var).collect(),
        );
        Query {
            fields,
            types: columns.iter().map(|var| var.ty.with(var.subtype)).collect(),
            plan: Plan::Scan(table.into(), columns.clone(), Vec::new()),
            columns,
            names: Vec::new(),
        }
    }

    /// Starts executing the query.
    pub fn run(self) -> Cursor {
        Cursor::new(self.plan, &self.columns)
    }

    /// Returns the plan as human-readable lines.
    pub fn explain(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let name = |id: usize| {
            self.names
                .get(id)
                .filter(|name| !name.is_empty())
                .cloned()
                .unwrap_or_else(|| format!("#{id}"))
        };
        optimize(self.plan.clone()).explain(0, &name, &mut lines, &mut Vec::new());
        lines
    }
}

/// A plan with the names of its columns. It outputs exactly these columns.
#[derive(Clone)]
struct Bound {
    plan: Plan,
    columns: Vec<(String, Var)>,
}

/// Plans one statement.
pub struct Planner<'a> {
    catalog: &'a dyn Catalog,
    environment: &'a Environment,
    /// The names of the columns created so far, indexed by id.
    names: Vec<String>,
    /// The scopes of the queries being planned, innermost last.
    scopes: Vec<Scope<'a>>,
    /// The `WITH` queries in scope.
    named: Vec<with::Named<'a>>,
    /// The primary key and all columns of each scanned table that has one.
    primary_keys: Vec<(Vec<Var>, Vec<Var>)>,
    zone: SessionZone,
    parameters: Vec<Type>,
    /// The subtypes that were inferred for parameters, by index.
    parameter_subtypes: BTreeMap<usize, Subtype>,
    /// Whether the query is that of a view, which may have been created under any database name.
    is_in_view: bool,
    /// Whether the expression is a default value or a constraint, which may have been written in either dialect.
    is_in_definition: bool,
    relations: usize,
    depth: usize,
}

impl<'a> Planner<'a> {
    /// Creates a planner.
    pub fn new(catalog: &'a dyn Catalog, environment: &'a Environment) -> Planner<'a> {
        let parameters = environment.parameters.iter().map(|(ty, _)| *ty).collect();
        let zone = environment.settings.get("timezone");
        Planner {
            catalog,
            environment,
            names: Vec::new(),
            scopes: Vec::new(),
            named: Vec::new(),
            primary_keys: Vec::new(),
            zone: zone
                .and_then(|name| SessionZone::parse(name).ok())
                .unwrap_or_default(),
            parameters,
            parameter_subtypes: BTreeMap::new(),
            is_in_view: false,
            is_in_definition: false,
            relations: 0,
            depth: 0,
        }
    }

    /// Returns the types of the parameters seen so far, as far as they could be inferred.
    pub fn parameters(&self) -> &[Type] {
        &self.parameters
    }

    /// Returns [`parameters`](Self::parameters) with their refinements.
    pub fn parameter_types(&self) -> Vec<SqlType> {
        let refined = |(at, ty): (usize, &Type)| {
            ty.with(
                self.parameter_subtypes
                    .get(&at)
                    .copied()
                    .unwrap_or_default(),
            )
        };
        self.parameters.iter().enumerate().map(refined).collect()
    }

    /// Plans a query whose rows are sent to a client.
    pub fn query(&mut self, select: &'a Select) -> Result<Query> {
        let mut bound = self.bind_query(&select.query)?;
        let count = |name| {
            self.environment
                .settings
                .get(name)
                .and_then(|count| count.parse().ok())
                .filter(|count| *count > 0)
        };
        let ending = query::OrderAndLimit {
            skipped: count("clickhouse.offset").unwrap_or(0),
            limit: count("clickhouse.limit"),
            ..Default::default()
        };
        bound.plan = ending.apply(bound.plan, Vec::new());

        if bound
            .columns
            .iter()
            .any(|(_, var)| !matches!(var.subtype, Subtype::None | Subtype::Widened))
        {
            let items = bound
                .columns
                .into_iter()
                .map(|(name, var)| Ok((name, self.for_client(var.into())?)));
            let items = items.collect::<Result<_>>()?;
            bound = self.select_from(bound.plan, items);
        }
        Ok(self.finish(bound))
    }

    /// Plans a query whose rows are stored, or are those of a view.
    pub fn stored_query(&mut self, select: &'a Select) -> Result<Query> {
        self.bind_query(&select.query)
            .map(|bound| self.finish(bound))
    }

    /// Evaluates the default value of a column.
    pub fn constant(
        catalog: &dyn Catalog,
        environment: &Environment,
        text: &str,
        field: &Field,
    ) -> Result<Value> {
        let written = crate::parse::parse_expression(text)?;
        let mut planner = Planner::new(catalog, environment);
        let value = planner.bind_standalone(&written)?;
        if value.is_random() {
            return Err(crate::Error::unsupported("a random default value"));
        }
        planner.assign(value, field, Subtype::None)?.constant()
    }

    fn finish(&self, Bound { plan, columns }: Bound) -> Query {
        let types = columns
            .iter()
            .map(|(_, var)| {
                var.ty.with(if var.subtype == Subtype::Widened {
                    Subtype::None
                } else {
                    var.subtype
                })
            })
            .collect();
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
            types,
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
            subtype: Subtype::None,
        }
    }

    /// Creates a column for the values of an expression.
    fn var_for(&mut self, name: &str, expr: &Expr) -> Var {
        Var {
            subtype: expr.subtype,
            ..self.var(name, expr.ty, expr.nullable)
        }
    }

    /// Projects named expressions from the rows of a plan.
    fn select_from(&mut self, plan: Plan, items: Vec<(String, Expr)>) -> Bound {
        let item = |(name, expr): (String, Expr)| {
            let var = self.var_for(&name, &expr);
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
        if self.relations <= MAX_RELATIONS {
            Ok(())
        } else {
            Err(ErrorKind::Limit.because(format!(
                "a statement can use at most {MAX_RELATIONS} tables, subqueries and windows"
            )))
        }
    }

    /// Runs `work` one nesting level deeper, enforcing the depth limit.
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
        let database = self
            .environment
            .settings
            .get("database")
            .filter(|_| !self.is_in_view);
        self.environment
            .dialect
            .table_name(parts, database.map(String::as_str))
    }

    fn object_name(&self, name: &ast::ObjectName) -> Result<Name> {
        self.table_name(crate::parse::identifiers(name))
    }

    /// Returns the schema-qualified name of a table.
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

/// Returns an "unsupported" error for the first of these clauses that is present.
fn reject_unsupported<const N: usize>(clauses: [(bool, &str); N]) -> Result<()> {
    clauses
        .iter()
        .find(|(is_there, _)| *is_there)
        .map_or(Ok(()), |(_, clause)| Err(crate::Error::unsupported(clause)))
}
