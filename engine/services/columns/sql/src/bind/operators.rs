//! Operators, and the types of their results.

use super::{Planner, build::function_call, coerce::is_untyped, numbers::numbers};
use crate::{
    Error, ErrorKind, Result, Subtype, Type, Value,
    expr::{Arithmetic, Comparison, Expr, Kind, Op},
    input::interval,
    parse::{DISTINCT, NOT_DISTINCT},
    pattern::{Pattern, Syntax},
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
        if let Some(result) = self
            .json_operator(symbol, &left, &right)?
            .or(self.array_operator(symbol, &left, &right)?)
        {
            return Ok(result);
        }
        let result = match symbol {
            "+" => self.arithmetic(Arithmetic::Add, left, right),
            "-" => self.arithmetic(Arithmetic::Subtract, left, right),
            "*" => self.arithmetic(Arithmetic::Multiply, left, right),
            "/" if self.is_clickhouse() && left.ty.is_integer() => {
                self.arithmetic(Arithmetic::Divide, left.cast(Type::Float64), right)
            }
            "/" => self
                .arithmetic(Arithmetic::Divide, left, right)
                .map(|quotient| self.as_quotient(quotient)),
            "%" => self.arithmetic(Arithmetic::Remainder, left, right),
            "=" => self.compare(Comparison::Equal, left, right),
            DISTINCT => self.not_distinct(left, right).map(Expr::not),
            NOT_DISTINCT => self.not_distinct(left, right),
            "^" => self.call("power", vec![left, right]),
            "&" => self.call("bitand", vec![left, right]),
            "|" => self.call("bitor", vec![left, right]),
            "<<" | ">>" if !self.is_clickhouse() => self.shift(symbol, left, right),
            "||" if !self.is_clickhouse()
                && [&left, &right].iter().any(|side| side.ty == Type::Bytes)
                && [&left, &right]
                    .iter()
                    .all(|side| side.ty == Type::Bytes || is_untyped(side)) =>
            {
                Ok(function_call(
                    ":concatenation",
                    Type::Bytes,
                    self.unify(vec![left, right])?,
                ))
            }
            "||" => self.call(":concatenation", vec![left, right]),
            "<>" => self.compare(Comparison::NotEqual, left, right),
            "^@" => self.call("starts_with", vec![left, right]),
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

    /// Gives the result of a division its type in this dialect.
    pub(super) fn as_quotient(&self, quotient: Expr) -> Expr {
        match quotient.ty {
            Type::Decimal(..) if self.is_clickhouse() => quotient.cast(Type::Float64),
            _ => quotient,
        }
    }

    /// Builds an expression that uses a value several times. A random value is drawn only once.
    pub(super) fn reusing(
        &mut self,
        value: Expr,
        build: impl FnOnce(&mut Self, Expr) -> Result<Expr>,
    ) -> Result<Expr> {
        if !value.is_random() {
            return build(self, value);
        }
        let number = self.var_for("", &value).id;
        let body = build(
            self,
            Expr {
                kind: Kind::Operand(number),
                ..value
            },
        )?;
        Ok(Expr::call(Op::Let(number), body.ty, vec![value, body]))
    }

    fn not_distinct(&mut self, this: Expr, other: Expr) -> Result<Expr> {
        let both_null = Expr::test(
            Op::And,
            vec![this.clone().is_null(), other.clone().is_null()],
        );
        Ok(Expr::test(
            Op::Coalesce,
            vec![self.compare(Comparison::Equal, this, other)?, both_null],
        ))
    }

    pub(super) fn matches(&mut self, text: Expr, pattern: Expr, syntax: Syntax) -> Result<Expr> {
        let syntax = if syntax == Syntax::Regex && !self.is_clickhouse() {
            Syntax::Posix
        } else {
            syntax
        };
        let text = self.padded(text)?;
        let text = self.coerce(text, Type::Text)?;
        let pattern = self.coerce(pattern, Type::Text)?;
        let name = match (pattern.value(), syntax) {
            (Some(source @ Value::Text(_)), _) => {
                return Ok(Expr::test(
                    Op::Matches(Arc::new(Pattern::new(&source.text(), syntax)?)),
                    vec![text],
                ));
            }
            (_, Syntax::Regex | Syntax::Posix) => "regexp_like",
            (_, Syntax::Like(Some('\\'))) => ":like",
            (_, Syntax::LikeIgnoringCase(Some('\\'))) => ":ilike",
            _ if is_untyped(&pattern) => return Ok(Expr::null(Type::Bool)),
            _ => {
                return Err(Error::unsupported(
                    "ESCAPE or SIMILAR TO with a non-constant pattern",
                ));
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
            _ if !is_untyped(&operand) => return Ok(operand),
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
                if other.read(text).is_err()
                    && (Interval::read(text).is_some()
                        || !self.is_clickhouse() && interval::read(text, None).is_some()) =>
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
        if self.is_clickhouse()
            && let Some(result) = self.in_seconds(op, &left, &right)?
        {
            return Ok(result);
        }
        let plain = |ty, left, right| Expr::call(Op::Arithmetic(op), ty, vec![left, right]);
        let is_moment = |ty: Type| ty == Date || ty.is_timestamp();
        Ok(match (left.ty, op, right.ty) {
            (this, _, other) if this.is_number() && other.is_number() => numbers(op, left, right),
            (Date, Add | Subtract, days) if days.is_number() => {
                plain(Date, left, self.coerce(right, Int64)?)
            }
            (Date, Subtract, Date) => plain(Int64, left, right),
            (this, Add, Interval) if self.is_zoned(this) && right.subtype != Subtype::Hours => {
                self.in_zone(":after_local", this, vec![left, right])
            }
            (Interval, Add | Subtract, Interval) => plain(Interval, left, right),
            (Time, Subtract, Time) => {
                function_call(":since", Interval, vec![left, right]).refined(Subtype::Hours)
            }
            (this, Subtract, other) if is_moment(this) && is_moment(other) => {
                function_call(":since", Interval, self.unify(vec![left, right])?)
            }
            (Date, Add, Time) => self.call(":after", vec![left, right.cast(Interval)])?,
            (this, Add, Interval) if is_moment(this) || this == Time => self.call(
                if this == Time {
                    ":time_after"
                } else {
                    ":after"
                },
                vec![left, right],
            )?,
            (this, Subtract, Interval) if is_moment(this) || this == Time => {
                let earlier = Expr::call(
                    Op::Arithmetic(Subtract),
                    Interval,
                    vec![Expr::literal(Interval, 0).refined(Subtype::Hours), right],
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
            (this, Add, other)
                if this.is_number() && other == Date
                    || this == Interval && (is_moment(other) || other == Time) =>
            {
                self.arithmetic(op, right, left)?
            }
            (this, _, other) => {
                return Err(ErrorKind::Type.because(format!(
                    "operator does not exist: {this} {} {other}; use CAST",
                    op.symbol()
                )));
            }
        })
    }
}
