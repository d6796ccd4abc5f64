//! Deprecated aliases for released names.

pub(crate) mod history_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `check`")]
    pub use crate::history::check as judge;
}
