//! Implicit type conversions.

use super::{Planner, build::function_call};
use crate::{
    ErrorKind, Field, Result, SqlType, Subtype, Type, Value,
    convert::cast_value,
    expr::{Comparison, Expr, Kind, Op},
    quote,
};

/// Returns whether an expression is a null, string literal or parameter, whose type is inferred from context.
pub(super) fn is_untyped(expr: &Expr) -> bool {
    expr.sql_type() == Type::Text.into()
        && matches!(expr.kind, Kind::Literal(_) | Kind::Parameter(_))
}

/// Returns the narrowest type of an exact number. An integer constant gets only as many digits as it needs.
pub(super) fn narrowest(expr: &Expr) -> Type {
    match expr.value() {
        Some(Value::Int(number)) if expr.ty.is_integer() => Type::decimal(
            number
                .unsigned_abs()
                .checked_ilog10()
                .map_or(1, |digits| digits as u8 + 1),
            0,
        ),
        _ => expr.ty,
    }
}

/// Returns the type that can hold the values of both types.
fn common(this: SqlType, other: SqlType) -> Option<SqlType> {
    use Subtype::{Char, Jsonb, Numeric, Oid, Varchar};
    if let (Some(this), Some(other)) = (this.element(), other.element()) {
        return common(this, other).map(SqlType::array);
    }
    let ty = this.ty.common(other.ty)?;
    Some(ty.with(match (this.subtype, other.subtype) {
        (this, other) if this == other => this,
        (this, other) if this.is_composite() || other.is_composite() => return None,
        (this, other) if this.is_oid() && other.is_oid() => Oid,
        (Jsonb, _) | (_, Jsonb) if ty == Type::Json => Jsonb,
        (Numeric, _) | (_, Numeric) if !ty.is_float() => Numeric,
        (Char(_), Varchar(_)) | (Varchar(_), Char(_)) => Char(0),
        _ => Subtype::None,
    }))
}

