//! Publishes a table of the column store, keyed by `_row`.
//!
//! An update deletes a row and inserts a new one, so a range of keys can only lose rows. It is therefore unchanged if its
//! row count is.

use super::{
    PublishError, Published, Publisher, Result,
    log::{Commit, DataFile, Definition},
    merge::{Limits, rewritable_rows},
    schema, statistics,
};
use crate::api::TableReply;
use holdfast_host::BoxFuture;
use holdfast_planted::planted;
use holdfast_sql::ErrorKind;
use std::ops::Range;

/// Runs the queries of a publisher, in a node or over its API.
pub trait TableSource: Send {
    /// Returns a query's result as Parquet, or `None` as soon as that exceeds `max_bytes`.
    fn query<'a>(
        &'a mut self,
        sql: &'a str,
        max_bytes: usize,
    ) -> BoxFuture<'a, holdfast_sql::Result<Option<Vec<u8>>>>;
}

/// The version of a table that is published.
pub struct Snapshot {
    table: TableReply,
    pub(super) definition: Definition,
}

impl Snapshot {
    /// `data_id` and `column_ids` are the hidden columns of `holdfast.versions` with these names.
    pub fn new(table: TableReply, data_id: &str, column_ids: &str) -> Snapshot {
        let definition = Definition {
            source: format!("{data_id}/{}", table.id),
            schema: schema::schema_string(&schema::fields_of(&table)),
            column_ids: column_ids.to_owned(),
        };
        Snapshot { table, definition }
    }

    fn select(&self, columns: &str, keys: &Range<u64>) -> String {
        let table = &self.table.summary;
        format!(
            "SELECT {columns} FROM {} VERSION AS OF {} WHERE _row >= {} AND _row < {}",
            table.name, table.version, keys.start, keys.end
        )
    }

    pub(super) async fn count(
        &self,
        source: &mut dyn TableSource,
        keys: &Range<u64>,
    ) -> Result<u64> {
        number(source, &self.select("count(*)", keys)).await
    }
}

/// Runs a query whose result is one number. Null is 0.
pub(super) async fn number(source: &mut dyn TableSource, sql: &str) -> Result<u64> {
    let parquet = source.query(sql, usize::MAX).await?.unwrap_or_default();
    let first = statistics::read(&parquet)?.1.next();
    let batch = first.ok_or_else(|| ErrorKind::Internal.because("a count returned no row"))??;
    Ok(batch.columns[0].get(0).int() as u64)
}

/// One pass over a table, from its newest rows to its oldest.
struct Pass<'a> {
    publisher: &'a mut Publisher,
    source: &'a mut dyn TableSource,
    snapshot: &'a Snapshot,
    commit: Commit,
    /// The number of rows passed so far.
    newer_rows: u64,
    max_rows: u64,
}

impl Pass<'_> {
    /// Rewrites those of `files` that have lost rows. They cover the keys from `start` on. Bisection finds them.
    async fn compare(&mut self, start: u64, files: &[DataFile]) -> Result<()> {
        let mut pending = vec![(start, files)];
        while let Some((start, files)) = pending.pop() {
            let Some(last) = files.last() else { continue };
            let keys = start..last.keys.end;
            let rows = self.snapshot.count(self.source, &keys).await?;
            if rows == files.iter().map(|file| file.rows).sum::<u64>() {
                self.newer_rows += rows;
            } else if files.len() == 1 {
                self.commit.removed.push(last.path.clone());
                self.write(keys, Some(last.published_at)).await?;
            } else {
                let (older, newer) = files.split_at(files.len() / 2);
                pending.push((start, older));
                pending.push((older[older.len() - 1].keys.end, newer));
            }
        }
        Ok(())
    }

    /// Writes the rows with these keys. A range that is too large for one file is halved.
    async fn write(&mut self, keys: Range<u64>, published_at: Option<u64>) -> Result<()> {
        let table = &self.snapshot.table;
        let columns = schema::select_list(table);
        let mut pending = vec![keys];
        while let Some(keys) = pending.pop() {
            let rows = self.snapshot.count(self.source, &keys).await?;
            if rows == 0 {
                continue;
            }
            let allowed = rewritable_rows(table.summary.rows, self.newer_rows);
            if rows <= allowed.min(self.max_rows) || planted!("delta-files-not-split") {
                let max_bytes = if rows == 1 || planted!("delta-file-bytes-unlimited") {
                    usize::MAX
                } else {
                    self.publisher.file_limits.bytes
                };
                let sql = self.snapshot.select(&columns, &keys);
                if let Some(parquet) = self.source.query(&sql, max_bytes).await? {
                    let mut file = self.publisher.upload(parquet, keys).await?;
                    file.published_at = published_at.unwrap_or(file.published_at);
                    self.newer_rows += file.rows;
                    self.commit.added.push(file);
                    continue;
                }
                self.max_rows = rows.div_ceil(2);
            }
            let middle = keys.start.midpoint(keys.end);
            pending.extend([keys.start..middle, middle..keys.end]);
        }
        Ok(())
    }
}

