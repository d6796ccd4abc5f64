//! Turns a failed assertion in a core into a violation, so that it ends only its own run.

use super::Violation;
use std::{
    cell::RefCell,
    panic::{self, AssertUnwindSafe},
    sync::Once,
};

thread_local! {
    /// The message and location of the panic in this thread's run; `None` outside a run.
    static LAST: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Calls `run` and converts a panic into a violation of `no-panic`. State that `run` was modifying is left as it was at
/// the panic: it can be inspected, but the run cannot continue.
pub fn without_panic(run: impl FnOnce() -> Result<(), Violation>) -> Result<(), Violation> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let usual = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            let is_run = LAST.with_borrow_mut(|last| match last {
                Some(message) => {
                    *message = info.to_string();
                    true
                }
                None => false,
            });
            if !is_run {
                usual(info);
            }
        }));
    });
    LAST.set(Some(String::new()));
    let ended = panic::catch_unwind(AssertUnwindSafe(run));
    let message = LAST.take().unwrap_or_default();
    ended.unwrap_or_else(|_| Err(Violation::new("no-panic", message.replace('\n', " "))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panic_becomes_a_violation_with_message_and_location() {
        assert_eq!(without_panic(|| Ok(())), Ok(()));
        let seen = without_panic(|| panic!("entries leave {} hole", "a")).expect_err("a panic");
        assert_eq!(seen.property, "no-panic");
        assert!(seen.message.contains("entries leave a hole"), "{seen}");
        assert!(seen.message.contains("panics.rs"), "{seen}");
        let other = without_panic(|| Err(Violation::new("other", "else")));
        assert_eq!(other.map_err(|v| v.property), Err("other"));
    }
}
