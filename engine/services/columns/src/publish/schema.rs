//! Maps column types to those of Delta Lake.

use crate::api::{ColumnReply, TableReply};
use holdfast_sql::{Field, Type, parse_type, quote};
use serde_json::json;

/// Returns the type as which a column is published. A timestamp without a zone becomes UTC, because it would need a
/// newer protocol than many readers support.
fn published_type(column: &ColumnReply) -> Type {
    match parse_type(&column.ty).unwrap_or(Type::Text) {
        Type::Timestamp => Type::TimestampTz,
        Type::Uuid | Type::Json | Type::Time | Type::Interval => Type::Text,
        ty => ty,
    }
}

/// Returns the published columns of a table.
pub(crate) fn fields_of(table: &TableReply) -> Vec<Field> {
    let field = |column: &ColumnReply| Field::new(column.name.as_str(), published_type(column));
    table.columns.iter().map(field).collect()
}

/// Returns the SQL expressions that compute the published columns.
pub(crate) fn select_list(table: &TableReply) -> String {
    let expression = |column: &ColumnReply| {
        let name = quote(&column.name);
        match published_type(column) {
            Type::Text => format!("CAST({name} AS text) AS {name}"),
            Type::TimestampTz => format!("CAST({name} AS timestamptz) AS {name}"),
            _ => name.to_string(),
        }
    };
    Vec::from_iter(table.columns.iter().map(expression)).join(", ")
}

fn delta_type(ty: Type) -> String {
    match ty {
        Type::Decimal(precision, scale) => return format!("decimal({precision},{scale})"),
        Type::Bool => "boolean",
        Type::Int16 => "short",
        Type::Int32 => "integer",
        Type::Int64 => "long",
        Type::Float32 => "float",
        Type::Float64 => "double",
        Type::Bytes => "binary",
        Type::Date => "date",
        Type::Timestamp | Type::TimestampTz => "timestamp",
        Type::Text | Type::Uuid | Type::Json | Type::Time | Type::Interval => "string",
    }
    .to_owned()
}

/// Returns the `schemaString` of a Delta table.
pub(crate) fn schema_string(fields: &[Field]) -> String {
    let field = |field: &Field| json!({"name": field.name, "type": delta_type(field.ty), "nullable": true, "metadata": {}});
    json!({"type": "struct", "fields": Vec::from_iter(fields.iter().map(field))}).to_string()
}
