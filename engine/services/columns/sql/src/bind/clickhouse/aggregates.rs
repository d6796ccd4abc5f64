//! Aggregates, window functions and missing rows. Where PostgreSQL gives null, ClickHouse gives the default value of the
//! type, unless the input is `Nullable`.

use super::{
    super::{
        Planner,
        aggregates::AggregateClauses,
        arguments::arguments_of,
        build::{function_call, typed},
        scope::Entry,
    },
    expr::{is_decimal, is_not_nan, nan, sortable},
    is_listed,
};
use crate::{
    Result, Subtype, Type, Value,
    expr::{Arithmetic, Comparison, Expr, Kind, Op},
    parse::zero,
    plan::{Fold, SortKey, WindowFunction},
    types::power,
};
use sqlparser::ast;

/// The aggregates that give the default value of their type for no rows.
const WITH_DEFAULT: &str = "any any_value argmax argmin bool_and bool_or max max_by min min_by quantileexact string_agg sum";
/// The aggregates that give NaN for too few rows.
const WITH_NAN: &str = "avg corr covar_pop covar_samp median quantile stddev stddev_pop stddev_samp stddevpop stddevsamp \
    regr_intercept regr_r2 regr_slope var_pop var_samp varpop varsamp";
/// The other aggregates of ClickHouse, and after `uniqexact`, those that it lacks.
const OTHERS: &str = "array_agg count grouparray groupuniqarray quantiles uniq uniqexact \
    approx_count_distinct arg_max arg_min every json_agg json_object_agg jsonb_agg jsonb_object_agg mode percentile_cont \
    percentile_disc quantile_cont quantile_disc variance";
const WINDOW_FUNCTIONS: &str = "cume_dist dense_rank first_value lag last_value lead nth_value ntile percent_rank rank row_number";

/// The end of the name, in a plan, of a column that holds the elements of an array.
const ELEMENT_SUFFIX: &str = "[]";

/// Returns whether the dialect accepts an aggregate with this lowercase name, which may end in `If`.
pub(super) fn is_aggregate(name: &str) -> bool {
    let bare = name.strip_suffix("_if").or(name.strip_suffix("if"));
    let lists = [WITH_DEFAULT, WITH_NAN, OTHERS];
    lists
        .iter()
        .any(|list| is_listed(list, bare.unwrap_or(name)))
}

pub(super) fn negated(number: Expr) -> Expr {
    let ty = number.ty;
    let operands = vec![
        number.cast(Type::Float64),
        Expr::literal(Type::Float64, -1.0),
    ];
    Expr::call(
        Op::Arithmetic(Arithmetic::Multiply),
        Type::Float64,
        operands,
    )
    .cast(ty)
}

/// Replaces null with the default value of the type. It fails for a type whose default is not known.
fn or_default(value: Expr) -> Expr {
    let ty = value.sql_type();
    let default = zero(ty)
        .filter(|_| !matches!(ty.subtype, Subtype::Enum { .. }))
        .and_then(|text| ty.ty.read(text).ok());
    let mut result = match default {
        Some(default) => Expr::call(
            Op::Coalesce,
            ty.ty,
            vec![value, Expr::literal(ty.ty, default)],
        ),
        None => function_call(":without_default", ty.ty, vec![value]),
    };
    result.nullable = false;
    result.refined(ty.subtype)
}

impl<'a> Planner<'a> {
    pub(in crate::bind) fn clickhouse_aggregate(
        &mut self,
        name: &str,
        arguments: Vec<Expr>,
        over: &mut AggregateClauses,
    ) -> Result<Expr> {
        let is_nullable = arguments
            .iter()
            .any(|argument| self.is_declared_nullable(argument));
        let result = self.aggregate_or_null(name, &arguments, over)?;
        if self.is_on("aggregate_functions_null_for_empty") {
            return Ok(result);
        }

        let gives_nan = is_listed(WITH_NAN, name) || name == "quantileexact";
        match name {
            "quantiles" => {
                let nans = self.array(vec![nan(); arguments.len() - 1])?;
                let is_empty = self.has_rows(&arguments[..1], over)?.not();
                let mut quantiles = self.case(vec![(is_empty, nans)], result)?;
                quantiles.nullable = false;
                Ok(quantiles)
            }
            _ if gives_nan && result.ty.is_float() => {
                let mut undefined = Expr::literal(result.ty, f64::NAN);
                if is_nullable {
                    undefined = undefined.only_if(self.has_rows(&arguments, over)?);
                }
                self.coalesce(vec![result, undefined])
            }
            _ if !is_nullable && (gives_nan || is_listed(WITH_DEFAULT, name)) => {
                Ok(or_default(result))
            }
            _ => Ok(result),
        }
    }

