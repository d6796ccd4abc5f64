//! Client operations: documents as JSON, and the endpoint for Yjs clients.

mod exchange;
mod history;
mod tokens;
mod versions;

pub use crate::feed::{ChangedDocument, ChangesReply};
pub use exchange::{Changes, ChangesRequest, Tree, TreeReply};
pub use history::{History, HistoryEntry, HistoryReply, Restore};
pub use tokens::{Revoke, RevokeRequest, Token, TokenReply, TokenRequest};
pub use versions::{
    Compare, CompareReply, CompareRequest, DiffSpan, Forget, Keep, Values, VersionInfo,
    VersionRequest, Versions, VersionsReply, VersionsRequest,
};

use crate::{
    Change, Command, Documents, Rooms, SERVICE_NAME,
    access::{READS, WRITES},
    content,
    extended::Extended,
    generation,
    journal::JournalWrites,
    lifecycle::Lifecycle,
    load::{AS_VALUES, DECODED, DocumentRequest, Loaded},
    problem::to_problem,
    session,
    store::{self, Listed},
};
use holdfast_api::{
    Consistency, HandlerResult, Problem, ProblemKind as P, ReplyBody, RequestContext,
    TypedResponse,
    backend::{COMMAND, READ},
    call::json_response,
    launch::Manifest,
    operations,
    page::{ListRequest, Position},
    table::{Call, Operation, Parameter, Path, Reply, ResponseFuture, Routes, joined},
    typed, typed_paths, wants_socket,
};
use holdfast_journal::{Merge, Merger, Quorum};
use holdfast_planted::planted;
use holdfast_tables::{Reader, TableService as _};
use holdfast_units::time;
use http::{Method, Response};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

holdfast_api::export_service!(DEFINITION);

/// The service's routes, tables and tasks.
pub const MANIFEST: Manifest = Manifest {
    aliases: &["document"],
    request_tasks: &["document"],
    has_alarm: true,
    journal: Some(holdfast_journal::verify),
    ..Manifest::new(&SERVICE)
};

const TYPED: &[Path] = typed_paths!("documents":
    List;
    Get, Edit, Delete;
    Versions, Keep, Forget;
    Compare;
    History, Restore;
    Tree;
    Token, Revoke;
    Changes;
);

const DEFINITION: Routes = Routes {
    name: SERVICE_NAME,
    about: "Collaboratively edited documents: plain text, rich text, maps, arrays and XML. Yjs clients edit them over \
     WebSocket: `new WebsocketProvider(\"ws://HOST:7480/v1/documents\", NAME, doc)`.",
    paths: &joined::<{ TYPED.len() + 1 }>(TYPED, &[exchange::UPDATES]),
    tables: Some(|services| {
        services
            .with(Documents)
            .with(Merger::<JournalWrites>::new())
            .with(Extended)
            .with(Lifecycle)
            .coupled(&[
                SERVICE_NAME,
                JournalWrites::SCHEMA.name,
                Extended::SCHEMA.name,
                Lifecycle::SCHEMA.name,
            ])
    }),
    begin: Some(|node| {
        let rooms = Rooms::new(node.backend.clone(), node.gossip);
        node.parts.insert(rooms);
    }),
    page: Some(include_str!("../console.js")),
    ..Routes::BARE
};

/// The start of a page of documents.
#[derive(Debug, Serialize, Deserialize)]
struct After(String);

impl Position for After {
    const LIST: u8 = 12;
}

/// A page of documents.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct DocumentsReply {
    /// The documents.
    pub documents: Vec<DocumentInfo>,
    /// The cursor of the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// A summary of a document.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct DocumentInfo {
    /// The document's name.
    pub name: String,
    /// The approximate stored size in bytes.
    pub bytes: u64,
    /// The time of the last change.
    #[schemars(extend("format" = "date-time"))]
    pub changed_at: String,
}

