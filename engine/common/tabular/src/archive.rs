//! Zip archives in memory, which include xlsx workbooks.

use crate::Error;
use std::io::Cursor;
use zip::ZipArchive;

/// The maximum size of a zip archive or workbook, packed or unpacked. Archives are held in memory because the central
/// directory is at the end.
pub(crate) const MAX_ARCHIVE_BYTES: u64 = 256 << 20;

pub(crate) type Archive<'a> = ZipArchive<Cursor<&'a [u8]>>;

pub(crate) fn corrupt(cause: impl ToString) -> Error {
    Error::Corrupt(cause.to_string())
}
