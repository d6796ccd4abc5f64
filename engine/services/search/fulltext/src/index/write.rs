//! Adds, replaces and deletes documents.

use super::Index;
use crate::{
    Action, ConditionalWrite, Document, Effect, Error, ErrorKind, ExternalVersion, Written,
    definition::{DocumentError, Prepared},
    part::layout,
    source,
};
use holdfast_planted::planted;
use std::{borrow::Cow, sync::Arc};

/// The maximum length of an id.
const MAX_ID_BYTES: usize = 512;
/// The maximum document size, including growth through updates.
const MAX_SOURCE_BYTES: usize = 16 << 20;
/// The memory overhead of a buffered document, excluding its values.
const OVERHEAD_BYTES: usize = 256;

/// The location of the latest document with an id.
#[derive(Clone, Copy)]
struct Found {
    /// `None` for the buffer.
    part: Option<usize>,
    doc: u32,
    version: u64,
    revision: u64,
}

fn rejection(reason: impl ToString) -> Error {
    ErrorKind::Document.because(reason)
}

fn conflict(id: &str, reason: &str) -> Error {
    ErrorKind::Conflict.because(format!("[{id}]: version conflict, {reason}"))
}

impl Index {
    fn find(&self, id: &str) -> Result<Option<Found>, Error> {
        if let Some(&doc) = self.buffer.by_id.get(id) {
            let (_, version, revision) = self.buffer.documents[doc as usize];
            return Ok(Some(Found {
                part: None,
                doc,
                version,
                revision,
            }));
        }
        for (position, entry) in self.parts.iter().enumerate().rev() {
            if let Some(doc) = entry.part.find(id, &entry.live)? {
                return Ok(Some(Found {
                    part: Some(position),
                    doc,
                    version: entry.part.version(doc),
                    revision: entry.part.revision(doc),
                }));
            }
        }
        Ok(None)
    }

    fn read(&self, found: Found) -> Result<Document, Error> {
        match found.part {
            Some(position) => self.parts[position].part.document(found.doc),
            None => Document::read(
                &self.buffer.documents[found.doc as usize].0.values,
                found.version,
                found.revision,
            ),
        }
    }

    fn routing(&self, found: Found) -> Result<Option<String>, Error> {
        match found.part {
            _ if self.definition.routing_slot().is_none() => Ok(None),
            Some(position) => self.parts[position].part.routing(found.doc),
            None => Ok(layout::routing(
                &self.buffer.documents[found.doc as usize].0.values,
            )),
        }
    }

    pub fn get(&self, id: &str) -> Result<Option<Document>, Error> {
        self.check_readable()?;
        self.find(id)?.map(|found| self.read(found)).transpose()
    }

    pub fn routing_of(&self, id: &str) -> Result<Option<String>, Error> {
        self.find(id)?.map_or(Ok(None), |found| self.routing(found))
    }

