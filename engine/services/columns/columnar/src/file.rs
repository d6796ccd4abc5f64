//! The Parquet files that store tables.

use crate::{
    differences,
    error::{encode_error, unreadable},
    fingerprints::Fingerprints,
};
use data_encoding::BASE64;
use holdfast_host::Disk;
use holdfast_planted::planted;
use holdfast_segments::{Segment, SegmentReader, SegmentsError};
use holdfast_sql::{Array, Batch, Bitmap, ErrorKind, FileName, Files, Result, Value, Zone};
use polars_arrow::{
    array::Array as Arrow,
    datatypes::{ArrowDataType, ArrowSchema, Field},
};
use polars_buffer::Buffer;
use polars_error::to_compute_err;
use polars_parquet::{
    parquet::{
        compression::Compression,
        metadata::Descriptor,
        read::{PageMetaData, deserialize_metadata},
        schema::types::PhysicalType,
    },
    read::{BasicDecompressor, Filter, PageReader, ParquetError, column_iter_to_arrays},
    write::{
        CompressionOptions, Compressor, DynIter, DynStreamingIterator, Encoding,
        FallibleStreamingIterator, FileWriter, KeyValue, StatisticsOptions, Version, WriteOptions,
        ZstdLevel, array_to_columns,
    },
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, io::Cursor, ops::Range, path::Path, sync::OnceLock};

/// The key of the metadata entry that holds information for which Parquet has no field.
const NOTE: &str = "holdfast";
/// The maximum length of a text bound in a zone map, in bytes.
const BOUND_BYTES: usize = 32;
/// The maximum in-memory size of a row group, which applies when rows are wide.
const GROUP_BYTES: usize = 32 << 20;
/// The type of a 128-bit number in a file.
const WIDE: ArrowDataType = ArrowDataType::Decimal(38, 0);

/// The file metadata that a query needs before it reads any rows.
#[derive(Debug)]
pub struct File {
    pub(crate) name: FileName,
    pub(crate) rows: u64,
    /// The in-memory size of all its rows.
    pub(crate) size: usize,
    columns: Vec<(u32, Field, Descriptor)>,
    pub(crate) groups: Vec<Group>,
    /// The error, if the metadata could not be read.
    pub(crate) corruption: Option<String>,
}

#[derive(Debug)]
pub(crate) struct Group {
    pub rows: Range<usize>,
    pub chunks: Vec<Chunk>,
}

#[derive(Debug)]
pub(crate) struct Chunk {
    bytes: Range<u64>,
    compression: Compression,
    has_differences: bool,
    pub zone: Zone,
    /// Computed by the first lookup of a key.
    fingerprints: OnceLock<Fingerprints>,
}

#[derive(Serialize, Deserialize)]
struct Note {
    size: usize,
    columns: Vec<(u32, Form)>,
    /// The zone maps, indexed by row group and then by column.
    zones: Vec<Vec<Zone>>,
}

/// The kinds of [`Array`].
#[derive(Clone, Copy, Serialize, Deserialize)]
enum Form {
    Bool,
    Int,
    Wide,
    Float,
    Text,
}

impl Form {
    fn of(array: &Array) -> Form {
        match array {
            Array::Bool(_) => Form::Bool,
            Array::Int(_) => Form::Int,
            Array::Wide(_) => Form::Wide,
            Array::Float(_) => Form::Float,
            Array::Text(_) => Form::Text,
        }
    }

    fn field(self, id: u32, is_nullable: bool) -> Field {
        let ty = [
            ArrowDataType::Boolean,
            ArrowDataType::Int64,
            WIDE,
            ArrowDataType::Float64,
            ArrowDataType::BinaryView,
        ];
        Field::new(
            format!("c{id}").into(),
            ty[self as usize].clone(),
            is_nullable,
        )
    }
}

