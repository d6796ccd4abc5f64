//! Operations whose request or response is a file.

use super::{
    ImportStatement, PATH, READ_ERRORS, READS, WRITE_ERRORS, WRITES, command, outcome, outside,
    read,
};
use crate::render::{self, Export, Format, Verdict};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use holdfast_api::{
    Problem, ProblemKind as P, Query, ReplyBody,
    call::{consistency, json_reply},
    table::{
        Access, BodyLimit, Call, Content, Effect, Head, Kind, Operation, Parameter,
        ParameterLocation, Path, Reply, RequestBody, Run,
    },
};
use holdfast_invoice::sheet;
use holdfast_invoices_state::{apply::Invoices, command::Order, store, types::Draft};
use holdfast_tabular::{Options, help};
use http::{HeaderValue, Method, Response, StatusCode, header};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The request path for the logo.
pub const LOGO_PATH: &str = "/v1/invoices/logo";
/// The maximum logo size in bytes. Every PDF embeds the logo.
pub const MAX_LOGO_BYTES: usize = 512 << 10;

/// Describes an upload operation, given its id, its summary, and the accepted file formats.
pub(super) const fn upload(
    method: Method,
    [id, summary, about]: [&'static str; 3],
    reply: Reply,
    run: Run,
) -> Operation {
    Operation {
        method,
        head: Head::No,
        id,
        summary,
        access: Access::Scope(WRITES),
        effect: Effect::Change,
        parameters: &[],
        types: None,
        request: Some(RequestBody {
            content: Content::Bytes,
            limit: BodyLimit::Body,
            about,
        }),
        reply,
        errors: WRITE_ERRORS,
        run,
    }
}

const FILE: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "invoicesFile",
    summary: "Export an invoice as PDF with Factur-X, UBL, CII, XRechnung, Peppol BIS, HTML or text",
    access: Access::Scope(READS),
    effect: Effect::Read,
    parameters: &[
        Parameter::query(
            "format",
            Kind::Choice(&Export::NAMES),
            "The format. Defaults to PDF.",
        ),
        Parameter::CONSISTENCY,
    ],
    types: None,
    request: None,
    reply: Reply {
        content: Content::Bytes,
        ..Reply::text("", "The file.")
    },
    errors: READ_ERRORS,
    run: |call| Box::pin(file(call)),
};

const VALIDATE: Operation = upload(
    Method::POST,
    [
        "invoicesValidate",
        "Validate an e-invoice against the profile that it claims",
        "UBL, CII, or a PDF with Factur-X.",
    ],
    Reply::json::<Verdict>("The violated rules, and those that were not checked."),
    |call| Box::pin(validate(call)),
);

const SHEET_PARAMETERS: &[Parameter] = &[
    Parameter::query("encoding", Kind::Text, help::ENCODING),
    Parameter::query("delimiter", Kind::Text, help::DELIMITER),
    Parameter::query("decimal", Kind::Choice(help::MARKS), help::DECIMAL),
    Parameter::query("dates", Kind::Choice(help::ORDERS), help::DATES),
    Parameter::query("columns", Kind::Text, help::COLUMNS),
    Parameter::query("sheet", Kind::Text, help::SHEET),
];

const SHEET: Operation = {
    let mut operation = upload(
        Method::POST,
        [
            "invoicesReadSheet",
            "Parse invoice lines from a spreadsheet",
            "CSV or xlsx. CSV may be compressed with gzip or zip.",
        ],
        Reply::json::<SheetReply>("A draft without a customer. Nothing is stored."),
        |call| Box::pin(read_sheet(call)),
    );
    operation.parameters = SHEET_PARAMETERS;
    operation
};

const SET_LOGO: Operation = upload(
    Method::PUT,
    [
        "invoicesSetLogo",
        "Set the logo for future invoices",
        "PNG or JPEG. An empty body removes the logo.",
    ],
    Reply::nothing("The logo was set."),
    |call| Box::pin(set_logo(call)),
);

