//! The operations whose request or response is a file.

use super::{READ_PROBLEMS, READS, SENDS, WRITE_PROBLEMS, experiments_handle, results};
use crate::{
    ExperimentsHandle,
    intake::{self, Batches, FileOptions},
    lookup,
};
use holdfast_api::{
    Problem, ProblemKind as P, Query, ReplyBody,
    call::json_reply,
    table::{
        Access, BodyLimit, Call, Content, Effect, Head, Kind, Operation, Parameter,
        ParameterLocation, Path, Reply, RequestBody,
    },
};
use holdfast_events::{Fault, Options, Summary};
use holdfast_tabular::help;
use http::{Method, Response};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// The path to which exposures are posted.
pub const EXPOSURES_PATH: &str = "/v1/experiments/exposures";
/// The path to which events are posted.
pub const EVENTS_PATH: &str = "/v1/experiments/events";

/// The result of an upload.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentRowsTaken")]
pub struct Taken {
    /// The number of rows stored.
    pub rows: u64,
    /// The number of rows skipped.
    pub skipped: u64,
    /// Notes on the first skipped rows and on the formats and columns that were inferred.
    pub notes: Vec<String>,
}

const PARAMETERS: &[Parameter] = &[
    Parameter::query(
        "experiment",
        Kind::Text,
        "The experiment ID for all rows, if the file has no experiment column.",
    ),
    Parameter::query(
        "time_zone",
        Kind::Text,
        "The time zone for timestamps without one, such as Europe/Paris. Defaults to UTC.",
    ),
    Parameter::query("encoding", Kind::Text, help::ENCODING),
    Parameter::query("delimiter", Kind::Text, help::DELIMITER),
    Parameter::query("decimal", Kind::Choice(help::MARKS), help::DECIMAL),
    Parameter::query("dates", Kind::Choice(help::ORDERS), help::DATES),
    Parameter::query("sheet", Kind::Text, help::SHEET),
    Parameter::query(
        "columns",
        Kind::Text,
        "Explicit column names, such as `unit=customer,value=total`. Other columns are inferred.",
    ),
    Parameter::query(
        "on_error",
        Kind::Choice(&["refuse", "skip"]),
        "The action on an invalid row: reject the whole file (the default), or skip the row.",
    ),
];

const EXPOSURES: Operation = Operation {
    method: Method::POST,
    head: Head::No,
    id: "experimentsExposures",
    summary: "Upload exposures; a unit counts from its first exposure",
    access: Access::Scope(SENDS),
    effect: Effect::Change,
    parameters: PARAMETERS,
    types: None,
    request: Some(RequestBody {
        content: Content::Bytes,
        limit: BodyLimit::Stream("experiments.upload_bytes"),
        about: "CSV, xlsx, JSON lines or a JSON array. Text formats may be compressed with gzip or zip.",
    }),
    reply: Reply::json::<Taken>("The rows were stored."),
    errors: WRITE_PROBLEMS,
    run: |call| Box::pin(exposures(call)),
};

const EVENTS: Operation = Operation {
    method: Method::POST,
    id: "experimentsEvents",
    summary: "Upload events for the metrics of all experiments; duplicate events are counted once",
    parameters: PARAMETERS.split_at(1).1,
    run: |call| Box::pin(events(call)),
    ..EXPOSURES
};

const PAGE: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "experimentsReportPage",
    summary: "Show an experiment's report as an HTML page",
    access: Access::Scope(READS),
    effect: Effect::Read,
    parameters: &[],
    types: None,
    request: None,
    reply: Reply::text("text/html", "The report."),
    errors: READ_PROBLEMS,
    run: |call| Box::pin(results::page(call)),
};

pub(super) const PATHS: &[Path] = &[
    Path {
        template: EXPOSURES_PATH,
        label: "experiments",
        parameters: &[],
        operations: &[EXPOSURES],
    },
    Path {
        template: EVENTS_PATH,
        label: "experiments",
        parameters: &[],
        operations: &[EVENTS],
    },
    Path {
        template: "/v1/experiments/{id}/report.html",
        label: "experiments",
        parameters: &[Parameter {
            name: "id",
            location: ParameterLocation::Path,
            kind: Kind::Text,
            about: "The experiment ID.",
        }],
        operations: &[PAGE],
    },
];

