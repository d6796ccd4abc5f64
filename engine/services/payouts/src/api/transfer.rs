//! Operations whose request or reply is a file.

use super::{
    ImportReply, READ_ERRORS, READS, TREASURY, WRITE_ERRORS, WRITES, books,
    import::{self, Options},
    outside,
};
use crate::proposer::{Proposer, read};
use bytes::Bytes;
use holdfast_api::{
    Consistency, Problem, ProblemKind as P, Query, ReplyBody, Scope,
    call::json_reply,
    table::{
        Access, BodyLimit, Call, Content, Effect, Head, Kind, Operation, Parameter,
        ParameterLocation, Path, Reply, RequestBody, Run,
    },
};
use holdfast_payouts_state::{
    formats, store,
    types::{ImportedResponse, normalize_text},
};
use holdfast_tables::rejection::conflict;
use holdfast_tabular::help;
use http::{HeaderValue, Method, Response, header};
use serde::de::DeserializeOwned;

/// The path to which a list of payouts is posted.
pub const IMPORT_PATH: &str = "/v1/payouts/lists";
/// The path to which a bank response file is posted.
pub const RESPONSE_PATH: &str = "/v1/payouts/inbox";
/// The path of the payment files. `/<id>/content` under it serves a file's bytes.
pub const FILES_PATH: &str = "/v1/payouts/files";

/// Describes an upload operation, given its id, its summary and the accepted file formats.
const fn upload(
    [id, summary, about]: [&'static str; 3],
    scope: Scope,
    parameters: &'static [Parameter],
    reply: Reply,
    run: Run,
) -> Operation {
    Operation {
        method: Method::POST,
        head: Head::No,
        access: Access::Scope(scope),
        effect: Effect::Change,
        types: None,
        request: Some(RequestBody {
            content: Content::Bytes,
            limit: BodyLimit::Stream("payouts.upload_bytes"),
            about,
        }),
        errors: WRITE_ERRORS,
        id,
        summary,
        parameters,
        reply,
        run,
    }
}

const IMPORT: Operation = upload(
    [
        "payoutsImport",
        "Import a list of payouts; rows already imported are skipped",
        "CSV or xlsx. CSV may be compressed with gzip or zip.",
    ],
    WRITES,
    &[
        Parameter::query(
            "name",
            Kind::Text,
            "A name for this payment run, such as 2027-01. Rows from a different run are paid again.",
        ),
        Parameter::query("currency", Kind::Text, "The default currency for rows."),
        Parameter::query("rail", Kind::Text, "The default rail for rows."),
        Parameter::query("on", Kind::Text, "The default execution date for rows."),
        Parameter::query("source", Kind::Text, "The ledger account to pay from."),
        Parameter::query(
            "speed",
            Kind::Choice(&["cheapest", "fastest"]),
            "The criterion for choosing a rail.",
        ),
        Parameter::query(
            "only_new",
            Kind::Switch,
            "Import only the new rows if some were in an earlier list.",
        ),
        Parameter::query("dry_run", Kind::Switch, "Only validate the list."),
        Parameter::query("encoding", Kind::Text, help::ENCODING),
        Parameter::query("delimiter", Kind::Text, help::DELIMITER),
        Parameter::query("decimal", Kind::Choice(help::MARKS), help::DECIMAL),
        Parameter::query("dates", Kind::Choice(help::ORDERS), help::DATES),
        Parameter::query("columns", Kind::Text, help::COLUMNS),
        Parameter::query("sheet", Kind::Text, help::SHEET),
    ],
    Reply::json::<ImportReply>("The counts and totals of the payouts."),
    |call| Box::pin(import_list(call)),
);

const READ_RESPONSE: Operation = upload(
    [
        "payoutsRead",
        "Import a bank response file; importing it again has no effect",
        "ACH, pain.002, pacs.002, pacs.004, camt.029, or a statement: camt, MT940, BAI2, OFX, or a ZIP file of these.",
    ],
    TREASURY,
    &[Parameter::query(
        "name",
        Kind::Text,
        "The file name, used in messages.",
    )],
    Reply::json::<ImportedResponse>("The result of the import."),
    |call| Box::pin(read_response(call)),
);

const CONTENT: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "payoutsContent",
    summary: "Download the content of a payment file",
    access: Access::Scope(READS),
    effect: Effect::Read,
    parameters: &[],
    types: None,
    request: None,
    reply: Reply {
        content: Content::Bytes,
        ..Reply::text("", "The file.")
    },
    errors: READ_ERRORS,
    run: |call| Box::pin(content(call)),
};