/// Returns the zone map of an array. Long text bounds are truncated, and the upper bound is then rounded up.
pub(crate) fn zone_of(array: &Array) -> Zone {
    let mut zone = Zone::of(array);
    if let Value::Text(min) = &mut zone.min {
        min.truncate(BOUND_BYTES);
        min.shrink_to_fit();
    }
    if zone.max.bytes().len() > BOUND_BYTES {
        let cut = &zone.max.bytes()[..BOUND_BYTES];
        let raised = cut
            .iter()
            .rposition(|byte| *byte < u8::MAX)
            .map(|last| [&cut[..last], &[cut[last] + 1]].concat());
        zone.max = if planted!("zone-cut-short") {
            Some(cut.to_vec())
        } else {
            raised
        }
        .map_or(Value::Null, Value::Text);
    }
    if planted!("zone-without-nan") && zone.max.float().is_nan() {
        zone.max = array
            .values()
            .filter(|value| !value.is_null() && !value.float().is_nan())
            .max()
            .unwrap_or(zone.max);
    }
    zone.has_nulls &= !planted!("zone-without-nulls");
    zone
}

/// Chooses the encoding of a column chunk from a sample. Integers are bit-packed but not compressed, so that they are
/// fast to read.
fn encoding_of(array: &Array, zone: &Zone) -> (Encoding, CompressionOptions) {
    let zstd = CompressionOptions::Zstd(ZstdLevel::try_new(1).ok());
    let repeats = || {
        let sample: Vec<Value> = (0..array.len())
            .step_by(array.len() / 512 + 1)
            .map(|row| array.get(row))
            .collect();
        sample.iter().collect::<BTreeSet<_>>().len() * 10 < sample.len() * 9
    };
    match array {
        Array::Int(_) if zone.max.int() - zone.min.int() < array.len() as i128 / 4 || repeats() => {
            (Encoding::RleDictionary, CompressionOptions::Uncompressed)
        }
        // With a wider range, the deltas could need more than 64 bits.
        Array::Int(_) if zone.max.int() - zone.min.int() < 1 << 62 => (
            Encoding::DeltaBinaryPacked,
            CompressionOptions::Uncompressed,
        ),
        Array::Text(_) if repeats() => (Encoding::RleDictionary, zstd),
        _ => (Encoding::Plain, zstd),
    }
}

/// Encodes rows as a Parquet file. `ids` holds the id of each column.
pub(crate) fn encode(
    ids: &[u32],
    batch: &Batch,
    order: Option<&[u32]>,
    group_rows: usize,
) -> Result<Vec<u8>> {
    let mut note = Note {
        size: batch.size(),
        columns: ids
            .iter()
            .copied()
            .zip(batch.columns.iter().map(Form::of))
            .collect(),
        zones: Vec::new(),
    };
    let fields = note
        .columns
        .iter()
        .zip(&batch.columns)
        .map(|((id, form), array)| form.field(*id, array.validity().is_some()));
    let options = WriteOptions {
        statistics: StatisticsOptions::empty(),
        version: Version::V1,
        compression: CompressionOptions::Uncompressed,
        data_page_size: Some(GROUP_BYTES),
    };
    let mut writer = FileWriter::try_new(Vec::new(), ArrowSchema::from_iter(fields), options)
        .map_err(encode_error)?;
    let types = writer.parquet_schema().fields().to_vec();
    let groups = batch
        .rows
        .div_ceil(group_rows)
        .max(note.size.div_ceil(GROUP_BYTES));
    let group_rows = batch.rows.div_ceil(groups);
    for first in (0..batch.rows).step_by(group_rows) {
        let group = order.map_or_else(
            || batch.slice(first, group_rows),
            |order| batch.take(&order[first..batch.rows.min(first + group_rows)]),
        );
        let zones: Vec<Zone> = group.columns.iter().map(zone_of).collect();
        let mut chunks = Vec::new();
        for ((array, zone), ty) in group.columns.iter().zip(&zones).zip(&types) {
            let (encoding, compression) = encoding_of(array, zone);
            let array = match array {
                Array::Wide(numbers) => numbers.clone().to(WIDE).boxed(),
                other => other.arrow().to_boxed(),
            };
            let pages = array_to_columns(
                array,
                ty.clone(),
                WriteOptions {
                    compression,
                    ..options
                },
                &[encoding],
            )
            .map_err(encode_error)?
            .remove(0);
            let pages = DynIter::new(
                pages.map(|page| page.map_err(|error| ParquetError::OutOfSpec(error.to_string()))),
            );
            chunks.push(Ok(DynStreamingIterator::new(
                Compressor::new(pages, compression, Vec::new()).map_err(to_compute_err),
            )));
        }
        writer
            .write(group.rows as u64, DynIter::new(chunks.into_iter()))
            .map_err(encode_error)?;
        note.zones.push(zones);
    }
    let note = BASE64.encode(&postcard::to_vec(&note).expect("a note encodes"));
    writer
        .end(Some(vec![KeyValue {
            key: NOTE.into(),
            value: Some(note),
        }]))
        .map_err(encode_error)?;
    Ok(writer.into_inner())
}

