//! The REST operations of search.

mod documents;
mod explain;
mod fuzzy;
mod indexes;
mod query;
mod ranking;
mod words;

use crate::handle::IndexAccess;
pub use documents::{
    Delete, DocumentReply, DocumentRequest, Get, GetRequest, Put, RejectedWrite, Writes,
    WritesReply, WritesRequest,
};
use explain::Explain;
use holdfast_api::{
    Problem, ProblemKind as P, RequestContext, backend::READ, table::Routes, typed_paths,
};
pub use indexes::{
    Create, CreateRequest, Drop, IndexReply, IndexRequest, List, ListReply, ListRequest, Show,
};
pub use query::{Facet, Find, FindReply, FindRequest, Found, QueryOperator, QuerySyntax};
pub use words::{Complete, CompleteReply, CompleteRequest};

holdfast_api::export_service!(DEFINITION);

const DEFINITION: Routes = Routes {
    name: "search",
    about: "Full-text search over JSON documents, with Lucene query syntax. Elasticsearch clients use /elasticsearch.",
    paths: typed_paths!("search":
        Find;
        Explain;
        Complete;
        List;
        Show, Create, Drop;
        Get, Delete;
        Writes;
    ),
    foreign: crate::elastic::PATHS,
    page: Some(include_str!("../console.js")),
    ..Routes::BARE
};

const READ_ERRORS: &[&[P]] = &[&[P::NotFound, P::Compacted, P::InvalidCursor], READ];
const WRITE_ERRORS: &[&[P]] = &[
    &[
        P::NotFound,
        P::WrongStatus,
        P::OutcomeUnknown,
        P::QuotaReached,
    ],
    READ,
];

fn access<'a>(context: &'a RequestContext<'_>) -> Result<IndexAccess<'a>, Problem> {
    let access = IndexAccess::new(
        context.backend,
        context.parts,
        Some(&context.identity),
        context.scope(),
    )?;
    Ok(IndexAccess {
        memory: Some(context.memory()),
        ..access
    })
}

/// Splits a comma-separated list.
fn listed(names: Option<&str>) -> impl Iterator<Item = &str> {
    names
        .unwrap_or_default()
        .split(',')
        .map(str::trim)
        .filter(|name| !name.is_empty())
}
