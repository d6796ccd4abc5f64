//! Implicit type conversions.

use super::{Planner, calls::planned};
use crate::{
    ErrorKind, Field, Result, Type, Value,
    eval::{can_cast, cast_value},
    expr::{Comparison, Expr, Kind, Op},
    quote,
};

/// Returns whether an expression is a null, string literal or parameter, whose type is inferred from context.
pub(super) fn is_open(expr: &Expr) -> bool {
    expr.ty == Type::Text && matches!(expr.kind, Kind::Literal(_) | Kind::Parameter(_))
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

impl Planner<'_> {
    /// Converts as `CAST` does.
    pub(super) fn convert(&mut self, expr: Expr, ty: Type) -> Result<Expr> {
        match &expr.kind {
            Kind::Parameter(number) if is_open(&expr) => self.parameters[*number] = ty,
            Kind::Literal(Value::Null) => {}
            _ if !can_cast(expr.ty, ty) => {
                return Err(ErrorKind::Type.because(format!("cannot cast {} to {ty}", expr.ty)));
            }
            _ if let Some(cast) = self.zoned_cast(&expr, ty) => {
                return match expr.value() {
                    Some(_) => Ok(Expr::literal(ty, cast.constant()?)),
                    None => Ok(cast),
                };
            }
            Kind::Literal(value) => {
                let cast = Expr::literal(ty, cast_value(value.clone(), expr.ty, ty)?);
                let is_widened = ty == Type::Int64 && expr.fits_integer();
                return Ok(Expr { is_widened, ..cast });
            }
            _ => {}
        }
        Ok(expr.cast(ty))
    }

    /// Converts implicitly to a type that is at least as wide.
    pub(super) fn coerce(&mut self, expr: Expr, ty: Type) -> Result<Expr> {
        // Functions such as `floor` and `date_part` return whole numbers as floats.
        if expr.ty.is_float() && ty == Type::Int64 {
            return Ok(planned(":whole", ty, vec![expr]));
        }
        let is_whole = expr.ty.digits().is_some_and(|(_, scale)| scale == 0);
        let is_allowed = is_open(&expr)
            || expr.ty.common(ty).is_some() && (!ty.is_integer() || is_whole)
            || expr.value().is_some_and(Value::is_null);
        match is_allowed {
            true => self.convert(expr, ty),
            false => Err(ErrorKind::Type.because(format!(
                "type mismatch: found {}, expected {ty}; use CAST",
                expr.ty
            ))),
        }
    }

    /// Converts a value for assignment to a column.
    pub(super) fn assign(&mut self, expr: Expr, field: &Field) -> Result<Expr> {
        self.convert(expr, field.ty)
            .map_err(|error| error.at(format!("column {}", quote(&field.name))))
    }

    /// Returns the type that can hold all these values.
    pub(super) fn common_type<'e>(
        &self,
        values: impl Iterator<Item = &'e Expr> + Clone,
    ) -> Result<Type> {
        let typed = || values.clone().filter(|value| !is_open(value));
        let has_fractions = typed().any(|value| matches!(value.ty, Type::Decimal(..)));
        let mut types = typed().map(|value| {
            if has_fractions {
                narrowest(value)
            } else {
                value.ty
            }
        });
        let first = types.next().unwrap_or(Type::Text);
        let common = types.try_fold(first, |common, ty| {
            common.common(ty).ok_or_else(|| {
                ErrorKind::Type.because(format!(
                    "types {common} and {ty} cannot be compared or combined; use CAST"
                ))
            })
        })?;
        // A number in a string literal must not be rounded to the scale of the other values.
        let written = values
            .filter(|value| has_fractions && is_open(value))
            .filter_map(|value| Type::read_number(&value.value()?.text()).ok());
        Ok(written.fold(common, |common, (ty, value)| {
            common
                .common(narrowest(&Expr::literal(ty, value)))
                .unwrap_or(common)
        }))
    }

    /// Converts values to their common type.
    pub(super) fn unify(&mut self, values: Vec<Expr>) -> Result<Vec<Expr>> {
        let ty = self.common_type(values.iter())?;
        values
            .into_iter()
            .map(|value| self.convert(value, ty))
            .collect()
    }

    pub(super) fn compare(
        &mut self,
        comparison: Comparison,
        one: Expr,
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
        let sides = match (fitted(&one, other.ty), fitted(&other, one.ty)) {
            (_, Some(other)) => vec![one, other],
            (Some(one), _) => vec![one, other],
            _ => self.unify(vec![one, other])?,
        };
        let by_value = |side: Expr| match side.ty {
            Type::Json => planned(":canonical_json", Type::Text, vec![side]),
            _ => side,
        };
        Ok(Expr::test(
            Op::Compare(comparison),
            sides.into_iter().map(by_value).collect(),
        ))
    }

    pub(super) fn coalesce(&mut self, values: Vec<Expr>) -> Result<Expr> {
        let values = self.unify(values)?;
        Ok(Expr::call(Op::Coalesce, values[0].ty, values))
    }

    /// Builds a `CASE` from condition and result pairs, and the `ELSE` result.
    pub(super) fn case(&mut self, branches: Vec<(Expr, Expr)>, otherwise: Expr) -> Result<Expr> {
        let (conditions, mut results): (Vec<Expr>, Vec<Expr>) = branches.into_iter().unzip();
        results.push(otherwise);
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
    pub(super) fn truth(&mut self, expr: Expr) -> Result<Expr> {
        if self.is_clickhouse() && expr.ty.is_number() {
            self.convert(expr, Type::Bool)
        } else {
            self.coerce(expr, Type::Bool)
        }
    }
}
