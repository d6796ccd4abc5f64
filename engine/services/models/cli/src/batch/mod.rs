//! Runs the rows of a file through a model, each once, and resumes after a crash.
//!
//! A [`Job`] makes three passes over its input, in bounded memory:
//!
//! 1. A survey detects the columns, the number format and the row count.
//! 2. The rows are sent to the model, and the results are appended to a checkpoint next to the output. The checkpoint
//!    is a checksummed log, so a later run resumes after the last complete result.
//! 3. The rows and the results are joined into the output, which is then renamed to its final path.
//!
//! The output depends only on the input and the results, so it is byte-identical no matter how often the job was
//! interrupted. The column store reads and writes the file formats.

mod checkpoint;
mod elements;
mod features;
mod files;
mod gather;
mod job;
mod output;
mod source;
mod survey;

pub use gather::read_sample;
use holdfast_tensor::Signature;
use std::path::{Path, PathBuf};

/// The model version that serves a job.
#[derive(Clone, Debug)]
pub struct Served {
    /// The model's name.
    pub name: String,
    /// The version's number.
    pub version: u64,
    /// The hash of the model file.
    pub sha256: String,
    /// The model's inputs and outputs.
    pub signature: Signature,
    /// The feature names in order, if known.
    pub columns: Vec<String>,
}

/// The reason why a request for some rows has no outputs.
#[derive(Clone, Debug)]
pub enum RequestError {
    /// The model rejects at least one of the rows, so a retry cannot succeed.
    Rejected(String),
    /// Any other error.
    Failed(String),
}

/// A file to run through a model.
#[derive(Clone, Debug)]
pub struct Job {
    /// A CSV, JSON lines or Parquet file.
    pub input: PathBuf,
    /// The file to write. It ends in `.csv`, `.tsv`, `.jsonl`, `.ndjson` or `.parquet`.
    pub output: PathBuf,
    /// The feature columns in order. If empty, they are matched by name or by count.
    pub columns: Vec<String>,
    /// The input columns that are copied to the output. `None` copies all.
    pub keep: Option<Vec<String>>,
    /// The maximum number of rows per request.
    pub rows: usize,
    /// Whether to replace an existing output, and the checkpoint of a different job.
    pub overwrite: bool,
    /// Whether to write empty outputs and an error for a bad row, instead of stopping.
    pub skip_bad_rows: bool,
}

/// The progress of a job.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The number of rows processed, including resumed and bad ones.
    pub rows: u64,
    /// The number of rows processed by earlier runs.
    pub resumed_rows: u64,
    /// The number of rows that were not valid model inputs.
    pub bad_rows: u64,
    /// The number of rows with a NaN among their outputs.
    pub nan_rows: u64,
    /// The feature columns, in order.
    pub features: Vec<String>,
}

/// A job error. The message names the file, the location in it, and the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(pub String);

type Result<T, E = Error> = std::result::Result<T, E>;

impl Error {
    fn at(file: &Path, message: impl std::fmt::Display) -> Error {
        Error(format!("{}: {message}", file.display()))
    }
}

/// Prefixes a result's error with a file path.
trait At<T> {
    fn at(self, file: &Path) -> Result<T>;
}

impl<T, E: std::fmt::Display> At<T> for Result<T, E> {
    fn at(self, file: &Path) -> Result<T> {
        self.map_err(|error| Error::at(file, error))
    }
}
