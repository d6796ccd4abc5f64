//! Deprecated aliases for released names.

pub(crate) mod comparison_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `SearchOutcome`")]
    pub use crate::comparison::SearchOutcome as Answer;
}