impl Publisher {
    /// Reads the log for the next [`Publisher::publish_table`]. Call it before taking the snapshot: one that is older than the
    /// log would restore rows whose deletion another writer has published.
    pub fn prepare(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            self.refresh().await?;
            self.is_prepared = !planted!("delta-log-read-late");
            Ok(())
        })
    }

    /// Brings the Delta table up to date with a snapshot. Fails if a node publishes to it with retention.
    pub fn publish_table<'a>(
        &'a mut self,
        source: &'a mut dyn TableSource,
        snapshot: &'a Snapshot,
    ) -> BoxFuture<'a, Result<Published>> {
        Box::pin(async move {
            if !std::mem::take(&mut self.is_prepared) {
                self.refresh().await?;
            }
            if self.log.has_retention() {
                let reason = "a node publishes to this location";
                return Err(PublishError::Irreplaceable(reason));
            }
            let published = self.update(source, snapshot, self.log.unchanged()).await;
            self.clean_up(published).await
        })
    }

    /// Completes and commits `commit`. Files that start below its `archived` key stay as they are.
    pub(super) async fn update(
        &mut self,
        source: &mut dyn TableSource,
        snapshot: &Snapshot,
        mut commit: Commit,
    ) -> Result<Published> {
        let mut files = self.log.files();
        let archived = files.partition_point(|file| file.keys.start < commit.archived);
        // If clocks differ, a merge may have joined these rows with newer ones while a former leader dropped them.
        if let Some(last) = files.drain(..archived).next_back() {
            commit.archived = commit.archived.max(last.keys.end);
        }
        let first_key = commit.archived;

        if commit.definition != snapshot.definition {
            if first_key == 0 {
                commit.removed = self.log.paths();
            } else {
                snapshot.definition.check_extends(&commit.definition)?;
                commit.removed = files.iter().map(|file| file.path.clone()).collect();
            }
            commit.definition = snapshot.definition.clone();
            files.clear();
        }

        let first_new = files.last().map_or(first_key, |file| file.keys.end);
        if first_new > snapshot.table.next_row {
            // Another writer has published a newer version.
            return Err(PublishError::Conflict);
        }
        let max_rows = self.file_limits.rows;
        let mut pass = Pass {
            publisher: self,
            source,
            snapshot,
            commit,
            newer_rows: 0,
            max_rows,
        };
        pass.write(first_new..snapshot.table.next_row, None).await?;
        pass.compare(first_key, &files).await?;

        let commit = pass.commit;
        let is_unlimited = planted!("delta-merge-unlimited");
        let limits = Limits {
            max_rows: if is_unlimited { u64::MAX } else { max_rows },
            max_bytes: self.file_limits.bytes,
            first_mutable: first_key,
            expired_before: self.expired_before(),
        };
        self.finish(commit, &schema::fields_of(&snapshot.table), limits)
            .await
    }
}
