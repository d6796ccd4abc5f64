//! Positions that survive edits, such as cursors.

use crate::{Document, Id, TypeRef, item::NONE};
use serde_json::{Value, json};

/// A position next to a character or value that stays attached to it through concurrent inserts and deletes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anchor {
    target: TypeRef,
    /// The unit to its right, or `None` at the end.
    unit: Option<Id>,
}

impl Anchor {
    /// Serializes the anchor in the Yjs format (`relativePositionToJSON`), for sharing cursors with Yjs clients.
    pub fn to_json(&self) -> Value {
        let id = |id: &Id| json!({"client": id.client, "clock": id.clock});
        let (kind, name) = match &self.target {
            TypeRef::Root(name) => (Value::Null, json!(name)),
            TypeRef::Unit(unit) => (id(unit), Value::Null),
        };
        json!({"type": kind, "tname": name, "item": self.unit.as_ref().map(id), "assoc": 0})
    }

    /// Parses a Yjs relative position. Returns `None` if the JSON is not one.
    pub fn from_json(json: &Value) -> Option<Anchor> {
        let id = |id: &Value| {
            Some(Id {
                client: id.get("client")?.as_u64()?,
                clock: id.get("clock")?.as_u64()?.try_into().ok()?,
            })
        };
        let unit = json.get("item").and_then(id);
        let target = match json.get("tname").and_then(Value::as_str) {
            Some(name) => TypeRef::from(name),
            None => TypeRef::Unit(json.get("type").and_then(id)?),
        };
        Some(Anchor { target, unit })
    }
}

impl Document {
    /// Creates an anchor at a position in a text, array or XML node. Positions past the end are clamped to the end.
    pub fn anchor(&self, target: &TypeRef, position: u32) -> Anchor {
        let list = self
            .find_type(target)
            .map_or(NONE, |found| self.types[found as usize].list);
        let mut left = position;
        let unit = self.items_of(list).find_map(|item| match item.count() {
            count if left < count => Some(Id {
                client: self.clients[item.first.client as usize].id,
                clock: item.first.clock + left,
            }),
            count => {
                left -= count;
                None
            }
        });
        Anchor {
            target: target.clone(),
            unit,
        }
    }

    /// Returns the current position of an anchor, or `None` if its unit is unknown or its container no longer exists.
    pub fn position(&self, anchor: &Anchor) -> Option<u32> {
        let Some(id) = anchor.unit else {
            return Some(self.length(&anchor.target));
        };
        if !self.has(id) {
            return None;
        }
        let client = self.number(id.client)?;
        let number = self.clients[client as usize].find(id.clock);
        let own = &self.items[number as usize];
        if own.list == NONE {
            return None;
        }
        let before = self
            .items_of(own.list)
            .take_while(|item| item.first != own.first);
        let before: u32 = before.map(|item| item.count()).sum();
        let within = id.clock - own.first.clock;
        Some(before + within.min(own.count()))
    }
}
