//! A client connection: the simple query protocol, and the parts shared with the extended protocol.

use super::{
    portal::{Hold, Portal, Prepared},
    rows::{CopyRows, DataRows, describe},
    wire::{self, Fields, Wire},
};
use crate::{
    api::problem,
    error::error_of,
    input::Input,
    response::ResultStream,
    session::{Reply, Request, Session},
    spool::Spool,
};
use holdfast_api::telemetry::Served;
use holdfast_host::race::{First, first};
use holdfast_sql::{
    Command, Error, ErrorKind, SessionZone, Statement,
    statement::{Control, CopyOptions},
};
use http::HeaderMap;
use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, atomic::Ordering},
};

/// The reason why handling a message failed.
pub(super) enum MessageError {
    Failed(Error),
    Disconnected(io::Error),
}

impl From<Error> for MessageError {
    fn from(error: Error) -> MessageError {
        MessageError::Failed(error)
    }
}

impl From<io::Error> for MessageError {
    fn from(error: io::Error) -> MessageError {
        MessageError::Disconnected(error)
    }
}

/// Whether a statement is the last one in its batch.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum BatchPosition {
    Last,
    Earlier,
}

pub(super) enum Outcome {
    Done,
    Rows(Box<ResultStream>),
    /// A prepared statement with its parameters.
    Run(Request),
}

pub(super) struct Connection {
    pub wire: Wire,
    pub session: Session,
    credentials: HeaderMap,
    /// The time zone that was last reported to the client.
    reported_zone: SessionZone,
    /// The estimated memory of the statements that were parsed last.
    pub text_bytes: u64,
    pub prepared: BTreeMap<String, Arc<Prepared>>,
    pub portals: BTreeMap<String, Portal>,
}

