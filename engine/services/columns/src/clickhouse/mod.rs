//! The ClickHouse HTTP protocol.

pub(crate) mod native;
pub(crate) mod replacing;
mod request_settings;
pub(crate) mod settings;
mod text;
pub(crate) mod types;

use crate::{
    Columns,
    access::READS,
    error::error_of,
    input::{Input, unpacked},
    job::JobLimits,
    output::encoder,
    session::{Reply, Request as SessionRequest, Session},
    spool::Spool,
};
use holdfast_api::{
    Dispatcher, Handler, Query, ReplyBody, percent_decode,
    table::{self, Access, Call, Effect, Head, Operation, Path, Routes},
};
use holdfast_columnar::Key;
use holdfast_host::BoxFuture;
use holdfast_sql::{Command, Dialect, Error, ErrorKind, Result, Statement};
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use hyper::body::Incoming;
use request_settings::RequestSettings;
use std::{collections::BTreeMap, net::SocketAddr, sync::Arc};

/// The maximum size of the SQL in a request body. The data of an insert follows it.
const MAX_SQL_BYTES: usize = 16 << 20;

const fn operation(method: Method, id: &'static str, access: Access, run: table::Run) -> Operation {
    // The session checks the scope for writes, and records them in the audit log.
    Operation {
        method,
        head: Head::No,
        id,
        summary: "",
        access,
        effect: Effect::Read,
        parameters: &[],
        types: None,
        request: None,
        reply: table::Reply::nothing(""),
        errors: &[],
        run,
    }
}

const PING: Operation = operation(Method::GET, "clickhousePing", Access::Probe, |_| {
    Box::pin(async { Ok(Response::new(ReplyBody::full("Ok.\n"))) })
});
const HANDLER: table::Run =
    |call| Box::pin(async { Ok(handle(call).await.unwrap_or_else(error_response)) });
const GET: Operation = operation(Method::GET, "clickhouseRead", Access::Scope(READS), HANDLER);
const POST: Operation = operation(
    Method::POST,
    "clickhouseQuery",
    Access::Scope(READS),
    HANDLER,
);

/// The routes of the ClickHouse listener. Its dispatcher needs the node's [`Columns`] among its parts.
pub static SERVICE: Routes = Routes {
    name: "clickhouse",
    foreign: &[
        Path {
            template: "/",
            label: "clickhouse",
            parameters: &[],
            operations: &[GET, POST],
        },
        Path {
            template: "/ping",
            label: "clickhouse",
            parameters: &[],
            operations: &[PING],
        },
    ],
    ..Routes::BARE
};

/// The request handler of the ClickHouse listener. It wraps a dispatcher for [`SERVICE`].
pub struct ClickHouseServer(pub Dispatcher);

/// The address of a request's client.
#[derive(Clone, Copy)]
struct Remote(SocketAddr);

impl Handler for ClickHouseServer {
    fn handle(
        &self,
        mut request: Request<Incoming>,
        remote: SocketAddr,
    ) -> BoxFuture<'_, Response<ReplyBody>> {
        // ClickHouse also accepts a password in a query parameter or in its own header.
        let in_query = request
            .uri()
            .query()
            .unwrap_or_default()
            .split('&')
            .find_map(|part| percent_decode(part.strip_prefix("password=")?).ok());
        let key = request
            .headers_mut()
            .remove("x-clickhouse-key")
            .or_else(|| HeaderValue::from_maybe_shared(in_query?).ok());
        if let Some(key) = key.filter(|key| !key.is_empty()) {
            request.headers_mut().insert(header::AUTHORIZATION, key);
        }
        if request.method() == Method::GET && request.uri() == "/" {
            *request.uri_mut() = http::Uri::from_static("/ping");
        }
        request.extensions_mut().insert(Remote(remote));
        self.0.handle(request, remote)
    }
}

