//! `engine columns import`.

use super::{Connection, Failure, TIMEOUT, change, decoded, rows};
use clap::Args;
use holdfast_api::{
    client::{Client, ClientError, Content, FileContent},
    percent_encode,
};
use holdfast_cli::{
    os::{
        files::{read_input, regular_file},
        s3::Download,
    },
    progress::with_spinner,
    upload::about,
};
use holdfast_columns::api::{IMPORT_PATH, ImportReply, Show, TableRequest, is_row_error};
use holdfast_host::Host;
use holdfast_sql::{Type, parse_type};
use std::{
    io::{self, Write},
    path::{Path, PathBuf},
};

/// The maximum size of piped input, which is buffered in memory so that the request can be retried.
const MAX_PIPED_BYTES: u64 = 2 << 30;

/// Import CSV, xlsx, JSON, Parquet or Arrow files into a table, creating it if needed
#[derive(Debug, Args)]
#[command(
    after_help = "Each file is imported in one transaction: all rows or none. The delimiter, encoding, header and types are detected, and gzip, zip, zstd
and LZ4 are decompressed.

Examples:
  engine columns import sales.csv
  engine columns import 2026-*.csv --table sales --order-by day --type zip=text --on-error skip"
)]
pub struct Import {
    /// Files to import; - reads standard input
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Target table [default: the name of each file]
    #[arg(long, short)]
    table: Option<String>,
    /// Action on an invalid row: reject the file, skip the row, or set the invalid value to null [default: refuse]
    #[arg(long, value_parser = ["refuse", "skip", "null"])]
    on_error: Option<String>,
    /// Drop the table and recreate it from these files
    #[arg(long)]
    replace: bool,
    /// Sort a new table by these columns, so that queries that filter on them skip most rows
    #[arg(long, value_name = "COLUMN,...")]
    order_by: Option<String>,
    /// Column type for a new table, such as zip=text; may be repeated
    #[arg(long = "type", value_name = "COLUMN=TYPE")]
    types: Vec<String>,
    #[command(flatten)]
    options: holdfast_tabular::Options,
    /// Whether the first line is a header [default: detected]
    #[arg(long, value_parser = ["true", "false"])]
    header: Option<String>,
    /// File format [default: detected from the content]
    #[arg(long, value_parser = ["csv", "jsonl", "parquet", "arrow"])]
    format: Option<String>,
    /// Idempotency key: repeating the import with the same key within a day adds no rows
    #[arg(long, value_name = "NAME")]
    idempotency_key: Option<String>,
}

/// Derives a table name from a file name, such as `sales_2026` from `Sales 2026.csv.gz`.
fn table_of(file: &Path) -> Result<String, Failure> {
    let name = file
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .to_lowercase();
    let words: Vec<&str> = name
        .split('.')
        .next()
        .unwrap_or_default()
        .split(|letter: char| !letter.is_alphanumeric())
        .filter(|word| !word.is_empty())
        .collect();
    match words.join("_") {
        name if name.is_empty() => Err(Failure::Invalid(
            "cannot derive a table name from the file name; pass --table".into(),
        )),
        name if name.starts_with(|first: char| first.is_ascii_digit()) => Ok(format!("t_{name}")),
        name => Ok(name),
    }
}

/// Replaces API parameter names in a message with this command's flags.
fn in_flags(message: &str) -> String {
    let flags = [
        ("dates=", "--dates "),
        ("decimal=", "--decimal "),
        ("encoding=", "--encoding "),
        ("header=", "--header "),
        (
            "set its type, or choose how to handle invalid rows",
            "see --type and --on-error",
        ),
    ];
    flags
        .into_iter()
        .fold(message.to_owned(), |message, (parameter, flag)| {
            message.replace(parameter, flag)
        })
}

impl Import {
    fn target(&self, table: &str, is_first: bool, inferred: &[String]) -> String {
        let types =
            Some([&self.types[..], inferred].concat().join(";")).filter(|types| !types.is_empty());
        let replace = (self.replace && is_first).then(|| "true".to_owned());
        let parameters = [
            ("on_error", &self.on_error),
            ("order_by", &self.order_by),
            ("header", &self.header),
            ("format", &self.format),
            ("types", &types),
            ("replace", &replace),
        ];
        let shared = self.options.values();
        let query: Vec<String> = parameters
            .into_iter()
            .chain(shared.iter().map(|(name, value)| (*name, value)))
            .filter_map(|(name, value)| {
                Some(format!(
                    "{name}={}",
                    percent_encode(value.as_ref()?.as_bytes())
                ))
            })
            .collect();
        format!(
            "{}?{}",
            IMPORT_PATH.replace("{table}", &percent_encode(table.as_bytes())),
            query.join("&")
        )
    }

