//! A single request and response on one connection.

use crate::{
    BodyPolicy, ClientConfig, FetchError, Head, Origin, Response, Scheme, Stage, Timings,
    body::Reader,
    config::OwnHeaders,
    error,
    origin::{OriginPermit, OriginState},
    pool::{Lease, Pool, Reservation, Sender},
};
use bytes::Bytes;
use holdfast_host::Host;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Uri, header, uri::PathAndQuery};
use http_body_util::Full;
use hyper::body::Incoming;
use std::{sync::Arc, time::Duration};
use url::Url;

/// A callback that chooses the body policy from the response head.
pub(crate) type Choose<'a> = dyn Fn(&Head) -> BodyPolicy + Sync + 'a;

/// A request to send, without the client's default headers.
pub(crate) struct Call<'a> {
    pub method: &'a Method,
    pub url: &'a Url,
    pub headers: &'a HeaderMap,
    pub cookies: Option<String>,
    pub body: &'a Bytes,
    /// The minimum interval since the previous request. If the origin's gap is longer, that applies instead.
    pub gap: Duration,
}

/// The origin of a request, and the slot that it holds there.
pub(crate) struct OriginSlot<'a> {
    pub origin: &'a Origin,
    pub politeness: &'a OriginState,
    pub turn: OriginPermit,
}

/// The reason an exchange produced no response.
pub(crate) enum ExchangeError {
    /// A pooled connection was closed before the response arrived. The request may be retried on a new connection (RFC
    /// 9110, section 9.2.2) after acquiring a new slot.
    Stale(FetchError),
    /// Any other error.
    Failed(FetchError),
}

impl From<FetchError> for ExchangeError {
    fn from(error: FetchError) -> Self {
        ExchangeError::Failed(error)
    }
}

/// The reason no response head was received.
enum SendError {
    /// Nothing was written, so the request is safe to retry with any method.
    Unsent(FetchError),
    /// The request may have reached the server.
    Sent(FetchError),
}

pub(crate) struct Exchanger {
    pub host: Host,
    pub config: Arc<ClientConfig>,
    pub headers: OwnHeaders,
    pub pool: Arc<Pool>,
}

impl Exchanger {
    /// Sends `call` and reads the response.
    pub async fn exchange(
        &self,
        call: &Call<'_>,
        slot: &mut OriginSlot<'_>,
        reservation: Reservation<'_>,
        choose: &Choose<'_>,
    ) -> Result<Response, ExchangeError> {
        let path = path_and_query(call.url)?;
        let origin = slot.origin;
        let politeness = slot.politeness;
        let mut lease = self.pool.redeem(reservation, origin, politeness).await?;
        let started_at = self.host.now();
        slot.turn.start(started_at);
        let result = self.send(&mut lease, call, origin, &path).await;
        let may_repeat = match &result {
            Ok(_) => false,
            Err(SendError::Unsent(_)) => lease.is_reused,
            Err(SendError::Sent(error)) => {
                let was_stale = matches!(error, FetchError::Closed | FetchError::Reset { .. });
                lease.is_reused && was_stale && call.method.is_idempotent()
            }
        };
        let response = match result {
            Ok(response) => response,
            Err(SendError::Unsent(error) | SendError::Sent(error)) => {
                lease.distrust();
                return Err(if may_repeat {
                    ExchangeError::Stale(error)
                } else {
                    ExchangeError::Failed(error)
                });
            }
        };
        let headed = self.host.now();
        let (parts, body) = response.into_parts();
        let head = Head {
            url: call.url.clone(),
            status: parts.status,
            version: parts.version,
            headers: parts.headers,
        };
        let reader = Reader {
            host: &self.host,
            limits: &self.config.limits,
            timeout: self.config.timeouts.body,
        };
        let read = reader.read(&head, body, choose(&head)).await;
        let info = lease.info;
        let is_reused = lease.is_reused;
        let body = match read {
            Ok(body) => body,
            Err(error) => {
                if error.is_transient() || matches!(error, FetchError::BadResponse { .. }) {
                    lease.distrust();
                }
                return Err(error.into());
            }
        };
        let ended = self.host.now();
        if body.is_at_end {
            lease.keep().await;
        }
        Ok(Response {
            head,
            body: body.bytes,
            is_truncated: body.is_truncated,
            bytes: body.transferred,
            timings: Timings {
                queue: Default::default(),
                connect: info.connect,
                tls: info.tls,
                head: headed.since(started_at),
                body: ended.since(headed),
            },
            remote: info.remote,
            is_reused,
        })
    }

