//! Panic containment: a panic fails one unit of work instead of the process.

use std::{
    any::Any,
    cell::Cell,
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    sync::atomic::{AtomicU64, Ordering},
};

thread_local! {
    static IS_CONTAINED: Cell<bool> = const { Cell::new(false) };
}

/// The number of panics that this process has contained.
static PANICS: AtomicU64 = AtomicU64::new(0);

/// The payload of a panic that was already reported and counted.
struct Resumed(String);

/// Runs work that can fail without harming the node, such as a library that parses a client's file. Returns the panic
/// message as the error.
pub fn contained<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    let before = IS_CONTAINED.replace(true);
    let done = catch_unwind(AssertUnwindSafe(work));
    IS_CONTAINED.set(before);
    done.map_err(message)
}

fn message(panic: Box<dyn Any + Send>) -> String {
    if let Some(Resumed(text)) = panic.downcast_ref() {
        return text.clone();
    }

    PANICS.fetch_add(1, Ordering::Relaxed);
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned())
        .unwrap_or_default()
}

/// Resumes a [`contained`] panic in the code that awaited the work, without reporting or counting it again.
pub fn resume_panic(message: String) -> ! {
    resume_unwind(Box::new(Resumed(message)))
}

/// Whether this thread is running [`contained`] work, in which case a panic hook need not stop the process.
pub fn is_contained() -> bool {
    IS_CONTAINED.get()
}

pub(crate) fn panics() -> u64 {
    PANICS.load(Ordering::Relaxed)
}
