//! Connects the keys to their journal.

use crate::{SERVICE_NAME, merge, rules};
use holdfast_journal::Merge;
use holdfast_tables::{Change, Schema, SqlError, merge::Entry};

pub(crate) struct JournalWrites;

impl Merge for JournalWrites {
    const SERVICE: &'static str = SERVICE_NAME;
    const SCHEMA: Schema = merge::SCHEMA;

    fn merge(change: &mut Change<'_>, entries: Vec<Entry>) -> Result<(), SqlError> {
        rules::merge(change, &entries)
    }
}
