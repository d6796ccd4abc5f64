//! Cancels searches whose caller is no longer waiting.

use crate::Error;
use std::sync::Weak;

scoped_tls_hkt::scoped_thread_local!(static WAITING: Weak<()>);

/// Runs searches, which fail at their next clause or bucket once `waiting` is dropped.
pub fn with_cancellation<T>(waiting: &Weak<()>, work: impl FnOnce() -> T) -> T {
    WAITING.set(waiting, work)
}

/// Fails if the caller of the current search is no longer waiting.
pub fn check() -> Result<(), Error> {
    if WAITING.is_set() && WAITING.with(Weak::strong_count) == 0 {
        Err(
            "the search was cancelled because the caller is no longer waiting"
                .to_owned()
                .into(),
        )
    } else {
        Ok(())
    }
}
