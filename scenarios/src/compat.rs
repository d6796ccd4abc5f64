//! Deprecated aliases for released names.

pub(crate) mod custom_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `configure_node`")]
    pub use crate::custom::configure_node as place;
}