    /// Records that a column holds the elements of an array.
    pub(super) fn mark_as_element(&mut self, element: &Expr) {
        if let Some(id) = element.column() {
            self.names[id] += ELEMENT_SUFFIX;
        }
    }

    /// Returns whether the type of a value is `Nullable`. Any array can hold nulls here, but its type says otherwise.
    fn is_declared_nullable(&self, value: &Expr) -> bool {
        match &value.kind {
            _ if !value.nullable => false,
            Kind::Column(id) => !self.names[*id].ends_with(ELEMENT_SUFFIX),
            Kind::Call(Op::Function(function), _) if function.name() == "array_element" => false,
            Kind::Call(Op::Function(function), _) if function.makes_nulls => true,
            Kind::Call(_, arguments) if arguments.iter().any(|argument| argument.nullable) => {
                arguments
                    .iter()
                    .any(|argument| self.is_declared_nullable(argument))
            }
            _ => true,
        }
    }

    /// Tests whether there is a row in which no argument is null.
    fn has_rows(&mut self, arguments: &[Expr], over: &mut AggregateClauses) -> Result<Expr> {
        let known = arguments[1..]
            .iter()
            .map(|value| value.clone().is_null().not());
        let counted = arguments[0]
            .clone()
            .only_if(Expr::joined(Op::And, known.collect()));
        let count = self.aggregate("count", vec![counted], over)?;
        self.compare(Comparison::Greater, count, Expr::int(0))
    }

    /// Binds an aggregate that gives null for no rows.
    fn aggregate_or_null(
        &mut self,
        name: &str,
        arguments: &[Expr],
        over: &mut AggregateClauses,
    ) -> Result<Expr> {
        let mut all = arguments.to_vec();
        let is_quantile = matches!(name, "median" | "quantile" | "quantiles" | "quantileexact");
        match (name, arguments) {
            ("bool_and", _) => return self.aggregate_or_null("min", arguments, over),
            ("bool_or", _) => return self.aggregate_or_null("max", arguments, over),
            // NaN is the largest value for the executor, but ClickHouse prefers any other.
            ("max", [value]) if value.ty.is_float() => {
                return self
                    .aggregate("min", vec![negated(value.clone())], over)
                    .map(negated);
            }
            ("min" | "max", [value]) => self.check_extreme(value)?,
            ("argmin" | "argmax" | "min_by" | "max_by", [value, key]) => {
                self.check_ordered(key)?;
                all[1] = sortable(key.clone());
                if value.nullable {
                    all[1] = all[1].clone().only_if(value.clone().is_null().not());
                }
            }
            ("array_agg", _) => return self.aggregate("grouparray", all, over),
            ("sum", [value]) if value.subtype == Subtype::UInt64 => {
                let sum = self.aggregate(name, all, over)?;
                return self.convert(sum, value.sql_type());
            }
            ("string_agg", [value, _]) => all[0] = self.convert_to_text(value.clone())?,
            ("quantiles", [value, ..]) if is_decimal(value) => {
                self.reject("quantiles of a Decimal")?
            }
            // ClickHouse interpolates between the unscaled values, and truncates.
            ("median" | "quantile", [value, ..]) if is_decimal(value) => {
                let scale = value.ty.scale();
                let factor = Expr::literal(Type::decimal(scale + 1, 0), Value::Int(power(scale)));
                all[0] = self.arithmetic(Arithmetic::Multiply, value.clone(), factor)?;
                let quantile = self.aggregate(name, all, over)?;
                let unscaled =
                    self.truncated_for(quantile, Type::Decimal(Type::MAX_DIGITS - scale, 0))?;
                let unit = Expr::literal(Type::decimal(0, scale), Value::Int(1));
                return Ok(self
                    .arithmetic(Arithmetic::Multiply, unscaled, unit)?
                    .cast(value.ty));
            }
            (_, [value, ..]) if is_quantile && value.ty.is_float() => {
                all[0] = value.clone().only_if(is_not_nan(value));
            }
            _ => {}
        }
        self.aggregate(name, all, over)
    }

