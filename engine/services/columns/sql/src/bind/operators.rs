//! Operators, and the types of their results.

use super::{
    Planner,
    calls::planned,
    coerce::{is_open, narrowest},
};
use crate::{
    Error, ErrorKind, Result, Type, Value,
    eval::{Pattern, Syntax},
    expr::{Arithmetic, Comparison, Expr, Op},
    parse::{DISTINCT, NOT_DISTINCT},
    time::Interval,
};
use sqlparser::ast::BinaryOperator;
use std::sync::Arc;

pub(super) fn comparison_of(op: &BinaryOperator) -> Option<Comparison> {
    Some(match op {
        BinaryOperator::Eq => Comparison::Equal,
        BinaryOperator::NotEq => Comparison::NotEqual,
        BinaryOperator::Lt => Comparison::Less,
        BinaryOperator::LtEq => Comparison::LessOrEqual,
        BinaryOperator::Gt => Comparison::Greater,
        BinaryOperator::GtEq => Comparison::GreaterOrEqual,
        _ => return None,
    })
}

impl Planner<'_> {
    pub(super) fn operator(
        &mut self,
        left: Expr,
        op: &BinaryOperator,
        right: Expr,
    ) -> Result<Expr> {
        let symbol = match op {
            BinaryOperator::PGCustomBinaryOperator(parts) => {
                parts.last().cloned().unwrap_or_default()
            }
            other => other.to_string(),
        };
        let (is_negated, symbol) = symbol
            .strip_prefix('!')
            .map_or((false, &*symbol), |symbol| (true, symbol));
        let result = match symbol {
            "+" => self.arithmetic(Arithmetic::Add, left, right),
            "-" => self.arithmetic(Arithmetic::Subtract, left, right),
            "*" => self.arithmetic(Arithmetic::Multiply, left, right),
            "/" if self.is_clickhouse() && left.ty.is_integer() => {
                self.arithmetic(Arithmetic::Divide, left.cast(Type::Float64), right)
            }
            "/" => self.arithmetic(Arithmetic::Divide, left, right),
            "%" => self.arithmetic(Arithmetic::Remainder, left, right),
            "=" => self.compare(Comparison::Equal, left, right),
            DISTINCT => self.not_distinct(left, right).map(Expr::not),
            NOT_DISTINCT => self.not_distinct(left, right),
            "^" => self.call("power", vec![left, right]),
            "&" => self.call("bitand", vec![left, right]),
            "|" => self.call("bitor", vec![left, right]),
            "||" => self.call(":concatenation", vec![left, right]),
            "->" | "->>" => self.convert(left, Type::Json).and_then(|json| {
                self.call(
                    if symbol == "->" {
                        ":member"
                    } else {
                        ":member_text"
                    },
                    vec![json, right],
                )
            }),
            "~" => self.matches(left, right, Syntax::Regex),
            "~*" => self
                .call(":concatenation", vec![Expr::text("(?i)"), right])
                .and_then(|pattern| self.matches(left, pattern, Syntax::Regex)),
            "~~" => self.matches(left, right, Syntax::Like(Some('\\'))),
            "~~*" => self.matches(left, right, Syntax::LikeIgnoringCase(Some('\\'))),
            _ => Err(Error::unsupported(format!("operator {op}"))),
        }?;
        Ok(if is_negated { result.not() } else { result })
    }

    fn not_distinct(&mut self, one: Expr, other: Expr) -> Result<Expr> {
        let both_null = Expr::test(
            Op::And,
            vec![one.clone().is_null(), other.clone().is_null()],
        );
        Ok(Expr::test(
            Op::Coalesce,
            vec![self.compare(Comparison::Equal, one, other)?, both_null],
        ))
    }

    pub(super) fn matches(&mut self, text: Expr, pattern: Expr, syntax: Syntax) -> Result<Expr> {
        let (text, pattern) = (
            self.coerce(text, Type::Text)?,
            self.coerce(pattern, Type::Text)?,
        );
        let name = match (pattern.value(), syntax) {
            (Some(source @ Value::Text(_)), _) => {
                return Ok(Expr::test(
                    Op::Matches(Arc::new(Pattern::new(&source.text(), syntax)?)),
                    vec![text],
                ));
            }
            (_, Syntax::Regex) => "regexp_like",
            (_, Syntax::Like(Some('\\'))) => ":like",
            (_, Syntax::LikeIgnoringCase(Some('\\'))) => ":ilike",
            _ if pattern.columns().is_empty() => return Ok(Expr::null(Type::Bool)),
            _ => {
                return Err(Error::unsupported("ESCAPE with a non-constant pattern"));
            }
        };
        self.call(name, vec![text, pattern])
    }

    /// Infers the type of an untyped operand from the other operand.
    fn operand(&mut self, operand: Expr, op: Arithmetic, other: Type) -> Result<Expr> {
        let text = operand
            .value()
            .filter(|value| !value.is_null())
            .map(|value| value.text().into_owned());
        let ty = match (other, op, &text) {
            _ if !is_open(&operand) => return Ok(operand),
            (Type::Decimal(..) | Type::Text, _, Some(text))
                if let Ok((ty, _)) = Type::read_number(text) =>
            {
                ty
            }
            (Type::Text, ..) | (Type::Interval, Arithmetic::Multiply | Arithmetic::Divide, _) => {
                Type::Float64
            }
            (Type::Date, _, Some(text)) if text.parse::<i64>().is_ok() => Type::Int64,
            (Type::Date | Type::Time | Type::Timestamp | Type::TimestampTz, _, Some(text))
                if other.read(text).is_err() && Interval::read(text).is_some() =>
            {
                Type::Interval
            }
            (Type::Date, Arithmetic::Add, _) => Type::Int64,
            (Type::Time | Type::Timestamp | Type::TimestampTz, Arithmetic::Add, _) => {
                Type::Interval
            }
            _ if other.is_integer() => Type::Int64,
            _ => other,
        };
        self.convert(operand, ty)
    }

    pub(super) fn arithmetic(&mut self, op: Arithmetic, left: Expr, right: Expr) -> Result<Expr> {
        use {Arithmetic::*, Type::*};
        let left = self.operand(left, op, right.ty)?;
        let right = self.operand(right, op, left.ty)?;
        let plain = |ty, left, right| Expr::call(Op::Arithmetic(op), ty, vec![left, right]);
        let is_moment = |ty: Type| ty == Date || ty.is_timestamp();
        Ok(match (left.ty, op, right.ty) {
            (one, _, other) if one.is_number() && other.is_number() => numbers(op, left, right),
            (Date, Add | Subtract, days) if days.is_integer() => plain(Date, left, right),
            (Date, Subtract, Date) => plain(Int64, left, right),
            (Interval, Add | Subtract, Interval) => plain(Interval, left, right),
            (Time, Subtract, Time) => planned(":since", Interval, vec![left, right]),
            (one, Subtract, other) if is_moment(one) && is_moment(other) => {
                planned(":since", Interval, self.unify(vec![left, right])?)
            }
            (Date, Add, Time) => self.call(":after", vec![left, right.cast(Interval)])?,
            (one, Add, Interval) if is_moment(one) || one == Time => self.call(
                if one == Time { ":time_after" } else { ":after" },
                vec![left, right],
            )?,
            (one, Subtract, Interval) if is_moment(one) || one == Time => {
                let earlier = Expr::call(
                    Op::Arithmetic(Subtract),
                    Interval,
                    vec![Expr::literal(Interval, 0), right],
                );
                self.arithmetic(Add, left, earlier)?
            }
            (Interval, Multiply, factor) if factor.is_number() => {
                self.call(":times", vec![left, right])?
            }
            (Interval, Divide, divisor) if divisor.is_number() => self.call(
                ":times",
                vec![left, numbers(Divide, Expr::literal(Float64, 1.0), right)],
            )?,
            (factor, Multiply, Interval) if factor.is_number() => {
                self.arithmetic(op, right, left)?
            }
            (one, Add, other)
                if one.is_integer() && other == Date
                    || one == Interval && (is_moment(other) || other == Time) =>
            {
                self.arithmetic(op, right, left)?
            }
            (one, _, other) => {
                return Err(ErrorKind::Type.because(format!(
                    "operator does not exist: {one} {} {other}; use CAST",
                    op.symbol()
                )));
            }
        })
    }
}

