//! Import and export of Parquet and Arrow files.

use crate::{
    arrow::{arrow_type, from_arrow, sql_type, to_arrow},
    error::{encode_error, unreadable},
    file::decode,
    nested,
};
use holdfast_sql::{Array, Batch, Budget, Builder, Field, Reservation, Result, Type, quote};
use polars_arrow::{
    array::Array as Arrow,
    datatypes::{self, ArrowSchema},
    io::ipc::{read, write},
    record_batch::RecordBatchT,
};
use polars_parquet::{
    parquet::schema::types::PhysicalType,
    read::{
        read_metadata,
        schema::{SchemaInferenceOptions, infer_schema_with_options},
    },
    write::{
        CompressionOptions, Encoding, FileWriter, StatisticsOptions, Version, WriteOptions,
        row_group_iter,
    },
};
use std::{
    io::{self, Read, Seek, SeekFrom, Write},
    sync::{Arc, Mutex},
};

/// The row count and the in-memory size in bytes at which a row group is flushed.
const GROUP: (usize, usize) = (1 << 17, 16 << 20);

/// Spark's timestamps can be beyond the years that nanoseconds cover.
const INT96_AS_MICROSECONDS: SchemaInferenceOptions = SchemaInferenceOptions {
    int96_coerce_to_timeunit: datatypes::TimeUnit::Microsecond,
};

/// A binary format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exchange {
    /// Parquet.
    Parquet,
    /// Arrow's IPC stream.
    ArrowStream,
    /// Arrow's IPC file, also called Feather.
    ArrowFile,
}

impl Exchange {
    /// Detects the format from the first bytes of a file.
    pub fn of(begin: &[u8]) -> Option<Exchange> {
        let marks = [
            (&b"PAR1"[..], Exchange::Parquet),
            (b"ARROW1\0\0", Exchange::ArrowFile),
            (&[0xff; 4], Exchange::ArrowStream),
        ];
        marks
            .into_iter()
            .find(|(mark, _)| begin.starts_with(mark))
            .map(|(_, format)| format)
    }
}

/// The handling of list and struct columns in a Parquet file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Nested {
    /// Reject the file.
    Reject,
    /// Read them as JSON.
    AsJson,
}

fn fields_of(schema: &ArrowSchema, nested: Nested) -> Result<Vec<Field>> {
    let field = |field: &datatypes::Field| {
        if nested == Nested::AsJson && nested::is_nested(&field.dtype) {
            return Ok(Field::new(field.name.as_str(), Type::Json));
        }
        sql_type(&field.dtype)
            .map(|ty| Field::new(field.name.as_str(), ty))
            .map_err(|error| error.at(format!("column {}", quote(&field.name))))
    };
    schema.iter_values().map(field).collect()
}

fn column(field: &Field, arrays: &[Box<dyn Arrow>]) -> Result<Array> {
    let arrays = arrays
        .iter()
        .map(|array| from_arrow(&**array))
        .chain([Ok(Builder::new(field.ty).finish())])
        .collect::<Result<Vec<_>>>();
    Ok(Array::concat(&arrays.map_err(|error| {
        error.at(format!("column {}", quote(&field.name)))
    })?))
}

fn footer_mismatch() -> holdfast_sql::Error {
    unreadable("the footer does not match the content")
}

/// The batches of a file.
pub type Batches<'a> = Box<dyn Iterator<Item = Result<Batch>> + 'a>;

