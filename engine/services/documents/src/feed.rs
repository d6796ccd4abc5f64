//! The change feed: the documents that have changed since a position, each once.
//!
//! A position is the number of an update plus an offset. A restore or a recovery takes the numbers back, and also undoes edits
//! that a follower has seen. It therefore changes the offset, so that earlier positions are recognised and rejected.

use crate::{
    Rooms,
    lifecycle::{Lifecycle, LifecycleCommand, feed_epoch},
    store,
};
use holdfast_api::{Consistency, Problem, ProblemKind};
use holdfast_planted::planted;
use holdfast_tables::{CallError, Reader, SqlError, TablesHandle};
use ring::digest::{SHA256, digest};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The maximum number of updates that one page covers.
const MAX_UPDATES: i64 = 10_000;
/// The maximum number of documents per page.
pub(crate) const MAX_CHANGES: usize = 100;

/// The number of positions of one epoch.
const EPOCH_POSITIONS: u64 = 1 << 40;
/// The number of possible offsets. All positions fit into the 53 bits that JSON numbers have in JavaScript.
const OFFSETS: u64 = 1 << 52;

/// A page of the change feed.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ChangesReply {
    /// The documents that have changed, in the order of their last changes.
    pub changes: Vec<ChangedDocument>,
    /// The value of `after` for the next request. If it has not advanced, there are no further changes yet.
    pub position: u64,
}

/// A document that has changed.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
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

/// Invalidates all positions, because the cluster has lost committed writes.
///
/// # Errors
/// The error of the proposal.
pub async fn restart_feed(tables: &TablesHandle) -> Result<(), CallError> {
    let command = LifecycleCommand::RestartFeed;
    tables.propose::<Lifecycle>(None, &command).await?;
    Ok(())
}

/// Returns a function that reads the difference between positions and update numbers.
pub(crate) fn offset(rooms: &Rooms) -> impl Fn(Reader<'_>) -> Result<u64, SqlError> + use<> {
    // Two restores of one backup have the same epoch, but different data ids.
    let data_id = rooms.backend().tables.standing().borrow().data_id;
    let is_ignored = planted!("feed-ignores-restore");
    move |reader| {
        let epoch = feed_epoch(reader)?;
        if epoch == 0 || is_ignored {
            return Ok(0);
        }
        let hash = digest(
            &SHA256,
            &[epoch.to_le_bytes(), data_id.to_le_bytes()].concat(),
        );
        let bits = hash.as_ref().first_chunk().expect("the hash has 32 bytes");
        Ok(EPOCH_POSITIONS + u64::from_le_bytes(*bits) % OFFSETS)
    }
}

/// Reads the page after a client's position.
pub(crate) async fn page(
    rooms: &Rooms,
    position: u64,
    consistency: Consistency,
) -> Result<ChangesReply, Problem> {
    let offset = offset(rooms);
    let page = rooms.backend().read_tables(consistency, move |reader| {
        let offset = offset(reader)?;
        let last = match consistency {
            Consistency::Linearizable => store::last(reader)?.cast_unsigned(),
            // The position may come from a node that is ahead of this one.
            Consistency::Stale => EPOCH_POSITIONS,
        };
        let after = match position {
            0 => Some(0),
            _ => position.checked_sub(offset).filter(|after| *after <= last),
        };
        after
            .map(|after| read(reader, offset, after.cast_signed()))
            .transpose()
    });
    page.await?.ok_or_else(|| {
        let detail = format!(
            "position {position} is not in this cluster's history, which a restore or a recovery replaces: read the \
             feed again from 0"
        );
        Problem::new(ProblemKind::Compacted, detail)
    })
}

/// Reads the page after an update. A merge never drops a document's latest update, so no document is missed.
pub(crate) fn read(reader: Reader<'_>, offset: u64, after: i64) -> Result<ChangesReply, SqlError> {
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
            position: offset + number as u64,
            is_deleted,
            authors,
        });
    }
    changes.sort_by_key(|change| change.position);
    Ok(ChangesReply {
        changes,
        position: offset + position as u64,
    })
}
