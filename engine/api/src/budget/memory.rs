//! The memory for requests in flight.
//!
//! Requests reserve from a pool, of which a service may take half of what the other services leave. One request at a time
//! may hold the *overdraft* instead. It lets a request run that is larger than the pool, and prevents a deadlock between
//! requests that each hold a part of what they need. Services take turns for it. Responses that are sent while their
//! client's next message arrives have a second overdraft.

use super::Budgets;
use crate::protocol::problem::{Problem, ProblemKind};
use bytes::Bytes;
use holdfast_host::{
    Host,
    race::{First, first},
};
use holdfast_units::format_bytes;
use std::{
    collections::BTreeMap,
    future::poll_fn,
    pin::pin,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    task::Poll,
    time::Duration,
};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

/// A request that needs no more than this is not counted. The limits on connections and pending requests bound those.
const UNCOUNTED_BYTES: u64 = 64 << 10;
/// A request that needs more than this also takes long to process.
const LARGE_BYTES: u64 = 512 << 10;

/// The memory that a node's requests share. Clones refer to the same budget. The default is unlimited.
#[derive(Clone)]
pub struct MemoryBudget(Arc<Pool>);

struct Pool {
    bytes: u64,
    max_request_bytes: u64,
    timeout: Duration,
    services: Mutex<BTreeMap<&'static str, Share>>,
    released: Notify,
    overdraft: Arc<Semaphore>,
    response_overdraft: Arc<Semaphore>,
    rejections: AtomicU64,
}

/// One service's part of the pool.
struct Share {
    bytes: u64,
    /// Admits one of the service's requests to the queue for the overdraft.
    turn: Arc<Semaphore>,
    /// Admits one of the service's large writes.
    writer: Arc<Semaphore>,
}

impl Default for Share {
    fn default() -> Self {
        Share {
            bytes: 0,
            turn: Arc::new(Semaphore::new(1)),
            writer: Arc::new(Semaphore::new(1)),
        }
    }
}

impl Default for MemoryBudget {
    fn default() -> Self {
        MemoryBudget::new(u64::MAX, u64::MAX, Duration::ZERO)
    }
}

impl MemoryBudget {
    /// Creates a pool of `bytes`. A request waits for up to `timeout`, and may reserve up to `max_request_bytes`.
    pub fn new(bytes: u64, max_request_bytes: u64, timeout: Duration) -> MemoryBudget {
        MemoryBudget(Arc::new(Pool {
            bytes,
            max_request_bytes,
            timeout,
            services: Mutex::default(),
            released: Notify::new(),
            overdraft: Arc::new(Semaphore::new(1)),
            response_overdraft: Arc::new(Semaphore::new(1)),
            rejections: AtomicU64::new(0),
        }))
    }

    /// Returns the bytes of the pool that are reserved.
    pub fn reserved(&self) -> u64 {
        self.0.services().values().map(|share| share.bytes).sum()
    }

    /// Returns the reserved bytes of each service that has used the pool.
    pub fn reserved_by_service(&self) -> Vec<(&'static str, u64)> {
        let services = self.0.services();
        services
            .iter()
            .map(|(service, share)| (*service, share.bytes))
            .collect()
    }

    /// Returns the number of requests that were rejected for lack of memory.
    pub fn rejections(&self) -> u64 {
        self.0.rejections.load(Relaxed)
    }
}

impl Pool {
    fn services(&self) -> MutexGuard<'_, BTreeMap<&'static str, Share>> {
        self.services.lock().expect("no panic under this lock")
    }

    /// Changes one request's part of the pool. Fails, without a change, if that would exceed the service's share.
    fn resize(&self, service: &'static str, from: u64, to: u64) -> bool {
        let mut services = self.services();
        let total: u64 = services.values().map(|share| share.bytes).sum();
        let share = services.entry(service).or_default();
        let left_by_others = self.bytes.saturating_sub(total - share.bytes);
        let requested = (share.bytes - from).saturating_add(to);
        if to > from && requested > left_by_others / 2 {
            return false;
        }

        share.bytes = requested;
        if to < from {
            self.released.notify_waiters();
        }
        true
    }

