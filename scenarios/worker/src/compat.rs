//! Deprecated aliases for released names.

pub(crate) mod machine_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `snapshot_bytes`")]
    pub use crate::machine::snapshot_bytes as held_bytes;
}
