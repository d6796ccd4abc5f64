//! The history of a document: its versions with their authors, and restoring one.

use super::{VersionRequest, VersionsRequest, escape_name, versions::list};
use crate::{
    access::{READS, WRITES},
    apply::Changes,
    edit::edit,
    load::{DECODED, DocumentRequest, Loaded},
    versions::{Origin, Version},
};
use holdfast_api::{
    Consistency, HandlerResult, ProblemKind as P, RequestContext, TypedResponse,
    backend::{COMMAND, READ},
    operations,
    table::{Operation, Reply},
};
use holdfast_crdt::Edit;
use holdfast_journal::Quorum;
use holdfast_units::time;
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

operations! {
    /// Lists the versions of a document with their authors.
    History: VersionsRequest => HistoryReply, at "/v1/document-history/{+name}", by history,
        Operation::read::<Self>("documentsHistory", READS, "List the versions of a document with their authors", "All versions.")
            .with_errors(&[&[P::NotFound], READ])
            .verb("history", &[]),
        header: "VERSION\tSAVED\tAUTHORS",
        show: show_history;

    /// Returns a document to the content of a version.
    Restore: VersionRequest => (), at History::PATH, by restore,
        Operation::change::<Self>(
            Method::POST,
            "documentsRestore",
            WRITES,
            "Return a document to the content of a version",
            Reply::nothing("The version was restored, as a new edit."),
        )
        .with_body::<Self>("The name of the version.")
        .with_errors(&[&[P::NotFound, P::QuotaReached], COMMAND, READ])
        .verb("restore", &[("version", "")]),
        show: |()| "restored\n".to_owned();
}

/// The history of a document.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct HistoryReply {
    /// The versions, oldest first.
    pub versions: Vec<HistoryEntry>,
}

/// A version in a document's history.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct HistoryEntry {
    /// The version's name.
    pub version: String,
    /// The time at which the version was saved.
    #[schemars(extend("format" = "date-time"))]
    #[serde(rename = "kept_at")]
    pub saved_at: String,
    /// Whether it was saved because of `documents.version_interval`.
    pub is_automatic: bool,
    /// The users of tokens, and the ids of API keys, that had edited the document since the previous version.
    pub authors: Vec<String>,
}

async fn history(ctx: RequestContext<'_>, request: VersionsRequest) -> HandlerResult<HistoryReply> {
    let entry = |version: Version| HistoryEntry {
        version: version.version,
        saved_at: time::format(version.saved_at),
        is_automatic: version.origin == Origin::Automatic,
        authors: version.authors,
    };
    let versions = list(&ctx, request).await?.into_iter().map(entry).collect();
    Ok(HistoryReply { versions }.into())
}

fn show_history(reply: &HistoryReply) -> String {
    let row = |entry: &HistoryEntry| {
        let version = escape_name(&entry.version);
        let authors = escape_name(&entry.authors.join(", "));
        format!("{version}\t{}\t{authors}\n", entry.saved_at)
    };
    reply.versions.iter().map(row).collect()
}

async fn restore(
    ctx: RequestContext<'_>,
    VersionRequest { name, version }: VersionRequest,
) -> HandlerResult<()> {
    let request = DocumentRequest {
        name: name.clone(),
        version: Some(version),
        consistency: Consistency::Linearizable,
    };
    let Loaded::Version(earlier) = request.load(&ctx, DECODED).await? else {
        unreachable!("a version was requested");
    };
    let make = move |edit: &mut Edit<'_>| {
        // The document may have been deleted since the version was read.
        let current = edit.document().state_vector();
        if !earlier
            .state_vector()
            .0
            .iter()
            .all(|(client, clock)| current.get(*client) >= *clock)
        {
            return Err(super::to_problem(crate::DocumentsError::NoVersion));
        }
        edit.restore_from(&earlier);
        Ok(())
    };
    let changes = Changes {
        make: Box::new(make),
        only_remove: false,
    };
    let is_replayed = edit(&ctx, &name, Quorum::Majority, changes).await?;
    Ok(TypedResponse::from(()).replayed(is_replayed))
}