/// Builds a numeric operation. Integers yield a `bigint`. Decimals stay exact, except that division yields a
/// floating-point number.
pub(super) fn numbers(op: Arithmetic, left: Expr, right: Expr) -> Expr {
    let call = |ty, left, right| Expr::call(Op::Arithmetic(op), ty, vec![left, right]);
    let scaled = |side: Expr, scale| match narrowest(&side).digits() {
        Some((whole, own)) if own != scale => side.cast(Type::decimal(whole, scale)),
        _ => side,
    };
    match (
        op,
        narrowest(&left).digits().zip(narrowest(&right).digits()),
    ) {
        _ if left.ty.is_integer() && right.ty.is_integer() => call(Type::Int64, left, right),
        (Arithmetic::Multiply, Some((one, other))) if one.1 + other.1 <= Type::MAX_DIGITS - 8 => {
            call(Type::decimal(one.0 + other.0, one.1 + other.1), left, right)
        }
        (Arithmetic::Add | Arithmetic::Subtract | Arithmetic::Remainder, Some((one, other))) => {
            let scale = one.1.max(other.1);
            call(
                Type::decimal(one.0.max(other.0) + 1, scale),
                scaled(left, scale),
                scaled(right, scale),
            )
        }
        // Integers are exact as floats, so 0.30 / 0.10 is computed as 30 / 10.
        (Arithmetic::Divide, Some(_)) if left.ty.scale().abs_diff(right.ty.scale()) <= 9 => {
            let scale = left.ty.scale().max(right.ty.scale());
            let whole = |side: Expr| {
                let factor = Expr::int(10i64.pow((scale - side.ty.scale()).into()));
                let (op, ty) = (
                    Op::Arithmetic(Arithmetic::Multiply),
                    Type::decimal(Type::MAX_DIGITS, 0),
                );
                Expr::call(op, ty, vec![side, factor]).cast(Type::Float64)
            };
            call(Type::Float64, whole(left), whole(right))
        }
        _ => call(
            Type::Float64,
            left.cast(Type::Float64),
            right.cast(Type::Float64),
        ),
    }
}