    /// Returns the column types that fit all these files, if they create a table. An invalid file is left out, since its
    /// import reports the error.
    async fn infer(
        &self,
        host: &Host,
        client: &Client,
        table: &str,
        files: &[&Content],
    ) -> Result<Vec<String>, Failure> {
        if files.len() < 2
            || !self.replace
                && client
                    .ask::<Show>(&TableRequest {
                        table: table.to_owned(),
                    })
                    .await
                    .is_ok()
        {
            return Ok(Vec::new());
        }
        let mut columns: Vec<(String, Option<Type>)> = Vec::new();
        for (number, file) in files.iter().enumerate() {
            let mut call = change(host, self.target(table, true, &[]) + "&infer=true", None);
            call.body = (*file).clone();
            let Ok(reply) = client.send(&call).await else {
                continue;
            };
            for column in decoded::<ImportReply>(&reply.body)?.created {
                let ty = parse_type(&column.ty).ok();
                match columns.iter_mut().find(|(name, _)| *name == column.name) {
                    Some((_, known)) => {
                        *known = known
                            .iter()
                            .copied()
                            .chain(ty)
                            .reduce(|left, other| left.common(other).unwrap_or(Type::Text))
                    }
                    None => columns.extend((number == 0).then_some((column.name, ty))),
                }
            }
        }
        Ok(columns
            .into_iter()
            .filter_map(|(name, ty)| Some(format!("{name}={}", ty?)))
            .collect())
    }

    pub async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let client = connection.client_for(host, Some(TIMEOUT)).await?;
        let mut tables = Vec::new();
        let mut files = Vec::new();
        let mut downloads = Vec::new();
        for file in &self.files {
            // A request may be sent twice, and an object may exceed the memory.
            let download = Download::of(file).map_err(|error| about(file, error))?;
            let local = download
                .as_ref()
                .map(|downloaded| (downloaded.path.clone(), downloaded.bytes));
            downloads.push(download);
            let content = match local.or_else(|| regular_file(file)) {
                Some((path, bytes)) => Content::File(FileContent { path, bytes }),
                None => bytes::Bytes::from(
                    read_input(file, MAX_PIPED_BYTES).map_err(|error| about(file, error))?,
                )
                .into(),
            };
            files.push((
                file,
                self.table.clone().map_or_else(|| table_of(file), Ok)?,
                content,
            ));
        }

        for (number, (file, table, content)) in files.iter().enumerate() {
            let is_first = !tables.contains(&table);
            let same_table = Vec::from_iter(
                files
                    .iter()
                    .filter(|(_, other, _)| is_first && other == table)
                    .map(|(.., content)| content),
            );
            let inferred = self.infer(host, &client, table, &same_table).await?;
            let key = self
                .idempotency_key
                .as_ref()
                .map(|key| format!("{key}/{number}"));
            let mut call = change(host, self.target(table, is_first, &inferred), key.as_ref());
            call.body = content.clone();
            let response =
                with_spinner(format!("importing {}", file.display()), client.send(&call)).await;
            let response = response.map_err(|error| match error {
                ClientError::Rejected(problem)
                    if problem.kind == holdfast_api::ProblemKind::BadRequest =>
                {
                    let advice = if is_row_error(&problem) && self.on_error.is_none() {
                        "; use --on-error skip or --on-error null to import the rest"
                    } else {
                        ""
                    };
                    Failure::Incomplete(format!(
                        "{}: {}. No rows were imported from this file{advice}",
                        file.display(),
                        in_flags(&problem.detail)
                    ))
                }
                other => other.into(),
            })?;
            if connection.json {
                writeln!(io::stdout(), "{}", String::from_utf8_lossy(&response.body))?;
            } else {
                report(file, table, &decoded(&response.body)?)?;
            }
            tables.push(table);
        }
        Ok(())
    }
}

fn report(file: &Path, table: &str, reply: &ImportReply) -> io::Result<()> {
    reply
        .notes
        .iter()
        .for_each(|note| eprintln!("note: {}", in_flags(note)));
    let mut out = io::stdout();
    if !reply.created.is_empty() {
        let columns: Vec<String> = reply
            .created
            .iter()
            .map(|column| format!("{} {}", column.name, column.ty))
            .collect();
        writeln!(out, "created {table} ({})", columns.join(", "))?;
    }
    let counts = [
        (reply.skipped, "rows skipped"),
        (reply.nulled, "values set to null"),
    ]
    .into_iter()
    .filter(|(count, _)| *count > 0);
    let counts: String = counts
        .map(|(count, label)| format!(", {label}: {count}"))
        .collect();
    writeln!(
        out,
        "{}: {} {} {table}{counts}",
        file.display(),
        rows(reply.rows),
        if reply.replayed {
            "already added to"
        } else {
            "added to"
        }
    )
}
