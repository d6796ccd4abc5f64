//! Binds the functions and operators that only PostgreSQL's dialect has, or that differ in it.

use super::{
    Planner,
    arguments::unnamed,
    arrays::element_of,
    build::{function_call, typed},
    coerce::is_untyped,
    invalid,
};
use crate::{
    Error, ErrorKind, Result, SqlType, Subtype, Type, Value,
    expr::{Arithmetic, Expr, Kind, Op},
    input::interval::{self, unit_name},
    list,
    parse::VARIADIC,
};
use sqlparser::ast::{self, FunctionArg, FunctionArgExpr, FunctionArguments};

/// The functions that take any number of arguments, which `VARIADIC` can supply as an array.
const VARIADIC_FUNCTIONS: &str = "concat concat_ws format num_nulls num_nonnulls json_build_array json_build_object json_extract_path json_extract_path_text";

/// Lets a cast to `numeric` drop the decimal places that rounding to `decimals` does not look at.
fn for_rounding(number: &Expr, decimals: i128) -> Option<Expr> {
    let Kind::Call(Op::Function(cast), arguments) = &number.kind else {
        return None;
    };
    let is_cast = matches!(cast.name(), "numeric" | "float_numeric");
    (is_cast && decimals < i128::from(number.ty.scale()))
        .then(|| function_call(":truncated_numeric", number.ty, arguments.clone()))
}

impl<'a> Planner<'a> {
    /// Returns `None` for a function that is the same in both dialects.
    pub(super) fn postgres_function(
        &mut self,
        name: &str,
        arguments: &[Expr],
    ) -> Result<Option<Expr>> {
        let mut all = arguments.to_vec();
        Ok(Some(match (name, arguments) {
            ("concat" | "concat_ws" | "format", [_, ..]) => {
                let shown = all
                    .into_iter()
                    .map(|value| self.shown(value))
                    .collect::<Result<_>>()?;
                self.listed(name, shown)?
            }
            ("octet_length", [text]) => {
                let text = self.padded(text.clone())?;
                self.listed(name, vec![text])?
            }
            ("greatest" | "least", _)
                if arguments
                    .iter()
                    .any(|value| value.subtype == Subtype::Jsonb) =>
            {
                return Err(Error::unsupported(format!("{name} of jsonb")));
            }
            ("round" | "trunc", [number, decimals @ ..])
                if let Some(decimals) = decimals
                    .first()
                    .map_or(Some(0), |decimals| decimals.value().map(Value::int))
                    && let Some(number) = for_rounding(number, decimals) =>
            {
                all[0] = number;
                self.listed(name, all)?
            }
            ("trim_scale", [number]) if number.ty.digits().is_some() => {
                let ty = Type::Decimal(Type::MAX_DIGITS, number.ty.scale());
                function_call(":trim_scale", ty, all)
            }
            ("regexp_replace", [_, _, _, start, ..]) if start.ty.is_integer() => {
                self.listed(":regexp_replace", all)?
            }
            ("float4" | "float8" | "int2" | "int4" | "text" | "bool" | "timestamptz", [value]) => {
                self.convert(value.clone(), crate::parse_type(name)?)?
            }
            ("array_fill", [value, _]) => {
                let (_, ty) = super::arrays::element_text(value.clone())?;
                typed(
                    ":array_fill",
                    ty,
                    vec![
                        value.clone(),
                        self.coerce(all.remove(1), SqlType::from(Type::Int32).array())?,
                    ],
                )
            }
            ("width_bucket", [value, bounds]) => {
                let arguments = self.with_element_type(bounds.clone(), vec![value.clone()])?;
                function_call(":array_bucket", Type::Int32, arguments)
            }
            (
                "substring" | "substr" | "btrim" | "ltrim" | "rtrim" | "strpos" | "overlay",
                [first, ..],
            ) if first.ty == Type::Bytes => self.listed(
                &format!(":bytea_{}", name.replace("substring", "substr")),
                all,
            )?,
            _ => {
                return match self.json_alias(name, arguments)? {
                    None => self.time_function(name, all),
                    found => Ok(found),
                };
            }
        }))
    }

