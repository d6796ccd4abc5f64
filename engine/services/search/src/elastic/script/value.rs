//! The values of a running script. As in Java, a list or a map is a reference into a heap, and assignment does not copy it.

use super::{
    Outcome,
    date_text::{WEEKDAYS, iso_text, short_text},
    fail,
};
use holdfast_fulltext::options::excerpt;
use serde_json::Value as Json;
use std::{cell::Cell, collections::BTreeMap, rc::Rc};

/// The maximum total size of the values that one run builds or scans.
pub(in crate::elastic) const MAX_BYTES: usize = 256 << 20;
/// The size that is counted for an item of a list or a map.
const ITEM_BYTES: usize = 32;
/// The maximum nesting of a value that is compared, printed or returned. A value that contains itself exceeds it.
const MAX_DEPTH: usize = 100;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Value {
    Null,
    Boolean(bool),
    Int(i32),
    Long(i64),
    /// An integer above the range of `long`, which calculations treat as a `double`.
    Unsigned(u64),
    Float(f32),
    Double(f64),
    Text(Rc<str>),
    /// Milliseconds since 1970.
    Date(i64),
    /// A day of the week. Monday is 1.
    Weekday(i32),
    List(usize),
    Map(usize),
    /// A live view of a map.
    View(usize, View),
    /// A map and one of its keys.
    Entry(usize, Rc<str>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum View {
    Keys,
    Values,
    Entries,
}

impl From<&str> for Value {
    fn from(text: &str) -> Value {
        Value::Text(text.into())
    }
}

impl Value {
    /// Returns a size or a position as an `int`.
    pub fn count(count: usize) -> Value {
        Value::Int(count as i32)
    }

    /// Returns the result of `indexOf`.
    pub fn position(position: Option<usize>) -> Value {
        position.map_or(Value::Int(-1), Value::count)
    }

    pub fn type_name(&self) -> &'static str {
        match self {
            Value::Null => "null",
            Value::Boolean(_) => "boolean",
            Value::Int(_) => "int",
            Value::Long(_) => "long",
            Value::Unsigned(_) => "BigInteger",
            Value::Float(_) => "float",
            Value::Double(_) => "double",
            Value::Text(_) => "String",
            Value::Date(_) => "ZonedDateTime",
            Value::Weekday(_) => "DayOfWeek",
            Value::List(_) => "List",
            Value::Map(_) => "Map",
            Value::View(_, View::Values) => "Collection",
            Value::View(..) => "Set",
            Value::Entry(..) => "Map.Entry",
        }
    }

    pub fn integer(&self) -> Option<i64> {
        match *self {
            Value::Int(number) => Some(number.into()),
            Value::Long(number) => Some(number),
            _ => None,
        }
    }

    pub fn number(&self) -> Option<f64> {
        match *self {
            Value::Unsigned(number) => Some(number as f64),
            Value::Float(number) => Some(number.into()),
            Value::Double(number) => Some(number),
            _ => self.integer().map(|number| number as f64),
        }
    }

    pub fn boolean(&self) -> Outcome<bool> {
        match self {
            Value::Boolean(flag) => Ok(*flag),
            other => fail(format!("expected a [boolean], not [{}]", other.type_name())),
        }
    }
}

/// Formats a floating-point number as Java does.
fn decimal_text(number: impl std::fmt::Debug + std::fmt::UpperExp + Into<f64> + Copy) -> String {
    let value: f64 = number.into();
    if value.is_infinite() {
        return if value < 0.0 { "-Infinity" } else { "Infinity" }.to_owned();
    }
    if value == 0.0 || value.is_nan() || (1e-3..1e7).contains(&value.abs()) {
        return format!("{number:?}");
    }
    let text = format!("{number:E}");
    if text.contains('.') {
        text
    } else {
        text.replace('E', ".0E")
    }
}

pub(super) type Members = BTreeMap<Rc<str>, Value>;

#[derive(Default)]
struct Collection<T> {
    content: T,
    /// The number of times that its size has changed, by which a loop detects a change.
    changes: usize,
}

#[derive(Default)]
pub(super) struct Heap {
    lists: Vec<Collection<Vec<Value>>>,
    maps: Vec<Collection<Members>>,
    /// The numbers of lists and maps that outlast a run, and are therefore read-only.
    shared: (usize, usize),
    spent: Cell<usize>,
}

impl Heap {
    /// Makes all existing lists and maps read-only, and retains them across runs.
    pub fn share(&mut self) {
        self.shared = (self.lists.len(), self.maps.len());
    }

    /// Frees the values of the last run.
    pub fn reset(&mut self) {
        self.lists.truncate(self.shared.0);
        self.maps.truncate(self.shared.1);
        self.spent.set(0);
    }

    pub fn spend(&self, bytes: usize) -> Outcome<()> {
        self.spent.set(self.spent.get().saturating_add(bytes));
        if self.spent.get() > MAX_BYTES {
            return fail(format!(
                "the values that it builds and scans exceed the limit of {MAX_BYTES} bytes"
            ));
        }
        Ok(())
    }

    pub fn spend_items(&self, count: usize) -> Outcome<()> {
        self.spend(count * ITEM_BYTES)
    }

    /// Counts the text of a value that is compared, searched for or looked up as a key.
    pub fn scan(&self, value: &Value) -> Outcome<()> {
        match value {
            Value::Text(text) | Value::Entry(_, text) => self.spend(text.len()),
            _ => Ok(()),
        }
    }

    /// Returns the total size of the values that the run has built or scanned.
    pub fn spent(&self) -> usize {
        self.spent.get()
    }

    pub fn new_text(&self, text: &str) -> Outcome<Value> {
        self.spend(ITEM_BYTES + text.len()).map(|()| text.into())
    }

    pub fn new_list(&mut self, content: Vec<Value>) -> Outcome<Value> {
        self.spend_items(content.len() + 4)?;
        self.lists.push(Collection {
            content,
            changes: 0,
        });
        Ok(Value::List(self.lists.len() - 1))
    }

    pub fn new_map(&mut self, content: Members) -> Outcome<Value> {
        // A tree allocates its first node in full.
        self.spend_items(2 * content.len() + 16)?;
        self.maps.push(Collection {
            content,
            changes: 0,
        });
        Ok(Value::Map(self.maps.len() - 1))
    }

    pub fn list(&self, list: usize) -> &[Value] {
        &self.lists[list].content
    }

    pub fn map(&self, map: usize) -> &Members {
        &self.maps[map].content
    }

    pub fn change_list<T>(
        &mut self,
        list: usize,
        change: impl FnOnce(&mut Vec<Value>) -> T,
    ) -> Outcome<T> {
        if list < self.shared.0 {
            return fail("[params] cannot be changed in a search");
        }
        let Collection { content, changes } = &mut self.lists[list];
        let before = content.len();
        let result = change(content);
        *changes += usize::from(content.len() != before);
        let added = content.len().saturating_sub(before);
        self.spend_items(added).map(|()| result)
    }

    pub fn change_map<T>(
        &mut self,
        map: usize,
        change: impl FnOnce(&mut Members) -> T,
    ) -> Outcome<T> {
        if map < self.shared.1 {
            return fail("[params] cannot be changed in a search");
        }
        let Collection { content, changes } = &mut self.maps[map];
        let before = content.len();
        let result = change(content);
        *changes += usize::from(content.len() != before);
        let added = content.len().saturating_sub(before);
        self.spend_items(2 * added).map(|()| result)
    }

    /// Returns the number of times that the size of a collection has changed.
    pub fn changes(&self, collection: &Value) -> usize {
        match collection {
            Value::List(list) => self.lists[*list].changes,
            Value::Map(map) | Value::View(map, _) => self.maps[*map].changes,
            _ => 0,
        }
    }

    /// Returns the value of a key, or `null`.
    pub fn member(&self, map: usize, key: &str) -> Value {
        self.map(map).get(key).cloned().unwrap_or(Value::Null)
    }

    /// Returns the items of a list or a view.
    pub fn items(&self, collection: &Value) -> Outcome<Vec<Value>> {
        let items: Vec<Value> = match *collection {
            Value::List(list) => self.list(list).to_vec(),
            Value::View(map, view) => {
                let item = |(key, value): (&Rc<str>, &Value)| match view {
                    View::Keys => Value::Text(key.clone()),
                    View::Values => value.clone(),
                    View::Entries => Value::Entry(map, key.clone()),
                };
                self.map(map).iter().map(item).collect()
            }
            _ => {
                return fail(format!(
                    "expected a collection, not [{}]",
                    collection.type_name()
                ));
            }
        };
        self.spend_items(items.len()).map(|()| items)
    }

    pub fn import(&mut self, json: &Json) -> Outcome<Value> {
        match json {
            Json::Null => Ok(Value::Null),
            Json::Bool(flag) => Ok(Value::Boolean(*flag)),
            Json::Number(number) => Ok(match (number.as_i64(), number.as_u64()) {
                (Some(number), _) => i32::try_from(number).map_or(Value::Long(number), Value::Int),
                (_, Some(number)) => Value::Unsigned(number),
                _ => Value::Double(number.as_f64().unwrap_or(f64::NAN)),
            }),
            Json::String(text) => self.new_text(text),
            Json::Array(items) => {
                let items = items
                    .iter()
                    .map(|item| self.import(item))
                    .collect::<Outcome<_>>()?;
                self.new_list(items)
            }
            Json::Object(members) => {
                let members = members
                    .iter()
                    .map(|(name, member)| Ok((name.as_str().into(), self.import(member)?)));
                let members = members.collect::<Outcome<_>>()?;
                self.new_map(members)
            }
        }
    }

    /// Counts a visit to a value. Returns the depth of its items.
    fn visit(&self, value: &Value, depth: usize) -> Outcome<usize> {
        if depth > MAX_DEPTH {
            return fail(format!(
                "a value contains itself, or is nested more than {MAX_DEPTH} levels deep"
            ));
        }
        self.scan(value)?;
        self.spend_items(1).map(|()| depth + 1)
    }

    pub fn export(&self, value: &Value) -> Outcome<Json> {
        self.export_at(value, 0)
    }

    fn export_at(&self, value: &Value, depth: usize) -> Outcome<Json> {
        let inner = self.visit(value, depth)?;
        Ok(match value {
            Value::Null => Json::Null,
            Value::Boolean(flag) => (*flag).into(),
            Value::Int(number) => (*number).into(),
            Value::Long(number) => (*number).into(),
            Value::Unsigned(number) => (*number).into(),
            // The shortest decimal that identifies the `float`.
            Value::Float(number) if number.is_finite() => {
                number.to_string().parse::<f64>().ok().into()
            }
            Value::Double(number) if number.is_finite() => (*number).into(),
            Value::Date(date) => iso_text(*date).into(),
            Value::Float(_) | Value::Double(_) | Value::Text(_) | Value::Weekday(_) => {
                self.text(value)?.into()
            }
            Value::List(_) | Value::View(..) => {
                let items = self.items(value)?;
                items
                    .iter()
                    .map(|item| self.export_at(item, inner))
                    .collect::<Outcome<_>>()?
            }
            Value::Map(map) => {
                let members = self.map(*map).iter().map(|(key, member)| {
                    self.spend(key.len())?;
                    Ok((key.to_string(), self.export_at(member, inner)?))
                });
                members.collect::<Outcome<_>>()?
            }
            Value::Entry(..) => return fail("a [Map.Entry] cannot be stored or returned"),
        })
    }

    /// Implements `toString`.
    pub fn text(&self, value: &Value) -> Outcome<String> {
        self.text_at(value, 0)
    }

    fn text_at(&self, value: &Value, depth: usize) -> Outcome<String> {
        let inner = self.visit(value, depth)?;
        let joined = |collection: &Value| -> Outcome<String> {
            let items = self.items(collection)?;
            let texts = items.iter().map(|item| self.text_at(item, inner));
            Ok(texts.collect::<Outcome<Vec<_>>>()?.join(", "))
        };
        Ok(match value {
            Value::Null => "null".to_owned(),
            Value::Boolean(flag) => flag.to_string(),
            Value::Int(number) => number.to_string(),
            Value::Long(number) => number.to_string(),
            Value::Unsigned(number) => number.to_string(),
            Value::Float(number) => decimal_text(*number),
            Value::Double(number) => decimal_text(*number),
            Value::Text(text) => text.to_string(),
            Value::Date(date) => short_text(*date),
            Value::Weekday(day) => WEEKDAYS[*day as usize - 1].to_owned(),
            Value::List(_) | Value::View(..) => format!("[{}]", joined(value)?),
            Value::Map(map) => format!("{{{}}}", joined(&Value::View(*map, View::Entries))?),
            Value::Entry(map, key) => {
                format!("{key}={}", self.text_at(&self.member(*map, key), inner)?)
            }
        })
    }

    /// Implements `equals`, for which numbers of different types differ.
    pub fn equals(&self, left: &Value, other: &Value) -> Outcome<bool> {
        self.equals_at(left, other, 0)
    }

    fn equals_at(&self, left: &Value, other: &Value, depth: usize) -> Outcome<bool> {
        let inner = self.visit(left, depth)?;
        let (items, others) = match (left, other) {
            _ if left == other => return Ok(true),
            (Value::Entry(map, key), Value::Entry(other_map, other_key)) if key == other_key => (
                vec![self.member(*map, key)],
                vec![self.member(*other_map, key)],
            ),
            (Value::Map(left), Value::Map(other)) => (
                self.items(&Value::View(*left, View::Entries))?,
                self.items(&Value::View(*other, View::Entries))?,
            ),
            (Value::List(_), Value::List(_))
            | (
                Value::View(_, View::Keys | View::Entries),
                Value::View(_, View::Keys | View::Entries),
            ) => (self.items(left)?, self.items(other)?),
            _ => return Ok(false),
        };
        for (item, other) in items.iter().zip(&others) {
            if !self.equals_at(item, other, inner)? {
                return Ok(false);
            }
        }
        Ok(items.len() == others.len())
    }

    /// Returns the index of the first item that equals a value.
    pub fn find(&self, items: &[Value], value: &Value) -> Outcome<Option<usize>> {
        for (index, item) in items.iter().enumerate() {
            if self.equals(item, value)? {
                return Ok(Some(index));
            }
        }
        Ok(None)
    }
}

/// Returns a value as the key of a map.
pub(super) fn key(value: &Value) -> Outcome<Rc<str>> {
    match value {
        Value::Text(text) => Ok(text.clone()),
        other => fail(format!(
            "the key of a map must be a [String], not [{}]",
            other.type_name()
        )),
    }
}

/// Checks an index against the number of valid positions.
pub(super) fn index(index: i32, positions: usize) -> Outcome<usize> {
    match usize::try_from(index) {
        Ok(index) if index < positions => Ok(index),
        _ => fail(format!("index [{index}] is out of range")),
    }
}

/// Returns the error for a method that does not exist, or not with these arguments.
pub(super) fn unsupported<T>(target: &str, name: &str, arguments: &[Value]) -> Outcome<T> {
    let types: Vec<&str> = arguments.iter().map(Value::type_name).collect();
    fail(format!(
        "[{}({})] is not supported on [{target}]",
        excerpt(name),
        types.join(", ")
    ))
}
