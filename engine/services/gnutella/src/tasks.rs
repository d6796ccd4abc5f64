//! Tasks that end with the service, and waiting for conditions.

use holdfast_host::{Host, TaskHandle, race::first};
use std::sync::{
    Arc, Mutex, MutexGuard, PoisonError,
    atomic::{AtomicBool, Ordering},
};
use tokio::sync::Notify;

/// Ignores poisoning: destructors lock too, and a second panic during unwinding would abort the process.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Waits until `check` returns something. Code that changes its result calls `changed.notify_waiters()`.
pub(crate) async fn until<T>(changed: &Notify, mut check: impl FnMut() -> Option<T>) -> T {
    loop {
        let notified = changed.notified();
        if let Some(found) = check() {
            return found;
        }
        notified.await;
    }
}

/// A one-shot flag that tasks can wait for. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Signal(Arc<(AtomicBool, Notify)>);

impl Signal {
    pub fn raise(&self) {
        self.0.0.store(true, Ordering::SeqCst);
        self.0.1.notify_waiters();
    }

    pub fn is_raised(&self) -> bool {
        self.0.0.load(Ordering::SeqCst)
    }

    pub async fn raised(&self) {
        until(&self.0.1, || self.is_raised().then_some(())).await;
    }

    /// Starts a task that ends at its next await after the flag is raised.
    pub fn spawn(
        &self,
        host: &Host,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> TaskHandle {
        let signal = self.clone();
        let task = Box::pin(task);
        host.spawn(name, async move {
            first(signal.raised(), task).await;
        })
    }
}

/// A task that is aborted when this is dropped.
pub(crate) struct AbortOnDrop(pub TaskHandle);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}
