//! Version 3 of the PostgreSQL wire protocol: simple and extended queries, `COPY`, TLS and cancellation.

pub(crate) mod binary;
mod connection;
mod cursors;
mod extended;
mod portal;
mod rows;
mod startup;
mod wire;

use crate::{Columns, error::error_of, session::Session, settings::REPORTED};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use connection::Connection;
use holdfast_api::Acceptor;
use holdfast_host::{BoxFuture, Listener, Stream, race::first};
use holdfast_sql::{Dialect, Error, ErrorKind, Result};
use http::{HeaderMap, HeaderValue, header};
use std::{io, net::SocketAddr, sync::Arc, time::Duration};
use tokio::sync::{Semaphore, watch};
use wire::{Fields, Wire};

/// The request codes that replace the protocol version in the first message.
const CANCEL: i32 = 80_877_102;
const TLS: i32 = 80_877_103;
const GSS: i32 = 80_877_104;
/// The timeout for startup and authentication.
const GREETING: Duration = Duration::from_secs(30);
/// The backoff after a failure to accept a connection.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// The number of extra connections accepted beyond the limit, in order to report the error or to handle cancel
/// requests.
const SPARE: usize = 16;

/// The server for PostgreSQL clients.
pub struct PostgresServer {
    /// The column store.
    pub columns: Columns,
    /// The node's TLS acceptor. If set, clients must use TLS.
    pub acceptor: Option<Arc<dyn Acceptor>>,
    /// The maximum number of concurrent sessions.
    pub connections: usize,
}

struct Open {
    server: PostgresServer,
    sessions: Semaphore,
}

impl PostgresServer {
    /// Serves clients. Their connections are closed when the future is dropped.
    pub fn serve(self, mut listener: Listener) -> BoxFuture<'static, ()> {
        let host = self.columns.host().clone();
        let slots = Arc::new(Semaphore::new(self.connections + SPARE));
        let (serving, _) = watch::channel(());
        let open = Arc::new(Open {
            sessions: Semaphore::new(self.connections),
            server: self,
        });
        Box::pin(async move {
            while let Ok(slot) = slots.clone().acquire_owned().await {
                let Ok((stream, peer)) = listener.accept().await.inspect_err(
                    |error| tracing::warn!(%error, "failed to accept a PostgreSQL connection"),
                ) else {
                    host.sleep(ACCEPT_PAUSE).await;
                    continue;
                };
                let open = open.clone();
                let mut serving = serving.subscribe();
                host.spawn("postgres-connection", async move {
                    first(Box::pin(open.serve(stream, peer)), serving.changed()).await;
                    drop(slot);
                });
            }
        })
    }
}

impl Open {
    async fn serve(&self, stream: Stream, peer: SocketAddr) -> io::Result<()> {
        let host = self.server.columns.host();
        let Ok(Some((mut wire, greeted))) = host
            .timeout(GREETING, self.handshake(stream))
            .await
            .unwrap_or(Ok(None))
        else {
            return Ok(());
        };
        let permit = self.sessions.try_acquire();
        let (mut session, credentials) = match (greeted, &permit) {
            (Err(error), _) => {
                return wire
                    .fatal(
                        if error.kind == ErrorKind::Denied {
                            "28P01"
                        } else {
                            error.kind.sqlstate()
                        },
                        &error.message,
                    )
                    .await;
            }
            (_, Err(_)) => {
                return wire
                    .fatal(
                        "53300",
                        &format!(
                            "too many connections: the limit is {} (limits.connections)",
                            self.server.connections
                        ),
                    )
                    .await;
            }
            (Ok(greeted), _) => greeted,
        };
        session.audited = Some(peer);
        wire.send(b'R', |out| out.extend(0i32.to_be_bytes()));
        for (name, _) in REPORTED {
            wire.send(b'S', |out| {
                [name, session.settings.get(&name.to_lowercase())]
                    .into_iter()
                    .for_each(|text| wire::text(text, out))
            });
        }
        wire.send(b'K', |out| {
            out.extend(
                [session.activity.pid, session.activity.secret]
                    .into_iter()
                    .flat_map(i32::to_be_bytes),
            )
        });
        Connection::new(wire, session, credentials).serve().await
    }

    /// Handles the startup messages. Returns `None` if no session follows, as after a cancel request.
    async fn handshake(
        &self,
        stream: Stream,
    ) -> io::Result<Option<(Wire, Result<(Session, HeaderMap)>)>> {
        let mut wire = Wire::new(stream);
        let mut acceptor = self.server.acceptor.as_ref();
        for _ in 0..3 {
            let first = wire.first_message().await?;
            let mut fields = Fields(&first);
            let greeted = match (fields.int().map_err(io::Error::other)?, acceptor) {
                (TLS, Some(tls)) => {
                    wire = wire.secured(&**tls).await?;
                    acceptor = None;
                    continue;
                }
                (TLS | GSS, _) => {
                    wire.out.push(b'N');
                    continue;
                }
                (CANCEL, _) => {
                    let key = fields.int().ok().zip(fields.int().ok());
                    let sessions = self.server.columns.activities.all();
                    sessions
                        .iter()
                        .filter(|session| Some((session.pid, session.secret)) == key)
                        .for_each(|session| session.cancel());
                    return Ok(None);
                }
                (_, Some(_)) => {
                    Err(ErrorKind::Denied.because("this node requires TLS; use sslmode=require"))
                }
                (version, _) if version >> 16 == 3 => self.log_in(&mut wire, version, fields).await,
                _ => Err(Error::unsupported("this protocol version")),
            };
            return Ok(Some((wire, greeted)));
        }
        Ok(None)
    }

    async fn log_in(
        &self,
        wire: &mut Wire,
        version: i32,
        mut fields: Fields<'_>,
    ) -> Result<(Session, HeaderMap)> {
        let mut settings = Vec::new();
        while let Some(name) = Some(fields.text()?).filter(|name| !name.is_empty()) {
            settings.push((name, fields.text()?));
        }
        let extensions: Vec<&str> = settings
            .iter()
            .map(|(name, _)| *name)
            .filter(|name| name.starts_with("_pq_."))
            .collect();
        if version & 0xffff > 0 || !extensions.is_empty() {
            wire.send(b'v', |out| {
                out.extend(
                    [3 << 16, extensions.len() as i32]
                        .into_iter()
                        .flat_map(i32::to_be_bytes),
                );
                extensions.iter().for_each(|name| wire::text(name, out));
            });
        }
        let authenticator = &self.server.columns.backend.authenticator;
        let mut credentials = HeaderMap::new();
        let identity = match authenticator.identify(&credentials).await {
            Ok(anybody) => anybody,
            Err(_) => {
                // Only hashes of keys are stored, so the password must be sent in cleartext.
                wire.send(b'R', |out| out.extend(3i32.to_be_bytes()));
                let (_, password) = wire.short_message().await?;
                let basic = format!(
                    "Basic {}",
                    BASE64.encode(format!(":{}", Fields(&password).text()?))
                );
                credentials.insert(
                    header::AUTHORIZATION,
                    HeaderValue::from_str(&basic).expect("base64 is ASCII"),
                );
                authenticator
                    .identify(&credentials)
                    .await
                    .map_err(|problem| error_of(problem).at("the password must be an API key"))?
            }
        };
        let mut session = Session::new(&self.server.columns, identity, Dialect::Postgres);
        session.reset_memory();
        startup::apply(&mut session, &settings)?;
        Ok((session, credentials))
    }
}
