//! The client's pool of connections.

use super::{Call, ClientConfig, Ticket, content::ContentBody};
use crate::{protocol::session::SESSION_HEADER, server::tls::TlsConnector};
use bytes::{Bytes, BytesMut};
use holdfast_host::{BoxFuture, Host, Moment};
use holdfast_http::rt::HostIo;
use http::{HeaderValue, Request, StatusCode, header};
use http_body_util::BodyExt;
use hyper::{
    body::{Body, Incoming},
    client::conn::http1::{self, SendRequest},
};
use std::{collections::BTreeMap, sync::Mutex, time::Duration};

/// The maximum number of idle connections per endpoint.
const MAX_IDLE: usize = 4;
/// The idle timeout of pooled connections. It is shorter than the server's, so that requests rarely hit a just-closed
/// connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// The time to wait for a connection to become reusable after its response has been read. It is dropped after that.
const REUSE_TIMEOUT: Duration = Duration::from_millis(5);
/// The maximum response size.
const MAX_RESPONSE_BYTES: usize = 512 << 20;
/// The port used when an endpoint specifies none.
const DEFAULT_PORT: u16 = 7480;

/// The reason that a request got no response.
pub(super) enum Failed {
    /// The request was never sent.
    BeforeSending(String),
    /// The server may have received the request.
    AfterSending(String),
}

/// A complete response.
pub struct RawResponse {
    /// The HTTP status.
    pub status: StatusCode,
    /// The body.
    pub body: Bytes,
}

type Sender = SendRequest<ContentBody>;

/// A client's connection pool.
pub(super) struct Connections {
    host: Host,
    connect_timeout: Duration,
    attempt_timeout: Duration,
    /// The value of the `Authorization` header.
    authorization: Option<HeaderValue>,
    tls: Option<TlsConnector>,
    idle: Mutex<BTreeMap<String, Vec<Idle>>>,
}

struct Idle {
    since: Moment,
    sender: Sender,
}

impl Connections {
    pub fn new(host: &Host, config: &ClientConfig) -> Self {
        Connections {
            host: host.clone(),
            connect_timeout: config.connect_timeout,
            attempt_timeout: config.attempt_timeout,
            authorization: config.api_key.as_ref().map(|key| {
                let bearer = format!("Bearer {}", key.reveal());
                let mut value = HeaderValue::from_str(&bearer).expect("keys are ASCII");
                value.set_sensitive(true);
                value
            }),
            tls: config.tls.clone(),
            idle: Mutex::default(),
        }
    }

