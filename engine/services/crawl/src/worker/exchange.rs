//! The state of a visit, through which its requests are paced and sent, and its results recorded.

use super::{Running, Session, pacer::Turn, recorder::Recorded};
use crate::rules::host_of;
use holdfast_host::{
    Moment,
    race::{First, first},
};
use holdfast_http::{BodyPolicy, FetchError, Head, Origin, Request, Response, retry_after};
use holdfast_planted::planted;
use holdfast_web::Robots;
use std::{
    future::poll_fn,
    pin::pin,
    sync::{Arc, atomic::AtomicU64},
    task::Poll,
    time::Duration,
};
use tokio::sync::{SemaphorePermit, oneshot};
use url::Url;

/// The minimum backoff after a host fails or requests a delay, and the maximum `Retry-After` that is honored.
pub(super) const BACKOFF: (Duration, Duration) =
    (Duration::from_secs(1), Duration::from_secs(3600));

/// The remaining lease that a request needs to start. After an idle period, the lease could otherwise expire before its
/// renewal, and the cancelled request would be sent again.
const LEASE_MARGIN: Duration = Duration::from_secs(1);

/// The number of bytes to drain from an unneeded body, so that its connection can be reused.
pub(super) const DRAIN_BYTES: u64 = 64 << 10;

/// A visit in progress.
pub(super) struct ActiveVisit<'a> {
    pub session: &'a Session,
    pub job: &'a Arc<Running>,
    pub queue: i64,
    pub began: Moment,
    /// The backoff for the host, in milliseconds. The visit ends once it is nonzero.
    pub backoff: AtomicU64,
}

/// The response to a request, together with the host's permit, which is still held.
pub(super) struct Exchange<'a> {
    /// Counts the request as in flight until its body is read.
    pub permit: SemaphorePermit<'a>,
    pub turn: Turn,
    pub result: Result<Response, FetchError>,
}

impl ActiveVisit<'_> {
    pub fn pause(&self, origin: &Url, robots: &Robots) -> Duration {
        if planted!("crawl-delay-ignored") {
            self.job.rules.pause(origin, &Robots::allow_all()).0
        } else {
            self.job.rules.pause(origin, robots).0
        }
    }

    pub async fn record(&self, recorded: Recorded) {
        let recorded = Recorded {
            job: Some(self.job.clone()),
            ..recorded
        };
        // If the recorder has stopped, this task is about to be aborted.
        let _ = self.session.results.send(recorded).await;
    }

    /// Records results and waits until they and all earlier ones are in the log. Returns false if they never will be.
    pub async fn record_now(&self, recorded: Recorded) -> bool {
        let (done, is_done) = oneshot::channel();
        self.record(Recorded {
            done: Some(done),
            ..recorded
        })
        .await;
        is_done.await.is_ok()
    }

    /// Sends a request once the pacer permits it. Returns `None` if the job has stopped or this node may no longer
    /// crawl.
    pub async fn exchange(
        &self,
        request: &Request,
        pause: Duration,
        choose: &(dyn Fn(&Head) -> BodyPolicy + Sync),
    ) -> Option<Exchange<'_>> {
        let session = self.session;
        let worker = &self.session.worker;
        let mut name = host_of(request.url.as_str()).to_owned();
        if planted!("paced-by-job") {
            name += &self.job.id;
        }
        let mut running = session.running.subscribe();
        let mut lease = session.lease.subscribe();
        let stopped = async {
            drop(
                running
                    .wait_for(|all| !all.contains(&self.job.number))
                    .await,
            )
        };
        let admitted = async {
            let turn = session.pacer.turn(&name, pause).await.ok()?;
            let permit = session.in_flight.acquire().await.ok()?;
            lease
                .wait_for(|until| until.since(worker.host.now()) > LEASE_MARGIN)
                .await
                .ok()?;
            Some((turn, permit))
        };
        let First::Other(Some((turn, permit))) = first(stopped, admitted).await else {
            return None;
        };
        // The HTTP client retries a request that hit a closed connection, so it needs the delay too.
        if !pause.is_zero() && !planted!("paced-by-job") {
            let _ =
                Origin::of(&request.url).and_then(|origin| worker.client.set_gap(&origin, pause));
        }
        let cookies = self
            .job
            .memory
            .cookies(&request.url, worker.host.unix_time());
        let result = self
            .while_leased(worker.client.send_with_cookies(request, cookies, choose))
            .await?;
        if let Ok(response) = &result {
            self.job
                .memory
                .store_cookies(&response.head, worker.host.unix_time());
        }
        Some(Exchange {
            permit,
            turn,
            result,
        })
    }

    /// Cancels a request when the lease expires. The clock is read on every poll, since the process may have been
    /// suspended.
    async fn while_leased<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let host = &self.session.worker.host;
        let mut work = pin!(work);
        let until = || *self.session.lease.borrow();
        let mut alarm = host.clock.sleep_until(until());
        poll_fn(|context| {
            while until() > host.now() {
                if alarm.as_mut().poll(context).is_pending() {
                    return work.as_mut().poll(context).map(Some);
                }
                alarm = host.clock.sleep_until(until());
            }
            Poll::Ready(None)
        })
        .await
    }

    /// Increases the delay if the response shows that the host is overloaded or failing. Returns whether that was the
    /// case.
    pub fn back_off(&self, Exchange { turn, result, .. }: &mut Exchange<'_>) -> bool {
        let retry_after = match result {
            Ok(response) if matches!(response.head.status.as_u16(), 429 | 502..=504) => {
                retry_after(&response.head.headers, self.session.worker.host.unix_time())
            }
            Err(error) if error.is_transient() => None,
            _ => return false,
        };
        let retry_after = retry_after
            .filter(|_| !planted!("crawl-retry-after-ignored"))
            .unwrap_or_default();
        turn.pause = turn.pause.max(retry_after.clamp(BACKOFF.0, BACKOFF.1));
        true
    }
}

/// Returns `Location`, with non-ASCII bytes percent-encoded so that the server gets them back unchanged in any
/// encoding.
pub(super) fn location(head: &Head) -> String {
    let bytes = head
        .headers
        .get("location")
        .map_or(&[][..], |value| value.as_bytes());
    let escaped = |byte: &u8| {
        if byte.is_ascii() {
            char::from(*byte).to_string()
        } else {
            format!("%{byte:02X}")
        }
    };
    bytes.iter().map(escaped).collect()
}
