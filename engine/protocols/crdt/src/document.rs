use crate::{
    item::{Item, List, NONE, NOTHING, Type, Unit},
    undo::Removed,
    units::Units,
    update::{Deletions, Id, Kind, StateVector, cut},
};
use holdfast_planted::planted;
use slab::Slab;
use std::{borrow::Cow, collections::BTreeMap};

/// Unreferenced content is compacted once it exceeds both this many bytes and half of all content.
const MAX_GARBAGE: usize = 4 << 10;
/// Items up to this many bytes are moved to the end of the content buffer, so that new units can be appended to them.
const MAX_MOVED_BYTES: u32 = 256;

/// An upper bound on the encoded size of a run, besides its content and names.
pub(crate) const RUN_BYTES: usize = 32;

/// The ordering rule for concurrent inserts at the same position.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    /// The ordering of Yjs. Required for any document that Yjs clients edit.
    #[default]
    Yjs,
    /// Fugue: concurrent inserts at one position do not interleave, whether they are typed forwards or backwards.
    /// Despite the name, it lacks the refinement of FugueMax, which orders right siblings by their right origins.
    FugueMax,
}

/// A replica of a collaboratively edited document. Replicas that have applied the same edits are equal.
#[derive(Clone, Debug)]
pub struct Document {
    pub(crate) order: Order,
    pub(crate) items: Slab<Item>,
    pub(crate) lists: Slab<List>,
    pub(crate) types: Slab<Type>,
    /// The root types, by name.
    pub(crate) roots: BTreeMap<Box<str>, u32>,
    pub(crate) clients: Vec<Units>,
    /// The index of each client in `clients`.
    pub(crate) numbers: BTreeMap<u64, u32>,
    /// The most recently used client, cached because it is usually the next one needed.
    recent: u32,
    /// The concatenated bytes of all items.
    pub(crate) content: Vec<u8>,
    /// The number of content bytes that no item references.
    pub(crate) garbage: usize,
    pub(crate) inserted: u64,
    pub(crate) deleted: u64,
    pub(crate) size_bound: SizeBound,
    pub(crate) waiting: Vec<PendingUpdate>,
    /// The number of times that waiting updates were tried again.
    pub(crate) retries: u64,
    /// The deletions to include in the update of the edit in progress.
    pub(crate) edit_deletions: Option<Deletions>,
    /// Copies of deleted content, recorded while an undoable edit is in progress.
    pub(crate) removed: Option<Vec<Removed>>,
}

/// The part of an update whose dependencies are missing.
#[derive(Clone, Debug)]
pub(crate) struct PendingUpdate {
    pub update: Vec<u8>,
    /// The missing units. The update is retried when any of them arrives.
    pub missing: Vec<Id>,
}

/// An upper bound on the size of the encoding. Measuring it takes as long as encoding, so it is done only near a limit.
#[derive(Clone, Debug, Default)]
pub(crate) struct SizeBound {
    /// The last measured size, plus the maximum size of all that was added since.
    pub bytes: usize,
    /// The document's [edit counts](Document::edits) when it was measured.
    pub measured_at: (u64, u64),
}

impl Default for Document {
    fn default() -> Self {
        Document::new(Order::Yjs)
    }
}

impl Document {
    /// Creates an empty document.
    pub fn new(order: Order) -> Document {
        Document {
            order,
            items: Slab::new(),
            lists: Slab::new(),
            types: Slab::new(),
            roots: BTreeMap::new(),
            clients: Vec::new(),
            numbers: BTreeMap::new(),
            recent: 0,
            content: Vec::new(),
            garbage: 0,
            inserted: 0,
            deleted: 0,
            size_bound: SizeBound::default(),
            waiting: Vec::new(),
            retries: 0,
            edit_deletions: None,
            removed: None,
        }
    }

    /// Returns the number of units known from each client.
    pub fn state_vector(&self) -> StateVector {
        let clients = self.clients.iter().filter(|client| client.known > 0);
        StateVector(clients.map(|client| (client.id, client.known)).collect())
    }

    /// Returns the numbers of inserted and deleted units. Every new edit changes the result.
    pub fn edits(&self) -> (u64, u64) {
        (self.inserted, self.deleted)
    }

    /// Returns an upper bound on the encoded size in bytes, assuming that names are short.
    pub fn size(&self) -> usize {
        self.content.len() - self.garbage + self.items.len() * RUN_BYTES
    }

    pub(crate) fn has(&self, id: Id) -> bool {
        id.clock < self.known(id.client)
    }

    /// Returns the item that holds a unit, if the unit is known.
    pub(crate) fn item_at(&self, id: Id) -> Option<&Item> {
        let units = &self.clients[self.number(id.client)? as usize];
        (id.clock < units.known).then(|| &self.items[units.find(id.clock) as usize])
    }

