//! The extended query protocol.

use super::{
    binary,
    connection::{BatchPosition, Connection, MessageError},
    portal::{Portal, Prepared, missing, missing_portal},
    rows::{DataRows, describe, is_binary},
    wire::{Fields, utf8},
};
use crate::session::Request;
use holdfast_sql::{Condition, ErrorKind, Result, SessionZone, SqlType, Type, Value};
use std::sync::Arc;

/// The maximum number of prepared statements, and of portals, in a session.
const MAX_OPEN: usize = 4096;
/// The maximum total size of the text of a session's other prepared statements.
const MAX_TEXT_BYTES: usize = 32 << 20;
/// The estimated memory of the parsed statements that a session keeps. Others are parsed again when they are bound.
const MAX_PARSED_BYTES: u64 = 4 << 20;

/// Returns the type for a declared parameter OID. Text, arrays and unknown OIDs map to text, whose type is inferred
/// from context.
fn declared(oid: u32) -> Type {
    Type::of_oid(oid).unwrap_or(Type::Text)
}

fn parameter(
    bytes: Option<&[u8]>,
    (oid, is_declared): (u32, bool),
    is_binary: bool,
    zone: &SessionZone,
) -> Result<(Type, Value)> {
    let ty = declared(oid);
    match (bytes, ty) {
        (None, _) => Ok((if is_declared { ty } else { Type::Text }, Value::Null)),
        (Some(bytes), _) if is_binary => binary::parameter(bytes, oid),
        (Some(bytes), _) if !is_declared => Ok((Type::Text, utf8(bytes)?.into())),
        (Some(bytes), Type::Decimal(..)) => binary::decimal(utf8(bytes)?),
        (Some(bytes), _) => Ok((ty, zone.read_postgres(ty, utf8(bytes)?)?)),
    }
}

impl Connection {
    /// Rejects another prepared statement or portal if the session has too many.
    pub(super) fn check_capacity(&self) -> Result<()> {
        if self.prepared.len().max(self.portals.len()) > MAX_OPEN {
            Err(ErrorKind::Limit.because(format!(
                "a session can have at most {MAX_OPEN} prepared statements or portals"
            )))
        } else {
            Ok(())
        }
    }

    pub(super) async fn extended(
        &mut self,
        kind: u8,
        mut fields: Fields<'_>,
    ) -> std::result::Result<(), MessageError> {
        if matches!(kind, b'P' | b'B') {
            self.check_capacity()?;
        }
        match kind {
            b'P' => self.prepare(fields).await?,
            b'B' => self.bind(fields).await?,
            b'E' => self.execute(fields.text()?, fields.int()?).await?,
            _ => match (kind, fields.bytes(1)? == b"S", fields.text()?) {
                (b'D', true, name) => {
                    let prepared = self
                        .prepared
                        .get(name)
                        .ok_or_else(|| missing(Condition::NoPreparedStatement, name))?
                        .clone();
                    self.wire.send(b't', |out| {
                        out.extend(
                            (prepared.parameters.len() as u16)
                                .to_be_bytes()
                                .into_iter()
                                .chain(
                                    prepared
                                        .parameters
                                        .iter()
                                        .flat_map(|(oid, _)| oid.to_be_bytes()),
                                ),
                        )
                    });
                    self.describe(&prepared, &[]);
                }
                (b'D', false, name) => {
                    let portal = self.portals.get(name).ok_or_else(|| missing_portal(name))?;
                    self.describe(&portal.prepared.clone(), &portal.formats.clone());
                }
                (_, is_statement, name) => {
                    if is_statement {
                        drop(self.prepared.remove(name))
                    } else {
                        drop(self.portals.remove(name))
                    }
                    self.wire.send(b'3', |_| {});
                }
            },
        }
        Ok(())
    }

    fn describe(&mut self, prepared: &Prepared, formats: &[u16]) {
        match &prepared.header {
            Some((fields, types)) => describe(fields, types, formats, &mut self.wire.out),
            None => self.wire.send(b'n', |_| {}),
        }
    }

    async fn prepare(&mut self, mut fields: Fields<'_>) -> Result<()> {
        let name = fields.text()?;
        let text = fields.text()?;
        let oids = fields.list(|fields| Ok(fields.int()? as u32))?;
        let others = || self.prepared.iter().filter(|(other, _)| *other != name);
        if others().map(|(_, other)| other.text.len()).sum::<usize>() > MAX_TEXT_BYTES {
            return Err(ErrorKind::Limit.because(format!(
                "a session's prepared statements can have at most {} MiB of text: deallocate some",
                MAX_TEXT_BYTES >> 20
            )));
        }
        let mut statements = self.parse(text).await?;
        if statements.len() > 1 {
            return Err(ErrorKind::Syntax
                .because("a prepared statement cannot contain multiple statements"));
        }
        let prepared = match statements.pop() {
            Some(request) => self.prepared_of(name, request, &oids).await?,
            None => Prepared::default(),
        };
        let prepared = Prepared {
            text: text.to_owned(),
            ..prepared
        };
        self.prepared.insert(name.to_owned(), Arc::new(prepared));
        self.wire.send(b'1', |_| {});
        Ok(())
    }

