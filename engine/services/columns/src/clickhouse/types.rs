//! ClickHouse's names of column types.

use holdfast_sql::{Field, SqlType, Subtype, Type};

/// Returns the ClickHouse name of a column's type.
pub(crate) fn type_name(field: &Field, ty: SqlType) -> String {
    match (ty.subtype, ty.element()) {
        (_, Some(element)) => format!("Array({})", scalar_name(element)),
        (Subtype::Map(key, value), _) => format!(
            "Map({}, {})",
            scalar_name(key.into()),
            scalar_name(value.into())
        ),
        _ if field.nullable => format!("Nullable({})", scalar_name(ty)),
        _ => scalar_name(ty),
    }
}

fn scalar_name(ty: SqlType) -> String {
    match ty.ty {
        _ if ty == SqlType::UINT64 => "UInt64".into(),
        Type::Decimal(precision, scale) => format!("Decimal({precision}, {scale})"),
        Type::Text | Type::Bytes | Type::Json | Type::Time | Type::Interval => "String".into(),
        Type::Uuid => "UUID".into(),
        Type::Date => "Date32".into(),
        Type::Timestamp => "DateTime64(6)".into(),
        Type::TimestampTz => "DateTime64(6, 'UTC')".into(),
        same => format!("{same:?}"),
    }
}
