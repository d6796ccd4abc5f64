//! The HTTP client: connection pool, per-origin rate limiting and single requests.

use crate::{
    BodyPolicy, ClientConfig, ConfigError, FetchError, Head, Origin, Request, Response, Stage,
    exchange::{Call, Choose, ExchangeError, Exchanger, OriginSlot},
    origin::Origins,
    pool::{ConnectionCounts, Pool},
    tls::{self, Roots},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use holdfast_host::{BoxFuture, Host, Moment};
use http::{HeaderMap, HeaderValue, Method, header};
use std::{sync::Arc, time::Duration};
use url::Url;

/// An HTTP client. Clones share connections, per-origin rate limits and resource limits.
///
/// The client's futures may be dropped at any time: a queued request releases its slot, and an in-flight request is
/// aborted.
#[derive(Clone)]
pub struct Client {
    inner: Arc<Inner>,
}

struct Inner {
    origins: Origins,
    exchanger: Exchanger,
}

/// A client's current resource usage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Holdings {
    /// Number of open connections, including idle ones.
    pub connections: usize,
    /// Number of idle connections.
    pub idle: usize,
    /// Number of tracked origins.
    pub origins: usize,
}

impl Client {
    /// Creates a client that runs on `host` and trusts `roots`.
    ///
    /// # Errors
    /// Returns a [`ConfigError`] that names the invalid setting.
    pub fn new(host: &Host, config: ClientConfig, roots: &Roots) -> Result<Client, ConfigError> {
        let headers = config.check()?;
        let tls = tls::client(host, roots)?;
        let config = Arc::new(config);
        let limits = &config.limits;
        let origins = Origins::new(limits.max_origins, limits.max_per_origin, config.gap);
        let pool = Pool::new(host, config.clone(), tls);
        Ok(Client {
            inner: Arc::new(Inner {
                origins,
                exchanger: Exchanger {
                    host: host.clone(),
                    config,
                    headers,
                    pool,
                },
            }),
        })
    }

    /// Returns the configuration.
    pub fn config(&self) -> &ClientConfig {
        &self.inner.exchanger.config
    }

    /// Returns the host that the client runs on.
    pub fn host(&self) -> &Host {
        &self.inner.exchanger.host
    }

    /// Returns the client's current resource usage.
    pub fn holdings(&self) -> Holdings {
        let pool = &self.inner.exchanger.pool;
        let ConnectionCounts { idle, open } = pool.counts();
        Holdings {
            connections: open,
            idle,
            origins: self.inner.origins.len(),
        }
    }

    /// Sets the minimum interval between the starts of two requests to `origin`, such as a robots.txt crawl delay. It
    /// also applies to requests that are already queued. The setting is dropped when the origin is evicted, which
    /// happens only if it is idle and [`max_origins`](crate::Limits::max_origins) origins are tracked.
    ///
    /// # Errors
    /// Returns [`FetchError::Busy`] if no more origins can be tracked.
    pub fn set_gap(&self, origin: &Origin, gap: Duration) -> Result<(), FetchError> {
        self.inner.origins.set_gap(origin, gap, self.host().now())
    }

    /// Delays all requests to `origin` until the host's monotonic clock reaches `until`, for example to honor
    /// `Retry-After`. Has no effect if a later time is already set.
    ///
    /// # Errors
    /// Returns [`FetchError::Busy`] if no more origins can be tracked.
    pub fn block_until(&self, origin: &Origin, until: Moment) -> Result<(), FetchError> {
        self.inner
            .origins
            .block_until(origin, until, self.host().now())
    }

