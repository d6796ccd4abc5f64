//! Sends requests over HTTP and WebSocket. The engine's client hides the headers and the error bodies that the checks need.

use super::{
    compare::excerpt,
    request::{Body, Request},
};
use bytes::Bytes;
use futures_util::StreamExt;
use holdfast_harness::cluster::{CLIENT_PORT, name};
use holdfast_host::Host;
use holdfast_http::rt::HostIo;
use holdfast_sim::full::World;
use http::HeaderMap;
use http_body_util::{BodyExt, Full};
use hyper::{body::Incoming, client::conn::http1};
use serde_json::Value;
use std::{
    fmt::{self, Display},
    net::SocketAddr,
    time::Duration,
};
use tokio_tungstenite::{
    client_async,
    tungstenite::{Message, client::IntoClientRequest},
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for a response's head, and for each part of its body.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);
/// The time for which a stream is read.
const STREAM_TIME: Duration = Duration::from_millis(300);
pub(super) const EVENT_STREAM: &str = "text/event-stream";

pub(super) struct Response {
    pub status: u16,
    headers: HeaderMap,
    /// The body, or the start of a stream.
    pub body: Vec<u8>,
    /// The body, if it is valid JSON and has such a media type.
    pub json: Option<Value>,
}

/// The reason that a request has no response.
#[derive(Clone, Copy, PartialEq, Eq, thiserror::Error, Debug)]
pub(super) enum TransportError {
    #[error("not sent")]
    NotSent,
    #[error("no response")]
    NoResponse,
}

impl Response {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// Returns the content type without its parameters.
    pub fn media_type(&self) -> &str {
        let content_type = self.header("content-type").unwrap_or_default();
        content_type.split(';').next().unwrap_or_default()
    }

    pub fn has_json_type(&self) -> bool {
        self.media_type() == "application/json" || self.media_type().ends_with("+json")
    }

    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// Returns the body as JSON or, failing that, as a string.
    pub fn value(&self) -> Value {
        self.json.clone().unwrap_or_else(|| self.text().into())
    }

    pub fn is_success(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// Returns whether the same request may get another response later or from another node.
    pub fn is_transient(&self) -> bool {
        self.status >= 500 || [408, 429].contains(&self.status)
    }

    /// Returns the name of an error's problem type.
    pub fn problem(&self) -> Option<&str> {
        let urn = self.json.as_ref()?["type"].as_str()?;
        urn.strip_prefix("urn:holdfast:problem:")
    }
}

impl Display for Response {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let detail = self.json.as_ref().and_then(|json| json["detail"].as_str());
        match self.problem().zip(detail) {
            Some((kind, detail)) => write!(f, "{} {kind} ({})", self.status, excerpt(detail)),
            None => write!(f, "{} {}", self.status, excerpt(self.text().trim_end())),
        }
    }
}

/// A client's means of reaching the nodes. Each request has its own connection.
pub(super) struct Transport {
    pub host: Host,
    /// The value of the `Authorization` header.
    pub authorization: Option<String>,
}

fn address(node: u32) -> SocketAddr {
    SocketAddr::new(World::ip(node), CLIENT_PORT)
}

impl Transport {
    pub async fn send(&self, node: u32, request: &Request<'_>) -> Result<Response, TransportError> {
        let host = &self.host;
        let connected = host.timeout(CONNECT_TIMEOUT, async {
            let stream = host.network.connect(address(node)).await.ok()?;
            let io = HostIo::new(host, stream, Bytes::new(), RESPONSE_TIMEOUT);
            http1::handshake(io).await.ok()
        });
        let connected = connected.await.ok().flatten();
        let (mut sender, connection) = connected.ok_or(TransportError::NotSent)?;
        // The request receives the connection's error too.
        host.spawn("http-client", async move { drop(connection.await) });

        let sent = sender.send_request(self.encode(node, request));
        let Ok(Ok(received)) = host.timeout(RESPONSE_TIMEOUT, sent).await else {
            return Err(TransportError::NoResponse);
        };
        let (head, body) = received.into_parts();
        let mut response = Response {
            status: head.status.as_u16(),
            headers: head.headers,
            body: Vec::new(),
            json: None,
        };

        let is_stream = request.endpoint.is_stream() || response.media_type() == EVENT_STREAM;
        if is_stream && response.is_success() {
            // A stream may end, break or continue.
            let _ = host
                .timeout(STREAM_TIME, self.read(body, &mut response.body))
                .await;
        } else {
            self.read(body, &mut response.body).await?;
        }
        if response.has_json_type() {
            response.json = serde_json::from_slice(&response.body).ok();
        }
        Ok(response)
    }

    /// Opens a WebSocket, and returns the text messages that arrive soon. Returns `None` if the handshake fails.
    pub async fn read_socket(&self, node: u32, request: &Request<'_>) -> Option<Vec<String>> {
        let host = &self.host;
        let url = format!("ws://{}{}", address(node), request.target());
        let mut handshake = url.into_client_request().ok()?;
        if let Some(authorization) = &self.authorization {
            let value = authorization.parse().ok()?;
            handshake.headers_mut().insert("authorization", value);
        }
        let connected = host.timeout(RESPONSE_TIMEOUT, async {
            let stream = host.network.connect(address(node)).await.ok()?;
            client_async(handshake, stream).await.ok()
        });
        let (mut socket, _) = connected.await.ok()??;

        let mut messages = Vec::new();
        let read = host.timeout(STREAM_TIME, async {
            while let Some(Ok(message)) = socket.next().await {
                if let Message::Text(text) = message {
                    messages.push(text.to_string());
                }
            }
        });
        if read.await.is_err() {
            // The node may be unreachable by now.
            let _ = host.timeout(STREAM_TIME, socket.close(None)).await;
        }
        Some(messages)
    }

    fn encode(&self, node: u32, request: &Request<'_>) -> http::Request<Full<Bytes>> {
        let body = match &request.body {
            Body::Json(json) => Bytes::from(json.to_string()),
            Body::Raw(bytes) => bytes.clone(),
        };
        let mut builder = http::Request::builder()
            .method(request.method.clone())
            .uri(request.target())
            .header("host", format!("{}:{CLIENT_PORT}", name(node)));
        if matches!(request.body, Body::Json(_)) || body.starts_with(b"{") {
            builder = builder.header("content-type", "application/json");
        } else if !body.is_empty() {
            builder = builder.header("content-type", "application/octet-stream");
        }
        if let Some(authorization) = &self.authorization {
            builder = builder.header("authorization", authorization);
        }
        for (name, value) in &request.headers {
            builder = builder.header(*name, value);
        }
        let built = builder.body(Full::new(body));
        built.unwrap_or_else(|error| panic!("cannot encode {request}: {error}"))
    }

    async fn read(&self, mut body: Incoming, bytes: &mut Vec<u8>) -> Result<(), TransportError> {
        loop {
            match self.host.timeout(RESPONSE_TIMEOUT, body.frame()).await {
                Ok(None) => return Ok(()),
                Ok(Some(Ok(frame))) => {
                    bytes.extend_from_slice(&frame.into_data().unwrap_or_default());
                }
                Ok(Some(Err(_))) | Err(_) => return Err(TransportError::NoResponse),
            }
        }
    }
}
