//! Operations for applications: lossless JSON, Yjs updates, tokens and the change feed.

use super::{GetRequest, READS, WRITES, in_one_line, load};
use crate::{
    Rooms,
    access::{self, Claims},
    command::{MAX_DOCUMENT_BYTES, check_name},
    content, edit,
    feed::{self, ChangesReply},
    load::{AS_VALUES, DECODED},
};
use bytes::Bytes;
use holdfast_api::{
    Answer, Consistency, HandlerResult, Problem, ProblemKind as P, Query, ReplyBody,
    RequestContext,
    backend::{COMMAND, READ},
    operations,
    table::{
        Access, BodyLimit, Caching, Call, Content, Effect, Head, Kind, Operation, Parameter, Path,
        Place, Reply, RequestBody,
    },
    time, typed,
};
use holdfast_crdt::StateVector;
use holdfast_journal::Quorum;
use http::{HeaderValue, Method, Response, StatusCode, header};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

const NANOS_PER_SECOND: u64 = 1_000_000_000;
const MAX_TOKEN_SECONDS: u64 = 24 * 3600;
const MAX_USER_BYTES: usize = 256;

operations! {
    /// Reads a document as lossless JSON.
    #[non_exhaustive]
    Tree: GetRequest => TreeReply, at "/v1/document-trees/{+name}", by tree,
        Operation::read::<Self>("documentsTree", READS, "Get a document as lossless JSON", "The document's nodes.")
            .refusing(&[&[P::NotFound], READ])
            .verb("tree", &[]),
        show: |reply| format!("{:#}\n", Value::Object(reply.roots.clone()));

    /// Issues a token for one user and one document.
    #[non_exhaustive]
    Token: TokenRequest => TokenReply, at "/v1/document-tokens/{+name}", by token,
        Operation::change::<Self>(
            Method::POST,
            "documentsToken",
            WRITES,
            "Issue a short-lived token with which one user can open one document over WebSocket",
            Reply::json::<TokenReply>("The token."),
        )
        .with_body::<Self>("The user, and the token's permissions and lifetime.")
        .taking(&[])
        .refusing(&[COMMAND, READ])
        .verb("token", &[("user", "")]),
        show: |reply| format!("{}\n", reply.token);

    /// Reads the change feed.
    #[non_exhaustive]
    Changes: ChangesRequest => ChangesReply, at "/v1/document-changes", by changes,
        Operation::read::<Self>("documentsChanges", READS, "List the documents that have changed since a position", "A page of changes.")
            .verb("changes", &[]),
        show: show_changes;
}

/// A document as lossless JSON.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct TreeReply {
    /// The root types that are not empty, by name. Each is a node: an object whose field `$yjs` names its type.
    pub roots: Map<String, Value>,
}

async fn tree(ctx: RequestContext<'_>, request: GetRequest) -> HandlerResult<TreeReply> {
    let roots = content::nodes(load(&ctx, request, AS_VALUES).await?.document());
    Ok(TreeReply { roots }.into())
}

/// A request for a token.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct TokenRequest {
    /// The document. It need not exist yet.
    pub name: String,
    /// The user, who is recorded as the author of edits.
    pub user: String,
    /// Whether the token allows only reading.
    #[serde(default)]
    pub read_only: bool,
    /// The lifetime in seconds, at most one day. Defaults to one hour.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seconds: Option<u64>,
}

/// A token.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct TokenReply {
    /// The token. It cannot be revoked.
    pub token: String,
    /// Its expiry time, which is never later than that of the API key that requested it.
    #[schemars(extend("format" = "date-time"))]
    pub expires_at: String,
}

async fn token(ctx: RequestContext<'_>, request: TokenRequest) -> HandlerResult<TokenReply> {
    ctx.identity.check_name(READS, &request.name)?;
    check_name(&request.name).map_err(super::to_problem)?;
    let seconds = request.seconds.unwrap_or(3600);
    if !(1..=MAX_TOKEN_SECONDS).contains(&seconds) {
        return Err(Problem::bad_request(format!(
            "seconds: must be 1 to {MAX_TOKEN_SECONDS}"
        )));
    }
    if !(1..=MAX_USER_BYTES).contains(&request.user.len()) {
        return Err(Problem::bad_request(format!(
            "user: must be 1 to {MAX_USER_BYTES} bytes long"
        )));
    }

    let latest = ctx
        .identity
        .expires()
        .map_or(u64::MAX, |time| time.as_nanos());
    let claims = Claims {
        document: request.name,
        user: request.user,
        may_write: !request.read_only,
        expires_at: latest
            .min(ctx.backend.host.unix_time().as_nanos() + seconds * NANOS_PER_SECOND),
    };
    let reply = TokenReply {
        token: access::issue(Rooms::of(ctx.parts), &claims).await?,
        expires_at: time::format(claims.expires_at),
    };
    Ok(Answer::from(reply).with(header::CACHE_CONTROL, "no-store"))
}

/// A request for a page of the change feed.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ChangesRequest {
    /// The `position` of the previous page. From 0, the feed lists every document.
    #[serde(default)]
    pub after: u64,
    /// `linearizable` sees every change that was committed before the read began; `stale` reads the receiving node's
    /// local state.
    #[serde(default)]
    pub consistency: Consistency,
}

async fn changes(ctx: RequestContext<'_>, request: ChangesRequest) -> HandlerResult<ChangesReply> {
    let after = i64::try_from(request.after).unwrap_or(i64::MAX);
    let mut page = ctx
        .backend
        .read_tables(request.consistency, move |reader| feed::read(reader, after))
        .await?;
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
        let (name, authors) = (
            in_one_line(&change.name),
            in_one_line(&change.authors.join(", ")),
        );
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
        place: Place::Path,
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
            refusals: &[&[P::NotFound], READ],
            run: |call| Box::pin(export(call)),
        },
        Operation {
            method: Method::POST,
            head: Head::No,
            id: "documentsImport",
            summary: "Apply a Yjs update to a document",
            access: Access::Scope(WRITES),
            effect: Effect::Change,
            parameters: &[Quorum::PARAMETER],
            types: None,
            request: Some(RequestBody {
                content: Content::Bytes,
                limit: BodyLimit::Stream("the maximum size of a document"),
                about: "The result of `Y.encodeStateAsUpdate`, or any other update in format v1. Repeating it is harmless.",
            }),
            reply: Reply::nothing("The update is stored."),
            refusals: &[COMMAND, READ],
            run: |call| Box::pin(import(call)),
        },
    ],
};

async fn export(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let (ctx, request) = typed::decode_request::<Tree>(&mut call).await?;
    let update = load(&ctx, request, DECODED)
        .await?
        .document()
        .encode(&StateVector::default());
    let mut response = Response::new(ReplyBody::full(Bytes::from(update)));
    response.headers_mut().insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static("application/octet-stream"),
    );
    Ok(response)
}

async fn import(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let name = super::name_in(&call)?;
    let mut query = Query::parse(call.head.uri.query())?;
    let quorum = Quorum::of_query(&mut query)?;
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
    edit::import(&typed::context_of(&mut call)?, &name, quorum, &update).await?;
    let mut response = Response::new(ReplyBody::Full(None));
    *response.status_mut() = StatusCode::NO_CONTENT;
    Ok(response)
}
