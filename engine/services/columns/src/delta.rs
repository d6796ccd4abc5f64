//! Publishes table versions in Delta Lake format: Parquet files, and a log that lists the files of the table.
//!
//! This module parses and generates the log, and builds the queries that produce the files. The caller does the I/O.

use crate::{api::TableReply, publish::schema};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::{collections::BTreeSet, ops::Range};

/// The log directory.
pub const LOG: &str = "_delta_log";
/// The number of row ids that one file covers.
const FILE_ROWS: u64 = 4 << 20;

/// Returns the file name of the log entry with this number.
pub fn entry_name(number: usize) -> String {
    format!("{number:020}.json")
}

/// The table state that a log entry published.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// The table's id.
    pub id: u64,
    /// Its version.
    pub version: u64,
    /// The number of its rows.
    pub rows: u64,
    /// The exclusive upper bound of `_row` in this version.
    pub next_row: u64,
}

/// The state reconstructed from a Delta log.
#[derive(Clone, Debug, Default)]
pub struct Published {
    /// The number of log entries.
    pub entries: usize,
    files: BTreeSet<String>,
    /// The latest `metaData` action.
    metadata: Value,
    mark: Option<Mark>,
}

fn schema_string(table: &TableReply) -> String {
    schema::schema_string(&schema::fields_of(table))
}

fn from(table: &TableReply) -> String {
    format!(
        "FROM {} VERSION AS OF {}",
        table.summary.name, table.summary.version
    )
}

/// Returns one query per data file, for the rows from `first_row` onwards.
pub fn file_queries(table: &TableReply, first_row: u64) -> Vec<String> {
    let columns = schema::select_list(table);
    let query = |rows: Range<u64>| {
        format!(
            "SELECT {columns} {} WHERE _row >= {} AND _row < {}",
            from(table),
            rows.start,
            rows.end
        )
    };
    (first_row..table.next_row)
        .step_by(FILE_ROWS as usize)
        .map(|first| query(first..first + FILE_ROWS))
        .collect()
}

impl Published {
    /// Applies the next log entry.
    pub fn read(&mut self, entry: &str) -> Result<(), String> {
        let mut mark = None;
        let mut changes_table = false;
        for line in entry.lines().filter(|line| !line.trim().is_empty()) {
            let action: Value = serde_json::from_str(line).map_err(|error| {
                format!("{LOG}/{} is corrupt: {error}", entry_name(self.entries))
            })?;
            self.files
                .extend(action["add"]["path"].as_str().map(str::to_owned));
            action["remove"]["path"]
                .as_str()
                .map(|path| self.files.remove(path));
            mark = mark.or_else(|| Mark::deserialize(&action["commitInfo"]["holdfast"]).ok());
            changes_table |= !action["commitInfo"].is_object();
            if action["metaData"].is_object() {
                self.metadata = action["metaData"].clone();
            }
        }
        self.entries += 1;
        // The entries of `VACUUM` only describe themselves.
        self.mark = mark.or(self.mark.take().filter(|_| !changes_table));
        self.mark.as_ref().map(drop).ok_or_else(|| {
            "another program has written to this Delta table; publish to an empty directory"
                .to_owned()
        })
    }

    /// Returns the last published state, if it belongs to this table and has the same columns.
    pub fn mark_of(&self, table: &TableReply) -> Option<&Mark> {
        self.mark.as_ref().filter(|mark| {
            mark.id == table.id
                && mark.version <= table.summary.version
                && self.metadata["schemaString"] == schema_string(table)
        })
    }

    /// Returns a query that counts the published rows still in the table. If none were deleted, only new rows need to
    /// be written.
    pub fn kept_query(table: &TableReply, mark: &Mark) -> String {
        format!(
            "SELECT count(*) {} WHERE _row < {}",
            from(table),
            mark.next_row
        )
    }

    /// Returns the next log entry. It adds these files, given with their sizes, and removes all others if `first_row`
    /// is 0. `id` is a random number, and `now` is in milliseconds since 1970.
    pub fn entry(
        &self,
        table: &TableReply,
        first_row: u64,
        files: &[(String, u64)],
        id: u128,
        now: u64,
    ) -> String {
        let mark = Mark {
            id: table.id,
            version: table.summary.version,
            rows: table.summary.rows,
            next_row: table.next_row,
        };
        let mode = if first_row > 0 { "Append" } else { "Overwrite" };
        let mut actions = vec![
            json!({"commitInfo": {"timestamp": now, "operation": "WRITE", "operationParameters": {"mode": mode}, "engineInfo": "Holdfast", "holdfast": mark}}),
        ];
        actions.extend(
            (self.entries == 0)
                .then(|| json!({"protocol": {"minReaderVersion": 1, "minWriterVersion": 2}})),
        );
        if self.metadata["schemaString"] != schema_string(table) {
            let id = self.metadata["id"].as_str().map_or_else(
                || {
                    holdfast_columnar::sql::Value::uuid(id.to_be_bytes())
                        .text()
                        .into_owned()
                },
                str::to_owned,
            );
            let format = json!({"provider": "parquet", "options": {}});
            actions.push(json!({"metaData": {"id": id, "format": format, "schemaString": schema_string(table), "partitionColumns": [], "configuration": {}, "createdTime": now}}));
        }
        actions.extend(self.files.iter().filter(|_| first_row == 0).map(
            |path| json!({"remove": {"path": path, "deletionTimestamp": now, "dataChange": true}}),
        ));
        actions.extend(files.iter().map(|(path, size)| json!({"add": {"path": path, "partitionValues": {}, "size": size, "modificationTime": now, "dataChange": true}})));
        actions.iter().map(|action| format!("{action}\n")).collect()
    }
}