    /// Writes a document. On failure, nothing is changed.
    pub fn write(
        &mut self,
        id: &str,
        conditional: &ConditionalWrite,
        now: i64,
    ) -> Result<Written, Error> {
        let ConditionalWrite {
            write,
            options,
            external_version,
            ..
        } = conditional;
        self.definition.check_writable(&self.head.name)?;
        if id.is_empty() || id.len() > MAX_ID_BYTES {
            return Err(format!(
                "a document id must be 1 to {MAX_ID_BYTES} bytes long, not {}",
                id.len()
            )
            .into());
        }
        let old = self.find(id)?;
        let revision = self.next_revision(id, old, *external_version)?;
        if write
            .if_version
            .is_some_and(|version| old.is_none_or(|old| old.version != version))
        {
            return Err(conflict(id, "the document was changed or deleted"));
        }
        let name = self.head.name.clone();
        let written = |effect, revision, version| {
            Ok(Written {
                index: name,
                id: id.to_owned(),
                effect,
                revision,
                version,
            })
        };
        let mut routing = options.routing.clone();
        let source: Cow<'_, str> = match (&write.action, old) {
            (Action::Create(_), Some(_)) => return Err(conflict(id, "document already exists")),
            (Action::Put(source) | Action::Create(source), _)
            | (Action::Update(_, Some(source)), None) => source.trim_ascii().into(),
            (Action::Update(_, None), None) => {
                return Err(ErrorKind::NoDocument.because(format!("[{id}]: document missing")));
            }
            (Action::Update(change, _), Some(old)) => {
                routing = routing.or(self.routing(old)?);
                let current = self.read(old)?.source;
                match source::merged(&current, change).map_err(rejection)? {
                    Some(source) => source.into(),
                    None if options.writes_unchanged => current.into(),
                    None => return written(Effect::Unchanged, old.revision, old.version),
                }
            }
            (Action::Delete, _) => {
                if external_version.is_some() {
                    self.tombstones.insert(
                        id,
                        revision,
                        now.saturating_add(self.definition.tombstone_retention()),
                    );
                }
                let Some(old) = old else {
                    return written(Effect::NotFound, revision, self.head.version);
                };
                let version = self.advance(now);
                self.delete(id, old, version);
                return written(Effect::Deleted, revision, version);
            }
        };
        let documents = self
            .prepare(id, &source, routing.as_deref())
            .map_err(rejection)?;
        let version = self.advance(now);
        if let Some(old) = old.filter(|old| old.part.is_some() || !planted!("buffer-not-asked")) {
            self.delete(id, old, version);
        }
        self.add(id, documents, version, revision);
        written(
            old.map_or(Effect::Created, |_| Effect::Updated),
            revision,
            version,
        )
    }

    /// Returns the revision that a write gives to a document.
    fn next_revision(
        &self,
        id: &str,
        old: Option<Found>,
        external: Option<ExternalVersion>,
    ) -> Result<u64, Error> {
        let current = old
            .map(|old| old.revision)
            .or_else(|| self.tombstones.version(id));
        match (external, current) {
            (None, _) => Ok(current.map_or(1, |current| current.saturating_add(1))),
            (Some(ExternalVersion::Newer(requested)), Some(current)) if requested <= current => {
                Err(conflict(
                    id,
                    &format!(
                        "current version [{current}] is higher or equal to the one provided [{requested}]"
                    ),
                ))
            }
            (Some(ExternalVersion::NotOlder(requested)), Some(current)) if requested < current => {
                Err(conflict(
                    id,
                    &format!(
                        "current version [{current}] is higher than the one provided [{requested}]"
                    ),
                ))
            }
            (Some(ExternalVersion::Newer(requested) | ExternalVersion::NotOlder(requested)), _) => {
                Ok(requested)
            }
        }
    }

    /// Analyses a document and, if it is valid, adds its new fields to the definition. Returns its nested objects and its
    /// root.
    fn prepare(
        &mut self,
        id: &str,
        source: &str,
        routing: Option<&str>,
    ) -> Result<(Vec<Prepared>, Prepared), DocumentError> {
        if source.len() > MAX_SOURCE_BYTES {
            return Err(DocumentError::TooLarge {
                limit: MAX_SOURCE_BYTES,
            });
        }
        let flat = self.definition.flatten(source)?;
        let mut definition = self.definition.covering(&flat.scalars)?;
        let (nested, mut document) = definition.prepare(&flat)?;
        if let Some(routing) = routing {
            if routing.len() > MAX_ID_BYTES {
                return Err(DocumentError::RoutingTooLong {
                    limit: MAX_ID_BYTES,
                });
            }
            let slot = match definition.routing_slot() {
                Some(slot) => slot,
                None => definition.to_mut().add_routing()?,
            };
            document.add_terms(slot, routing);
        }
        if let Cow::Owned(definition) = definition {
            self.define(definition);
        }
        document.add_terms(0, id);
        for text in [id, source].into_iter().chain(routing) {
            document
                .values
                .add_bytes(layout::STORED_FIELD, text.as_bytes());
        }
        Ok((nested, document))
    }

    fn add(
        &mut self,
        id: &str,
        (nested, root): (Vec<Prepared>, Prepared),
        version: u64,
        revision: u64,
    ) {
        self.forget_view();
        self.tombstones.remove(id);
        let buffer = &mut self.buffer;
        for mut document in nested.into_iter().chain([root]) {
            document.values.add_u64(layout::VERSION, version);
            document.values.add_u64(layout::REVISION, revision);
            buffer.bytes += document.bytes + OVERHEAD_BYTES;
            buffer.documents.push((document, version, revision));
        }
        buffer
            .by_id
            .insert(id.to_owned(), buffer.documents.len() as u32 - 1);
    }

    fn delete(&mut self, id: &str, old: Found, version: u64) {
        if !planted!("view-kept") {
            self.forget_view();
        }
        let Some(entry) = old.part.map(|position| &mut self.parts[position]) else {
            self.buffer.by_id.remove(id);
            return self.buffer.deletions.push((version, old.doc));
        };
        entry.deletions.push((version, old.doc));
        Arc::make_mut(&mut entry.live).delete(&entry.part, old.doc);
    }
}
