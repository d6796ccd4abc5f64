//! The nested objects in a part.
//!
//! A document and its nested objects form a block of consecutive numbers with the same version. Each object follows
//! those that it contains, so the root is last.

use super::{Bits, Part, PartField};
use crate::{Encoding, Field};
use std::{collections::BTreeMap, ops::Range};

/// The documents on each level, by its slot. The roots are under `None`. It is empty if the part has no nested objects.
pub(super) type Levels = BTreeMap<Option<usize>, Bits>;

pub(super) fn read(documents: u32, fields: &[Field], columns: &[PartField]) -> Levels {
    let mut levels = Levels::new();
    for field in fields
        .iter()
        .filter(|field| field.encoding() == Encoding::Nested)
    {
        if let Some(column) = columns[field.slot]
            .column
            .as_ref()
            .filter(|column| column.values.num_vals() > 0)
        {
            let mut level = Bits::below(documents);
            (0..documents)
                .filter(|doc| column.index.has_value(*doc))
                .for_each(|doc| level.insert(doc));
            levels.insert(Some(field.slot), level);
        }
    }
    if !levels.is_empty() {
        let mut roots = Bits::below(documents);
        (0..documents).for_each(|doc| roots.insert(doc));
        levels.values().for_each(|level| roots.remove_all(level));
        levels.insert(None, roots);
    }
    levels
}

/// The documents of a part that are on one level.
pub(crate) enum Members<'a> {
    All,
    Some(&'a Bits),
    None,
}

impl Part {
    pub fn members(&self, level: Option<usize>) -> Members<'_> {
        match self.levels.get(&level) {
            Some(members) => Members::Some(members),
            None if level.is_none() => Members::All,
            None => Members::None,
        }
    }

    /// Returns the number of documents that are not nested objects.
    pub fn roots(&self) -> u32 {
        self.levels.get(&None).map_or(self.documents(), Bits::count)
    }

    pub fn level_of(&self, doc: u32) -> Option<usize> {
        *self.levels.iter().find(|(_, members)| members.has(doc))?.0
    }

    /// Returns the object on a level that is or contains a document. The level must be the document's or an outer one.
    pub fn enclosing(&self, doc: u32, level: Option<usize>) -> u32 {
        self.levels
            .get(&level)
            .and_then(|members| members.from(doc))
            .unwrap_or(doc)
    }

    /// Returns a root and its nested objects.
    pub fn block(&self, root: u32) -> Range<u32> {
        let is_nested = |doc: &u32| self.levels.get(&None).is_some_and(|roots| !roots.has(*doc));
        (0..root).rev().take_while(is_nested).last().unwrap_or(root)..root + 1
    }
}
