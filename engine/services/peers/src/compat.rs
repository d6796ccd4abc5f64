//! Deprecated aliases for released names.

pub(crate) mod types_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `DhtRejection`")]
    pub use crate::api::types::DhtRejection as DhtRefusal;
}
