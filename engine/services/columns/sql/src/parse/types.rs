//! The names of types in PostgreSQL, ClickHouse and DuckDB.

use crate::{Error, ErrorKind, Result, Type};
use sqlparser::{
    ast::DataType,
    tokenizer::{Token, TokenWithSpan},
};

/// Rewrites ClickHouse's `DateTime('UTC')`, which the parser does not support, so that it parses as a custom type.
pub(super) fn respell(tokens: &mut [TokenWithSpan]) {
    for at in 2..tokens.len() {
        if matches!(
            (&tokens[at - 2].token, &tokens[at - 1].token, &tokens[at].token),
            (Token::Word(name), Token::LParen, Token::SingleQuotedString(_)) if name.value == "DateTime"
        ) {
            tokens[at - 2].token = Token::make_word("datetime32", None);
        }
    }
}

/// Returns the type, and whether it is written as `Nullable(...)`.
pub(crate) fn type_of(written: &DataType) -> Result<(Type, bool)> {
    match written {
        DataType::Nullable(inner) => return Ok((type_of(inner)?.0, true)),
        DataType::LowCardinality(inner) => return type_of(inner),
        DataType::Enum(..) => return Ok((Type::Text, false)),
        _ => {}
    }
    let text = written
        .to_string()
        .to_lowercase()
        .replace("pg_catalog.", "")
        .replace('"', "");
    let (name, rest) = text.split_once('(').unwrap_or((&text, ")"));
    let (arguments, after) = rest.rsplit_once(')').unwrap_or_default();
    let decimal = |precision: Option<&str>, scale: Option<&str>| {
        let digits = precision
            .unwrap_or_default()
            .trim()
            .parse()
            .ok()
            .zip(scale.unwrap_or("0").trim().parse().ok());
        let digits = digits.filter(|(precision, scale)| {
            (1..=Type::MAX_DIGITS).contains(precision) && scale <= precision
        });
        let (precision, scale) = digits.ok_or_else(|| {
            ErrorKind::Unsupported.because(format!(
                "type {written} is not supported: decimal precision must be 1 to 38 digits"
            ))
        })?;
        Ok::<_, Error>(Type::Decimal(precision, scale))
    };
    let ty = match format!("{name}{after}").as_str() {
        "bool" | "boolean" => Type::Bool,
        "smallint" | "int2" | "tinyint" | "int16" | "uint8" | "utinyint" => Type::Int16,
        "int" | "integer" | "int4" | "int32" | "uint16" | "usmallint" | "mediumint" => Type::Int32,
        "bigint" | "int8" | "int64" | "uint32" | "uint64" | "uinteger" | "ubigint" | "oid" => Type::Int64,
        "hugeint" | "int128" => Type::Decimal(38, 0),
        "numeric" | "decimal" | "dec" if arguments.is_empty() => Type::NUMERIC,
        "numeric" | "decimal" | "dec" => decimal(arguments.split(',').next(), arguments.split(',').nth(1))?,
        "decimal32" => decimal(Some("9"), Some(arguments))?,
        "decimal64" => decimal(Some("18"), Some(arguments))?,
        "decimal128" => decimal(Some("38"), Some(arguments))?,
        "real" | "float4" | "float32" => Type::Float32,
        "float" | "float8" | "float64" | "double" | "double precision" => Type::Float64,
        "text" | "string" | "varchar" | "char" | "character" | "character varying" | "bpchar" | "nvarchar" | "name" | "fixedstring" => Type::Text,
        "bytea" | "blob" | "binary" | "varbinary" => Type::Bytes,
        "uuid" => Type::Uuid,
        "json" | "jsonb" => Type::Json,
        "date" | "date32" => Type::Date,
        "time" | "time without time zone" => Type::Time,
        "datetime32" | "datetime64" if arguments.trim_end_matches('\'').ends_with("utc") => Type::TimestampTz,
        "datetime32" | "datetime64" if arguments.contains(char::is_alphabetic) => return Err(Error::unsupported("a column with a time zone other than UTC")),
        "timestamp" | "timestamp without time zone" | "datetime" | "datetime64" => Type::Timestamp,
        "timestamptz" | "timestamp with time zone" => Type::TimestampTz,
        "interval" => Type::Interval,
        "serial" | "bigserial" | "smallserial" => return Err(ErrorKind::Unsupported.because(format!("type {written} is not supported: use bigint and supply the values, or use the _row column"))),
        _ => return Err(Error::unsupported(format!("type {written}"))),
    };
    Ok((ty, false))
}
