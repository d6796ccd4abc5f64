//! The names of types in PostgreSQL, ClickHouse and DuckDB.

use crate::{Error, ErrorKind, Result, SqlType, Subtype, Type};
use sqlparser::{
    ast::{ArrayElemTypeDef, DataType},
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
pub(crate) fn type_of(written: &DataType) -> Result<(SqlType, bool)> {
    match written {
        DataType::Nullable(inner) => return Ok((type_of(inner)?.0, true)),
        DataType::LowCardinality(inner) => return type_of(inner),
        DataType::Enum(..) => return Ok((Type::Text.into(), false)),
        DataType::Array(
            ArrayElemTypeDef::SquareBracket(element, _)
            | ArrayElemTypeDef::Qualified(element, _)
            | ArrayElemTypeDef::AngleBracket(element),
        ) => {
            return Ok((element_type(element)?.array(), false));
        }
        DataType::Map(key, value, _) => {
            return Ok((
                Type::Text.with(Subtype::Map(element_type(key)?.ty, element_type(value)?.ty)),
                false,
            ));
        }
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
    let name = format!("{name}{after}");
    if let Some(refined) = refined_type(&name, arguments) {
        return Ok((refined?, false));
    }
    let ty = match name.as_str() {
        "bool" | "boolean" => Type::Bool,
        "smallint" | "int2" | "tinyint" | "int16" | "uint8" | "utinyint" => Type::Int16,
        "int" | "integer" | "int4" | "int32" | "uint16" | "usmallint" | "mediumint" => Type::Int32,
        "bigint" | "int8" | "int64" | "uint32" | "uinteger" | "ubigint" | "xid" => Type::Int64,
        "hugeint" | "int128" => Type::Decimal(38, 0),
        "numeric" | "decimal" | "dec" if arguments.is_empty() => {
            return Ok((SqlType::NUMERIC, false));
        }
        "numeric" | "decimal" | "dec" => {
            decimal(arguments.split(',').next(), arguments.split(',').nth(1))?
        }
        "decimal32" => decimal(Some("9"), Some(arguments))?,
        "decimal64" => decimal(Some("18"), Some(arguments))?,
        "decimal128" => decimal(Some("38"), Some(arguments))?,
        "real" | "float4" | "float32" => Type::Float32,
        "float" | "float8" | "float64" | "double" | "double precision" => Type::Float64,
        "text" | "string" | "name" | "fixedstring" => Type::Text,
        "bytea" | "blob" | "binary" | "varbinary" => Type::Bytes,
        "uuid" => Type::Uuid,
        "json" => Type::Json,
        "date" | "date32" => Type::Date,
        "time" | "time without time zone" => Type::Time,
        "datetime32" | "datetime64" if arguments.trim_end_matches('\'').ends_with("utc") => {
            Type::TimestampTz
        }
        "datetime32" | "datetime64" if arguments.contains(char::is_alphabetic) => {
            return Err(Error::unsupported(
                "a column with a time zone other than UTC",
            ));
        }
        "timestamp" | "timestamp without time zone" | "datetime" | "datetime64" => Type::Timestamp,
        "timestamptz" | "timestamp with time zone" => Type::TimestampTz,
        "interval" => Type::Interval,
        _ => return Err(Error::unsupported(format!("type {written}"))),
    };
    Ok((ty.into(), false))
}

fn element_type(written: &DataType) -> Result<SqlType> {
    let (element, _) = type_of(written)?;
    if element.subtype.is_composite() {
        Err(Error::unsupported("an array with several dimensions"))
    } else {
        Ok(element)
    }
}

/// Returns the type with this name, if it has a subtype.
fn refined_type(name: &str, arguments: &str) -> Option<Result<SqlType>> {
    const MAX_LENGTH: u32 = 10 << 20;
    let length =
        |default| match arguments.trim().parse() {
            _ if arguments.is_empty() || arguments == "max" => Ok(default),
            Ok(length @ 1..=MAX_LENGTH) => Ok(length),
            _ => Err(ErrorKind::Invalid
                .because(format!("the length of {name} must be 1 to {MAX_LENGTH}"))),
        };
    Some(match name {
        "varchar" | "character varying" | "char varying" | "nvarchar" => {
            length(0).map(|length| Type::Text.with(Subtype::Varchar(length)))
        }
        "char" | "character" | "bpchar" => {
            length((name != "bpchar").into()).map(|length| Type::Text.with(Subtype::Char(length)))
        }
        "uint64" => Ok(SqlType::UINT64),
        "oid" | "jsonb" | "int2vector" | "regclass" | "regtype" | "regproc" | "regnamespace" => {
            Ok(SqlType::all().find(|ty| ty.in_postgres().1 == name)?)
        }
        _ => return None,
    })
}
