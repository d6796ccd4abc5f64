//! Writes columns as an uncompressed Parquet file with one row group.

use super::{Cells, Named};
use parquet::{
    basic::{ConvertedType, Repetition, Type as PhysicalType},
    data_type::{ByteArray, ByteArrayType, DataType, Int64Type},
    errors::ParquetError,
    file::writer::{SerializedColumnWriter, SerializedFileWriter},
    schema::types::Type,
};
use std::sync::Arc;

/// Encodes columns of equal length.
pub(super) fn encode(columns: &[Named]) -> Result<Vec<u8>, ParquetError> {
    let fields = columns.iter().map(field).collect::<Result<_, _>>()?;
    let schema = Type::group_type_builder("records")
        .with_fields(fields)
        .build()?;
    let mut file = SerializedFileWriter::new(Vec::new(), Arc::new(schema), Arc::default())?;

    let mut row_group = file.next_row_group()?;
    for (_, cells) in columns {
        let column = row_group.next_column()?.expect("the schema has the column");
        match cells {
            Cells::Text(cells) => {
                write_column::<ByteArrayType, _>(column, cells, |text| {
                    ByteArray::from(text.as_str())
                })?;
            }
            Cells::Numbers(cells) => {
                write_column::<Int64Type, _>(column, cells, |number| number.cast_signed())?;
            }
        }
    }
    row_group.close()?;
    file.into_inner()
}

fn field((name, cells): &Named) -> Result<Arc<Type>, ParquetError> {
    let (physical, converted) = match cells {
        Cells::Text(_) => (PhysicalType::BYTE_ARRAY, ConvertedType::UTF8),
        Cells::Numbers(_) => (PhysicalType::INT64, ConvertedType::UINT_64),
    };
    let field = Type::primitive_type_builder(name, physical)
        .with_repetition(Repetition::OPTIONAL)
        .with_converted_type(converted)
        .build()?;
    Ok(Arc::new(field))
}

fn write_column<D: DataType, T>(
    mut column: SerializedColumnWriter<'_>,
    cells: &[Option<T>],
    convert: impl Fn(&T) -> D::T,
) -> Result<(), ParquetError> {
    let values = Vec::from_iter(cells.iter().flatten().map(convert));
    // A definition level is 1 for a value, and 0 for a null.
    let levels = Vec::from_iter(cells.iter().map(|cell| i16::from(cell.is_some())));
    column
        .typed::<D>()
        .write_batch(&values, Some(&levels), None)?;
    column.close()
}
