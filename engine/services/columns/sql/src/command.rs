//! Commands: every kind of statement, including those that [`Statement`] cannot represent.

use crate::{
    Dialect, Error, Name, Result, SqlType, Statement, Subtype,
    statement::{Alteration, Change, ColumnDefinition, Create, IfAbsent, IfThere, Select, Target},
};
use sqlparser::ast;
use std::sync::Arc;

/// A parsed statement of any kind.
#[derive(Clone, Debug)]
pub enum Command {
    /// A statement that none of the other variants covers.
    Basic(Statement),
    /// `INSERT`, `UPDATE`, `DELETE` or `MERGE`.
    Write(Box<Write>),
    /// `CREATE TABLE`.
    CreateTable(Create, TableOptions),
    /// `CREATE [MATERIALIZED] VIEW`.
    CreateView(CreateView),
    /// `CREATE SEQUENCE`.
    CreateSequence(Name, IfThere, SequenceOptions),
    /// `ALTER TABLE`, `ALTER VIEW`, `ALTER SEQUENCE` or `CREATE UNIQUE INDEX`.
    Alter(Name, IfAbsent, Vec<TableChange>),
    /// `DROP` of relations.
    Drop(DropRelations),
    /// `COMMENT ON` a relation or one of its columns. `None` removes the comment.
    Comment(Name, Option<String>, Option<String>),
    /// `REFRESH MATERIALIZED VIEW`.
    Refresh(Name),
    /// A command about the cursors or prepared statements of a connection.
    Connection(ConnectionCommand),
}

/// A command that only a connection can run, because it keeps state between statements.
#[derive(Clone, Debug)]
pub enum ConnectionCommand {
    /// `DECLARE`, and whether the cursor outlives its transaction.
    Declare(String, Select, bool),
    /// `FETCH` of this many rows.
    Fetch(String, usize),
    /// `MOVE` by this many rows.
    Move(String, usize),
    /// `CLOSE`, for one cursor or for all.
    Close(Option<String>),
    /// `PREPARE`, with the declared types of the parameters.
    Prepare(String, Vec<SqlType>, Arc<Command>),
    /// `EXECUTE`, with a query that computes the parameters.
    Execute(String, Option<Select>),
}

/// A statement that changes the rows of one table.
#[derive(Clone, Debug)]
pub struct Write {
    /// The table.
    pub table: Name,
    pub(crate) alias: Option<String>,
    pub(crate) action: Action,
    pub(crate) returning: Vec<ast::SelectItem>,
    pub(crate) with: Option<ast::With>,
}

/// Column names with their new values.
pub(crate) type Assignments = Vec<(String, ast::Expr)>;

#[derive(Clone, Debug)]
pub(crate) enum Action {
    Insert {
        columns: Vec<String>,
        /// `None` for `DEFAULT VALUES`.
        rows: Option<Select>,
        overrides_identity: bool,
        on_conflict: Option<OnConflict>,
    },
    /// `UPDATE`, or `DELETE` if there are no assignments.
    Change {
        assignments: Assignments,
        from: Vec<ast::TableWithJoins>,
        condition: Option<ast::Expr>,
    },
    Merge {
        source: ast::TableWithJoins,
        on: ast::Expr,
        clauses: Vec<MergeClause>,
    },
}

#[derive(Clone, Debug)]
pub(crate) struct OnConflict {
    pub columns: Vec<String>,
    pub constraint: Option<String>,
    /// Empty for `DO NOTHING`.
    pub assignments: Assignments,
    pub condition: Option<ast::Expr>,
}

#[derive(Clone, Debug)]
pub(crate) struct MergeClause {
    pub is_matched: bool,
    pub condition: Option<ast::Expr>,
    pub action: MergeAction,
}

#[derive(Clone, Debug)]
pub(crate) enum MergeAction {
    Update(Assignments),
    Delete,
    Insert(Vec<String>, Vec<ast::Expr>),
    Nothing,
}

impl Write {
    pub(crate) fn new(table: Name, action: Action) -> Write {
        Write {
            table,
            alias: None,
            action,
            returning: Vec::new(),
            with: None,
        }
    }

    /// Creates an `INSERT` of a query's rows into these columns, or into the leading ones if none are given.
    pub fn insert(Target { table, columns }: Target, rows: Select) -> Write {
        Write::new(
            table,
            Action::Insert {
                columns,
                rows: Some(rows),
                overrides_identity: false,
                on_conflict: None,
            },
        )
    }

    /// Creates a `DELETE` of all rows.
    pub fn delete_all(table: Name) -> Write {
        Write::new(
            table,
            Action::Change {
                assignments: Vec::new(),
                from: Vec::new(),
                condition: None,
            },
        )
    }

