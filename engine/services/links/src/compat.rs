//! Deprecated aliases for released names.

#[doc(hidden)]
#[deprecated(note = "renamed to `LinksError`")]
pub use crate::LinksError as Refusal;

pub(crate) mod directory_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `Directory`")]
    pub use crate::directory::Directory as Folder;
}

#[doc(hidden)]
#[deprecated(note = "renamed to `directory`")]
pub use crate::directory as folder;

pub(crate) mod report_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `PathMap`")]
    pub use crate::report::PathMap as Places;
}
