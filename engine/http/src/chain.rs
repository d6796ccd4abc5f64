//! Redirect chains.

use crate::{
    BodyPolicy, Client, CookieJar, FetchError, Head, Request, Response, Timings,
    client::authorize,
    exchange::{Call, Choose},
};
use bytes::Bytes;
use holdfast_host::BoxFuture;
use holdfast_planted::planted;
use http::{HeaderMap, Method, StatusCode, header};
use std::{
    collections::BTreeSet,
    net::SocketAddr,
    sync::{Mutex, PoisonError},
    time::Duration,
};
use thiserror::Error;
use url::Url;

/// Maximum number of characters of an invalid `Location` to include in an error.
const MAX_QUOTED_CHARS: usize = 200;

/// An admission check that runs before every hop, including the first. This is where robots.txt is enforced.
///
/// Time spent in the gate does not count towards the client's timeouts; the gate has its own.
pub trait Gate: Send + Sync {
    /// Checks whether `hop` may be fetched.
    fn admit<'a>(&'a self, hop: &'a Url) -> BoxFuture<'a, Result<(), GateError>>;

    /// Returns the minimum interval between the start of the previous request to the hop's origin and the start of the
    /// hop. Called after `admit`. If the origin's own gap is longer, that applies instead.
    fn gap(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns whether to follow a redirect with a valid target, given the chain's cookies so far. If not, the chain
    /// ends with the redirect as both its response and its last hop.
    fn follows(&self, _hop: &Hop, _cookies: &CookieJar) -> bool {
        true
    }
}

/// A gate that admits every hop.
#[derive(Clone, Copy, Debug, Default)]
pub struct OpenGate;

impl Gate for OpenGate {
    fn admit<'a>(&'a self, _hop: &'a Url) -> BoxFuture<'a, Result<(), GateError>> {
        Box::pin(std::future::ready(Ok(())))
    }
}

/// The reason a gate rejected a hop.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{detail}")]
pub struct GateError {
    /// A stable, machine-readable name.
    pub name: &'static str,
    /// A human-readable description.
    pub detail: String,
}

/// A redirect that was followed, or that ended the chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hop {
    /// The requested URL.
    pub url: Url,
    /// The response status.
    pub status: StatusCode,
    /// The `Location` header as received. Invalid UTF-8 is decoded as Latin-1.
    pub location: String,
    /// The resolved target, including any inherited fragment, or `None` if the location is invalid.
    pub target: Option<Url>,
    /// Whether the redirect is permanent (301 or 308), so that links should be updated to the target.
    pub is_permanent: bool,
    /// The server's address.
    pub remote: SocketAddr,
    /// The timings of the request.
    pub timings: Timings,
}

/// The result of following a redirect chain.
#[derive(Clone, Debug)]
pub struct Fetched {
    /// The redirects, in order.
    pub hops: Vec<Hop>,
    /// The last URL requested.
    pub url: Url,
    /// The cookies collected along the chain.
    pub cookies: CookieJar,
    /// The final response head. It is set even if the body could not be read, which shows that the page exists.
    pub head: Option<Head>,
    /// The final response, or the error that ended the chain.
    pub outcome: Result<Response, FetchError>,
}

impl Client {
    /// Sends a request and follows its redirects; see [`Fetched`]. Every hop, including the first, is
    /// checked by `gate`. `choose` is not called for redirects, whose bodies are not read.
    pub fn fetch<'a>(
        &'a self,
        request: &'a Request,
        gate: &'a dyn Gate,
        choose: &'a (dyn Fn(&Head) -> BodyPolicy + Sync),
    ) -> BoxFuture<'a, Fetched> {
        Box::pin(async move { follow(self, request, gate, choose).await })
    }
}

async fn follow(
    client: &Client,
    request: &Request,
    gate: &dyn Gate,
    choose: &Choose<'_>,
) -> Fetched {
    let mut chain = Chain {
        client,
        hops: Vec::new(),
        cookies: CookieJar::new(),
        seen: BTreeSet::new(),
        method: request.method.clone(),
        url: request.url.clone(),
        headers: request.headers.clone(),
        body: request.body.clone(),
    };
    authorize(&mut chain.headers, &request.url);
    let last = Mutex::new(None);
    let outcome = chain
        .run(gate, &|head: &Head| {
            *last.lock().unwrap_or_else(PoisonError::into_inner) = Some(head.clone());
            choose(head)
        })
        .await;
    Fetched {
        hops: chain.hops,
        url: chain.url,
        cookies: chain.cookies,
        head: last.into_inner().unwrap_or_else(PoisonError::into_inner),
        outcome,
    }
}

struct Chain<'a> {
    client: &'a Client,
    hops: Vec<Hop>,
    cookies: CookieJar,
    /// The method, URL without fragment, and cookies of each request. A repeated request indicates a redirect loop.
    seen: BTreeSet<(String, String, Option<String>)>,
    method: Method,
    url: Url,
    headers: HeaderMap,
    body: Bytes,
}

