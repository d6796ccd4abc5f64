//! Deprecated aliases for released names.

pub(crate) mod flags_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `Invocation`")]
    pub use crate::flags::Invocation as Asked;
}

#[doc(hidden)]
#[deprecated(note = "renamed to `Invocation`")]
pub use crate::Invocation as Asked;
