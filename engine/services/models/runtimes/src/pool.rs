//! A pool of resources that serve one caller at a time.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// A pool that lends each caller its own item, so that no caller waits. It grows to the peak number of concurrent
/// callers.
pub(crate) struct IdlePool<T>(Mutex<Vec<T>>);

impl<T> IdlePool<T> {
    /// Creates a pool with the given idle items.
    pub(crate) fn new(idle: Vec<T>) -> IdlePool<T> {
        IdlePool(Mutex::new(idle))
    }

    /// Runs `work` with the most recently returned item, whose caches are warm, or with a new one if all are in use. If
    /// `work` panics, the item is dropped.
    pub(crate) fn lend<R, E>(
        &self,
        make: impl FnOnce() -> Result<T, E>,
        work: impl FnOnce(&mut T) -> Result<R, E>,
    ) -> Result<R, E> {
        let spare = self.idle().pop();
        let mut item = spare.map_or_else(make, Ok)?;
        let result = work(&mut item);
        self.idle().push(item);
        result
    }

    fn idle(&self) -> MutexGuard<'_, Vec<T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
