//! Deprecated aliases for released names.

pub(crate) mod data_dir_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `DataDir`")]
    pub use crate::data_dir::DataDir as DataFolder;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `DataDirError`")]
    pub use crate::data_dir::DataDirError as FolderError;
}

#[doc(hidden)]
#[deprecated(note = "renamed to `data_dir`")]
pub use crate::data_dir as folder;

pub(crate) mod backup_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `GroupPosition`")]
    pub use crate::backup::GroupPosition as Place;
}