    async fn overdraft(&self, service: &'static str) -> OwnedSemaphorePermit {
        let turn = self.services().entry(service).or_default().turn.clone();
        let _turn = turn.acquire().await;
        let permit = self.overdraft.clone().acquire_owned().await;
        permit.expect("the semaphore is never closed")
    }
}

/// The memory of one request. Clones refer to the same reservation, which ends when the last one is dropped.
///
/// A request must use a single reservation: a second one could wait for the first.
#[derive(Clone)]
pub struct Reservation(Arc<Reserved>);

struct Reserved {
    pool: Arc<Pool>,
    service: &'static str,
    /// The bytes that the request needs.
    bytes: AtomicU64,
    source: Mutex<Source>,
    /// Whether the request only waits for its body.
    is_receiving: AtomicBool,
}

struct Charged {
    bytes: Bytes,
    _memory: Reservation,
}

impl AsRef<[u8]> for Charged {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Where a request's memory comes from.
enum Source {
    Pool(u64),
    Overdraft(#[expect(dead_code, reason = "it is released on drop")] OwnedSemaphorePermit),
}

impl Reservation {
    /// Creates an empty reservation for a request to `service`.
    pub fn new(host: &Host, service: &'static str) -> Reservation {
        Reservation(Arc::new(Reserved {
            pool: Budgets::of(host).memory.0.clone(),
            service,
            bytes: AtomicU64::new(0),
            source: Mutex::new(Source::Pool(0)),
            is_receiving: AtomicBool::new(false),
        }))
    }

    /// Returns the reserved bytes.
    pub fn bytes(&self) -> u64 {
        self.0.bytes.load(Relaxed)
    }

    /// Whether the request is large enough to delay other tasks on its thread.
    pub(crate) fn is_large(&self) -> bool {
        self.bytes() > LARGE_BYTES
    }

    /// Whether the request's next step should leave the runtime's thread.
    pub(crate) fn needs_own_thread(&self) -> bool {
        self.is_large() && !self.0.is_receiving.load(Relaxed)
    }

    /// Receives the request's body on the runtime's thread. A change of thread for each frame would cost more than the frame.
    pub(crate) async fn receive<F: Future + Unpin>(&self, receiving: F) -> F::Output {
        self.0.is_receiving.store(true, Relaxed);
        let body = receiving.await;
        self.0.is_receiving.store(false, Relaxed);
        if self.is_large() {
            // The dispatcher continues a large request on another thread.
            yield_once().await;
        }
        body
    }

    /// Reserves `bytes` more, and waits briefly if they are not available.
    ///
    /// # Errors
    /// `overloaded` after the timeout, or `too-large` if the node could never provide the total.
    pub async fn grow(&self, host: &Host, bytes: u64) -> Result<(), Problem> {
        let was_large = self.is_large();
        let total = self.bytes().saturating_add(bytes);
        if total > self.0.pool.max_request_bytes {
            return Err(self.too_large(total));
        }
        if !self.0.try_resize(total) {
            let waited = host.timeout(self.0.pool.timeout, Box::pin(self.0.resize(total)));
            waited.await.map_err(|_| self.overloaded())?;
        }

        if self.is_large() && !was_large {
            // The dispatcher continues a large request on another thread.
            yield_once().await;
        }
        Ok(())
    }

    /// Sets the reserved bytes without waiting.
    ///
    /// # Errors
    /// `overloaded` if they are not available.
    pub fn try_set(&self, bytes: u64) -> Result<(), Problem> {
        self.try_set_with(&self.0.pool.overdraft, bytes)
    }

    /// Like [`try_set`](Self::try_set), for a response on a WebSocket. Its client may send a large message meanwhile. With
    /// one overdraft for both, each attempt at that exchange would fail.
    ///
    /// # Errors
    /// `overloaded` if the bytes are not available.
    pub fn try_set_response(&self, bytes: u64) -> Result<(), Problem> {
        self.try_set_with(&self.0.pool.response_overdraft, bytes)
    }