    /// Returns PostgreSQL's command tag, without the row count.
    pub fn tag(&self) -> &'static str {
        match &self.action {
            Action::Insert { .. } => "INSERT 0",
            Action::Change { assignments, .. } if assignments.is_empty() => "DELETE",
            Action::Change { .. } => "UPDATE",
            Action::Merge { .. } => "MERGE",
        }
    }

    /// Returns whether it updates rows, or deletes only some.
    pub fn is_mutation(&self) -> bool {
        match &self.action {
            Action::Insert { on_conflict, .. } => on_conflict.is_some(),
            Action::Change {
                assignments,
                from,
                condition,
            } => !assignments.is_empty() || !from.is_empty() || condition.is_some(),
            Action::Merge { .. } => true,
        }
    }

    /// Returns whether it only appends literal rows, and so reveals nothing that is stored.
    pub fn is_blind(&self) -> bool {
        self.returning.is_empty()
            && matches!(&self.action, Action::Insert { rows, on_conflict: None, .. } if rows.as_ref().is_none_or(Select::is_plain_values))
    }
}

impl From<Change> for Write {
    fn from(change: Change) -> Write {
        let action = Action::Change {
            assignments: change.assignments,
            from: Vec::new(),
            condition: change.condition.map(|condition| *condition),
        };
        Write {
            alias: change.alias,
            ..Write::new(change.table, action)
        }
    }
}

/// The kinds of relation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelationKind {
    /// A table.
    Table,
    /// A view.
    View,
    /// A materialized view.
    MaterializedView,
    /// A sequence.
    Sequence,
    /// A unique index.
    Index,
}

/// How long a relation exists.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Lifetime {
    /// Until it is dropped.
    #[default]
    Permanent,
    /// Until the session ends.
    Session,
    /// Until the transaction ends.
    Transaction,
}

/// The clauses of `CREATE TABLE` that [`Create`] lacks.
#[derive(Clone, Debug, Default)]
pub struct TableOptions {
    /// Whether the table is temporary.
    pub lifetime: Lifetime,
    /// The options of each column.
    pub columns: Vec<ColumnOptions>,
    /// The constraints, including those written after a column.
    pub constraints: Vec<Constraint>,
    /// The table whose columns are copied, and whether its defaults and constraints are copied too.
    pub like: Option<(Name, bool)>,
    /// Whether the query supplies only the columns: `WITH NO DATA`.
    pub is_empty: bool,
    /// For ClickHouse's `ReplacingMergeTree`: its version column, if it has one.
    pub replacing: Option<Option<String>>,
    /// The comma-separated expressions of ClickHouse's `PARTITION BY`.
    pub partition_by: Option<String>,
    /// The expression of ClickHouse's `TTL`.
    pub ttl: Option<String>,
    /// The comment.
    pub comment: Option<String>,
}

/// The properties of a new column that [`ColumnDefinition`] lacks.
#[derive(Clone, Debug, Default)]
pub struct ColumnOptions {
    /// The refinement of its type.
    pub subtype: Subtype,
    /// The sequence that numbers its rows.
    pub identity: Option<(Identity, SequenceOptions)>,
    /// The comment.
    pub comment: Option<String>,
}

/// The ways to declare a column that a sequence fills.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Identity {
    /// The type `serial`.
    Serial,
    /// `GENERATED BY DEFAULT AS IDENTITY`.
    ByDefault,
    /// `GENERATED ALWAYS AS IDENTITY`.
    Always,
}

/// The options of a sequence.
#[derive(Clone, Debug, Default)]
pub struct SequenceOptions {
    /// The first value.
    pub start: Option<i64>,
    /// The positive difference between two values.
    pub increment: Option<i64>,
    /// The name of an identity column's sequence.
    pub name: Option<Name>,
}

/// A constraint, with its name if one was given.
#[derive(Clone, Debug)]
pub enum Constraint {
    /// A key, with its columns.
    Key(Option<String>, KeyKind, Vec<String>),
    /// `CHECK`, with its condition.
    Check(Option<String>, String),
    /// A foreign key, or a key that is declared `NOT ENFORCED`.
    Unenforced,
}

/// The ways to declare that values are unique.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum KeyKind {
    /// `PRIMARY KEY`.
    Primary,
    /// `UNIQUE`.
    Unique,
    /// `CREATE UNIQUE INDEX`.
    Index,
}

/// `CREATE [MATERIALIZED] VIEW`.
#[derive(Clone, Debug)]
pub struct CreateView {
    /// The name, the sort order and the query.
    pub create: Create,
    /// The column names that replace those of the query.
    pub column_names: Vec<String>,
    /// The text of the query.
    pub sql: String,
    /// The dialect of the query.
    pub dialect: Dialect,
    /// Whether the view stores its rows.
    pub is_materialized: bool,
    /// The table to which ClickHouse's materialized view writes.
    pub destination: Option<Name>,
    /// The lifetime, and whether a materialized view starts empty.
    pub options: TableOptions,
}

