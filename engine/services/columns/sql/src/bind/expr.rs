//! Binds expressions.

use super::{
    Planner,
    arguments::{arguments_of, name_of},
    build::{function_call, unit_interval},
    coerce::narrowest,
    invalid,
    operators::comparison_of,
    reject_unsupported,
};
use crate::{
    Error, ErrorKind, Result, SqlType, Type, Value,
    convert::can_cast,
    expr::{Arithmetic, Comparison, Expr, Kind, Op},
    parse::type_of,
    pattern::Syntax,
    text::from_hex,
};
use sqlparser::ast::{self, BinaryOperator, CastKind, TrimWhereField, UnaryOperator};

/// The maximum number of parameters in a statement, as in PostgreSQL.
const MAX_PARAMETERS: usize = 65_535;

/// Compares a given operand with another.
type Compare<'a, 'c> = dyn Fn(&mut Planner<'a>, Comparison, &'a ast::Expr) -> Result<Expr> + 'c;

/// Returns the operands of a chain such as `a AND b AND c`.
pub(super) fn operands<'a>(
    chain: &'a ast::Expr,
    connective: &BinaryOperator,
) -> Vec<&'a ast::Expr> {
    let mut open = vec![chain];
    let mut operands = Vec::new();
    while let Some(next) = open.pop() {
        match next {
            ast::Expr::BinaryOp { left, op, right } if op == connective => {
                open.extend([&**right, &**left])
            }
            ast::Expr::Nested(inner) => open.push(inner),
            operand => operands.push(operand),
        }
    }
    operands
}

fn negated_if(is_negated: &bool, test: Expr) -> Expr {
    if *is_negated { test.not() } else { test }
}

impl<'a> Planner<'a> {
    pub(super) fn expr(&mut self, written: &'a ast::Expr) -> Result<Expr> {
        if self.follows_clickhouse() {
            return self.deeper(|planner| planner.clickhouse_expr(written));
        }
        self.deeper(|planner| planner.value(written))
    }

    pub(super) fn exprs(
        &mut self,
        written: impl IntoIterator<Item = &'a ast::Expr>,
    ) -> Result<Vec<Expr>> {
        written
            .into_iter()
            .map(|written| self.expr(written))
            .collect()
    }

    pub(super) fn condition(&mut self, written: &'a ast::Expr) -> Result<Expr> {
        self.expr(written)
            .and_then(|expr| self.coerce_to_bool(expr))
    }

