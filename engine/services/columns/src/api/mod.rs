//! The REST operations of the column store.

mod import;
mod sql;
mod tables;

pub use crate::input::OnError;
pub use crate::input::is_row_error;
use crate::{Columns, session::Session};
use holdfast_api::{
    Parts, Problem, ProblemKind as P, Typed,
    backend::READ,
    idempotency::IdempotencyKey,
    table::{Call, Kind, Parameter, ParameterLocation, Path, Routes},
};
use holdfast_columnar::Key;
use holdfast_sql::{Dialect, Error, ErrorKind, Name, parse_name};
pub use import::{IMPORT_PATH, ImportReply};
pub use sql::{ChangeReply, QUERY_PATH, SQL_PATH, SqlRequest};
pub(crate) use tables::describe;
pub use tables::{
    ColumnReply, List, ListReply, ListRequest, Show, TableReply, TableRequest, TableSummary,
};

holdfast_api::export_service!(DEFINITION);

const DEFINITION: Routes = Routes {
    name: "columns",
    about: "Column-oriented tables, queried with SQL. PostgreSQL and ClickHouse clients connect on separate ports.",
    paths: &[
        Path {
            template: QUERY_PATH,
            label: "columns",
            parameters: &[],
            operations: &[sql::QUERY],
        },
        Path {
            template: SQL_PATH,
            label: "columns",
            parameters: &[],
            operations: &[sql::SQL],
        },
        Path {
            template: List::PATH,
            label: "columns",
            parameters: &[],
            operations: &[List::OPERATION],
        },
        Path {
            template: Show::PATH,
            label: "columns",
            parameters: &[],
            operations: &[Show::OPERATION],
        },
        Path {
            template: IMPORT_PATH,
            label: "columns",
            parameters: &[Parameter {
                name: "table",
                location: ParameterLocation::Path,
                kind: Kind::Text,
                about: "The table name, in SQL syntax.",
            }],
            operations: &[import::IMPORT],
        },
    ],
    page: Some(include_str!("../console.js")),
    ..Routes::BARE
};

const IDEMPOTENCY: Parameter = Parameter::header(
    "Idempotency-Key",
    "A unique key for this request. A retry with the same key changes nothing, and its response is marked as replayed. \
     The last 99,999 keys are retained for a day.",
);
const READ_ERRORS: &[&[P]] = &[
    &[
        P::NotFound,
        P::Compacted,
        P::QuotaReached,
        P::InsufficientScope,
    ],
    READ,
];
const WRITE_ERRORS: &[&[P]] = &[
    &[
        P::NotFound,
        P::Compacted,
        P::QuotaReached,
        P::WrongStatus,
        P::IdempotencyKeyReused,
        P::OutcomeUnknown,
    ],
    READ,
];

fn columns(parts: &Parts) -> Result<&Columns, Problem> {
    parts.get().ok_or_else(|| {
        Problem::new(
            P::NotFound,
            "the column store is disabled on this node (`columns.enabled = false`)",
        )
    })
}

fn session(call: &mut Call<'_>) -> Result<Session, Problem> {
    let mut session = Session::new(
        columns(call.parts)?,
        call.identity.take().expect("the route asks for a scope"),
        Dialect::Postgres,
    );
    session.memory = Some(call.memory());
    Ok(session)
}

/// Returns the idempotency key of a request whose body has this hash.
fn key(call: &Call<'_>, body: u128) -> Result<Option<Key>, Problem> {
    let target = call
        .head
        .uri
        .path_and_query()
        .map_or("", |target| target.as_str());
    let fingerprint = body ^ xxhash_rust::xxh3::xxh3_128(target.as_bytes());
    Ok(IdempotencyKey::of(&call.head.headers)?.map(|key| Key {
        name: key.as_str().to_owned(),
        fingerprint,
    }))
}

/// Parses a table name. A name that would need quotes in SQL is taken literally.
fn table_name(text: &str) -> Name {
    parse_name(text).unwrap_or_else(|_| Name::new("", text))
}

pub(crate) fn problem(error: Error) -> Problem {
    use ErrorKind::*;
    let kind = match error.kind {
        Syntax | Unsupported | NoColumn | NoFunction | Invalid | Type | Value | Range
        | Division | Cardinality | NotNull | Cancelled | Aborted => P::BadRequest,
        NoTable => P::NotFound,
        Exists | Conflict => P::WrongStatus,
        Memory => P::QuotaReached,
        Limit => P::TooLarge,
        Version => P::Compacted,
        KeyReused => P::IdempotencyKeyReused,
        Denied => P::InsufficientScope,
        Internal => P::Internal,
        Storage | Unavailable => P::Unavailable,
        Unknown => P::OutcomeUnknown,
    };
    Problem::new(kind, error.message).with("sqlstate", error.kind.sqlstate())
}