pub(super) const PATHS: &[Path] = &[
    Path {
        template: "/v1/invoices/{invoice}/file",
        parameters: &[Parameter {
            name: "invoice",
            location: ParameterLocation::Path,
            kind: Kind::Text,
            about: "The invoice id or number.",
        }],
        operations: &[FILE],
        ..PATH
    },
    Path {
        template: "/v1/invoices/validation",
        operations: &[VALIDATE],
        ..PATH
    },
    Path {
        template: "/v1/invoices/sheets",
        operations: &[SHEET],
        ..PATH
    },
    Path {
        template: LOGO_PATH,
        operations: &[SET_LOGO],
        ..PATH
    },
    Path {
        template: ImportStatement::PATH,
        operations: &[ImportStatement::OPERATION],
        ..PATH
    },
];

async fn file(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let mut query = Query::parse(call.head.uri.query())?;
    let format = query
        .text("format")?
        .map_or(Some(Format::Pdf.into()), |name| Export::named(&name));
    let export = format.ok_or_else(|| {
        Problem::bad_request(format!(
            "`format` must be one of {}",
            Export::NAMES.join(", ")
        ))
    })?;
    let format = export.format;
    let consistency = consistency(&mut query)?;
    query.finish()?;
    let name = String::from_utf8_lossy(&call.path.get("invoice")).into_owned();
    let printer = outside(call.parts).printer.clone();
    let printable = read(call.backend, consistency, move |tables| {
        Ok(printer.read(tables, &store::find(tables, &name)?)?)
    })
    .await?;
    let mut response = Response::new(ReplyBody::full(
        printable
            .write(export)
            .map_err(|error| Problem::new(P::WrongStatus, error.to_string()))?,
    ));
    let disposition = format!("inline; filename=\"{}\"", printable.file_name(format));
    let headers = response.headers_mut();
    headers.insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static(format.media().0),
    );
    headers.insert(
        header::CONTENT_DISPOSITION,
        disposition.parse().expect("the name is ASCII"),
    );
    if format == Format::Html {
        headers.insert(
            header::CONTENT_SECURITY_POLICY,
            HeaderValue::from_static("default-src 'none'; style-src 'unsafe-inline'"),
        );
    }
    Ok(response)
}

async fn uploaded(call: &mut Call<'_>) -> Result<Bytes, Problem> {
    Query::parse(call.head.uri.query())?.finish()?;
    call.read_body().await
}

async fn validate(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    Ok(json_reply(
        &render::validate_claimed(&uploaded(&mut call).await?).map_err(Problem::bad_request)?,
    ))
}

/// The invoice lines parsed from a spreadsheet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceSheet")]
struct SheetReply {
    /// A draft that contains the lines.
    draft: Draft,
    /// The headers of the ignored columns.
    ignored: Vec<String>,
}

async fn read_sheet(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let mut query = Query::parse(call.head.uri.query())?;
    let options = Options::parse(|name| query.text(name), Problem::bad_request)?;
    query.finish()?;

    let sheet = sheet::read_with(&call.read_body().await?, &options)
        .map_err(|error| Problem::bad_request(error.to_string()))?;
    let mut reply = SheetReply {
        draft: Draft::default(),
        ignored: sheet.ignored.clone(),
    };
    reply.draft.add_sheet(sheet);
    Ok(json_reply(&reply))
}

async fn set_logo(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let body = uploaded(&mut call).await?;
    if body.len() > MAX_LOGO_BYTES {
        return Err(Problem::new(
            P::TooLarge,
            format!(
                "the logo must be at most {} KiB, because every PDF embeds it",
                MAX_LOGO_BYTES >> 10
            ),
        ));
    }
    let logo =
        (!body.is_empty()).then(|| holdfast_paper::Logo::new(&body).map(|_| BASE64.encode(&body)));
    let logo = logo
        .transpose()
        .map_err(|error| Problem::bad_request(error.to_string()))?;
    let command = command(call.backend, Order::Logo(logo));
    outcome(
        call.backend
            .propose_to::<Invoices>(call.caller(&body)?, &command)
            .await?,
    )?;
    let mut response = Response::new(ReplyBody::Full(None));
    *response.status_mut() = StatusCode::NO_CONTENT;
    Ok(response)
}