    fn try_set_with(&self, overdraft: &Arc<Semaphore>, bytes: u64) -> Result<(), Problem> {
        let own = &self.0;
        own.repay(bytes);
        if !own.try_resize(bytes) {
            let permit = overdraft.clone().try_acquire_owned();
            own.overdraw(permit.map_err(|_| self.overloaded())?, bytes);
        }
        Ok(())
    }

    /// Raises the reserved bytes to `total` without waiting. Returns `false`, without a change, if that is not possible.
    pub fn try_grow_to(&self, total: u64) -> bool {
        total <= self.bytes() || total <= self.max_bytes() && self.0.try_resize(total)
    }

    /// Lowers the reserved bytes to `total`. Returns the overdraft if the pool can provide them.
    pub fn shrink_to(&self, total: u64) {
        let own = &self.0;
        let total = total.min(self.bytes());
        own.repay(total);
        own.try_resize(total);
    }

    /// Returns the limit of one request's reservation.
    pub fn max_bytes(&self) -> u64 {
        self.0.pool.max_request_bytes
    }

    /// Sets the reserved bytes even if that exceeds the pool, because they are already allocated. Other requests then wait
    /// for them.
    pub fn force(&self, bytes: u64) {
        let own = &self.0;
        if own.try_resize(bytes) {
            return;
        }
        if let Source::Pool(reserved) = &mut *own.source() {
            let mut services = own.pool.services();
            let share = services.entry(own.service).or_default();
            share.bytes = share.bytes - *reserved + bytes;
            *reserved = bytes;
        }
        own.bytes.store(bytes, Relaxed);
    }

    /// Reserves the buffers of a streamed response without waiting. A stream may last long, so it does not take the
    /// overdraft. Instead, the only reservation of a service may exceed the pool.
    ///
    /// # Errors
    /// `overloaded` if the bytes are not available.
    pub fn admit_stream(&self, bytes: u64) -> Result<(), Problem> {
        let own = &self.0;
        if !own.try_resize(bytes) {
            if own.pool.services().entry(own.service).or_default().bytes > 0 {
                return Err(self.overloaded());
            }
            self.force(bytes);
        }
        Ok(())
    }

    /// Keeps the memory reserved until all clones of the result are dropped.
    pub fn attach(self, bytes: Bytes) -> Bytes {
        Bytes::from_owner(Charged {
            bytes,
            _memory: self,
        })
    }

    /// Waits until the service runs no other large write. Returns `None` after the timeout.
    pub(crate) async fn write_turn(&self, host: &Host) -> Option<OwnedSemaphorePermit> {
        let Reserved { pool, service, .. } = &*self.0;
        let writer = pool.services().entry(service).or_default().writer.clone();
        let turn = host.timeout(pool.timeout, writer.acquire_owned()).await;
        turn.ok()?.ok()
    }

    fn overloaded(&self) -> Problem {
        self.0.pool.rejections.fetch_add(1, Relaxed);
        let detail = format!(
            "not enough memory for another `{}` request (limits.request_memory_bytes): retry later",
            self.0.service
        );
        Problem::new(ProblemKind::Overloaded, detail)
    }

    fn too_large(&self, bytes: u64) -> Problem {
        let detail = format!(
            "the request needs about {} of memory, but the limit is {} (half of limits.memory_bytes)",
            format_bytes(bytes),
            format_bytes(self.0.pool.max_request_bytes)
        );
        Problem::new(ProblemKind::TooLarge, detail)
    }
}

impl Reserved {
    fn source(&self) -> MutexGuard<'_, Source> {
        self.source.lock().expect("no panic under this lock")
    }

