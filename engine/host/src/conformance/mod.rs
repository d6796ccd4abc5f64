//! The conformance suite for hosts: the contracts of the traits, as assertions.
//!
//! [`checks`] is a table of named checks. Every implementation of [`Host`] runs all of them, each in a task of the host
//! under test, with the runner's own timeout, and without faults or clock steps. A check that finds a violation panics
//! with the violated guarantee.
//!
//! The suite is independent of any runtime: it spawns, sleeps and connects only through the host.

mod clock;
mod datagrams;
mod disk;
mod entropy;
mod files;
mod streams;
mod tasks;
mod transfers;

use crate::{BoxFuture, Host, Stream, TaskEnd};
use std::{
    future::Future,
    net::{IpAddr, SocketAddr},
    path::PathBuf,
    pin::Pin,
    task::Poll,
    time::Duration,
};
use tokio::sync::oneshot;

/// The environment in which the suite runs.
///
/// Files are created under `conformance` in the host's root, which must not exist before the first check. The checks
/// are independent, so they can run in any order or concurrently.
#[derive(Clone)]
pub struct Site {
    /// The host under test. The checks run in its tasks.
    pub host: Host,
    /// An address of that host.
    pub ip: IpAddr,
    /// A second host and its address, for the remote end of streams and datagrams, which runs in that host's tasks. If
    /// `None`, `host` connects to itself.
    pub other: Option<(Host, IpAddr)>,
    /// A name that resolves, and one of its addresses, if the host knows any.
    pub name: Option<(String, IpAddr)>,
}

/// A check. It returns if the host conforms, and panics otherwise.
pub type Check = fn(Site) -> BoxFuture<'static, ()>;

/// Returns all checks, grouped by topic, each with a unique name of the form `topic::what_is_promised`.
pub fn checks() -> Vec<(&'static str, Check)> {
    [
        clock::CHECKS,
        entropy::CHECKS,
        tasks::CHECKS,
        files::CHECKS,
        disk::CHECKS,
        datagrams::CHECKS,
        streams::CHECKS,
        transfers::CHECKS,
    ]
    .concat()
}

/// Builds a topic's table from its check functions.
macro_rules! table {
    ($topic:literal: $($check:ident,)+) => {
        pub(super) const CHECKS: &[(&str, super::Check)] = &[
            $((concat!($topic, "::", stringify!($check)), |site| Box::pin($check(site))),)+
        ];
    };
}
use table;

/// The timeout for an expected event. It is generous, because it only determines when a check gives up.
const TIMEOUT: Duration = Duration::from_secs(20);

impl Site {
    /// Returns the remote host and its address.
    fn far(&self) -> (Host, IpAddr) {
        self.other.clone().unwrap_or((self.host.clone(), self.ip))
    }

    /// Returns an address of the host under test with port 0, which binds any free port.
    fn any_port(&self) -> SocketAddr {
        SocketAddr::new(self.ip, 0)
    }

    /// Creates a private directory for one check on the host under test.
    async fn directory(&self, check: &str) -> PathBuf {
        let path = PathBuf::from("conformance").join(check);
        let target = path.clone();
        self.host
            .blocking(move |disk| disk.create_dir(&target))
            .await
            .expect("create_dir: makes a directory and its parents");
        path
    }

    /// Accepts a stream from the remote host, which runs `far` on its end. Returns the stream and the future of `far`'s
    /// result.
    async fn stream<T, F>(
        &self,
        far: impl FnOnce(Host, Stream) -> F + Send + 'static,
    ) -> (Stream, BoxFuture<'static, T>)
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let network = &self.host.network;
        let mut listener = network
            .listen(self.any_port())
            .await
            .expect("listen: port 0 picks a free one");
        let address = listener.local_addr();
        let (host, _) = self.far();
        let far = on(&host.clone(), async move {
            let stream = host
                .network
                .connect(address)
                .await
                .expect("connect: opens a stream");
            far(host, stream).await
        });
        let (stream, _) = self
            .within_timeout(listener.accept())
            .await
            .expect("accept: the next stream and its far end");
        (stream, far)
    }

    /// Awaits `future`, and panics on timeout.
    async fn within_timeout<F: Future>(&self, future: F) -> F::Output {
        self.host
            .timeout(TIMEOUT, future)
            .await
            .expect("what this check waits for never happened")
    }
}

/// Spawns `work` on `host` immediately, and returns a future of its result.
fn on<T: Send + 'static>(
    host: &Host,
    work: impl Future<Output = T> + Send + 'static,
) -> BoxFuture<'static, T> {
    let (send, receive) = oneshot::channel();
    let task = host.spawn("conformance", async move {
        // The receiver is gone if the check has already failed.
        let _ = send.send(work.await);
    });
    Box::pin(async move {
        assert_eq!(task.await, TaskEnd::Returned, "a task of this check failed");
        receive
            .await
            .expect("a task that returned has sent its result")
    })
}

/// Polls a future once, with the current task's waker.
async fn once<F: Future + ?Sized>(mut future: Pin<&mut F>) -> Poll<F::Output> {
    std::future::poll_fn(|cx| Poll::Ready(future.as_mut().poll(cx))).await
}

/// Returns the byte at `offset` of a test pattern that does not repeat over short distances.
fn pattern(offset: u64) -> u8 {
    let mixed = (offset + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (mixed >> 56) as u8
}

/// Returns `len` bytes of the pattern, starting at `offset`.
fn pattern_from(offset: u64, len: usize) -> Vec<u8> {
    (offset..offset + len as u64).map(pattern).collect()
}
