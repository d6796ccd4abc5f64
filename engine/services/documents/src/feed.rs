//! The change feed: the documents that have changed since a position, each once.

use crate::store;
use holdfast_tables::{Reader, SqlError};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The maximum number of updates that one page covers.
const MAX_UPDATES: i64 = 10_000;
/// The maximum number of documents per page.
pub(crate) const MAX_CHANGES: usize = 100;

/// A page of the change feed.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ChangesReply {
    /// The documents that have changed, in the order of their last changes.
    pub changes: Vec<ChangedDocument>,
    /// The value of `after` for the next request. If it has not advanced, there are no further changes yet.
    pub position: u64,
}

/// A document that has changed.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ChangedDocument {
    /// The document.
    pub name: String,
    /// The position of its last change in this page.
    pub position: u64,
    /// Whether that change deleted it.
    pub is_deleted: bool,
    /// The known users who have edited it since the requested position.
    pub authors: Vec<String>,
}

/// Reads a page. A merge never drops a document's latest update, so no document is missed.
pub(crate) fn read(reader: Reader<'_>, after: i64) -> Result<ChangesReply, SqlError> {
    let sql = "SELECT number, name, length(bytes) = 0 FROM document_updates WHERE number > ?1 ORDER BY number LIMIT ?2";
    let updates = reader.all(sql, [after, MAX_UPDATES], |row| {
        Ok((row.get::<_, i64>(0)?, row.get::<_, String>(1)?, row.get(2)?))
    })?;

    let mut latest = BTreeMap::new();
    let mut position = after;
    for (number, name, is_deleted) in updates {
        if latest.len() == MAX_CHANGES && !latest.contains_key(&name) {
            break;
        }
        latest.insert(name, (number, is_deleted));
        position = number;
    }

    let mut changes = Vec::new();
    for (name, (number, is_deleted)) in latest {
        let authors = store::authors_since(reader, &name, after)?;
        changes.push(ChangedDocument {
            name,
            position: number as u64,
            is_deleted,
            authors,
        });
    }
    changes.sort_by_key(|change| change.position);
    Ok(ChangesReply {
        changes,
        position: position as u64,
    })
}