pub(super) const PATHS: &[Path] = &[
    Path {
        template: IMPORT_PATH,
        label: "payouts",
        parameters: &[],
        operations: &[IMPORT],
    },
    Path {
        template: RESPONSE_PATH,
        label: "payouts",
        parameters: &[],
        operations: &[READ_RESPONSE],
    },
    Path {
        template: "/v1/payouts/files/{file}/content",
        label: "payouts",
        parameters: &[Parameter {
            name: "file",
            location: ParameterLocation::Path,
            kind: Kind::Text,
            about: "The file id.",
        }],
        operations: &[CONTENT],
    },
];

/// The memory for the parsed rows of an upload, per byte.
const PARSED_FACTOR: u64 = 20;

async fn uploaded(call: &mut Call<'_>) -> Result<Bytes, Problem> {
    let limit = outside(call.parts).section.upload_bytes as usize;
    let body = call
        .body
        .read(&call.backend.host, limit, call.backend.limits.body_timeout)
        .await?;
    // The whole file is parsed and checked before anything is stored.
    call.reserve(PARSED_FACTOR * body.len() as u64).await?;
    Ok(body)
}

fn parameter<T: DeserializeOwned>(
    query: &mut Query,
    name: &'static str,
) -> Result<Option<T>, Problem> {
    let value = query
        .text(name)?
        .map(|text| serde_json::from_value(text.into()));
    value
        .transpose()
        .map_err(|error| Problem::bad_request(format!("`{name}`: {error}")))
}

async fn import_list(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let mut query = Query::parse(call.head.uri.query())?;
    let options = Options {
        currency: parameter(&mut query, "currency")?,
        name: parameter(&mut query, "name")?,
        rail: parameter(&mut query, "rail")?,
        source: parameter(&mut query, "source")?,
        speed: parameter(&mut query, "speed")?,
        on: parameter(&mut query, "on")?,
        is_only_new: query.switch("only_new")?,
        is_dry_run: query.switch("dry_run")?,
        table: holdfast_tabular::Options::parse(|name| query.text(name), Problem::bad_request)?,
    };
    query.finish()?;
    let bytes = uploaded(&mut call).await?;
    let books = books(call.parts)?.clone();
    let proposer = Proposer::new(call.backend, Some(call.caller(&[])?));
    Ok(json_reply(
        &import::import(proposer, books, bytes, options).await?,
    ))
}

async fn read_response(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let mut query = Query::parse(call.head.uri.query())?;
    let name = query
        .text("name")?
        .map(|name| normalize_text(&name))
        .transpose()
        .map_err(|reason| Problem::bad_request(format!("`name`: {reason}")))?;
    query.finish()?;
    let bytes = uploaded(&mut call).await?;
    let (hash, parsed) = call
        .backend
        .host
        .blocking(move |_| (formats::hash(&bytes), formats::read(&bytes)))
        .await;
    let parsed =
        parsed.map_err(|reason| Problem::bad_request(format!("nothing was imported: {reason}")))?;
    let name = name.unwrap_or_else(|| format!("the answer {hash}"));
    Ok(json_reply(
        &Proposer::new(call.backend, Some(call.caller(&[])?))
            .import_response(hash, &name, parsed)
            .await?,
    ))
}

async fn content(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    Query::parse(call.head.uri.query())?.finish()?;
    let id = String::from_utf8_lossy(&call.path.get("file")).into_owned();
    let (name, deflated) = read(call.backend, Consistency::Linearizable, move |tables| {
        let file = store::find_file(tables, &id)?;
        file.name
            .zip(store::content(tables, file.row_id)?)
            .ok_or_else(|| conflict("the file has not been written yet"))
    })
    .await?;
    let bytes = call
        .backend
        .host
        .blocking(move |_| formats::inflate(&deflated))
        .await;
    let mut response = Response::new(ReplyBody::full(
        bytes.map_err(|error| Problem::new(P::Internal, error.to_string()))?,
    ));
    let headers = response.headers_mut();
    headers.insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static("application/octet-stream"),
    );
    headers.insert(
        header::CONTENT_DISPOSITION,
        format!("attachment; filename=\"{name}\"")
            .parse()
            .expect("the name is ASCII"),
    );
    Ok(response)
}
