//! Connects documents to their journal.

use crate::{
    Command, Documents, SERVICE_NAME,
    merge::{self, Write},
};
use holdfast_api::{Backend, Problem};
use holdfast_crdt::authors;
use holdfast_host::BoxFuture;
use holdfast_journal::{Entry, Merge};
use holdfast_tables::{Change, Schema, SqlError};
use std::collections::BTreeMap;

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

    fn commit_legacy<'a>(
        backend: &'a Backend,
        entries: &'a [Entry],
    ) -> Option<BoxFuture<'a, Result<(), Problem>>> {
        Some(Box::pin(async move {
            let mut by_name: BTreeMap<&str, Vec<Vec<u8>>> = BTreeMap::new();
            for entry in entries {
                let write = Write::of(entry);
                by_name
                    .entry(&entry.key)
                    .or_default()
                    .extend(write.map(|write| write.update.to_vec()));
            }

            for (name, updates) in by_name {
                let command = Command::Append {
                    name: name.to_owned(),
                    updates,
                };
                let proposed = backend.tables.propose::<Documents>(None, &command).await;
                if let Err(rejection) = proposed
                    .map_err(|error| backend.not_applied(error))?
                    .outcome
                {
                    tracing::warn!(document = name, %rejection, "document edits were rejected");
                }
            }
            Ok(())
        }))
    }
}