    fn try_resize(&self, bytes: u64) -> bool {
        let is_counted = bytes > UNCOUNTED_BYTES.min(self.pool.bytes / 256);
        let counted = if is_counted { bytes } else { 0 };
        if let Source::Pool(reserved) = &mut *self.source()
            && *reserved != counted
        {
            if !self.pool.resize(self.service, *reserved, counted) {
                return false;
            }
            *reserved = counted;
        }
        self.bytes.store(bytes, Relaxed);
        true
    }

    async fn resize(&self, bytes: u64) {
        let mut overdraft = pin!(self.pool.overdraft(self.service));
        loop {
            let released = self.pool.released.notified();
            if self.try_resize(bytes) {
                return;
            }
            if let First::Other(permit) = first(released, overdraft.as_mut()).await {
                return self.overdraw(permit, bytes);
            }
        }
    }

    /// Returns the overdraft, if this request holds it and the pool can provide `bytes` instead.
    fn repay(&self, bytes: u64) {
        let is_overdrawn = matches!(*self.source(), Source::Overdraft(_));
        if is_overdrawn && self.pool.resize(self.service, 0, bytes) {
            *self.source() = Source::Pool(bytes);
        }
    }

    fn overdraw(&self, permit: OwnedSemaphorePermit, bytes: u64) {
        self.try_resize(0);
        *self.source() = Source::Overdraft(permit);
        self.bytes.store(bytes, Relaxed);
    }
}

impl Drop for Reserved {
    fn drop(&mut self) {
        self.try_resize(0);
    }
}

async fn yield_once() {
    let mut has_yielded = false;
    poll_fn(|cx| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// Estimates the memory that the structure of a JSON text needs as a tree of values, apart from its strings.
pub fn json_bytes(json: &[u8]) -> u64 {
    let cost = |byte: &u8| match byte {
        // The first node of a B-tree, and the minimum capacity of a vector.
        b'{' => 640,
        b'[' => 144,
        b',' | b':' => 56,
        _ => 0,
    };
    json.iter().map(cost).sum()
}

#[cfg(test)]
#[allow(
    clippy::disallowed_methods,
    reason = "these tests run on the tokio host"
)]
mod tests {
    use super::*;
    use crate::budget::DiskBudget;
    use futures_util::FutureExt;
    use holdfast_host::tokio_host;

    const KIB: u64 = 1 << 10;

    fn host(timeout: Duration) -> Host {
        let host = tokio_host::host(".".into(), tokio::runtime::Handle::current());
        let memory = MemoryBudget::new(1000 * KIB, 2000 * KIB, timeout);
        Budgets::attach(&host, memory, DiskBudget::default())
    }

    async fn reserve(
        host: &Host,
        service: &'static str,
        kib: u64,
    ) -> Result<Reservation, ProblemKind> {
        let reservation = Reservation::new(host, service);
        let grown = reservation.grow(host, kib * KIB).await;
        grown.map(|()| reservation).map_err(|problem| problem.kind)
    }

    #[tokio::test]
    async fn a_service_cannot_take_the_memory_of_another() {
        let host = host(Duration::ZERO);
        let mut reservations = Vec::new();
        while let Ok(reservation) = reserve(&host, "search", 100).await {
            reservations.push(reservation);
        }
        assert_eq!(reservations.len(), 6, "half of the pool, and the overdraft");

        reservations.push(reserve(&host, "kv", 250).await.unwrap());
        let error = |kib| reserve(&host, "kv", kib).map(Result::err);
        assert_eq!(error(100).await, Some(ProblemKind::Overloaded));
        assert_eq!(error(2001).await, Some(ProblemKind::TooLarge));
        assert_eq!(error(1).await, None);

        reservations.clear();
        assert_eq!(Budgets::of(&host).memory.reserved(), 0);
        assert_eq!(error(2000).await, None);
    }

    #[tokio::test]
    async fn concurrently_growing_reservations_do_not_deadlock() {
        let host = host(Duration::from_secs(600));
        let mut reservations = Vec::new();
        for _ in 0..5 {
            reservations.push(reserve(&host, "search", 100).await.unwrap());
        }

        let grow = async |reservation: Reservation| reservation.grow(&host, 900 * KIB).await;
        let grown = futures_util::future::join_all(reservations.into_iter().map(grow)).await;
        assert!(grown.iter().all(Result::is_ok));
    }

