//! Literals, operators and predicates, where ClickHouse's meaning differs from PostgreSQL's.

use super::super::{
    Planner,
    build::function_call,
    coerce::{is_untyped, narrowest},
    expr::operands,
    invalid,
    operators::comparison_of,
};
use crate::{
    Error, ErrorKind, Result, SqlType, Subtype, Type, Value,
    expr::{Arithmetic, Comparison, Expr, Op},
    pattern::Syntax,
    time::{DAY, Interval},
};
use sqlparser::ast::{self, BinaryOperator, CastKind, UnaryOperator};

/// The maximum number of nodes in a bound expression.
const MAX_NODES: usize = 100_000;

/// Tests for null and NaN repeat their operand, so an expression can double in size at each level.
fn check_size(value: &Expr) -> Result<()> {
    let mut nodes = 0;
    let is_too_large = value.any(&mut |_| {
        nodes += 1;
        nodes > MAX_NODES
    });
    if is_too_large {
        return Err(ErrorKind::Limit
            .because("an expression is too complex; compute a part of it in a subquery"));
    }
    Ok(())
}

/// Converts a truth value to 0 or 1, which is what ClickHouse's predicates return.
pub(super) fn flag(value: Expr) -> Expr {
    if value.ty == Type::Bool {
        value.cast(Type::Int16)
    } else {
        value
    }
}

pub(super) fn nan() -> Expr {
    Expr::literal(Type::Float64, f64::NAN)
}

/// Tests that a float is not NaN, which the executor treats as equal to itself.
pub(super) fn is_not_nan(value: &Expr) -> Expr {
    let nan = Expr::literal(value.ty, f64::NAN);
    Expr::test(Op::Compare(Comparison::NotEqual), vec![value.clone(), nan])
}

/// Returns whether a value is a decimal in ClickHouse. Wide ones without a fraction stand for large integers.
pub(super) fn is_decimal(value: &Expr) -> bool {
    matches!(value.ty, Type::Decimal(precision, scale) if scale > 0 || precision < 19)
}

/// Returns a value that sorts as this one does in ClickHouse, which compares the second half of a UUID first.
pub(super) fn sortable(value: Expr) -> Expr {
    if value.ty == Type::Uuid {
        function_call(":uuid_order", Type::Text, vec![value])
    } else {
        value
    }
}

/// Returns the text of a numeric literal with its sign.
pub(super) fn number_text(written: &ast::Expr) -> Option<String> {
    let (sign, unsigned) = match written {
        ast::Expr::UnaryOp {
            op: UnaryOperator::Minus,
            expr,
        } => ("-", &**expr),
        _ => ("", written),
    };
    match unsigned {
        ast::Expr::Value(ast::ValueWithSpan {
            value: ast::Value::Number(digits, _),
            ..
        }) => Some(format!("{sign}{}", digits.replace('_', ""))),
        _ => None,
    }
}

/// Returns the value of a numeric literal that is not a 64-bit integer.
fn float_literal(written: &ast::Expr) -> Option<f64> {
    let text = number_text(written)?;
    let is_integer = text.parse::<i64>().is_ok() || text.parse::<u64>().is_ok();
    text.parse().ok().filter(|_| !is_integer)
}

fn is_predicate(written: &ast::Expr) -> bool {
    use ast::Expr::{
        AllOp, AnyOp, Between, BinaryOp, Exists, ILike, In, IsFalse, IsNotFalse, IsNotNull,
        IsNotTrue, IsNotUnknown, IsNull, IsTrue, IsUnknown, Like,
    };
    match written {
        BinaryOp { op, .. } => !matches!(op, BinaryOperator::And | BinaryOperator::Or),
        AllOp { .. } | AnyOp { .. } | Between { .. } | Exists { .. } => true,
        Like { .. } | ILike { .. } | In { .. } => true,
        IsNull(_) | IsNotNull(_) | IsUnknown(_) | IsNotUnknown(_) => true,
        IsTrue(_) | IsNotTrue(_) | IsFalse(_) | IsNotFalse(_) => true,
        _ => false,
    }
}

fn is_tuple(written: &ast::Expr) -> bool {
    matches!(written, ast::Expr::Tuple(_))
}

fn negated_if(is_negated: &bool, test: Expr) -> Expr {
    if *is_negated { test.not() } else { test }
}

/// Makes a result null where an operand is null.
pub(super) fn null_with(operand: &Expr, result: Expr) -> Expr {
    if operand.nullable {
        result.only_if(operand.clone().is_null().not())
    } else {
        result
    }
}