    /// Sends a request and reads the whole response. Returns the connection to the pool if it is reusable.
    pub fn exchange<'a>(
        &'a self,
        endpoint: &'a str,
        call: &'a Call,
        ticket: Option<Ticket>,
    ) -> BoxFuture<'a, Result<RawResponse, Failed>> {
        Box::pin(async move {
            let deadline = self.host.now().saturating_add(self.attempt_timeout);
            let Opened {
                mut sender,
                status,
                body,
            } = self.begin(endpoint, call, ticket, deadline).await?;
            let body = read_body(&self.host, body, self.attempt_timeout)
                .await
                .map_err(Failed::AfterSending)?;
            // The connection becomes ready once hyper has seen the end of the response.
            let ready = self.host.timeout(REUSE_TIMEOUT, sender.ready()).await;
            if matches!(ready, Ok(Ok(()))) {
                self.keep(endpoint, sender);
            }
            Ok(RawResponse { status, body })
        })
    }

    /// Sends a request and returns a streaming response. The connection closes when the returned sender is dropped.
    pub fn open<'a>(
        &'a self,
        endpoint: &'a str,
        call: &'a Call,
    ) -> BoxFuture<'a, Result<Opened, Failed>> {
        Box::pin(async move {
            let deadline = self.host.now().saturating_add(self.attempt_timeout);
            self.begin(endpoint, call, None, deadline).await
        })
    }

    async fn begin(
        &self,
        endpoint: &str,
        call: &Call,
        ticket: Option<Ticket>,
        deadline: Moment,
    ) -> Result<Opened, Failed> {
        while let Some(sender) = self.take_idle(endpoint) {
            let request = self.request(endpoint, call, ticket);
            match self.send(sender, request, deadline).await {
                Ok(opened) => return Ok(opened),
                // The connection was closed while idle, before any of this request was written.
                Err(Failed::BeforeSending(_)) => {}
                Err(failed) => return Err(failed),
            }
        }
        let sender = self
            .host
            .timeout(self.connect_timeout, self.connect(endpoint))
            .await
            .unwrap_or_else(|_| Err("connection timed out".to_owned()))
            .map_err(Failed::BeforeSending)?;
        self.send(sender, self.request(endpoint, call, ticket), deadline)
            .await
    }

    async fn send(
        &self,
        mut sender: Sender,
        request: Request<ContentBody>,
        deadline: Moment,
    ) -> Result<Opened, Failed> {
        let remaining = deadline.since(self.host.now());
        match self
            .host
            .timeout(remaining, sender.try_send_request(request))
            .await
        {
            Ok(Ok(response)) => {
                let (head, body) = response.into_parts();
                Ok(Opened {
                    sender,
                    status: head.status,
                    body,
                })
            }
            Ok(Err(mut error)) => Err(if error.take_message().is_some() {
                Failed::BeforeSending(error.into_error().to_string())
            } else {
                Failed::AfterSending(error.into_error().to_string())
            }),
            Err(_) => Err(Failed::AfterSending(
                "timed out waiting for a response".to_owned(),
            )),
        }
    }

    async fn connect(&self, endpoint: &str) -> Result<Sender, String> {
        let Endpoint {
            name,
            port,
            is_secure,
        } = parse_endpoint(endpoint)?;
        let tls = match (is_secure, &self.tls) {
            (false, _) => None,
            (true, Some(tls)) => Some(tls),
            (true, None) => {
                return Err("no CA certificates to verify the server (use --ca-file)".to_owned());
            }
        };
        let addresses = self.host.network.resolve(&name, port).await;
        let addresses = addresses.map_err(|error| error.to_string())?;
        let mut last_error = "the host name resolves to no address".to_owned();
        for address in addresses {
            match self.host.network.connect(address).await {
                Ok(stream) => {
                    let stream = match tls {
                        None => stream,
                        Some(tls) => tls
                            .connect(&name, stream)
                            .await
                            .map_err(|error| format!("TLS handshake failed: {error}"))?,
                    };
                    let io = HostIo::new(&self.host, stream, Bytes::new(), self.attempt_timeout);
                    let (sender, connection) = http1::handshake(io)
                        .await
                        .map_err(|error| error.to_string())?;
                    self.host.spawn("http-client", async move {
                        // In-flight requests receive the connection error themselves; on an idle connection it does not
                        // matter.
                        let _ = connection.await;
                    });
                    return Ok(sender);
                }
                Err(error) => last_error = error.to_string(),
            }
        }
        Err(last_error)
    }

    fn request(&self, endpoint: &str, call: &Call, ticket: Option<Ticket>) -> Request<ContentBody> {
        let mut builder = Request::builder()
            .method(call.method.clone())
            .uri(&call.target)
            .header(header::HOST, authority(endpoint));
        for (name, value) in &call.headers {
            builder = builder.header(name, value);
        }
        if let Some(value) = &self.authorization {
            builder = builder.header(header::AUTHORIZATION, value);
        }
        if let Some(Ticket { client, sequence }) = ticket {
            builder = builder.header(SESSION_HEADER, format!("{client:032x}:{sequence}"));
        }
        builder
            .body(call.body.body(&self.host))
            .expect("targets and header values are ASCII by construction")
    }

    fn take_idle(&self, endpoint: &str) -> Option<Sender> {
        let now = self.host.now();
        let mut idle = self.idle.lock().expect("lock poisoned");
        let pool = idle.get_mut(endpoint)?;
        pool.retain(|connection| {
            !connection.sender.is_closed() && now.since(connection.since) < IDLE_TIMEOUT
        });
        pool.pop().map(|connection| connection.sender)
    }

    fn keep(&self, endpoint: &str, sender: Sender) {
        let since = self.host.now();
        let mut idle = self.idle.lock().expect("lock poisoned");
        let pool = idle.entry(endpoint.to_owned()).or_default();
        if pool.len() < MAX_IDLE {
            pool.push(Idle { since, sender });
        }
    }
}

