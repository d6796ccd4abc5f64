//! Immutable files of sorted entries, for state that is larger than memory and is read by key.
//!
//! A [`Writer`] accepts entries in sorted order. A [`SortedFile`] reads them from any thread, without a disk handle,
//! and verifies every block that it reads. `README.md` documents the format.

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
/// The size of the footer: four numbers, the magic number and a checksum.
const FOOTER_BYTES: u64 = 44;

/// Returns the checksum of `bytes`, seeded with their file offset.
fn checksum(at: u64, bytes: &[u8]) -> [u8; 4] {
    crc32c::crc32c_append(at as u32, bytes).to_le_bytes()
}
