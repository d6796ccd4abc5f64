//! `engine columns publish`.

use super::{Connection, Failure, TIMEOUT, decoded, query, rows, stream};
use clap::Args;
use holdfast_api::client::Client;
use holdfast_cli::{os::s3::open_store, print_json, progress::with_spinner, upload::about};
use holdfast_columns::{
    api::{Show, TableRequest},
    publish::{Publisher, Snapshot, TableSource},
};
use holdfast_host::{BoxFuture, Host};
use holdfast_sql::ErrorKind;
use holdfast_units::format_bytes;
use serde_json::{Value, json};
use std::{
    io::{self, Write},
    path::PathBuf,
};

/// Publish a table in Delta Lake format, for Spark, Trino, DuckDB and others
#[derive(Debug, Args)]
#[command(
    after_help = "Run it again to publish the latest version. Only new rows, and the files with changed rows, are written. Each version \
 becomes visible to readers atomically. To publish continuously, configure [publish] on the nodes."
)]
pub struct Publish {
    /// Table to publish
    table: String,
    /// Target directory or s3://BUCKET/PREFIX: empty, or one that this table was previously published to
    #[arg(value_name = "FOLDER")]
    directory: PathBuf,
}

/// A buffer that fails once it exceeds its limit.
struct Limited {
    bytes: Vec<u8>,
    max_bytes: usize,
}

impl Write for Limited {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.bytes.len() + bytes.len() > self.max_bytes {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.bytes.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct Remote<'a> {
    client: &'a Client,
    /// The error of the last query, which determines the exit code.
    failure: Option<Failure>,
}

impl TableSource for Remote<'_> {
    fn query<'a>(
        &'a mut self,
        sql: &'a str,
        max_bytes: usize,
    ) -> BoxFuture<'a, holdfast_sql::Result<Option<Vec<u8>>>> {
        Box::pin(async move {
            let bytes = Vec::new();
            let mut output = Limited { bytes, max_bytes };
            match stream(self.client, &query(sql, "parquet"), &mut output).await {
                Ok(_) => Ok(Some(output.bytes)),
                Err(Failure::Io(error)) if error.kind() == io::ErrorKind::FileTooLarge => Ok(None),
                Err(failure) => {
                    self.failure = Some(failure);
                    Err(ErrorKind::Unavailable.because("the query failed"))
                }
            }
        })
    }
}

impl Publish {
    /// Returns the table's latest version, and its number.
    async fn snapshot(&self, client: &Client) -> Result<(Snapshot, u64), Failure> {
        let table = self.table.clone();
        let table = client.ask::<Show>(&TableRequest { table }).await?;
        let version = table.summary.version;
        let sql = format!(
            "SELECT _data_id, _column_ids FROM holdfast.versions WHERE _table_id = {} AND version = {version}",
            table.id
        );
        let reply = client.send(&query(&sql, "json")).await?;
        let row = decoded::<Value>(&reply.body)?["rows"].get(0).cloned();
        let message = format!("{} is not a table, or has just been replaced", self.table);
        let ids = row.ok_or(Failure::Incomplete(message))?;
        let [data_id, column_ids] = [0, 1].map(|at| ids[at].as_str().unwrap_or(""));
        Ok((Snapshot::new(table, data_id, column_ids), version))
    }

    pub async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let store = open_store(host, &self.directory).await;
        let store = store.map_err(|error| about(&self.directory, error))?;
        let client = connection.client_for(host, Some(TIMEOUT)).await?;
        let mut publisher = Publisher::new(host, store);
        let prepared = publisher.prepare().await;
        prepared.map_err(|error| about(&self.directory, error))?;
        let (snapshot, version) = self.snapshot(&client).await?;

        let mut source = Remote {
            client: &client,
            failure: None,
        };
        let published = publisher.publish_table(&mut source, &snapshot);
        let published = with_spinner(format!("publishing {}", self.table), published).await;
        let published = published.map_err(|error| {
            source
                .failure
                .unwrap_or_else(|| about(&self.directory, error))
        })?;

        if connection.json {
            return Ok(print_json(&json!({
                "version": version, "delta_version": published.version, "rows": published.rows, "bytes": published.bytes,
            }))?);
        }
        let line = match published.version {
            None => format!("version {version} of {} is already published", self.table),
            Some(delta_version) => format!(
                "published version {version} of {} as Delta version {delta_version} in {}: {} written ({})",
                self.table,
                self.directory.display(),
                rows(published.rows),
                format_bytes(published.bytes)
            ),
        };
        Ok(writeln!(io::stdout(), "{line}")?)
    }
}
