//! A part: an immutable group of documents that were indexed together, in write order.

mod bits;
mod directory;
pub(crate) mod layout;
mod levels;
mod live;
mod packed;
mod vectors;
mod zones;

use crate::{Definition, Error, ErrorKind, Kind};
pub(crate) use bits::Bits;
use fnv::FnvHashMap;
pub(crate) use levels::Members;
pub(crate) use live::{Live, Totals};
pub(crate) use packed::Packed;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, OnceLock},
};
use tantivy::{
    InvertedIndexReader, SegmentReader, TantivyDocument,
    columnar::{Column, StrColumn},
    fieldnorm::FieldNormReader,
    postings::TermInfo,
    schema::{IndexRecordOption, Value},
    store::StoreReader,
};
pub(crate) use vectors::{Entry, Vectors, quantize};

/// The number of decompressed source blocks cached for each part.
const OPEN_BLOCKS: usize = 4;

/// A document as it was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Document {
    /// The document id.
    pub id: String,
    /// The JSON source.
    pub source: String,
    /// The index version that wrote the document.
    pub version: u64,
    /// The number of writes to the document since it was created.
    pub revision: u64,
}

impl Document {
    pub(crate) fn read(
        stored: &TantivyDocument,
        version: u64,
        revision: u64,
    ) -> Result<Document, Error> {
        let mut texts = stored
            .get_all(layout::STORED_FIELD)
            .filter_map(|value| String::from_utf8(value.as_bytes()?.to_vec()).ok());
        let (id, source) = texts
            .next()
            .zip(texts.next())
            .ok_or_else(|| ErrorKind::Storage.because("a document has no source"))?;
        Ok(Document {
            id,
            source,
            version,
            revision,
        })
    }
}

pub(crate) struct Part {
    pub packed: Packed,
    /// The fields, indexed by slot.
    fields: Vec<PartField>,
    versions: Column<u64>,
    revisions: Column<u64>,
    sources: StoreReader,
    levels: levels::Levels,
    /// The vectors, by slot.
    pub vectors: BTreeMap<usize, Vectors>,
}

/// A field within a part.
pub(crate) struct PartField {
    pub terms: Option<Arc<InvertedIndexReader>>,
    pub norms: Option<Norms>,
    pub keywords: Option<StrColumn>,
    /// The codes of numbers, the ordinals of keywords, or the lengths of texts.
    pub column: Option<Column<u64>>,
    zones: OnceLock<Vec<zones::Zone>>,
}

/// The rounded lengths of a text field.
pub(crate) struct Norms {
    pub reader: FieldNormReader,
    /// The cached peaks of searched common terms, keyed by postings offset. They take a few percent of the postings'
    /// size.
    pub peaks: Mutex<FnvHashMap<usize, Arc<Peaks>>>,
}

/// The maximum densities (length-normalized frequencies) of a term, which let a search skip blocks of postings without
/// decoding them.
pub(crate) struct Peaks {
    /// The average field length with which the peaks were computed.
    pub average: f32,
    pub highest: f32,
    /// The last document and the highest density of each block.
    pub blocks: Vec<(u32, f32)>,
}

impl Part {
    pub fn open(packed: Packed, definition: &Definition) -> Result<Part, Error> {
        let reader = SegmentReader::open(&packed.segment(definition)?)?;
        let fields = definition
            .fields()
            .iter()
            .map(|field| PartField::open(&reader, field.slot, field.kind));
        let fields: Vec<PartField> = fields.collect::<Result<_, _>>()?;
        Ok(Part {
            levels: levels::read(packed.documents, definition.fields(), &fields),
            vectors: Vectors::open(packed.vectors.clone())?,
            packed,
            fields,
            versions: reader.fast_fields().u64(&layout::name(layout::VERSION))?,
            revisions: reader.fast_fields().u64(&layout::name(layout::REVISION))?,
            sources: reader.get_store_reader(OPEN_BLOCKS)?,
        })
    }

    pub fn documents(&self) -> u32 {
        self.packed.documents
    }