/// `DROP` of relations.
#[derive(Clone, Debug)]
pub struct DropRelations {
    /// Their kind.
    pub kind: RelationKind,
    /// Their names.
    pub names: Vec<Name>,
    /// The action to take if one does not exist.
    pub if_absent: IfAbsent,
    /// Whether the views that depend on them are dropped too.
    pub cascades: bool,
}

/// A change to the definition of a relation.
#[derive(Clone, Debug)]
pub enum TableChange {
    /// Drops or renames a column, renames the relation, or sets its history.
    Basic(Alteration),
    /// Adds a column.
    AddColumn(ColumnDefinition, ColumnOptions, IfThere),
    /// Changes the type of a column. The `UPDATE` computes the new values.
    SetType(String, SqlType, Box<Write>),
    /// Allows or forbids nulls in a column.
    SetNullable(String, bool),
    /// Sets or removes the default value of a column.
    SetDefault(String, Option<String>),
    /// Makes a sequence fill a column.
    AddIdentity(String, Identity, SequenceOptions),
    /// Adds a constraint.
    AddConstraint(Constraint, IfThere),
    /// Drops a constraint.
    DropConstraint(String, IfAbsent),
    /// Sets the next value of a sequence, or resets it to the first.
    Restart(Option<i64>),
    /// Makes a sequence belong to the column of a table.
    OwnedBy(Name, String),
}

impl From<Statement> for Command {
    fn from(statement: Statement) -> Command {
        match statement {
            Statement::Insert(target, rows) => Write::insert(target, rows).into(),
            Statement::Change(change) => Write::from(change).into(),
            other => Command::Basic(other),
        }
    }
}

impl From<Write> for Command {
    fn from(write: Write) -> Command {
        Command::Write(Box::new(write))
    }
}

impl Command {
    /// Returns whether the command returns rows.
    pub fn has_rows(&self) -> bool {
        match self {
            Command::Basic(statement) => statement.has_rows(),
            Command::Write(write) => !write.returning.is_empty(),
            other => matches!(other, Command::Connection(ConnectionCommand::Fetch(..))),
        }
    }

    /// Returns whether the command modifies tables or sequences.
    pub fn writes(&self) -> bool {
        match self {
            Command::Basic(Statement::Query(select)) => select.uses_sequences,
            Command::Basic(statement) => statement.writes(),
            other => !matches!(other, Command::Connection(_)),
        }
    }

    /// Converts to a [`Statement`], if that can represent the command.
    pub(crate) fn into_statement(self) -> Result<Statement> {
        let statement = match self {
            Command::Basic(statement) => Some(statement),
            Command::Write(write) => write.into_statement(),
            Command::CreateTable(create, options) => {
                options.is_basic().then_some(Statement::Create(create))
            }
            Command::Alter(name, if_absent, changes) => {
                let alteration = |change| match change {
                    TableChange::Basic(alteration) => Some(alteration),
                    TableChange::AddColumn(column, options, if_there) if options.is_basic() => {
                        Some(Alteration::Add(column, if_there))
                    }
                    _ => None,
                };
                let alterations: Option<_> = changes.into_iter().map(alteration).collect();
                alterations.map(|alterations| Statement::Alter(name, if_absent, alterations))
            }
            Command::Drop(drop) if drop.kind == RelationKind::Table => {
                Some(Statement::Drop(drop.names, drop.if_absent))
            }
            _ => None,
        };
        statement.ok_or_else(|| Error::unsupported("representing this command as a Statement"))
    }
}

impl Write {
    fn into_statement(self) -> Option<Statement> {
        let Write { table, alias, .. } = self;
        match self.action {
            _ if !self.returning.is_empty() || self.with.is_some() => None,
            Action::Insert {
                columns,
                rows,
                on_conflict: None,
                ..
            } => Some(Statement::Insert(Target { table, columns }, rows?)),
            Action::Change {
                assignments,
                from,
                condition,
            } if from.is_empty() => Some(Statement::Change(Change {
                table,
                alias,
                assignments,
                condition: condition.map(Box::new),
            })),
            _ => None,
        }
    }
}

impl ColumnOptions {
    /// Returns whether the column works without these options, as a column of its plain type.
    pub fn is_basic(&self) -> bool {
        self.identity.is_none() && !self.subtype.is_composite()
    }
}

impl TableOptions {
    /// Returns whether the table works without these options, as one with plain types and no keys.
    pub fn is_basic(&self) -> bool {
        let has_check = self
            .constraints
            .iter()
            .any(|constraint| matches!(constraint, Constraint::Check(..)));
        let has_clause =
            self.like.is_some() || self.is_empty || self.replacing.is_some() || self.ttl.is_some();
        self.lifetime == Lifetime::Permanent
            && !has_check
            && !has_clause
            && self.columns.iter().all(ColumnOptions::is_basic)
    }
}
