//! Deprecated aliases for released names.

#[doc(hidden)]
#[deprecated(note = "renamed to `rejection`")]
pub mod refusal {
    pub use crate::rejection::*;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `CommandError`")]
    pub use crate::rejection::CommandError as Refusal;
}