pub(crate) fn pages(bytes: Buffer<u8>, chunk: PageMetaData) -> BasicDecompressor {
    let pages = PageReader::new_with_page_meta(Cursor::new(bytes), chunk, Vec::new(), usize::MAX);
    BasicDecompressor::new(pages, Vec::new())
}

/// Decodes a column chunk if it consists of a single delta-encoded page.
fn decode_differences(bytes: Buffer<u8>, chunk: PageMetaData) -> Option<Array> {
    let mut pages = pages(bytes, chunk);
    let page = pages.next()?.ok()?.decompress(&mut pages).ok()?;
    let is_all = page.num_values() == pages.total_num_values();
    (is_all && page.encoding() == Encoding::DeltaBinaryPacked)
        .then(|| differences::decode(page.buffer(), page.num_values()).map(Array::ints))?
}

/// Decodes a column chunk.
pub(crate) fn decode(
    bytes: impl Into<Buffer<u8>>,
    chunk: PageMetaData,
    field: Field,
    mask: Option<&Bitmap>,
) -> Result<Vec<Box<dyn Arrow>>> {
    let ty = chunk.descriptor.primitive_type.clone();
    let arrays = column_iter_to_arrays(
        vec![pages(bytes.into(), chunk)],
        vec![&ty],
        field,
        mask.cloned().map(Filter::Mask),
    );
    Ok(arrays.map_err(unreadable)?.0)
}

impl File {
    /// Reads the footer.
    pub(crate) fn open(files: &mut dyn Files, name: FileName) -> Result<File> {
        let broken = || ErrorKind::Value.because("not a valid table file");
        let end = name.length.checked_sub(8).ok_or_else(broken)?;
        let length = u32::from_le_bytes(
            files
                .read(name, end..end + 4)?
                .try_into()
                .map_err(|_| broken())?,
        );
        let footer = deserialize_metadata(
            files
                .read(
                    name,
                    end.checked_sub(length.into()).ok_or_else(broken)?..name.length,
                )?
                .into(),
        )
        .map_err(unreadable)?;
        let note = footer
            .key_value_metadata
            .iter()
            .flatten()
            .find(|entry| entry.key == NOTE)
            .and_then(|entry| BASE64.decode(entry.value.as_ref()?.as_bytes()).ok());
        let note: Note = note
            .and_then(|note| postcard::from_bytes(&note).ok())
            .ok_or_else(broken)?;
        let column =
            |((id, form), column): (&(u32, Form), &polars_parquet::read::ColumnDescriptor)| {
                (
                    *id,
                    form.field(*id, column.descriptor.max_def_level > 0),
                    column.descriptor.clone(),
                )
            };
        let columns = note
            .columns
            .iter()
            .zip(footer.schema().columns())
            .map(column)
            .collect();
        let mut rows = 0;
        let mut groups = Vec::new();
        for (group, zones) in footer.row_groups.iter().zip(note.zones) {
            let chunks = group
                .parquet_columns()
                .iter()
                .zip(zones)
                .map(|(chunk, zone)| Chunk {
                    bytes: chunk.byte_range(),
                    compression: chunk.compression(),
                    has_differences: chunk.dictionary_page_offset().is_none()
                        && chunk.physical_type() == PhysicalType::Int64,
                    zone,
                    fingerprints: OnceLock::new(),
                });
            groups.push(Group {
                rows: rows..rows + group.num_rows(),
                chunks: chunks.collect(),
            });
            rows += group.num_rows();
        }
        Ok(File {
            name,
            rows: rows as u64,
            size: note.size,
            columns,
            groups,
            corruption: None,
        })
    }

