//! Metadata fields, which describe a document but are not part of its source.

use super::error::MappingError;
use super::{Definition, Field};
use crate::analysis::Analyzers;
use serde_json::json;
use std::sync::LazyLock;

pub(crate) const ROUTING: &str = "_routing";
/// The metadata fields. A query on one is either supported or rejected, and never treated as a query on an unknown
/// field.
pub(crate) const METADATA: [&str; 8] = [
    "_index",
    "_seq_no",
    ROUTING,
    "_version",
    "_primary_term",
    "_source",
    "_field_names",
    "_ignored",
];

/// The metadata fields' slots are above those of any index field.
static FIELDS: LazyLock<Vec<Field>> = LazyLock::new(|| {
    let numbered = METADATA.iter().enumerate();
    numbered
        .map(|(number, name)| field(name, usize::MAX - number))
        .collect()
});

fn field(name: &str, slot: usize) -> Field {
    let mapping = json!({"type": if name == "_seq_no" { "long" } else { "keyword" }});
    let field =
        Field::read(name, slot, &mapping, &Analyzers::default()).expect("the mapping is valid");
    Field {
        path: String::new(),
        ..field
    }
}

pub(super) fn routing_field(slot: usize) -> Field {
    field(ROUTING, slot)
}

impl Field {
    /// Returns whether the field describes a document instead of holding values from its source.
    pub fn is_metadata(&self) -> bool {
        self.path.is_empty()
    }
}

impl Definition {
    /// Returns the field that a query with this name targets: an index field, or a metadata field such as `_index`.
    pub fn queried(&self, name: &str) -> Option<&Field> {
        self.field(name)
            .or_else(|| FIELDS.iter().find(|field| field.name == name))
    }

    /// Returns the slot of `_routing`, if a document has been written with a routing value.
    pub(crate) fn routing_slot(&self) -> Option<usize> {
        let is_in_source = self
            .mappings
            .get(ROUTING)
            .is_some_and(|mapping| !mapping["type"].is_null());
        self.slots.get(ROUTING).copied().filter(|_| !is_in_source)
    }

    /// Adds the field `_routing`, and returns its slot.
    pub(crate) fn add_routing(&mut self) -> Result<usize, MappingError> {
        if self.slots.contains_key(ROUTING) {
            return Err(MappingError::RoutingConflict);
        }
        let slot = self.slot(ROUTING)?;
        self.extended_from.get_or_insert(slot);
        self.read_fields().map(|()| slot)
    }
}
