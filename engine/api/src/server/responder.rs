//! Passes the requests of one connection to the handler.

use crate::{
    protocol::{
        problem::{Problem, ProblemKind},
        time::http_date,
    },
    server::{body::ReplyBody, handler::Handler, tls::ClientName},
};
use holdfast_host::{BoxFuture, Host};
use http::{HeaderValue, Request, Response, header};
use hyper::body::Incoming;
use std::{
    convert::Infallible,
    net::SocketAddr,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};

/// The state that the requests of a connection share.
pub(super) struct Responder {
    host: Host,
    handler: Arc<dyn Handler>,
    max_head_bytes: usize,
    peer: SocketAddr,
    name: Option<ClientName>,
    has_request: AtomicBool,
    /// The last `Date` header, and the second that it shows.
    date: Mutex<Option<(u64, HeaderValue)>>,
}

impl Responder {
    pub fn new(
        host: &Host,
        handler: Arc<dyn Handler>,
        max_head_bytes: usize,
        peer: SocketAddr,
        name: Option<ClientName>,
    ) -> Responder {
        Responder {
            host: host.clone(),
            handler,
            max_head_bytes,
            peer,
            name,
            has_request: AtomicBool::new(false),
            date: Mutex::default(),
        }
    }

    /// Whether any request has arrived.
    pub fn has_request(&self) -> bool {
        self.has_request.load(Ordering::Relaxed)
    }

    /// Starts to handle a request. The future does not hold it, so hyper has little to move.
    pub fn respond(
        &self,
        request: Request<Incoming>,
    ) -> impl Future<Output = Result<Response<ReplyBody>, Infallible>> {
        self.has_request.store(true, Ordering::Relaxed);
        let response = self.handle(request);
        async move {
            let mut response = response.await;
            if !matches!(response.body(), ReplyBody::Grpc(_)) {
                response.headers_mut().insert(header::DATE, self.date());
            }
            Ok(response)
        }
    }

    fn handle(&self, mut request: Request<Incoming>) -> BoxFuture<'_, Response<ReplyBody>> {
        let bytes = head_bytes(&request);
        let limit = self.max_head_bytes;
        if bytes > limit {
            let detail =
                format!("path, query and headers are {bytes} bytes long; the maximum is {limit}");
            let response = Problem::new(ProblemKind::HeadersTooLarge, detail)
                .into_response_for(request.uri().path(), request.headers());
            return Box::pin(std::future::ready(response));
        }

        if let Some(name) = &self.name {
            request.extensions_mut().insert(name.clone());
        }
        self.handler.handle(request, self.peer)
    }

    fn date(&self) -> HeaderValue {
        let now = self.host.unix_time();
        let second = now.as_nanos() / 1_000_000_000;
        let mut cached = self.date.lock().unwrap_or_else(PoisonError::into_inner);
        cached.take_if(|(cached_second, _)| *cached_second != second);
        let (_, date) = cached.get_or_insert_with(|| {
            let date = HeaderValue::from_str(&http_date(now)).expect("a date is ASCII");
            (second, date)
        });
        date.clone()
    }
}

fn head_bytes(request: &Request<Incoming>) -> usize {
    let target = request.uri().path_and_query();
    let headers = request.headers().iter();
    target.map_or(0, |target| target.as_str().len())
        + headers
            .map(|(name, value)| name.as_str().len() + value.len() + 4)
            .sum::<usize>()
}
