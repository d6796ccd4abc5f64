//! Writes and reads documents by their ids.

use super::{OF_CHANGES, OF_READS, READS, WRITES, reach};
use crate::handle::Refusal;
use holdfast_api::{
    Asked, HandlerResult, Problem, ProblemKind, operations,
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

/// Reads a string or a number.
fn id<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    text_of(&Value::deserialize(deserializer)?)
        .ok_or_else(|| serde::de::Error::custom("an id must be a string or a number"))
}

fn missing(index: &str, id: &str) -> Problem {
    Problem::new(
        ProblemKind::NotFound,
        format!("the index [{index}] has no document [{id}]"),
    )
}

/// A document to add or replace.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "IndexPut")]
pub struct Put {
    /// Its id.
    #[serde(deserialize_with = "id")]
    pub id: String,
    /// Its fields.
    #[schemars(with = "Map<String, Value>")]
    pub document: Box<RawValue>,
}

/// Changes of an index. Sent again, they leave the same documents.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "IndexWrites")]
pub struct WritesRequest {
    /// The index. It is created for its first document.
    pub index: String,
    /// Documents to add or replace.
    #[serde(default)]
    pub put: Vec<Put>,
    /// Ids of documents to delete after that.
    #[serde(default)]
    pub delete: Vec<String>,
}

/// A change that was refused.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "IndexRefusal")]
pub struct Refused {
    /// Its place in `put` followed by `delete`, from 0.
    pub place: usize,
    /// The reason.
    pub reason: String,
}

/// The result of changes.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "IndexWritten")]
pub struct WritesReply {
    /// The version of the index after the last change, unless all were refused.
    pub version: Option<u64>,
    /// The number of new documents.
    pub created: u64,
    /// The number of documents that were replaced.
    pub replaced: u64,
    /// The number of documents that were deleted.
    pub deleted: u64,
    /// The changes that were refused. All others were made.
    pub refused: Vec<Refused>,
}

operations! {
    /// Adds, replaces and deletes documents.
    Writes: WritesRequest => WritesReply, at "/v1/search/writes", by writes,
        Operation::change::<Self>(
            Method::POST,
            "searchWrite",
            WRITES,
            "Add, replace and delete documents",
            Reply::json::<WritesReply>("Searches see the changes."),
        )
        .with_body::<Self>("The changes.")
        .taking(&[])
        .refusing(OF_CHANGES);

    /// Reads a document.
    Get: GetRequest => DocumentReply, at "/v1/search/indexes/{index}/documents/{+id}", by get,
        Operation::read::<Self>("searchGet", READS, "Print a document", "The document.")
            .refusing(OF_READS)
            .verb("get", &[]),
        show: |reply| format!("{}\n", reply.document);

    /// Deletes a document.
    Delete: DocumentRequest => (), at Get::PATH, by delete,
        Operation::change::<Self>(
            Method::DELETE,
            "searchDelete",
            WRITES,
            "Delete a document",
            Reply::nothing("It is gone."),
        )
        .taking(&[])
        .refusing(OF_CHANGES)
        .verb("delete", &[]);
}

async fn writes(asked: Asked<'_>, request: WritesRequest) -> HandlerResult<WritesReply> {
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
    for (place, result) in reach(&asked)?.write(writes).await.into_iter().enumerate() {
        match result {
            Ok(written) => {
                reply.version = Some(written.version);
                reply.created += u64::from(written.effect == Effect::Created);
                reply.replaced += u64::from(written.effect == Effect::Updated);
                reply.deleted += u64::from(written.effect == Effect::Deleted);
            }
            Err(Refusal::Index(error)) => reply.refused.push(Refused {
                place,
                reason: error.message,
            }),
            Err(Refusal::Node(problem)) if reply.version.is_none() => return Err(problem),
            Err(Refusal::Node(problem)) => {
                return Err(Problem::new(
                    ProblemKind::OutcomeUnknown,
                    format!("only the first {place} changes are certain: {problem}"),
                ));
            }
        }
    }
    Ok(reply.into())
}

/// Asks for a document.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GetRequest {
    /// The index.
    pub index: String,
    /// The id of the document.
    pub id: String,
    /// An earlier version of the index.
    pub version: Option<u64>,
}

/// A document of an index.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "IndexedDocument")]
pub struct DocumentReply {
    /// Its id.
    pub id: String,
    /// The version of the index that brought it.
    pub version: u64,
    /// Its fields.
    #[schemars(with = "Map<String, Value>")]
    pub document: Box<RawValue>,
}

async fn get(asked: Asked<'_>, request: GetRequest) -> HandlerResult<DocumentReply> {
    let (reach, id) = (reach(&asked)?, request.id.clone());
    let view = reach.view(&request.index, request.version).await?;
    let found = reach
        .search(move || view.get(&id))
        .await?
        .ok_or_else(|| missing(&request.index, &request.id))?;
    Ok(DocumentReply {
        id: found.id,
        version: found.version,
        document: raw(found.source),
    }
    .into())
}

/// Names a document.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DocumentRequest {
    /// The index.
    pub index: String,
    /// The id of the document.
    pub id: String,
}

async fn delete(asked: Asked<'_>, request: DocumentRequest) -> HandlerResult<()> {
    let write = Write {
        index: request.index,
        id: Some(request.id),
        action: Action::Delete,
        if_version: None,
    };
    match reach(&asked)?.write(vec![write]).await.remove(0)? {
        written if written.effect == Effect::NotFound => Err(missing(&written.index, &written.id)),
        _ => Ok(().into()),
    }
}
