//! Plain hyper connections: a client without pooling, queueing, timeouts, limits or redirects.

use crate::measure::Result;
use bytes::Bytes;
use holdfast_host::Host;
use holdfast_http::{
    Plain,
    rt::{HostExecutor, HostIo, HostTimer},
};
use http::Request;
use http_body_util::{BodyExt, Full};
use hyper::client;
use std::{net::SocketAddr, time::Duration};
use url::Url;

/// A timeout far longer than any benchmark round.
pub const TIMEOUT: Duration = Duration::from_secs(30);

type Http1 = client::conn::http1::SendRequest<Full<Bytes>>;
type Http2 = client::conn::http2::SendRequest<Full<Bytes>>;

/// A hyper connection.
#[derive(Clone)]
pub enum Bare {
    /// Handles one request at a time, so requesters need exclusive access.
    Http1(std::sync::Arc<tokio::sync::Mutex<Http1>>),
    Http2(Http2),
}

impl Bare {
    async fn connect(host: &Host, address: SocketAddr, plain: Plain) -> Result<Bare> {
        let stream = host.network.connect(address).await?;
        let io = HostIo::new(host, stream, Bytes::new(), TIMEOUT);
        Ok(match plain {
            Plain::Http1 => {
                let (sender, connection) = client::conn::http1::handshake(io).await?;
                host.spawn("connection", async move {
                    let _ = connection.await;
                });
                Bare::Http1(std::sync::Arc::new(tokio::sync::Mutex::new(sender)))
            }
            Plain::Http2 => {
                let executor = HostExecutor(host.clone());
                let (sender, connection) = client::conn::http2::Builder::new(executor)
                    .timer(HostTimer::new(host))
                    .handshake(io)
                    .await?;
                host.spawn("connection", async move {
                    let _ = connection.await;
                });
                Bare::Http2(sender)
            }
        })
    }

    /// Returns another handle to this connection if the protocol multiplexes streams.
    fn shared(&self) -> Option<Bare> {
        match self {
            Bare::Http1(_) => None,
            Bare::Http2(sender) => Some(Bare::Http2(sender.clone())),
        }
    }

    /// Opens one connection per requester, or a single shared connection for HTTP/2.
    pub async fn connect_many(
        host: &Host,
        address: SocketAddr,
        plain: Plain,
        requesters: usize,
    ) -> Result<Vec<Bare>> {
        let mut all: Vec<Bare> = Vec::new();
        for _ in 0..requesters {
            let known = all.first().and_then(Bare::shared);
            all.push(match known {
                Some(sender) => sender,
                None => Bare::connect(host, address, plain).await?,
            });
        }
        Ok(all)
    }

    /// Sends a request and returns the response body.
    pub async fn send(&mut self, request: Request<Full<Bytes>>) -> Result<Bytes> {
        let response = match self {
            Bare::Http1(sender) => {
                let mut sender = sender.lock().await;
                sender.ready().await?;
                sender.send_request(request).await?
            }
            Bare::Http2(sender) => {
                sender.ready().await?;
                sender.send_request(request).await?
            }
        };
        Ok(response.into_body().collect().await?.to_bytes())
    }
}

/// Builds a GET request as it is sent on the wire.
pub fn get(url: &Url) -> Request<Full<Bytes>> {
    let host = &url[url::Position::BeforeHost..url::Position::AfterPort];
    let request = Request::get(url.as_str()).header("host", host);
    request.body(Full::default()).expect("it is a URL")
}