/// Awaits `work`, unless the client disconnects first.
pub(super) async fn unless_disconnected<T>(
    wire: &mut Wire,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, MessageError> {
    match first(work, wire.closed()).await {
        First::One(done) => Ok(done?),
        First::Other(()) => Err(MessageError::Disconnected(
            io::ErrorKind::UnexpectedEof.into(),
        )),
    }
}

impl Connection {
    pub fn new(wire: Wire, session: Session, credentials: HeaderMap) -> Connection {
        Connection {
            reported_zone: session.settings.zone(),
            wire,
            session,
            credentials,
            text_bytes: 0,
            prepared: BTreeMap::new(),
            portals: BTreeMap::new(),
        }
    }

    pub async fn serve(mut self) -> io::Result<()> {
        self.ready();
        // After an error in the extended protocol, all messages up to the next `Sync` are discarded.
        let mut skips = false;
        let columns = self.session.columns.clone();
        let mut share = None;
        loop {
            let (kind, body) = self.wire.message().await?;
            if share.is_none() {
                share = columns.busy.try_acquire().ok();
                if columns.is_closing.load(Ordering::Relaxed) {
                    return self.wire.fatal("57P01", "the node is shutting down").await;
                }
            }
            let done = match kind {
                b'X' => return Ok(()),
                b'S' => self.session.end().await.map_err(MessageError::from),
                b'H' => self.wire.flush().await.map_err(MessageError::from),
                // Leftover messages of a failed `COPY`.
                b'd' | b'c' | b'f' => Ok(()),
                _ if skips => Ok(()),
                b'Q' => self.query(Fields(&body)).await,
                b'P' | b'B' | b'D' | b'E' | b'C' => self.extended(kind, Fields(&body)).await,
                _ => {
                    return self.wire.fatal("08P01", "unsupported message type").await;
                }
            };
            match done {
                Ok(()) => {}
                Err(MessageError::Disconnected(error)) => return Err(error),
                Err(MessageError::Failed(error)) => {
                    self.session.fail();
                    self.portals
                        .retain(|_, portal| portal.hold != Hold::IfCommitted);
                    self.wire
                        .send_diagnostic(b'E', "ERROR", error.sqlstate(), &error.message);
                    skips = true;
                }
            }
            if kind == b'S' || kind == b'Q' {
                skips = false;
                self.ready();
                if self.session.status() != b'T' {
                    self.wire.flush().await?;
                    share = None;
                }
            }
            self.wire.drain().await?;
        }
    }

    pub fn zone(&self) -> SessionZone {
        self.session.current_settings().zone()
    }

    /// Closes the portals that end with their transaction.
    fn end_portals(&mut self, is_committed: bool) {
        self.portals.retain(|_, portal| {
            portal.hold == Hold::Yes || is_committed && portal.hold == Hold::IfCommitted
        });
        self.portals
            .values_mut()
            .for_each(|portal| portal.hold = Hold::Yes);
    }

    fn ready(&mut self) {
        let zone = self.zone();
        if zone != self.reported_zone {
            self.wire.send(b'S', |out| {
                wire::text("TimeZone", out);
                wire::text(zone.name(), out);
            });
            self.reported_zone = zone;
        }
        self.session.reset_memory();
        let status = self.session.status();
        if status != b'T' {
            self.end_portals(true);
        }
        self.session.publish(match status {
            b'T' => "idle in transaction",
            b'E' => "idle in transaction (aborted)",
            _ => "idle",
        });
        self.wire.send(b'Z', |out| out.push(status));
    }

    async fn query(&mut self, mut fields: Fields<'_>) -> Result<(), MessageError> {
        let statements = self.parse(fields.text()?).await?;
        let count = statements.len();
        if count == 0 {
            self.wire.send(b'I', |_| {});
        }
        for (number, request) in (1..).zip(statements) {
            if let Some(mut stream) = self
                .run(
                    request,
                    if number == count {
                        BatchPosition::Last
                    } else {
                        BatchPosition::Earlier
                    },
                )
                .await?
            {
                describe(&stream.fields, &stream.types, &[], &mut self.wire.out);
                stream.encode_with(Box::new(DataRows::new(&stream.types, &[], self.zone())));
                self.send_rows(&mut stream, usize::MAX).await?;
                self.complete(stream.tag, Some(stream.rows));
            }
        }
        Ok(self.session.end().await?)
    }

    pub async fn parse(&mut self, text: &str) -> Result<Vec<Request>, Error> {
        self.text_bytes = holdfast_columnar::statement_memory::statement_bytes(text);
        self.session.reset_memory();
        self.session.parse(text.to_owned()).await
    }

    pub fn complete(&mut self, tag: &str, rows: Option<u64>) {
        self.wire.send(b'C', |out| {
            wire::text(
                &rows.map_or(tag.to_owned(), |rows| format!("{tag} {rows}")),
                out,
            )
        });
    }

    /// Runs a statement to completion, or returns its result stream if it produces rows.
    pub async fn run(
        &mut self,
        mut request: Request,
        position: BatchPosition,
    ) -> Result<Option<Box<ResultStream>>, MessageError> {
        // The key may have been revoked since the last statement.
        self.session.identity = self
            .session
            .columns
            .backend
            .authenticator
            .identify(&self.credentials)
            .await
            .map_err(error_of)?;
        if let Command::Connection(command) = &*request.command.clone() {
            self.session.check_usable()?;
            match self.about_the_connection(command, &request).await? {
                Outcome::Run(prepared) => request = prepared,
                Outcome::Rows(stream) => return Ok(Some(stream)),
                Outcome::Done => return Ok(None),
            }
        }

        match request.clone().statement() {
            Some(Statement::CopyIn(_, options)) => {
                request.input = Some(Arc::new(self.copy_in(&request, options).await?))
            }
            Some(Statement::Control(Control::Deallocate(name))) => {
                self.prepared
                    .retain(|own, _| name.as_ref().is_some_and(|name| name != own));
                // Only `DISCARD ALL` has assignments.
                self.portals
                    .retain(|_, portal| portal.hold == Hold::No || request.assignments.is_empty());
            }
            _ => {}
        }
        // Rows are computed as they are sent, so defer the commit: an error in them must still roll back the
        // transaction.
        let backend = self.session.columns.backend.clone();
        let started_at = backend.host.now();
        let work = if position == BatchPosition::Last && !request.is_streamed() {
            self.session.execute_last(&request)
        } else {
            self.session.execute(&request)
        };
        let reply = unless_disconnected(&mut self.wire, work).await;
        let status = match &reply {
            Ok(_) => 200,
            Err(MessageError::Failed(error)) => problem(error.clone()).kind.status().as_u16(),
            Err(_) => 400,
        };
        let served = Served::new("columns", "postgresql", status, started_at);
        backend.metrics.telemetry().record(&backend.host, &served);
        let reply = reply?;
        for notice in std::mem::take(&mut self.session.notices) {
            self.wire.send_diagnostic(b'N', "NOTICE", "00000", &notice);
        }
        match (reply, request.statement()) {
            (Reply::Done(tag, rows), statement) => {
                if matches!(
                    statement,
                    Some(Statement::Control(Control::Commit | Control::Rollback))
                ) {
                    self.end_portals(tag == "COMMIT");
                }
                self.complete(tag, rows);
            }
            (Reply::Rows(mut stream), Some(Statement::CopyOut(_, options))) => {
                stream.encode_with(Box::new(CopyRows::new(
                    &stream.fields,
                    &stream.types,
                    options,
                    self.zone(),
                )?));
                self.begin_copy(b'H', options, stream.fields.len());
                self.send_rows(&mut stream, usize::MAX).await?;
                self.wire.send(b'c', |_| {});
                self.complete("COPY", Some(stream.rows));
            }
            (Reply::Rows(stream), _) => return Ok(Some(stream)),
        }
        Ok(None)
    }

    /// Sends up to `max_rows` rows.
    pub async fn send_rows(
        &mut self,
        stream: &mut ResultStream,
        max_rows: usize,
    ) -> Result<(), MessageError> {
        let end = stream.rows.saturating_add(max_rows as u64);
        while !stream.is_over() && stream.rows < end {
            self.wire.drain().await?;
            let chunk = unless_disconnected(
                &mut self.wire,
                stream.next_chunk((end - stream.rows) as usize),
            )
            .await?;
            self.wire.out.extend(chunk);
        }
        Ok(())
    }

    fn begin_copy(&mut self, kind: u8, options: &CopyOptions, columns: usize) {
        let format = u8::from(options.format == "binary");
        self.wire.send(kind, |out| {
            out.extend(
                [format]
                    .into_iter()
                    .chain((columns as u16).to_be_bytes())
                    .chain([0, format].repeat(columns)),
            )
        });
    }

    async fn copy_in(
        &mut self,
        request: &Request,
        options: &CopyOptions,
    ) -> Result<Input, MessageError> {
        let fields = self.session.copied_fields(request).await?;
        let columns = self.session.columns.clone();
        self.begin_copy(b'G', options, fields.len());
        let mut spool = Spool::new(&columns);
        loop {
            match self.wire.message().await? {
                (b'd', bytes) => spool = spool.with(&columns, &bytes).await?,
                (b'c', _) => {
                    return Ok(Input {
                        spool,
                        start: 0,
                        options: options.clone(),
                        forced_nulls: request.forced_nulls.clone(),
                        is_clickhouse: false,
                        zone: self.zone(),
                        import: None,
                    });
                }
                (b'H' | b'S', _) => {}
                _ => {
                    return Err(ErrorKind::Cancelled
                        .because("the client aborted COPY")
                        .into());
                }
            }
        }
    }
}