/// Opens a file and returns its columns and rows. Each row group is read whole, within the memory budget. Nested
/// Parquet columns become JSON.
///
/// # Panics
/// Polars panics on some malformed files.
pub fn import<'a>(
    format: Exchange,
    mut file: impl Read + Seek + 'a,
    budget: &'a Budget,
) -> Result<(Vec<Field>, Batches<'a>)> {
    let of_arrow = |fields: &[Field], batch: RecordBatchT<Box<dyn Arrow>>| {
        let columns = fields
            .iter()
            .zip(batch.arrays())
            .map(|(field, array)| column(field, std::slice::from_ref(array)))
            .collect::<Result<_>>()?;
        Ok(Batch {
            rows: batch.height(),
            columns,
        })
    };
    match format {
        Exchange::Parquet => import_parquet(file, budget, Nested::AsJson),
        Exchange::ArrowFile => {
            let metadata = read::read_file_metadata(&mut file).map_err(unreadable)?;
            let fields = fields_of(&metadata.schema, Nested::Reject)?;
            Ok((
                fields.clone(),
                Box::new(
                    read::FileReader::new(file, metadata, None, None)
                        .map(move |batch| of_arrow(&fields, batch.map_err(unreadable)?)),
                ),
            ))
        }
        Exchange::ArrowStream => {
            let metadata = read::read_stream_metadata(&mut file).map_err(unreadable)?;
            let fields = fields_of(&metadata.schema, Nested::Reject)?;
            Ok((
                fields.clone(),
                Box::new(
                    read::StreamReader::new(file, metadata, None).map(move |state| {
                        match state.map_err(unreadable)? {
                            read::StreamState::Some(batch) => of_arrow(&fields, batch),
                            read::StreamState::Waiting => {
                                Err(unreadable("the end-of-stream marker is missing"))
                            }
                        }
                    }),
                ),
            ))
        }
    }
}

/// Opens a Parquet file, as [`import`] does.
pub fn import_parquet<'a>(
    mut file: impl Read + Seek + 'a,
    budget: &Budget,
    nested: Nested,
) -> Result<(Vec<Field>, Batches<'a>)> {
    let length = file.seek(SeekFrom::End(0))?;
    let metadata = read_metadata(&mut file).map_err(unreadable)?;
    let schema =
        infer_schema_with_options(&metadata, &Some(INT96_AS_MICROSECONDS)).map_err(unreadable)?;
    let fields = fields_of(&schema, nested)?;
    let mut memory = Reservation::new("reading a row group");
    let own = fields.clone();
    let budget = budget.clone();
    let batches = metadata
        .row_groups
        .into_iter()
        .filter(|group| group.num_rows() > 0)
        .map(move |group| {
            let rows = group.num_rows();
            let chunks = group.parquet_columns();
            let mut columns = Vec::new();
            let unpacked = chunks.iter().fold(0usize, |sum, chunk| {
                sum.saturating_add(chunk.uncompressed_size() as usize)
            });
            memory.resize(
                &budget,
                rows.saturating_mul(12 * chunks.len())
                    .saturating_add(unpacked),
            )?;
            let mut chunks = chunks.iter().map(|chunk| {
                let range = chunk.byte_range();
                if range.start > range.end || range.end > length {
                    return Err(footer_mismatch());
                }
                let mut bytes = vec![0; (range.end - range.start) as usize];
                file.seek(SeekFrom::Start(range.start))?;
                file.read_exact(&mut bytes)?;
                Ok((chunk, bytes))
            });
            for (written, field) in schema.iter_values().zip(&own) {
                if nested::is_nested(&written.dtype) {
                    columns.push(nested::decode(written, &mut chunks)?);
                    continue;
                }
                let (chunk, bytes) = (chunks.next().transpose()?)
                    .filter(|(chunk, _)| chunk.num_values() as usize == rows)
                    .ok_or_else(footer_mismatch)?;
                let mut written = as_stored(written, field);
                // An Arrow schema in the footer overrides the inferred unit.
                if let (PhysicalType::Int96, datatypes::ArrowDataType::Timestamp(unit, _)) =
                    (chunk.physical_type(), &mut written.dtype)
                {
                    *unit = datatypes::TimeUnit::Microsecond;
                }
                columns.push(column(field, &decode(bytes, chunk.into(), written, None)?)?);
            }
            if columns.len() == own.len() && columns.iter().all(|column| column.len() == rows) {
                Ok(Batch { rows, columns })
            } else {
                Err(unreadable("the columns have different lengths"))
            }
        });
    Ok((fields, Box::new(batches)))
}

/// Returns the field with the type that is stored in its pages.
fn as_stored(written: &datatypes::Field, field: &Field) -> datatypes::Field {
    let mut written = written.clone();
    // The pages decode to plain values, even if the writer held a dictionary array in memory.
    if let datatypes::ArrowDataType::Dictionary(..) = written.dtype {
        written.dtype = if field.ty.is_string() {
            datatypes::ArrowDataType::Utf8View
        } else {
            arrow_type(field.ty)
        };
        written.metadata = None;
    }
    // Parquet has no time type with a unit of seconds.
    if let datatypes::ArrowDataType::Time32(unit) = &mut written.dtype {
        *unit = datatypes::TimeUnit::Millisecond;
    }
    written
}

