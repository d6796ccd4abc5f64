//! The SQL statements for cursors and prepared statements. They share their names with those of the extended protocol.

use super::{
    connection::{Connection, MessageError, Outcome, unless_disconnected},
    portal::{Portal, missing},
};
use crate::{
    response::{Header, ResultStream},
    session::{Reply, Request},
};
use holdfast_sql::{
    Array, Command, Condition, Error, ErrorKind, SqlType, Statement, Type, cast,
    command::ConnectionCommand, statement::Select,
};
use std::sync::Arc;

fn exists(kind: &str, name: &str) -> Error {
    ErrorKind::Exists.because(format!("{kind} \"{name}\" already exists"))
}

impl Connection {
    /// Returns the parameter types and the columns of a statement.
    pub(super) async fn describe_request(
        &mut self,
        mut request: Request,
    ) -> Result<(Vec<SqlType>, Option<Header>), Error> {
        let header = match &*request.command.clone() {
            Command::Connection(ConnectionCommand::Declare(_, select, _)) => {
                request.command = Arc::new(Statement::Query(select.clone()).into());
                None
            }
            Command::Connection(ConnectionCommand::Fetch(name, _)) => self
                .portals
                .get(name)
                .ok_or_else(|| missing(Condition::NoCursor, name))?
                .prepared
                .header
                .clone(),
            Command::Connection(ConnectionCommand::Execute(name, _)) => self
                .prepared
                .get(name)
                .ok_or_else(|| missing(Condition::NoPreparedStatement, name))?
                .header
                .clone(),
            _ => return self.session.describe(&request).await,
        };
        Ok((self.session.describe(&request).await?.0, header))
    }

    async fn open(
        &mut self,
        select: &Select,
        request: &Request,
    ) -> Result<Box<ResultStream>, MessageError> {
        let request = Request {
            command: Arc::new(Statement::Query(select.clone()).into()),
            ..request.clone()
        };
        match unless_disconnected(&mut self.wire, self.session.execute(&request)).await? {
            Reply::Rows(stream) => Ok(stream),
            Reply::Done(..) => unreachable!("a query returns rows"),
        }
    }

    pub(super) async fn about_the_connection(
        &mut self,
        command: &ConnectionCommand,
        request: &Request,
    ) -> Result<Outcome, MessageError> {
        let (tag, rows) = match command {
            ConnectionCommand::Declare(name, _, _) if self.portals.contains_key(name) => {
                return Err(exists("cursor", name).into());
            }
            ConnectionCommand::Declare(_, _, false) if self.session.status() != b'T' => {
                return Err(ErrorKind::Invalid
                    .because("DECLARE needs a transaction, or WITH HOLD")
                    .into());
            }
            ConnectionCommand::Declare(name, select, is_holdable) => {
                self.check_capacity()?;
                let stream = self.open(select, request).await?;
                self.portals
                    .insert(name.clone(), Portal::of(stream, *is_holdable));
                ("DECLARE CURSOR", None)
            }
            ConnectionCommand::Fetch(name, count) | ConnectionCommand::Move(name, count) => {
                let cursor = self
                    .portals
                    .get_mut(name)
                    .and_then(|portal| portal.stream.as_mut());
                let cursor = cursor.ok_or_else(|| missing(Condition::NoCursor, name))?;
                let returns = matches!(command, ConnectionCommand::Fetch(..));
                cursor.limits = self.session.limits();
                if returns && *count == usize::MAX {
                    return Ok(Outcome::Rows(Box::new(cursor.rest("FETCH"))));
                }
                let fetched =
                    unless_disconnected(&mut self.wire, cursor.take(*count, returns)).await;
                // A failed cursor must not look like an exhausted one.
                let (returned, rows) = fetched.inspect_err(|_| drop(self.portals.remove(name)))?;
                if returns {
                    return Ok(Outcome::Rows(Box::new(ResultStream::of_rows(
                        &self.session.columns,
                        self.session.limits(),
                        returned,
                        "FETCH",
                    ))));
                }
                ("MOVE", Some(rows as u64))
            }
            ConnectionCommand::Close(Some(name)) => self
                .portals
                .remove(name)
                .map(|_| ("CLOSE CURSOR", None))
                .ok_or_else(|| missing(Condition::NoCursor, name))?,
            ConnectionCommand::Close(None) => {
                self.portals.clear();
                ("CLOSE CURSOR ALL", None)
            }
            ConnectionCommand::Prepare(name, ..) if self.prepared.contains_key(name) => {
                return Err(exists("prepared statement", name).into());
            }
            ConnectionCommand::Prepare(name, types, command) => {
                self.check_capacity()?;
                let request = Request {
                    command: command.clone(),
                    ..request.clone()
                };
                let oids = Vec::from_iter(types.iter().map(|ty| ty.oid()));
                let mut prepared = self.prepared_of(name, request, &oids).await?;
                prepared.text = format!("EXECUTE {name}");
                if prepared.parsed.is_none() {
                    return Err(ErrorKind::Limit
                        .because("the session's prepared statements are too large: deallocate some")
                        .into());
                }
                self.prepared.insert(name.clone(), Arc::new(prepared));
                ("PREPARE", None)
            }
            ConnectionCommand::Execute(name, arguments) => {
                return self
                    .with_arguments(name, arguments.as_ref(), request)
                    .await
                    .map(Outcome::Run);
            }
        };
        self.complete(tag, rows);
        Ok(Outcome::Done)
    }

    /// Returns a prepared statement with the values that a query computes.
    async fn with_arguments(
        &mut self,
        name: &str,
        arguments: Option<&Select>,
        request: &Request,
    ) -> Result<Request, MessageError> {
        let prepared = self
            .prepared
            .get(name)
            .ok_or_else(|| missing(Condition::NoPreparedStatement, name))?
            .clone();
        let mut bound = Vec::new();
        if let Some(arguments) = arguments {
            let mut stream = self.open(arguments, request).await?;
            let values = stream.take(1, true).await?.0.first_row();
            bound.extend(stream.types.iter().map(|ty| ty.ty).zip(values));
        }
        if bound.len() != prepared.parameters.len() {
            return Err(ErrorKind::Invalid
                .because(format!(
                    "the statement requires {} parameters, but {} were supplied",
                    prepared.parameters.len(),
                    bound.len()
                ))
                .into());
        }

        let mut parameters = Vec::new();
        for ((from, value), (oid, is_declared)) in bound.into_iter().zip(&prepared.parameters) {
            // A decimal keeps its digits, and the context types a string.
            let to = Type::of_oid(*oid)
                .filter(|to| *is_declared && from != Type::Text && !matches!(to, Type::Decimal(..)))
                .unwrap_or(from);
            parameters.push((
                to,
                Some(cast(&Array::repeat(from, &value, 1), from, to)?.get(0)),
            ));
        }
        let request = match &prepared.parsed {
            Some((request, _)) => Some(request.clone()),
            None => self.parse(&prepared.text).await?.pop(),
        };
        Ok(Request {
            parameters,
            ..request.ok_or_else(|| missing(Condition::NoPreparedStatement, name))?
        })
    }
}
