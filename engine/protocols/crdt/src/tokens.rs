//! Counters, flags, registers and sets.
//!
//! Each kind is stored in a root map, which Yjs clients can also read and change. Each author writes separate members,
//! so concurrent writes are never lost. A member's name is a JSON array:
//!
//! | map | member | value |
//! |---|---|---|
//! | `$counters` | `[name, author]` | the sum that this author has added |
//! | `$flags`, `$strict_flags` | `[name, author]` | whether the flag is on |
//! | `$registers` | `[name, author]` | the written value |
//! | `$sets`, `$strict_sets` | `[name, element, author]` | whether the set contains the element |
//!
//! A write to a flag, register or set first deletes the existing members for the same entry, so several members remain
//! only after concurrent writes. Counters keep all members.

use crate::{
    Any, Document, Edit, EditError, TypeRef, any::MAX_EXACT, item::NONE, json, update::Kind,
    wire::Reader,
};
use holdfast_planted::planted;
use serde_json::Value;
use std::ops::Bound;

const COUNTERS: &str = "$counters";
const REGISTERS: &str = "$registers";

/// The operation that wins when an addition and a removal are concurrent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Wins {
    /// Add wins: the element is present, or the flag is on.
    #[default]
    Addition,
    /// Remove wins: the element is absent, or the flag is off.
    Removal,
}

impl Wins {
    fn flags(self) -> &'static str {
        match self {
            Wins::Addition => "$flags",
            Wins::Removal => "$strict_flags",
        }
    }

    fn sets(self) -> &'static str {
        match self {
            Wins::Addition => "$sets",
            Wins::Removal => "$strict_sets",
        }
    }

    /// Resolves the authors' values to whether the element is present or the flag is on.
    fn resolve(self, values: &[Any]) -> bool {
        let contains = |expected: bool| values.contains(&Any::Bool(expected));
        contains(true) && (self == Wins::Addition || !contains(false))
    }
}

/// Returns the name prefix shared by all members for `path`.
fn prefix(path: &[Value]) -> String {
    let mut name = Value::from(path).to_string();
    name.pop();
    name.push(',');
    name
}

impl Document {
    /// Returns the members of a root map whose names start with `prefix`. U+FFFD also matches a lone surrogate.
    pub(crate) fn members_from<'a>(
        &'a self,
        map: &str,
        prefix: &'a str,
    ) -> impl Iterator<Item = (&'a str, Any)> {
        let members = self.roots.get(map);
        let members = members.map(|number| &self.types[*number as usize].members);
        let exact = prefix.split(char::REPLACEMENT_CHARACTER).next();
        let exact = exact.unwrap_or(prefix);
        let from = (Bound::Included(exact), Bound::Unbounded);
        let members = members.map(|members| members.range::<str, _>(from));
        let members = members.into_iter().flatten();
        let members = members
            .take_while(move |(name, _)| name.starts_with(exact))
            .filter(move |(name, _)| {
                exact == prefix || json::well_formed(name).starts_with(prefix)
            });
        members.filter_map(|(name, list)| Some((&name[..], self.value_of(*list)?)))
    }

    /// Returns a member's current value, if it is a plain value.
    fn value_of(&self, list: u32) -> Option<Any> {
        let last = self.lists[list as usize].last;
        if last == NONE {
            return None;
        }
        let item = self.items.get(last as usize)?;
        if item.kind != Kind::Any {
            return None;
        }

        let value = Any::read(&mut Reader(self.bytes_of(item)));
        Some(value.expect("content was validated when it was decoded"))
    }

    fn author_values(&self, map: &str, path: &[Value]) -> Vec<Any> {
        let prefix = prefix(path);
        self.members_from(map, &prefix)
            .map(|(_, value)| value)
            .collect()
    }

    /// Returns all authors' values in a map, grouped by path.
    fn all_author_values(&self, map: &str) -> Vec<(Vec<Value>, Vec<Any>)> {
        let mut all = Vec::<(Vec<Value>, Vec<Any>)>::new();
        // Members with the same path are adjacent.
        for (name, value) in self.members_from(map, "") {
            let path = serde_json::from_str::<Vec<Value>>(&json::well_formed(name));
            // A Yjs client may have written a member without an author. Its whole name is then the path.
            let mut path = path.unwrap_or_else(|_| vec![name.into(), Value::Null]);
            path.pop();
            match all.last_mut().filter(|(about, _)| *about == path) {
                Some((_, values)) => values.push(value),
                None => all.push((path, vec![value])),
            }
        }
        all
    }

    /// Returns the value of a counter.
    pub fn counter(&self, name: &str) -> i64 {
        sum(&self.author_values(COUNTERS, &[name.into()]))
    }

    /// Returns whether a flag is on.
    pub fn flag(&self, name: &str, wins: Wins) -> bool {
        wins.resolve(&self.author_values(wins.flags(), &[name.into()]))
    }

    /// Returns the values of a register. There are several after concurrent writes.
    pub fn register(&self, name: &str) -> Vec<Value> {
        let values = self.author_values(REGISTERS, &[name.into()]);
        values.iter().map(Any::to_json).collect()
    }

    /// Returns whether a set contains an element.
    pub fn has_element(&self, set: &str, element: &Value, wins: Wins) -> bool {
        wins.resolve(&self.author_values(wins.sets(), &[set.into(), plain(element)]))
    }

    /// Returns the counters, flags, registers, sets or trees in a root map as JSON, or `None` for any other map.
    pub fn shared(&self, map: &str) -> Option<Value> {
        let wins = match map {
            "$strict_flags" | "$strict_sets" => Wins::Removal,
            "$trees" => return Some(self.trees()),
            _ => Wins::Addition,
        };
        let read: fn(Wins, &[Any]) -> Value = match map {
            COUNTERS => |_, values| match values {
                // A client stored a non-numeric value here.
                [other] if !matches!(other, Any::Number(_)) => other.to_json(),
                _ => sum(values).into(),
            },
            REGISTERS => |_, values| values.iter().map(Any::to_json).collect(),
            "$flags" | "$strict_flags" | "$sets" | "$strict_sets" => {
                |wins, values| wins.resolve(values).into()
            }
            _ => return None,
        };
        let mut all = serde_json::Map::new();
        for (path, values) in self.all_author_values(map) {
            let value = read(wins, &values);
            match &path[..] {
                [Value::String(name)] => drop(all.insert(name.clone(), value)),
                [Value::String(name), element] => {
                    let set = all.entry(name).or_insert_with(|| Value::Array(Vec::new()));
                    if let (Value::Array(set), Value::Bool(true)) = (set, value) {
                        set.push(element.clone());
                    }
                }
                _ => {}
            }
        }
        Some(Value::Object(all))
    }
}

