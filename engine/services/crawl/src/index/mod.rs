//! The search index that a job fills: the interface to it, its definition and its documents.

mod definition;
mod document;
mod language;

pub(crate) use definition::Definition;
pub(crate) use document::{Document, Stored, document_id};
pub(crate) use language::analyzer;

use holdfast_api::Problem;
use holdfast_host::BoxFuture;
use serde_json::Value;

/// Keeps a search index up to date.
pub trait Index: Send + Sync {
    /// Writes JSON documents by id. `None` deletes a document.
    fn write<'a>(
        &'a self,
        index: &'a str,
        documents: Vec<(String, Option<String>)>,
    ) -> BoxFuture<'a, Result<(), String>>;

    /// Returns the operations for a ranked site search, if they are supported. Jobs that an
    /// [`ExtendedCommand`](crate::ExtendedCommand) has started use them instead of `write`.
    fn as_site_index(&self) -> Option<&dyn SiteIndex> {
        None
    }
}

/// A change to a document. Its fields are a JSON object.
#[derive(Clone, Debug)]
pub enum DocumentChange {
    /// Sets these fields, and creates the document if it is missing.
    Upsert(String),
    /// Sets these fields, unless the document is missing.
    Update(String),
    /// Deletes the document.
    Delete,
}

type Pending<'a, T> = BoxFuture<'a, Result<T, Problem>>;

/// An index with Elasticsearch's mappings, which can be read back.
pub trait SiteIndex: Send + Sync {
    /// Creates an index, or adds what it lacks of a definition. Returns its `_meta`.
    fn ensure<'a>(&'a self, index: &'a str, definition: Value) -> Pending<'a, Value>;

    /// Changes documents by id.
    fn change<'a>(
        &'a self,
        index: &'a str,
        changes: Vec<(String, DocumentChange)>,
    ) -> Pending<'a, ()>;

    /// Returns the JSON of each document that exists.
    fn read<'a>(&'a self, index: &'a str, ids: Vec<String>) -> Pending<'a, Vec<Option<String>>>;

    /// Returns the ids of the documents that have a value in a keyword field.
    fn ids_with<'a>(
        &'a self,
        index: &'a str,
        field: &'a str,
        value: &'a str,
    ) -> Pending<'a, Vec<String>>;

    /// Returns a name for the exact version of an embedding model, and a vector for each text.
    fn embed<'a>(
        &'a self,
        model: &'a str,
        texts: Vec<String>,
    ) -> Pending<'a, (String, Vec<Vec<f32>>)>;
}