    /// Sends the request and waits for the response head.
    async fn send(
        &self,
        lease: &mut Lease,
        call: &Call<'_>,
        origin: &Origin,
        path: &PathAndQuery,
    ) -> Result<http::Response<Incoming>, SendError> {
        let timeout = self.config.timeouts.head;
        let context = self.pool.context(Stage::Head);
        let sender = lease.sender();
        let is_http2 = matches!(sender, Sender::Shared(_));
        let request = self
            .request(call, origin, path, is_http2)
            .map_err(SendError::Unsent)?;
        let future = async {
            match sender {
                Sender::One(sender) => sender.try_send_request(request).await,
                Sender::Shared(sender) => sender.try_send_request(request).await,
            }
        };
        match self.host.timeout(timeout, future).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(mut failure)) => {
                let is_unsent = failure.take_message().is_some();
                let error = error::from_hyper(failure.error(), context);
                Err(if is_unsent {
                    SendError::Unsent(error)
                } else {
                    SendError::Sent(error)
                })
            }
            Err(_) => Err(SendError::Sent(FetchError::Timeout {
                stage: Stage::Head,
                after: timeout,
            })),
        }
    }

    /// Builds the hyper request: with the path and a `Host` header for HTTP/1, or the absolute URL for HTTP/2.
    fn request(
        &self,
        call: &Call<'_>,
        origin: &Origin,
        path: &PathAndQuery,
        is_http2: bool,
    ) -> Result<http::Request<Full<Bytes>>, FetchError> {
        let invalid = |error: http::Error| FetchError::InvalidUrl {
            detail: error.to_string(),
        };
        let authority = origin.authority();
        let host = HeaderValue::from_str(&authority).map_err(|error| invalid(error.into()))?;
        let uri = if is_http2 {
            Uri::builder()
                .scheme(match origin.scheme() {
                    Scheme::Http => "http",
                    Scheme::Https => "https",
                })
                .authority(authority)
                .path_and_query(path.clone())
                .build()
                .map_err(invalid)?
        } else {
            Uri::from(path.clone())
        };
        let mut request = http::Request::new(Full::new(call.body.clone()));
        *request.method_mut() = call.method.clone();
        *request.uri_mut() = uri;
        let headers = request.headers_mut();
        if !is_http2 {
            headers.insert(header::HOST, host);
        }
        headers.extend(call.headers.clone());
        let mut cookies = call.cookies.clone();
        if let Some(of_origin) = self.config.own_headers.get(origin) {
            add_missing(headers, of_origin);
            cookies = joined(of_origin, cookies);
        }
        let own = &self.headers;
        let mut default = |name: HeaderName, value: &HeaderValue| {
            headers.entry(name).or_insert_with(|| value.clone());
        };
        default(header::USER_AGENT, &own.user_agent);
        default(header::ACCEPT, &own.accept);
        if let Some(codings) = &own.accept_encoding {
            default(header::ACCEPT_ENCODING, codings);
        }
        if let Some(cookies) = &cookies {
            let value = HeaderValue::from_str(cookies);
            let value = value.map_err(|error| invalid(error.into()))?;
            headers.insert(header::COOKIE, value);
        }
        Ok(request)
    }
}

/// Adds the headers of `more` that `headers` does not have yet, except cookies, which [`joined`] handles.
fn add_missing(headers: &mut HeaderMap, more: &HeaderMap) {
    for name in more.keys() {
        if *name == header::COOKIE || headers.contains_key(name) {
            continue;
        }
        for value in more.get_all(name) {
            headers.append(name.clone(), value.clone());
        }
    }
}

/// Joins the configured cookies of an origin and those set by redirects into one header (RFC 6265, section 5.4).
fn joined(of_origin: &HeaderMap, cookies: Option<String>) -> Option<String> {
    let own = of_origin.get_all(header::COOKIE).iter();
    let own = own.filter_map(|value| value.to_str().ok().map(str::to_owned));
    let all: Vec<String> = own.chain(cookies).collect();
    (!all.is_empty()).then(|| all.join("; "))
}

/// Returns the request target of a URL. Percent-encodes characters that the URL standard allows but HTTP does not (RFC
/// 3986).
fn path_and_query(url: &Url) -> Result<PathAndQuery, FetchError> {
    let text = &url[url::Position::BeforePath..url::Position::AfterQuery];
    let text = if text.is_empty() { "/" } else { text };
    if let Ok(path) = PathAndQuery::try_from(text) {
        return Ok(path);
    }
    let mut encoded = String::with_capacity(text.len() + 16);
    for byte in text.bytes() {
        match byte {
            b'"' | b'<' | b'>' | b'\\' | b'^' | b'`' | b'{' | b'|' | b'}' | 0..=b' ' | 0x7f.. => {
                encoded.push_str(&format!("%{byte:02X}"));
            }
            _ => encoded.push(char::from(byte)),
        }
    }
    PathAndQuery::try_from(encoded).map_err(|error| FetchError::InvalidUrl {
        detail: error.to_string(),
    })
}
