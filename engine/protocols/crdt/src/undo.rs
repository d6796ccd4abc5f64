//! Per-author undo that preserves other authors' edits.

use crate::{
    Document, Edit, Id,
    item::{Item, NONE, Unit},
    update::Kind,
};

/// The data needed to undo an edit. Undoing preserves later edits by other authors.
#[derive(Clone, Debug, Default)]
pub struct Undo {
    inserted: Option<Inserted>,
    removed: Vec<Removed>,
}

/// The consecutive units that an edit inserted.
#[derive(Clone, Copy, Debug)]
struct Inserted {
    first: Id,
    /// The clock after the last unit.
    end: u32,
}

/// A deleted run.
#[derive(Clone, Debug)]
pub(crate) struct Removed {
    /// The run's last unit, which marks the position at which to restore it.
    last: Id,
    kind: Kind,
    length: u32,
    bytes: Vec<u8>,
}

impl Document {
    /// Saves a copy of an item that is about to be deleted, if the edit is undoable.
    pub(crate) fn remember(&mut self, item: &Item) {
        let Some(mut removed) = self.removed.take() else {
            return;
        };
        // Only text, marks and values can be restored.
        if item.kind != Kind::Type {
            let last = item.last();
            removed.push(Removed {
                last: Id {
                    client: self.clients[last.client as usize].id,
                    clock: last.clock,
                },
                kind: item.kind,
                length: item.length,
                bytes: self.bytes_of(item).to_vec(),
            });
        }
        self.removed = Some(removed);
    }
}

impl Edit<'_> {
    /// Starts recording the deletions that [`finish_undoable`](Self::finish_undoable) needs.
    pub fn remember(&mut self) {
        self.document.removed.get_or_insert_default();
    }

    /// Finishes the edit. Returns the update for other replicas and the data to undo it, or `None` if nothing changed.
    /// Undoing restores the text, marks and values deleted since [`remember`](Self::remember), but not nested texts,
    /// maps or arrays.
    pub fn finish_undoable(self) -> Option<(Vec<u8>, Undo)> {
        let removed = self.document.removed.take().unwrap_or_default();
        let end = self.next_unit();
        let first = Id {
            clock: self.begin,
            ..end
        };
        let inserted = (first != end).then_some(Inserted {
            first,
            end: end.clock,
        });
        Some((self.finish()?, Undo { inserted, removed }))
    }

    /// Undoes an earlier edit. Undoing the undo redoes the edit.
    pub fn undo(&mut self, undo: &Undo) {
        if let Some(Inserted { first, end }) = undo.inserted {
            let client = self.document.client(first.client);
            let mut clock = first.clock;
            while clock < end {
                let number = self.document.beginning_with(Unit { client, clock });
                let item = self.document.items[number as usize];
                if item.end() > end {
                    self.document.split(number, end - clock);
                }
                clock = item.end();
                self.document.delete(number);
            }
        }
        for removed in &undo.removed {
            self.restore(removed);
        }
    }

    fn restore(&mut self, removed: &Removed) {
        let unit = Unit {
            client: self.document.client(removed.last.client),
            clock: removed.last.clock,
        };
        let mut left = self.document.ending_with(unit);
        let list = self.document.items[left as usize].list;
        // The container may have been deleted.
        if list == NONE {
            return;
        }
        let known = &self.document.lists[list as usize];
        if known.key.is_some() {
            left = known.last;
            // The member has been set again since the deletion.
            if !self.document.items[left as usize].is_deleted() {
                return;
            }
        }
        self.insert(list, left, removed.kind, removed.length, &removed.bytes);
    }
}
