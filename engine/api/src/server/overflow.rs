//! Connections beyond a server's limit. They are accepted so that probes are answered; their other requests wait until a
//! slot is free. When there are too many, the oldest is closed.

use super::Connection;
use crate::{
    protocol::problem::{Problem, ProblemKind},
    server::{body::ReplyBody, handler::Handler},
};
use futures_util::{FutureExt, future::maybe_done};
use holdfast_host::{
    BoxFuture, Stream,
    race::{First, first},
};
use http::{HeaderValue, Request, Response, Version, header};
use hyper::body::Incoming;
use std::{
    collections::VecDeque,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::sync::{Semaphore, oneshot, watch};

/// The maximum number of connections beyond the limit.
const MAX_CONNECTIONS: usize = 64;
/// The time that an evicted connection gets to send its response.
const EVICTION_GRACE: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Admission {
    Waiting,
    Admitted,
    Evicted,
}

/// The connections that wait for a slot.
pub(super) struct Overflow {
    slots: Arc<Semaphore>,
    permits: Arc<Semaphore>,
    /// One sender per connection, oldest first. Dropping it evicts the connection.
    evictions: VecDeque<oneshot::Sender<()>>,
}

impl Overflow {
    pub fn new(slots: Arc<Semaphore>) -> Overflow {
        Overflow {
            slots,
            permits: Arc::new(Semaphore::new(MAX_CONNECTIONS)),
            evictions: VecDeque::new(),
        }
    }

    /// Starts serving a connection, after making room for it.
    pub async fn serve(&mut self, mut connection: Connection, stream: Stream, peer: SocketAddr) {
        self.evictions.retain(|eviction| !eviction.is_closed());
        if self.permits.available_permits() == 0 {
            self.evictions.pop_front();
        }
        let permit = self.permits.clone().acquire_owned().await;
        let (eviction, evicted) = oneshot::channel();
        self.evictions.push_back(eviction);

        let gate = Arc::new(Gate {
            handler: connection.handler,
            admission: watch::Sender::new(Admission::Waiting),
            has_request: AtomicBool::new(false),
        });
        connection.handler = gate.clone();

        // The first poll joins the queue. If the task did that, a later connection could take the next free slot.
        let mut slot = Box::pin(maybe_done(self.slots.clone().acquire_owned()));
        slot.as_mut().now_or_never();

        let host = connection.host.clone();
        host.clone().spawn("http-connection", async move {
            let admit = async {
                match first(slot.as_mut(), evicted).await {
                    First::One(()) => {
                        drop(permit);
                        gate.admission.send_replace(Admission::Admitted);
                        std::future::pending().await
                    }
                    First::Other(_) if gate.has_request.load(Ordering::Relaxed) => {
                        gate.admission.send_replace(Admission::Evicted);
                        host.sleep(EVICTION_GRACE).await;
                    }
                    First::Other(_) => {}
                }
            };
            first(Box::pin(connection.serve(stream, peer)), admit).await;
        });
    }
}

/// The handler of one such connection.
struct Gate {
    handler: Arc<dyn Handler>,
    admission: watch::Sender<Admission>,
    has_request: AtomicBool,
}

impl Handler for Gate {
    fn handle(
        &self,
        request: Request<Incoming>,
        remote: SocketAddr,
    ) -> BoxFuture<'_, Response<ReplyBody>> {
        self.has_request.store(true, Ordering::Relaxed);
        Box::pin(async move {
            let is_http1 = request.version() <= Version::HTTP_11;
            let is_probe = self.handler.is_probe(request.uri().path());
            let mut admission = self.admission.subscribe();
            let decided = admission.wait_for(|state| is_probe || *state != Admission::Waiting);
            let admission = *decided.await.expect("the sender is in `self`");

            let mut response = if is_probe || admission == Admission::Admitted {
                self.handler.handle(request, remote).await
            } else {
                let detail = "too many connections (limits.connections): retry later";
                Problem::new(ProblemKind::Overloaded, detail)
                    .into_response_for(request.uri().path(), request.headers())
            };
            if is_http1 && admission != Admission::Admitted {
                let close = HeaderValue::from_static("close");
                response.headers_mut().insert(header::CONNECTION, close);
            }
            response
        })
    }
}