    /// Returns the item with a member's current value, unless the member has been removed.
    pub(crate) fn member(&self, owner: u32, key: &str) -> Option<&Item> {
        let list = *self.types[owner as usize].members.get(key)?;
        let last = self.items.get(self.lists[list as usize].last as usize)?;
        (!last.is_deleted()).then_some(last)
    }

    pub(crate) fn id_of(&self, unit: Unit) -> Id {
        Id {
            client: self.clients[unit.client as usize].id,
            clock: unit.clock,
        }
    }

    /// Returns the number of units known from a client.
    pub(crate) fn known(&self, client: u64) -> u32 {
        let number = self.number(client);
        number.map_or(0, |number| self.clients[number as usize].known)
    }

    /// Returns the index of a client in `clients`.
    pub(crate) fn number(&self, client: u64) -> Option<u32> {
        let recent = self.clients.get(self.recent as usize);
        if recent.is_some_and(|recent| recent.id == client) {
            Some(self.recent)
        } else {
            self.numbers.get(&client).copied()
        }
    }

    /// Returns the index of a client in `clients`, adding the client if it is new.
    pub(crate) fn client(&mut self, id: u64) -> u32 {
        self.recent = self.number(id).unwrap_or_else(|| {
            self.clients.push(Units::new(id));
            let number = self.clients.len() as u32 - 1;
            self.numbers.insert(id, number);
            number
        });
        self.recent
    }

    /// Returns the item that begins with this unit, splitting an item if necessary.
    pub(crate) fn beginning_with(&mut self, unit: Unit) -> u32 {
        let number = self.clients[unit.client as usize].find(unit.clock);
        match unit.clock - self.items[number as usize].first.clock {
            0 => number,
            before => self.split(number, before),
        }
    }

    /// Returns the item that ends with this unit, splitting an item if necessary.
    pub(crate) fn ending_with(&mut self, unit: Unit) -> u32 {
        let number = self.clients[unit.client as usize].find(unit.clock);
        let item = self.items[number as usize];
        if item.last() != unit {
            self.split(number, unit.clock + 1 - item.first.clock);
        }
        number
    }

    /// Splits an item after `units` units, and returns the second part.
    pub(crate) fn split(&mut self, number: u32, units: u32) -> u32 {
        let mut left = self.items[number as usize];
        let mut right = left;
        left.length = units;
        right.length -= units;
        right.first.clock += units;
        right.origin = left.last();
        if !left.is_deleted() {
            match cut(left.kind, self.bytes_of(&left), units) {
                (Cow::Borrowed(head), _) => {
                    let head_bytes = head.len() as u32;
                    right.begin = left.begin + head_bytes;
                    right.bytes = left.bytes - head_bytes;
                    left.bytes = head_bytes;
                }
                (Cow::Owned(head), other) => {
                    let other = other.into_owned();
                    self.garbage += left.bytes as usize;
                    left.begin = self.store(&head);
                    left.bytes = head.len() as u32;
                    right.begin = self.store(&other);
                    right.bytes = other.len() as u32;
                }
            }
        }
        let new = self.items.insert(right) as u32;
        self.size_bound.bytes += RUN_BYTES;
        self.clients[left.first.client as usize].insert(right.first.clock, new);
        if left.list == NONE {
            self.items[number as usize] = left;
            return new;
        }
        let list = &mut self.lists[left.list as usize];
        match left.right {
            NONE => list.last = new,
            next => self.items[next as usize].left = new,
        }
        left.right = new;
        self.items[number as usize] = left;
        self.items[new as usize].left = number;
        list.items += 1;
        if let Some(counts) = &mut list.counts {
            counts.change(left.leaf, number, left.count());
            let after = Some((left.leaf, number));
            let items = &mut self.items;
            counts.insert(after, new, right.count(), &mut |item, leaf| {
                items[item as usize].leaf = leaf;
            });
        }
        new
    }

    /// Appends bytes to the content buffer. Returns their offset.
    pub(crate) fn store(&mut self, bytes: &[u8]) -> u32 {
        let begin = self.content.len() as u32;
        self.content.extend_from_slice(bytes);
        begin
    }

    /// Returns the bytes of an item.
    pub(crate) fn bytes_of(&self, item: &Item) -> &[u8] {
        &self.content[item.begin as usize..][..item.bytes as usize]
    }

