//! Converts library panics into errors.

use std::panic::{AssertUnwindSafe, catch_unwind};

/// Runs `work`. If it panics, calls `error` with a message that names the library and the cause.
pub(crate) fn guarded<T, E>(
    library: &str,
    error: impl FnOnce(String) -> E,
    work: impl FnOnce() -> Result<T, E>,
) -> Result<T, E> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
        let cause = (panic.downcast_ref::<String>().map(String::as_str))
            .or_else(|| panic.downcast_ref::<&str>().copied())
            .unwrap_or("no panic message");
        Err(error(format!("{library} panicked: {cause}")))
    })
}
