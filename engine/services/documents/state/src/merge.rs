//! Stores the updates that nodes have accepted into their journals.

use crate::{
    service,
    store::{self, Grave},
};
use holdfast_merge::{Entry, MIGRATION};
use holdfast_tables::{Change, Migration, Schema, SqlError};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The payload of a journal entry.
#[derive(Serialize, Deserialize)]
pub struct Write<'a> {
    /// The number of the last deletion of this name that the accepting node knew.
    pub grave: i64,
    /// Whether the document existed in that node's tables.
    pub was_stored: bool,
    pub user: Option<&'a str>,
    pub update: &'a [u8],
}

impl<'a> Write<'a> {
    /// Decodes an entry, unless it edits a document that has been deleted. A delete wins over concurrent edits, but not over the
    /// concurrent creation of a new document.
    pub fn if_live(entry: &'a Entry, grave: &Grave) -> Option<Write<'a>> {
        let write: Write<'_> = postcard::from_bytes(&entry.payload).ok()?;
        let inserts = grave.check(write.update).ok()?;
        (write.grave >= grave.number || !write.was_stored && inserts).then_some(write)
    }
}

/// The name of the merge commands, and the tables that they need.
pub const SCHEMA: Schema = Schema {
    name: "documents-journal",
    migrations: &[
        MIGRATION,
        Migration {
            number: 2,
            name: "history",
            sql: include_str!("schema/003-journal.sql"),
        },
    ],
};

/// Applies the writes that the tables lack.
pub fn merge(change: &mut Change<'_>, entries: Vec<Entry>) -> Result<(), SqlError> {
    let mut by_name: BTreeMap<&str, Vec<&Entry>> = BTreeMap::new();
    for entry in &entries {
        by_name.entry(&entry.key).or_default().push(entry);
    }

    for (name, entries) in by_name {
        let grave = store::grave(**change, name)?;
        let writes = entries
            .into_iter()
            .filter_map(|entry| Write::if_live(entry, &grave));
        let (updates, users): (Vec<_>, BTreeSet<_>) = writes
            .map(|write| (write.update.to_vec(), write.user))
            .unzip();
        if updates.is_empty() {
            continue;
        }
        let known = service::make_room(change, name, updates.iter().map(Vec::len).sum())?;
        service::insert(change, name, known, &updates)?;
        for user in users.into_iter().flatten() {
            service::note_author(change, name, user)?;
        }
    }
    Ok(())
}
