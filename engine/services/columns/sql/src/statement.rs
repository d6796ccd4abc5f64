//! Statements as they were written. Their names are not looked up yet.

use crate::{Field, quote};
use serde::{Deserialize, Serialize};
use sqlparser::ast;
use std::fmt;

/// The name of a table.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Name {
    /// The schema, or database to ClickHouse. Empty if none was written.
    pub schema: String,
    /// The table.
    pub table: String,
}

impl Name {
    /// The schema of tables that name none.
    pub const PUBLIC: &str = "public";

    /// Makes a name.
    pub fn new(schema: &str, table: &str) -> Name {
        Name {
            schema: schema.to_owned(),
            table: table.to_owned(),
        }
    }

    /// True if it names its schema and no table, as in `CREATE SCHEMA`.
    pub fn is_schema(&self) -> bool {
        self.table.is_empty()
    }

    /// Gives it a schema, unless it has one. ClickHouse's `default` is PostgreSQL's `public`.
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

/// Finds a name among others: the one that is spelt alike, or else the only one that differs in case alone.
pub fn find_name<'a>(names: impl Iterator<Item = &'a str> + Clone, wanted: &str) -> Option<usize> {
    names.clone().position(|name| name == wanted).or_else(|| {
        let wanted = wanted.to_lowercase();
        let mut alike = names
            .enumerate()
            .filter(|(_, name)| name.to_lowercase() == wanted);
        alike
            .next()
            .filter(|_| alike.next().is_none())
            .map(|(at, _)| at)
    })
}

/// Returns the end of a message that suggests a similar name, or nothing.
pub fn suggestion<'a>(names: impl Iterator<Item = &'a str>, wanted: &str) -> String {
    let wanted = crate::excerpt(wanted).to_lowercase();
    let distances = names.map(|name| (strsim::osa_distance(&name.to_lowercase(), &wanted), name));
    let closest = distances
        .min()
        .filter(|(distance, _)| *distance <= wanted.len() / 3);
    closest.map_or(String::new(), |(_, name)| {
        format!("; did you mean {}?", quote(name))
    })
}

/// A query.
#[derive(Clone, Debug)]
pub struct Select {
    pub(crate) query: Box<ast::Query>,
    pub(crate) has_select: bool,
}

impl Select {
    /// True for `VALUES` without subqueries, which reads no table.
    pub fn is_plain_values(&self) -> bool {
        !self.has_select && matches!(*self.query.body, ast::SetExpr::Values(_))
    }
}

/// A statement with the clauses that its session must apply or reject.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Parsed {
    /// The statement.
    pub statement: Statement,
    /// The name in ClickHouse's `FORMAT` clause.
    pub format: Option<String>,
    /// The names and values in ClickHouse's `SETTINGS` clauses.
    pub settings: Vec<(String, String)>,
    /// All that a [`Statement::Control`] does to the session's settings, transaction modes included.
    pub assignments: Vec<Assignment>,
}

/// A change of one setting of a session.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Assignment {
    /// The setting in lower case, or `all`.
    pub name: String,
    /// `None` resets it.
    pub value: Option<String>,
    /// True if it ends with the transaction.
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
    /// `OPTIMIZE TABLE` or `VACUUM`: merges the parts of a table, or of all.
    Optimize(Option<Name>),
    /// `DESCRIBE`.
    Describe(Name),
    /// ClickHouse's `EXISTS TABLE`.
    Exists(Name),
    /// `SHOW TABLES`, of a schema.
    ShowTables(Option<String>),
    /// `SHOW` of a setting.
    Show(String),
    /// A statement about the session or its transaction.
    Control(Control),
    /// A statement that has nothing to do here, with its tag and perhaps a notice that says why.
    Nothing(&'static str, Option<&'static str>),
}

/// A statement about the session or its transaction.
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
    /// `SET`, or `RESET` without a value.
    Set(String, Option<String>),
    /// `DEALLOCATE`, of one prepared statement or all.
    Deallocate(Option<String>),
}

/// The way in which a transaction runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Modes {
    /// All its statements read the same versions.
    pub is_repeatable: bool,
    /// It changes nothing.
    pub is_read_only: bool,
}

/// Says what a statement does if its object does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfAbsent {
    /// It fails.
    Fail,
    /// `IF EXISTS`.
    Skip,
}

/// Says what a statement does if its object exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfThere {
    /// It fails.
    Fail,
    /// `IF NOT EXISTS`.
    Skip,
    /// `OR REPLACE`.
    Replace,
}

/// The table that rows go to.
#[derive(Clone, Debug)]
pub struct Target {
    /// The table.
    pub table: Name,
    /// The columns that are given. Empty: all, in their order.
    pub columns: Vec<String>,
}

/// The format of rows that a client sends or gets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CopyOptions {
    /// The format's name in small letters.
    pub format: String,
    /// The character between two cells.
    pub delimiter: Option<u8>,
    /// The text that stands for null.
    pub null: Option<String>,
    /// True if the first line has the names of the columns.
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
    /// True for `DELETE`.
    pub fn deletes(&self) -> bool {
        self.assignments.is_empty()
    }
}

/// `CREATE TABLE`.
#[derive(Clone, Debug)]
pub struct Create {
    /// The table.
    pub name: Name,
    /// Says what happens if it exists.
    pub if_there: IfThere,
    /// Its columns, unless the query gives them.
    pub columns: Vec<ColumnDefinition>,
    /// The columns by which its rows are sorted.
    pub sort_by: Vec<String>,
    /// The microseconds for which its earlier versions are kept.
    pub history: Option<i64>,
    /// Its first rows.
    pub query: Option<Select>,
    /// True if it declares keys, which nothing enforces.
    pub has_keys: bool,
}

/// A new column.
#[derive(Clone, Debug)]
pub struct ColumnDefinition {
    /// Its name and type.
    pub field: Field,
    /// The SQL for its value in rows that give none.
    pub default: Option<String>,
}

/// A change of a table's definition.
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
    /// Keeps earlier versions for so many microseconds.
    History(i64),
}

impl Statement {
    /// True if it answers with rows.
    pub fn has_rows(&self) -> bool {
        !self.writes() && !matches!(self, Statement::Control(_) | Statement::Nothing(..))
    }

    /// True if it changes tables.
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
