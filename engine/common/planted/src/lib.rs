//! Switches for planted bugs: known defects that measure what the simulator finds.
//!
//! Production code puts the faulty branch behind [`planted!`]. The simulator calls [`select`] on the thread that runs the
//! simulated nodes, so tests in other threads are not affected.
//!
//! ```
//! use holdfast_planted::planted;
//!
//! fn syncs() -> bool {
//!     !planted!("sync-skipped")
//! }
//!
//! let selection = holdfast_planted::select(Some("sync-skipped"));
//! assert_eq!(syncs(), !holdfast_planted::ENABLED);
//!
//! drop(selection);
//! assert!(syncs());
//! ```

use std::{cell::Cell, marker::PhantomData};

/// Whether this build contains planted bugs: with the feature `enabled`, and in every build with debug assertions.
pub const ENABLED: bool = cfg!(any(feature = "enabled", debug_assertions));

thread_local! {
    static SELECTED: Cell<Option<&'static str>> = const { Cell::new(None) };
}

/// Tests whether the bug with this name is selected. Without [`ENABLED`] it is a constant `false`, and the compiler removes
/// the bug.
#[macro_export]
macro_rules! planted {
    ($name:literal) => {
        ($crate::ENABLED && $crate::is_selected($name))
    };
}

/// Selects a bug, or none, on this thread until the result is dropped.
///
/// A checker that runs production code as its reference selects `None` meanwhile. It must not await before it drops the result,
/// because all simulated nodes share the thread.
pub fn select(name: Option<&'static str>) -> Selection {
    Selection {
        previous: SELECTED.replace(name),
        _not_send: PhantomData,
    }
}

/// Returns the name of the bug that is selected on this thread.
pub fn selected() -> Option<&'static str> {
    SELECTED.get()
}

/// Tests whether the bug with this name is selected on this thread. Production code uses [`planted!`].
#[inline]
pub fn is_selected(name: &str) -> bool {
    SELECTED.get() == Some(name)
}

/// Restores the previous selection when it is dropped.
#[must_use = "the bug is selected only until this is dropped"]
#[derive(Debug)]
pub struct Selection {
    previous: Option<&'static str>,
    _not_send: PhantomData<*const ()>,
}

impl Drop for Selection {
    fn drop(&mut self) {
        SELECTED.set(self.previous);
    }
}
