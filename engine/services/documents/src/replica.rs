//! A document in memory that follows the tables, and optionally the journal.

use crate::{
    DocumentsError, Rooms, SERVICE_NAME,
    command::MAX_DOCUMENT_BYTES,
    generation::is_deleted_copy,
    merge::Write,
    problem::to_problem,
    store::{self, Encoded, Tombstone},
};
use holdfast_api::{
    Backend, Consistency, Problem, ProblemKind,
    budget::{Budgets, SHARED_TABLES},
};
use holdfast_crdt::{ApplyError, Document, Extent, StateVector};
use holdfast_host::Execution;
use holdfast_journal::{Journal, Ticket};
use holdfast_tables::merge::merged;

pub(crate) struct Replica {
    pub name: String,
    pub document: Document,
    pub tombstone: Tombstone,
    /// Whether the document exists in the tables.
    pub is_stored: bool,
    /// Whether the document has changes that will never be stored, so that it must be discarded.
    pub has_diverged: bool,
    /// The number of the last update in the tables at the last read, or -1 before the first.
    pub number: i64,
    /// The position of the last journal entry that has been read.
    position: u64,
}

/// The reason an update was not accepted.
pub(crate) enum Rejection {
    Invalid(DocumentsError),
    /// The client may retry later.
    Unavailable(Problem),
}

impl From<Rejection> for Problem {
    fn from(rejection: Rejection) -> Problem {
        match rejection {
            Rejection::Invalid(error) => to_problem(error),
            Rejection::Unavailable(problem) => problem,
        }
    }
}

/// The result of [`Replica::fetch`].
pub(crate) struct Fetched {
    /// Whether the document was deleted. The replica is then empty, and `updates` are those of the next one with its name.
    pub was_deleted: bool,
    pub updates: Vec<Vec<u8>>,
}

impl Replica {
    pub fn new(name: &str) -> Replica {
        Replica {
            name: name.to_owned(),
            document: Document::default(),
            tombstone: Tombstone::default(),
            is_stored: false,
            has_diverged: false,
            number: -1,
            position: 0,
        }
    }

    pub fn exists(&self) -> bool {
        self.is_stored || self.document.edits() != (0, 0)
    }

    /// Reads the updates that the replica lacks. The caller must apply them before its next await.
    pub async fn fetch(
        &mut self,
        backend: &Backend,
        journal: Option<&Journal>,
    ) -> Result<Fetched, Problem> {
        let was_empty = self.number < 0;
        let mut is_far_behind = was_empty;
        loop {
            let mut pending = journal.map_or(Vec::new(), |journal| {
                journal.pending(&self.name, self.position)
            });
            let position = pending.last().map_or(self.position, |last| last.position);
            let name = self.name.clone();
            let after = self.number;
            let execution = if is_far_behind {
                Execution::Blocking
            } else {
                Execution::for_lookups(pending.len())
            };
            let read = backend.read_tables_as(execution, Consistency::Stale, move |reader| {
                if execution == Execution::Inline && !store::is_little_after(reader, &name, after)?
                {
                    return Ok(None);
                }
                let mut unmerged = Vec::new();
                for pending in pending.drain(..) {
                    if pending.entry.sequence > merged(reader, SERVICE_NAME, pending.entry.actor)? {
                        unmerged.push(pending.entry);
                    }
                }
                let stored = store::read_after(reader, &name, after)?;
                let tombstone = store::tombstone(reader, &name)?;
                let last = store::last(reader)?;
                Ok(Some((tombstone, stored, last, unmerged)))
            });

            let Some((tombstone, stored, number, unmerged)) = read.await? else {
                is_far_behind = true;
                continue;
            };
            if after >= 0 && tombstone.generation > after {
                *self = Replica::new(&self.name);
                continue;
            }
            let was_deleted = !was_empty && after < 0;
            self.is_stored = stored.is_some();
            self.number = number;
            self.position = position;
            let Encoded { state, updates } = stored.unwrap_or_default();
            let stored = [state]
                .into_iter()
                .filter(|state| !state.is_empty())
                .chain(updates.into_iter().map(|update| update.1));
            // A peer's write may also belong to a later generation, whose deletion this node has yet to apply.
            let live = (unmerged.iter().filter_map(Write::of))
                .filter(|write| write.generation == tombstone.generation)
                .map(|write| write.update.to_vec());
            let updates = stored.chain(live).collect();
            self.tombstone = tombstone;
            return Ok(Fetched {
                was_deleted,
                updates,
            });
        }
    }

