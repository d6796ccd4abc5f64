//! Things that serve one caller at a time.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Lends each caller a thing of its own, so that nobody waits. It holds as many as were ever in use at once.
pub(crate) struct IdlePool<T>(Mutex<Vec<T>>);

impl<T> IdlePool<T> {
    /// Begins with these.
    pub(crate) fn new(idle: Vec<T>) -> IdlePool<T> {
        IdlePool(Mutex::new(idle))
    }

    /// Does `work` with the thing that came back last, whose caches are warm, or with a new one if all are in use. A panic
    /// of `work` drops the thing.
    pub(crate) fn lend<R, E>(
        &self,
        make: impl FnOnce() -> Result<T, E>,
        work: impl FnOnce(&mut T) -> Result<R, E>,
    ) -> Result<R, E> {
        let spare = self.idle().pop();
        let mut thing = spare.map_or_else(make, Ok)?;
        let result = work(&mut thing);
        self.idle().push(thing);
        result
    }

    fn idle(&self) -> MutexGuard<'_, Vec<T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
