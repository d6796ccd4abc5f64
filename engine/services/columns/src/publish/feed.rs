//! Publishes the rows of another service.

use super::{
    Published, Publisher, Result,
    log::{Commit, DataFile, Definition},
    merge::Limits,
    schema::schema_string,
};
use crate::error::error_of;
use holdfast_api::Problem;
use holdfast_columnar::{Exchange, Exporter};
use holdfast_host::BoxFuture;
use holdfast_sql::{Batch, Field, Value};
use std::{ops::Range, time::Duration};
use xxhash_rust::xxh3::xxh3_64;

/// The maximum number of rows in a file whose rows can change. They are all in memory while it is compared.
const MAX_MUTABLE_ROWS: usize = 1 << 15;
/// The time after which a step commits what it has appended. Under constant writes, it might never reach the end.
const MAX_APPEND_TIME: Duration = Duration::from_secs(30);

type Row = Vec<Value>;

/// Some rows, and the cursor that follows them. No rows mark the end.
pub type FeedPage = BoxFuture<'static, std::result::Result<(Vec<Row>, String), Problem>>;

/// The ways in which the rows of a feed change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Changes {
    /// Rows are only added at the end, so each is read once. The service may discard old ones.
    Appended,
    /// Any row may change, so all are read in each step. They are sorted by their first column, a unique integer.
    InPlace,
}

/// The rows of another service, as the table `holdfast.NAME`.
pub struct Feed {
    pub(super) name: &'static str,
    fields: Vec<Field>,
    changes: Changes,
    read: Box<dyn Fn(Option<String>) -> FeedPage + Send + Sync>,
}

impl Feed {
    /// `read` returns the page after a cursor, or the first page. Cursors are stored in the Delta log.
    pub fn new(
        name: &'static str,
        fields: Vec<Field>,
        changes: Changes,
        read: impl Fn(Option<String>) -> FeedPage + Send + Sync + 'static,
    ) -> Feed {
        Feed {
            name,
            fields,
            changes,
            read: Box::new(read),
        }
    }

    async fn next_page(&self, cursor: &mut Option<String>) -> Result<Vec<Row>> {
        let (rows, next) = (self.read)(cursor.clone()).await.map_err(error_of)?;
        if !rows.is_empty() {
            *cursor = Some(next);
        }
        Ok(rows)
    }

    fn batch(&self, rows: &[Row]) -> Batch {
        Batch::of(self.fields.iter().map(|field| field.ty), rows)
    }
}

fn key_of(row: &Row) -> u64 {
    row[0].int() as u64
}

/// Hashes rows so that the checksums of two files add up to that of the merged file.
fn checksum(rows: &[Row]) -> u64 {
    let hash = |row| xxh3_64(&postcard::to_vec(row).expect("values encode"));
    rows.iter().map(hash).fold(0, u64::wrapping_add)
}

impl Publisher {
    /// Takes one step for a feed. `data_id` identifies the cluster's data.
    pub(super) async fn publish_feed(&mut self, feed: &Feed, data_id: &str) -> Result<Published> {
        self.refresh().await?;
        let mut commit = self.log.unchanged();
        let definition = Definition {
            source: format!("{data_id}/{}", feed.name),
            schema: schema_string(&feed.fields),
            column_ids: String::new(),
        };
        let mut files = self.log.files();
        if commit.definition != definition {
            if commit.has_retention {
                definition.check_extends(&commit.definition)?;
            } else {
                commit.removed = self.log.paths();
                files.clear();
            }
            commit.definition = definition;
        }

        let max_rows = match feed.changes {
            Changes::Appended => {
                commit.has_retention = true;
                self.append(feed, files.pop(), &mut commit).await?;
                self.file_limits.rows
            }
            Changes::InPlace => {
                self.scan(feed, &files, &mut commit).await?;
                MAX_MUTABLE_ROWS as u64
            }
        };
        let limits = Limits {
            max_rows,
            max_bytes: self.file_limits.bytes,
            first_mutable: u64::MAX,
            expired_before: 0,
        };
        self.finish(commit, &feed.fields, limits).await
    }

    async fn upload_batches(
        &mut self,
        feed: &Feed,
        batches: Vec<Batch>,
        keys: Range<u64>,
    ) -> Result<DataFile> {
        let fields = feed.fields.clone();
        let parquet = self.compute(move || {
            let mut exporter = Exporter::new(Exchange::Parquet, &fields)?;
            let mut parquet = Vec::new();
            for batch in batches.iter().map(Some).chain([None]) {
                parquet.extend(exporter.write(batch)?);
            }
            Ok(parquet)
        });
        let parquet = parquet.await?;
        self.upload(parquet, keys).await
    }

    /// Adds the rows that follow the `last` file. Their keys are their positions.
    async fn append(
        &mut self,
        feed: &Feed,
        last: Option<DataFile>,
        commit: &mut Commit,
    ) -> Result<()> {
        let (mut start, mut cursor) = last.map_or((0, None), |file| (file.keys.end, file.cursor));
        let deadline = self.host.now().saturating_add(MAX_APPEND_TIME);
        let mut is_at_end = false;
        while !is_at_end {
            let mut batches = Vec::new();
            let mut rows = 0;
            let mut bytes = 0;
            while !is_at_end && rows < self.file_limits.rows && bytes < self.file_limits.bytes {
                let batch = feed.batch(&feed.next_page(&mut cursor).await?);
                is_at_end = batch.rows == 0 || self.host.now() > deadline;
                rows += batch.rows as u64;
                bytes += batch.size();
                batches.push(batch);
            }
            if rows > 0 {
                let mut file = self
                    .upload_batches(feed, batches, start..start + rows)
                    .await?;
                file.cursor.clone_from(&cursor);
                commit.added.push(file);
                start += rows;
            }
        }
        Ok(())
    }

    /// Reads all rows, rewrites the files that differ from them, and adds the rest.
    async fn scan(&mut self, feed: &Feed, files: &[DataFile], commit: &mut Commit) -> Result<()> {
        let mut cursor = None;
        let mut is_at_end = false;
        let mut pending: Vec<Row> = Vec::new();
        let mut files = files.iter();
        let mut start = 0;
        loop {
            let file = files.next();
            let count_in_file = |rows: &[Row]| match file {
                Some(file) => rows.partition_point(|row| key_of(row) < file.keys.end),
                None => rows.len().min(MAX_MUTABLE_ROWS),
            };
            while !is_at_end && count_in_file(&pending) == pending.len() {
                let page = feed.next_page(&mut cursor).await?;
                is_at_end = page.is_empty();
                pending.extend(page);
            }

            let rest = pending.split_off(count_in_file(&pending));
            let rows = std::mem::replace(&mut pending, rest);
            let end = match (file, rows.last()) {
                (Some(file), _) => file.keys.end,
                (None, Some(last)) => key_of(last) + 1,
                (None, None) => return Ok(()),
            };
            let checksum = checksum(&rows);
            if file.is_none_or(|file| (file.rows, file.checksum) != (rows.len() as u64, checksum)) {
                commit.removed.extend(file.map(|file| file.path.clone()));
                if !rows.is_empty() {
                    let batches = vec![feed.batch(&rows)];
                    let file = self.upload_batches(feed, batches, start..end).await?;
                    commit.added.push(DataFile { checksum, ..file });
                }
            }
            start = end;
        }
    }
}