    /// Inserts a client's next units into a list after `left`. `item` must be complete except for its links and content
    /// offset.
    pub(crate) fn put(&mut self, list: u32, left: u32, mut item: Item, bytes: &[u8]) {
        self.inserted += u64::from(item.length);
        self.size_bound.bytes += RUN_BYTES + bytes.len();
        if (item.origin, item.right_origin) == (NOTHING, NOTHING) {
            // Such a run is encoded with the names of its list.
            let list = &self.lists[list as usize];
            let names = self.types[list.owner as usize].name.len();
            self.size_bound.bytes += names + list.key.as_ref().map_or(0, |key| key.len());
        }
        if item.is_deleted() {
            self.deleted += u64::from(item.length);
        }
        let client = &mut self.clients[item.first.client as usize];
        client.known = item.end();
        if left != NONE && self.join(left, &item, bytes) {
            return;
        }
        if item.kind == Kind::Type {
            item.begin = self.create(bytes);
            item.bytes = 0;
        } else {
            item.begin = self.store(bytes);
            item.bytes = bytes.len() as u32;
        }

        let entry = &mut self.lists[list as usize];
        item.list = list;
        item.left = left;
        item.right = match left {
            NONE => entry.first,
            left => self.items[left as usize].right,
        };
        let number = self.items.insert(item) as u32;
        if item.kind == Kind::Type {
            self.types[item.begin as usize].item = number;
        }
        match left {
            NONE => entry.first = number,
            left => self.items[left as usize].right = number,
        }
        match item.right {
            NONE => entry.last = number,
            right => self.items[right as usize].left = number,
        }
        entry.items += 1;
        entry.length += item.count();
        entry.marks += u32::from(item.kind == Kind::Format);
        if let Some(counts) = &mut entry.counts {
            let after = (left != NONE).then(|| (self.items[left as usize].leaf, left));
            let items = &mut self.items;
            counts.insert(after, number, item.count(), &mut |item, leaf| {
                items[item as usize].leaf = leaf;
            });
        }
        self.clients[item.first.client as usize].push(item.first.clock, number);
        if entry.key.is_some() {
            // Only the last value of a map entry stays visible.
            let outdated = if item.right == NONE {
                left
            } else if planted!("last-comer-wins") {
                self.lists[list as usize].last
            } else {
                number
            };
            if outdated != NONE {
                self.delete(outdated);
            }
        }
    }

    /// Appends units to the item on their left if the kinds and origins match and the clocks are consecutive.
    fn join(&mut self, left: u32, item: &Item, bytes: &[u8]) -> bool {
        let mut grown = self.items[left as usize];
        let is_member = self.lists[grown.list as usize].key.is_some();
        let follows = grown.kind == item.kind
            && (!is_member || grown.kind == Kind::Deleted)
            && item.origin == grown.last()
            && grown.first.client == item.first.client
            && grown.end() == item.first.clock
            && grown.right_origin == item.right_origin;
        if !follows || !grown.can_grow() {
            return false;
        }
        if grown.kind != Kind::Deleted {
            if (grown.begin + grown.bytes) as usize != self.content.len() {
                if grown.bytes > MAX_MOVED_BYTES {
                    return false;
                }
                let existing = self.bytes_of(&grown).to_vec();
                self.garbage += existing.len();
                grown.begin = self.store(&existing);
            }
            self.store(bytes);
            grown.bytes += bytes.len() as u32;
        }
        grown.length += item.length;
        self.items[left as usize] = grown;
        let list = &mut self.lists[grown.list as usize];
        list.length += item.count();
        if let Some(counts) = &mut list.counts {
            counts.change(grown.leaf, left, grown.count());
        }
        true
    }

    /// Creates a type from its encoded shape.
    fn create(&mut self, shape: &[u8]) -> u32 {
        self.types.insert(Type {
            item: NONE,
            name: "".into(),
            shape: shape.into(),
            list: NONE,
            members: BTreeMap::new(),
        }) as u32
    }

    /// Returns the root type with this name, creating it if necessary.
    pub(crate) fn root(&mut self, name: &str) -> u32 {
        if let Some(known) = self.roots.get(name) {
            return *known;
        }
        let number = self.create(&[]);
        self.types[number as usize].name = name.into();
        self.roots.insert(name.into(), number);
        number
    }

    /// Returns the list of a type's units, or of the values of the member `key`, creating it if necessary.
    pub(crate) fn list(&mut self, owner: u32, key: Option<&str>) -> u32 {
        let owned = &mut self.types[owner as usize];
        let known = match key {
            None => Some(owned.list).filter(|list| *list != NONE),
            Some(key) => owned.members.get(key).copied(),
        };
        known.unwrap_or_else(|| {
            let list = self.lists.insert(List::new(owner, key.map(Box::from))) as u32;
            match key {
                None => owned.list = list,
                Some(key) => drop(owned.members.insert(key.into(), list)),
            }
            list
        })
    }

    /// Compacts the content buffer if too much of it is unreferenced.
    pub(crate) fn compact(&mut self) {
        if self.garbage <= MAX_GARBAGE.max(self.content.len() / 2) {
            return;
        }
        let mut content = Vec::with_capacity(self.content.len() - self.garbage);
        for (_, item) in &mut self.items {
            if item.is_deleted() || item.kind == Kind::Type {
                continue;
            }
            let bytes = &self.content[item.begin as usize..][..item.bytes as usize];
            item.begin = content.len() as u32;
            content.extend_from_slice(bytes);
        }
        self.content = content;
        self.garbage = 0;
    }
}