impl Chain<'_> {
    async fn run(&mut self, gate: &dyn Gate, choose: &Choose<'_>) -> Result<Response, FetchError> {
        let limit = self.client.config().limits.max_redirects;
        let mut left = self.client.config().timeouts.total;
        let choose = |head: &Head| match location(head) {
            Some(_) => BodyPolicy::Discard,
            None => choose(head),
        };
        loop {
            let cookies = self.next_cookies()?;
            gate.admit(&self.url)
                .await
                .map_err(FetchError::NotAdmitted)?;
            let call = Call {
                method: &self.method,
                url: &self.url,
                headers: &self.headers,
                cookies,
                body: &self.body,
                gap: gate.gap(),
            };
            let response = self.client.hop(&call, &choose, &mut left).await?;
            let now = self.client.host().unix_time();
            self.cookies.store(&self.url, &response.head.headers, now);
            let Some(location) = location(&response.head) else {
                return Ok(response);
            };
            let target = resolve(&self.url, &location, &response.head);
            self.hops.push(Hop {
                url: self.url.clone(),
                status: response.head.status,
                location,
                target: target.as_ref().ok().cloned(),
                is_permanent: matches!(response.head.status.as_u16(), 301 | 308),
                remote: response.remote,
                timings: response.timings,
            });
            let target = target?;
            if self.hops.len() > limit {
                return Err(FetchError::TooManyRedirects { limit });
            }
            if let Some(hop) = self.hops.last()
                && !gate.follows(hop, &self.cookies)
            {
                return Ok(response);
            }
            self.redirect_to(target, response.head.status);
        }
    }

    /// Returns the cookies for the next request, or a redirect loop error if the same request was already sent with the
    /// same cookies.
    fn next_cookies(&mut self) -> Result<Option<String>, FetchError> {
        let now = self.client.host().unix_time();
        let cookies = self.cookies.header(&self.url, now);
        let without_fragment = &self.url[..url::Position::AfterQuery];
        let with = if planted!("loop-without-cookies") {
            None
        } else {
            cookies.clone()
        };
        let key = (self.method.to_string(), without_fragment.to_owned(), with);
        if self.seen.insert(key) {
            Ok(cookies)
        } else {
            Err(FetchError::RedirectLoop {
                url: Box::new(self.url.clone()),
            })
        }
    }

    /// Updates the request to follow a redirect (RFC 9110, section 15.4).
    fn redirect_to(&mut self, target: Url, status: StatusCode) {
        let becomes_get = match status.as_u16() {
            303 => self.method != Method::HEAD,
            // This is the traditional behavior of user agents, and the RFC allows it.
            301 | 302 => self.method == Method::POST,
            _ => false,
        };
        if becomes_get {
            self.method = Method::GET;
            self.body = Bytes::new();
            for name in [
                header::CONTENT_TYPE,
                header::CONTENT_ENCODING,
                header::CONTENT_LANGUAGE,
                header::CONTENT_LOCATION,
            ] {
                self.headers.remove(name);
            }
        }
        // Preconditions apply only to the originally requested resource.
        for name in [
            header::IF_MATCH,
            header::IF_NONE_MATCH,
            header::IF_MODIFIED_SINCE,
            header::IF_UNMODIFIED_SINCE,
            header::IF_RANGE,
        ] {
            self.headers.remove(name);
        }
        if self.url.origin() != target.origin() {
            self.headers.remove(header::AUTHORIZATION);
        }
        if self.url.scheme() == "https" && target.scheme() == "http" {
            self.headers.remove(header::REFERER);
        }
        self.url = target;
    }
}

/// Returns the `Location` of a response whose status is a followable redirect. If there are several, the first is used,
/// as in browsers.
fn location(head: &Head) -> Option<String> {
    if !matches!(head.status.as_u16(), 301 | 302 | 303 | 307 | 308) {
        return None;
    }
    let bytes = head.headers.get(header::LOCATION)?.as_bytes();
    Some(match std::str::from_utf8(bytes) {
        Ok(text) => text.to_owned(),
        Err(_) => bytes.iter().copied().map(char::from).collect(),
    })
}

fn resolve(base: &Url, location: &str, head: &Head) -> Result<Url, FetchError> {
    let bad = |detail: String| FetchError::BadRedirect {
        location: location.chars().take(MAX_QUOTED_CHARS).collect(),
        detail,
    };
    let mut all = head.headers.get_all(header::LOCATION).iter();
    let first = all.next();
    if all.any(|other| Some(other) != first) {
        return Err(bad("multiple conflicting `Location` headers".to_owned()));
    }
    let mut target = base
        .join(location)
        .map_err(|error| bad(error.to_string()))?;
    if !matches!(target.scheme(), "http" | "https") {
        return Err(FetchError::RedirectScheme {
            scheme: target.scheme().to_owned(),
        });
    }
    // Strip credentials, or a server could make clients authenticate to another site. These calls cannot fail on a URL
    // with a host.
    let _ = target.set_username("");
    let _ = target.set_password(None);
    // RFC 9110, section 10.2.2.
    if target.fragment().is_none() {
        target.set_fragment(base.fragment());
    }
    Ok(target)
}
