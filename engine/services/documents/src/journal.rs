//! Connects documents to their journal.

use crate::{
    SERVICE_NAME,
    merge::{self, Write},
};
use holdfast_crdt::authors;
use holdfast_journal::Merge;
use holdfast_tables::{Change, Schema, SqlError, merge::Entry};

pub(crate) struct JournalWrites;

impl Merge for JournalWrites {
    const SERVICE: &'static str = SERVICE_NAME;
    const SCHEMA: Schema = merge::SCHEMA;

    fn merge(change: &mut Change<'_>, entries: Vec<Entry>) -> Result<(), SqlError> {
        merge::merge(change, entries)
    }

    fn only_deletes(entry: &Entry) -> bool {
        Write::of(entry).is_some_and(|write| authors(write.update).is_ok_and(|all| all.is_empty()))
    }
}
