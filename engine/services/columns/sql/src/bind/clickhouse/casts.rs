//! ClickHouse's conversions, which truncate and wrap around where PostgreSQL's round or fail.

use super::{
    super::{Planner, build::function_call, coerce::is_untyped},
    expr::{flag, null_with, number_text},
};
use crate::{
    Result, SqlType, Subtype, Type, Value,
    expr::{Arithmetic, Expr},
    parse::type_of,
    time::Interval,
};
use sqlparser::ast::{self, DataType};
use std::ops::RangeInclusive;

/// Returns the range of the integer type with this lowercase name.
fn integer_range(name: &str) -> Option<RangeInclusive<i128>> {
    let (is_signed, bits) = match name {
        "int8" | "tinyint" => (true, 8),
        "int16" | "smallint" => (true, 16),
        "int32" | "int" | "integer" | "mediumint" => (true, 32),
        "int64" | "bigint" => (true, 64),
        "uint8" => (false, 8),
        "uint16" => (false, 16),
        "uint32" => (false, 32),
        "uint64" => (false, 64),
        _ => return None,
    };
    let min = if is_signed { -(1 << (bits - 1)) } else { 0 };
    Some(min..=min + (1 << bits) - 1)
}

fn is_number(name: &str) -> bool {
    integer_range(name).is_some() || name.starts_with("float")
}

/// Calls a function that takes a value and the bounds of an integer type, and returns that type.
fn with_range(function: &str, value: Expr, range: &RangeInclusive<i128>) -> Expr {
    let ty = if Type::Int64.holds(*range.end()) {
        Type::Int64.into()
    } else {
        SqlType::UINT64
    };
    let [min, max] =
        [range.start(), range.end()].map(|bound| Expr::literal(ty.ty, Value::Int(*bound)));
    function_call(function, ty.ty, vec![value, min, max]).refined(ty.subtype)
}

impl<'a> Planner<'a> {
    /// Binds an expression, but keeps all digits of a numeric literal, as ClickHouse does when it knows the target type.
    pub(in crate::bind) fn exact_expr(&mut self, written: &'a ast::Expr) -> Result<Expr> {
        if self.is_clickhouse() && number_text(written).is_some() {
            self.value(written)
        } else {
            self.expr(written)
        }
    }

    /// Drops the digits for which a column has no room.
    pub(in crate::bind) fn truncated_for(&mut self, value: Expr, column: Type) -> Result<Expr> {
        if self.is_clickhouse() && column == Type::Timestamp {
            return self.in_utc(value);
        }
        let is_number = value.ty.is_number() || is_untyped(&value) && column.scale() > 0;
        if !self.is_clickhouse() || !is_number || column.digits().is_none() {
            return Ok(value);
        }
        self.truncated(value, column)
    }

    /// Converts a string literal to a time. PostgreSQL would ignore its offset from UTC.
    pub(super) fn in_utc(&mut self, value: Expr) -> Result<Expr> {
        if !is_untyped(&value) {
            return Ok(value);
        }
        Ok(self
            .convert(value, Type::TimestampTz)?
            .cast(Type::Timestamp))
    }

    /// Prepares the conversion to an exact type, so that it does not round.
    fn truncated(&mut self, value: Expr, to: Type) -> Result<Expr> {
        let value = match value.value() {
            Some(text @ Value::Text(_))
                if let Ok((ty, number)) = Type::read_number(&text.text()) =>
            {
                Expr::literal(ty, number)
            }
            None if value.ty == Type::Text && to.scale() < Type::NARROW_DIGITS => {
                value.cast(Type::Decimal(Type::MAX_DIGITS, Type::NARROW_DIGITS))
            }
            _ => value,
        };
        if value.ty.is_float() {
            Ok(function_call(":truncated_float", to, vec![value]))
        } else if value.ty.scale() > to.scale() {
            self.call("trunc", vec![value, Expr::int(to.scale().into())])
        } else {
            Ok(value)
        }
    }

    pub(super) fn clickhouse_cast(
        &mut self,
        written: &'a ast::Expr,
        target: &DataType,
    ) -> Result<Expr> {
        let (to, is_nullable) = type_of(target)?;
        let mut target = target;
        while let DataType::Nullable(inner) | DataType::LowCardinality(inner) = target {
            target = inner;
        }
        let text = target.to_string().to_lowercase();
        let (name, arguments) = text.split_once('(').unwrap_or((&text, ""));

        let value = match to.ty {
            Type::Decimal(..) => self.exact_expr(written)?,
            _ => self.expr(written)?,
        };
        let mut converted = match name {
            _ if value.value().is_some_and(Value::is_null) => self.convert(value, to)?,
            _ if is_nullable && let Some(parsed) = self.parsed_number(name, &value)? => parsed,
            _ if integer_range(name).is_some() => self.convert_to_integer(value, name)?,
            _ if matches!(to.ty, Type::Decimal(..)) => {
                let has_precision = !arguments.is_empty() || name.contains("int");
                let ty = if has_precision {
                    to.ty
                } else {
                    Type::Decimal(10, 0)
                };
                let number = self.truncated(flag(value), ty)?;
                self.convert(number, ty)?
            }
            "float" => self.convert(value, Type::Float32)?,
            "datetime" | "datetime32" | "timestamp" => self.convert_to_time(value, 0)?.cast(to.ty),
            "datetime64" => {
                let digits = arguments.get(..1).and_then(|digit| digit.parse().ok());
                self.convert_to_time(value, digits.unwrap_or(3))?
                    .cast(to.ty)
            }
            "string" | "text" | "varchar" | "char" => self.convert_to_text(value)?,
            "fixedstring" | "enum" | "enum8" | "enum16" => {
                self.reject(format!("CAST to {target}"))?;
                self.cast(value, target)?
            }
            _ => self.cast(value, target)?,
        };
        converted.nullable |= is_nullable;
        Ok(converted)
    }

