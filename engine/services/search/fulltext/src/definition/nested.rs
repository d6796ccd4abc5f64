//! Nested objects, which are indexed as documents of their own.
//!
//! A level is the set of objects at one nested path. Each level has a hidden field, in which its documents store their
//! positions, and whose slot identifies the level.

use super::error::MappingError;
use super::{Definition, Encoding, Field};
use crate::source::FlattenError;
use crate::{
    analysis::Analyzers,
    options::text_of,
    source::{Flattened, Shape},
};
use serde_json::{Value, json};
use std::borrow::Cow;

/// Returns the type of a mapping, or `None` for an object.
pub(super) fn field_type(mapping: &Value) -> Option<&str> {
    mapping["type"].as_str().filter(|name| *name != "nested")
}

/// Returns the path itself, then the paths of its enclosing objects.
pub(super) fn ancestors(path: &str) -> impl Iterator<Item = &str> {
    [path]
        .into_iter()
        .chain(path.rmatch_indices('.').map(|(dot, _)| &path[..dot]))
        .chain([""])
}

/// Returns the name of a level's hidden field. No other field begins with a dot.
fn level_name(path: &str) -> String {
    format!(".{path}")
}

impl Field {
    /// Returns the nested path for which this is the hidden field.
    pub(crate) fn level_path(&self) -> &str {
        &self.name[1..]
    }
}

impl Definition {
    pub(super) fn level_field(&mut self, path: &str) -> Result<Field, MappingError> {
        let name = level_name(path);
        let field = Field::read(
            &name,
            self.slot(&name)?,
            &json!({"type": "integer"}),
            &Analyzers::default(),
        )?;
        let level = path
            .rsplit_once('.')
            .and_then(|(outer, _)| self.level_around(outer));
        Ok(Field {
            path: String::new(),
            encoding: Encoding::Nested,
            level,
            ..field
        })
    }

    /// Returns the slot of a nested path.
    pub(crate) fn level(&self, path: &str) -> Option<usize> {
        self.slots.get(&level_name(path)).copied()
    }

    pub(super) fn level_around(&self, path: &str) -> Option<usize> {
        self.level(self.nested_path(path)?)
    }

    /// Returns the innermost nested path that is or contains a path.
    pub fn nested_path<'a>(&self, path: &'a str) -> Option<&'a str> {
        ancestors(path).find(|outer| {
            self.mappings
                .get(*outer)
                .is_some_and(|mapping| mapping["type"] == "nested")
        })
    }

    /// Returns the outer levels that also get the values at a path, through `include_in_parent` and `include_in_root`.
    pub(super) fn including_levels(&self, mut path: &str) -> Vec<Option<usize>> {
        let mut levels = Vec::new();
        while let Some(nested) = self.nested_path(path) {
            let is_set =
                |key: &str| text_of(&self.mappings[nested][key]).is_some_and(|flag| flag == "true");
            path = nested.rsplit_once('.').map_or("", |(outer, _)| outer);
            levels.extend(is_set("include_in_root").then_some(None));
            if !is_set("include_in_parent") {
                break;
            }
            levels.push(self.level_around(path));
        }
        levels.sort_unstable();
        levels.dedup();
        levels
    }

    /// Splits a document into its values and nested objects.
    pub(crate) fn flatten<'a>(&self, source: &'a str) -> Result<Flattened<'a>, FlattenError> {
        Flattened::new(
            source,
            &|path| match self.field_at(path).map(Field::encoding) {
                Some(Encoding::Point | Encoding::Vector | Encoding::Range) => Shape::Compound,
                Some(_) => Shape::Plain,
                None => self.level(path).map_or(Shape::Plain, Shape::Nested),
            },
        )
    }

    /// Returns a document's values for a field, including those copied to it. Points, vectors and ranges are JSON.
    pub fn texts<'a>(&self, field: &Field, source: &'a str) -> Vec<Cow<'a, str>> {
        let feeds = |path: &str| {
            path == field.path
                || self
                    .field(path)
                    .is_some_and(|other| other.copy_to.contains(&field.path))
        };
        let scalars = self
            .flatten(source)
            .map(|flat| flat.scalars)
            .unwrap_or_default();
        let values = scalars
            .into_iter()
            .filter(|value| value.json != "null" && feeds(&value.path));
        values.filter_map(|value| value.text().ok()).collect()
    }
}
