//! Temporary folders for the data of benchmarks.

use crate::measure::Result;

/// Makes a folder that is removed when it is dropped.
pub fn folder() -> Result<tempfile::TempDir> {
    Ok(tempfile::Builder::new()
        .prefix("holdfast-benches-")
        .tempdir()?)
}