fn sum(values: &[Any]) -> i64 {
    let number = |value: &Any| match value {
        Any::Number(number) => *number as i64,
        _ => 0,
    };
    values.iter().map(number).fold(0, i64::saturating_add)
}

/// Normalizes an element to its JavaScript form, in which 1.0 is 1.
fn plain(element: &Value) -> Value {
    Any::from(element).to_json()
}

impl Edit<'_> {
    /// Adds to a counter. A negative number decrements it.
    ///
    /// # Errors
    /// Fails if this author's sum would exceed JavaScript's safe integer range.
    pub fn count(&mut self, counter: &str, by: i64) -> Result<(), EditError> {
        let name = self.own_member(&[counter.into()]);
        let own: Vec<_> = self.document().members_from(COUNTERS, &name).collect();
        let own = own.into_iter().map(|(_, value)| value).collect::<Vec<_>>();
        let sum = sum(&own).saturating_add(by);
        if sum.unsigned_abs() > MAX_EXACT as u64 {
            return Err(EditError::TooMuch);
        }
        self.write_member(COUNTERS, &name, &Any::Number(sum as f64));
        Ok(())
    }

    /// Turns a flag on or off.
    pub fn turn(&mut self, flag: &str, is_on: bool, wins: Wins) {
        self.replace_members(wins.flags(), &[flag.into()], Some(&Any::Bool(is_on)));
    }

    /// Sets a register, replacing all its current values.
    pub fn assign(&mut self, register: &str, value: &Value) {
        self.replace_members(REGISTERS, &[register.into()], Some(&Any::from(value)));
    }

    /// Adds an element to a set.
    pub fn add(&mut self, set: &str, element: &Value, wins: Wins) {
        let path = [set.into(), plain(element)];
        self.replace_members(wins.sets(), &path, Some(&Any::Bool(true)));
    }

    /// Removes an element from a set.
    pub fn remove(&mut self, set: &str, element: &Value, wins: Wins) {
        let path = [set.into(), plain(element)];
        let tombstone = (wins == Wins::Removal).then_some(Any::Bool(false));
        self.replace_members(wins.sets(), &path, tombstone.as_ref());
    }

    fn own_member(&self, path: &[Value]) -> String {
        let author = if planted!("shared-members") {
            0
        } else {
            self.next_unit().client
        };
        format!("{}{author}]", prefix(path))
    }

    /// Removes the existing members for `path`, and writes this author's new value, if any.
    fn replace_members(&mut self, map: &str, path: &[Value], value: Option<&Any>) {
        let own = self.own_member(path);
        let prefix = prefix(path);
        let known = self.document().members_from(map, &prefix);
        let known: Vec<_> = known.map(|(name, _)| name.to_owned()).collect();
        for name in known.iter().filter(|name| value.is_none() || **name != own) {
            self.remove_member(map, name);
        }
        if let Some(value) = value {
            self.write_member(map, &own, value);
        }
    }

    /// Returns the name under which a member is stored. A Yjs client may have written a lone surrogate where `name` has
    /// U+FFFD.
    fn stored_name(&self, map: &str, name: &str) -> String {
        if name.contains(char::REPLACEMENT_CHARACTER)
            && let Some((stored, _)) = self.document().members_from(map, name).next()
        {
            return stored.to_owned();
        }
        name.to_owned()
    }

    pub(crate) fn write_member(&mut self, map: &str, name: &str, value: &Any) {
        let written = self.set(&TypeRef::from(map), &self.stored_name(map, name), value);
        written.expect("root maps are created on first use");
    }

    pub(crate) fn remove_member(&mut self, map: &str, name: &str) {
        let removed = self.unset(&TypeRef::from(map), &self.stored_name(map, name));
        removed.expect("root maps are created on first use");
    }
}
