//! Incremental publishing to Delta Lake.
//!
//! Every row has a key that only grows, such as `_row`, and every data file holds one range of keys. A step compares the
//! files with their source, rewrites those that differ, and commits with a conditional write. The Delta log holds all
//! progress, so a step that is interrupted or loses a race changes nothing, and any node can take the next one.

mod checkpoint;
mod config;
mod feed;
mod log;
mod merge;
mod retention;
pub(crate) mod schema;
mod statistics;
mod table;
mod task;

pub use config::PublishSection;
pub use feed::{Changes, Feed, FeedPage};
pub use table::{Snapshot, TableSource};
pub use task::PublishLauncher;

use holdfast_host::{Host, contained};
use holdfast_objects::Store;
use holdfast_sql::Field;
use log::{Commit, DataFile, Log};
use std::{io, ops::Range, time::Duration};

/// The number of rows below which files are not split further, and are always worth merging.
const MIN_FILE_ROWS: u64 = 1024;

/// The limits on a data file. The simulator lowers them, so that small tables reach them.
#[derive(Clone, Copy, Debug)]
pub struct FileLimits {
    /// The maximum number of rows.
    pub rows: u64,
    /// A file is held in memory. A single row may exceed this size.
    pub bytes: usize,
}

impl Default for FileLimits {
    fn default() -> FileLimits {
        FileLimits {
            rows: 1 << 20,
            bytes: 64 << 20,
        }
    }
}

/// The reason why a table was not published.
#[derive(Debug, thiserror::Error)]
pub enum PublishError {
    /// The destination cannot be read or written.
    #[error(transparent)]
    Store(#[from] io::Error),
    /// The rows cannot be read.
    #[error(transparent)]
    Source(#[from] holdfast_sql::Error),
    /// Another writer has committed first. The next attempt continues from there.
    #[error("another writer has committed to this Delta table at the same time; try again")]
    Conflict,
    /// The Delta log cannot be parsed, or has a gap.
    #[error("the Delta log is corrupt: {0}")]
    Corrupt(String),
    /// The table has files or features that Holdfast did not write.
    #[error("another program has written to this Delta table; publish to an empty directory")]
    Foreign,
    /// The Delta table has the only copy of some rows, and would have to be rewritten.
    #[error(
        "{0}, and the Delta table has rows that exist nowhere else. It was left unchanged; move it away to start a new one"
    )]
    Irreplaceable(&'static str),
}

type Result<T> = std::result::Result<T, PublishError>;

/// The result of one step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Published {
    /// The new version of the Delta table, or `None` if it was up to date.
    pub version: Option<u64>,
    /// The number of rows written, without those of merged files.
    pub rows: u64,
    /// The size of the data files written.
    pub bytes: u64,
}

/// Publishes to one Delta table.
pub struct Publisher {
    host: Host,
    store: Store,
    log: Log,
    /// The time after which published rows are dropped from the source.
    keep_local: Option<Duration>,
    /// The data files that no commit refers to yet.
    uncommitted: Vec<String>,
    /// Whether [`Publisher::prepare`] has read the log for the next step.
    is_prepared: bool,
    /// The limits on the files that it writes.
    pub file_limits: FileLimits,
}

impl Publisher {
    /// Creates a publisher for the table at the root of `store`.
    pub fn new(host: &Host, store: Store) -> Publisher {
        Publisher {
            host: host.clone(),
            store,
            log: Log::default(),
            keep_local: None,
            uncommitted: Vec::new(),
            is_prepared: false,
            file_limits: FileLimits::default(),
        }
    }

    fn now_millis(&self) -> u64 {
        self.host.unix_time().as_nanos() / 1_000_000
    }

    /// Returns the time of publication before which rows are dropped from the source, or 0.
    fn expired_before(&self) -> u64 {
        let next = self.now_millis() + 1;
        let age = self.keep_local.map(|age| age.as_millis() as u64);
        age.map_or(0, |age| next.saturating_sub(age))
    }

    /// Encodes or decodes Parquet off the async threads. A panic on a malformed file becomes an error.
    async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> holdfast_sql::Result<T> + Send + 'static,
    ) -> Result<T> {
        let done = self.host.blocking(move |_| contained(work)).await;
        let malformed =
            |panic| holdfast_sql::ErrorKind::Internal.because(format!("malformed file: {panic}"));
        Ok(done.map_err(malformed)??)
    }

    /// Writes a data file. It becomes part of the table with the next commit.
    async fn upload(&mut self, parquet: Vec<u8>, keys: Range<u64>) -> Result<DataFile> {
        let described = self.compute(move || Ok((statistics::of(&parquet)?, parquet)));
        let ((rows, statistics), parquet) = described.await?;
        let path = format!("part-{}.snappy.parquet", self.store.unique_id());
        self.uncommitted.push(path.clone());
        self.store.write(&path, &parquet).await?;
        Ok(DataFile {
            path,
            bytes: parquet.len() as u64,
            keys,
            rows,
            statistics,
            modified_at: self.now_millis(),
            published_at: self.now_millis(),
            checksum: 0,
            cursor: None,
        })
    }

    /// Commits unless there is nothing to change, and then merges small files.
    async fn finish(
        &mut self,
        commit: Commit,
        fields: &[Field],
        limits: merge::Limits,
    ) -> Result<Published> {
        let mut published = Published {
            version: None,
            rows: commit.added.iter().map(|file| file.rows).sum(),
            bytes: commit.added.iter().map(|file| file.bytes).sum(),
        };
        if self.log.is_changed_by(&commit) {
            published.version = Some(self.commit(commit).await?);
            published.bytes += self.merge(fields, limits).await?;
        }
        Ok(published)
    }

    /// Deletes the files of a failed step, so that repeated failures do not fill the store.
    async fn clean_up<T>(&mut self, result: Result<T>) -> Result<T> {
        for path in std::mem::take(&mut self.uncommitted) {
            // VACUUM removes what is left.
            if self.store.delete(&path).await.is_err() {
                break;
            }
        }
        result
    }
}