fn error_response(error: Error) -> Response<ReplyBody> {
    use ErrorKind::*;
    let (code, name, status) = match error.kind {
        Syntax => (62, "SYNTAX_ERROR", 400),
        Unsupported => (48, "NOT_IMPLEMENTED", 501),
        NoTable => (60, "UNKNOWN_TABLE", 404),
        NoColumn => (47, "UNKNOWN_IDENTIFIER", 404),
        NoFunction => (46, "UNKNOWN_FUNCTION", 404),
        Exists => (57, "TABLE_ALREADY_EXISTS", 400),
        Type => (53, "TYPE_MISMATCH", 400),
        Value | Range => (6, "CANNOT_PARSE_TEXT", 400),
        Division => (153, "ILLEGAL_DIVISION", 400),
        NotNull => (349, "CANNOT_INSERT_NULL_IN_ORDINARY_COLUMN", 400),
        Invalid | Cardinality | Limit | Version | KeyReused | Aborted => (36, "BAD_ARGUMENTS", 400),
        Memory => (241, "MEMORY_LIMIT_EXCEEDED", 500),
        Cancelled => (159, "TIMEOUT_EXCEEDED", 408),
        Denied => (497, "ACCESS_DENIED", 403),
        Unavailable | Conflict => (242, "TABLE_IS_READ_ONLY", 503),
        // Not 503, which would make clients retry the insert.
        Unknown => (319, "UNKNOWN_STATUS_OF_INSERT", 500),
        Storage | Internal => (1001, "STD_EXCEPTION", 500),
    };
    let mut response = Response::new(ReplyBody::full(format!(
        "Code: {code}. DB::Exception: {error}. ({name})\n"
    )));
    *response.status_mut() = StatusCode::from_u16(status).expect("it is a status");
    response
        .headers_mut()
        .insert("x-clickhouse-exception-code", code.into());
    response
}

/// Returns the SQL of a request, its body, and the offset of the insert data in the body.
async fn read(
    columns: &Columns,
    call: &mut Call<'_>,
    query: String,
) -> Result<(String, Spool, u64)> {
    let body = Spool::of_body(columns, call).await?;
    let encoding = call
        .head
        .headers
        .get(header::CONTENT_ENCODING)
        .filter(|encoding| *encoding != "identity")
        .cloned();
    columns
        .job(JobLimits::default(), move |job| {
            let body = match encoding.filter(|_| body.len() > 0) {
                Some(encoding) => unpacked(job, &body, &Default::default())?.ok_or_else(|| {
                    Error::unsupported(format!(
                        "a request body with encoding {encoding:?} that is not gzip, zstd or lz4"
                    ))
                })?,
                None => body,
            };
            if text::end_of_insert(query.as_bytes()).is_some_and(|(_, data)| data == query.len()) {
                return Ok((query, body, 0));
            }
            if text::end_of_insert(query.as_bytes()).is_some() {
                return Err(ErrorKind::Unsupported.because(
                    "INSERT data must be in the request body, not in the query parameter",
                ));
            }
            let begin = body.read(*job.disk.borrow_mut(), 0, MAX_SQL_BYTES + 1)?;
            let (end, data) = text::end_of_insert(&begin)
                .filter(|_| query.is_empty())
                .unwrap_or((begin.len(), begin.len()));
            let rest = str::from_utf8(&begin[..end]).map_err(|_| {
                ErrorKind::Syntax.because(format!(
                    "the SQL text must be valid UTF-8 and at most {MAX_SQL_BYTES} bytes long"
                ))
            })?;
            Ok((
                if query.is_empty() {
                    rest.to_owned()
                } else {
                    format!("{query}\n{rest}")
                },
                body,
                data as u64,
            ))
        })
        .await
}

