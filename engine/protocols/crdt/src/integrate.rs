//! Determines the position of remotely inserted units.

use crate::{
    document::{Document, Order},
    item::{Item, NONE, NOTHING, Unit},
    update::{Id, Kind, Parent, Run, cut},
};
use holdfast_planted::planted;
use std::collections::BTreeMap;

impl Document {
    /// Integrates a run whose origins, parent and preceding units are present. Part of the run may already be known.
    pub(crate) fn integrate(&mut self, id: u64, run: &Run<'_>) {
        if run.kind == Kind::Skip {
            return;
        }
        let client = self.client(id);
        let known = self.clients[client as usize].known;
        match known.saturating_sub(run.clock) {
            0 => self.insert(client, run),
            before if before >= run.length || planted!("overlap-skipped") => {}
            before => {
                let (_, rest) = cut(run.kind, run.bytes, before);
                self.insert(client, &run.behind(id, before, &rest));
            }
        }
    }

    fn insert(&mut self, client: u32, run: &Run<'_>) {
        let first = Unit {
            client,
            clock: run.clock,
        };
        let origin = self.unit(run.origin);
        let right_origin = self.unit(run.right_origin);
        let left = match origin {
            NOTHING => NONE,
            unit => self.ending_with(unit),
        };
        let right = match right_origin {
            NOTHING => NONE,
            unit => self.beginning_with(unit),
        };
        let Some(list) = self.list_of(run, left, right) else {
            return self.append_collected(first, run.length);
        };
        let item = Item {
            list,
            ..Item::new(run.kind, first, run.length, origin, right_origin)
        };
        let left = match self.order {
            Order::Yjs => self.position_as_yjs(&item, left, right),
            Order::FugueMax => self.position_as_fugue(&item, left, right),
        };
        self.put(list, left, item, run.bytes);
    }

    fn unit(&mut self, id: Option<Id>) -> Unit {
        id.map_or(NOTHING, |id| Unit {
            client: self.client(id.client),
            clock: id.clock,
        })
    }

    /// Returns the list that a run belongs to, or `None` if that list was deleted with all its content.
    fn list_of(&mut self, run: &Run<'_>, left: u32, right: u32) -> Option<u32> {
        if run.kind == Kind::Gone {
            return None;
        }
        let of = |item: u32| (item != NONE).then(|| self.items[item as usize].list);
        match (of(left), of(right), run.parent) {
            (Some(left), Some(right), _) => (left == right && left != NONE).then_some(left),
            (Some(list), None, _) | (None, Some(list), _) => (list != NONE).then_some(list),
            (None, None, Parent::Root(name)) => {
                let owner = self.root(name);
                Some(self.list(owner, run.key))
            }
            (None, None, Parent::Unit(id)) => {
                let unit = self.unit(Some(id));
                let number = self.clients[unit.client as usize].find(unit.clock);
                let container = self.items[number as usize];
                (container.kind == Kind::Type).then(|| self.list(container.begin, run.key))
            }
            (None, None, Parent::OfNeighbours) => None,
        }
    }

    /// Returns the item after which to place an item that was inserted between `left` and `right`, using the Yjs
    /// ordering.
    fn position_as_yjs(&self, item: &Item, mut left: u32, right: u32) -> u32 {
        let mut next = self.behind(item.list, left);
        // The scanned items, by scan order. The first `settled` of them definitely precede the new item.
        let mut passed = BTreeMap::new();
        let mut settled = 0;
        while next != NONE && next != right {
            let other = self.items[next as usize];
            let passed_count = passed.len();
            passed.insert(next, passed_count);
            if other.origin == item.origin {
                let is_first = self.id(other.first) < self.id(item.first);
                if is_first || planted!("order-of-arrival") {
                    left = next;
                    settled = passed_count + 1;
                } else if other.right_origin == item.right_origin || planted!("right-ignored") {
                    break;
                }
            } else {
                match self
                    .item_containing(other.origin)
                    .and_then(|container| passed.get(&container))
                {
                    Some(index) if *index < settled => (left, settled) = (next, passed_count + 1),
                    Some(_) => {}
                    None => break,
                }
            }
            next = other.right;
        }
        left
    }

    /// Returns the item after which to place an item, using the Fugue ordering.
    fn position_as_fugue(&mut self, item: &Item, mut left: u32, right: u32) -> u32 {
        let mut next = self.behind(item.list, left);
        let mut passed = BTreeMap::new();
        let mut is_open = false;
        while next != NONE && next != right {
            let other = self.items[next as usize];
            if other.origin == item.origin {
                let author = |item: &Item| (self.id(item.first), item.first.clock);
                if other.right_origin == item.right_origin && author(item) < author(&other) {
                    break;
                }
                is_open = self.is_before(item.list, other.right_origin, item.right_origin);
            } else {
                let container = self.item_containing(other.origin);
                if container.is_none_or(|container| !passed.contains_key(&container)) {
                    break;
                }
            }
            passed.insert(next, ());
            if !is_open {
                left = next;
            }
            next = other.right;
        }
        left
    }

    fn behind(&self, list: u32, left: u32) -> u32 {
        match left {
            NONE => self.lists[list as usize].first,
            left => self.items[left as usize].right,
        }
    }

    fn id(&self, unit: Unit) -> u64 {
        self.clients[unit.client as usize].id
    }

    /// Returns the item that holds a unit.
    fn item_containing(&self, unit: Unit) -> Option<u32> {
        (unit != NOTHING).then(|| self.clients[unit.client as usize].find(unit.clock))
    }

    /// Returns whether a unit precedes another in the same list. `NOTHING` stands for the end of the list.
    fn is_before(&mut self, list: u32, this: Unit, other: Unit) -> bool {
        let (Some(left), Some(right)) = (self.item_containing(this), self.item_containing(other))
        else {
            return this != NOTHING && other == NOTHING;
        };
        if left == right {
            return this.clock < other.clock;
        }
        self.count(list);
        let counts = self.lists[list as usize].counts.as_ref();
        let leaf = |item: u32| (self.items[item as usize].leaf, item);
        counts
            .expect("the position index was just built")
            .is_before(leaf(left), leaf(right))
    }
}
