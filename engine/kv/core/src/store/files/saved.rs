//! The local snapshot of a file-backed store: its counters, its metadata and its file family.

use super::{
    DEFAULT_MEMORY_BYTES, MemoryBudget, Older, REMEDY,
    run::{Family, Runs, names_in},
};
use crate::{
    Kv, snapshot,
    store::{Counts, Metadata},
};
use bytes::Bytes;
use holdfast_host::Disk;
use holdfast_planted::planted;
use holdfast_replica::ReadError;
use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};
use std::{io, path::Path};

#[derive(Serialize, Deserialize)]
struct Saved {
    revision: u64,
    compact_revision: u64,
    counts: Counts,
    family: Family,
    retained: OrdMap<u64, u64>,
    metadata: Metadata,
    /// The keys of each lease. Rebuilding them from the files would require a scan of all keys.
    leased: Vec<(i64, OrdSet<Bytes>)>,
}

pub(super) fn encode(store: &Kv, older: &Older) -> Vec<u8> {
    let mut leased = store.metadata.leases.all_keys();
    if planted!("lease-keys-not-saved") {
        leased.clear();
    }
    snapshot::naming_files(&Saved {
        revision: store.revision,
        compact_revision: store.compact_revision,
        counts: store.counts,
        family: older.layers.latest.family,
        retained: older.retained.clone(),
        metadata: store.metadata.clone(),
        leased,
    })
}

impl Kv {
    /// Opens the store that a local snapshot describes in `part`, with this store's settings.
    pub(crate) fn open_saved(
        &self,
        part: &[u8],
        disk: &mut dyn Disk,
        directory: &Path,
    ) -> Result<Kv, ReadError> {
        let saved: Saved = postcard::from_bytes(part).map_err(snapshot::corrupt)?;
        let memory_budget = self.memory_budget.clone();
        let memory_budget =
            memory_budget.unwrap_or_else(|| MemoryBudget::new(DEFAULT_MEMORY_BYTES));
        memory_budget.advance_past(&names_in(disk, directory)?);
        let runs = match Runs::open(
            disk,
            directory,
            (saved.family, saved.revision),
            &memory_budget.cache,
        ) {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                return Err(snapshot::corrupt(format_args!("{error}. {REMEDY}")).into());
            }
            opened => opened?,
        };
        let mut older = Older {
            retained: saved.retained,
            ..Older::new(&memory_budget, saved.family, runs)
        };
        older.refresh();
        let mut metadata = saved.metadata;
        metadata.leases.attach(saved.leased);
        Ok(Kv {
            counts: saved.counts,
            metadata,
            older: Some(older),
            ..self.empty_at(saved.revision, saved.compact_revision)
        })
    }
}
