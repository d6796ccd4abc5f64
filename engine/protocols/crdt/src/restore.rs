//! Returns a document to an earlier state with a new edit, so that it merges with concurrent edits like any other.

use crate::{
    Document, Edit, Id,
    item::{Item, NONE, Unit},
    update::{Kind, cut},
};
use std::ops::Range;

/// One change that a restore makes. The items are those of the earlier document.
enum Step {
    Delete {
        client: u32,
        clocks: Range<u32>,
    },
    /// Copies deleted units to the position of their last tombstone.
    Reinsert {
        after: Unit,
        item: Item,
        clocks: Range<u32>,
    },
    Set {
        owner: u32,
        key: Box<str>,
        item: Item,
    },
}

impl Document {
    /// Compares the units of both documents by identity.
    fn steps_back_to(&self, earlier: &Document) -> Vec<Step> {
        let mut steps = Vec::new();
        let roots = self
            .roots
            .iter()
            .map(|(name, root)| (*root, earlier.roots.get(name).copied()));
        let mut types = Vec::from_iter(roots);
        while let Some((owner, old_owner)) = types.pop() {
            for item in self.items_of(self.types[owner as usize].list) {
                self.compare_item(item, earlier, &mut steps, &mut types);
            }
            for key in self.types[owner as usize].members.keys() {
                match (
                    self.member(owner, key),
                    old_owner.and_then(|old| earlier.member(old, key)),
                ) {
                    (Some(new), Some(old))
                        if self.id_of(new.last()) == earlier.id_of(old.last()) =>
                    {
                        types.extend(
                            (new.kind == Kind::Type).then_some((new.begin, Some(old.begin))),
                        );
                    }
                    (_, Some(old)) => steps.push(Step::Set {
                        owner,
                        key: key.clone(),
                        item: *old,
                    }),
                    (Some(new), None) => steps.push(Step::Delete {
                        client: new.first.client,
                        clocks: new.first.clock..new.end(),
                    }),
                    (None, None) => {}
                }
            }
        }
        steps
    }

    fn compare_item(
        &self,
        item: &Item,
        earlier: &Document,
        steps: &mut Vec<Step>,
        types: &mut Vec<(u32, Option<u32>)>,
    ) {
        let client = item.first.client;
        let mut clock = item.first.clock;
        while clock < item.end() {
            let old = earlier.item_at(Id {
                clock,
                ..self.id_of(item.first)
            });
            let end = old.map_or(item.end(), |old| old.end().min(item.end()));
            match old.filter(|old| !old.is_deleted()) {
                Some(old) if item.is_deleted() => {
                    let after = Unit {
                        client,
                        clock: end - 1,
                    };
                    steps.push(Step::Reinsert {
                        after,
                        item: *old,
                        clocks: clock..end,
                    });
                }
                Some(old) if item.kind == Kind::Type && old.kind == Kind::Type => {
                    types.push((item.begin, Some(old.begin)))
                }
                None if !item.is_deleted() => steps.push(Step::Delete {
                    client,
                    clocks: clock..end,
                }),
                _ => {}
            }
            clock = end;
        }
    }
}

impl Edit<'_> {
    /// Makes the content equal to that of an earlier state of this document. Content that both states have is left in place.
    pub fn restore_from(&mut self, earlier: &Document) {
        self.tree = None;
        // Pairs of a new, empty type and the earlier type whose content it needs.
        let mut unfilled = Vec::new();
        for step in self.document.steps_back_to(earlier) {
            match step {
                Step::Delete { client, clocks } => {
                    self.document.delete_units(client, clocks.start, clocks.end)
                }
                Step::Reinsert {
                    after,
                    item,
                    clocks,
                } => {
                    let left = self.document.ending_with(after);
                    let list = self.document.items[left as usize].list;
                    unfilled.extend(self.copy(earlier, &item, clocks, (list, left)));
                }
                Step::Set { owner, key, item } => {
                    unfilled.extend(self.copy_member(earlier, &item, owner, &key))
                }
            }
        }

        while let Some((owner, old_owner)) = unfilled.pop() {
            let old = &earlier.types[old_owner as usize];
            for item in earlier.items_of(old.list).filter(|item| !item.is_deleted()) {
                let end = self.end_of(owner, None);
                unfilled.extend(self.copy(earlier, item, item.first.clock..item.end(), end));
            }
            for key in old.members.keys() {
                let item = earlier.member(old_owner, key);
                unfilled.extend(item.and_then(|item| self.copy_member(earlier, item, owner, key)));
            }
        }
    }

    /// Returns the list of a type or of its member, and that list's last item.
    pub(crate) fn end_of(&mut self, owner: u32, key: Option<&str>) -> (u32, u32) {
        let list = self.document.list(owner, key);
        (list, self.document.lists[list as usize].last)
    }

    fn copy_member(
        &mut self,
        earlier: &Document,
        item: &Item,
        owner: u32,
        key: &str,
    ) -> Option<(u32, u32)> {
        let end = self.end_of(owner, Some(key));
        self.copy(earlier, item, item.end() - 1..item.end(), end)
    }

    /// Inserts a copy of an item's units. If it is a type, returns the copy, which is empty, and the original.
    fn copy(
        &mut self,
        earlier: &Document,
        item: &Item,
        clocks: Range<u32>,
        (list, left): (u32, u32),
    ) -> Option<(u32, u32)> {
        debug_assert_ne!(list, NONE, "only the lists of live types are compared");
        if item.kind == Kind::Type {
            let new = self.insert(
                list,
                left,
                Kind::Type,
                1,
                &earlier.types[item.begin as usize].shape,
            );
            return Some((self.document.items[new as usize].begin, item.begin));
        }

        let length = clocks.end - clocks.start;
        if length == item.length {
            self.insert(list, left, item.kind, length, earlier.bytes_of(item));
        } else {
            let (_, rest) = cut(
                item.kind,
                earlier.bytes_of(item),
                clocks.start - item.first.clock,
            );
            let (part, _) = cut(item.kind, &rest, length);
            self.insert(list, left, item.kind, length, &part);
        }
        None
    }
}
