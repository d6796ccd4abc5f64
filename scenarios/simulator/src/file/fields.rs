//! Reads the keys of a `[[fault]]` table, and rejects those that remain.

use super::{
    error::{Checked, invalid, require},
    syntax::{File, Time},
};
use holdfast_sim::plan::Target;
use serde::de::DeserializeOwned;
use toml::{Table, Value};

pub(super) struct Fields<'a> {
    file: &'a File,
    /// The path of the table.
    pub path: String,
    pub table: Table,
}

impl<'a> Fields<'a> {
    pub fn new(file: &'a File, index: usize) -> Self {
        Fields {
            file,
            path: format!("fault.{index}"),
            table: file.fault[index].clone(),
        }
    }

    pub fn key(&self, key: &str) -> String {
        format!("{}.{key}", self.path)
    }

    pub fn optional<T: DeserializeOwned>(&mut self, key: &str) -> Checked<Option<T>> {
        let value = self.table.remove(key).map(Value::try_into).transpose();
        value.map_err(|error| invalid(self.key(key), format!("`{key}`: {}", error.message())))
    }

    pub fn required<T: DeserializeOwned>(&mut self, key: &str) -> Checked<T> {
        let value = self.optional(key)?;
        value.ok_or_else(|| invalid(&self.path, format!("this fault needs the key `{key}`")))
    }

    /// Reads an optional table. The caller must [`finish`](Fields::finish) it.
    pub fn nested(&mut self, key: &str) -> Checked<Option<Fields<'a>>> {
        let table = self.optional(key)?;
        Ok(table.map(|table| Fields {
            file: self.file,
            path: self.key(key),
            table,
        }))
    }

    pub fn nanos(&mut self, key: &str) -> Checked<u64> {
        self.required(key).map(|Time(nanos)| nanos)
    }

    /// Reads the optional key `for`, in nanoseconds.
    pub fn duration(&mut self) -> Checked<Option<u64>> {
        let duration: Option<Time> = self.optional("for")?;
        require(
            duration != Some(Time(0)),
            self.key("for"),
            "`for` must not be 0",
        )?;
        Ok(duration.map(|Time(nanos)| nanos))
    }

    /// Reads a duration that may be negative.
    pub fn signed_nanos(&mut self, key: &str) -> Checked<i64> {
        let text: String = self.required(key)?;
        let (sign, text) = text
            .strip_prefix('-')
            .map_or((1, &text[..]), |text| (-1, text));
        let time = Time::parse(text).map_err(|message| invalid(self.key(key), message))?;
        Ok(sign * time.0.cast_signed())
    }

    pub fn targets(&mut self, key: &str) -> Checked<Vec<Target>> {
        let value = self.required(key)?;
        targets(self.file, &value, &self.key(key))
    }

    pub fn target(&mut self, key: &str) -> Checked<Target> {
        match self.targets(key)?[..] {
            [target] => Ok(target),
            _ => Err(invalid(self.key(key), format!("`{key}` takes one node"))),
        }
    }

    pub fn node(&mut self, key: &str) -> Checked<u32> {
        match self.target(key)? {
            Target::Node(node) => Ok(node),
            _ => Err(invalid(
                self.key(key),
                format!("`{key}` takes the number of a node"),
            )),
        }
    }

    pub fn finish(self) -> Checked {
        match self.table.keys().next() {
            Some(key) => Err(invalid(
                self.key(key),
                format!("this fault does not take the key `{key}`"),
            )),
            None => Ok(()),
        }
    }
}

/// Converts a node's number in a file to its index.
pub(super) fn node_index(file: &File, number: i64, key: &str) -> Checked<u32> {
    let index = u32::try_from(number)
        .ok()
        .filter(|number| (1..=file.nodes).contains(number));
    let message = || format!("node {number} not found: the nodes are 1 to {}", file.nodes);
    index
        .map(|number| number - 1)
        .ok_or_else(|| invalid(key, message()))
}

/// Reads a node's number, a role, a region, or a list of those.
pub(super) fn targets(file: &File, value: &Value, key: &str) -> Checked<Vec<Target>> {
    let node = |number| node_index(file, number, key).map(Target::Node);
    match (value, value.as_str()) {
        (Value::Integer(number), _) => Ok(vec![node(*number)?]),
        (Value::Array(list), _) if !list.is_empty() => {
            let lists = list.iter().map(|value| targets(file, value, key));
            Ok(lists.collect::<Checked<Vec<_>>>()?.concat())
        }
        (_, Some("leader" | "follower")) if !file.cluster => Err(invalid(
            key,
            format!("{value} needs a cluster, but `cluster` is false"),
        )),
        (_, Some("leader")) => Ok(vec![Target::Leader]),
        (_, Some("follower")) => Ok(vec![Target::Follower]),
        (_, Some("all")) => Ok(vec![Target::All]),
        (_, Some(name)) if file.regions.contains_key(name) => file.regions[name]
            .iter()
            .map(|number| node((*number).into()))
            .collect(),
        _ => Err(invalid(
            key,
            format!(
                "{value} names no node: write a number, \"leader\", \"follower\", \"all\", a region, or a list"
            ),
        )),
    }
}
