//! Counters, flags, registers and sets.
//!
//! Each kind lies in a map at the root, where clients of Yjs read and change them, too. Everybody writes members of their own,
//! so that nothing that is written at the same time is lost. A member's name is a JSON array:
//!
//! | map | member | its value |
//! |---|---|---|
//! | `$counters` | `[name, author]` | the sum that this author has added |
//! | `$flags`, `$strict_flags` | `[name, author]` | whether it is on |
//! | `$registers` | `[name, author]` | what was written |
//! | `$sets`, `$strict_sets` | `[name, element, author]` | whether the element is in |
//!
//! A write to a flag, a register or a set first deletes the members about the same thing. So several remain only after writes at
//! the same time. Counters keep them all.

use crate::{
    Any, Document, Edit, EditError, Mutant, Place, any::MAX_EXACT, item::NONE, json, update::Kind,
    wire::Reader,
};
use holdfast_planted::planted;
use serde_json::Value;
use std::ops::Bound;

const COUNTERS: &str = "$counters";
const REGISTERS: &str = "$registers";

/// The change that wins when one author adds something and another one removes it at the same time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Wins {
    /// It is in, or on.
    #[default]
    Addition,
    /// It is out, or off.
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

    /// Whether something is in, by what its authors say.
    fn judge(self, said: &[Any]) -> bool {
        let says = |wanted: bool| said.contains(&Any::Bool(wanted));
        says(true) && (self == Wins::Addition || !says(false))
    }
}

/// The beginning that the names of all members about something have.
fn beginning(path: &[Value]) -> String {
    let mut name = Value::from(path).to_string();
    name.pop();
    name.push(',');
    name
}

