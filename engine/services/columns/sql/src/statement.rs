//! Parsed statements, before name resolution.

use crate::{Command, Field, command::Write, quote};
use serde::{Deserialize, Serialize};
use sqlparser::ast;
use std::fmt;

/// The name of a table.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Name {
    /// The schema, which ClickHouse calls a database. Empty if the name is unqualified.
    pub schema: String,
    /// The table.
    pub table: String,
}

impl Name {
    /// The default schema.
    pub const PUBLIC: &str = "public";

    /// Creates a name.
    pub fn new(schema: &str, table: &str) -> Name {
        Name {
            schema: schema.to_owned(),
            table: table.to_owned(),
        }
    }

    /// Returns whether it names only a schema, as in `CREATE SCHEMA`.
    pub fn is_schema(&self) -> bool {
        self.table.is_empty()
    }

    /// Qualifies the name with a schema, unless it already has one. ClickHouse's `default` maps to PostgreSQL's
    /// `public`.
    #[must_use]
    pub fn within(&self, schema: &str) -> Name {
        let schema = if self.schema.is_empty() {
            schema
        } else {
            &self.schema
        };
        Name::new(
            if schema == "default" {
                Name::PUBLIC
            } else {
                schema
            },
            &self.table,
        )
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.schema.is_empty() && self.schema != Name::PUBLIC {
            write!(f, "{}.", quote(&self.schema))?;
        }
        f.write_str(&quote(&self.table))
    }
}

/// Returns the index of the exact match for a name, or else of the only case-insensitive match.
pub fn find_name<'a>(names: impl Iterator<Item = &'a str> + Clone, target: &str) -> Option<usize> {
    names.clone().position(|name| name == target).or_else(|| {
        let target = target.to_lowercase();
        let mut alike = names
            .enumerate()
            .filter(|(_, name)| name.to_lowercase() == target);
        alike
            .next()
            .filter(|_| alike.next().is_none())
            .map(|(at, _)| at)
    })
}

/// Returns a message suffix that suggests a similar name, or an empty string.
pub fn suggestion<'a>(names: impl Iterator<Item = &'a str>, target: &str) -> String {
    let target = crate::excerpt(target).to_lowercase();
    let distances = names.map(|name| (strsim::osa_distance(&name.to_lowercase(), &target), name));
    let closest = distances
        .min()
        .filter(|(distance, _)| *distance <= target.len() / 3);
    closest.map_or(String::new(), |(_, name)| {
        format!("; did you mean {}?", quote(name))
    })
}

/// A query.
#[derive(Clone, Debug)]
pub struct Select {
    pub(crate) query: Box<ast::Query>,
    pub(crate) has_select: bool,
    /// Whether it calls `nextval` or `setval`.
    pub(crate) uses_sequences: bool,
    /// See [`claim`](Self::claim).
    pub(crate) claim: Option<Box<Write>>,
}

impl Select {
    /// For `SELECT ... FOR UPDATE`, returns the `UPDATE` that rewrites the rows without changing them.
    pub fn claim(&self) -> Option<&Write> {
        self.claim.as_deref()
    }

    /// Returns whether this is `VALUES` without subqueries, which reads no table.
    pub fn is_plain_values(&self) -> bool {
        !self.has_select && matches!(*self.query.body, ast::SetExpr::Values(_))
    }
}

/// A statement with the clauses that its session must apply or reject.
#[derive(Clone, Debug)]
pub struct Parsed {
    /// The statement.
    pub command: Command,
    /// The name in ClickHouse's `FORMAT` clause.
    pub format: Option<String>,
    /// The names and values in ClickHouse's `SETTINGS` clauses.
    pub settings: Vec<(String, String)>,
    /// All changes that a [`Statement::Control`] makes to the session's settings, including transaction modes.
    pub assignments: Vec<Assignment>,
    /// The options of a [`Statement::CopyIn`] that [`CopyOptions`] lacks.
    pub forced_nulls: ForcedNulls,
}

/// The CSV columns in which quotes do not decide whether a value is null.
#[derive(Clone, Debug, Default)]
pub struct ForcedNulls {
    /// `FORCE_NULL`: the null string is null even in quotes.
    pub null: Vec<String>,
    /// `FORCE_NOT_NULL`: the null string is text even without quotes.
    pub not_null: Vec<String>,
}

/// An assignment to a session setting.
#[derive(Clone, Debug)]
pub struct Assignment {
    /// The lowercase name of the setting, or `all`.
    pub name: String,
    /// The new value, or `None` to reset it.
    pub value: Option<String>,
    /// Whether it lasts only until the end of the transaction.
    pub is_local: bool,
}

