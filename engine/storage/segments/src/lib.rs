//! Storage for state that is larger than memory: immutable files, and versions that each reference a set of them.
//!
//! - A [`Writer`] creates a [`Segment`], which is named by the hash of its content. [`Segments::commit`] atomically
//!   makes a set of segments the next [`Version`], even across a power failure.
//! - A [`Version`] keeps its segments readable until it is dropped. A [retained](Segments::keep) version, such as a
//!   snapshot, survives restarts without copying any data.
//! - To copy a version, another member needs its manifest and the segments that the member
//!   [lacks](Segments::lacks). A corrupt file is [marked](mark_corrupt) and then [restored](restore) from another
//!   member's copy.
//!
//! The crate's `README.md` documents the file formats byte by byte.

mod cache;
mod corruption;
mod error;
mod format;
mod reader;
mod store;
mod verify;
mod writer;

pub use corruption::{mark_corrupt, marked_corrupt, restore, verify};
pub use error::SegmentsError;
pub use format::{BLOCK_BYTES, Manifest, Segment};
pub use reader::SegmentReader;
pub use store::{Options, Segments, Version};
pub use verify::verify_store;
pub use writer::Writer;
