//! The file import endpoint.

use super::{ColumnReply, IDEMPOTENCY, WRITE_ERRORS, key, problem, session, table_name};
use crate::{
    access::WRITES,
    input::{Import, Input, OnError},
    session::Request,
    spool::Spool,
};
use holdfast_api::{
    Problem, Query, ReplyBody,
    call::{json_reply, note_replay},
    table::{
        Access, BodyLimit, Call, Content, Effect, Head, Kind, Operation, Parameter, Reply,
        RequestBody,
    },
};
use holdfast_sql::{
    Statement, parse_type,
    statement::{CopyOptions, Target},
};
use holdfast_tabular::{Options, help};
use http::{Method, Response};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The path of the import endpoint.
pub const IMPORT_PATH: &str = "/v1/columns/tables/{table}/rows";

/// The result of an import.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "TableImport")]
pub struct ImportReply {
    /// The number of rows imported.
    pub rows: u64,
    /// The table version that contains the rows. Absent if nothing changed.
    pub version: Option<u64>,
    /// The columns of the table, if the import created it.
    pub created: Vec<ColumnReply>,
    /// The number of rows skipped.
    pub skipped: u64,
    /// The number of values set to null.
    pub nulled: u64,
    /// Notes on the first invalid rows and on inferred settings.
    pub notes: Vec<String>,
    /// Whether an earlier request with this idempotency key already imported the rows.
    pub replayed: bool,
}

pub(super) const IMPORT: Operation = Operation {
    method: Method::POST,
    head: Head::No,
    id: "columnsImport",
    summary: "Import a file into a table, creating the table if needed",
    access: Access::Scope(WRITES),
    effect: Effect::Change,
    parameters: &[
        Parameter::query(
            "format",
            Kind::Choice(&["csv", "jsonl", "parquet", "arrow"]),
            "The file format. Detected from the content by default.",
        ),
        Parameter::query(
            "on_error",
            Kind::Choice(&["refuse", "skip", "null"]),
            "The action on an invalid row: reject the whole file (the default), skip the row, or set the invalid value to null.",
        ),
        Parameter::query(
            "header",
            Kind::Choice(&["true", "false"]),
            "Whether the first line is a header. Detected by default.",
        ),
        Parameter::query("encoding", Kind::Text, help::ENCODING),
        Parameter::query("delimiter", Kind::Text, help::DELIMITER),
        Parameter::query("decimal", Kind::Choice(help::MARKS), help::DECIMAL),
        Parameter::query("dates", Kind::Choice(help::ORDERS), help::DATES),
        Parameter::query("columns", Kind::Text, help::COLUMNS),
        Parameter::query("sheet", Kind::Text, help::SHEET),
        Parameter::query(
            "types",
            Kind::Text,
            "Column types for a new table, such as `zip=text;price=numeric(10,2)`.",
        ),
        Parameter::query(
            "order_by",
            Kind::Text,
            "The comma-separated sort columns of a new table.",
        ),
        Parameter::query(
            "replace",
            Kind::Switch,
            "Drops and recreates the table in one transaction.",
        ),
        Parameter::query(
            "infer",
            Kind::Switch,
            "Changes nothing, and returns the columns that the import would create. One without values has the type `unknown`.",
        ),
        IDEMPOTENCY,
    ],
    types: None,
    request: Some(RequestBody {
        content: Content::Bytes,
        limit: BodyLimit::Stream("columns.upload_bytes"),
        about: "An xlsx file, or CSV, JSON objects, Parquet or Arrow, optionally compressed with gzip, zip, zstd or LZ4.",
    }),
    reply: Reply::json::<ImportReply>("The import was committed."),
    errors: WRITE_ERRORS,
    run: |call| Box::pin(import(call)),
};

fn choice<T: Copy>(
    query: &mut Query,
    name: &'static str,
    choices: &[(&str, T)],
) -> Result<Option<T>, Problem> {
    let unknown = |value| {
        Problem::bad_request(format!(
            "query parameter `{name}` must be one of {}, not `{value}`",
            choices
                .iter()
                .map(|(word, _)| *word)
                .collect::<Vec<_>>()
                .join(", ")
        ))
    };
    query
        .text(name)?
        .map(|value| {
            choices
                .iter()
                .find(|(word, _)| *word == value)
                .map(|(_, chosen)| *chosen)
                .ok_or_else(|| unknown(value))
        })
        .transpose()
}

fn import_options(mut query: Query) -> Result<(CopyOptions, Import), Problem> {
    let typed = |pair: &str| {
        let (name, ty) = pair.rsplit_once('=').ok_or_else(|| {
            Problem::bad_request(format!("invalid column type `{pair}`: expected name=type"))
        })?;
        Ok((
            name.trim().to_owned(),
            parse_type(ty).map_err(|error| {
                Problem::bad_request(format!("invalid type for column {name}: {error}"))
            })?,
        ))
    };
    let import = Import {
        replaces: query.switch("replace")?,
        only_infers: query.switch("infer")?,
        sort_by: query
            .text("order_by")?
            .unwrap_or_default()
            .split(',')
            .map(|name| name.trim().to_owned())
            .filter(|name| !name.is_empty())
            .collect(),
        on_error: choice(
            &mut query,
            "on_error",
            &[
                ("refuse", OnError::Reject),
                ("skip", OnError::Skip),
                ("null", OnError::Null),
            ],
        )?
        .unwrap_or_default(),
        table: Options::parse(|name| query.text(name), Problem::bad_request)?,
        has_header: choice(&mut query, "header", &[("true", true), ("false", false)])?,
        types: query
            .text("types")?
            .unwrap_or_default()
            .split(';')
            .filter(|pair| !pair.is_empty())
            .map(typed)
            .collect::<Result<_, Problem>>()?,
    };
    let options = CopyOptions {
        format: query.text("format")?.unwrap_or_default(),
        ..CopyOptions::default()
    };
    query.finish().map(|()| (options, import))
}

async fn import(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let (options, import) = import_options(Query::parse(call.head.uri.query())?)?;
    let mut session = session(&mut call)?;
    let target = Target {
        table: table_name(&String::from_utf8_lossy(&call.path.get("table"))),
        columns: Vec::new(),
    };
    let spool = Spool::of_body(&session.columns, &mut call)
        .await
        .map_err(problem)?;
    session.key = key(&call, spool.fingerprint())?.filter(|_| !import.only_infers);
    let input = Some(Arc::new(Input {
        spool,
        start: 0,
        options: options.clone(),
        is_clickhouse: false,
        forced_nulls: Default::default(),
        zone: Default::default(),
        import: Some(import),
    }));
    session
        .execute_last(&Request {
            input,
            ..Statement::CopyIn(target, options).into()
        })
        .await
        .map_err(problem)?;
    let done = session.done.unwrap_or_default();
    let report = session.report;
    let created = report
        .created
        .iter()
        .map(|field| {
            if report.untyped.contains(&field.name) {
                ColumnReply {
                    ty: "unknown".into(),
                    ..ColumnReply::of(field, None)
                }
            } else {
                ColumnReply::of(field, None)
            }
        })
        .collect();
    let mut response = json_reply(&ImportReply {
        rows: done.rows,
        version: session.done.map(|done| done.version),
        created,
        skipped: report.skipped,
        nulled: report.nulled,
        notes: report.notes,
        replayed: done.is_replayed,
    });
    note_replay(&mut response, done.is_replayed);
    Ok(response)
}
