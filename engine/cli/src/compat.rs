//! Deprecated aliases for released names.

use crate::progress::Progress;
use std::fmt::Display;

pub(crate) mod os_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `Destination`")]
    pub use crate::os::Destination as Place;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `scratch_dir`")]
    pub use crate::os::scratch_dir as scratch_folder;
}

pub(crate) mod files_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `create_directory`")]
    pub use crate::os::files::create_directory as create_folder;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `is_directory`")]
    pub use crate::os::files::is_directory as is_folder;
}

impl Progress {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `report`")]
    pub fn tell(&mut self, done: impl Display) {
        self.report(done)
    }
}
