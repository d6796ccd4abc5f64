//! Deprecated aliases for released names.

use crate::SortedFile;
use std::{fmt, io};

impl SortedFile {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `corruption_error`")]
    pub fn damaged(&self, reason: impl fmt::Display) -> io::Error {
        self.corruption_error(reason)
    }
}
