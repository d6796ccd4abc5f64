use crate::{
    any::Any,
    counts::Counts,
    document::{Document, Order},
    item::{Item, NONE, NOTHING, Unit},
    json,
    tree::Tree,
    update::{Deletions, Id, Kind, Shape, Writer, cut, units},
    wire::{Reader, put_buffer},
};
use serde_json::Value;
use std::{borrow::Cow, collections::BTreeMap};

/// Lists with up to this many items are searched linearly.
const MAX_LINEAR_ITEMS: u32 = 32;

/// A reference to a text, map, array or XML node in a document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TypeRef {
    /// The root type with this name. It is created on first use.
    Root(String),
    /// A nested type, identified by its unit.
    Unit(Id),
}

impl From<&str> for TypeRef {
    fn from(name: &str) -> TypeRef {
        TypeRef::Root(name.to_owned())
    }
}

/// An error from an edit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EditError {
    /// The target was deleted or never existed.
    #[error("text, map, array or node not found")]
    NotThere,
    /// The position or range is out of bounds.
    #[error("out of range: the length is {length}")]
    TooFar {
        /// The length of the target.
        length: u32,
    },
    /// A tree node would become its own descendant.
    #[error("a node cannot be moved under itself")]
    InItself,
    /// A counter would exceed JavaScript's safe integer range.
    #[error("a counter cannot exceed 53 bits")]
    TooMuch,
}

/// Rich-text marks, such as `bold`, by name, with their values.
pub type Marks = BTreeMap<String, Value>;

/// A group of edits by one client that produces one update.
pub struct Edit<'a> {
    pub(crate) document: &'a mut Document,
    client: u32,
    /// The clock of the first unit that it inserts.
    pub(crate) begin: u32,
    /// The most recently changed tree, with its name.
    pub(crate) tree: Option<(String, Tree)>,
}

/// A position in a rich text, and the marks that are active there.
struct Cursor {
    list: u32,
    left: u32,
    marks: Marks,
}

impl Document {
    /// Starts an edit by `client`, which must be a unique ID. Positions are zero-based. Text positions count UTF-16
    /// code units, and a position inside a character is rounded up to the end of that character.
    pub fn edit(&mut self, client: u64) -> Edit<'_> {
        let client = self.client(client);
        self.edit_deletions = Some(Deletions::default());
        Edit {
            begin: self.clients[client as usize].known,
            client,
            tree: None,
            document: self,
        }
    }

    /// Returns the type that `target` refers to, if it exists.
    pub(crate) fn find_type(&self, target: &TypeRef) -> Option<u32> {
        match target {
            TypeRef::Root(name) => self.roots.get(&name[..]).copied(),
            TypeRef::Unit(id) => {
                let client = &self.clients[self.number(id.client)? as usize];
                if id.clock >= client.known {
                    return None;
                }
                let item = &self.items[client.find(id.clock) as usize];
                (item.kind == Kind::Type).then_some(item.begin)
            }
        }
    }

    /// Builds the position index of a list if it has none.
    pub(crate) fn count(&mut self, list: u32) {
        if self.lists[list as usize].counts.is_some() {
            return;
        }
        let mut order = Vec::with_capacity(self.lists[list as usize].items as usize);
        let mut next = self.lists[list as usize].first;
        while next != NONE {
            let item = &self.items[next as usize];
            order.push((next, item.count()));
            next = item.right;
        }
        let items = &mut self.items;
        let counts = Counts::new(order.into_iter(), |item, leaf| {
            items[item as usize].leaf = leaf
        });
        self.lists[list as usize].counts = Some(Box::new(counts));
    }

    /// Returns the item that ends at `position`, splitting an item if necessary.
    fn before(&mut self, list: u32, position: u32) -> Result<u32, EditError> {
        let entry = &self.lists[list as usize];
        let length = entry.length;
        let Some(mut within) = position.checked_sub(1) else {
            return Ok(NONE);
        };
        if within >= length {
            return Err(EditError::TooFar { length });
        }
        let mut found = entry.first;
        if entry.items <= MAX_LINEAR_ITEMS && entry.counts.is_none() {
            while within >= self.items[found as usize].count() {
                within -= self.items[found as usize].count();
                found = self.items[found as usize].right;
            }
        } else {
            self.count(list);
            let counts = self.lists[list as usize].counts.as_ref();
            (found, within) = counts
                .expect("the position index was just built")
                .find(within)
                .expect("the position is in range");
        }
        self.cut_at(found, within + 1);
        Ok(found)
    }

    /// Splits an item after `units` units, rounded up to a character boundary. Returns the length of the first part.
    fn cut_at(&mut self, number: u32, units: u32) -> u32 {
        let item = self.items[number as usize];
        if units >= item.length {
            return item.length;
        }
        let is_whole = |units| {
            let (head, _) = cut(item.kind, self.bytes_of(&item), units);
            matches!(head, Cow::Borrowed(_))
        };
        let units = units + u32::from(!is_whole(units));
        if units < item.length {
            self.split(number, units);
        }
        units
    }
}