fn options(mut query: Query, handle: &ExperimentsHandle) -> Result<FileOptions, Problem> {
    let mut settings = Map::new();
    for name in ["time_zone", "on_error"] {
        settings.extend(query.text(name)?.map(|text| (name.to_owned(), text.into())));
    }
    let events: Options = serde_json::from_value(Value::Object(settings))
        .map_err(|error| Problem::bad_request(error.to_string()))?;
    let table = holdfast_tabular::Options::parse(|name| query.text(name), Problem::bad_request)?;
    events
        .merged(&table)
        .check()
        .map_err(Problem::bad_request)?;

    let table = table.with_limit(handle.section.upload_bytes);
    query.finish().map(|()| FileOptions { events, table })
}

fn to_problem(fault: Fault) -> Problem {
    let problem = Problem::bad_request(format!("nothing was stored: {fault}"));
    match fault.line {
        Some(line) => problem.with("line", line),
        None => problem,
    }
}

/// The memory for the parsed rows of an upload, per byte.
const PARSED_FACTOR: u64 = 12;

async fn uploaded(call: &mut Call<'_>) -> Result<impl AsRef<[u8]> + Clone + Send + use<>, Problem> {
    let handle = experiments_handle(call.parts);
    let backend = call.backend;
    handle.store()?;
    let read = call
        .body
        .read(
            &backend.host,
            handle.section.upload_bytes as usize,
            backend.limits.body_timeout,
        )
        .await;
    let body = read.map_err(|mut problem| {
        if problem.kind == P::TooLarge {
            problem.detail += " (experiments.upload_bytes): split it into smaller uploads";
        }
        problem
    })?;
    call.reserve(PARSED_FACTOR * body.len() as u64).await?;
    Ok(body)
}

async fn keep(
    handle: &ExperimentsHandle,
    (batches, summary): (Batches, Summary),
) -> Result<Response<ReplyBody>, Problem> {
    let chunks: Vec<_> = batches
        .into_iter()
        .flat_map(|(table, rows)| rows.0.into_iter().map(move |chunk| (table, chunk)))
        .collect();
    for (number, (table, chunk)) in chunks.into_iter().enumerate() {
        let store = |csv: Vec<u8>| async move { handle.append(table, &csv).await };
        handle
            .uploads
            .append(table, chunk, store)
            .await
            .map_err(|problem| match number {
                0 => problem,
                _ => Problem::new(
                    P::OutcomeUnknown,
                    format!(
                        "the upload was only partly stored; send the whole file again: {}",
                        problem.detail
                    ),
                ),
            })?;
    }
    Ok(json_reply(&Taken {
        rows: summary.rows,
        skipped: summary.skipped,
        notes: summary.notes,
    }))
}

async fn events(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let handle = experiments_handle(call.parts);
    let options = options(Query::parse(call.head.uri.query())?, handle)?;
    let file = uploaded(&mut call).await?;
    let read = handle
        .backend
        .host
        .blocking(move |_| intake::of_events(file.as_ref(), &options));
    keep(handle, read.await.map_err(to_problem)?).await
}

async fn exposures(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let mut query = Query::parse(call.head.uri.query())?;
    let handle = experiments_handle(call.parts);
    let only = query.text("experiment")?;
    let options = options(query, handle)?;
    let file = uploaded(&mut call).await?;
    let host = &handle.backend.host;
    let ids = match &only {
        Some(id) => [id.clone()].into(),
        None => {
            let file = file.clone();
            let options = options.clone();
            host.blocking(move |_| intake::experiments(file.as_ref(), &options))
                .await
                .map_err(to_problem)?
        }
    };
    let mut designs = BTreeMap::new();
    for id in ids {
        let design = match lookup::started(&handle.backend, &id).await {
            Err(problem)
                if only.is_none() && matches!(problem.kind, P::NotFound | P::WrongStatus) =>
            {
                Err(problem)
            }
            record => Ok(record?.design()?),
        };
        designs.insert(id, design);
    }
    let read = host.blocking(move |_| {
        intake::of_exposures(file.as_ref(), &options, only.as_deref(), &designs)
    });
    keep(handle, read.await.map_err(to_problem)?).await
}
