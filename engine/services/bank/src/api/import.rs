//! The operation that imports a statement file.

use super::{Parts, WRITE_ERRORS, WRITES};
use crate::{Import, Trust, importer::table_options};
use holdfast_api::{
    Problem, Query, ReplyBody,
    call::json_reply,
    show::counted,
    table::{
        Access, BodyLimit, Call, Content, Effect, Head, Kind, Operation, Parameter, Path, Reply,
        RequestBody,
    },
};
use holdfast_host::Disk;
use holdfast_statement::{File, Format, Options};
use holdfast_tabular::help;
use http::{Method, Response};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The path to which a statement is posted.
pub const IMPORT_PATH: &str = "/v1/bank/statements";
/// The maximum size of a statement file.
const MAX_FILE_BYTES: usize = 64 << 20;
/// The memory for the parsed lines of a file, per byte.
const PARSED_FACTOR: u64 = 20;

/// The result of importing a statement file.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BankImport")]
pub struct ImportReply {
    /// The number of booked lines in the file.
    pub lines: u32,
    /// The number of lines that no earlier file has reported.
    pub new: u32,
    /// The number of the file's lines that wait for review.
    pub open: u32,
    /// The number of entries that moved no money, such as pending or rejected ones.
    pub skipped: u32,
}

impl ImportReply {
    fn of(import: &Import) -> ImportReply {
        let lines = import.results.iter().filter(|result| result.row_id != 0);
        ImportReply {
            lines: lines.clone().count() as u32,
            new: lines.clone().filter(|line| line.is_new).count() as u32,
            open: lines.filter(|line| line.is_open).count() as u32,
            skipped: import.skipped,
        }
    }

    /// Formats the result as human-readable text.
    pub fn text(&self) -> String {
        let ImportReply {
            lines,
            new,
            open,
            skipped,
        } = self;
        let hint = if *open > 0 {
            ": see `engine bank lines`"
        } else {
            ""
        };
        let lines = counted(*lines, "line");
        format!("{lines}, {new} new, {skipped} skipped, {open} to review{hint}\n")
    }
}

pub(super) const PATHS: &[Path] = &[Path {
    template: IMPORT_PATH,
    label: "bank",
    parameters: &[],
    operations: &[Operation {
        method: Method::POST,
        head: Head::No,
        id: "bankImport",
        summary: "Import a bank statement and match its lines; lines already imported are skipped",
        access: Access::Scope(WRITES),
        effect: Effect::Change,
        parameters: &[
            Parameter::query(
                "account",
                Kind::Text,
                "The account's id, for a file that names none.",
            ),
            Parameter::query("encoding", Kind::Text, help::ENCODING),
            Parameter::query("delimiter", Kind::Text, help::DELIMITER),
            Parameter::query("decimal", Kind::Choice(help::MARKS), help::DECIMAL),
            Parameter::query("dates", Kind::Choice(help::ORDERS), help::DATES),
            Parameter::query("columns", Kind::Text, help::COLUMNS),
            Parameter::query("sheet", Kind::Text, help::SHEET),
        ],
        types: None,
        request: Some(RequestBody {
            content: Content::Bytes,
            limit: BodyLimit::Stream("the maximum size of a statement, 64 MiB"),
            about: "camt.052, camt.053, camt.054, MT940, MT942, BAI2, OFX or CSV, or a ZIP file of these.",
        }),
        reply: Reply::json::<ImportReply>("The numbers of lines."),
        errors: WRITE_ERRORS,
        run: |call| Box::pin(import(call)),
    }],
}];

/// Parses an uploaded file off the async threads.
pub async fn read_statements(
    call: &mut Call<'_>,
    bytes: impl AsRef<[u8]> + Send + 'static,
    options: Options,
) -> Result<Vec<File>, Problem> {
    // The whole file is parsed and checked before anything is stored.
    call.reserve(PARSED_FACTOR * bytes.as_ref().len() as u64)
        .await?;
    let read = move |_: &mut dyn Disk| holdfast_statement::read(bytes.as_ref(), &options);
    let files = call.backend.host.blocking(read).await;
    files.map_err(|error| Problem::bad_request(error.to_string()))
}

async fn import(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let mut query = Query::parse(call.head.uri.query())?;
    let account = query.text("account")?;
    let overrides =
        holdfast_tabular::Options::parse(|name| query.text(name), Problem::bad_request)?;
    query.finish()?;

    let backend = call.backend;
    let bank = &Parts::of(call.parts).bank;
    let mut options = bank.options(backend, account.clone()).await?;
    let values = options.table.values().into_iter().chain(overrides.values());
    let layout = values.filter_map(|(name, value)| Some((name.to_owned(), value?)));
    options.table = table_options(&BTreeMap::from_iter(layout))?;

    let timeout = backend.limits.body_timeout;
    let bytes = call
        .body
        .read(&backend.host, MAX_FILE_BYTES, timeout)
        .await?;
    let files = read_statements(&mut call, bytes, options).await?;
    if files.iter().all(|file| file.format != Format::Csv) {
        let names = overrides.values().map(|(name, _)| name);
        let rejected = overrides.reject(&names, "a statement that is not a table");
        rejected.map_err(|error| Problem::bad_request(error.to_string()))?;
    }

    let importer = bank.importer(backend, Some(call.caller(&[])?)).await?;
    let import = importer.import(files, account, Trust::Full).await??;
    Ok(json_reply(&ImportReply::of(&import)))
}