/// A response whose head has arrived and whose body has not been read yet.
pub struct Opened {
    /// Keeps the connection open.
    pub(super) sender: Sender,
    /// The HTTP status.
    pub status: StatusCode,
    /// The body.
    pub body: Incoming,
}

/// Reads a whole body. There is no overall deadline, only `idle_timeout`.
pub(super) async fn read_body(
    host: &Host,
    mut body: Incoming,
    idle_timeout: Duration,
) -> Result<Bytes, String> {
    let mut bytes = BytesMut::with_capacity(body.size_hint().lower().min(1 << 20) as usize);
    loop {
        let frame = host.timeout(idle_timeout, body.frame()).await;
        let frame = frame.map_err(|_| "timed out reading the response".to_owned())?;
        let Some(frame) = frame else { break };
        let frame = frame.map_err(|error| format!("the response was interrupted: {error}"))?;
        if let Some(data) = frame.data_ref() {
            if bytes.len() + data.len() > MAX_RESPONSE_BYTES {
                return Err(format!(
                    "the response is larger than {MAX_RESPONSE_BYTES} bytes"
                ));
            }
            bytes.extend_from_slice(data);
        }
    }
    Ok(bytes.freeze())
}

fn authority(endpoint: &str) -> &str {
    let plain = endpoint.strip_prefix("http://");
    plain
        .or_else(|| endpoint.strip_prefix(SECURE))
        .unwrap_or(endpoint)
        .trim_end_matches('/')
}

/// The prefix of TLS endpoints.
const SECURE: &str = "https://";

/// A parsed node address.
#[derive(Debug, PartialEq, Eq)]
struct Endpoint {
    name: String,
    port: u16,
    is_secure: bool,
}

/// Validates an endpoint.
///
/// # Errors
/// A message with the expected format, if the endpoint is invalid.
pub fn check_endpoint(endpoint: &str) -> Result<(), String> {
    parse_endpoint(endpoint).map(|_| ())
}

/// Parses an endpoint. The error describes the expected format.
fn parse_endpoint(endpoint: &str) -> Result<Endpoint, String> {
    let malformed = || {
        format!(
            "invalid endpoint `{endpoint}`: expected `host:port`, `http://host:port` or `https://host:port`"
        )
    };
    let authority: http::uri::Authority = authority(endpoint).parse().map_err(|_| malformed())?;
    if authority.host().is_empty() || authority.as_str().contains('@') {
        return Err(malformed());
    }
    // The parser treats a port above 65,535 as absent instead of rejecting it.
    let after_host = authority.as_str().strip_prefix(authority.host());
    if authority.port_u16().is_none() && after_host.is_some_and(|rest| rest.len() > 1) {
        return Err(malformed());
    }
    let name = authority
        .host()
        .trim_start_matches('[')
        .trim_end_matches(']');
    Ok(Endpoint {
        name: name.to_owned(),
        port: authority.port_u16().unwrap_or(DEFAULT_PORT),
        is_secure: endpoint.starts_with(SECURE),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_are_parsed_and_invalid_ones_rejected() {
        for (text, name, port, is_secure) in [
            ("localhost:1", "localhost", 1, false),
            ("http://10.0.0.1:7480/", "10.0.0.1", 7480, false),
            ("[::1]:9", "::1", 9, false),
            ("node-1", "node-1", 7480, false),
            ("https://a:1", "a", 1, true),
        ] {
            let name = name.to_owned();
            let expected = Endpoint {
                name,
                port,
                is_secure,
            };
            assert_eq!(parse_endpoint(text), Ok(expected));
        }
        for bad in [
            "",
            "https://",
            "ftp://a:1",
            "a b",
            "user@host:1",
            "http://",
            "a:99999",
        ] {
            assert!(parse_endpoint(bad).is_err(), "{bad}");
        }
    }
}
