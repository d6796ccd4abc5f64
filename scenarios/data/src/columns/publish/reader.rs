//! An independent reader of the Delta tables in the bucket.

use super::{Batches, bucket::State};
use holdfast_columnar::{Nested, import_parquet};
use holdfast_sql::Budget;
use serde_json::Value;
use std::{collections::BTreeMap, io::Cursor};

/// Counts the rows of a data file by their first column.
fn count(parquet: &[u8]) -> Batches {
    let file = import_parquet(Cursor::new(parquet), &Budget::new(1 << 30), Nested::Reject);
    let mut batches = Batches::new();
    for rows in file.expect("it is Parquet").1 {
        for batch in rows.expect("it is intact").columns[0].values() {
            *batches.entry(batch.int() as u32).or_default() += 1;
        }
    }
    batches
}

/// A version of a Delta table.
#[derive(Debug)]
pub(super) struct Version {
    pub batches: Batches,
    pub added: Vec<AddedFile>,
}

/// A data file that a version adds.
#[derive(Debug)]
pub(super) struct AddedFile {
    pub bytes: usize,
    pub rows: u64,
    /// The number of rows that follow its own.
    pub newer_rows: u64,
}

/// Returns each version of a table, or the name of a missing file.
pub(super) fn versions(bucket: &State, table: &str) -> Result<Vec<Version>, String> {
    let read = |name: &str| {
        let key = format!("tables/public/{table}/{name}");
        bucket
            .objects
            .get(&key)
            .map(|object| &object.bytes)
            .ok_or(key)
    };
    let prefix = format!("tables/public/{table}/_delta_log/");
    let is_entry = |key: &&String| key.starts_with(&prefix) && key.ends_with(".json");

    let mut files = BTreeMap::new();
    let mut versions = Vec::new();
    for version in 0..bucket.objects.keys().filter(is_entry).count() {
        let entry = read(&format!("_delta_log/{version:020}.json"))?;
        let mut added = Vec::new();
        for action in serde_json::Deserializer::from_slice(entry).into_iter::<Value>() {
            let action = action.expect("it is JSON");
            if let Some(path) = action["add"]["path"].as_str() {
                let start = action["add"]["tags"]["holdfast.start"].as_str();
                let start: u64 = start
                    .and_then(|key| key.parse().ok())
                    .expect("it is tagged");
                let parquet = read(path)?;
                let batches = count(parquet);
                added.push((start, parquet.len(), batches.values().sum()));
                files.insert(path.to_owned(), (start, batches));
            } else if let Some(path) = action["remove"]["path"].as_str() {
                files.remove(path);
            }
        }
        let mut all = Batches::new();
        for (batch, rows) in files.values().flat_map(|(_, batches)| batches) {
            *all.entry(*batch).or_default() += rows;
        }
        let rows_after = |key: u64| -> u64 {
            let newer = files.values().filter(|(start, _)| *start > key);
            newer.flat_map(|(_, batches)| batches.values()).sum()
        };
        let added = added.into_iter().map(|(start, bytes, rows)| AddedFile {
            bytes,
            rows,
            newer_rows: rows_after(start),
        });
        versions.push(Version {
            batches: all,
            added: added.collect(),
        });
    }
    Ok(versions)
}