impl Edit<'_> {
    /// Returns the document, including the changes made so far.
    pub fn document(&self) -> &Document {
        self.document
    }

    /// Inserts text, which inherits the marks that are active at its position.
    ///
    /// # Errors
    /// Fails if the target does not exist or the position is out of range.
    pub fn write(&mut self, target: &TypeRef, position: u32, text: &str) -> Result<(), EditError> {
        self.insert_at(target, position, Kind::Text, units(text), text.as_bytes())
    }

    /// Inserts text with exactly the given marks.
    ///
    /// # Errors
    /// Fails if the target does not exist or the position is out of range.
    pub fn write_marked(
        &mut self,
        target: &TypeRef,
        position: u32,
        text: &str,
        marks: &Marks,
    ) -> Result<(), EditError> {
        let mut cursor = self.cursor(target, position)?;
        let mut desired = marks.clone();
        for name in cursor.marks.keys() {
            desired.entry(name.clone()).or_insert(Value::Null);
        }
        self.pass_marks(&mut cursor, &desired);
        let before = self.put_marks(&mut cursor, &desired);
        let length = units(text);
        if length > 0 {
            cursor.left = self.insert(
                cursor.list,
                cursor.left,
                Kind::Text,
                length,
                text.as_bytes(),
            );
        }
        self.end_marks(&mut cursor, before);
        Ok(())
    }

    /// Sets a mark on a range of text. The value `null` removes the mark.
    ///
    /// # Errors
    /// Fails if the target does not exist or the range is out of bounds.
    pub fn mark(
        &mut self,
        target: &TypeRef,
        position: u32,
        length: u32,
        name: &str,
        value: &Value,
    ) -> Result<(), EditError> {
        self.reach(target, position, length)?;
        let mut cursor = self.cursor(target, position)?;
        let desired = Marks::from([(name.to_owned(), value.clone())]);
        self.pass_marks(&mut cursor, &desired);
        let mut before = self.put_marks(&mut cursor, &desired);
        let mut left = length;
        while let Some((number, item)) = self.next(&cursor) {
            let is_mark = item.is_deleted() || item.kind == Kind::Format;
            if left == 0 && (before.is_empty() || !is_mark) {
                break;
            }
            if item.kind == Kind::Format {
                let (key, other) = self.document.mark_of(&item);
                if key != name {
                    cursor.pass(number, Some((key, other)));
                    continue;
                }
                if other == *value {
                    before.remove(name);
                } else if left == 0 {
                    break;
                } else {
                    before.insert(key, other);
                }
                cursor.left = self.delete_item(number);
                continue;
            }
            if !item.is_deleted() {
                left = left.saturating_sub(self.document.cut_at(number, left));
            }
            cursor.pass(number, None);
        }
        self.end_marks(&mut cursor, before);
        Ok(())
    }

    /// Inserts an embedded object, such as `{"image": "cat.png"}`, into a text.
    ///
    /// # Errors
    /// Fails if the target does not exist or the position is out of range.
    pub fn embed(
        &mut self,
        target: &TypeRef,
        position: u32,
        value: &Value,
    ) -> Result<(), EditError> {
        let mut bytes = Vec::new();
        put_buffer(&mut bytes, value.to_string().as_bytes());
        self.insert_at(target, position, Kind::Embed, 1, &bytes)
    }

    /// Inserts values into an array.
    ///
    /// # Errors
    /// Fails if the target does not exist or the position is out of range.
    pub fn push(
        &mut self,
        target: &TypeRef,
        position: u32,
        values: &[Any],
    ) -> Result<(), EditError> {
        let mut bytes = Vec::new();
        for value in values {
            value.write(&mut bytes);
        }
        self.insert_at(target, position, Kind::Any, values.len() as u32, &bytes)
    }

    /// Inserts a new text, map, array or XML node into an array or an XML node.
    ///
    /// # Errors
    /// Fails if the target does not exist or the position is out of range.
    pub fn push_type(
        &mut self,
        target: &TypeRef,
        position: u32,
        shape: Shape<'_>,
    ) -> Result<TypeRef, EditError> {
        let mut bytes = Vec::new();
        shape.write(&mut bytes);
        let new = self.next_unit();
        self.insert_at(target, position, Kind::Type, 1, &bytes)?;
        Ok(TypeRef::Unit(new))
    }

    /// Deletes a range of units from a text, an array or an XML node.
    ///
    /// # Errors
    /// Fails if the range is out of bounds.
    pub fn delete(
        &mut self,
        target: &TypeRef,
        position: u32,
        length: u32,
    ) -> Result<(), EditError> {
        let list = self.reach(target, position, length)?;
        let mut cursor = Cursor {
            list,
            left: self.document.before(list, position)?,
            marks: Marks::new(),
        };
        let mut left = length;
        while left > 0
            && let Some((next, item)) = self.next(&cursor)
        {
            cursor.left = next;
            if item.count() > 0 {
                left = left.saturating_sub(self.document.cut_at(next, left));
                cursor.left = self.delete_item(next);
            }
        }
        Ok(())
    }

    /// Sets a member of a map, or an attribute of an XML element.
    ///
    /// # Errors
    /// Fails if the map does not exist.
    pub fn set(&mut self, target: &TypeRef, key: &str, value: &Any) -> Result<(), EditError> {
        let mut bytes = Vec::new();
        value.write(&mut bytes);
        self.set_member(target, key, Kind::Any, &bytes)
    }

    /// Sets a member of a map to a new text, map or array.
    ///
    /// # Errors
    /// Fails if the map does not exist.
    pub fn set_type(
        &mut self,
        target: &TypeRef,
        key: &str,
        shape: Shape<'_>,
    ) -> Result<TypeRef, EditError> {
        let mut bytes = Vec::new();
        shape.write(&mut bytes);
        let new = self.next_unit();
        self.set_member(target, key, Kind::Type, &bytes)?;
        Ok(TypeRef::Unit(new))
    }

    /// Removes a member from a map.
    ///
    /// # Errors
    /// Fails if the map does not exist.
    pub fn unset(&mut self, target: &TypeRef, key: &str) -> Result<(), EditError> {
        let owner = self.owner(target)?;
        if let Some(list) = self.document.types[owner as usize].members.get(key) {
            let last = self.document.lists[*list as usize].last;
            self.document.delete(last);
        }
        Ok(())
    }

    /// Finishes the edit. Returns the update for other replicas, or `None` if nothing changed.
    pub fn finish(self) -> Option<Vec<u8>> {
        let mut deletions = self
            .document
            .edit_deletions
            .take()
            .expect("an edit is in progress");
        self.document.removed = None;
        deletions.join();
        let known = self.document.clients[self.client as usize].known;
        if known == self.begin && deletions.0.is_empty() {
            return None;
        }
        let mut writer = Writer::default();
        self.document.write(&mut writer, self.client, self.begin);
        self.document.compact();
        Some(writer.end(&deletions))
    }

    /// Returns the ID of the next unit to be inserted.
    pub(crate) fn next_unit(&self) -> Id {
        let client = &self.document.clients[self.client as usize];
        Id {
            client: client.id,
            clock: client.known,
        }
    }

    pub(crate) fn owner(&mut self, target: &TypeRef) -> Result<u32, EditError> {
        // Invalidate the cached tree, which this edit may change.
        self.tree = None;
        match (target, self.document.find_type(target)) {
            (_, Some(known)) => Ok(known),
            (TypeRef::Root(name), None) => Ok(self.document.root(name)),
            (TypeRef::Unit(_), None) => Err(EditError::NotThere),
        }
    }

    /// Returns the list of `target`, after checking that it has at least `units` units after `position`.
    fn reach(&mut self, target: &TypeRef, position: u32, units: u32) -> Result<u32, EditError> {
        let owner = self.owner(target)?;
        let list = self.document.list(owner, None);
        let length = self.document.lists[list as usize].length;
        if position.checked_add(units).is_some_and(|end| end <= length) {
            Ok(list)
        } else {
            Err(EditError::TooFar { length })
        }
    }

    /// Returns the list of `target`, and the item after which to insert at `position`.
    pub(crate) fn position(
        &mut self,
        target: &TypeRef,
        position: u32,
    ) -> Result<(u32, u32), EditError> {
        let list = self.reach(target, position, 0)?;
        Ok((list, self.document.before(list, position)?))
    }

    fn insert_at(
        &mut self,
        target: &TypeRef,
        position: u32,
        kind: Kind,
        length: u32,
        bytes: &[u8],
    ) -> Result<(), EditError> {
        let list = self.reach(target, position, 0)?;
        if length > 0 {
            let left = self.document.before(list, position)?;
            self.insert(list, left, kind, length, bytes);
        }
        Ok(())
    }

    fn set_member(
        &mut self,
        target: &TypeRef,
        key: &str,
        kind: Kind,
        bytes: &[u8],
    ) -> Result<(), EditError> {
        let owner = self.owner(target)?;
        let list = self.document.list(owner, Some(key));
        let last = self.document.lists[list as usize].last;
        self.insert(list, last, kind, 1, bytes);
        Ok(())
    }

    /// Inserts units after an item. Returns the item that holds them.
    pub(crate) fn insert(
        &mut self,
        list: u32,
        left: u32,
        kind: Kind,
        length: u32,
        bytes: &[u8],
    ) -> u32 {
        let document = &mut *self.document;
        let right = match left {
            NONE => document.lists[list as usize].first,
            left => document.items[left as usize].right,
        };
        let origin = match left {
            NONE => NOTHING,
            left => document.items[left as usize].last(),
        };
        let mut right_origin = NOTHING;
        if right != NONE {
            let right = &document.items[right as usize];
            // Fugue uses the right neighbour only if both were inserted after the same unit.
            if document.order == Order::Yjs || right.origin == origin {
                right_origin = right.first;
            }
        }
        let first = Unit {
            client: self.client,
            clock: document.clients[self.client as usize].known,
        };
        let item = Item::new(kind, first, length, origin, right_origin);
        document.put(list, left, item, bytes);
        document.clients[self.client as usize].last()
    }

    /// Deletes an item. Returns the item that holds its units afterwards.
    fn delete_item(&mut self, number: u32) -> u32 {
        let first = self.document.items[number as usize].first;
        self.document.delete(number);
        self.document.clients[first.client as usize].find(first.clock)
    }

    fn next(&self, cursor: &Cursor) -> Option<(u32, Item)> {
        let next = match cursor.left {
            NONE => self.document.lists[cursor.list as usize].first,
            left => self.document.items[left as usize].right,
        };
        (next != NONE).then(|| (next, self.document.items[next as usize]))
    }

    /// Returns a cursor at a position, with the marks that start before it and have not ended.
    fn cursor(&mut self, target: &TypeRef, position: u32) -> Result<Cursor, EditError> {
        let list = self.reach(target, position, 0)?;
        let left = self.document.before(list, position)?;
        let mut cursor = Cursor {
            list,
            left: NONE,
            marks: Marks::new(),
        };
        while cursor.left != left
            && let Some((number, item)) = self.next(&cursor)
        {
            let mark = (item.kind == Kind::Format).then(|| self.document.mark_of(&item));
            cursor.pass(number, mark);
        }
        Ok(cursor)
    }

    /// Advances the cursor past deleted items and marks that already have the wanted value.
    fn pass_marks(&mut self, cursor: &mut Cursor, desired: &Marks) {
        while let Some((number, item)) = self.next(cursor) {
            let mark = (item.kind == Kind::Format).then(|| self.document.mark_of(&item));
            let is_desired = mark
                .as_ref()
                .is_some_and(|(name, value)| desired.get(name).unwrap_or(&Value::Null) == value);
            if !item.is_deleted() && !is_desired {
                return;
            }
            cursor.pass(number, mark);
        }
    }

    /// Inserts the wanted marks that are not already active. Returns their previous values.
    fn put_marks(&mut self, cursor: &mut Cursor, desired: &Marks) -> Marks {
        let mut before = Marks::new();
        for (name, value) in desired {
            let now = cursor.marks.get(name).cloned().unwrap_or(Value::Null);
            if now != *value {
                self.put_mark(cursor, name, value);
                before.insert(name.clone(), now);
            }
        }
        before
    }

    /// Ends marks by restoring their previous values, unless the marks that follow already do so.
    fn end_marks(&mut self, cursor: &mut Cursor, mut before: Marks) {
        while !before.is_empty()
            && let Some((number, item)) = self.next(cursor)
        {
            let mark = (item.kind == Kind::Format).then(|| self.document.mark_of(&item));
            let is_restored = mark
                .as_ref()
                .is_some_and(|(name, value)| before.get(name) == Some(value));
            if !item.is_deleted() && !is_restored {
                break;
            }
            if let Some((name, _)) = &mark {
                before.remove(name);
            }
            cursor.pass(number, mark);
        }
        for mark in before {
            let (name, value) = &mark;
            // Parsing may have approximated the value, so continue the mark with its original bytes.
            let document = &*self.document;
            let original = document
                .items_of(cursor.list)
                .take_while(|_| !value.is_null())
                .find(|item| item.kind == Kind::Format && document.mark_of(item) == mark)
                .map(|item| document.bytes_of(item).to_vec());
            match original {
                Some(bytes) => {
                    let new = self.insert(cursor.list, cursor.left, Kind::Format, 1, &bytes);
                    cursor.pass(new, Some(mark));
                }
                None => self.put_mark(cursor, name, value),
            }
        }
    }

    fn put_mark(&mut self, cursor: &mut Cursor, name: &str, value: &Value) {
        let mut bytes = Vec::new();
        put_buffer(&mut bytes, name.as_bytes());
        put_buffer(&mut bytes, value.to_string().as_bytes());
        let new = self.insert(cursor.list, cursor.left, Kind::Format, 1, &bytes);
        cursor.pass(new, Some((name.to_owned(), value.clone())));
    }
}

impl Cursor {
    fn pass(&mut self, item: u32, mark: Option<(String, Value)>) {
        self.left = item;
        match mark {
            Some((name, Value::Null)) => drop(self.marks.remove(&name)),
            Some((name, value)) => drop(self.marks.insert(name, value)),
            None => {}
        }
    }
}

impl Document {
    /// Returns the name and value of a mark.
    pub(crate) fn mark_of(&self, item: &Item) -> (String, Value) {
        let mut reader = Reader(self.bytes_of(item));
        let name = reader
            .text()
            .expect("content was validated when it was decoded")
            .to_owned();
        let value = reader
            .text()
            .expect("content was validated when it was decoded");
        (name, json::parse(value).unwrap_or_default())
    }
}
