//! The Watch service: one task per stream, and one that feeds all of the node's watchers.

use super::{Caller, Etcd, RETRY, Reply, ResponseSender, grpc::Requests, locked};
use crate::etcd::{
    check::span,
    command::read,
    users::Principal,
    watchers::{Watchers, checked_keys, reason},
};
use bytes::Bytes;
use holdfast_etcd::{Error, messages::*};
use holdfast_host::race::{First, first};
use holdfast_kv_core::KeyRange;
use std::sync::{Arc, MutexGuard};
use tokio::sync::{Notify, mpsc};

/// The maximum number of requests that a stream handles before it sends responses.
const REQUESTS: usize = 256;

/// A stream of watchers. Dropping it cancels them.
pub(super) struct Stream {
    etcd: Etcd,
    number: u64,
    wake: Arc<Notify>,
}

impl Drop for Stream {
    fn drop(&mut self) {
        // A second panic during unwinding would abort the process.
        super::locked_after_panic(&self.etcd.watchers).close(self.number);
    }
}

impl Stream {
    pub fn open(etcd: &Etcd, principal: Principal) -> Stream {
        let wake = Arc::new(Notify::new());
        Stream {
            number: locked(&etcd.watchers).open(principal, wake.clone()),
            etcd: etcd.clone(),
            wake,
        }
    }

    fn watchers(&self) -> MutexGuard<'_, Watchers> {
        locked(&self.etcd.watchers)
    }

    /// Creates a watcher for the node's own use.
    pub fn follow(&self, keys: KeyRange, request: WatchCreateRequest) {
        let mut watchers = self.watchers();
        watchers.create(self.number, keys, request, self.etcd.parts.pulse.revision());
        self.etcd.feed();
    }

    /// Waits for responses and returns them as the bytes of a gRPC stream. Cancellation safe.
    pub async fn responses(&self) -> Result<Vec<Bytes>, Error> {
        loop {
            let (outbox, is_behind) = self.watchers().take(self.number);
            if outbox.bytes() > 0 {
                return Ok(outbox.into_chunks(self.etcd.header(0)));
            }
            if !is_behind {
                self.wake.notified().await;
                continue;
            }
            match self.etcd.local().await {
                Ok(store) => self.watchers().catch_up(self.number, &store),
                Err(error) if error == Error::TOO_MANY_REQUESTS => {
                    self.etcd.host.sleep(RETRY).await
                }
                Err(error) => return Err(error),
            }
        }
    }

    fn handle(&self, caller: &Caller, request: WatchRequest) {
        let mut watchers = self.watchers();
        // Read under the lock, so that it is at least the revision delivered to the watchers.
        let now = self.etcd.parts.pulse.revision();
        if let Some(mut create) = request.create_request {
            // Copy the bounds, so that they do not pin the connection's buffer.
            let key = match &std::mem::take(&mut create.key)[..] {
                [] => Bytes::from_static(&[0]),
                key => Bytes::copy_from_slice(key),
            };
            let end = Bytes::copy_from_slice(&std::mem::take(&mut create.range_end));
            let keys = span(&key, &end);
            let users = self.etcd.parts.pulse.users();
            watchers.check_rights(&users);
            let checked = checked_keys(&keys);
            let is_allowed = users.rights(&caller.principal).map(|rights| {
                rights.is_none_or(|granted| granted.cover(PermissionType::READ, &checked))
                    && caller.has_scope(PermissionType::READ, &keys)
            });
            match is_allowed {
                Ok(true) => watchers.create(self.number, keys, create, now),
                Err(error) if error == Error::INVALID_TOKEN => {
                    watchers.reject(self.number, reason(&error), now);
                }
                _ => watchers.reject(self.number, reason(&Error::PERMISSION_DENIED), now),
            }
        } else if let Some(WatchCancelRequest { watch_id }) = request.cancel_request {
            let response = WatchResponse {
                watch_id,
                ..WatchResponse::default()
            };
            watchers.cancel(self.number, response, now);
        } else if request.progress_request.is_some() {
            watchers.request_progress(self.number, now);
        }
    }

    /// Alternates between handling requests and sending responses. If the client stops reading, its requests are not
    /// handled.
    async fn serve(
        &self,
        caller: &Caller,
        mut requests: Requests,
        out: &ResponseSender,
    ) -> Result<(), Error> {
        let host = &self.etcd.host;
        let interval = self.etcd.parts.config.progress_interval;
        let mut is_open = true;
        let mut tick = host.sleep(interval);
        loop {
            let next_request = async {
                if is_open {
                    requests.next().await
                } else {
                    std::future::pending().await
                }
            };
            match first(first(next_request, &mut tick), self.responses()).await {
                First::One(First::One(request)) => {
                    // A client that has half-closed the stream still receives its events.
                    let mut request = request?;
                    is_open = request.is_some();
                    for handled in 1..=REQUESTS {
                        let Some(bytes) = request.take() else { break };
                        self.handle(caller, read(&bytes)?);
                        if handled < REQUESTS {
                            request = requests.waiting().await?;
                        }
                    }
                    self.etcd.feed();
                    let (outbox, _) = self.watchers().take(self.number);
                    send(out, outbox.into_chunks(self.etcd.header(0))).await?;
                }
                First::One(First::Other(())) => {
                    self.watchers().notify(self.number);
                    tick = host.sleep(interval);
                }
                First::Other(chunks) => send(out, chunks?).await?,
            }
        }
    }
}

