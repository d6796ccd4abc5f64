//! SQL over REST. All statements of a request run in one transaction.

use super::{IDEMPOTENCY, READ_ERRORS, WRITE_ERRORS, key, problem, session};
use crate::{
    access::{READS, WRITES},
    error::is_read_only_violation,
    output::encoder,
    session::{Reply, Request, Session},
};
use holdfast_api::{
    Problem, Query, ReplyBody,
    call::{consistency, decode, json_reply, note_replay},
    table::{
        self, Access, BodyLimit, Call, Content, Effect, Head, Kind, Operation, Parameter,
        RequestBody, schema_of,
    },
};
use holdfast_sql::{Dialect, ErrorKind, Statement, Type, Value, statement::Control};
use holdfast_text::{Charset, UTF_8};
use http::{HeaderValue, Method, Response, header};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// The path of the read-only query endpoint.
pub const QUERY_PATH: &str = "/v1/columns/query";
/// The path of the endpoint for arbitrary statements.
pub const SQL_PATH: &str = "/v1/columns/sql";

/// The result formats, in the same order as their media types. The last can only be chosen by name.
const FORMATS: [&str; 8] = [
    "json",
    "jsonl",
    "csv",
    "tsv",
    "arrow",
    "parquet",
    "table",
    "spreadsheet",
];
const MEDIA_TYPES: [&str; 7] = [
    "application/json",
    "application/x-ndjson",
    "text/csv",
    "text/tab-separated-values",
    "application/vnd.apache.arrow.stream",
    "application/vnd.apache.parquet",
    "text/plain",
];
const FORMAT: Parameter = Parameter::query(
    "format",
    Kind::Choice(&FORMATS),
    "The result format. Defaults to the `Accept` header, or else JSON. `spreadsheet` is CSV in which no text can become a formula.",
);

/// SQL statements and their parameter values.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SqlRequest {
    /// Semicolon-separated SQL statements.
    pub sql: String,
    /// The values of `$1`, `$2` and so on. The type of a string value is inferred from its context.
    #[serde(default)]
    #[schemars(with = "Vec<serde_json::Value>")]
    pub parameters: Vec<Box<RawValue>>,
}

/// The response when the last statement returns no rows.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SqlChange")]
pub struct ChangeReply {
    /// The command tag of the last statement, such as `INSERT`.
    pub command: String,
    /// The total number of rows inserted, updated or deleted.
    pub changed: u64,
    /// The new version of the last table modified, if any.
    pub version: Option<u64>,
    /// Whether an earlier request with this idempotency key already applied the changes.
    pub replayed: bool,
    /// Notices and warnings.
    pub notices: Vec<String>,
}

/// The result of a statement.
#[derive(JsonSchema)]
#[serde(untagged)]
#[expect(
    dead_code,
    reason = "it only describes the response, which is streamed"
)]
#[schemars(rename = "SqlAnswer")]
enum SqlResponse {
    Rows {
        /// The result columns, each with a `name` and a `type`.
        columns: Vec<std::collections::BTreeMap<String, String>>,
        /// The result rows, each with one value per column.
        rows: Vec<Vec<serde_json::Value>>,
    },
    Change(ChangeReply),
}

const SQL_REPLY: table::Reply = table::Reply {
    status: 200,
    content: Content::Formats {
        json: schema_of::<SqlResponse>(),
        others: MEDIA_TYPES.split_at(1).1,
    },
    ..table::Reply::nothing(
        "The rows returned by the last statement, or else a summary of the changes. An error after the first megabyte \
         aborts the connection.",
    )
};

pub(super) const QUERY: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "columnsQuery",
    summary: "Run a SQL query",
    access: Access::Scope(READS),
    effect: Effect::Read,
    parameters: &[
        Parameter::query("sql", Kind::Text, "The query."),
        FORMAT,
        Parameter::CONSISTENCY,
    ],
    types: None,
    request: None,
    reply: SQL_REPLY,
    errors: READ_ERRORS,
    run: |call| Box::pin(query(call)),
};

pub(super) const SQL: Operation = Operation {
    method: Method::POST,
    head: Head::No,
    id: "columnsSql",
    summary: "Run SQL statements in one transaction",
    access: Access::Scope(WRITES),
    effect: Effect::Change,
    parameters: &[FORMAT, IDEMPOTENCY],
    request: Some(RequestBody {
        content: Content::Formats {
            json: schema_of::<SqlRequest>(),
            others: &["application/sql"],
        },
        limit: BodyLimit::Body,
        about: "The statements, as plain SQL or wrapped in JSON.",
    }),
    errors: WRITE_ERRORS,
    types: None,
    reply: SQL_REPLY,
    run: |call| Box::pin(statements(call)),
};

