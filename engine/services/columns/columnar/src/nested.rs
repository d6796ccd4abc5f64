//! Reads the list and struct columns of Parquet files as JSON.

use crate::{
    arrow::{from_arrow, sql_type},
    error::unreadable,
    file::pages,
};
use holdfast_sql::{Array, Builder, Result, Type, Value};
use polars_arrow::{
    array::{Array as Arrow, FixedSizeListArray, ListArray, MapArray, StructArray},
    datatypes::{ArrowDataType as Of, Field},
};
use polars_parquet::{
    parquet::metadata::ColumnChunkMetadata,
    read::{column_iter_to_arrays, n_columns},
};

pub(crate) fn is_nested(of: &Of) -> bool {
    matches!(
        of.to_storage(),
        Of::List(_) | Of::LargeList(_) | Of::FixedSizeList(..) | Of::Struct(_) | Of::Map(..)
    )
}

/// Decodes a nested column, consuming one column chunk per leaf.
pub(crate) fn decode<'a>(
    field: &Field,
    chunks: impl Iterator<Item = Result<(&'a ColumnChunkMetadata, Vec<u8>)>>,
) -> Result<Array> {
    let mut leaves = Vec::new();
    let mut types = Vec::new();
    for chunk in chunks.take(n_columns(&field.dtype)) {
        let (chunk, bytes) = chunk?;
        types.push(&chunk.descriptor().descriptor.primitive_type);
        leaves.push(pages(bytes.into(), chunk.into()));
    }
    let (arrays, _) =
        column_iter_to_arrays(leaves, types, field.clone(), None).map_err(unreadable)?;
    let mut texts = Builder::new(Type::Json);
    let mut text = Vec::new();
    for array in &arrays {
        for row in 0..array.len() {
            if array.is_null(row) {
                texts.push(&Value::Null);
                continue;
            }
            text.clear();
            write_all(&*array.sliced(row, 1), &mut text)?;
            texts.push_text(&text);
        }
    }
    Ok(texts.finish())
}

/// Writes the elements of an array with commas between them.
fn write_all(array: &dyn Arrow, out: &mut Vec<u8>) -> Result<()> {
    let plain = if is_nested(array.dtype()) {
        None
    } else {
        Some((from_arrow(array)?, sql_type(array.dtype())?))
    };
    for row in 0..array.len() {
        out.extend((row > 0).then_some(b','));
        match &plain {
            Some((values, ty)) => write_value(&values.get(row), *ty, out),
            None if array.is_null(row) => out.extend(b"null"),
            None => write_nested(array, row, out)?,
        }
    }
    Ok(())
}

fn write_nested(array: &dyn Arrow, row: usize, out: &mut Vec<u8>) -> Result<()> {
    let any = array.as_any();
    if let Some(structure) = any.downcast_ref::<StructArray>() {
        out.push(b'{');
        for (at, (field, values)) in (structure.fields().iter().zip(structure.values())).enumerate()
        {
            out.extend((at > 0).then_some(b','));
            write_text(&field.name, out);
            out.push(b':');
            write_all(&*values.sliced(row, 1), out)?;
        }
        out.push(b'}');
        return Ok(());
    }
    macro_rules! first_of {
        ($($list:ty),+) => { None$(.or_else(|| any.downcast_ref::<$list>().map(|list| list.value(row))))+ };
    }
    let elements = first_of!(ListArray<i64>, ListArray<i32>, FixedSizeListArray, MapArray)
        .ok_or_else(|| unreadable("unknown list layout"))?;
    out.push(b'[');
    write_all(&*elements, out)?;
    out.push(b']');
    Ok(())
}

/// Writes a value. JSON has no NaN or infinity, so NaN becomes null and infinity a number that overflows any float.
fn write_value(value: &Value, ty: Type, out: &mut Vec<u8>) {
    match value {
        Value::Null => out.extend(b"null"),
        Value::Float(number) if number.is_nan() => out.extend(b"null"),
        Value::Float(f64::INFINITY) => out.extend(b"1e999"),
        Value::Float(f64::NEG_INFINITY) => out.extend(b"-1e999"),
        _ if ty.is_number() || ty == Type::Bool => ty.write(value, out),
        _ => write_text(&ty.show(value), out),
    }
}

fn write_text(text: &str, out: &mut Vec<u8>) {
    out.push(b'"');
    for byte in text.bytes() {
        match byte {
            b'"' | b'\\' => out.extend([b'\\', byte]),
            ..b' ' => out.extend(format!("\\u{byte:04x}").bytes()),
            _ => out.push(byte),
        }
    }
    out.push(b'"');
}