impl Planner<'_> {
    /// Converts implicitly to a type that is at least as wide.
    pub(super) fn coerce(&mut self, expr: Expr, to: impl Into<SqlType>) -> Result<Expr> {
        let from = expr.sql_type();
        let to = to.into();
        let ty = to.ty;
        // Functions such as `floor` and `date_part` return whole numbers as floats.
        if expr.ty.is_float() && ty == Type::Int64 {
            return Ok(function_call(":whole", ty, vec![expr]));
        }
        let is_whole = expr.ty.digits().is_some_and(|(_, scale)| scale == 0);
        let is_allowed = is_untyped(&expr)
            || common(from, to).is_some() && (!ty.is_integer() || is_whole)
            || expr.value().is_some_and(Value::is_null);
        if is_allowed {
            self.convert(expr, to)
        } else {
            Err(ErrorKind::Type.because(format!(
                "type mismatch: found {from}, expected {to}; use CAST"
            )))
        }
    }

    /// Converts a value for assignment to a column.
    pub(super) fn assign(&mut self, expr: Expr, field: &Field, subtype: Subtype) -> Result<Expr> {
        let to = field.ty.with(subtype);
        let expr = match subtype {
            // Unlike a cast, an assignment does not truncate.
            Subtype::Varchar(length @ 1..) | Subtype::Char(length @ 1..) => {
                self.convert(expr, Type::Text).map(|text| {
                    function_call(
                        ":fit",
                        Type::Text,
                        vec![text, Expr::int(length.into()), Expr::text(&to.to_string())],
                    )
                })
            }
            _ => Ok(expr),
        };
        let converted = expr.and_then(|expr| self.convert(expr, to.unbounded()));
        Ok(converted
            .map_err(|error| error.at(format!("column {}", quote(&field.name))))?
            .refined(subtype))
    }

    /// Returns the type that can hold all these values.
    pub(super) fn common_type<'e>(
        &self,
        values: impl Iterator<Item = &'e Expr> + Clone,
    ) -> Result<SqlType> {
        let typed = || values.clone().filter(|value| !is_untyped(value));
        let has_fractions = typed().any(|value| matches!(value.ty, Type::Decimal(..)));
        let mut types = typed().map(|value| match value.subtype {
            Subtype::None | Subtype::Widened if has_fractions => narrowest(value).into(),
            Subtype::Widened => value.ty.into(),
            _ => value.sql_type().unbounded(),
        });
        let first = types.next().unwrap_or(Type::Text.into());
        let mut all = types.try_fold(first, |all, ty| {
            common(all, ty).ok_or_else(|| {
                ErrorKind::Type.because(format!(
                    "types {all} and {ty} cannot be compared or combined; use CAST"
                ))
            })
        })?;
        // Values that all have the same length keep their padding.
        if let Some(length @ Subtype::Char(_)) = values.clone().next().map(|first| first.subtype)
            && values.clone().all(|value| value.subtype == length)
        {
            all.subtype = length;
        }
        if all.subtype == Subtype::Hours && values.clone().any(is_untyped) {
            all.subtype = Subtype::None;
        }
        // A number in a string literal must not be rounded to the scale of the other values.
        let written = values
            .filter(|value| has_fractions && is_untyped(value))
            .filter_map(|value| {
                let text = value.value()?.text();
                let exact = Type::read_decimal(&text)
                    .ok()
                    .filter(|_| !self.is_clickhouse());
                exact.or_else(|| Type::read_number(&text).ok())
            });
        Ok(written.fold(all, |all, (ty, value)| {
            common(all, narrowest(&Expr::literal(ty, value)).into()).unwrap_or(all)
        }))
    }

    /// Converts values to their common type.
    pub(super) fn unify(&mut self, values: Vec<Expr>) -> Result<Vec<Expr>> {
        let values = self.with_narrow_types(values);
        let ty = self.common_type(values.iter())?;
        values
            .into_iter()
            .map(|value| {
                self.convert(value, ty).map(|value| {
                    if value.subtype == Subtype::Hours {
                        value.refined(ty.subtype)
                    } else {
                        value
                    }
                })
            })
            .collect()
    }

    pub(super) fn compare(
        &mut self,
        comparison: Comparison,
        this: Expr,
        other: Expr,
    ) -> Result<Expr> {
        // Zone maps can be used if the constant takes the type of the column.
        let fitted = |constant: &Expr, ty: Type| {
            let value = constant.value().filter(|_| {
                let needs_zone = self.is_zoned(constant.ty) != self.is_zoned(ty);
                constant.ty.common(ty).is_some()
                    && !needs_zone
                    && !constant.ty.is_string()
                    && !constant.ty.is_float()
            })?;
            let fitted = cast_value(value.clone(), constant.ty, ty).ok()?;
            (cast_value(fitted.clone(), ty, constant.ty).ok()? == *value)
                .then(|| Expr::literal(ty, fitted))
        };
        let sides = match (fitted(&this, other.ty), fitted(&other, this.ty)) {
            (_, Some(other)) => vec![this, other],
            (Some(this), _) => vec![this, other],
            _ => self.unify(vec![this, other])?,
        };
        if sides[0].subtype == Subtype::Record {
            return Err(crate::Error::unsupported(format!(
                "this comparison of {} values",
                sides[0].sql_type()
            )));
        }
        let is_ordering = !matches!(comparison, Comparison::Equal | Comparison::NotEqual);
        let by_value = |side: Expr| match side.ty {
            Type::Json if side.subtype == Subtype::Jsonb && is_ordering => {
                function_call(":jsonb_key", Type::Bytes, vec![side])
            }
            Type::Json => function_call(":canonical_json", Type::Text, vec![side]),
            _ if side.sql_type().element().is_some() => {
                function_call(":array_key", Type::Bytes, vec![side])
            }
            _ => side,
        };
        Ok(Expr::test(
            Op::Compare(comparison),
            sides.into_iter().map(by_value).collect(),
        ))
    }

    pub(super) fn coalesce(&mut self, values: Vec<Expr>) -> Result<Expr> {
        self.check_alternatives(&values)?;
        let values = self.unify(values)?;
        Ok(Expr::call(Op::Coalesce, values[0].ty, values))
    }

    /// Builds a `CASE` from condition and result pairs, and the `ELSE` result.
    pub(super) fn case(&mut self, branches: Vec<(Expr, Expr)>, otherwise: Expr) -> Result<Expr> {
        let (conditions, mut results): (Vec<Expr>, Vec<Expr>) = branches.into_iter().unzip();
        results.push(otherwise);
        self.check_alternatives(&results)?;
        let mut results = self.unify(results)?;
        let otherwise = results.pop().expect("it was pushed");
        let branches = conditions
            .into_iter()
            .zip(results)
            .flat_map(<[Expr; 2]>::from);
        Ok(Expr::call(
            Op::Case,
            otherwise.ty,
            branches.chain([otherwise]).collect(),
        ))
    }

    /// Converts an expression to a boolean. In the ClickHouse dialect, any non-zero number is true.
    pub(super) fn coerce_to_bool(&mut self, expr: Expr) -> Result<Expr> {
        if self.is_clickhouse() && expr.ty.is_number() {
            self.convert(expr.without_flag(), Type::Bool)
        } else {
            self.coerce(expr, Type::Bool)
        }
    }
}