fn format(call: &Call<'_>, query: &mut Query) -> Result<&'static str, Problem> {
    let accepted = call
        .head
        .headers
        .get(header::ACCEPT)
        .and_then(|accepted| accepted.to_str().ok())
        .unwrap_or_default();
    let first = FORMATS
        .into_iter()
        .zip(MEDIA_TYPES)
        .filter_map(|(format, media_type)| Some((accepted.find(media_type)?, format)))
        .min();
    match query.text("format")? {
        Some(named) => FORMATS
            .into_iter()
            .find(|format| *format == named)
            .ok_or_else(|| {
                Problem::bad_request(format!(
                    "unknown format `{named}` (available: {})",
                    FORMATS.join(", ")
                ))
            }),
        None => Ok(first.map_or(FORMATS[0], |(_, format)| format)),
    }
}

async fn query(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let mut query = Query::parse(call.head.uri.query())?;
    let mut session = session(&mut call)?;
    let sql = query.text("sql")?.unwrap_or_default();
    let format = format(&call, &mut query)?;
    session.consistency = consistency(&mut query)?;
    query.finish()?;
    session.read_only();
    run(
        session,
        SqlRequest {
            sql,
            parameters: Vec::new(),
        },
        format,
    )
    .await
    .map_err(|error| {
        if is_read_only_violation(&error) {
            Problem::bad_request(format!(
                "this statement modifies tables: use POST {SQL_PATH}"
            ))
        } else {
            problem(error)
        }
    })
}

async fn statements(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let mut query = Query::parse(call.head.uri.query())?;
    let mut session = session(&mut call)?;
    let format = format(&call, &mut query)?;
    query.finish()?;
    let body = call.read_body().await?;
    session.key = key(&call, xxhash_rust::xxh3::xxh3_128(&body))?;
    let text = holdfast_text::decode(&body, Charset::Exact(UTF_8))
        .map_err(|_| Problem::bad_request("the SQL text is not valid UTF-8"))?;
    let text = text.trim_start();
    let request = if text.starts_with('{') {
        decode(text.as_bytes())?
    } else {
        SqlRequest {
            sql: text.to_owned(),
            parameters: Vec::new(),
        }
    };
    run(session, request, format).await.map_err(problem)
}

fn parameter(json: &RawValue) -> holdfast_sql::Result<(Type, Option<Value>)> {
    let (ty, value) = match json.get().as_bytes()[0] {
        b'n' => (Type::Text, Value::Null),
        b't' | b'f' => (Type::Bool, Type::Bool.read(json.get())?),
        b'"' => (
            Type::Text,
            serde_json::from_str::<String>(json.get())
                .map_err(|error| ErrorKind::Value.because(error.to_string()))?
                .into(),
        ),
        b'{' | b'[' => (Type::Json, json.get().into()),
        _ => Type::read_number(json.get())?,
    };
    Ok((ty, Some(value)))
}

/// Strips an enclosing `BEGIN` and `COMMIT`, but keeps the transaction modes.
fn as_one_transaction(requests: &mut Vec<Request>) -> holdfast_sql::Result<()> {
    if let [first, between @ .., last] = &mut requests[..]
        && !between.is_empty()
        && let Some(&Statement::Control(Control::Begin(modes))) = first.statement()
        && matches!(last.statement(), Some(Statement::Control(Control::Commit)))
    {
        first.command = std::sync::Arc::new(Statement::Control(Control::SetModes(modes)).into());
        requests.pop();
    }

    for request in requests {
        if matches!(
            request.statement(),
            Some(Statement::Control(
                Control::Begin(_) | Control::Commit | Control::Rollback
            ))
        ) {
            return Err(ErrorKind::Unsupported.because("a request runs in one transaction, so BEGIN and COMMIT may only enclose all of its statements"));
        }
        // The session has no later transaction, so apply defaults to this one.
        for assignment in &mut request.assignments {
            if let Some(mode) = assignment.name.strip_prefix("default_transaction_") {
                assignment.name = format!("transaction_{mode}");
            }
        }
    }
    Ok(())
}

async fn run(
    mut session: Session,
    request: SqlRequest,
    format: &str,
) -> holdfast_sql::Result<Response<ReplyBody>> {
    let parameters: Vec<_> = request
        .parameters
        .iter()
        .map(|json| parameter(json))
        .collect::<Result<_, _>>()?;
    let mut requests = session.parse(request.sql).await?;
    as_one_transaction(&mut requests)?;
    for request in &mut requests {
        request.parameters.clone_from(&parameters);
    }

    let last = requests
        .pop()
        .ok_or_else(|| ErrorKind::Syntax.because("the request contains no statement"))?;
    for request in &requests {
        session.execute(request).await?;
    }
    let reply = if last.is_streamed() {
        session.execute(&last).await?
    } else {
        session.execute_last(&last).await?
    };
    let mut response = match reply {
        Reply::Rows(stream) => {
            let (encoder, media_type) =
                encoder(format, Dialect::Postgres, &stream.fields, &stream.types)?;
            let mut response = Response::new(stream.into_body(encoder).await?);
            // Commit only now, so that a failed query rolls back the preceding statements.
            session.end().await?;
            response
                .headers_mut()
                .insert(header::CONTENT_TYPE, HeaderValue::from_static(media_type));
            response
        }
        Reply::Done(tag, _) => {
            let done = session.done.unwrap_or_default();
            let notices = std::mem::take(&mut session.notices);
            json_reply(&ChangeReply {
                command: tag.trim_end_matches(" 0").to_owned(),
                changed: done.rows,
                version: session.done.map(|done| done.version),
                replayed: done.is_replayed,
                notices,
            })
        }
    };
    note_replay(
        &mut response,
        session.done.is_some_and(|done| done.is_replayed),
    );
    Ok(response)
}
