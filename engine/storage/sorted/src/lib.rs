//! Immutable files of sorted entries, for state that outgrows memory and is read by key.
//!
//! A [`Writer`] takes entries in order. A [`SortedFile`] reads them from any thread, without a disk, and checks every block that it
//! reads. `README.md` draws the format.

mod block;
mod cache;
mod filter;
mod merge;
mod reader;
mod writer;

pub use block::Entry;
pub use cache::Cache;
pub use filter::KeyHash;
pub use merge::Merged;
pub use reader::{Cursor, SortedFile};
pub use writer::Writer;

const MAGIC: [u8; 8] = *b"HFSORTD1";
/// Four numbers, the magic and a checksum.
const FOOTER_BYTES: u64 = 44;

/// The checksum of bytes at a place in their file.
fn checksum(at: u64, bytes: &[u8]) -> [u8; 4] {
    crc32c::crc32c_append(at as u32, bytes).to_le_bytes()
}
