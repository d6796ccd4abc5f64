//! The abstraction of the operating system that services run on.
//!
//! All code in `engine/` gets time, network, disk, tasks and randomness from a [`Host`], a cheaply cloneable struct of
//! trait objects. The implementation (the operating system through tokio, or the simulator) is chosen once at process
//! start and is invisible to the code above.
//!
//! The main types are [`Host`] and [`Disk`]. The traits are contracts: each method documents its semantics, including
//! short reads, cancellation and connection resets, and every implementation is checked against them by the suite in
//! [`conformance`].
//!
//! This crate is not a runtime. It has no executor, and it reads no clock outside [`tokio_host`].
//!
//! # Examples
//!
//! Write a file durably on the production host, and read it back:
//!
//! ```
//! use holdfast_host::{read_file, tokio_host, write_durably};
//! use std::path::Path;
//!
//! let root = tempfile::tempdir()?;
//! let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
//! let host = tokio_host::host(root.path().to_owned(), runtime.handle().clone());
//!
//! let contents = runtime.block_on(host.blocking(|disk| {
//!     let directory = Path::new("state");
//!     disk.create_dir(directory)?;
//!     write_durably(disk, directory, "term", b"7")?;
//!     read_file(disk, &directory.join("term"), 1024)
//! }))?;
//! assert_eq!(contents, b"7");
//! # Ok::<(), std::io::Error>(())
//! ```

mod clock;
pub mod conformance;
mod contain;
mod disk;
mod entropy;
mod extension;
mod network;
mod probe;
pub mod race;
mod supervisor;
mod tasks;
pub mod tokio_host;

pub use clock::{Clock, Elapsed, Moment, Sleep, UnixTime};
pub use contain::{contained, is_contained, resume_panic};
pub use disk::{
    Disk, Entry, FileId, FrozenFile, OpenMode, is_corruption, read_exact_at, read_file,
    write_all_at, write_durably,
};
pub use entropy::Entropy;
pub use network::{
    DatagramSocket, Datagrams, Listener, ListenerSocket, Network, RawStream, Stream,
};
pub use probe::{InjectedError, Injection, Probe};
pub use supervisor::{Owner, Supervisor};
pub use tasks::{BoxFuture, Execution, Job, TaskControl, TaskEnd, TaskHandle, Tasks};
pub use tokio_host::yield_thread;

use rand_chacha::ChaCha8Rng;
use std::{
    future::{Future, poll_fn},
    pin::pin,
    sync::Arc,
    task::Poll,
    time::Duration,
};
use tokio::sync::oneshot;

const RESULT_SENT: &str = "a job that has returned has sent its result";

/// A handle to the clock, network, disk, tasks and randomness, shared by all services of a process.
///
/// Cloning copies four pointers. All clones see the same clock, the same network interfaces and the same disk.
#[derive(Clone)]
pub struct Host {
    /// Monotonic and wall-clock time.
    pub clock: Arc<dyn Clock>,
    /// Datagrams, streams, listeners and name resolution.
    pub network: Arc<dyn Network>,
    /// Task spawning and disk access.
    pub tasks: Arc<dyn Tasks>,
    /// Random number generators.
    pub entropy: Arc<dyn Entropy>,
}

impl Host {
    /// Reads the monotonic clock.
    pub fn now(&self) -> Moment {
        self.clock.now()
    }

    /// Reads the wall clock, which may jump in either direction.
    pub fn unix_time(&self) -> UnixTime {
        self.clock.unix_time()
    }

    /// Sleeps for at least `duration` on the monotonic clock.
    pub fn sleep(&self, duration: Duration) -> Sleep {
        self.clock
            .sleep_until(self.clock.now().saturating_add(duration))
    }

    /// Runs `future` for at most `duration`, and drops it on timeout.
    pub async fn timeout<F: Future>(
        &self,
        duration: Duration,
        future: F,
    ) -> Result<F::Output, Elapsed> {
        let deadline = self.now().saturating_add(duration);
        let mut future = pin!(future);
        // Most futures finish at their first poll, and never need the timer.
        let mut sleep = None;
        poll_fn(|cx| {
            // A result that is ready at the deadline wins.
            if let Poll::Ready(output) = future.as_mut().poll(cx) {
                return Poll::Ready(Ok(output));
            }
            let sleep = sleep.get_or_insert_with(|| self.clock.sleep_until(deadline));
            sleep.as_mut().poll(cx).map(|()| Err(Elapsed))
        })
        .await
    }

    /// Spawns a named task. Dropping the handle detaches the task; [`TaskHandle::abort`] cancels it at its next await.
    pub fn spawn(
        &self,
        name: &'static str,
        future: impl Future<Output = ()> + Send + 'static,
    ) -> TaskHandle {
        self.tasks.spawn(name, Box::pin(future))
    }

    /// Runs a blocking `job` with access to the disk. This is the only way for async code to access files.
    ///
    /// In production the job runs on the blocking pool. In simulation it runs inline, and the caller then sleeps for
    /// the device time that it used. A started job runs to completion even if the returned future is dropped.
    ///
    /// # Panics
    /// A panic in the job propagates to the caller.
    pub async fn blocking<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut dyn Disk) -> T + Send + 'static,
    ) -> T {
        let (job, result) = with_result(job);
        self.tasks.blocking(job).await;
        result.await.expect(RESULT_SENT)
    }

    /// Like [`blocking`](Host::blocking), but on the thread that `execution` selects.
    pub async fn execute<T: Send + 'static>(
        &self,
        execution: Execution,
        job: impl FnOnce(&mut dyn Disk) -> T + Send + 'static,
    ) -> T {
        let (job, result) = with_result(job);
        let running = match execution {
            Execution::Blocking => self.tasks.blocking(job),
            Execution::Inline => self.tasks.inline(job),
        };
        running.await;
        result.await.expect(RESULT_SENT)
    }

    /// Returns the number of blocking jobs that can compute at the same time.
    pub fn parallelism(&self) -> usize {
        self.tasks.parallelism()
    }

    /// Returns an independent generator for `purpose`. In simulation a purpose yields the same stream for a given node
    /// and incarnation, so that adding a consumer does not affect the others.
    pub fn rng(&self, purpose: &str) -> ChaCha8Rng {
        self.entropy.rng(purpose)
    }
}

/// Boxes a job, and returns the receiver of its result.
fn with_result<T: Send + 'static>(
    job: impl FnOnce(&mut dyn Disk) -> T + Send + 'static,
) -> (Job, oneshot::Receiver<T>) {
    let (send, receive) = oneshot::channel();
    // The caller may have been dropped, in which case the result is discarded.
    (Box::new(move |disk| drop(send.send(job(disk)))), receive)
}