    pub(super) fn value(&mut self, written: &'a ast::Expr) -> Result<Expr> {
        use ast::Expr::*;
        match written {
            Identifier(name) => self.column(None, name),
            CompoundIdentifier(parts) if let [table @ .., name] = &parts[..] => {
                self.column(Some(&self.table_name(table)?), name)
            }
            Value(value) => self.literal(&value.value),
            Nested(inner) => self.expr(inner),
            Collate { expr, collation }
                if ["default", "c", "posix"]
                    .contains(&&*self.object_name(collation)?.table.to_lowercase()) =>
            {
                self.expr(expr)
            }
            TypedString(ast::TypedString {
                data_type,
                value,
                uses_odbc_syntax: _,
            }) => self
                .literal(&value.value)
                .and_then(|text| self.cast(text, data_type)),
            Cast {
                kind: CastKind::Cast | CastKind::DoubleColon,
                expr,
                data_type,
                format: None,
            } => self.expr(expr).and_then(|expr| self.cast(expr, data_type)),
            Cast {
                kind: CastKind::TryCast | CastKind::SafeCast,
                expr,
                data_type,
                format: None,
            } => match (self.expr(expr)?, type_of(data_type)?.0) {
                (_, to) if to.subtype.is_composite() => {
                    Err(Error::unsupported(format!("TRY_CAST to {to}")))
                }
                (expr, to) if to.ty == Type::Text => self.convert(expr, to),
                (expr, SqlType { ty, .. }) if expr.ty == Type::Text && self.is_zoned(ty) => {
                    Ok(self.in_zone(":try_read_local", ty, vec![expr]))
                }
                (expr, to @ SqlType { ty, .. })
                    if can_cast(expr.ty, ty) && self.zoned_cast(&expr, ty).is_none() =>
                {
                    self.convert(Expr::call(Op::TryCast, ty, vec![expr]), to)
                }
                (expr, ty) => self.convert(expr, ty),
            },
            BinaryOp {
                op: op @ (BinaryOperator::And | BinaryOperator::Or),
                ..
            } => {
                let parts = operands(written, op)
                    .into_iter()
                    .map(|part| self.condition(part))
                    .collect::<Result<_>>()?;
                Ok(Expr::joined(
                    if *op == BinaryOperator::And {
                        Op::And
                    } else {
                        Op::Or
                    },
                    parts,
                ))
            }
            BinaryOp {
                left,
                op: BinaryOperator::Overlaps,
                right,
            } if !self.is_clickhouse() => self.overlaps([left, right]),
            BinaryOp { left, op, right } => match comparison_of(op) {
                Some(comparison) => self.compare_written(comparison, left, right),
                None => self.expr(left).and_then(|left| {
                    self.expr(right)
                        .and_then(|right| self.operator(left, op, right))
                }),
            },
            UnaryOp {
                op: UnaryOperator::Not,
                expr,
            } => Ok(self.condition(expr)?.not()),
            UnaryOp {
                op: UnaryOperator::Plus,
                expr,
            } => self.expr(expr),
            UnaryOp {
                op: UnaryOperator::Minus,
                expr,
            } => self.negation(expr),
            Case {
                operand,
                conditions,
                else_result,
                case_token: _,
                end_token: _,
            } => self.case_written(operand.as_deref(), conditions, else_result.as_deref()),
            Subquery(query) => self.scalar(query),
            Function(function) => self.function(function),
            Interval(interval) => self.interval(interval),
            _ => self.predicate(written),
        }
    }

    fn case_written(
        &mut self,
        operand: Option<&'a ast::Expr>,
        branches: &'a [ast::CaseWhen],
        otherwise: Option<&'a ast::Expr>,
    ) -> Result<Expr> {
        let bind = |planner: &mut Self, test: &dyn Fn(&mut Self, &'a ast::Expr) -> Result<Expr>| {
            let branches = branches.iter().map(|branch| {
                Ok((
                    test(planner, &branch.condition)?,
                    planner.expr(&branch.result)?,
                ))
            });
            let branches = branches.collect::<Result<_>>()?;
            let otherwise =
                otherwise.map_or(Ok(Expr::null(Type::Text)), |result| planner.expr(result))?;
            planner.case(branches, otherwise)
        };
        match operand {
            None => bind(self, &Self::condition),
            Some(operand) => self.comparing(operand, |planner, compare| {
                bind(planner, &|planner, value| {
                    compare(planner, Comparison::Equal, value)
                })
            }),
        }
    }

    /// Builds an expression from several comparisons with one operand, which is evaluated once.
    fn comparing(
        &mut self,
        operand: &'a ast::Expr,
        build: impl FnOnce(&mut Self, &Compare<'a, '_>) -> Result<Expr>,
    ) -> Result<Expr> {
        if let ast::Expr::Tuple(_) = operand {
            return build(self, &|planner, comparison, other| {
                planner.compare_written(comparison, operand, other)
            });
        }
        let value = self.expr(operand)?;
        self.reusing(value, |planner, value| {
            build(planner, &|planner, comparison, other| {
                let other = planner.expr(other)?;
                planner.compare(comparison, value.clone(), other)
            })
        })
    }

