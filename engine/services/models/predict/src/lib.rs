//! Runs the rows of a file through a model, each once, and resumes after a crash.
//!
//! A [`Job`] reads its input three times, in bounded memory:
//!
//! 1. A survey finds the columns, the way in which numbers are written, and the number of rows.
//! 2. The rows go to the model, and its answers to a checkpoint beside the output. The checkpoint is a log with
//!    checksums, so a later run goes on after the last whole answer.
//! 3. The rows and the answers are joined into the output, which then gets its name.
//!
//! The output depends only on the input and the answers, so it has the same bytes however often the job was interrupted.
//! The column store reads and writes the formats.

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

/// The version of a model that answers a job.
#[derive(Clone, Debug)]
pub struct Served {
    /// The model's name.
    pub name: String,
    /// The version's number.
    pub version: u64,
    /// The hash of its file.
    pub sha256: String,
    /// Its inputs and outputs.
    pub signature: Signature,
    /// The names of its features in order, if they are known.
    pub columns: Vec<String>,
}

/// A file to run through a model.
#[derive(Clone, Debug)]
pub struct Job {
    /// A file of CSV, JSON lines or Parquet.
    pub input: PathBuf,
    /// The file to write. It ends in `.csv`, `.tsv`, `.jsonl`, `.ndjson` or `.parquet`.
    pub output: PathBuf,
    /// The feature columns in order. If it is empty, they are found by name or by number.
    pub columns: Vec<String>,
    /// The input columns that are copied to the output. `None` copies all.
    pub keep: Option<Vec<String>>,
    /// The most rows in one call.
    pub rows: usize,
    /// Replaces an existing output, and the checkpoint of a different job.
    pub overwrite: bool,
    /// Gives a bad row empty outputs and a reason, instead of stopping.
    pub skip_bad_rows: bool,
}

/// How far a job is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The rows that are done, including resumed and bad ones.
    pub rows: u64,
    /// The rows that earlier runs had done.
    pub resumed_rows: u64,
    /// The rows that the model could not take.
    pub bad_rows: u64,
    /// The rows that have a NaN among their outputs.
    pub nan_rows: u64,
    /// The columns that go to the model, in order.
    pub features: Vec<String>,
}

/// Why a job stopped. The text names the file, the place in it, and what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(pub String);

type Result<T, E = Error> = std::result::Result<T, E>;

impl Error {
    fn at(file: &Path, what: impl std::fmt::Display) -> Error {
        Error(format!("{}: {what}", file.display()))
    }
}

/// Names the file in the error of a result.
trait At<T> {
    fn at(self, file: &Path) -> Result<T>;
}

impl<T, E: std::fmt::Display> At<T> for Result<T, E> {
    fn at(self, file: &Path) -> Result<T> {
        self.map_err(|error| Error::at(file, error))
    }
}