operations! {
    /// Lists documents. With a WebSocket upgrade, serves a client of Hocuspocus instead.
    List: ListRequest => DocumentsReply, at "/v1/documents", by list,
        Operation::read::<Self>(
            "documentsList",
            READS,
            "List documents, or edit them with a Hocuspocus provider over WebSocket",
            "A page of documents.",
        )
        .with_errors(&[&[P::InvalidCursor], READ])
        .by(list_or_edit)
        .verb("list", &[]),
        header: "NAME\tBYTES\tCHANGED",
        show: show_list;

    /// Reads a document. With a WebSocket upgrade, serves a Yjs client instead.
    Get: GetRequest => DocumentReply, at "/v1/documents/{+name}", by get,
        Operation::read::<Self>(
            "documentsGet",
            READS,
            "Get a document, or edit it with a Yjs client over WebSocket",
            "The document's content.",
        )
        .with_errors(&[&[P::NotFound], READ])
        .by(get_or_edit)
        .verb("get", &[]),
        show: show_get;

    /// Edits a document. By default it responds once a majority of nodes has stored the change.
    Edit: EditRequest => (), at Get::PATH, by |ctx, request| edit(ctx, request, Quorum::Majority),
        Operation::change::<Self>(
            Method::POST,
            "documentsEdit",
            WRITES,
            "Edit a document",
            Reply::nothing("The changes are stored."),
        )
        .with_body::<Self>("The changes.")
        .with_errors(&[&[P::QuotaReached], COMMAND, READ])
        .taking(&[Parameter::IDEMPOTENCY_KEY, Quorum::PARAMETER])
        .by(|call| {
            let handler = |ctx, request, quorum| Box::pin(edit(ctx, request, quorum)) as _;
            Box::pin(typed::run_with::<Edit, _>(call, Quorum::of_query, handler))
        })
        .verb("edit", &[("changes", "")]),
        show: |()| "done\n".to_owned();

    /// Deletes a document and disconnects the clients that are editing it.
    Delete: DeleteRequest => (), at Get::PATH, by delete,
        Operation::change::<Self>(
            Method::DELETE,
            "documentsDelete",
            WRITES,
            "Delete a document",
            Reply::nothing("The document was deleted."),
        )
        .with_errors(&[&[P::NotFound], COMMAND])
        .verb("delete", &[]),
        show: |()| "deleted\n".to_owned();
}

async fn list(context: RequestContext<'_>, request: ListRequest) -> HandlerResult<DocumentsReply> {
    let prefixes = Vec::from_iter(
        context
            .identity
            .prefixes(READS)
            .into_iter()
            .map(str::to_owned),
    );
    let read = move |reader: Reader<'_>, from: Option<After>, limit| {
        let after = from.map_or_else(String::new, |After(name)| name);
        if prefixes.is_empty() {
            return store::list(reader, &after, limit);
        }
        store::list_within(reader, &prefixes, &after, limit)
    };
    let position = |last: &Listed| After(last.name.clone());
    let mut found = context
        .list(&request, store::MAX_DOCUMENTS, read, position)
        .await?;
    let rooms = Rooms::of(context.parts);
    if planted!("pending-edits-listed") {
        for document in &mut found.0 {
            for pending in rooms.journal().pending(&document.name, 0) {
                document.bytes += pending.entry.payload.len() as u64;
            }
        }
    }

    let info = |document: Listed| DocumentInfo {
        name: document.name,
        bytes: document.bytes,
        changed_at: time::format(document.changed_at),
    };
    let reply = DocumentsReply {
        documents: found.0.into_iter().map(info).collect(),
        next: found.1.clone(),
    };
    Ok(TypedResponse::from(reply).then(found.1))
}

fn show_list(reply: &DocumentsReply) -> String {
    let row = |document: &DocumentInfo| {
        let name = escape_name(&document.name);
        format!("{name}\t{}\t{}\n", document.bytes, document.changed_at)
    };
    reply.documents.iter().map(row).collect()
}

/// A request to read a document.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GetRequest {
    /// The document.
    pub name: String,
    /// `linearizable` sees every change that was acknowledged before the read began; `stale` reads the receiving node's
    /// local state, including edits that are not committed yet.
    #[serde(default)]
    pub consistency: Consistency,
    /// The version to read. Defaults to the current state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
}

