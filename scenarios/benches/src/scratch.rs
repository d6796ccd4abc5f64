//! Temporary directories for benchmark data.

use crate::measure::Result;

/// Creates a directory that is removed on drop.
pub fn temp_dir() -> Result<tempfile::TempDir> {
    Ok(tempfile::Builder::new()
        .prefix("holdfast-benches-")
        .tempdir()?)
}