    /// Describes the statement that was parsed last, and keeps it if there is room.
    pub(super) async fn prepared_of(
        &mut self,
        name: &str,
        request: Request,
        oids: &[u32],
    ) -> Result<Prepared> {
        let named = self
            .prepared
            .iter()
            .filter(|(other, _)| *other != name)
            .filter_map(|(_, other)| other.parsed.as_ref());
        let has_room =
            named.map(|(_, bytes)| bytes).sum::<u64>() + self.text_bytes <= MAX_PARSED_BYTES;
        let parsed = has_room.then(|| (request.clone(), self.text_bytes));

        let request = Request {
            parameters: oids.iter().map(|oid| (declared(*oid), None)).collect(),
            ..request
        };
        let (types, header) = self.describe_request(request).await?;
        let oid = |(at, ty): (usize, SqlType)| {
            oids.get(at)
                .filter(|oid| ![0, 705].contains(*oid))
                .map_or((ty.oid(), false), |oid| (*oid, true))
        };
        Ok(Prepared {
            text: String::new(),
            parsed,
            parameters: types.into_iter().enumerate().map(oid).collect(),
            header,
        })
    }

    async fn bind(&mut self, mut fields: Fields<'_>) -> Result<()> {
        let portal = fields.text()?;
        let name = fields.text()?;
        let formats = fields.list(Fields::short)?;
        let prepared = self
            .prepared
            .get(name)
            .ok_or_else(|| missing(Condition::NoPreparedStatement, name))?
            .clone();
        let values = fields.list(|fields| {
            usize::try_from(fields.int()?)
                .ok()
                .map(|length| fields.bytes(length))
                .transpose()
        })?;
        if values.len() != prepared.parameters.len() {
            return Err(ErrorKind::Invalid.because(format!(
                "the statement requires {} parameters, but {} were supplied",
                prepared.parameters.len(),
                values.len()
            )));
        }
        let zone = self.zone();
        let value = |(at, bytes)| {
            parameter(
                bytes,
                prepared.parameters[at],
                is_binary(&formats, at),
                &zone,
            )
            .map(|(ty, value)| (ty, Some(value)))
            .map_err(|error| error.at(format!("parameter ${}", at + 1)))
        };
        let parameters = values
            .into_iter()
            .enumerate()
            .map(value)
            .collect::<Result<_>>()?;
        let request = match &prepared.parsed {
            Some((request, _)) => Some(request.clone()),
            None => self.parse(&prepared.text).await?.pop(),
        };
        self.portals.insert(
            portal.to_owned(),
            Portal {
                prepared,
                request,
                parameters,
                formats: fields.list(Fields::short)?,
                ..Portal::default()
            },
        );
        self.wire.send(b'2', |_| {});
        Ok(())
    }

    async fn execute(
        &mut self,
        name: &str,
        max_rows: i32,
    ) -> std::result::Result<(), MessageError> {
        let mut portal = self
            .portals
            .remove(name)
            .ok_or_else(|| missing_portal(name))?;
        self.session
            .activity
            .begin(&portal.prepared.text, self.session.columns.now());
        let mut stream = match portal.stream.take() {
            Some(mut stream) => {
                if portal.prepared.text.is_empty() {
                    stream.encode_with(Box::new(DataRows::new(&stream.types, &[], self.zone())));
                }
                stream
            }
            None => {
                let Some(request) = portal.request.take() else {
                    self.wire.send(b'I', |_| {});
                    return Ok(());
                };
                let position = if self.wire.next_kind() == Some(b'S') {
                    BatchPosition::Last
                } else {
                    BatchPosition::Earlier
                };
                let Some(mut stream) = self
                    .run(
                        Request {
                            parameters: std::mem::take(&mut portal.parameters),
                            ..request
                        },
                        position,
                    )
                    .await?
                else {
                    return Ok(());
                };
                let described = portal.prepared.header.clone().unwrap_or_default();
                stream.encode_with(Box::new(DataRows::with_header(
                    &stream,
                    &described,
                    &portal.formats,
                    self.zone(),
                )?));
                stream
            }
        };
        let before = stream.rows;
        self.send_rows(
            &mut stream,
            usize::try_from(max_rows)
                .ok()
                .filter(|max_rows| *max_rows > 0)
                .unwrap_or(usize::MAX),
        )
        .await?;
        if stream.is_over() {
            self.complete(stream.tag, Some(stream.rows - before));
        } else {
            self.wire.send(b's', |_| {});
        }
        self.portals.insert(
            name.to_owned(),
            Portal {
                stream: Some(stream),
                ..portal
            },
        );
        Ok(())
    }
}