/// A document.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct DocumentReply {
    /// The document's content, by name. A text is a string or, if it has marks, a list of spans with their marks.
    pub content: Map<String, Value>,
}

async fn load<'a>(
    ctx: &RequestContext<'a>,
    request: GetRequest,
    factor: u64,
) -> Result<Loaded<'a>, Problem> {
    let GetRequest {
        name,
        consistency,
        version,
    } = request;
    DocumentRequest {
        name,
        version,
        consistency,
    }
    .load(ctx, factor)
    .await
}

async fn get(context: RequestContext<'_>, request: GetRequest) -> HandlerResult<DocumentReply> {
    let content = content::of(load(&context, request, AS_VALUES).await?.document());
    Ok(DocumentReply { content }.into())
}

/// Like [`get`], but writes the response without building a [`DocumentReply`], which can be a hundred times larger.
async fn get_as_text(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let (context, request) = typed::decode_request::<Get>(&mut call).await?;
    let mut json = br#"{"content":"#.to_vec();
    content::write(
        load(&context, request, DECODED).await?.document(),
        &mut json,
    );
    json.push(b'}');
    Ok(json_response(json))
}

fn show_get(reply: &DocumentReply) -> String {
    match reply.content.iter().next() {
        // A document that holds a single text is printed as plain text.
        Some((_, Value::String(text))) if reply.content.len() == 1 => format!("{text}\n"),
        _ => format!("{:#}\n", Value::Object(reply.content.clone())),
    }
}

fn get_or_edit(call: Call<'_>) -> ResponseFuture<'_> {
    if !wants_socket(&call.head.headers) {
        return Box::pin(get_as_text(call));
    }
    Box::pin(async move {
        let name = name_in(&call)?;
        session::upgrade(call, Some(name)).await
    })
}

fn list_or_edit(call: Call<'_>) -> ResponseFuture<'_> {
    if wants_socket(&call.head.headers) {
        return Box::pin(session::upgrade(call, None));
    }
    Box::pin(typed::run::<List>(call))
}

fn name_in(call: &Call<'_>) -> Result<String, Problem> {
    let name = String::from_utf8(call.path.get("name").to_vec());
    name.map_err(|_| Problem::bad_request("the document name must be valid UTF-8"))
}

/// A request to edit a document.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EditRequest {
    /// The document. It is created if it does not exist.
    pub name: String,
    /// The changes, applied in order.
    pub changes: Vec<Change>,
}

async fn edit(ctx: RequestContext<'_>, request: EditRequest, quorum: Quorum) -> HandlerResult<()> {
    if request.changes.is_empty() {
        return Err(Problem::bad_request("changes: must not be empty"));
    }
    let only_remove = request.changes.iter().all(Change::only_removes);
    let make = move |edit: &mut holdfast_crdt::Edit<'_>| {
        request
            .changes
            .iter()
            .enumerate()
            .try_for_each(|(index, change)| {
                change
                    .apply(edit)
                    .map_err(|error| Problem::bad_request(format!("changes[{index}]: {error}")))
            })
    };
    let changes = crate::apply::Changes {
        make: Box::new(make),
        only_remove,
    };
    let is_replayed = crate::edit::edit(&ctx, &request.name, quorum, changes).await?;
    Ok(TypedResponse::from(()).replayed(is_replayed))
}

/// A request to delete a document.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DeleteRequest {
    /// The document.
    pub name: String,
}

async fn delete(
    ctx: RequestContext<'_>,
    DeleteRequest { name }: DeleteRequest,
) -> HandlerResult<()> {
    if let Err(error) = generation::enable(Rooms::of(ctx.parts)).await {
        // The delete itself has not been proposed, whatever became of that command.
        let detail = ctx.backend.not_applied(error).detail;
        return Err(Problem::new(P::Unavailable, detail));
    }
    let proposed = ctx.propose::<Documents>(&Command::Delete { name }).await?;
    proposed.outcome.map_err(to_problem)?;
    Ok(TypedResponse::from(()).replayed(proposed.replayed))
}

/// Replaces control characters in a name, so that it cannot break a table's rows or columns.
fn escape_name(name: &str) -> String {
    name.replace(char::is_control, "\u{fffd}")
}