    /// Binds the functions that implement an operator of `jsonb`.
    fn json_alias(&mut self, name: &str, arguments: &[Expr]) -> Result<Option<Expr>> {
        let symbol = match name {
            "jsonb_contains" => "@>",
            "jsonb_contained" => "<@",
            "jsonb_exists" => "?",
            "jsonb_exists_any" => "?|",
            "jsonb_exists_all" => "?&",
            "jsonb_concat" => "||",
            "jsonb_delete" => "-",
            "jsonb_delete_path" => "#-",
            "json_object" | "jsonb_object" => {
                let object = self.listed(":json_of_texts", arguments.to_vec())?;
                return self.convert(object, super::json::flavor(name)).map(Some);
            }
            _ => return Ok(None),
        };
        let [json, other] = arguments else {
            return Ok(None);
        };
        let json = self.coerce(json.clone(), SqlType::JSONB)?;
        self.json_operator(symbol, &json, other)
    }

    fn time_function(&mut self, name: &str, mut arguments: Vec<Expr>) -> Result<Option<Expr>> {
        let zone = Expr::text(self.zone.name());
        Ok(Some(match (name, arguments.len()) {
            ("to_char", 2) if !arguments[0].ty.is_number() => {
                let time = arguments.remove(0);
                let time = match time.ty {
                    Type::Interval | Type::Timestamp => time,
                    Type::Time => time.cast(Type::Interval),
                    _ => self.coerce(time, Type::TimestampTz)?,
                };
                self.listed(":format_time", vec![zone, time, arguments.remove(0)])?
            }
            ("to_date" | "to_timestamp", 2) => {
                arguments.insert(0, zone);
                self.listed(
                    if name == "to_date" {
                        ":parse_date"
                    } else {
                        ":parse_template"
                    },
                    arguments,
                )?
            }
            ("make_timestamptz", count @ (6 | 7)) => {
                let explicit_zone = (count == 7).then(|| arguments.remove(6));
                let local = self.listed("make_timestamp", arguments)?;
                match explicit_zone {
                    Some(zone) => self.listed(":make_timestamptz", vec![zone, local])?,
                    None => self.convert(local, Type::TimestampTz)?,
                }
            }
            ("timezone", 2) if arguments[0].ty == Type::Interval => {
                let offset = arguments.remove(0);
                let time = arguments.remove(0);
                // The conversions between the two types must not apply the session's zone.
                if time.ty == Type::Timestamp {
                    self.arithmetic(Arithmetic::Subtract, time, offset)?
                        .cast(Type::TimestampTz)
                } else {
                    let utc = self.coerce(time, Type::TimestampTz)?.cast(Type::Timestamp);
                    self.arithmetic(Arithmetic::Add, utc, offset)?
                }
            }
            _ => return Ok(None),
        }))
    }

    /// Binds `extract` for a date, a time or an interval.
    pub(super) fn extract_field(&mut self, unit: &str, time: Expr) -> Result<Expr> {
        let unit = unit.to_lowercase();
        let unit = unit_name(&unit).unwrap_or(&unit);
        if unit.starts_with("timezone") && time.ty == Type::TimestampTz {
            return Ok(self.in_zone(":zone_offset", Type::Int64, vec![Expr::text(unit), time]));
        }
        let time = if unit == "epoch" {
            time
        } else {
            self.local(time)
        };
        let has_fraction = matches!(unit, "second" | "millisecond" | "epoch");
        self.listed(
            if has_fraction {
                ":extract_seconds"
            } else {
                ":extract"
            },
            vec![Expr::text(unit), time],
        )
    }

    /// Restores the padding of a `char(n)`.
    pub(super) fn padded(&mut self, text: Expr) -> Result<Expr> {
        match text.subtype {
            Subtype::Char(1..) if !self.is_clickhouse() => {
                Ok(self.for_client(text)?.refined(Subtype::None))
            }
            _ => Ok(text),
        }
    }

    /// Converts a value to the text that a client would receive, which a cast does not give for all types.
    fn shown(&mut self, value: Expr) -> Result<Expr> {
        if value.ty != Type::Bool {
            return self.padded(value);
        }
        Ok(function_call(
            "left",
            Type::Text,
            vec![value.cast(Type::Text), Expr::int(1)],
        ))
    }

    /// Binds `<<` and `>>`. The result stays within the width of the left operand.
    pub(super) fn shift(&mut self, symbol: &str, left: Expr, right: Expr) -> Result<Expr> {
        let ty = match left.ty {
            Type::Int16 => Type::Int16,
            _ if left.fits_integer() => Type::Int32,
            _ => Type::Int64,
        };
        let arguments = vec![self.coerce(left, ty)?, self.coerce(right, Type::Int64)?];
        Ok(function_call(
            if symbol == "<<" {
                ":shift_left"
            } else {
                ":shift_right"
            },
            ty,
            arguments,
        ))
    }

