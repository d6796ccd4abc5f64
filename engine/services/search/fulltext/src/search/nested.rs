//! Moves between documents and their nested objects.

use super::{Address, Search};
use crate::{Error, ErrorKind, part::Members};

/// The place of a nested object within its document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    /// The nested paths that lead to the object, outermost first, each with the offset in its parent.
    pub steps: Vec<(String, u32)>,
    /// The object's JSON.
    pub source: String,
}

impl Search<'_> {
    /// Returns the object at a nested path, or the document for `None`, that is or contains the one at an address.
    pub fn enclosing(self, address: Address, path: Option<&str>) -> Address {
        let level = path.and_then(|path| self.0[address.view()].definition.level(path));
        Address {
            doc: self.part(address).enclosing(address.doc, level),
            ..address
        }
    }

    /// Returns the objects at a nested path inside sorted documents or objects, in order. The path must be inside
    /// that of the parents.
    pub fn nested(self, parents: &[Address], path: &str) -> Vec<Address> {
        let mut found = Vec::new();
        for run in parents
            .chunk_by(|previous, next| (previous.view, previous.part) == (next.view, next.part))
        {
            let part = self.part(run[0]);
            let level = self.0[run[0].view()].definition.level(path);
            let Some(Members::Some(members)) = level.map(|level| part.members(Some(level))) else {
                continue;
            };
            for parent in run {
                let own = part.level_of(parent.doc);
                let inside = (0..parent.doc)
                    .rev()
                    .take_while(|doc| part.level_of(*doc) != own);
                let inside = inside.last().unwrap_or(parent.doc)..=parent.doc;
                found.extend(
                    inside
                        .filter(|doc| members.has(*doc))
                        .map(|doc| Address { doc, ..*parent }),
                );
            }
        }
        found
    }

    /// Returns the position of a nested object, given the source of its document. Returns `None` for a document.
    pub fn position(self, address: Address, source: &str) -> Result<Option<Position>, Error> {
        let part = self.part(address);
        let definition = &self.0[address.view()].definition;
        let levels = std::iter::successors(part.level_of(address.doc), |level| {
            definition.fields()[*level].level
        });
        let mut levels: Vec<usize> = levels.collect();
        if levels.is_empty() {
            return Ok(None);
        }

        let flat = definition
            .flatten(source)
            .map_err(|error| crate::ErrorKind::Invalid.because(error))?;
        let mut object = 0;
        let mut steps = Vec::new();
        while let Some(level) = levels.pop() {
            let column = part.field(level).column.as_ref();
            let offset = column
                .and_then(|column| column.first(part.enclosing(address.doc, Some(level))))
                .map_or(0, tantivy::u64_to_i64) as u32;
            let found = flat.objects.iter().position(|inner| {
                (inner.parent, inner.level, inner.offset) == (object, Some(level), offset)
            });
            object = found.ok_or_else(|| {
                ErrorKind::Storage.because("a nested object is missing from its document")
            })?;
            steps.push((definition.fields()[level].level_path().to_owned(), offset));
        }
        Ok(Some(Position {
            steps,
            source: flat.objects[object].json.to_owned(),
        }))
    }
}