/// A statement.
#[derive(Clone, Debug)]
pub enum Statement {
    /// `SELECT`, `VALUES` or `WITH`.
    Query(Select),
    /// `EXPLAIN`, which shows the plan.
    Explain(Select),
    /// `EXPLAIN ANALYZE`, which also runs it.
    Analyze(Select),
    /// `INSERT` with a query or values.
    Insert(Target, Select),
    /// `COPY FROM STDIN`, or ClickHouse's `INSERT ... FORMAT`: the client sends the rows.
    CopyIn(Target, CopyOptions),
    /// `COPY TO STDOUT`.
    CopyOut(Select, CopyOptions),
    /// `UPDATE` or `DELETE`.
    Change(Change),
    /// `TRUNCATE`.
    Truncate(Vec<Change>),
    /// `CREATE TABLE`, or `CREATE SCHEMA` if the name [is that of a schema](Name::is_schema).
    Create(Create),
    /// `DROP TABLE`, or `DROP SCHEMA` of an empty schema.
    Drop(Vec<Name>, IfAbsent),
    /// `DROP SCHEMA ... CASCADE`, or ClickHouse's `DROP DATABASE`.
    DropSchema(String),
    /// `ALTER TABLE`.
    Alter(Name, IfAbsent, Vec<Alteration>),
    /// `OPTIMIZE TABLE` or `VACUUM`: merges the parts of one table or of all tables.
    Optimize(Option<Name>),
    /// `DESCRIBE`.
    Describe(Name),
    /// ClickHouse's `EXISTS TABLE`.
    Exists(Name),
    /// `SHOW TABLES`, optionally for a given schema.
    ShowTables(Option<String>),
    /// `SHOW` of a setting.
    Show(String),
    /// A session or transaction control statement.
    Control(Control),
    /// A statement that is accepted as a no-op, with its command tag and an optional explanatory notice.
    Nothing(&'static str, Option<&'static str>),
}

/// A session or transaction control statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Control {
    /// `BEGIN`.
    Begin(Modes),
    /// `SET TRANSACTION`.
    SetModes(Modes),
    /// `COMMIT`.
    Commit,
    /// `ROLLBACK`.
    Rollback,
    /// `SAVEPOINT`.
    Savepoint(String),
    /// `RELEASE SAVEPOINT`.
    Release(String),
    /// `ROLLBACK TO SAVEPOINT`.
    RollbackTo(String),
    /// `SET`, or `RESET` if there is no value.
    Set(String, Option<String>),
    /// `DEALLOCATE`, for one prepared statement or for all.
    Deallocate(Option<String>),
}

/// The modes of a transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Modes {
    /// Whether all its statements read the same snapshot.
    pub is_repeatable: bool,
    /// Whether it is read-only.
    pub is_read_only: bool,
}

/// The action to take if the object of a statement does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfAbsent {
    /// Return an error.
    Fail,
    /// `IF EXISTS`.
    Skip,
}

/// The action to take if the object of a statement already exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfThere {
    /// Return an error.
    Fail,
    /// `IF NOT EXISTS`.
    Skip,
    /// `OR REPLACE`.
    Replace,
}

/// The target of an insert.
#[derive(Clone, Debug)]
pub struct Target {
    /// The table.
    pub table: Name,
    /// The listed columns. If empty, all columns in table order.
    pub columns: Vec<String>,
}

/// The format of the rows that a client sends or receives.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CopyOptions {
    /// The lowercase name of the format.
    pub format: String,
    /// The field delimiter.
    pub delimiter: Option<u8>,
    /// The string that represents null.
    pub null: Option<String>,
    /// Whether the first line holds the column names.
    pub header: bool,
}

/// `UPDATE`, or `DELETE` if it has no assignments.
#[derive(Clone, Debug)]
pub struct Change {
    /// The table.
    pub table: Name,
    pub(crate) alias: Option<String>,
    pub(crate) assignments: Vec<(String, ast::Expr)>,
    pub(crate) condition: Option<Box<ast::Expr>>,
}

impl Change {
    /// Returns whether this is a `DELETE`.
    pub fn deletes(&self) -> bool {
        self.assignments.is_empty()
    }
}

/// `CREATE TABLE`.
#[derive(Clone, Debug)]
pub struct Create {
    /// The table.
    pub name: Name,
    /// The action to take if the table already exists.
    pub if_there: IfThere,
    /// The columns, unless they come from the query.
    pub columns: Vec<ColumnDefinition>,
    /// The columns by which its rows are sorted.
    pub sort_by: Vec<String>,
    /// The retention time of earlier versions, in microseconds.
    pub history: Option<i64>,
    /// The query that supplies the initial rows.
    pub query: Option<Select>,
    /// Whether it declares key constraints, which are not enforced.
    pub has_keys: bool,
}

/// A new column.
#[derive(Clone, Debug)]
pub struct ColumnDefinition {
    /// Its name and type.
    pub field: Field,
    /// The SQL expression for the default value.
    pub default: Option<String>,
}

/// A change to a table's definition.
#[derive(Clone, Debug)]
pub enum Alteration {
    /// Adds a column.
    Add(ColumnDefinition, IfThere),
    /// Drops a column.
    Drop(String, IfAbsent),
    /// Renames a column.
    Rename(String, String),
    /// Renames the table.
    RenameTable(Name),
    /// Sets the retention time of earlier versions, in microseconds.
    History(i64),
}

impl Statement {
    /// Returns whether the statement returns rows.
    pub fn has_rows(&self) -> bool {
        !self.writes() && !matches!(self, Statement::Control(_) | Statement::Nothing(..))
    }

    /// Returns whether the statement modifies tables.
    pub fn writes(&self) -> bool {
        use Statement::*;
        matches!(
            self,
            Insert(..)
                | CopyIn(..)
                | Change(_)
                | Truncate(_)
                | Create(_)
                | Drop(..)
                | DropSchema(_)
                | Alter(..)
                | Optimize(_)
        )
    }
}

/// The rows that `EXCLUDE` removes from a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exclusion {
    CurrentRow,
    /// The current row and its peers.
    Group,
    /// The peers, but not the current row.
    Ties,
}
