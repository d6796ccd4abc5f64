//! Operations for applications: lossless JSON, Yjs updates and the change feed.

use super::{GetRequest, escape_name, load};
use crate::{
    Rooms,
    access::{READS, WRITES},
    command::MAX_DOCUMENT_BYTES,
    content,
    edit::{self, Undelete},
    feed::{self, ChangesReply},
    load::{AS_VALUES, DECODED},
};
use bytes::Bytes;
use holdfast_api::{
    Consistency, HandlerResult, Problem, ProblemKind as P, Query, ReplyBody, RequestContext,
    backend::{COMMAND, READ},
    operations,
    table::{
        Access, BodyLimit, Caching, Call, Content, Effect, Head, Kind, Operation, Parameter,
        ParameterLocation, Path, Reply, RequestBody,
    },
    typed,
};
use holdfast_crdt::StateVector;
use holdfast_journal::Quorum;
use holdfast_planted::planted;
use http::{HeaderValue, Method, Response, StatusCode, header};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

operations! {
    /// Reads a document as lossless JSON.
    Tree: GetRequest => TreeReply, at "/v1/document-trees/{+name}", by tree,
        Operation::read::<Self>("documentsTree", READS, "Get a document as lossless JSON", "The document's nodes.")
            .with_errors(&[&[P::NotFound], READ])
            .verb("tree", &[]),
        show: |reply| format!("{:#}\n", Value::Object(reply.roots.clone()));

    /// Reads the change feed.
    Changes: ChangesRequest => ChangesReply, at "/v1/document-changes", by changes,
        Operation::read::<Self>("documentsChanges", READS, "List the documents that have changed since a position", "A page of changes.")
            .with_errors(&[&[P::Compacted], READ])
            .verb("changes", &[]),
        show: show_changes;
}

/// A document as lossless JSON.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct TreeReply {
    /// The root types that are not empty, by name. Each is a node: an object whose field `$yjs` names its type.
    pub roots: Map<String, Value>,
}

async fn tree(ctx: RequestContext<'_>, request: GetRequest) -> HandlerResult<TreeReply> {
    let roots = content::nodes(load(&ctx, request, AS_VALUES).await?.document());
    Ok(TreeReply { roots }.into())
}

/// A request for a page of the change feed.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangesRequest {
    /// The `position` of the previous page. From 0, the feed lists every document. A position from before a restore or
    /// a recovery gets 410.
    #[serde(default)]
    pub after: u64,
    /// `linearizable` sees every change that was committed before the read began; `stale` reads the receiving node's
    /// local state.
    #[serde(default)]
    pub consistency: Consistency,
}

async fn changes(ctx: RequestContext<'_>, request: ChangesRequest) -> HandlerResult<ChangesReply> {
    let rooms = Rooms::of(ctx.parts);
    let mut page = feed::page(rooms, request.after, request.consistency).await?;
    page.changes
        .retain(|change| ctx.check_name(&change.name).is_ok());
    Ok(page.into())
}

fn show_changes(reply: &ChangesReply) -> String {
    let rows = reply.changes.iter().map(|change| {
        let kind = if change.is_deleted {
            "deleted"
        } else {
            "changed"
        };
        let name = escape_name(&change.name);
        let authors = escape_name(&change.authors.join(", "));
        format!("{}\t{kind}\t{name}\t{authors}\n", change.position)
    });
    rows.collect()
}

/// The routes that export and import Yjs updates.
pub(super) const UPDATES: Path = Path {
    template: "/v1/document-updates/{+name}",
    label: "documents",
    parameters: &[Parameter {
        name: "name",
        location: ParameterLocation::Path,
        kind: Kind::Text,
        about: "The document.",
    }],
    operations: &[
        Operation {
            method: Method::GET,
            head: Head::AsGet,
            id: "documentsExport",
            summary: "Export a document as a Yjs update",
            access: Access::Scope(READS),
            effect: Effect::Read,
            parameters: &[
                Parameter::CONSISTENCY,
                Parameter::query(
                    "version",
                    Kind::Text,
                    "The version to export. Defaults to the current state.",
                ),
            ],
            types: None,
            request: None,
            reply: Reply {
                status: 200,
                about: "An update for `Y.applyUpdate`.",
                content: Content::Bytes,
                headers: &[],
                caching: Caching::No,
            },
            errors: &[&[P::NotFound], READ],
            run: |call| Box::pin(export(call)),
        },
        Operation {
            method: Method::POST,
            head: Head::No,
            id: "documentsImport",
            summary: "Apply a Yjs update to a document",
            access: Access::Scope(WRITES),
            effect: Effect::Change,
            parameters: &[
                Quorum::PARAMETER,
                Parameter::query(
                    "undelete",
                    Kind::Switch,
                    "Accept the content of a deleted document of this name. Without it, only an earlier state of that document \
                     is accepted, and only while the name is unused.",
                ),
            ],
            types: None,
            request: Some(RequestBody {
                content: Content::Bytes,
                limit: BodyLimit::Stream("the maximum size of a document"),
                about: "The result of `Y.encodeStateAsUpdate`, or any other update in format v1. Repeating it is harmless.",
            }),
            reply: Reply::nothing("The update is stored."),
            errors: &[&[P::QuotaReached], COMMAND, READ],
            run: |call| Box::pin(import(call)),
        },
    ],
};

async fn export(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let (ctx, request) = typed::decode_request::<Tree>(&mut call).await?;
    let update = match request.version.clone() {
        Some(version) if !planted!("unmerged-edits-decoded") => {
            stored_version(&ctx, request, version).await?
        }
        _ => {
            let loaded = load(&ctx, request, DECODED).await?;
            loaded.document().encode(&StateVector::default())
        }
    };
    let mut response = Response::new(ReplyBody::full(Bytes::from(update)));
    response.headers_mut().insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static("application/octet-stream"),
    );
    Ok(response)
}

/// Reads a version as it is stored. Decoding it would drop the unmerged edits whose dependencies were deleted.
async fn stored_version(
    ctx: &RequestContext<'_>,
    request: GetRequest,
    version: String,
) -> Result<Vec<u8>, Problem> {
    let encoded = crate::load::version(ctx, (request.name, version), request.consistency, 2);
    Ok(encoded.await?.state)
}

async fn import(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let name = super::name_in(&call)?;
    let mut query = Query::parse(call.head.uri.query())?;
    let quorum = Quorum::of_query(&mut query)?;
    let undelete = if query.switch("undelete")? {
        Undelete::Always
    } else {
        Undelete::EarlierState
    };
    query.finish()?;

    let backend = call.backend;
    let update = call
        .body
        .read_long(
            &backend.host,
            MAX_DOCUMENT_BYTES,
            backend.limits.body_timeout,
        )
        .await?;
    edit::import(
        &typed::context_of(&mut call)?,
        &name,
        quorum,
        &update,
        undelete,
    )
    .await?;
    let mut response = Response::new(ReplyBody::Full(None));
    *response.status_mut() = StatusCode::NO_CONTENT;
    Ok(response)
}