    /// Binds `toInt32`, `toInt32OrNull`, `toInt32OrZero` and the like. `target` is the name without `to`.
    pub(super) fn conversion(&mut self, target: &str, value: Expr) -> Result<Option<Expr>> {
        if let Some(name) = target.strip_suffix("ornull") {
            return self.parsed(name, value);
        }
        if let Some(name) = target.strip_suffix("orzero") {
            let Some(parsed) = self.parsed(name, value.clone())? else {
                return Ok(None);
            };
            let result = match name {
                "date32" => self.coalesce(vec![parsed, Expr::text("1900-01-01")])?,
                _ => self.or_zero(parsed)?,
            };
            return Ok(Some(null_with(&value, result)));
        }
        if value.nullable
            && let Some(parsed) = self.parsed_number(target, &value)?
        {
            return Ok(Some(parsed));
        }

        Ok(Some(match target {
            _ if integer_range(target).is_some() => self.convert_to_integer(value, target)?,
            "string" => self.convert_to_text(value)?,
            "datetime" => self.convert_to_time(value, 0)?,
            "float32" | "float64" | "uuid" | "date" | "date32" => {
                self.check_not_enum(&value)?;
                self.convert(value, crate::parse_type(target)?)?
            }
            _ => return Ok(None),
        }))
    }

    /// Converts text to a `Nullable` number, which is null if the text is invalid. Returns `None` for other types.
    fn parsed_number(&mut self, name: &str, value: &Expr) -> Result<Option<Expr>> {
        if value.ty != Type::Text || !is_number(name) {
            return Ok(None);
        }
        self.parsed(name, value.clone())
    }

    /// Parses text. The result is null if that fails.
    fn parsed(&mut self, name: &str, text: Expr) -> Result<Option<Expr>> {
        if is_number(name) {
            self.check_not_enum(&text)?;
        }
        let (function, ty) = match name {
            _ if let Some(range) = integer_range(name) => {
                let text = self.coerce(text, Type::Text)?;
                return Ok(Some(with_range(":parse_integer", text, &range)));
            }
            "float32" => (":parse_float", Type::Float32),
            "float64" => (":parse_float", Type::Float64),
            "date" | "date32" => (":parse_time", Type::Date),
            "datetime" => (":parse_time", Type::Timestamp),
            "uuid" => return self.call("touuidornull", vec![text]).map(Some),
            _ => return Ok(None),
        };
        let text = self.coerce(text, Type::Text)?;
        Ok(Some(function_call(function, ty, vec![text])))
    }

    fn check_not_enum(&self, value: &Expr) -> Result<()> {
        match value.subtype {
            Subtype::Enum { .. } => self.reject("converting an Enum to its number"),
            _ => Ok(()),
        }
    }

    fn convert_to_integer(&mut self, value: Expr, name: &str) -> Result<Expr> {
        self.check_not_enum(&value)?;
        let range = integer_range(name).expect("it is an integer type");
        let number = match value.ty {
            ty if ty.is_number() => value,
            ty if ty.is_timestamp() => self.call("tounixtimestamp", vec![value])?,
            Type::Date => {
                self.arithmetic(Arithmetic::Subtract, value, Expr::literal(Type::Date, 0))?
            }
            Type::Text => function_call(
                ":read_integer",
                Type::Decimal(Type::MAX_DIGITS, 0),
                vec![value],
            ),
            _ => self.convert(value, Type::Int64)?,
        };

        // A signed target that is at least as wide needs no function.
        let is_within =
            number.ty.is_integer() && *range.start() < 0 && !number.ty.holds(range.end() + 1);
        Ok(if is_within {
            number.cast(Type::Int64)
        } else {
            with_range(":wrapped_integer", number, &range)
        })
    }

    /// Converts to a time with this many digits after the second.
    pub(super) fn convert_to_time(&mut self, value: Expr, digits: u32) -> Result<Expr> {
        let time = if value.ty.is_number() && digits == 0 {
            // As a float, a number out of range is an error instead of wrapping around.
            let seconds = with_range(
                ":wrapped_integer",
                value.cast(Type::Float64),
                &(0..=u32::MAX.into()),
            );
            self.call("to_timestamp", vec![seconds])?
        } else if value.ty.is_number() {
            self.call("to_timestamp", vec![value])?
        } else {
            self.convert(value, Type::TimestampTz)?
        };
        let step = Interval {
            months: 0,
            micros: 10_i64.pow(6 - digits.min(6)),
        };
        let arguments = vec![
            time.cast(Type::Timestamp),
            Expr::literal(Type::Interval, step),
        ];
        self.call(":start_of_interval", arguments)
    }

    pub(super) fn convert_to_text(&mut self, value: Expr) -> Result<Expr> {
        match value.ty {
            Type::Float32 | Type::Float64 | Type::Decimal(..) => {
                Ok(function_call(":number_text", Type::Text, vec![value]))
            }
            Type::TimestampTz => self.convert(value.cast(Type::Timestamp), Type::Text),
            _ => self.convert(value, Type::Text),
        }
    }
}
