//! Switches for planted bugs: known defects that measure what the simulator finds.
//!
//! A crate lists its bugs in an enum `Mutant`, and the simulator selects at most one through a `mutant` field. The selection is a
//! field and not a global, because those fields are public, and a scenario may plant a bug in only some of its nodes.
//!
//! ```
//! use holdfast_planted::planted;
//!
//! #[derive(Clone, Copy, PartialEq)]
//! enum Mutant {
//!     SyncSkipped,
//! }
//!
//! fn syncs(mutant: Option<Mutant>) -> bool {
//!     !planted!(mutant, SyncSkipped)
//! }
//!
//! assert!(syncs(None));
//! assert_eq!(syncs(Some(Mutant::SyncSkipped)), !holdfast_planted::ENABLED);
//! ```

// Every scenario knows these two types through its `Switch`, but should not link their services.
pub mod links;
pub mod peers;

#[doc(hidden)]
pub mod minority;

/// Whether this build contains planted bugs: with the feature `enabled`, and in every build with debug assertions.
pub const ENABLED: bool = cfg!(any(feature = "enabled", debug_assertions));

/// Tests whether a bug is selected. Without [`ENABLED`] it is a constant `false`, and the compiler removes the bug.
///
/// The first argument is an `Option` of the bugs' enum. The second is a variant of `Mutant`, or any other expression of that type.
#[macro_export]
macro_rules! planted {
    ($selected:expr, $variant:ident $(,)?) => {
        $crate::planted!($selected, Mutant::$variant)
    };
    ($selected:expr, $bug:expr $(,)?) => {
        ($crate::ENABLED && $selected == Some($bug))
    };
}
