//! Merges small adjacent data files. It reads the published files, so it also covers rows that the source has dropped.

use super::{
    MIN_FILE_ROWS, PublishError, Publisher, Result,
    log::{Commit, DataFile},
    statistics,
};
use bytes::Bytes;
use holdfast_columnar::{Exchange, Exporter};
use holdfast_sql::{Array, Field, Value};

const MIN_INPUTS: usize = 8;
const MAX_INPUTS: usize = 64;

/// The bounds on a merged file.
#[derive(Clone, Copy)]
pub(super) struct Limits {
    pub max_rows: u64,
    pub max_bytes: usize,
    /// The key from which files may still be rewritten. Those stay small towards the end, where most changes are.
    pub first_mutable: u64,
    /// The time of publication before which retention drops rows, or 0.
    pub expired_before: u64,
}

/// Returns the number of rows that a file may have if it can be rewritten. A change to the newest rows then rewrites
/// at most twice as many, or 1 % of the table.
pub(super) fn rewritable_rows(table_rows: u64, newer_rows: u64) -> u64 {
    newer_rows.max(table_rows / 100).max(MIN_FILE_ROWS)
}

/// Returns the first run of files that is worth merging.
fn choose(files: &[DataFile], limits: Limits) -> Option<&[DataFile]> {
    let is_mutable = |file: &DataFile| file.keys.start >= limits.first_mutable;
    // A former leader may be dropping the rows of such a file, and nothing else.
    let is_expired =
        |file: &DataFile| is_mutable(file) && file.published_at < limits.expired_before;
    let table_rows = files.iter().map(|file| file.rows).sum();
    let mut rows_from_first = table_rows;
    for (first, head) in files.iter().enumerate() {
        let mut rows = 0;
        let mut bytes = 0;
        let mut largest = 0;
        let mut chosen = 0;
        for (count, file) in (1..=MAX_INPUTS).zip(&files[first..]) {
            rows += file.rows;
            bytes += file.bytes;
            largest = file.rows.max(largest);
            if rows > limits.max_rows
                || bytes > limits.max_bytes as u64
                || is_mutable(file) != is_mutable(head)
                || is_expired(file)
                || is_mutable(file) && rows > rewritable_rows(table_rows, rows_from_first - rows)
            {
                break;
            }
            // A large file is not rewritten just to absorb tiny ones.
            if 2 * largest <= rows || rows <= MIN_FILE_ROWS {
                chosen = count;
            }
        }
        if chosen >= MIN_INPUTS {
            return Some(&files[first..first + chosen]);
        }
        rows_from_first -= head.rows;
    }
    None
}

/// Concatenates Parquet files. Columns that were added after a file was written are null in its rows.
fn concatenate(inputs: &[Bytes], fields: &[Field]) -> holdfast_sql::Result<Vec<u8>> {
    let mut exporter = Exporter::new(Exchange::Parquet, fields)?;
    let mut output = Vec::new();
    for input in inputs {
        for batch in statistics::read(input)?.1 {
            let mut batch = batch?;
            for field in &fields[batch.columns.len()..] {
                let nulls = Array::repeat(field.ty, &Value::Null, batch.rows);
                batch.columns.push(nulls);
            }
            output.extend(exporter.write(Some(&batch))?);
        }
    }
    output.extend(exporter.write(None)?);
    Ok(output)
}

impl Publisher {
    /// Performs one merge if any is due, as a version of its own. Returns the size of the new file.
    pub(super) async fn merge(&mut self, fields: &[Field], limits: Limits) -> Result<u64> {
        let files = self.log.files();
        let Some(run @ [first, .., last]) = choose(&files, limits) else {
            return Ok(0);
        };
        let mut inputs = Vec::new();
        for file in run {
            let bytes = self.store.read(&file.path, file.bytes).await?;
            inputs.push(bytes.ok_or_else(|| missing(file))?);
        }
        let fields = fields.to_vec();
        let parquet = self.compute(move || concatenate(&inputs, &fields)).await?;

        let merged = DataFile {
            published_at: run.iter().map(|file| file.published_at).max().unwrap_or(0),
            checksum: run
                .iter()
                .fold(0, |sum, file| file.checksum.wrapping_add(sum)),
            cursor: last.cursor.clone(),
            ..self
                .upload(parquet, first.keys.start..last.keys.end)
                .await?
        };
        if merged.rows != run.iter().map(|file| file.rows).sum::<u64>() {
            let message = format!(
                "the files from {} on have other rows than it says",
                first.path
            );
            return Err(PublishError::Corrupt(message));
        }
        let bytes = merged.bytes;
        let commit = Commit {
            added: vec![merged],
            removed: run.iter().map(|file| file.path.clone()).collect(),
            is_compaction: true,
            ..self.log.unchanged()
        };
        self.commit(commit).await?;
        Ok(bytes)
    }
}

pub(super) fn missing(file: &DataFile) -> PublishError {
    PublishError::Corrupt(format!("its file {} is missing or truncated", file.path))
}
