//! The checkpoint: a log of a job's results.
//!
//! Each entry is a 32-bit length, a 64-bit checksum and the content. The first entry is the job's [`Identity`]. The log
//! ends before the first truncated or corrupt entry, so a crash loses only the results since the last fsync.

use crate::batch::{
    At, Error, Result,
    files::{self, File, Stopwatch},
};
use serde::{Deserialize, Serialize};
use std::{
    io::{BufReader, Read, Write},
    path::{Path, PathBuf},
    time::Duration,
};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The elapsed time and the unsynced bytes, either of which triggers an fsync.
const SYNC_AFTER: (Duration, usize) = (Duration::from_millis(300), 16 << 20);
/// The size of an entry's header, in bytes.
const HEAD: usize = 12;
/// The format version. It seeds every checksum, so that a log in another format reads as empty.
const FORMAT: u64 = 1 << 56;

/// The job parameters that must match for a run to resume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    pub model: String,
    pub version: u64,
    pub sha256: String,
    /// The hash of the input.
    pub input: u128,
    /// The indices of the feature columns. `passthrough` holds those of the copied columns.
    pub features: Vec<usize>,
    pub passthrough: Vec<usize>,
    pub rows: usize,
    pub skip_bad_rows: bool,
}

impl Identity {
    /// Describes how a later run differs from this one, or returns `None` if they match.
    pub fn difference(&self, later: &Identity) -> Option<String> {
        let model = &self.model;
        let version = self.version;
        Some(if (model, version) != (&later.model, later.version) {
            format!("used version {version} of model {model}")
        } else if self.sha256 != later.sha256 {
            format!("used a different file for version {version} of model {model}")
        } else if self.input != later.input {
            "read a different input, or the input has changed".into()
        } else if self != later {
            "used different options for columns, rows per request or bad rows".into()
        } else {
            return None;
        })
    }
}

/// The result for a range of consecutive rows.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct BatchResult {
    pub rows: usize,
    /// The bad rows, each as its index in the range and the reason.
    pub bad: Vec<(usize, String)>,
    /// For each output, the number of elements per row and the raw bytes of the good rows. Empty if all rows are bad.
    pub outputs: Vec<(usize, Vec<u8>)>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Entry {
    Job(Identity),
    Outputs(BatchResult),
    /// The output is complete, and may already have been renamed to its final path.
    Written,
}

/// A reader of the complete entries of a log.
pub(crate) struct Entries {
    path: PathBuf,
    file: BufReader<File>,
    /// The offset after the last entry read.
    pub end: u64,
}

/// Returns the path of the checkpoint for an output.
pub(crate) fn path_of(output: &Path) -> PathBuf {
    files::sibling_path(output, "checkpoint")
}

impl Entries {
    pub fn open(output: &Path) -> Result<Entries> {
        let path = path_of(output);
        let file = BufReader::new(files::open(&path)?);
        Ok(Entries { path, file, end: 0 })
    }

    fn bytes(&mut self, limit: u64) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        let mut part = self.file.by_ref().take(limit);
        part.read_to_end(&mut bytes).at(&self.path)?;
        Ok(bytes)
    }

    pub fn next(&mut self) -> Result<Option<Entry>> {
        let head = self.bytes(HEAD as u64)?;
        let Some((length, checksum)) = head.split_first_chunk() else {
            return Ok(None);
        };
        let length = u64::from(u32::from_le_bytes(*length));
        let content = self.bytes(length)?;
        let expected = xxh3_64_with_seed(&content, FORMAT + self.end).to_le_bytes();
        if content.len() as u64 != length || checksum != expected {
            return Ok(None);
        }
        let entry = postcard::from_bytes(&content).ok();
        if entry.is_some() {
            self.end += (HEAD + content.len()) as u64;
        }
        Ok(entry)
    }
}

/// The log writer. Its lock prevents concurrent runs on the same output.
pub(crate) struct Checkpoint {
    path: PathBuf,
    file: File,
    end: u64,
    unsynced: usize,
    synced: Stopwatch,
}

impl Checkpoint {
    pub fn lock(output: &Path) -> Result<Checkpoint> {
        let path = path_of(output);
        let file = files::lock(&path)
            .map_err(|error| Error::at(output, format!("cannot write to its directory: {error}")))?
            .ok_or_else(|| {
                Error::at(
                    output,
                    "another run is writing this file; wait for it to finish, or choose another output",
                )
            })?;
        Ok(Checkpoint {
            path,
            file,
            end: 0,
            unsynced: 0,
            synced: Stopwatch::start(),
        })
    }

    /// Truncates the log at `end`, where appending then continues.
    pub fn cut(&mut self, end: u64) -> Result<()> {
        self.file.set_len(end).at(&self.path)?;
        self.end = end;
        self.sync()?;
        files::sync_directory(&self.path)
    }

    pub fn append(&mut self, entry: &Entry) -> Result<()> {
        let content = postcard::to_vec(entry).at(&self.path)?;
        let length = u32::try_from(content.len()).map_err(|_| {
            Error::at(
                &self.path,
                "a response is too large; send fewer rows per request",
            )
        })?;
        let checksum = xxh3_64_with_seed(&content, FORMAT + self.end);
        let bytes = [&length.to_le_bytes()[..], &checksum.to_le_bytes(), &content].concat();
        self.file.write_all(&bytes).at(&self.path)?;
        self.end += bytes.len() as u64;
        self.unsynced += bytes.len();
        if self.synced.elapsed() >= SYNC_AFTER.0 || self.unsynced >= SYNC_AFTER.1 {
            self.sync()?;
        }
        Ok(())
    }

    pub fn sync(&mut self) -> Result<()> {
        self.file.sync_data().at(&self.path)?;
        self.unsynced = 0;
        self.synced = Stopwatch::start();
        Ok(())
    }

    /// Removes the log, then releases the lock.
    pub fn remove(self) -> Result<()> {
        files::remove(&self.path)
    }
}
