//! `engine columns publish`.

use super::{Connection, Failure, TIMEOUT, decoded, query, random, rows, stream};
use clap::Args;
use holdfast_cli::os::files::{create_durably, create_folder, has_files, link_new, read_input};
use holdfast_columns::{
    api::{Show, TableRequest},
    delta::{LOG, Published, entry_name, file_queries},
};
use holdfast_host::Host;
use std::{
    io::{self, Write},
    path::{Path, PathBuf},
};

/// The maximum size of a Delta log entry.
const MAX_ENTRY_BYTES: u64 = 256 << 20;

/// Publish a table in Delta Lake format, for Spark, Trino, DuckDB and others
#[derive(Debug, Args)]
#[command(
    after_help = "Run it again to publish the latest version. If rows were only appended, only the new rows are written. Each version \
 becomes visible to readers atomically."
)]
pub struct Publish {
    /// Table to publish
    table: String,
    /// Target directory: empty, or one that this table was previously published to
    folder: PathBuf,
}

fn read_log(folder: &Path) -> Result<Published, String> {
    let mut published = Published::default();
    loop {
        match read_input(
            &folder.join(LOG).join(entry_name(published.entries)),
            MAX_ENTRY_BYTES,
        ) {
            Ok(entry) => published.read(&String::from_utf8_lossy(&entry))?,
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.to_string()),
            Err(_) if published.entries == 0 && has_files(&folder.join(LOG)) => {
                return Err(
                    "the first entry of the Delta log is missing; publish to an empty directory"
                        .into(),
                );
            }
            Err(_) => return Ok(published),
        }
    }
}

impl Publish {
    pub async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let at_folder =
            |fault: String| Failure::Incomplete(format!("{}: {fault}", self.folder.display()));
        let (client, mut published) = (
            connection.client_for(host, Some(TIMEOUT)).await?,
            read_log(&self.folder).map_err(at_folder)?,
        );
        let table = client
            .ask::<Show>(&TableRequest {
                table: self.table.clone(),
            })
            .await?;
        // An earlier version of the server has no column ids.
        if let Ok(reply) = client
            .send(&query(&Published::column_ids_query(&table), "json"))
            .await
        {
            published
                .set_column_ids(decoded::<serde_json::Value>(&reply.body)?["rows"][0][0].take());
        }
        let (version, mut first_row, mut kept) = (table.summary.version, 0, 0);
        if let Some(mark) = published.mark_of(&table) {
            if mark.version == version {
                return Ok(writeln!(
                    io::stdout(),
                    "version {version} of {} is already published",
                    self.table
                )?);
            }
            let count: serde_json::Value = decoded(
                &client
                    .send(&query(&Published::kept_query(&table, mark), "json"))
                    .await?
                    .body,
            )?;
            if count["rows"][0][0] == mark.rows {
                (first_row, kept) = (mark.next_row, mark.rows);
            }
        }
        create_folder(&self.folder.join(LOG)).map_err(|error| at_folder(error.to_string()))?;
        let (id, mut files) = (random(host), Vec::new());
        for (number, sql) in file_queries(&table, first_row).iter().enumerate() {
            let name = format!("part-{number:05}-{id:032x}.snappy.parquet");
            let mut file = create_durably(&self.folder.join(&name))?;
            files.push((
                name,
                stream(&client, &query(sql, "parquet"), &mut file).await?,
            ));
        }
        let entry = published.entry(
            &table,
            first_row,
            &files,
            id,
            host.unix_time().as_nanos() / 1_000_000,
        );
        link_new(
            &self.folder.join(LOG).join(entry_name(published.entries)),
            id,
            entry.as_bytes(),
        )
        .map_err(|error| at_folder(format!("cannot write the Delta log: {error}")))?;
        let written = rows(table.summary.rows - kept);
        Ok(writeln!(
            io::stdout(),
            "published version {version} of {} as Delta version {} in {}: {written} written",
            self.table,
            published.entries,
            self.folder.display()
        )?)
    }
}