/// A buffer shared with a Polars writer, so that the output can be drained as it is written.
#[derive(Clone, Default)]
struct Shared(Arc<Mutex<Vec<u8>>>);

impl Write for Shared {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0
            .lock()
            .expect("no panic under this lock")
            .write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

enum Writer {
    Parquet(FileWriter<Shared>),
    Stream(write::StreamWriter<Shared>),
    File(write::FileWriter<Shared>),
}

/// A streaming file writer.
pub struct Exporter {
    fields: Vec<Field>,
    schema: Arc<ArrowSchema>,
    writer: Writer,
    written: Shared,
    waiting: Vec<Batch>,
}

impl Exporter {
    /// Starts a file with these columns, whose names must be unique.
    pub fn new(format: Exchange, fields: &[Field]) -> Result<Exporter> {
        let schema: ArrowSchema = fields
            .iter()
            .map(|field| {
                datatypes::Field::new(field.name.as_str().into(), arrow_type(field.ty), true)
            })
            .collect();
        let schema = Arc::new(schema);
        let written = Shared::default();
        let plain = write::WriteOptions { compression: None };
        let options = WriteOptions {
            statistics: StatisticsOptions::default(),
            version: Version::V1,
            compression: CompressionOptions::Snappy,
            data_page_size: None,
        };
        let writer = match format {
            Exchange::Parquet => FileWriter::try_new(written.clone(), (*schema).clone(), options)
                .map(Writer::Parquet),
            Exchange::ArrowFile => {
                write::FileWriter::try_new(written.clone(), schema.clone(), None, plain)
                    .map(Writer::File)
            }
            Exchange::ArrowStream => {
                let mut writer = write::StreamWriter::new(written.clone(), plain);
                writer.start(&schema, None).map(|()| Writer::Stream(writer))
            }
        };
        Ok(Exporter {
            fields: fields.to_vec(),
            schema,
            writer: writer.map_err(encode_error)?,
            written,
            waiting: Vec::new(),
        })
    }

    /// Adds a batch, or finishes the file if given `None`. Returns the next bytes of the file.
    pub fn write(&mut self, batch: Option<&Batch>) -> Result<Vec<u8>> {
        self.waiting
            .extend(batch.map(|batch| batch.clone().compact()));
        let (rows, size) = self.waiting.iter().fold((0, 0), |(rows, size), batch| {
            (rows + batch.rows, size + batch.size())
        });
        if rows > 0 && (batch.is_none() || rows >= GROUP.0 || size >= GROUP.1) {
            let all = Batch::concat(std::mem::take(&mut self.waiting));
            let arrays = all
                .columns
                .iter()
                .zip(&self.fields)
                .map(|(array, field)| to_arrow(array, field.ty))
                .collect::<Result<_>>()?;
            let group =
                RecordBatchT::try_new(rows, self.schema.clone(), arrays).map_err(encode_error)?;
            match &mut self.writer {
                Writer::Stream(writer) => writer.write(&group, None),
                Writer::File(writer) => writer.write(&group, None),
                Writer::Parquet(writer) => {
                    let encoding = |field: &Field| {
                        vec![if field.ty.is_integer() || field.ty.is_string() {
                            Encoding::RleDictionary
                        } else {
                            Encoding::Plain
                        }]
                    };
                    let chunks = row_group_iter(
                        group,
                        self.fields.iter().map(encoding).collect::<Vec<_>>().into(),
                        writer.parquet_schema().fields().to_vec(),
                        writer.options(),
                    );
                    writer.write(rows as u64, chunks)
                }
            }
            .map_err(encode_error)?;
        }
        match &mut self.writer {
            _ if batch.is_some() => Ok(()),
            Writer::Parquet(writer) => writer.end(Some(Vec::new())).map(drop),
            Writer::Stream(writer) => writer.finish(),
            Writer::File(writer) => writer.finish(),
        }
        .map_err(encode_error)?;
        Ok(std::mem::take(
            &mut self.written.0.lock().expect("no panic under this lock"),
        ))
    }
}
