//! Creates, describes and deletes indexes.

use super::{READ_ERRORS, WRITE_ERRORS, access};
use crate::{
    error::SearchError,
    handle::IndexAccess,
    scopes::{READS, WRITES},
};
use holdfast_api::{
    HandlerResult, RequestContext,
    call::decode,
    operations, show,
    table::{Operation, Reply},
};
use holdfast_fulltext::{Absent, Command, Encoding, Error, IndexInfo};
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// A request that identifies an index.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct IndexRequest {
    /// The name of the index.
    pub index: String,
}

/// An index.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct IndexReply {
    /// The index name.
    pub index: String,
    /// The number of documents.
    pub documents: u64,
    /// The latest version. Each document write creates a new version.
    pub version: u64,
    /// The oldest version that can be read.
    pub oldest_version: u64,
    /// The size on this node, in bytes.
    pub bytes: u64,
    /// The number of parts on this node.
    pub parts: usize,
    /// The type of each field.
    pub fields: BTreeMap<String, String>,
    /// The `settings`, `mappings` and `aliases`, in Elasticsearch format.
    pub definition: Value,
}

impl IndexReply {
    fn of(info: &IndexInfo) -> IndexReply {
        let definition = &info.definition;
        IndexReply {
            index: info.name.clone(),
            documents: info.documents,
            version: info.version,
            oldest_version: info.oldest,
            bytes: info.bytes,
            parts: info.parts,
            fields: definition.fields()[1..]
                .iter()
                .filter(|field| field.encoding() != Encoding::Nested)
                .map(|field| (field.name.clone(), field.type_name().to_owned()))
                .collect(),
            definition: json!({"settings": definition.settings(), "mappings": definition.mappings(), "aliases": crate::elastic::aliases(info, "*")}),
        }
    }

    async fn named(access: IndexAccess<'_>, name: &str) -> Result<IndexReply, SearchError> {
        match &access.describe(name, Absent::Rejected).await?[..] {
            [] => Err(Error::no_index(name).into()),
            [info] => Ok(IndexReply::of(info)),
            _ => Err(format!("[{name}] resolves to more than one index").into()),
        }
    }

    /// Formats the fields with their types.
    pub fn field_list(&self) -> String {
        let own = self.fields.iter().filter(|(name, _)| {
            name.strip_suffix(".keyword")
                .is_none_or(|name| !self.fields.contains_key(name))
        });
        own.map(|(name, kind)| format!("{name} ({kind})"))
            .collect::<Vec<_>>()
            .join(", ")
    }
}

operations! {
    /// Describes an index.
    Show: IndexRequest => IndexReply, at "/v1/search/indexes/{index}", by handle_show,
        Operation::read::<Self>("searchShow", READS, "Show an index and its fields", "The index.")
            .with_errors(READ_ERRORS)
            .verb("show", &[]),
        show: show_show;

    /// Lists the indexes.
    List: ListRequest => ListReply, at "/v1/search/indexes", by list,
        Operation::read::<Self>("searchList", READS, "List indexes", "The indexes.")
            .with_errors(READ_ERRORS)
            .verb("list", &[]),
        header: "INDEX\tDOCUMENTS\tSIZE\tVERSION",
        show: show_list;

    /// Creates an index.
    Create: CreateRequest => IndexReply, at Show::PATH, by create,
        Operation::change::<Self>(
            Method::PUT,
            "searchCreate",
            WRITES,
            "Create an index",
            Reply::json::<IndexReply>("The index."),
        )
        .with_body::<Self>("The language and definition of the index.")
        .taking(&[])
        .with_errors(WRITE_ERRORS)
        .verb("create", &[]),
        show: |reply| format!("created {}\n", reply.index);

    /// Deletes an index.
    Drop: IndexRequest => (), at Show::PATH, by handle_drop,
        Operation::change::<Self>(
            Method::DELETE,
            "searchDrop",
            WRITES,
            "Delete an index and all its documents",
            Reply::nothing("The index was deleted."),
        )
        .taking(&[])
        .with_errors(WRITE_ERRORS)
        .verb("drop", &[]);
}

async fn handle_show(
    context: RequestContext<'_>,
    request: IndexRequest,
) -> HandlerResult<IndexReply> {
    Ok(IndexReply::named(access(&context)?, &request.index)
        .await?
        .into())
}

fn show_show(reply: &IndexReply) -> String {
    show::lines(&[
        ("index", reply.index.clone()),
        ("documents", reply.documents.to_string()),
        (
            "versions",
            format!("{} to {}", reply.oldest_version, reply.version),
        ),
        (
            "size",
            format!("{} bytes in {} parts", reply.bytes, reply.parts),
        ),
        ("fields", reply.field_list()),
        ("settings", reply.definition["settings"].to_string()),
    ])
}

/// A request to list all indexes.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "IndexListRequest")]
pub struct ListRequest {}

/// All indexes.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "IndexList")]
pub struct ListReply {
    /// The indexes, sorted by name.
    pub indexes: Vec<IndexReply>,
}

async fn list(context: RequestContext<'_>, _: ListRequest) -> HandlerResult<ListReply> {
    let all = access(&context)?.describe("*", Absent::Skipped).await?;
    Ok(ListReply {
        indexes: all.iter().map(IndexReply::of).collect(),
    }
    .into())
}

fn show_list(reply: &ListReply) -> String {
    let line = |index: &IndexReply| {
        format!(
            "{}\t{} documents\t{} bytes\tversion {}\n",
            index.index, index.documents, index.bytes, index.version
        )
    };
    reply.indexes.iter().map(line).collect()
}

/// A request to create an index.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "NewIndex")]
pub struct CreateRequest {
    /// The name of the index.
    pub index: String,
    /// The language of the text fields, such as english or german. Enables stemming.
    pub language: Option<String>,
    /// The settings, mappings and aliases, as JSON in Elasticsearch format.
    #[schemars(extend("format" = "file"))]
    pub definition: Option<String>,
}

async fn create(context: RequestContext<'_>, request: CreateRequest) -> HandlerResult<IndexReply> {
    let mut definition: Value = decode(request.definition.as_deref().unwrap_or("{}").as_bytes())?;
    if let (Some(language), settings @ (Value::Null | Value::Object(_))) =
        (request.language, &mut definition["settings"])
    {
        settings["analysis.analyzer.default.type"] = language.to_lowercase().into();
    }
    let access = access(&context)?;
    access.create(&request.index, definition).await?;
    Ok(IndexReply::named(access, &request.index).await?.into())
}

async fn handle_drop(context: RequestContext<'_>, request: IndexRequest) -> HandlerResult<()> {
    access(&context)?
        .propose(Command::Drop(vec![request.index]))
        .await?;
    Ok(().into())
}