/// Doubles each backslash of a `LIKE` pattern that ClickHouse takes literally.
fn like_pattern(pattern: &str) -> String {
    let mut escaped = String::new();
    let mut letters = pattern.chars().peekable();
    while let Some(letter) = letters.next() {
        escaped.push(letter);
        if letter == '\\' {
            let special = letters.next_if(|next| matches!(next, '%' | '_' | '\\'));
            escaped.push(special.unwrap_or('\\'));
        }
    }
    escaped
}

impl Expr {
    /// Returns the predicate behind a 0 or 1, or else the expression itself.
    pub(in crate::bind) fn without_flag(self) -> Expr {
        match self.arguments_of(&Op::Cast) {
            Some([predicate]) if self.ty == Type::Int16 && predicate.ty == Type::Bool => {
                predicate.clone()
            }
            _ => self,
        }
    }
}

impl<'a> Planner<'a> {
    /// Binds an expression as ClickHouse does.
    pub(in crate::bind) fn clickhouse_expr(&mut self, written: &'a ast::Expr) -> Result<Expr> {
        let bound = match written {
            _ if let Some(number) = float_literal(written) => Expr::literal(Type::Float64, number),
            ast::Expr::Function(function) => self.clickhouse_call(function)?,
            ast::Expr::BinaryOp { left, op, right } => self.binary(written, left, op, right)?,
            ast::Expr::Cast {
                kind: CastKind::Cast | CastKind::DoubleColon,
                expr,
                data_type,
                format: None,
            } => self.clickhouse_cast(expr, data_type)?,
            _ if is_predicate(written) => self.clickhouse_predicate(written)?,
            _ => self.other_syntax(written)?,
        };
        check_size(&bound)?;
        Ok(if is_predicate(written) {
            flag(bound)
        } else {
            bound
        })
    }

    /// Rejects alternatives that ClickHouse combines in a `Variant`, where a `Float32` is shown with fewer digits.
    pub(in crate::bind) fn check_alternatives(&self, values: &[Expr]) -> Result<()> {
        // An `Int32` may stand for a wider type of ClickHouse, as the result of `length` does.
        let is_wide = |value: &Expr| {
            value.value().is_none()
                && matches!(value.ty, Type::Int32 | Type::Int64 | Type::Decimal(..))
        };
        if self.follows_clickhouse()
            && values.iter().any(|value| value.ty == Type::Float32)
            && values.iter().any(is_wide)
        {
            return self.reject("a choice between a Float32 and a wide integer or a decimal");
        }
        Ok(())
    }

    /// Prepares values for their conversion to a common type, where ClickHouse chooses a narrower one.
    pub(in crate::bind) fn with_narrow_types(&self, values: Vec<Expr>) -> Vec<Expr> {
        if !self.is_clickhouse() {
            return values;
        }
        let has = |ty| values.iter().any(|value| value.ty == ty);
        let first = values.iter().find(|value| !is_untyped(value));

        // Between `Bool` and the result of a predicate, the first value decides.
        let convert: fn(Expr) -> Expr = match first.map(|first| first.ty) {
            Some(Type::Bool) => |value| match value.value() {
                Some(Value::Int(0 | 1)) if value.ty.is_integer() => value.cast(Type::Bool),
                _ => value.without_flag(),
            },
            Some(ty) if ty.is_integer() && has(Type::Bool) => flag,
            _ if has(Type::Float32) => |value| {
                let is_small = |number: &Value| (-(1 << 15)..1 << 16).contains(&number.int());
                if value.ty == Type::Int16
                    || value.ty.is_integer() && value.value().is_some_and(is_small)
                {
                    return value.cast(Type::Float32);
                }
                value
            },
            _ => return values,
        };
        values.into_iter().map(convert).collect()
    }