async fn handle(mut call: Call<'_>) -> Result<Response<ReplyBody>> {
    let columns = call
        .parts
        .get::<Columns>()
        .expect("the port has the column store")
        .clone();
    let parameters = Query::parse(call.head.uri.query())
        .map_err(error_of)?
        .into_parameters();
    let mut parameters: BTreeMap<String, String> = parameters
        .map(|(name, value)| (name, String::from_utf8_lossy(&value).into_owned()))
        .collect();
    for (header, name) in [
        ("x-clickhouse-database", "database"),
        ("x-clickhouse-format", "default_format"),
    ] {
        parameters.extend(call.head.headers.get(header).map(|value| {
            (
                name.to_owned(),
                String::from_utf8_lossy(value.as_bytes()).into_owned(),
            )
        }));
    }
    let query = parameters.remove("query").unwrap_or_default();
    let database = parameters.remove("database");
    let (values, overrides) = parameters
        .into_iter()
        .partition(|(name, _)| name.starts_with("param_"));

    let mut session = Session::new(
        &columns,
        call.identity.take().expect("the route asks for a scope"),
        Dialect::ClickHouse,
    );
    session.memory = Some(call.memory());
    session.audited = call.head.extensions.get::<Remote>().map(|remote| remote.0);
    session.settings.set("search_path", database.as_deref())?;
    if call.head.method == Method::GET {
        session.read_only();
    }
    let mut settings = RequestSettings::default();
    settings.apply(&mut session, overrides)?;

    let (sql, body, start) = read(&columns, &mut call, query).await?;
    let mut statements = session
        .parse_clauses(text::with_parameters(&sql, &values)?)
        .await?;
    let (Some(parsed), true) = (statements.pop(), statements.is_empty()) else {
        return Err(ErrorKind::Syntax.because("a request must contain exactly one statement"));
    };
    settings.apply(&mut session, parsed.settings.into_iter().collect())?;

    let request = SessionRequest::from(parsed.command);
    let inserted = match &*request.command {
        Command::Basic(Statement::CopyIn(target, _)) => Some(&target.table),
        Command::Write(write) if write.tag().starts_with("INSERT") => Some(&write.table),
        _ => None,
    };
    if let (Some(table), Some(token)) = (inserted, settings.deduplication_token) {
        // As in ClickHouse, the token alone identifies a duplicate insert into the table.
        let named = format!("{}\0{token}", table.within(&session.settings.schema()));
        session.key = Some(Key {
            name: format!("{:032x}", xxhash_rust::xxh3::xxh3_128(named.as_bytes())),
            fingerprint: 0,
        });
    }
    let input = match request.statement() {
        Some(Statement::CopyIn(_, options)) => Some(Arc::new(Input {
            spool: body,
            start,
            options: options.clone(),
            is_clickhouse: true,
            forced_nulls: Default::default(),
            zone: Default::default(),
            import: None,
        })),
        Some(Statement::Control(_)) => {
            return Err(ErrorKind::Unsupported
                .because("sessions are not supported over HTTP: each request is independent"));
        }
        _ => None,
    };
    let (mut response, written) = match session
        .execute_last(&SessionRequest { input, ..request })
        .await?
    {
        Reply::Done(_, rows) => (Response::new(ReplyBody::Full(None)), rows.unwrap_or(0)),
        Reply::Rows(stream) => {
            let format = parsed
                .format
                .as_deref()
                .or(settings.default_format.as_deref())
                .unwrap_or("TabSeparated");
            let (encoder, media_type) =
                encoder(format, Dialect::ClickHouse, &stream.fields, &stream.types)?;
            let mut response = Response::new(stream.into_body(encoder).await?);
            response
                .headers_mut()
                .insert(header::CONTENT_TYPE, HeaderValue::from_static(media_type));
            response.headers_mut().extend(
                HeaderValue::from_str(format)
                    .map(|format| (http::HeaderName::from_static("x-clickhouse-format"), format)),
            );
            (response, 0)
        }
    };
    let summary = format!("{{\"written_rows\":\"{written}\"}}");
    response.headers_mut().insert(
        "x-clickhouse-summary",
        HeaderValue::from_str(&summary).expect("it is ASCII"),
    );
    response
        .headers_mut()
        .insert("x-clickhouse-timezone", HeaderValue::from_static("UTC"));
    Ok(response)
}