    fn predicate(&mut self, written: &'a ast::Expr) -> Result<Expr> {
        use ast::Expr::*;
        let or_false =
            |test: Expr| Expr::test(Op::Coalesce, vec![test, Expr::literal(Type::Bool, false)]);
        Ok(match written {
            IsNull(value) | IsUnknown(value) => self.expr(value)?.is_null(),
            IsNotNull(value) | IsNotUnknown(value) => self.expr(value)?.is_null().not(),
            IsTrue(test) => or_false(self.condition(test)?),
            IsNotTrue(test) => or_false(self.condition(test)?).not(),
            IsFalse(test) => or_false(self.condition(test)?.not()),
            IsNotFalse(test) => or_false(self.condition(test)?.not()).not(),
            Between {
                expr,
                negated,
                low,
                high,
            } => {
                let is_within = self.comparing(expr, |planner, compare| {
                    let bounds = vec![
                        compare(planner, Comparison::GreaterOrEqual, low)?,
                        compare(planner, Comparison::LessOrEqual, high)?,
                    ];
                    Ok(Expr::test(Op::And, bounds))
                })?;
                negated_if(negated, is_within)
            }
            In {
                expr,
                target: ast::InTarget::List(list),
                negated,
                global: _,
            } if matches!(**expr, Tuple(_)) => {
                let tests = list
                    .iter()
                    .map(|row| self.compare_written(Comparison::Equal, expr, row))
                    .collect::<Result<_>>()?;
                negated_if(negated, Expr::joined(Op::Or, tests))
            }
            In {
                expr,
                target: ast::InTarget::List(list),
                negated,
                global: _,
            } => {
                let value = self.expr(expr)?;
                let list = self.exprs(list)?;
                negated_if(
                    negated,
                    self.reusing(value, |planner, value| planner.among(value, list))?,
                )
            }
            In {
                expr,
                target: ast::InTarget::Subquery(subquery),
                negated,
                global: _,
            } => negated_if(negated, self.any_row(expr, Comparison::Equal, subquery)?),
            Exists { subquery, negated } => negated_if(
                negated,
                self.bind_query(subquery)
                    .and_then(|bound| self.exists(bound.plan))?,
            ),
            AnyOp {
                left,
                compare_op,
                right,
                is_some: _,
            } if let Some(comparison) = comparison_of(compare_op) => {
                self.any_of(left, comparison, right)?
            }
            AllOp {
                left,
                compare_op,
                right,
            } if let Some(comparison) = comparison_of(compare_op) => {
                self.any_of(left, comparison.negated(), right)?.not()
            }
            AnyOp {
                left,
                compare_op: op,
                right,
                is_some: _,
            }
            | AllOp {
                left,
                compare_op: op,
                right,
            } if let BinaryOperator::PGRegexMatch | BinaryOperator::PGRegexNotMatch = op => {
                let connective = if matches!(written, AnyOp { .. }) {
                    Op::Or
                } else {
                    Op::And
                };
                self.quantified_match(
                    left,
                    right,
                    Syntax::Regex,
                    &(*op == BinaryOperator::PGRegexNotMatch),
                    connective,
                )?
            }
            Like {
                negated,
                any: _,
                expr,
                pattern,
                escape_char,
            }
            | ILike {
                negated,
                any: _,
                expr,
                pattern,
                escape_char,
            }
            | SimilarTo {
                negated,
                expr,
                pattern,
                escape_char,
            } => {
                let escape = escape_char
                    .as_deref()
                    .map_or(Ok(Some('\\')), escape_character)?;
                let syntax = match written {
                    Like { .. } => Syntax::Like(escape),
                    ILike { .. } => Syntax::LikeIgnoringCase(escape),
                    _ => Syntax::Similar(escape),
                };
                if let Like { any: true, .. } | ILike { any: true, .. } = written {
                    return self.quantified_match(expr, pattern, syntax, negated, Op::Or);
                }
                if let Function(all) = &**pattern
                    && name_of(all) == "all"
                    && let [patterns] = arguments_of(&all.args)?[..]
                {
                    return self.quantified_match(expr, patterns, syntax, negated, Op::And);
                }
                let text = self.expr(expr)?;
                let pattern = self.expr(pattern)?;
                negated_if(negated, self.matches(text, pattern, syntax)?)
            }
            _ => return self.special_call(written),
        })
    }