    /// Sends one request and reads its response. Does not follow redirects or store cookies.
    ///
    /// # Errors
    /// Returns a [`FetchError`] if the request fails. An HTTP error status is not a failure.
    pub fn send<'a>(
        &'a self,
        request: &'a Request,
        choose: &'a (dyn Fn(&Head) -> BodyPolicy + Sync),
    ) -> BoxFuture<'a, Result<Response, FetchError>> {
        self.send_with_cookies(request, None, choose)
    }

    /// As [`Client::send`], with a [`CookieJar::header`](crate::CookieJar::header) after the origin's configured cookies.
    ///
    /// # Errors
    /// Returns a [`FetchError`] if the request fails.
    pub fn send_with_cookies<'a>(
        &'a self,
        request: &'a Request,
        cookies: Option<String>,
        choose: &'a (dyn Fn(&Head) -> BodyPolicy + Sync),
    ) -> BoxFuture<'a, Result<Response, FetchError>> {
        Box::pin(async move {
            let mut headers = request.headers.clone();
            authorize(&mut headers, &request.url);
            let call = Call {
                method: &request.method,
                url: &request.url,
                headers: &headers,
                cookies,
                body: &request.body,
                gap: Duration::ZERO,
            };
            let mut left = self.config().timeouts.total;
            self.hop(&call, choose, &mut left).await
        })
    }

    /// Waits for a slot at the origin, sends one request, and subtracts the time after the wait from `left`. If a
    /// pooled connection turns out to be closed, retries once in a new slot, because the server sees the retry as
    /// another request.
    pub(crate) async fn hop(
        &self,
        call: &Call<'_>,
        choose: &Choose<'_>,
        left: &mut Duration,
    ) -> Result<Response, FetchError> {
        if *call.method == Method::CONNECT {
            return Err(FetchError::InvalidUrl {
                detail: "CONNECT requests are not supported".to_owned(),
            });
        }
        let origin = Origin::of(call.url)?;
        let Inner { origins, exchanger } = &*self.inner;
        let host = &exchanger.host;
        let config = &exchanger.config;
        let queued_at = host.now();
        let politeness = origins.get(&origin, queued_at)?;
        let mut was_stale = false;
        loop {
            let turn = politeness
                .turn(
                    host,
                    call.gap,
                    config.timeouts.queue,
                    config.limits.max_waiting,
                )
                .await?;
            let reservation = if was_stale {
                exchanger.pool.reserve_new().await?
            } else {
                exchanger.pool.reserve(&origin, &politeness).await?
            };
            let mut slot = OriginSlot {
                origin: &origin,
                politeness: &politeness,
                turn,
            };
            let started_at = host.now();
            let exchange = exchanger.exchange(call, &mut slot, reservation, choose);
            let result = host.timeout(*left, Box::pin(exchange)).await;
            *left = left.saturating_sub(host.now().since(started_at));
            return match result {
                Ok(Ok(mut response)) => {
                    response.timings.queue = started_at.since(queued_at);
                    Ok(response)
                }
                Ok(Err(ExchangeError::Stale(_))) if !was_stale => {
                    was_stale = true;
                    continue;
                }
                Ok(Err(ExchangeError::Stale(error) | ExchangeError::Failed(error))) => Err(error),
                Err(_) => Err(FetchError::Timeout {
                    stage: Stage::Total,
                    after: config.timeouts.total,
                }),
            };
        }
    }
}

/// Copies a URL's user name and password into an `Authorization` header, unless that header is already set (RFC 7617).
pub(crate) fn authorize(headers: &mut HeaderMap, url: &Url) {
    let has_credentials = !url.username().is_empty() || url.password().is_some();
    if !has_credentials || headers.contains_key(header::AUTHORIZATION) {
        return;
    }
    let decode = |text: &str| {
        // The URL standard percent-encodes credentials.
        percent_encoding::percent_decode_str(text).collect::<Vec<u8>>()
    };
    let mut pair = decode(url.username());
    pair.push(b':');
    pair.extend(decode(url.password().unwrap_or("")));
    let value = format!("Basic {}", STANDARD.encode(pair));
    if let Ok(mut value) = HeaderValue::from_str(&value) {
        value.set_sensitive(true);
        headers.insert(header::AUTHORIZATION, value);
    }
}
