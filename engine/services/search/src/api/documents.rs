//! Writes and reads documents by their ids.

use super::{READ_ERRORS, WRITE_ERRORS, access};
use crate::{
    error::SearchError,
    scopes::{READS, WRITES},
};
use holdfast_api::{
    HandlerResult, Problem, ProblemKind, RequestContext, operations,
    table::{Operation, Reply},
};
use holdfast_fulltext::{Action, Effect, Write, options::text_of};
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, value::RawValue};

pub(super) fn raw(source: String) -> Box<RawValue> {
    RawValue::from_string(source).expect("it was checked when it was written")
}

/// Reads a string, a number or a boolean.
fn id<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    text_of(&Value::deserialize(deserializer)?)
        .ok_or_else(|| serde::de::Error::custom("an id must be a string or a number"))
}

fn missing(index: &str, id: &str) -> Problem {
    Problem::new(
        ProblemKind::NotFound,
        format!("document [{id}] not found in index [{index}]"),
    )
}

/// A document to add or replace.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "IndexPut")]
pub struct Put {
    /// The document id.
    #[serde(deserialize_with = "id")]
    #[schemars(extend("type" = ["string", "number", "boolean"]))]
    pub id: String,
    /// The document's fields.
    #[schemars(with = "Map<String, Value>")]
    pub document: Box<RawValue>,
}

/// A batch of writes to an index. Repeating the batch results in the same documents.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "IndexWrites")]
pub struct WritesRequest {
    /// The index name. The index is created when its first document is written.
    pub index: String,
    /// Documents to add or replace.
    #[serde(default)]
    pub put: Vec<Put>,
    /// The ids of documents to delete, after `put` is applied.
    #[serde(default)]
    pub delete: Vec<String>,
}

/// A rejected write.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "IndexRefusal")]
pub struct RejectedWrite {
    /// The zero-based position of the write in `put` followed by `delete`.
    #[serde(rename = "place")]
    pub position: usize,
    /// The error message.
    pub reason: String,
}

/// The result of a batch of writes.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "IndexWritten")]
pub struct WritesReply {
    /// The index version after the last write. Absent if all writes were rejected.
    pub version: Option<u64>,
    /// The number of documents created.
    pub created: u64,
    /// The number of documents replaced.
    pub replaced: u64,
    /// The number of documents deleted.
    pub deleted: u64,
    /// The rejected writes. All others were applied.
    #[serde(rename = "refused")]
    pub rejected: Vec<RejectedWrite>,
}

operations! {
    /// Adds, replaces and deletes documents.
    Writes: WritesRequest => WritesReply, at "/v1/search/writes", by writes,
        Operation::change::<Self>(
            Method::POST,
            "searchWrite",
            WRITES,
            "Add, replace and delete documents",
            Reply::json::<WritesReply>("The writes are visible to searches."),
        )
        .with_body::<Self>("The writes.")
        .taking(&[])
        .with_errors(WRITE_ERRORS);

    /// Reads a document.
    Get: GetRequest => DocumentReply, at "/v1/search/indexes/{index}/documents/{+id}", by get,
        Operation::read::<Self>("searchGet", READS, "Show a document", "The document.")
            .with_errors(READ_ERRORS)
            .verb("get", &[]),
        show: |reply| format!("{}\n", reply.document);

    /// Deletes a document.
    Delete: DocumentRequest => (), at Get::PATH, by delete,
        Operation::change::<Self>(
            Method::DELETE,
            "searchDelete",
            WRITES,
            "Delete a document",
            Reply::nothing("The document was deleted."),
        )
        .taking(&[])
        .with_errors(WRITE_ERRORS)
        .verb("delete", &[]);
}

async fn writes(context: RequestContext<'_>, request: WritesRequest) -> HandlerResult<WritesReply> {
    let puts = request
        .put
        .into_iter()
        .map(|put| (put.id, Action::Put(Box::<str>::from(put.document).into())));
    let changes = puts.chain(request.delete.into_iter().map(|id| (id, Action::Delete)));
    let writes = changes
        .map(|(id, action)| Write {
            index: request.index.clone(),
            id: Some(id),
            action,
            if_version: None,
        })
        .collect();
    let mut reply = WritesReply::default();
    for (position, result) in access(&context)?
        .write(writes)
        .await
        .into_iter()
        .enumerate()
    {
        match result {
            Ok(written) => {
                reply.version = Some(written.version);
                reply.created += u64::from(written.effect == Effect::Created);
                reply.replaced += u64::from(written.effect == Effect::Updated);
                reply.deleted += u64::from(written.effect == Effect::Deleted);
            }
            Err(SearchError::Index(error)) => reply.rejected.push(RejectedWrite {
                position,
                reason: error.message,
            }),
            Err(SearchError::Node(problem)) if reply.version.is_none() => return Err(problem),
            Err(SearchError::Node(problem)) => {
                return Err(Problem::new(
                    ProblemKind::OutcomeUnknown,
                    format!("the outcome is known only for the first {position} writes: {problem}"),
                ));
            }
        }
    }
    Ok(reply.into())
}

/// A request to read a document.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GetRequest {
    /// The index name.
    pub index: String,
    /// The document id.
    pub id: String,
    /// An earlier index version to read from.
    pub version: Option<u64>,
}

/// An indexed document.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "IndexedDocument")]
pub struct DocumentReply {
    /// The document id.
    pub id: String,
    /// The index version in which the document was written.
    pub version: u64,
    /// The document's fields.
    #[schemars(with = "Map<String, Value>")]
    pub document: Box<RawValue>,
}

async fn get(context: RequestContext<'_>, request: GetRequest) -> HandlerResult<DocumentReply> {
    let access = access(&context)?;
    let id = request.id.clone();
    let view = access.view(&request.index, request.version).await?;
    let found = access
        .render(move |budget| {
            let found = view.get(&id)?;
            budget.spend_bytes(found.as_ref().map_or(0, |found| found.source.len()))?;
            Ok(found)
        })
        .await?
        .ok_or_else(|| missing(&request.index, &request.id))?;
    Ok(DocumentReply {
        id: found.id,
        version: found.version,
        document: raw(found.source),
    }
    .into())
}

/// A request that identifies a document.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DocumentRequest {
    /// The index name.
    pub index: String,
    /// The document id.
    pub id: String,
}

async fn delete(context: RequestContext<'_>, request: DocumentRequest) -> HandlerResult<()> {
    let write = Write {
        index: request.index,
        id: Some(request.id),
        action: Action::Delete,
        if_version: None,
    };
    match access(&context)?.write(vec![write]).await.remove(0)? {
        written if written.effect == Effect::NotFound => Err(missing(&written.index, &written.id)),
        _ => Ok(().into()),
    }
}
