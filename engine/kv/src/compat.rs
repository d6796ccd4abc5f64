//! Deprecated aliases for released names.

use crate::api::{Keeper, KvApi};

#[doc(hidden)]
#[deprecated(note = "renamed to `MAX_TXN_RESPONSE_BYTES`")]
pub use crate::MAX_TXN_RESPONSE_BYTES as MAX_TXN_ANSWER_BYTES;

#[doc(hidden)]
#[deprecated(note = "renamed to `SnapshotChunks`")]
pub use crate::SnapshotChunks as SnapshotPieces;

impl KvApi {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `with_keeper`")]
    pub fn kept_by(self, keeper: Keeper) -> KvApi {
        self.with_keeper(keeper)
    }
}
