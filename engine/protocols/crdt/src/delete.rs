//! Deletion of units, and garbage collection of their metadata.

use crate::{
    document::{Document, RUN_BYTES},
    item::{Item, NONE, NOTHING, Unit},
    update::Kind,
};

impl Document {
    /// Deletes an item and everything nested in it.
    pub(crate) fn delete(&mut self, number: u32) {
        let item = self.items[number as usize];
        if item.is_deleted() {
            return;
        }
        self.record_deletion(&item);
        self.remember(&item);
        let list = &mut self.lists[item.list as usize];
        list.length -= item.count();
        list.marks -= u32::from(item.kind == Kind::Format);
        if let Some(counts) = &mut list.counts
            && item.count() > 0
        {
            counts.change(item.leaf, number, 0);
        }
        self.items[number as usize].kind = Kind::Deleted;
        match item.kind {
            Kind::Type => self.collect_type(item.begin),
            _ => self.garbage += item.bytes as usize,
        }
        let mut number = number;
        if item.left != NONE && self.absorb(item.left, number) {
            number = item.left;
        }
        let right = self.items[number as usize].right;
        if right != NONE {
            self.absorb(number, right);
        }
    }

    /// Records the deletion of an item's units.
    fn record_deletion(&mut self, item: &Item) {
        self.deleted += u64::from(item.length);
        if let Some(deletions) = &mut self.edit_deletions {
            let client = self.clients[item.first.client as usize].id;
            deletions.add(client, item.first.clock, item.length);
        }
    }

    /// Merges two adjacent deleted items if their clocks are consecutive and their origins match.
    fn absorb(&mut self, left: u32, right: u32) -> bool {
        let this = self.items[left as usize];
        let other = self.items[right as usize];
        let follows = this.kind == Kind::Deleted
            && other.kind == Kind::Deleted
            && other.origin == this.last()
            && this.first.client == other.first.client
            && this.end() == other.first.clock
            && this.right_origin == other.right_origin;
        if !follows {
            return false;
        }
        self.items[left as usize].length += other.length;
        self.items[left as usize].right = other.right;
        let list = &mut self.lists[this.list as usize];
        match other.right {
            NONE => list.last = left,
            next => self.items[next as usize].left = left,
        }
        list.items -= 1;
        if let Some(counts) = &mut list.counts {
            counts.remove(other.leaf, right);
        }
        self.clients[this.first.client as usize].remove(other.first.clock);
        self.items.remove(right as usize);
        true
    }

    /// Garbage-collects a type and everything nested in it. Only the number of units is kept.
    fn collect_type(&mut self, number: u32) {
        let mut types = vec![number];
        while let Some(number) = types.pop() {
            let gone = self.types.remove(number as usize);
            let lists = gone.members.into_values().chain([gone.list]);
            for list in lists.filter(|list| *list != NONE) {
                let mut next = self.lists.remove(list as usize).first;
                while next != NONE {
                    let number = next;
                    let item = self.items[number as usize];
                    next = item.right;
                    if !item.is_deleted() {
                        self.record_deletion(&item);
                        match item.kind {
                            Kind::Type => types.push(item.begin),
                            _ => self.garbage += item.bytes as usize,
                        }
                    }
                    let collected = &mut self.items[number as usize];
                    collected.kind = Kind::Gone;
                    collected.list = NONE;
                    collected.origin = NOTHING;
                    collected.right_origin = NOTHING;
                    self.merge_collected(number);
                }
            }
        }
    }

    /// Merges garbage-collected units with the adjacent garbage-collected units of the same client.
    fn merge_collected(&mut self, number: u32) {
        let item = self.items[number as usize];
        let client = &mut self.clients[item.first.client as usize];
        let mut first = number;
        let mut start = item.first.clock;
        if let Some(before) = item.first.clock.checked_sub(1) {
            let before = client.find(before);
            if self.items[before as usize].kind == Kind::Gone {
                first = before;
                start = self.items[before as usize].first.clock;
            }
        }
        let mut end = item.end();
        let after = (end < client.known).then(|| client.find(end));
        let after = after.filter(|after| self.items[*after as usize].kind == Kind::Gone);
        if let Some(after) = after {
            end = self.items[after as usize].end();
            client.remove(item.end());
            self.items.remove(after as usize);
        }
        if first != number {
            client.remove(item.first.clock);
            self.items.remove(number as usize);
        }
        self.items[first as usize].length = end - start;
    }

    /// Appends garbage-collected units, of which only the IDs are known.
    pub(crate) fn append_collected(&mut self, first: Unit, length: u32) {
        self.inserted += u64::from(length);
        self.deleted += u64::from(length);
        self.size_bound.bytes += RUN_BYTES;
        let client = &mut self.clients[first.client as usize];
        client.known += length;
        let last = client.last();
        if last != NONE && self.items[last as usize].kind == Kind::Gone {
            self.items[last as usize].length += length;
            return;
        }
        let item = Item::new(Kind::Gone, first, length, NOTHING, NOTHING);
        client.push(first.clock, self.items.insert(item) as u32);
    }
}
