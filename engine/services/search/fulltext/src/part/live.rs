//! The documents of a part that are visible in one version, and their statistics.

use super::{Bits, Part};
use crate::Error;
use std::{collections::BTreeMap, sync::Mutex};
use tantivy::postings::TermInfo;

/// The document frequency above which a term's count is cached.
const COMMON: u32 = 128;

/// The per-field totals that BM25 needs.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Totals {
    /// The number of documents with a term in the field.
    pub documents: u64,
    pub terms: u64,
}

#[derive(Debug)]
pub(crate) struct Live {
    /// Documents that are deleted, or newer than the version.
    pub hidden: Bits,
    /// The number of visible documents, including nested objects.
    pub count: u32,
    /// The number of visible documents that are not nested objects.
    pub roots: u32,
    /// The totals, indexed by slot.
    pub totals: Vec<Totals>,
    /// The cached counts of common terms, keyed by slot and postings offset.
    counted: Mutex<BTreeMap<(usize, usize), u32>>,
}

impl Clone for Live {
    fn clone(&self) -> Live {
        Live {
            hidden: self.hidden.clone(),
            count: self.count,
            roots: self.roots,
            totals: self.totals.clone(),
            counted: Mutex::default(),
        }
    }
}

impl Live {
    /// Returns a set in which all documents of a part are visible.
    pub fn all(part: &Part) -> Live {
        let totals = vec![Totals::default(); part.fields.len()];
        let mut live = Live {
            hidden: Bits::below(part.documents()),
            count: 0,
            roots: 0,
            totals,
            counted: Mutex::default(),
        };
        (0..part.documents()).for_each(|doc| live.add(part, doc, 1));
        live
    }

    pub fn hide(&mut self, part: &Part, doc: u32) {
        self.hidden.insert(doc);
        self.add(part, doc, -1);
    }

    /// Hides a document with its nested objects.
    pub fn delete(&mut self, part: &Part, root: u32) {
        part.block(root).for_each(|doc| self.hide(part, doc));
    }

    /// Reverses [`delete`](Self::delete).
    pub fn restore(&mut self, part: &Part, root: u32) {
        for doc in part.block(root) {
            self.hidden.remove(doc);
            self.add(part, doc, 1);
        }
    }

    fn add(&mut self, part: &Part, doc: u32, sign: i64) {
        self.count = self.count.strict_add_signed(sign as i32);
        if part.level_of(doc).is_none() {
            self.roots = self.roots.strict_add_signed(sign as i32);
        }
        for (totals, field) in self.totals.iter_mut().zip(&part.fields) {
            let length = field.length(doc) as i64;
            totals.documents = totals.documents.strict_add_signed(sign * length.signum());
            totals.terms = totals.terms.strict_add_signed(sign * length);
        }
        self.counted
            .get_mut()
            .expect("no panic under this lock")
            .clear();
    }

    /// Counts the visible documents that contain a term.
    pub fn count_with(&self, part: &Part, slot: usize, term: &TermInfo) -> Result<u32, Error> {
        if self.count == part.documents() {
            return Ok(term.doc_freq);
        }
        let key = (slot, term.postings_range.start);
        let counted = || self.counted.lock().expect("no panic under this lock");
        if let Some(count) = counted().get(&key) {
            return Ok(*count);
        }
        let mut count = 0;
        part.field(slot)
            .for_each_document(term, |doc| count += u32::from(!self.hidden.has(doc)))?;
        if term.doc_freq > COMMON {
            counted().insert(key, count);
        }
        Ok(count)
    }
}
