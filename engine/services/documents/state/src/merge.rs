//! Stores the updates that nodes have accepted into their journals.

use crate::{
    service,
    store::{self, Tombstone, has_generations},
    versions,
};
use holdfast_tables::merge::{Entry, MIGRATION};
use holdfast_tables::{Change, Migration, Schema, SqlError};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The payload of a journal entry.
#[derive(Serialize, Deserialize)]
pub struct Write<'a> {
    /// The generation that the accepting node knew.
    pub generation: i64,
    /// Whether the document existed in that node's tables.
    pub was_stored: bool,
    /// The author, if known.
    pub user: Option<&'a str>,
    /// The Yjs update.
    pub update: &'a [u8],
}

impl<'a> Write<'a> {
    /// Decodes an entry's payload.
    pub fn of(entry: &'a Entry) -> Option<Write<'a>> {
        postcard::from_bytes(&entry.payload).ok()
    }

    /// The rule of data versions up to 28, which checks each write alone. It can keep an insertion and drop the deletion
    /// that corrected it.
    fn survives_singly(&self, tombstone: &Tombstone) -> bool {
        tombstone.check(self.update).is_ok_and(|inserts| {
            tombstone.is_current(self.generation) || !self.was_stored && inserts
        })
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

    let has_generations = has_generations(**change)?;
    for (name, entries) in by_name {
        let tombstone = store::tombstone(**change, name)?;
        let mut writes = Vec::from_iter(entries.into_iter().filter_map(Write::of));
        if has_generations {
            let mut lost: BTreeMap<i64, Vec<&[u8]>> = BTreeMap::new();
            for write in writes.extract_if(.., |write| !tombstone.is_current(write.generation)) {
                lost.entry(write.generation).or_default().push(write.update);
            }
            for (generation, updates) in lost {
                versions::keep_unmerged(change, name, generation, &updates)?;
            }
        } else {
            writes.retain(|write| write.survives_singly(&tombstone));
        }

        let (updates, users): (Vec<_>, BTreeSet<_>) = writes
            .into_iter()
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