impl Document {
    /// The members of a map at the root whose names begin like this. U+FFFD also matches a lone surrogate.
    pub(crate) fn members_from<'a>(
        &'a self,
        map: &str,
        beginning: &'a str,
    ) -> impl Iterator<Item = (&'a str, Any)> {
        let members = self.roots.get(map);
        let members = members.map(|number| &self.types[*number as usize].members);
        let exact = beginning.split(char::REPLACEMENT_CHARACTER).next();
        let exact = exact.unwrap_or(beginning);
        let from = (Bound::Included(exact), Bound::Unbounded);
        let members = members.map(|members| members.range::<str, _>(from));
        let members = members.into_iter().flatten();
        let members = members
            .take_while(move |(name, _)| name.starts_with(exact))
            .filter(move |(name, _)| {
                exact == beginning || json::well_formed(name).starts_with(beginning)
            });
        members.filter_map(|(name, list)| Some((&name[..], self.value_of(*list)?)))
    }

    /// The plain value that a member has.
    fn value_of(&self, list: u32) -> Option<Any> {
        let last = self.lists[list as usize].last;
        let item = self.items.get(last as usize).filter(|_| last != NONE)?;
        let is_value = item.kind == Kind::Any;
        is_value.then(|| Any::read(&mut Reader(self.held(item))).expect("it was read before"))
    }

    fn said(&self, map: &str, path: &[Value]) -> Vec<Any> {
        let beginning = beginning(path);
        self.members_from(map, &beginning)
            .map(|member| member.1)
            .collect()
    }

    /// Everything that authors say in a map, with what it is about.
    fn all_said(&self, map: &str) -> Vec<(Vec<Value>, Vec<Any>)> {
        let mut all = Vec::<(Vec<Value>, Vec<Any>)>::new();
        // Those about one thing lie side by side.
        for (name, value) in self.members_from(map, "") {
            let path = serde_json::from_str::<Vec<Value>>(&json::well_formed(name));
            // A client of Yjs may have put something there that is not by an author. It is about its own name.
            let mut path = path.unwrap_or_else(|_| vec![name.into(), Value::Null]);
            path.pop();
            match all.last_mut().filter(|(about, _)| *about == path) {
                Some((_, said)) => said.push(value),
                None => all.push((path, vec![value])),
            }
        }
        all
    }

    /// The sum of all that was added to a counter.
    pub fn counter(&self, name: &str) -> i64 {
        sum(&self.said(COUNTERS, &[name.into()]))
    }

    /// Whether a flag is on.
    pub fn flag(&self, name: &str, wins: Wins) -> bool {
        wins.judge(&self.said(wins.flags(), &[name.into()]))
    }

    /// The values of a register: several when they were written at the same time.
    pub fn register(&self, name: &str) -> Vec<Value> {
        let said = self.said(REGISTERS, &[name.into()]);
        said.iter().map(Any::to_json).collect()
    }

    /// Whether a set has an element.
    pub fn has_element(&self, set: &str, element: &Value, wins: Wins) -> bool {
        wins.judge(&self.said(wins.sets(), &[set.into(), plain(element)]))
    }

    /// The counters, flags, registers, sets or trees in a map at the root, as JSON. None for other maps.
    pub fn shared(&self, map: &str) -> Option<Value> {
        let wins = match map {
            "$strict_flags" | "$strict_sets" => Wins::Removal,
            "$trees" => return Some(self.trees()),
            _ => Wins::Addition,
        };
        let read: fn(Wins, &[Any]) -> Value = match map {
            COUNTERS => |_, said| match said {
                // Somebody has put something else there.
                [other] if !matches!(other, Any::Number(_)) => other.to_json(),
                _ => sum(said).into(),
            },
            REGISTERS => |_, said| said.iter().map(Any::to_json).collect(),
            "$flags" | "$strict_flags" | "$sets" | "$strict_sets" => {
                |wins, said| wins.judge(said).into()
            }
            _ => return None,
        };
        let mut all = serde_json::Map::new();
        for (path, said) in self.all_said(map) {
            let value = read(wins, &said);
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

fn sum(said: &[Any]) -> i64 {
    let number = |value: &Any| match value {
        Any::Number(number) => *number as i64,
        _ => 0,
    };
    said.iter().map(number).fold(0, i64::saturating_add)
}

/// An element as JavaScript writes it: 1.0 is 1.
fn plain(element: &Value) -> Value {
    Any::from(element).to_json()
}

impl Edit<'_> {
    /// Adds to a counter; a negative number takes away.
    ///
    /// # Errors
    /// When the sum of this author would be no whole number of JavaScript any more.
    pub fn count(&mut self, counter: &str, by: i64) -> Result<(), EditError> {
        let name = self.own_member(&[counter.into()]);
        let own: Vec<_> = self.document().members_from(COUNTERS, &name).collect();
        let own = own.into_iter().map(|member| member.1).collect::<Vec<_>>();
        let sum = sum(&own).saturating_add(by);
        if sum.unsigned_abs() > MAX_EXACT as u64 {
            return Err(EditError::TooMuch);
        }
        self.write_member(COUNTERS, &name, &Any::Number(sum as f64));
        Ok(())
    }

    /// Turns a flag on or off.
    pub fn turn(&mut self, flag: &str, is_on: bool, wins: Wins) {
        self.say(wins.flags(), &[flag.into()], Some(&Any::Bool(is_on)));
    }

    /// Writes into a register, in the place of all that is there.
    pub fn assign(&mut self, register: &str, value: &Value) {
        self.say(REGISTERS, &[register.into()], Some(&Any::from(value)));
    }

    /// Puts an element into a set.
    pub fn add(&mut self, set: &str, element: &Value, wins: Wins) {
        let path = [set.into(), plain(element)];
        self.say(wins.sets(), &path, Some(&Any::Bool(true)));
    }

    /// Takes an element out of a set.
    pub fn remove(&mut self, set: &str, element: &Value, wins: Wins) {
        let path = [set.into(), plain(element)];
        let said = (wins == Wins::Removal).then_some(Any::Bool(false));
        self.say(wins.sets(), &path, said.as_ref());
    }

    fn own_member(&self, path: &[Value]) -> String {
        let author = if planted!(self.document().mutant, SharedMembers) {
            0
        } else {
            self.next_unit().client
        };
        format!("{}{author}]", beginning(path))
    }

    /// Takes out what is there about something, and says the new.
    fn say(&mut self, map: &str, path: &[Value], value: Option<&Any>) {
        let (own, beginning) = (self.own_member(path), beginning(path));
        let known = self.document().members_from(map, &beginning);
        let known: Vec<_> = known.map(|member| member.0.to_owned()).collect();
        for name in known.iter().filter(|name| value.is_none() || **name != own) {
            self.take_out(map, name);
        }
        if let Some(value) = value {
            self.write_member(map, &own, value);
        }
    }

    /// The name under which a member is stored: a Yjs client may have written a lone surrogate where `name` has U+FFFD.
    fn stored_name(&self, map: &str, name: &str) -> String {
        let mut members = self.document().members_from(map, name);
        let stored = name
            .contains(char::REPLACEMENT_CHARACTER)
            .then(|| members.next());
        stored.flatten().map_or(name, |member| member.0).to_owned()
    }

    pub(crate) fn write_member(&mut self, map: &str, name: &str, value: &Any) {
        let written = self.set(&Place::from(map), &self.stored_name(map, name), value);
        written.expect("there is every map at the root");
    }

    pub(crate) fn take_out(&mut self, map: &str, name: &str) {
        let taken = self.unset(&Place::from(map), &self.stored_name(map, name));
        taken.expect("there is every map at the root");
    }
}
