//! A document in memory that follows the tables, and optionally the journal.

use crate::{
    DocumentsError, SERVICE_NAME,
    api::to_problem,
    command::{MAX_DOCUMENT_BYTES, MAX_UPDATE_BYTES},
    merge::Write,
    store::{self, Encoded, Grave},
};
use holdfast_api::{Backend, Consistency, Problem};
use holdfast_crdt::{ApplyError, Document};
use holdfast_host::Execution;
use holdfast_journal::{Journal, Ticket, merged};

pub(crate) struct Replica {
    pub name: String,
    pub document: Document,
    pub grave: Grave,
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
            grave: Grave::default(),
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
            let (name, after) = (self.name.clone(), self.number);
            let execution = match is_far_behind {
                true => Execution::Blocking,
                false => Execution::for_lookups(pending.len()),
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
                let (grave, last) = (store::grave(reader, &name)?, store::last(reader)?);
                Ok(Some((grave, stored, last, unmerged)))
            });

            let Some((grave, stored, number, unmerged)) = read.await? else {
                is_far_behind = true;
                continue;
            };
            if after >= 0 && grave.number > after {
                *self = Replica::new(&self.name);
                continue;
            }
            let was_deleted = !was_empty && after < 0;
            (self.is_stored, self.number, self.position) = (stored.is_some(), number, position);
            let Encoded { state, updates } = stored.unwrap_or_default();
            let stored = [state]
                .into_iter()
                .filter(|state| !state.is_empty())
                .chain(updates.into_iter().map(|update| update.1));
            let live = unmerged
                .iter()
                .filter_map(|entry| Some(Write::if_live(entry, &grave)?.update.to_vec()));
            let updates = stored.chain(live).collect();
            self.grave = grave;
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

    /// Checks a client's update. Returns whether it changes the document.
    pub async fn check(&self, journal: &Journal, update: &[u8]) -> Result<bool, Rejection> {
        let inserts = self.grave.check(update).map_err(Rejection::Invalid)?;
        if self.document.contains(update) == Ok(true) {
            return Ok(false);
        }

        // An import may repeat much that the document has already.
        let exceeds = |added| self.document.size() + added > MAX_DOCUMENT_BYTES;
        let is_full =
            inserts && exceeds(update.len()) && self.document.added_size(update).is_ok_and(exceeds);
        if is_full
            || update.len() > MAX_DOCUMENT_BYTES
            || update.len() > MAX_UPDATE_BYTES && !journal.is_active().await
        {
            return Err(Rejection::Invalid(DocumentsError::TooLarge));
        }
        journal
            .admit(update.len())
            .map_err(Rejection::Unavailable)?;
        Ok(true)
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
            grave: self.grave.number,
            was_stored: self.is_stored,
            user,
            update,
        };
        let payload = postcard::to_stdvec(&write).expect("plain data encodes");
        journal
            .append(&self.name, payload.into())
            .inspect_err(|_| self.has_diverged = true)
    }
}
