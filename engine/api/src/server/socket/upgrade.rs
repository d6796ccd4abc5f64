//! Streams over WebSocket (RFC 6455). When a GET request is upgraded, the route sends what it would send over HTTP,
//! with each line or event payload as one message.

use super::Socket;
use crate::{
    protocol::problem::Problem,
    server::{body::ReplyBody, gone::Gone},
};
use bytes::Bytes;
use holdfast_host::{
    Host,
    race::{First, first},
};
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode, header, request::Parts};
use http_body_util::BodyExt;
use hyper::{body::Incoming, upgrade::OnUpgrade};
use std::time::Duration;
use tokio::sync::watch;
use tokio_tungstenite::tungstenite::{
    Message, handshake::derive_accept_key, protocol::frame::coding::CloseCode,
};

/// The maximum size of a client message on a one-way stream, where clients only need to send pings and close frames.
const MAX_MESSAGE: usize = 4096;
/// The maximum message size on a bidirectional socket.
const MAX_DUPLEX_MESSAGE: usize = 33 << 20;

/// The operations that authenticate WebSocket clients themselves, by id. This is one of the dispatcher's
/// [parts](crate::Parts). An upgrade request without an API key reaches their handlers with no identity.
#[derive(Default)]
pub struct SocketAuthentication(pub Vec<&'static str>);

/// A pending WebSocket upgrade.
pub struct Switch {
    upgrade: OnUpgrade,
    accept: HeaderValue,
    /// The service whose memory the messages use.
    service: &'static str,
}

/// Whether these headers request a WebSocket upgrade.
pub fn is_requested(headers: &HeaderMap) -> bool {
    let has = |name, token: &str| {
        let value = headers.get(name).and_then(|value| value.to_str().ok());
        value.is_some_and(|value| {
            value
                .split(',')
                .any(|item| item.trim().eq_ignore_ascii_case(token))
        })
    };
    has(header::UPGRADE, "websocket") && has(header::CONNECTION, "upgrade")
}

/// Prepares the upgrade, if the request asks for one.
pub fn prepare_upgrade(request: &mut Request<Incoming>) -> Option<Switch> {
    if !is_requested(request.headers()) {
        return None;
    }
    let key = request.headers().get(header::SEC_WEBSOCKET_KEY)?;
    let accept = derive_accept_key(key.as_bytes());
    Some(Switch {
        upgrade: hyper::upgrade::on(request),
        accept: HeaderValue::from_str(&accept).expect("base64 is ASCII"),
        service: "",
    })
}

impl Switch {
    pub(crate) fn for_service(self, service: &'static str) -> Switch {
        Switch { service, ..self }
    }

    /// Upgrades the connection to a WebSocket and sends the response over it.
    pub fn respond(
        self,
        host: &Host,
        head: &Parts,
        original: Response<ReplyBody>,
        write_timeout: Duration,
        stops: watch::Receiver<bool>,
    ) -> Response<ReplyBody> {
        if head
            .headers
            .get(header::SEC_WEBSOCKET_VERSION)
            .is_none_or(|version| version != "13")
        {
            let problem =
                Problem::bad_request("unsupported WebSocket version: only version 13 is supported");
            let version = HeaderValue::from_static("13");
            return problem
                .with_header(header::SEC_WEBSOCKET_VERSION, version)
                .into_response();
        }
        let is_events = original.headers().get(header::CONTENT_TYPE);
        let is_events = is_events.is_some_and(|kind| kind == "text/event-stream");
        let upgrade = self.upgrade;
        let body = original.into_body();
        let own = host.clone();
        let service = self.service;
        host.spawn("websocket", async move {
            let max_message_size = match &body {
                ReplyBody::Socket(_) => MAX_DUPLEX_MESSAGE,
                _ => MAX_MESSAGE,
            };
            let Some(socket) = Socket::open(
                &own,
                service,
                upgrade,
                max_message_size,
                write_timeout,
                stops,
            )
            .await
            else {
                return;
            };
            match body {
                ReplyBody::Socket(handler) => handler(socket).await,
                // A disconnect simply ends the stream.
                body => drop(socket.forward(body, is_events).await),
            }
        });
        let mut response = Response::new(ReplyBody::Full(None));
        *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
        let headers = response.headers_mut();
        headers.insert(header::UPGRADE, HeaderValue::from_static("websocket"));
        headers.insert(header::CONNECTION, HeaderValue::from_static("upgrade"));
        headers.insert(header::SEC_WEBSOCKET_ACCEPT, self.accept);
        // A browser closes the connection unless the server selects one of the subprotocols that it has offered.
        if let Some(protocol) = first_subprotocol(&head.headers) {
            headers.insert(header::SEC_WEBSOCKET_PROTOCOL, protocol);
        }
        response
    }
}

fn first_subprotocol(headers: &HeaderMap) -> Option<HeaderValue> {
    let offered = headers.get(header::SEC_WEBSOCKET_PROTOCOL)?.to_str().ok()?;
    offered.split(',').next()?.trim().parse().ok()
}

impl Socket {
    /// Sends a response body, with one message per line or event.
    async fn forward(mut self, mut body: ReplyBody, is_events: bool) -> Result<(), Gone> {
        let mut lines = Lines {
            is_events,
            ..Lines::default()
        };
        // On shutdown, let the stream send its final message, which explains why it ends.
        let stops = self.stops.take();
        loop {
            let chunk = match first(body.frame(), self.next()).await {
                First::One(chunk) => chunk,
                // Client messages are ignored on a one-way stream.
                First::Other(Some(_)) => continue,
                First::Other(None) => return Err(Gone),
            };
            let chunk = chunk
                .and_then(Result::ok)
                .and_then(|frame| frame.into_data().ok());
            let (messages, is_over) = match &chunk {
                Some(chunk) => (lines.take(chunk), false),
                None => (lines.rest(), true),
            };
            for message in messages {
                self.put(Message::text(message)).await?;
            }
            if is_over {
                let code = if stops.is_some_and(|stops| *stops.borrow()) {
                    CloseCode::Away
                } else {
                    CloseCode::Normal
                };
                self.close(code.into(), "").await;
                return Ok(());
            }
        }
    }
}

/// Splits a stream into messages.
#[derive(Default)]
struct Lines {
    is_events: bool,
    /// The incomplete last line.
    partial: Vec<u8>,
    /// The data lines of the incomplete event.
    data: Vec<String>,
}

impl Lines {
    fn take(&mut self, chunk: &Bytes) -> Vec<String> {
        let mut messages = Vec::new();
        for part in chunk.split_inclusive(|byte| *byte == b'\n') {
            self.partial.extend_from_slice(part);
            if part.ends_with(b"\n") {
                let line = std::mem::take(&mut self.partial);
                let line = String::from_utf8_lossy(&line);
                messages.extend(self.line(line.trim_end_matches(['\r', '\n'])));
            }
        }
        messages
    }

    fn line(&mut self, line: &str) -> Option<String> {
        if !self.is_events {
            return (!line.is_empty()).then(|| line.to_owned());
        }
        if let Some(data) = line.strip_prefix("data:") {
            self.data
                .push(data.strip_prefix(' ').unwrap_or(data).to_owned());
        }
        let is_whole = line.is_empty() && !self.data.is_empty();
        is_whole.then(|| std::mem::take(&mut self.data).join("\n"))
    }

    /// Returns the last message, which may lack a line terminator.
    fn rest(&mut self) -> Vec<String> {
        let line = std::mem::take(&mut self.partial);
        self.line(&String::from_utf8_lossy(&line))
            .into_iter()
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ndjson_and_sse_streams_are_split_into_messages() {
        let mut lines = Lines::default();
        assert_eq!(
            lines.take(&Bytes::from("{\"a\":1}\n\n{\"b\"")),
            ["{\"a\":1}"]
        );
        assert_eq!(lines.take(&Bytes::from(":2}\r\nlast")), ["{\"b\":2}"]);
        assert_eq!(lines.rest(), ["last"]);
        let mut events = Lines {
            is_events: true,
            ..Lines::default()
        };
        let text = ":\n\nevent: x\nid: 7\ndata: one\ndata: two\n\ndata:3\n";
        assert_eq!(events.take(&Bytes::from(text)), ["one\ntwo"]);
        assert_eq!(events.take(&Bytes::from("\n")), ["3"]);
    }
}
