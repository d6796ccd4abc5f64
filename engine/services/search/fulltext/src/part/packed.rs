//! Builds, merges, writes and loads the bytes of parts.

use super::{
    Bits, Part,
    directory::{Components, PartDirectory},
    layout::{self, UNPACK, Unpack},
    vectors::VectorsWriter,
};
use crate::{Definition, Error, ErrorKind, Kind, definition::Prepared};
use holdfast_host::Disk;
use holdfast_segments::Writer;
use tantivy::{
    BitSet, HasLen, Index, IndexSettings, Segment,
    directory::{FileSlice, OwnedBytes},
    fastfield::{AliveBitSet, write_alive_bitset},
    fieldnorm::FieldNormsSerializer,
    index::{SegmentComponent, SegmentId},
    indexer::{AddOperation, SegmentWriter, merge_filtered_segments},
};

/// The header size. The header holds the index id, the number of documents, and the length of each component file.
const HEAD_BYTES: usize = 64;

/// A tantivy segment, in memory or in a file.
#[derive(Clone)]
pub(crate) struct Packed {
    components: Components,
    /// The section after the component files. It is empty unless the part has vectors.
    pub(super) vectors: FileSlice,
    pub documents: u32,
}

fn settings() -> IndexSettings {
    IndexSettings {
        docstore_compress_dedicated_thread: false,
        ..IndexSettings::default()
    }
}

fn segment(
    directory: PartDirectory,
    definition: &Definition,
    documents: u32,
) -> Result<Segment, Error> {
    let index = Index::create(directory, definition.schema.clone(), settings())?;
    index.tokenizers().register(UNPACK, Unpack::default());
    let id = SegmentId::from_uuid_string(&"0".repeat(32)).expect("it has 32 digits");
    Ok(index.segment(index.new_segment_meta(id, documents)))
}

impl Packed {
    /// Indexes documents whose total size is about `bytes`.
    pub fn build(
        definition: &Definition,
        documents: impl Iterator<Item = Prepared>,
        bytes: usize,
    ) -> Result<Packed, Error> {
        let directory = PartDirectory::empty();
        // The budget only determines the initial size of the term table.
        let mut writer = SegmentWriter::for_segment(
            bytes.max(1 << 16),
            segment(directory.clone(), definition, 0)?,
        )?;
        let mut vectors = VectorsWriter::default();
        for (doc, document) in (0..).zip(documents) {
            for (slot, vector) in &document.vectors {
                vectors.add(*slot, doc, vector);
            }
            writer.add_document(AddOperation {
                opstamp: 0,
                document: document.values,
            })?;
        }
        let documents = writer.finalize()?.len() as u32;
        Ok(Packed {
            components: directory.components(),
            vectors: vectors.finish(),
            documents,
        })
    }

    /// Merges parts in order, omitting the marked documents.
    pub fn merge<'a>(
        definition: &Definition,
        parts: impl Iterator<Item = (&'a Part, &'a Bits)>,
    ) -> Result<Packed, Error> {
        let mut segments = Vec::new();
        let mut alive = Vec::new();
        let mut documents = 0;
        let mut vectors = VectorsWriter::default();
        for (part, dropped) in parts.filter(|(part, dropped)| dropped.count() < part.documents()) {
            segments.push(with_all_norms(part, definition)?);
            let mut live_docs = BitSet::with_max_value_and_full(part.documents());
            let mut bytes = Vec::new();
            dropped.iter().for_each(|doc| live_docs.remove(doc));
            write_alive_bitset(&live_docs, &mut bytes)?;
            alive.push((dropped.count() > 0).then(|| AliveBitSet::open(OwnedBytes::new(bytes))));
            vectors.add_part(&part.vectors, dropped, documents)?;
            documents += part.documents() - dropped.count();
        }
        let directory = PartDirectory::empty();
        if documents > 0 {
            merge_filtered_segments(&segments, settings(), alive, directory.clone())?;
        }
        Ok(Packed {
            components: directory.components(),
            vectors: vectors.finish(),
            documents,
        })
    }

    pub(super) fn segment(&self, definition: &Definition) -> Result<Segment, Error> {
        segment(
            PartDirectory::of(self.components.clone()),
            definition,
            self.documents,
        )
    }

    pub fn bytes(&self) -> usize {
        self.sections().map(HasLen::len).sum()
    }

    fn sections(&self) -> impl Iterator<Item = &FileSlice> {
        self.components.iter().chain([&self.vectors])
    }

    /// Writes an in-memory part. The index id is included, so that no two indexes share a file.
    pub fn write(&self, disk: &mut dyn Disk, writer: &mut Writer, index: u64) -> Result<(), Error> {
        let lengths = self
            .components
            .iter()
            .map(|component| component.len() as u64);
        for number in [index, self.documents.into()].into_iter().chain(lengths) {
            writer.write(disk, &number.to_le_bytes())?;
        }
        Ok(self
            .sections()
            .try_for_each(|component| writer.write(disk, &component.read_bytes()?))?)
    }

    /// Locates the component files within a part's file.
    pub fn within(file: &FileSlice) -> Result<Packed, Error> {
        let head = file.read_bytes_slice(0..HEAD_BYTES.min(file.len()))?;
        let head: Vec<usize> = head
            .as_chunks()
            .0
            .iter()
            .map(|number| u64::from_le_bytes(*number) as usize)
            .collect();
        let needed = head
            .iter()
            .skip(2)
            .try_fold(HEAD_BYTES, |sum, length| sum.checked_add(*length));
        if needed.is_none_or(|needed| needed > file.len()) {
            return Err(ErrorKind::Storage.because("a file is not a valid index part"));
        }
        let mut end = HEAD_BYTES;
        let components = std::array::from_fn(|component| {
            end += head[2 + component];
            file.slice(end - head[2 + component]..end)
        });
        Ok(Packed {
            components,
            vectors: file.slice_from(end),
            documents: head[1] as u32,
        })
    }
}

/// Returns a part with norms for all text fields. tantivy's merge needs them even for fields added after the part was
/// built.
fn with_all_norms(part: &Part, definition: &Definition) -> Result<Segment, Error> {
    let segment = part.packed.segment(definition)?;
    let mut norms = FieldNormsSerializer::from_write(
        segment
            .open_write(SegmentComponent::FieldNorms)
            .map_err(tantivy::TantivyError::from)?,
    )?;
    for field in definition
        .fields()
        .iter()
        .filter(|field| field.kind == Kind::Text)
    {
        let known = part.field(field.slot).norms.as_ref();
        let all: Vec<u8> = (0..part.documents())
            .map(|doc| known.map_or(0, |norms| norms.reader.fieldnorm_id(doc)))
            .collect();
        norms.serialize_field(layout::terms(field.slot), &all)?;
    }
    norms.close()?;
    Ok(segment)
}
