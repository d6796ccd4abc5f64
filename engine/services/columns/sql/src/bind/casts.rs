//! Explicit type conversions, and the conversion of results for output.

use super::{Planner, build::function_call, coerce::is_untyped};
use crate::{
    Error, ErrorKind, Result, SqlType, Subtype, Type, Value,
    convert::{can_cast, cast_value},
    expr::{Expr, Kind, Op},
    input::{has_own_syntax, interval},
    parse::type_of,
    time::Interval,
};
use sqlparser::ast::DataType;

/// The representation of a float that is cast to `numeric`.
const FLOAT_DIGITS: Type = Type::Decimal(Type::MAX_DIGITS, 18);

fn cannot_cast<T>(from: SqlType, to: SqlType) -> Result<T> {
    Err(ErrorKind::Type.because(format!("cannot cast {from} to {to}")))
}

/// Reports the error of a call with constant arguments now, instead of when it is evaluated.
fn checked(call: Expr, argument_is_constant: bool) -> Result<Expr> {
    if argument_is_constant {
        call.constant()?;
    }
    Ok(call)
}

impl Planner<'_> {
    /// Binds `CAST`.
    pub(super) fn cast(&mut self, expr: Expr, written: &DataType) -> Result<Expr> {
        let to = type_of(written)?.0;
        let from = expr.sql_type();
        let ty = to.ty;
        let is_whole = ty.is_integer() || to == SqlType::UINT64;
        match expr.value() {
            _ if self.is_clickhouse() && is_whole && expr.ty.is_number() => self
                .call("trunc", vec![expr])
                .and_then(|integer| self.convert(integer, to)),
            _ if let DataType::Timestamp(Some(precision @ ..6), _)
            | DataType::Time(Some(precision @ ..6), _) = written
                && !self.is_clickhouse() =>
            {
                let unit = Expr::int(10i64.pow(6 - *precision as u32));
                Ok(function_call(
                    ":round_time",
                    ty,
                    vec![self.convert(expr, to)?, unit],
                ))
            }
            _ if to != SqlType::NUMERIC => {
                let converted = self.convert(expr, to)?;
                Ok(if converted.subtype == Subtype::Widened {
                    converted.refined(Subtype::None)
                } else {
                    converted
                })
            }
            _ if !self.is_clickhouse() => self.cast_to_numeric(expr),
            // A cast to `numeric` without a precision keeps the digits of the value.
            Some(text @ Value::Text(_)) if is_untyped(&expr) => Type::read_number(&text.text())
                .and_then(|(ty, value)| self.cast(Expr::literal(ty, value), written)),
            _ => self.convert(
                expr,
                from.ty
                    .digits()
                    .map_or(ty, |(integer, scale)| Type::decimal(integer, scale)),
            ),
        }
    }

    /// Binds a cast to `numeric` without a precision, which keeps the digits of the value.
    fn cast_to_numeric(&mut self, expr: Expr) -> Result<Expr> {
        match (expr.value(), expr.ty.digits()) {
            _ if expr.subtype == Subtype::Numeric => Ok(expr),
            (_, Some((integer_digits, scale))) => {
                self.convert(expr, Type::decimal(integer_digits, scale))
            }
            (Some(text @ Value::Text(_)), _) if expr.ty == Type::Text => {
                let (ty, value) = Type::read_decimal(&text.text())?;
                Ok(Expr::literal(ty, value))
            }
            _ if expr.ty.is_float() => {
                let is_constant = expr.value().is_some();
                checked(
                    function_call(":float_numeric", FLOAT_DIGITS, vec![expr])
                        .refined(Subtype::Numeric),
                    is_constant,
                )
            }
            _ => self.convert(expr, SqlType::NUMERIC),
        }
    }

    /// Converts as `CAST` does.
    pub(super) fn convert(&mut self, expr: Expr, to: impl Into<SqlType>) -> Result<Expr> {
        let from = expr.sql_type();
        let to = to.into();
        match &expr.kind {
            Kind::Parameter(number) if is_untyped(&expr) => {
                // The name of an object is sent as text.
                let sent = if to.subtype.is_object_name() {
                    from
                } else {
                    to.unbounded()
                };
                self.parameters[*number] = sent.ty;
                self.parameter_subtypes.insert(*number, sent.subtype);
            }
            Kind::Literal(Value::Null) => {}
            _ if from == to => return Ok(expr),
            _ if to.subtype != Subtype::None && to.subtype != Subtype::Widened => {
                return Ok(self.convert_to_subtype(expr, to)?.refined(to.subtype));
            }
            _ => {
                let plain = self.without_subtype(expr, to)?;
                return self.convert_plain(plain, to.ty);
            }
        }
        let cast = expr.cast(to.ty);
        Ok(
            if to.subtype == Subtype::None && cast.subtype == Subtype::Widened {
                cast
            } else {
                cast.refined(to.subtype)
            },
        )
    }

    /// Converts a value without a subtype.
    fn convert_plain(&mut self, expr: Expr, ty: Type) -> Result<Expr> {
        if !can_cast(expr.ty, ty) {
            return cannot_cast(expr.sql_type(), ty.into());
        }
        if expr.ty == Type::Text && has_own_syntax(ty) && !self.is_clickhouse() {
            let is_hours = ty == Type::Interval
                && is_untyped(&expr)
                && expr
                    .value()
                    .is_some_and(|text| interval::is_in_hours(&text.text()));
            let value = match expr.value() {
                Some(text @ Value::Text(_)) => {
                    Expr::literal(ty, self.zone.read_postgres(ty, &text.text())?)
                }
                _ => self.in_zone(":read_postgres", ty, vec![expr]),
            };
            return Ok(value.refined(if is_hours {
                Subtype::Hours
            } else {
                Subtype::None
            }));
        }
        if let Some(cast) = self.zoned_cast(&expr, ty) {
            return checked(cast, expr.value().is_some());
        }
        let Some(value) = expr.value() else {
            return Ok(expr.cast(ty));
        };
        let subtype = match ty {
            Type::Int64 if expr.fits_integer() => Subtype::Widened,
            Type::Interval if is_untyped(&expr) && Interval::is_in_hours(&value.text()) => {
                Subtype::Hours
            }
            _ => Subtype::None,
        };
        Ok(Expr::literal(ty, cast_value(value.clone(), expr.ty, ty)?).refined(subtype))
    }

    /// Returns a value of a plain type that can be converted to `to` in its place.
    fn without_subtype(&mut self, expr: Expr, to: SqlType) -> Result<Expr> {
        let from = expr.sql_type();
        let is_text = to.ty == Type::Text;
        let plain = match from.subtype {
            Subtype::Widened => return Ok(expr),
            Subtype::Vector if is_text => {
                self.call("array_to_string", vec![expr, Expr::text(" ")])?
            }
            Subtype::Record if to.ty != Type::Json => {
                return Err(Error::unsupported("a row value outside a JSON function"));
            }
            Subtype::Array(_) | Subtype::Map(..) if is_text && self.is_clickhouse() => {
                function_call(":clickhouse_text", Type::Text, vec![expr])
            }
            Subtype::Array(_) | Subtype::OidArray | Subtype::Map(..) | Subtype::Vector
                if !is_text =>
            {
                return cannot_cast(from, to);
            }
            Subtype::Hours if is_text => function_call(":hours_text", Type::Text, vec![expr]),
            Subtype::Numeric if is_text && !self.is_clickhouse() => {
                function_call(":numeric_text", Type::Text, vec![expr])
            }
            // The column itself still has its tags, so this cast must not be optimized away.
            Subtype::Numeric => Expr::call(Op::Cast, from.ty, vec![expr]),
            Subtype::Jsonb if to.ty.is_number() || to.ty == Type::Bool => {
                let text = function_call(":json_scalar", Type::Text, vec![expr]);
                if to.ty.is_integer() {
                    text.cast(Type::NUMERIC)
                } else {
                    text
                }
            }
            subtype if subtype.is_object_name() && is_text => self.object_name_of(expr)?,
            _ => expr,
        };
        Ok(plain.refined(Subtype::None))
    }

    /// Converts to the representation of a subtype.
    fn convert_to_subtype(&mut self, expr: Expr, to: SqlType) -> Result<Expr> {
        let from = expr.sql_type();
        let is_constant = expr.value().is_some();
        let is_text = from.ty == Type::Text && !from.subtype.is_composite();
        match to.subtype {
            Subtype::Array(_) | Subtype::OidArray | Subtype::Vector | Subtype::Map(..) => {
                let is_possible = match (from.element(), to.element()) {
                    (Some(from), Some(to)) => can_cast(from.ty, to.ty),
                    _ => {
                        is_text
                            || from.ty == Type::Json
                            || matches!(
                                (from.subtype, to.subtype),
                                (Subtype::Map(..), Subtype::Map(..))
                            )
                    }
                };
                if !is_possible {
                    return cannot_cast(from, to);
                }
                let expr = if to.subtype == Subtype::Array(Type::NUMERIC) && !self.is_clickhouse() {
                    function_call(":numeric_elements", expr.ty, vec![expr])
                } else {
                    expr
                };
                checked(
                    function_call(
                        ":array_cast",
                        Type::Text,
                        vec![expr, Expr::text("{}").refined(to.subtype)],
                    ),
                    is_constant,
                )
            }
            Subtype::Jsonb => checked(
                function_call(":jsonb", Type::Json, vec![self.convert(expr, Type::Json)?]),
                is_constant,
            ),
            Subtype::Varchar(length) | Subtype::Char(length) => {
                let mut text = self.convert(expr, Type::Text)?;
                if length > 0 {
                    text = function_call("left", Type::Text, vec![text, Expr::int(length.into())]);
                }
                let is_trimmed = matches!(from.subtype, Subtype::Char(_)) && length == 0;
                Ok(if matches!(to.subtype, Subtype::Char(_)) && !is_trimmed {
                    function_call("rtrim", Type::Text, vec![text])
                } else {
                    text
                })
            }
            Subtype::Numeric if !self.is_clickhouse() => {
                let plain = if from.subtype == Subtype::Numeric {
                    expr
                } else {
                    self.without_subtype(expr, to)?
                };
                let may_round = plain.ty == Type::Text
                    || plain.ty.is_float()
                    || plain.ty.scale() > to.ty.scale();
                if may_round {
                    checked(function_call(":numeric", to.ty, vec![plain]), is_constant)
                } else if plain.ty.digits().is_some() {
                    checked(plain.rescaled(to.ty), is_constant)
                } else {
                    self.convert(plain, to.ty)
                }
            }
            Subtype::UInt64 => {
                let number = self.convert(expr, to.ty)?;
                checked(function_call(":unsigned", to.ty, vec![number]), is_constant)
            }
            subtype if subtype.is_object_name() && is_text => {
                checked(self.object_id_of(expr, subtype)?, is_constant)
            }
            Subtype::Record => cannot_cast(from, to),
            _ => self.convert(expr, to.ty),
        }
    }

    /// Converts a result to the form in which a client receives it.
    pub(super) fn for_client(&mut self, expr: Expr) -> Result<Expr> {
        match expr.subtype {
            Subtype::Char(length @ 1..) if !self.is_clickhouse() => {
                let subtype = expr.subtype;
                Ok(
                    function_call("rpad", Type::Text, vec![expr, Expr::int(length.into())])
                        .refined(subtype),
                )
            }
            // ClickHouse shows no trailing zeros.
            Subtype::Numeric if self.is_clickhouse() => {
                let ty = expr.ty;
                self.convert(expr, ty)
            }
            Subtype::Record | Subtype::Vector => self.convert(expr, Type::Text),
            Subtype::Map(..) if !self.is_clickhouse() => self.call("to_json", vec![expr]),
            subtype if subtype.is_object_name() => self.convert(expr, Type::Text),
            _ => Ok(expr),
        }
    }
}