    fn other_syntax(&mut self, written: &'a ast::Expr) -> Result<Expr> {
        match written {
            ast::Expr::UnaryOp {
                op: UnaryOperator::Not,
                expr,
            } => self.logical(&[expr], |mut operands| operands.remove(0).not()),
            ast::Expr::UnaryOp {
                op: UnaryOperator::Minus,
                expr,
            } if number_text(written).is_none() => {
                let value = flag(self.expr(expr)?);
                let ty = value.ty;
                let negated = self.clickhouse_arithmetic(Arithmetic::Multiply, value, Expr::int(-1))?;
                Ok(if ty.is_float() { negated.cast(ty) } else { negated })
            }
            ast::Expr::Position { expr, r#in } => {
                let arguments = self.exprs([&**r#in, &**expr])?;
                self.scalar_call("position", arguments)
            }
            ast::Expr::Extract { field, expr, .. } => {
                let time = self.expr(expr)?;
                self.scalar_call("date_part", vec![Expr::text(&field.to_string()), time])
            }
            ast::Expr::Overlay { .. } => {
                self.reject("OVERLAY")?;
                self.value(written)
            }
            ast::Expr::Value(literal) if matches!(literal.value, ast::Value::HexStringLiteral(_)) => {
                self.reject("a hexadecimal literal")?;
                self.value(written)
            }
            ast::Expr::Case {
                operand: Some(_),
                conditions,
                ..
            } if conditions.iter().any(|branch| {
                matches!(&branch.condition, ast::Expr::Value(literal) if literal.value == ast::Value::Null)
            }) =>
            {
                self.reject("CASE ... WHEN NULL")?;
                self.value(written)
            }
            _ => self.value(written),
        }
    }

    /// Binds `AND`, `OR` or `NOT`. The result is a `Bool` only if an operand is one.
    fn logical(
        &mut self,
        operands: &[&'a ast::Expr],
        combine: impl FnOnce(Vec<Expr>) -> Expr,
    ) -> Result<Expr> {
        let values = self.exprs(operands.iter().copied())?;
        let has_bool = values.iter().any(|value| value.ty == Type::Bool);
        let conditions = values.into_iter().map(|value| self.coerce_to_bool(value));
        let result = combine(conditions.collect::<Result<_>>()?);
        Ok(if has_bool { result } else { flag(result) })
    }

    fn binary(
        &mut self,
        written: &'a ast::Expr,
        left: &'a ast::Expr,
        op: &BinaryOperator,
        right: &'a ast::Expr,
    ) -> Result<Expr> {
        let arithmetic = match op {
            BinaryOperator::And => {
                return self.logical(&operands(written, op), |all| Expr::joined(Op::And, all));
            }
            BinaryOperator::Or => {
                return self.logical(&operands(written, op), |all| Expr::joined(Op::Or, all));
            }
            BinaryOperator::StringConcat => {
                let arguments = self.exprs([left, right])?;
                return self.scalar_call("concat", arguments);
            }
            BinaryOperator::Plus => Arithmetic::Add,
            BinaryOperator::Minus => Arithmetic::Subtract,
            BinaryOperator::Multiply => Arithmetic::Multiply,
            BinaryOperator::Divide => Arithmetic::Divide,
            BinaryOperator::Modulo => Arithmetic::Remainder,
            _ if let Some(comparison) = comparison_of(op).filter(|_| !is_tuple(left)) => {
                // ClickHouse would apply these to the result of the comparison.
                if matches!(
                    right,
                    ast::Expr::In { .. } | ast::Expr::Like { .. } | ast::Expr::ILike { .. }
                ) {
                    self.reject("IN or LIKE after a comparison without parentheses")?;
                }
                let left = self.expr(left)?;
                return self.compare_with(comparison, left, right);
            }
            _ => return self.value(written),
        };
        let left = self.expr(left)?;
        let right = self.expr(right)?;
        self.clickhouse_arithmetic(arithmetic, left, right)
    }

    fn compare_with(
        &mut self,
        comparison: Comparison,
        left: Expr,
        right: &'a ast::Expr,
    ) -> Result<Expr> {
        // An exact literal gives the same result, and can be tested against zone maps.
        let mut right = if is_decimal(&left) {
            self.exact_expr(right)?
        } else {
            self.expr(right)?
        };
        let mut left = left;
        if left.ty.is_number() || right.ty.is_number() {
            left = flag(left);
            right = flag(right);
        }
        if left.ty == Type::Timestamp {
            right = self.in_utc(right)?;
        }
        if !matches!(comparison, Comparison::Equal | Comparison::NotEqual) {
            self.check_ordered(&left)?;
            self.check_ordered(&right)?;
            if left.ty == Type::Uuid || right.ty == Type::Uuid {
                left = sortable(self.convert(left, Type::Uuid)?);
                right = sortable(self.convert(right, Type::Uuid)?);
            }
        }

        // NaN is the largest value for the executor, but in ClickHouse only `!=` holds for it.
        let may_be_nan = |side: &Expr| {
            side.ty.is_float()
                && !side.is_random()
                && side.value().is_none_or(|value| value.float().is_nan())
        };
        let suspect = match comparison {
            Comparison::Greater | Comparison::GreaterOrEqual => Some(&left),
            Comparison::Less | Comparison::LessOrEqual => Some(&right),
            Comparison::Equal | Comparison::NotEqual => may_be_nan(&right).then_some(&left),
        };
        let Some(guard) = suspect.filter(|side| may_be_nan(side)).map(is_not_nan) else {
            return self.compare(comparison, left, right);
        };
        let test = self.compare(comparison, left, right)?;
        Ok(match comparison {
            Comparison::NotEqual => Expr::test(Op::Or, vec![test, guard.not()]),
            _ => Expr::test(Op::And, vec![test, guard]),
        })
    }

    fn clickhouse_predicate(&mut self, written: &'a ast::Expr) -> Result<Expr> {
        match written {
            ast::Expr::Between {
                expr,
                negated,
                low,
                high,
            } if !is_tuple(expr) => {
                let value = self.expr(expr)?;
                self.reusing(value, |planner, value| {
                    // A negated comparison differs from the opposite one for NaN.
                    let (connective, with_low, with_high) = if *negated {
                        (Op::Or, Comparison::Less, Comparison::Greater)
                    } else {
                        (Op::And, Comparison::GreaterOrEqual, Comparison::LessOrEqual)
                    };
                    let low = planner.compare_with(with_low, value.clone(), low)?;
                    let high = planner.compare_with(with_high, value, high)?;
                    Ok(Expr::test(connective, vec![low, high]))
                })
            }
            ast::Expr::In {
                expr,
                target: ast::InTarget::List(list),
                negated,
                global: _,
            } => Ok(negated_if(negated, self.in_list(expr, list)?)),
            ast::Expr::In {
                expr,
                target: ast::InTarget::Subquery(subquery),
                negated,
                global: _,
            } => Ok(negated_if(negated, self.in_subquery(expr, subquery)?)),
            ast::Expr::Like {
                negated,
                any: false,
                expr,
                pattern,
                escape_char: None,
            } => Ok(negated_if(
                negated,
                self.like(expr, pattern, Syntax::Like(Some('\\')))?,
            )),
            ast::Expr::ILike {
                negated,
                any: false,
                expr,
                pattern,
                escape_char: None,
            } => {
                let syntax = Syntax::LikeIgnoringCase(Some('\\'));
                Ok(negated_if(negated, self.like(expr, pattern, syntax)?))
            }
            _ => self.value(written),
        }
    }

    fn like(
        &mut self,
        text: &'a ast::Expr,
        pattern: &'a ast::Expr,
        syntax: Syntax,
    ) -> Result<Expr> {
        let text = self.expr(text)?;
        let mut pattern = self.expr(pattern)?;
        if let Some(constant @ Value::Text(_)) = pattern.value() {
            pattern = Expr::text(&like_pattern(&constant.text()));
        }
        self.matches(text, pattern, syntax)
    }

    /// Binds `IN` with a list, whose nulls match nothing.
    fn in_list(&mut self, left: &'a ast::Expr, list: &'a [ast::Expr]) -> Result<Expr> {
        if is_tuple(left) {
            let rows = list.iter();
            let tests = rows.map(|row| self.compare_written(Comparison::Equal, left, row));
            let test = Expr::joined(Op::Or, tests.collect::<Result<_>>()?);
            return self.coalesce(vec![test, Expr::literal(Type::Bool, false)]);
        }

        let value = self.expr(left)?;
        let mut list = self.exprs(list)?;
        list.retain(|item| !item.value().is_some_and(Value::is_null));
        self.reusing(value, |planner, value| {
            let is_definite = !list.is_empty() && list.iter().all(|item| !item.nullable);
            let test = planner.among(value.clone(), list)?;
            if is_definite {
                return Ok(test);
            }
            let test = planner.coalesce(vec![test, Expr::literal(Type::Bool, false)])?;
            Ok(null_with(&value, test))
        })
    }

    /// Binds `IN` with a subquery, whose nulls match nothing.
    fn in_subquery(&mut self, left: &'a ast::Expr, query: &'a ast::Query) -> Result<Expr> {
        let values = match left {
            ast::Expr::Tuple(values) => self.exprs(values)?,
            value => vec![self.expr(value)?],
        };
        let rows = self.bind_query(query)?;
        if rows.columns.len() != values.len() {
            return invalid(format!(
                "the subquery returns {} columns, but the comparison expects {}",
                rows.columns.len(),
                values.len()
            ));
        }

        let mut tests = Vec::new();
        for (value, (_, column)) in values.iter().zip(&rows.columns) {
            tests.push(self.compare(Comparison::Equal, value.clone(), (*column).into())?);
        }
        let is_found = self.exists(rows.plan.filter(tests))?;
        Ok(match &values[..] {
            [value] => null_with(value, is_found),
            _ => is_found,
        })
    }

    pub(super) fn clickhouse_arithmetic(
        &mut self,
        op: Arithmetic,
        left: Expr,
        right: Expr,
    ) -> Result<Expr> {
        let left = flag(left);
        let right = flag(right);
        if left.ty.is_number() && right.ty.is_number() {
            return self.numeric(op, left, right);
        }

        let is_whole_days = |span: &Expr| {
            let has_time = |packed: &Value| Interval::unpack(packed.int()).micros % DAY != 0;
            span.subtype != Subtype::Hours && !span.value().is_some_and(has_time)
        };
        match (left.ty, right.ty) {
            (Type::Interval, Type::Date) if op == Arithmetic::Add => {
                self.clickhouse_arithmetic(op, right, left)
            }
            (Type::Date, Type::Interval) if is_whole_days(&right) => {
                Ok(self.arithmetic(op, left, right)?.cast(Type::Date))
            }
            (time, count) if time.is_timestamp() && count.is_number() => {
                let seconds = self.coerce(right, Type::Int64)?;
                self.arithmetic(op, left, seconds)
            }
            // As a decimal, the number of seconds would truncate quotients.
            (this, other) if this.is_timestamp() && other.is_timestamp() => {
                Ok(self.arithmetic(op, left, right)?.cast(Type::Float64))
            }
            _ => self.arithmetic(op, left, right),
        }
    }

    fn numeric(&mut self, op: Arithmetic, left: Expr, right: Expr) -> Result<Expr> {
        let has_float = left.ty.is_float() || right.ty.is_float();
        let has_decimal = is_decimal(&left) || is_decimal(&right);
        let has_unsigned = [&left, &right]
            .iter()
            .any(|side| side.subtype == Subtype::UInt64);

        match op {
            Arithmetic::Divide if has_decimal && !has_float => {
                let scale = if is_decimal(&left) { left.ty } else { right.ty }.scale();
                let integer_digits = narrowest(&left)
                    .digits()
                    .map_or(0, |(integer_digits, _)| integer_digits);
                let ty = Type::decimal(integer_digits + right.ty.scale(), scale);
                Ok(function_call(":truncated_quotient", ty, vec![left, right]))
            }
            Arithmetic::Divide => {
                let dividend = left.cast(Type::Float64);
                let divisor = right.cast(Type::Float64);
                if divisor
                    .value()
                    .is_some_and(|divisor| divisor.float() != 0.0)
                {
                    return self.arithmetic(op, dividend, divisor);
                }
                Ok(function_call(
                    ":float_quotient",
                    Type::Float64,
                    vec![dividend, divisor],
                ))
            }
            Arithmetic::Remainder if has_decimal && !has_float => {
                self.reject("the remainder of a Decimal")?;
                self.arithmetic(op, left, right)
            }
            Arithmetic::Remainder if has_float => self.call(":float_remainder", vec![left, right]),
            // ClickHouse wraps around where these fail.
            Arithmetic::Subtract if has_unsigned && !has_float && !has_decimal => {
                Ok(self.arithmetic(op, left, right)?.cast(Type::Int64))
            }
            Arithmetic::Add | Arithmetic::Multiply
                if has_unsigned && !has_float && !has_decimal =>
            {
                let result = self.arithmetic(op, left, right)?;
                Ok(function_call(
                    ":within_64_bits",
                    SqlType::UINT64.ty,
                    vec![result],
                ))
            }
            _ => self.arithmetic(op, left, right),
        }
    }

    /// Rejects choosing among values by an order that the executor does not know.
    pub(super) fn check_extreme(&self, value: &Expr) -> Result<()> {
        if value.ty == Type::Uuid {
            self.reject("the smallest or largest UUID")?;
        }
        self.check_ordered(value)
    }

    /// Rejects ordering by an enum whose labels do not sort as their numbers do.
    pub(in crate::bind) fn check_ordered(&self, value: &Expr) -> Result<()> {
        let is_unordered =
            matches!(value.subtype, Subtype::Enum { is_alphabetical } if !is_alphabetical);
        if is_unordered && self.is_clickhouse() && !self.is_in_view {
            let mut error = Error::unsupported("ordering the values of an Enum");
            error.message += "; order by toString(value) or indexOf([labels], value)";
            return Err(error);
        }
        Ok(())
    }
}