    /// Applies the updates that the replica lacks.
    pub async fn catch_up(
        &mut self,
        backend: &Backend,
        journal: Option<&Journal>,
    ) -> Result<(), Problem> {
        let mut updates = self.fetch(backend, journal).await?.updates;
        // An update fails only if too many others wait for dependencies, which later ones may bring.
        for _ in 0..2 {
            updates.retain(|update| self.document.apply(update).is_err());
        }
        Ok(())
    }

    /// Returns whether a copy with these units belongs to a deleted generation.
    pub fn is_deleted_copy(&self, units: &StateVector) -> bool {
        is_deleted_copy(&self.tombstone, &self.document, units)
    }

    /// Checks a client's update against the limits. Returns whether it changes the document.
    pub fn check(
        &mut self,
        rooms: &Rooms,
        update: &[u8],
        extent: &Extent,
    ) -> Result<bool, Rejection> {
        if self.document.contains(update) == Ok(true) {
            return Ok(false);
        }

        let journal = rooms.journal();
        if extent.inserts && self.would_be_too_large(update) || update.len() > MAX_DOCUMENT_BYTES {
            return Err(Rejection::Invalid(DocumentsError::TooLarge));
        }
        let disk = &Budgets::of(&rooms.backend().host).disk;
        if let Some(detail) = disk
            .exceeded_quota(SHARED_TABLES)
            .filter(|_| extent.inserts)
        {
            let problem = Problem::new(ProblemKind::QuotaReached, detail);
            return Err(Rejection::Unavailable(problem));
        }
        journal
            .admit(update.len())
            .map_err(Rejection::Unavailable)?;
        Ok(true)
    }

    fn would_be_too_large(&mut self, update: &[u8]) -> bool {
        let document = &mut self.document;
        if !document.encodes_to_more_than(MAX_DOCUMENT_BYTES.saturating_sub(update.len())) {
            return false;
        }

        // An update may repeat much that the document has already, or replace as much as it adds.
        let added = document.added_size(update).unwrap_or(0).min(update.len());
        let growth = added.saturating_sub(document.freed_size(update).unwrap_or(0));
        growth > 0 && document.encodes_to_more_than(MAX_DOCUMENT_BYTES.saturating_sub(growth))
    }

    /// Applies an update that has been [checked](Replica::check), and appends it to the journal.
    pub fn accept(
        &mut self,
        journal: &Journal,
        update: &[u8],
        user: Option<&str>,
    ) -> Result<Ticket, Rejection> {
        if let Err(error) = self.document.apply(update) {
            self.has_diverged = error == ApplyError::TooMuchWaits;
            return Err(Rejection::Invalid(DocumentsError::Malformed(
                error.to_string(),
            )));
        }
        self.record(journal, update, user)
            .map_err(Rejection::Unavailable)
    }

    /// Appends an update that has been applied to the journal.
    pub fn record(
        &mut self,
        journal: &Journal,
        update: &[u8],
        user: Option<&str>,
    ) -> Result<Ticket, Problem> {
        let write = Write {
            generation: self.tombstone.generation,
            was_stored: self.is_stored,
            user,
            update,
        };
        let payload = postcard::to_vec(&write).expect("plain data encodes");
        journal
            .append(&self.name, payload.into())
            .inspect_err(|_| self.has_diverged = true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_crdt::Any;

    fn set(document: &mut Document, key: &str, mebibytes: usize) -> Vec<u8> {
        let mut edit = document.edit(1);
        let image = Any::Bytes(vec![7; mebibytes << 20]);
        edit.set(&"map".into(), key, &image).unwrap();
        edit.finish().unwrap()
    }

    #[test]
    fn a_full_document_accepts_an_update_that_repeats_or_replaces_its_content() {
        let mut replica = Replica::new("board");
        set(&mut replica.document, "large", 28);
        set(&mut replica.document, "small", 3);

        let added = set(&mut replica.document.clone(), "other", 2);
        assert!(replica.would_be_too_large(&added));
        let enlarged = set(&mut replica.document.clone(), "small", 5);
        assert!(replica.would_be_too_large(&enlarged));

        let mut client = replica.document.clone();
        assert!(!replica.would_be_too_large(&set(&mut client, "small", 3)));
        assert!(!replica.would_be_too_large(&client.encode(&StateVector::default())));
    }
}
