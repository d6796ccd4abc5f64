//! Single requests to one node, with the headers and status codes that the flag protocols rely on.

use super::users::User;
use holdfast_harness::{
    cluster::{CLIENT_PORT, name},
    rest::ATTEMPT,
};
use holdfast_host::Host;
use holdfast_http::grpc::{Channel, Replies, Status};
use holdfast_sim::full::World;
use serde_json::Value;
use std::{net::SocketAddr, time::Duration};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

pub(super) const SELECTOR: &str = "flagd-selector";
/// The time within which an open stream must deliver a change.
pub(super) const STREAM_TIMEOUT: Duration = Duration::from_secs(15);

/// A client of one node, with the reader's API key.
pub(super) struct NodeClient {
    pub world: World,
    pub host: Host,
    pub node: u32,
}

#[derive(Clone)]
pub(super) struct HttpResponse {
    pub status: u16,
    pub etag: Option<String>,
    pub body: Value,
}

impl NodeClient {
    fn address(&self) -> SocketAddr {
        SocketAddr::new(World::ip(self.node), CLIENT_PORT)
    }

    fn authorization(&self) -> Option<String> {
        let key = User::Reader.key(&self.world)?;
        Some(format!("Bearer {}", key.reveal()))
    }

    /// Sends a GET, or a POST if there is a body. Returns `None` if the node is unavailable.
    pub async fn http(
        &self,
        target: &str,
        headers: &[(&str, String)],
        body: Option<&Value>,
    ) -> Option<HttpResponse> {
        let method = if body.is_some() { "POST" } else { "GET" };
        let body = body.map(Value::to_string).unwrap_or_default();
        let mut headers = headers.to_vec();
        headers.extend([
            ("host", name(self.node)),
            ("connection", "close".to_owned()),
        ]);
        headers.extend(self.authorization().map(|value| ("authorization", value)));
        if !body.is_empty() {
            headers.push(("content-type", "application/json".to_owned()));
            headers.push(("content-length", body.len().to_string()));
        }
        let headers = String::from_iter(
            headers
                .iter()
                .map(|(name, value)| format!("{name}: {value}\r\n")),
        );
        let request = format!("{method} {target} HTTP/1.1\r\n{headers}\r\n{body}");

        let began = self.world.now();
        let exchange = async {
            let mut stream = self.host.network.connect(self.address()).await.ok()?;
            stream.write_all(request.as_bytes()).await.ok()?;
            let mut text = String::new();
            stream.read_to_string(&mut text).await.ok()?;
            parse(&text)
        };
        let response = self.host.timeout(ATTEMPT, exchange).await.ok().flatten();
        self.world.log_call(began, || {
            let result = response
                .as_ref()
                .map(|response| format!("{} {}", response.status, response.body));
            let result = result.unwrap_or("no response".to_owned());
            format!("{method} {target} at {}: {result}", name(self.node))
        });
        response.filter(|response| !matches!(response.status, 408 | 429 | 500..))
    }

    /// Opens a gRPC connection that selects a set.
    async fn channel(&self, set: &str) -> Result<Channel, Status> {
        let mut channel = Channel::connect(&self.host, self.address()).await?;
        if let Some(value) = self.authorization() {
            channel = channel.with("authorization", &value);
        }
        if set != "default" {
            channel = channel.with(SELECTOR, &format!("flagSetId={set}"));
        }
        Ok(channel)
    }

    /// Opens a gRPC stream. Returns it with its first message.
    pub async fn stream(&self, set: &str, method: &'static str) -> Option<(Replies, Vec<u8>)> {
        let opening = async {
            let (mut requests, mut replies) = self.channel(set).await?.open(method).await?;
            requests.send(&[])?;
            requests.finish()?;
            let first = replies.message().await?;
            Ok::<_, Status>(first.map(|first| (replies, first.to_vec())))
        };
        self.host
            .timeout(STREAM_TIMEOUT, opening)
            .await
            .ok()?
            .ok()?
    }

    /// Makes a unary gRPC call. Returns the reply or the status code, or `None` if the node is unavailable.
    pub async fn grpc(
        &self,
        set: &str,
        method: &'static str,
        request: &[u8],
    ) -> Option<Result<Vec<u8>, u16>> {
        let began = self.world.now();
        let call = async { self.channel(set).await?.call(method, request).await };
        let result = self.host.timeout(ATTEMPT, call).await.ok()?;
        self.world.log_call(began, || {
            let outcome = result
                .as_ref()
                .map_or_else(|status| status.message.as_str(), |_| "OK");
            format!("{method} for `{set}` at {}: {outcome}", name(self.node))
        });
        match result {
            Ok(reply) => Some(Ok(reply.to_vec())),
            // CANCELLED, DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED, INTERNAL (a broken stream) and UNAVAILABLE.
            Err(status) if matches!(status.code, 1 | 4 | 8 | 13 | 14) => None,
            Err(status) => Some(Err(status.code)),
        }
    }
}

/// Parses a response. Returns `None` if it is incomplete.
fn parse(text: &str) -> Option<HttpResponse> {
    let (head, body) = text.split_once("\r\n\r\n")?;
    let header = |name| head.lines().find_map(|line| line.strip_prefix(name));
    let length = header("content-length: ").map_or(Ok(0), str::parse).ok()?;
    (body.len() >= length).then_some(HttpResponse {
        status: head.split(' ').nth(1)?.parse().ok()?,
        etag: header("etag: ").map(str::to_owned),
        body: serde_json::from_str(body).unwrap_or_default(),
    })
}