    pub(super) fn clickhouse_window(
        &mut self,
        name: &str,
        function: &'a ast::Function,
    ) -> Result<Expr> {
        if !is_listed(WINDOW_FUNCTIONS, name) {
            self.reject(format!("window function {name}"))?;
        }
        let result = self.function(function)?;
        if !result.nullable {
            return Ok(result);
        }

        // The arguments of the window are the value, and the default of `lag` or `lead`.
        let has_default = arguments_of(&function.args)?.len() == 3;
        let mut windows = self.scope().windows.iter().flatten();
        let window = windows.find(|(var, _)| result.column() == Some(var.id));
        let Some((_, mut window)) = window.cloned() else {
            return Ok(result);
        };
        let mut arguments = window.arguments.iter().take(1 + usize::from(has_default));
        if arguments.all(|argument| !argument.nullable) {
            return Ok(or_default(result));
        }
        if self.is_in_view || !matches!(name, "first_value" | "last_value") {
            return Ok(result);
        }

        // These skip nulls in ClickHouse, so a null is right only if the frame has no other value.
        window.function = WindowFunction::Fold(Fold::Count);
        let count = self.var("", Type::Int64, false);
        let count = self.add_window(count, window)?;
        let ty = result.sql_type();
        Ok(typed(":without_skipping", ty, vec![result, count]))
    }

    /// Gives the columns of an outer join's unmatched rows their default values. `was_nullable` describes the entries
    /// before the join.
    pub(super) fn fill_unmatched(&self, entries: &mut [Entry], was_nullable: &[bool]) {
        if !self.is_clickhouse() || self.is_on("join_use_nulls") {
            return;
        }
        for (entry, was_nullable) in entries.iter_mut().zip(was_nullable) {
            if entry.expr.nullable && !was_nullable {
                entry.expr = or_default(entry.expr.clone());
            }
        }
    }

    /// Returns the value of a key in a grouping set that omits it.
    pub(in crate::bind) fn omitted_key(&self, key: &Expr) -> Expr {
        let null = Expr::null(key.ty);
        if !self.is_clickhouse() || key.nullable || self.is_on("group_by_use_nulls") {
            return null;
        }
        or_default(null.refined(key.subtype))
    }

    /// Returns a key to add to all grouping sets. With it, ClickHouse's `ROLLUP` and `CUBE` give no total for no rows.
    pub(in crate::bind) fn constant_key(&self, written: &ast::GroupByExpr) -> Option<Expr> {
        let has_totals = match written {
            ast::GroupByExpr::All(modifiers) => !modifiers.is_empty(),
            ast::GroupByExpr::Expressions(keys, modifiers) => {
                !modifiers.is_empty()
                    || keys
                        .iter()
                        .any(|key| matches!(key, ast::Expr::Rollup(_) | ast::Expr::Cube(_)))
            }
        };
        (has_totals && self.is_clickhouse()).then(|| Expr::literal(Type::Time, 0))
    }

    /// Adapts a sort key to the dialect. In ClickHouse, NaN is next to the nulls in both directions.
    pub(in crate::bind) fn in_dialect_order(&self, mut key: SortKey) -> SortKey {
        if !self.is_clickhouse() {
            return key;
        }
        if !key.expr.ty.is_float() || key.descending == key.nulls_first {
            key.expr = sortable(key.expr);
            return key;
        }
        SortKey {
            expr: negated(key.expr),
            descending: !key.descending,
            ..key
        }
    }
}