    /// Creates a placeholder for a file that cannot be opened, so that only its table is affected.
    pub(crate) fn corrupt(name: FileName, rows: u64, corruption: String) -> File {
        File {
            name,
            rows,
            size: 0,
            columns: Vec::new(),
            groups: Vec::new(),
            corruption: Some(corruption),
        }
    }

    pub(crate) fn column_index(&self, id: u32) -> Option<usize> {
        self.columns.iter().position(|(own, ..)| *own == id)
    }

    /// Returns the fingerprints of a text column in a row group.
    pub(crate) fn fingerprints(
        &self,
        files: &mut dyn Files,
        group: usize,
        column: usize,
    ) -> Result<&Fingerprints> {
        let cached = &self.groups[group].chunks[column].fingerprints;
        if let Some(fingerprints) = cached.get() {
            return Ok(fingerprints);
        }
        let array = self.read(files, group, column, None)?;
        Ok(cached.get_or_init(|| Fingerprints::of(&array)))
    }

    pub(crate) fn read(
        &self,
        files: &mut dyn Files,
        group: usize,
        column: usize,
        mask: Option<&Bitmap>,
    ) -> Result<Array> {
        let group = &self.groups[group];
        let (_, field, descriptor) = &self.columns[column];
        let Chunk {
            bytes,
            compression,
            has_differences,
            ..
        } = &group.chunks[column];
        let chunk = PageMetaData::new(
            bytes.start,
            group.rows.len() as i64,
            *compression,
            descriptor.clone(),
        );
        let bytes = Buffer::from(files.read(self.name, bytes.clone())?);
        if *has_differences
            && !field.is_nullable
            && let Some(all) = decode_differences(bytes.clone(), chunk.clone())
        {
            return Ok(mask.map_or(all.clone(), |mask| all.filter(mask)));
        }
        let arrays = decode(bytes, chunk, field.clone(), mask)?;
        let array = |array: &dyn Arrow| match Array::from_arrow(array)
            .expect("the field has one of the five forms")
        {
            Array::Wide(numbers) => Array::Wide(numbers.to(ArrowDataType::Int128)),
            other => other,
        };
        Ok(match &arrays[..] {
            [] => array(&*polars_arrow::array::new_empty_array(field.dtype.clone())),
            [only] => array(&**only),
            _ => Array::concat(&arrays.iter().map(|part| array(&**part)).collect::<Vec<_>>()),
        })
    }
}

pub(crate) fn segment_of(FileName { hash, length }: FileName) -> Segment {
    Segment { hash, length }
}

/// Reads the files of a store.
pub struct DiskFiles<'a> {
    /// The disk.
    pub disk: &'a mut dyn Disk,
    directory: &'a Path,
    /// The last error. If a file is corrupt, it identifies that file.
    pub failure: Option<SegmentsError>,
}

impl<'a> DiskFiles<'a> {
    /// Creates a reader for the store in this directory.
    pub fn new(disk: &'a mut dyn Disk, directory: &'a Path) -> DiskFiles<'a> {
        DiskFiles {
            disk,
            directory,
            failure: None,
        }
    }
}

impl Files for DiskFiles<'_> {
    fn read(&mut self, file: FileName, range: Range<u64>) -> Result<Vec<u8>> {
        let read =
            SegmentReader::open(self.disk, self.directory, segment_of(file)).and_then(|reader| {
                let bytes = reader.read(self.disk, range.start, (range.end - range.start) as usize);
                reader.close(self.disk);
                bytes
            });
        read.map_err(|error| ErrorKind::Storage.because(self.failure.insert(error).to_string()))
    }
}