    #[tokio::test]
    async fn services_take_turns_for_the_overdraft() {
        let host = host(Duration::from_secs(600));
        // Each needs more than half of the pool, but is not large, so that it completes in one poll.
        let running = reserve(&host, "search", 501).await;
        let mut waiting =
            ["search", "search", "columns"].map(|service| Box::pin(reserve(&host, service, 501)));
        let mut poll = || waiting.each_mut().map(FutureExt::now_or_never);
        assert!(poll().iter().all(Option::is_none));

        drop(running);
        let [next, ..] = poll();
        drop(next.expect("the first in the queue"));
        assert!(waiting[1].as_mut().now_or_never().is_none());
        assert!(waiting[2].as_mut().now_or_never().is_some());
    }

    #[tokio::test]
    async fn one_message_and_one_response_may_exceed_the_pool_together() {
        let host = host(Duration::ZERO);
        let [message, response, other] = [(); 3].map(|()| Reservation::new(&host, "documents"));
        assert!(response.try_set_response(1500 * KIB).is_ok());
        assert!(message.try_set(1500 * KIB).is_ok());
        assert!(other.try_set(1500 * KIB).is_err());
        assert!(other.try_set_response(1500 * KIB).is_err());

        drop(response);
        assert!(other.try_set_response(1500 * KIB).is_ok());
    }

    #[tokio::test]
    async fn forced_reservation_is_charged_until_the_response_is_dropped() {
        let host = host(Duration::ZERO);
        let _overdraft = reserve(&host, "search", 900).await.unwrap();
        let memory = reserve(&host, "search", 100).await.unwrap();
        assert!(!memory.try_grow_to(700 * KIB));

        memory.force(700 * KIB);
        let response = memory.attach(Bytes::new());
        assert_eq!(Budgets::of(&host).memory.reserved(), 700 * KIB);
        let next = reserve(&host, "search", 100).await;
        assert_eq!(next.err(), Some(ProblemKind::Overloaded));

        drop(response);
        assert_eq!(Budgets::of(&host).memory.reserved(), 0);
    }

    #[tokio::test]
    async fn large_reads_fail_while_earlier_responses_are_unsent() {
        let host = host(Duration::ZERO);
        let read =
            |bytes: u64| super::super::charge_read(&host, "kv", vec![0; bytes as usize].into());
        let unsent = read(1500 * KIB).unwrap();
        assert_eq!(read(1500 * KIB).unwrap_err().kind, ProblemKind::Overloaded);
        assert!(read(KIB).is_ok());

        drop(unsent);
        assert!(read(1500 * KIB).is_ok());
    }

    #[tokio::test]
    async fn only_one_stream_may_exceed_the_pool_and_the_overdraft_stays_available() {
        let host = host(Duration::ZERO);
        let [first, second] = [(); 2].map(|()| Reservation::new(&host, "results"));
        first.admit_stream(1500 * KIB).unwrap();
        let rejected = second.admit_stream(100 * KIB).unwrap_err();
        assert_eq!(rejected.kind, ProblemKind::Overloaded);
        assert!(reserve(&host, "kv", 100).await.is_ok());

        drop(first);
        second.admit_stream(100 * KIB).unwrap();
        assert_eq!(Budgets::of(&host).memory.reserved(), 100 * KIB);
    }

    #[tokio::test]
    async fn a_response_returns_the_overdraft_once_it_fits_the_pool() {
        let host = host(Duration::ZERO);
        let first = reserve(&host, "documents", 900).await.unwrap();
        let second = Reservation::new(&host, "documents");
        assert!(second.try_set(900 * KIB).is_err());

        first.try_set(100 * KIB).unwrap();
        assert!(second.try_set(900 * KIB).is_ok());
        assert_eq!(Budgets::of(&host).memory.reserved(), 100 * KIB);
    }
}