    /// Binds `(start, end) OVERLAPS (start, end)`. An end may be given as an interval.
    pub(super) fn overlaps(&mut self, periods: [&'a ast::Expr; 2]) -> Result<Expr> {
        let mut bounds = Vec::new();
        for period in periods {
            let ast::Expr::Tuple(pair) = period else {
                return invalid("OVERLAPS requires two pairs of values");
            };
            let Ok([start, end]) = <[Expr; 2]>::try_from(self.exprs(pair)?) else {
                return invalid("OVERLAPS requires two pairs of values");
            };
            let end = if end.ty == Type::Interval {
                self.arithmetic(Arithmetic::Add, start.clone(), end)?
            } else {
                end
            };
            bounds.extend([start, end]);
        }
        let bounds = self.unify(bounds)?;
        match bounds[0].ty {
            Type::Date | Type::Time | Type::Timestamp | Type::TimestampTz => {
                Ok(function_call(":overlaps", Type::Bool, bounds))
            }
            other => {
                Err(ErrorKind::Type
                    .because(format!("OVERLAPS requires dates or times, not {other}")))
            }
        }
    }

    /// Binds a literal such as `INTERVAL '1 2:03' DAY TO MINUTE`. Returns `None` for any other interval.
    pub(super) fn qualified_interval(
        &mut self,
        written: &'a ast::Interval,
    ) -> Result<Option<Expr>> {
        let field = |field: &ast::DateTimeField| {
            let fields = ["year", "month", "day", "hour", "minute", "second"];
            fields
                .into_iter()
                .find(|name| field.to_string().eq_ignore_ascii_case(name))
        };
        let (Some(first), ast::Expr::Value(value)) = (
            written.leading_field.as_ref().and_then(field),
            &*written.value,
        ) else {
            return Ok(None);
        };
        let last = written.last_field.as_ref().map_or(Some(first), field);
        let (ast::Value::SingleQuotedString(text), Some(last)) = (&value.value, last) else {
            return Ok(None);
        };
        if self.is_clickhouse() || written.leading_precision.is_some() && first != "second" {
            return Ok(None);
        }

        let decimals = written
            .leading_precision
            .or(written.fractional_seconds_precision)
            .map_or(6, |decimals| decimals.min(6) as u32);
        let parts =
            interval::read(text, Some([first, last])).map(|parts| parts.truncated(last, decimals));
        let Some((parts, value)) = parts.and_then(|parts| Some((parts, parts.value()?))) else {
            return Err(ErrorKind::Value.because(format!(
                "\"{}\" is not a valid interval",
                crate::excerpt(text)
            )));
        };
        let subtype = if parts.is_in_hours() {
            Subtype::Hours
        } else {
            Subtype::None
        };
        Ok(Some(Expr::literal(Type::Interval, value).refined(subtype)))
    }

    /// Binds a call whose last argument is a constant `VARIADIC` array. Returns `None` for any other call.
    pub(super) fn variadic_call(
        &mut self,
        name: &str,
        written: &'a FunctionArguments,
    ) -> Result<Option<Expr>> {
        let FunctionArguments::List(list) = written else {
            return Ok(None);
        };
        let [
            leading @ ..,
            FunctionArg::Named {
                name: marker,
                arg: FunctionArgExpr::Expr(array),
                operator: _,
            },
        ] = &list.args[..]
        else {
            return Ok(None);
        };
        let plain = name.replace("jsonb", "json");
        if marker.value != VARIADIC
            || self.is_clickhouse()
            || !VARIADIC_FUNCTIONS.split(' ').any(|known| known == plain)
        {
            return Ok(None);
        }

        let mut arguments = self.exprs(unnamed(leading)?)?;
        let array = self.expr(array)?;
        let element = if is_untyped(&array) {
            Type::Text.into()
        } else {
            element_of(&array)?
        };
        match array.value() {
            None => return Err(Error::unsupported("a VARIADIC array that is not constant")),
            Some(Value::Null) if name == "format" => {}
            Some(Value::Null) => {
                let result = self.call(name, vec![Expr::text("null"); 2])?;
                return Ok(Some(Expr::null(result.ty).refined(result.subtype)));
            }
            Some(text) => {
                let values = list::read(element.ty, &text.text())?;
                arguments.extend(
                    values
                        .into_iter()
                        .map(|value| Expr::literal(element.ty, value)),
                );
            }
        }
        self.call(name, arguments).map(Some)
    }
}
