//! The expected state of a key, as sets of writes with one bit for each. It uses no clocks.

/// The maximum number of values that are written to a key.
pub(super) const WRITES: u8 = 128;

/// Returns the writes whose bits are set.
pub(super) fn values_of(writes: u128) -> Vec<u8> {
    (0..WRITES)
        .filter(|write| writes >> write & 1 == 1)
        .collect()
}

/// The writes that a client has seen, directly or through those that replaced them.
#[derive(Clone, Copy, Default)]
pub(super) struct Seen {
    /// Its context must replace these.
    pub writes: u128,
    /// Its context need not cover these, because the log had already replaced them. Only a lagging node still has them.
    pub obsolete: u128,
}

impl Seen {
    pub fn add(&mut self, other: Seen) {
        self.writes |= other.writes;
        self.obsolete |= other.obsolete;
    }
}

/// A client's change to a key.
#[derive(Clone, Copy)]
pub(super) enum Edit {
    Replace { seen: Seen, value: Option<u8> },
    Count(i64),
    DeleteCounter,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Model {
    known: u128,
    replaced: Seen,
    pub counter: Option<i64>,
}

impl Model {
    pub fn apply(&mut self, edit: Edit) {
        match edit {
            Edit::Replace { seen, value } => {
                self.replaced.add(seen);
                self.known |= value.map_or(0, |value| 1 << value);
            }
            Edit::Count(increment) => self.counter = Some(self.counter.unwrap_or(0) + increment),
            Edit::DeleteCounter => self.counter = None,
        }
    }

    /// Returns the values that a read may return.
    pub fn allowed(&self) -> u128 {
        self.known & !self.replaced.writes
    }

    /// Returns the values that a read must return.
    pub fn required(&self) -> u128 {
        self.allowed() & !self.replaced.obsolete
    }

    pub fn is_deleted(&self) -> bool {
        self.known != 0 && self.allowed() == 0
    }

    pub fn accepts(&self, found: u128) -> bool {
        found & !self.allowed() == 0 && self.required() & !found == 0
    }

    /// Returns the writes seen by a client that reads `found` from this state, of which `committed` is in the tables.
    pub fn seen(&self, found: u128, committed: &Model) -> Seen {
        let obsolete = committed.known & committed.replaced.writes;
        Seen {
            writes: (found | self.replaced.writes) & !obsolete,
            obsolete: obsolete | self.replaced.obsolete,
        }
    }
}