    /// Binds the functions that have special syntax.
    fn special_call(&mut self, written: &'a ast::Expr) -> Result<Expr> {
        use ast::Expr::*;
        let (name, arguments): (_, Vec<&ast::Expr>) = match written {
            Extract {
                field,
                expr,
                syntax: _,
            } => {
                let part = self
                    .expr(expr)
                    .and_then(|time| self.extract(&field.to_string(), time))?;
                let is_whole = part.ty.is_integer() && !self.is_clickhouse();
                return Ok(if is_whole {
                    part.cast(Type::decimal(9, 0))
                } else {
                    part
                });
            }
            AtTimeZone {
                timestamp,
                time_zone,
            } => ("timezone", vec![time_zone, timestamp]),
            Ceil {
                expr,
                field: ast::CeilFloorKind::DateTimeField(ast::DateTimeField::NoDateTime),
            } => ("ceil", vec![expr]),
            Floor {
                expr,
                field: ast::CeilFloorKind::DateTimeField(ast::DateTimeField::NoDateTime),
            } => ("floor", vec![expr]),
            Position { expr, r#in } => ("strpos", vec![r#in, expr]),
            Substring {
                expr,
                substring_from,
                substring_for,
                special,
                shorthand: _,
            } => {
                let mut arguments = self.exprs(
                    [expr]
                        .into_iter()
                        .chain(substring_from)
                        .chain(substring_for)
                        .map(|argument| &**argument),
                )?;
                if substring_from.is_none() {
                    arguments.insert(1, Expr::int(1));
                }
                if let [_, pattern, escape] = &arguments[..]
                    && !special
                    && !self.is_clickhouse()
                    && escape.ty == Type::Text
                    && pattern.ty == Type::Text
                    && escape
                        .value()
                        .is_some_and(|escape| escape.text().parse::<i64>().is_err())
                {
                    let parts = arguments.split_off(1);
                    arguments.push(self.call(":similar_pattern", parts)?);
                    return self.call(":substring", arguments);
                }
                let is_pattern = (!special || !self.is_clickhouse())
                    && arguments.len() == 2
                    && arguments[1].ty == Type::Text
                    && arguments[1]
                        .value()
                        .is_some_and(|from| from.text().parse::<i64>().is_err());
                return self.call(
                    if is_pattern {
                        ":substring"
                    } else {
                        "substring"
                    },
                    arguments,
                );
            }
            Trim {
                trim_where,
                trim_what,
                expr,
                trim_characters,
            } => {
                let name = match trim_where {
                    Some(TrimWhereField::Leading) => "ltrim",
                    Some(TrimWhereField::Trailing) => "rtrim",
                    _ => "btrim",
                };
                (
                    name,
                    [&**expr]
                        .into_iter()
                        .chain(trim_what.as_deref())
                        .chain(trim_characters.iter().flatten())
                        .collect(),
                )
            }
            Overlay {
                expr,
                overlay_what,
                overlay_from,
                overlay_for,
            } => (
                "overlay",
                [expr, overlay_what, overlay_from]
                    .into_iter()
                    .chain(overlay_for)
                    .map(|argument| &**argument)
                    .collect(),
            ),
            CompoundFieldAccess { root, access_chain } => return self.access(root, access_chain),
            Array(array) => {
                return self
                    .exprs(&array.elem)
                    .and_then(|elements| self.array(elements));
            }
            Tuple(values) => ("row", values.iter().collect()),
            other => return Err(Error::unsupported(format!("expression {other}"))),
        };
        self.exprs(arguments)
            .and_then(|arguments| self.call(name, arguments))
    }

    fn literal(&mut self, value: &ast::Value) -> Result<Expr> {
        Ok(match value {
            ast::Value::Null => Expr::null(Type::Text),
            ast::Value::Boolean(flag) => Expr::literal(Type::Bool, *flag),
            ast::Value::Number(number, _) => self.number(&number.replace('_', ""))?,
            ast::Value::HexStringLiteral(digits) if let Some(bytes) = from_hex(digits) => {
                Expr::literal(Type::Bytes, Value::Text(bytes))
            }
            ast::Value::Placeholder(name) => {
                let number = name
                    .strip_prefix('$')
                    .and_then(|number| number.parse::<usize>().ok())
                    .filter(|number| (1..=MAX_PARAMETERS).contains(number));
                let number = number.ok_or_else(|| {
                    ErrorKind::Syntax
                        .because(format!("invalid parameter {name}: use $1, $2 and so on"))
                })? - 1;
                self.parameters
                    .resize(self.parameters.len().max(number + 1), Type::Text);
                match self
                    .environment
                    .parameters
                    .get(number)
                    .cloned()
                    .unwrap_or((Type::Text, None))
                {
                    (ty, Some(value)) => Expr::literal(ty, value),
                    (ty, None) => Expr {
                        kind: Kind::Parameter(number),
                        ty,
                        nullable: true,
                        subtype: crate::Subtype::None,
                    },
                }
            }
            ast::Value::SingleQuotedByteStringLiteral(_) | ast::Value::HexStringLiteral(_) => {
                return Err(Error::unsupported(value));
            }
            other => Expr::text(
                &other
                    .clone()
                    .into_string()
                    .ok_or_else(|| Error::unsupported(other))?,
            ),
        })
    }

    /// Binds a numeric constant. In PostgreSQL, one with an exponent is exact too.
    fn number(&self, text: &str) -> Result<Expr> {
        let (ty, value) = Type::read_number(text)?;
        if let Some((digits, exponent)) = text.split_once(['e', 'E'])
            && let Ok(exponent @ -18..=18) = exponent.parse::<i8>()
            && !self.is_clickhouse()
            && let (mantissa, unscaled) = Type::read_number(digits)?
            && let Some((integer_digits, scale)) =
                narrowest(&Expr::literal(mantissa, unscaled)).digits()
            && let (integer_digits @ ..=19, scale @ ..=18) = (
                integer_digits.saturating_add_signed(exponent),
                scale.saturating_add_signed(-exponent),
            )
        {
            let ty = Type::decimal(integer_digits, scale);
            return Ok(Expr::literal(ty, ty.read(text)?));
        }
        Ok(Expr::literal(ty, value))
    }

    fn negation(&mut self, written: &'a ast::Expr) -> Result<Expr> {
        if let ast::Expr::Value(ast::ValueWithSpan {
            value: ast::Value::Number(number, _),
            ..
        }) = written
        {
            return self.literal(&ast::Value::Number(format!("-{number}"), false));
        }
        match self.expr(written)? {
            number if number.ty.is_float() || number.ty == Type::Interval => {
                self.arithmetic(Arithmetic::Multiply, number, Expr::int(-1))
            }
            number => self.arithmetic(Arithmetic::Subtract, Expr::literal(Type::Int32, 0), number),
        }
    }

    fn interval(&mut self, interval: &'a ast::Interval) -> Result<Expr> {
        let ast::Interval {
            value,
            leading_field,
            leading_precision,
            last_field,
            fractional_seconds_precision,
        } = interval;
        if let Some(literal) = self.qualified_interval(interval)? {
            return Ok(literal);
        }
        reject_unsupported([
            (last_field.is_some(), "INTERVAL ... TO"),
            (
                leading_precision
                    .or(*fractional_seconds_precision)
                    .is_some(),
                "interval precision",
            ),
        ])?;
        let amount = self.expr(value)?;
        let Some(unit) = leading_field else {
            return self.coerce(amount, Type::Interval);
        };
        let unit = unit_interval(crate::time::Interval::unpack(
            Type::Interval.read(&format!("1 {unit}"))?.int(),
        ));
        self.arithmetic(Arithmetic::Multiply, unit, amount)
    }

    /// Binds a comparison of two values or two row values.
    pub(super) fn compare_written(
        &mut self,
        comparison: Comparison,
        left: &'a ast::Expr,
        right: &'a ast::Expr,
    ) -> Result<Expr> {
        let (ast::Expr::Tuple(left), ast::Expr::Tuple(right)) = (left, right) else {
            let left = self.expr(left)?;
            let right = self.expr(right)?;
            return self.compare(comparison, left, right);
        };
        if left.len() != right.len() || left.is_empty() || left.len() > 32 {
            return invalid("compared rows must have the same number of values, at most 32");
        }
        let mut result =
            self.compare_written(comparison, &left[left.len() - 1], &right[right.len() - 1])?;
        for (left, right) in left.iter().zip(right).rev().skip(1) {
            let mut test = |comparison| self.compare_written(comparison, left, right);
            result = match comparison {
                Comparison::Equal => Expr::test(Op::And, vec![test(comparison)?, result]),
                Comparison::NotEqual => Expr::test(Op::Or, vec![test(comparison)?, result]),
                Comparison::Less | Comparison::LessOrEqual => Expr::test(
                    Op::Or,
                    vec![
                        test(Comparison::Less)?,
                        Expr::test(Op::And, vec![test(Comparison::Equal)?, result]),
                    ],
                ),
                _ => Expr::test(
                    Op::Or,
                    vec![
                        test(Comparison::Greater)?,
                        Expr::test(Op::And, vec![test(Comparison::Equal)?, result]),
                    ],
                ),
            };
        }
        Ok(result)
    }

    /// Binds `IN` with a list.
    pub(super) fn among(&mut self, value: Expr, list: Vec<Expr>) -> Result<Expr> {
        let mut all = self.unify([value].into_iter().chain(list).collect())?;
        if all[0].ty == Type::Json {
            all = all
                .into_iter()
                .map(|json| function_call(":canonical_json", Type::Text, vec![json]))
                .collect();
        }
        let value = all.remove(0);
        let mut constants: Vec<Value> = all
            .extract_if(.., |item| {
                item.value().is_some_and(|value| !value.is_null())
            })
            .filter_map(|item| item.value().cloned().map(Value::untagged))
            .collect();
        constants.sort();
        constants.dedup();
        let listed = (!constants.is_empty())
            .then(|| Expr::test(Op::In(constants.into()), vec![value.clone()]));
        let others = all
            .into_iter()
            .map(|item| Expr::test(Op::Compare(Comparison::Equal), vec![value.clone(), item]));
        Ok(Expr::joined(
            Op::Or,
            listed.into_iter().chain(others).collect(),
        ))
    }

    /// Binds `ANY` over a subquery or an array.
    fn any_of(
        &mut self,
        left: &'a ast::Expr,
        comparison: Comparison,
        right: &'a ast::Expr,
    ) -> Result<Expr> {
        match right {
            ast::Expr::Subquery(query) => return self.any_row(left, comparison, query),
            ast::Expr::Nested(inner) => {
                return self.deeper(|planner| planner.any_of(left, comparison, inner));
            }
            _ => {}
        }

        let value = self.expr(left)?;
        let array = self.expr(right)?;
        self.any_element(value, comparison, array)
    }

    /// Binds a pattern match with `ANY` or `ALL`, whose tests `connective` combines.
    fn quantified_match(
        &mut self,
        text: &'a ast::Expr,
        patterns: &'a ast::Expr,
        syntax: Syntax,
        is_negated: &bool,
        connective: Op,
    ) -> Result<Expr> {
        let text = self.expr(text)?;
        let patterns = self.expr(patterns)?;
        let tests = self.match_each(text, patterns, syntax)?.into_iter();
        Ok(Expr::joined(
            connective,
            tests.map(|test| negated_if(is_negated, test)).collect(),
        ))
    }
}

/// Returns the character after `ESCAPE`. An empty string disables escaping.
fn escape_character(written: &ast::Expr) -> Result<Option<char>> {
    let text = match written {
        ast::Expr::Value(literal) => literal.value.clone().into_string(),
        _ => None,
    };
    match text {
        Some(text) if text.chars().count() <= 1 => Ok(text.chars().next()),
        _ => invalid(format!(
            "ESCAPE requires a string of at most one character, not {}",
            crate::excerpt(&written.to_string())
        )),
    }
}
