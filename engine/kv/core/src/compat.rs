//! Deprecated aliases for released names.

use crate::{Kv, SnapshotChunks};

impl Kv {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `snapshot_chunks`")]
    pub fn snapshot_pieces(&self) -> SnapshotChunks {
        self.snapshot_chunks()
    }
}