/// Sends response chunks at the client's pace.
pub(super) async fn send(
    out: &ResponseSender,
    chunks: impl IntoIterator<Item = Bytes>,
) -> Result<(), Error> {
    for chunk in chunks {
        out.send(Ok(chunk)).await.map_err(|_| Error::STOPPED)?;
    }
    Ok(())
}

impl Etcd {
    /// Runs a stream in its own task until the work completes, the client disconnects, or the call is no longer
    /// allowed.
    pub(super) fn stream<F: Future<Output = Result<(), Error>> + Send + 'static>(
        &self,
        name: &'static str,
        caller: Caller,
        work: impl FnOnce(Etcd, Caller, ResponseSender) -> F,
    ) -> Result<Reply, Error> {
        if self.parts.backend.listeners.are_closing() {
            return Err(Error::STOPPED);
        }
        let (out, chunks) = mpsc::channel(1);
        let work = Box::pin(work(self.clone(), caller.clone(), out.clone()));
        let etcd = self.clone();
        self.host.spawn(name, async move {
            let work = etcd.while_allowed(&caller, work);
            if let First::One(Err(error)) = first(work, out.closed()).await {
                // The client may have disconnected.
                let _ = out.send(Err(error)).await;
            }
        });
        Ok(Reply::Many(chunks))
    }

    pub(super) fn watch(&self, caller: Caller, requests: Requests) -> Result<Reply, Error> {
        self.stream("etcd-watch", caller, async |etcd, caller, out| {
            let stream = Stream::open(&etcd, caller.principal.clone());
            stream.serve(&caller, requests, &out).await
        })
    }

    /// Wakes the task that feeds the watchers, starting it if necessary.
    fn feed(&self) {
        let wake = self.feeder.get_or_init(|| {
            let wake = Arc::new(Notify::new());
            self.host
                .spawn("etcd-feed", self.clone().feed_watchers(wake.clone()));
            wake
        });
        wake.notify_one();
    }

    /// Delivers each applied state to the watchers, with one read for all of them. Runs until the replica stops.
    async fn feed_watchers(self, wake: Arc<Notify>) {
        let pulse = &self.parts.pulse;
        let mut applied = self.parts.replica.applied();
        while !matches!(
            first(applied.changed(), wake.notified()).await,
            First::One(Err(_))
        ) {
            if !locked(&self.watchers).lag(pulse.revision(), &pulse.users()) {
                continue;
            }
            match self.local().await {
                Ok(store) => locked(&self.watchers).advance(&store),
                Err(_) => {
                    self.host.sleep(RETRY).await;
                    wake.notify_one();
                }
            }
        }
    }
}
