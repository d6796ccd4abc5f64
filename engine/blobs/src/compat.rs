//! Deprecated aliases for released names.

use crate::{Blobs, Mutant, StoreError, StoreLimits};
use holdfast_host::Host;
use std::path::PathBuf;

impl Blobs {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `open_with_mutant`")]
    pub async fn open_rigged(
        host: &Host,
        directory: PathBuf,
        limits: StoreLimits,
        mutant: Option<Mutant>,
    ) -> Result<Blobs, StoreError> {
        Self::open_with_mutant(host, directory, limits, mutant).await
    }
}
