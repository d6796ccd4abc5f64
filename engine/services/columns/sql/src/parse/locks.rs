//! `SELECT ... FOR UPDATE`.

use super::{Dialect, Reader, identifiers};
use crate::{
    Error, ErrorKind, Result,
    command::{Action, Write},
    statement::Select,
};
use sqlparser::ast::{self, GroupByExpr, LockType, TableFactor, TableWithJoins};

/// The column of the only assignment of an `UPDATE` that changes no value. SQL text cannot contain this name.
pub(crate) const UNCHANGED: &str = "\0";

impl Reader<'_> {
    /// Replaces the `FOR UPDATE` of a statement's query with its [claim](Select::claim).
    pub(super) fn with_claim(&self, mut select: Select) -> Result<Select> {
        let query = &mut select.query;
        let ([lock], Dialect::Postgres) = (&query.locks[..], self.dialect) else {
            return Ok(select);
        };
        if lock.lock_type != LockType::Update || lock.nonblock.is_some() {
            return Err(Error::unsupported(lock));
        }

        let is_plain = |body: &&ast::Select| {
            let is_grouped =
                !matches!(&body.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty());
            !is_grouped && body.distinct.is_none() && body.into.is_none()
        };
        let body = query
            .body
            .as_select()
            .filter(is_plain)
            .filter(|_| query.with.is_none() && !select.uses_sequences);
        let unsupported = || {
            Error::unsupported("FOR UPDATE in a query that is not a plain SELECT from one table")
        };
        let body = body.ok_or_else(unsupported)?;
        let [
            TableWithJoins {
                relation:
                    TableFactor::Table {
                        name,
                        alias,
                        args: None,
                        version: None,
                        ..
                    },
                joins,
            },
        ] = &body.from[..]
        else {
            return Err(unsupported());
        };
        if !joins.is_empty()
            || alias
                .as_ref()
                .is_some_and(|alias| !alias.columns.is_empty())
        {
            return Err(unsupported());
        }

        let table = self.dialect.table_name(identifiers(name), self.database)?;
        let alias = alias.as_ref().map(|alias| self.dialect.fold(&alias.name));
        if let Some(of) = &lock.of
            && self.dialect.table_name(identifiers(of), None)?.table
                != *alias.as_ref().unwrap_or(&table.table)
        {
            return Err(
                ErrorKind::NoTable.because(format!("missing FROM-clause entry for table {of}"))
            );
        }
        let action = Action::Change {
            assignments: vec![(UNCHANGED.to_owned(), ast::Expr::value(ast::Value::Null))],
            from: Vec::new(),
            condition: body.selection.clone(),
        };
        query.locks.clear();
        select.claim = Some(Box::new(Write {
            alias,
            ..Write::new(table, action)
        }));
        Ok(select)
    }
}
