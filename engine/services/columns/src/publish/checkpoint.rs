//! Converts between the actions of a Delta log, as JSON, and a checkpoint, as Parquet.

use bytes::Bytes;
use parquet::{
    basic::{Compression, ConvertedType, Repetition},
    column::writer::ColumnWriter,
    data_type::ByteArray,
    errors::Result,
    file::{
        properties::WriterProperties,
        reader::{FileReader, SerializedFileReader},
        writer::SerializedFileWriter,
    },
    record::{Field, Row},
    schema::{parser::parse_message_type, types::Type},
};
use serde_json::{Value, json};
use std::sync::Arc;

/// The actions and fields that a publisher writes. `MAP` stands for a map from strings to strings.
const SCHEMA: &str = "message checkpoint {
    optional group txn { optional binary appId (UTF8); optional int64 version; }
    optional group add {
        optional binary path (UTF8); optional group partitionValues MAP optional int64 size;
        optional int64 modificationTime; optional boolean dataChange; optional binary stats (UTF8); optional group tags MAP
    }
    optional group remove { optional binary path (UTF8); optional int64 deletionTimestamp; optional boolean dataChange; }
    optional group metaData {
        optional binary id (UTF8); optional binary name (UTF8); optional binary description (UTF8);
        optional group format { optional binary provider (UTF8); optional group options MAP }
        optional binary schemaString (UTF8);
        optional group partitionColumns (LIST) { repeated group list { optional binary element (UTF8); } }
        optional group configuration MAP optional int64 createdTime;
    }
    optional group protocol { optional int32 minReaderVersion; optional int32 minWriterVersion; }
}";
const MAP: &str = "(MAP) { repeated group key_value { required binary key (UTF8); optional binary value (UTF8); } }";

/// The values of one leaf column, with Parquet's levels.
#[derive(Default)]
struct Leaf {
    values: Vec<Value>,
    definition_levels: Vec<i16>,
    repetition_levels: Vec<i16>,
}

/// Adds the value of a field to its leaves, and advances `leaves` past them. No repeated field contains another.
fn shred(ty: &Type, value: &Value, (definition, repetition): (i16, i16), leaves: &mut &mut [Leaf]) {
    let is_optional = ty.get_basic_info().repetition() == Repetition::OPTIONAL;
    let definition = definition + i16::from(is_optional && !value.is_null());
    if ty.is_primitive() {
        let leaf = leaves.split_off_first_mut().expect("a leaf per column");
        leaf.values
            .extend((!value.is_null()).then(|| value.clone()));
        leaf.definition_levels.push(definition);
        leaf.repetition_levels.push(repetition);
        return;
    }
    if ty.get_basic_info().converted_type() == ConvertedType::NONE {
        for field in ty.get_fields() {
            shred(
                field,
                &value[field.name()],
                (definition, repetition),
                leaves,
            );
        }
        return;
    }

    let entry = &ty.get_fields()[0];
    let own = leaves.split_off_mut(..entry.get_fields().len());
    let own = own.expect("a leaf per column");
    let items: Vec<Value> = match value {
        Value::Object(map) => map
            .iter()
            .map(|(key, value)| json!({"key": key, "value": value}))
            .collect(),
        Value::Array(list) => list.iter().map(|item| json!({"element": item})).collect(),
        _ => Vec::new(),
    };
    if items.is_empty() {
        shred(
            entry,
            &Value::Null,
            (definition, repetition),
            &mut &mut *own,
        );
    }
    for (index, item) in items.iter().enumerate() {
        let levels = (definition + 1, i16::from(index > 0));
        shred(entry, item, levels, &mut &mut *own);
    }
}

pub(super) fn encode(actions: &[Value]) -> Result<Vec<u8>> {
    let schema = Arc::new(parse_message_type(&SCHEMA.replace("MAP", MAP))?);
    let properties = WriterProperties::builder()
        .set_compression(Compression::SNAPPY)
        .set_dictionary_enabled(false);
    let mut file =
        SerializedFileWriter::new(Vec::new(), schema.clone(), properties.build().into())?;

    let mut leaves = Vec::new();
    leaves.resize_with(file.schema_descr().num_columns(), Leaf::default);
    for action in actions {
        let mut rest = &mut leaves[..];
        for field in schema.get_fields() {
            shred(field, &action[field.name()], (0, 0), &mut rest);
        }
    }

    let mut group = file.next_row_group()?;
    for leaf in leaves {
        let mut column = group.next_column()?.expect("a column per leaf");
        write_leaf(column.untyped(), &leaf)?;
        column.close()?;
    }
    group.close()?;
    file.into_inner()
}

fn write_leaf(writer: &mut ColumnWriter<'_>, leaf: &Leaf) -> Result<usize> {
    let definition_levels = Some(&leaf.definition_levels[..]);
    let repetition_levels = Some(&leaf.repetition_levels[..]);
    let values = leaf.values.iter();
    let integers = values.clone().filter_map(Value::as_i64);
    match writer {
        ColumnWriter::BoolColumnWriter(writer) => {
            let values = Vec::from_iter(values.filter_map(Value::as_bool));
            writer.write_batch(&values, definition_levels, repetition_levels)
        }
        ColumnWriter::Int32ColumnWriter(writer) => {
            let values = Vec::from_iter(integers.map(|number| number as i32));
            writer.write_batch(&values, definition_levels, repetition_levels)
        }
        ColumnWriter::Int64ColumnWriter(writer) => writer.write_batch(
            &Vec::from_iter(integers),
            definition_levels,
            repetition_levels,
        ),
        ColumnWriter::ByteArrayColumnWriter(writer) => {
            let values = Vec::from_iter(values.filter_map(Value::as_str).map(ByteArray::from));
            writer.write_batch(&values, definition_levels, repetition_levels)
        }
        _ => unreachable!("the schema has no other types"),
    }
}

/// Reads a checkpoint of any writer.
pub(super) fn decode(parquet: Bytes) -> Result<Vec<Value>> {
    let file = SerializedFileReader::new(parquet)?;
    let rows = file.get_row_iter(None)?;
    rows.map(|row| Ok(object(&row?))).collect()
}

fn object(row: &Row) -> Value {
    let fields = row.get_column_iter();
    let present = fields.filter(|(_, field)| **field != Field::Null);
    present
        .map(|(name, field)| (name.clone(), to_json(field)))
        .collect()
}

fn to_json(field: &Field) -> Value {
    match field {
        Field::Bool(value) => json!(value),
        Field::Int(number) => json!(number),
        Field::Long(number) => json!(number),
        Field::Str(text) => json!(text),
        Field::Group(row) => object(row),
        Field::ListInternal(list) => list.elements().iter().map(to_json).collect(),
        Field::MapInternal(map) => {
            let entry = |(key, value): &(Field, Field)| {
                Some((to_json(key).as_str()?.to_owned(), to_json(value)))
            };
            map.entries().iter().filter_map(entry).collect()
        }
        _ => Value::Null,
    }
}