    /// Returns the field in a slot. A field added after the part was built is empty.
    pub fn field(&self, slot: usize) -> &PartField {
        static EMPTY: PartField = PartField {
            terms: None,
            norms: None,
            keywords: None,
            column: None,
            zones: OnceLock::new(),
        };
        self.fields.get(slot).unwrap_or(&EMPTY)
    }

    pub fn version(&self, doc: u32) -> u64 {
        self.versions.values.get_val(doc)
    }

    pub fn revision(&self, doc: u32) -> u64 {
        self.revisions.values.get_val(doc)
    }

    /// Returns the number of documents written up to a version. They come first in the part.
    pub fn written_until(&self, version: u64) -> u32 {
        let mut low = 0;
        let mut high = self.documents();
        while low < high {
            let middle = low.midpoint(high);
            (low, high) = if self.version(middle) <= version {
                (middle + 1, high)
            } else {
                (low, middle)
            };
        }
        low
    }

    /// Finds the visible document with an id.
    pub fn find(&self, id: &str, live: &Live) -> Result<Option<u32>, Error> {
        let mut found = None;
        if let Some(term) = self.field(0).term(id)? {
            self.field(0).for_each_document(&term, |doc| {
                found = found.or((!live.hidden.has(doc)).then_some(doc))
            })?;
        }
        Ok(found)
    }

    pub fn routing(&self, doc: u32) -> Result<Option<String>, Error> {
        Ok(layout::routing(
            &self.sources.get(self.enclosing(doc, None))?,
        ))
    }

    /// Returns a document, or the one that contains a nested object.
    pub fn document(&self, doc: u32) -> Result<Document, Error> {
        Document::read(
            &self.sources.get(self.enclosing(doc, None))?,
            self.version(doc),
            self.revision(doc),
        )
    }
}

impl PartField {
    fn open(reader: &SegmentReader, slot: usize, kind: Kind) -> Result<PartField, Error> {
        let field = layout::terms(slot);
        let columns = reader.fast_fields();
        let terms = (!kind.is_numeric())
            .then(|| reader.inverted_index(field))
            .transpose()?;
        let norms = reader
            .fieldnorms_readers()
            .get_field(field)?
            .map(|reader| Norms {
                reader,
                peaks: Mutex::default(),
            });
        let (keywords, column) = match kind {
            Kind::Keyword if slot > 0 => (columns.str(&layout::name(field))?, None),
            Kind::Keyword | Kind::Completion => (None, None),
            _ => (
                None,
                columns.column_opt(&layout::name(layout::column(slot)))?,
            ),
        };
        let column = column.or(keywords.as_ref().map(|keywords| keywords.ords().clone()));
        Ok(PartField {
            terms,
            norms,
            keywords,
            column,
            zones: OnceLock::new(),
        })
    }

    /// Returns the number of terms that a document has in this field.
    fn length(&self, doc: u32) -> u64 {
        match &self.column {
            Some(lengths) if self.norms.is_some() => lengths.first(doc).unwrap_or(0),
            Some(ordinals) if self.keywords.is_some() => {
                ordinals.index.value_row_ids(doc).len() as u64
            }
            _ => 0,
        }
    }

    pub fn term(&self, text: &str) -> Result<Option<TermInfo>, Error> {
        Ok(self
            .terms
            .as_ref()
            .map(|terms| terms.terms().get(text))
            .transpose()?
            .flatten())
    }

    /// Returns the postings reader. A term must have been found in this field.
    pub fn postings(&self) -> &InvertedIndexReader {
        self.terms.as_ref().expect("a term was found in this field")
    }

    /// Visits all documents that contain a term, including hidden ones.
    pub fn for_each_document(
        &self,
        term: &TermInfo,
        mut visit: impl FnMut(u32),
    ) -> Result<(), Error> {
        let mut blocks = self
            .postings()
            .read_block_postings_from_terminfo(term, IndexRecordOption::Basic)?;
        while !blocks.docs().is_empty() {
            blocks.docs().iter().copied().for_each(&mut visit);
            blocks.advance();
        }
        Ok(())
    }
}
