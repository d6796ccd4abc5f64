//! Aggregate functions. They are built from a few folds over a group or a window frame.

use super::{
    Planner,
    arguments::{arguments_of, wrong_count},
    arrays::{element_text, enclosed},
    build::function_call,
    invalid,
    json::{flavor, json_key},
    numbers::{numbers, quotient},
    reject_unsupported,
};
use crate::{
    Error, Result, Subtype, Type, Value,
    error::MISPLACED,
    expr::{Arithmetic, Expr, Op},
    functions::ParameterType,
    plan::{Aggregate, Fold, SortKey, Window, WindowFunction},
};
use sqlparser::ast::{self, FunctionArgumentClause, FunctionArguments};

/// The names of the aggregate functions. With the suffix `If`, each takes a condition as its last argument.
pub(super) const NAMES: &str = "count sum avg min max bool_and bool_or every any any_value uniq uniqexact approx_count_distinct var_samp variance varsamp var_pop varpop \
    stddev stddev_samp stddevsamp stddev_pop stddevpop corr covar_pop covar_samp string_agg median quantile quantileexact quantile_cont quantile_disc percentile_cont \
    percentile_disc arg_min argmin min_by arg_max argmax max_by mode array_agg grouparray groupuniqarray json_agg jsonb_agg json_object_agg jsonb_object_agg quantiles regr_slope regr_intercept regr_r2 \
    regr_count regr_avgx regr_avgy regr_sxx regr_syy regr_sxy";

const WHOLE_SUM: Type = Type::Decimal(Type::MAX_DIGITS, 0);

/// Returns the name of an aggregate without its `if` suffix, and whether it had one.
fn aggregate_name(name: &str) -> Option<(&str, bool)> {
    let known = |name: &str| NAMES.split_whitespace().any(|known| known == name);
    let bare = name
        .strip_suffix("_if")
        .or(name.strip_suffix("if"))
        .filter(|bare| known(bare));
    bare.map(|bare| (bare, true))
        .or(known(name).then_some((name, false)))
}

/// The clauses that select and order the input rows of an aggregate.
pub(super) struct AggregateClauses {
    /// The window, or `None` for a grouped aggregate.
    window: Option<Window>,
    distinct: bool,
    condition: Vec<Expr>,
    order: Vec<SortKey>,
}

impl<'a> Planner<'a> {
    /// Binds an aggregate or window function call. Returns `None` for a scalar function.
    pub(super) fn aggregate_or_window(
        &mut self,
        name: &str,
        function: &'a ast::Function,
    ) -> Result<Option<Expr>> {
        let window = function
            .over
            .as_ref()
            .map(|over| self.window(over))
            .transpose()?;
        let Some((name, has_condition)) = aggregate_name(name) else {
            return window
                .map(|window| self.window_function(name, function, window))
                .transpose();
        };
        if window.is_none() && self.scope().aggregates.is_none() {
            return invalid(format!(
                "aggregate function {name} is {MISPLACED}; filter groups with HAVING, or use a subquery"
            ));
        }
        // Arguments are evaluated before the aggregate, so they cannot contain another aggregate.
        let scope = self.scope();
        let sets = scope.sets.take();
        let windows = scope.windows.take();
        let aggregates = scope.aggregates.take_if(|_| window.is_none());
        let before = scope.subqueries.len();
        let (mut over, mut arguments) = self.over(function, window)?;
        let scope = self.scope();
        scope.windows = windows;
        scope.sets = sets;
        if aggregates.is_some() {
            scope.aggregates = aggregates;
            scope
                .early_subqueries
                .extend(scope.subqueries.drain(before..));
        }
        if has_condition {
            over.condition.push(
                arguments
                    .pop()
                    .map_or(Err(wrong_count(name, 0)), |condition| {
                        self.coerce_to_bool(condition)
                    })?,
            );
        }
        if self.follows_clickhouse() {
            return self
                .clickhouse_aggregate(name, arguments, &mut over)
                .map(Some);
        }
        self.aggregate(name, arguments, &mut over).map(Some)
    }

    /// Binds the clauses and arguments of a call. ClickHouse's `quantile(0.5)(x)` has the arguments `x` and `0.5`.
    fn over(
        &mut self,
        function: &'a ast::Function,
        window: Option<Window>,
    ) -> Result<(AggregateClauses, Vec<Expr>)> {
        let mut over = AggregateClauses {
            window,
            distinct: false,
            condition: Vec::new(),
            order: Vec::new(),
        };
        let mut order: Vec<&ast::OrderByExpr> = function.within_group.iter().collect();
        if let FunctionArguments::List(list) = &function.args {
            over.distinct = list.duplicate_treatment == Some(ast::DuplicateTreatment::Distinct);
            for clause in &list.clauses {
                let FunctionArgumentClause::OrderBy(keys) = clause else {
                    return Err(Error::unsupported(clause));
                };
                order.extend(keys);
            }
        }
        over.order = order
            .into_iter()
            .map(|key| {
                self.expr(&key.expr)
                    .and_then(|expr| self.sort_key(expr, key))
            })
            .collect::<Result<_>>()?;
        over.condition.extend(
            function
                .filter
                .as_ref()
                .map(|condition| self.condition(condition))
                .transpose()?,
        );
        if let Some(marker) = self.counted_row(function)? {
            return Ok((over, vec![marker]));
        }
        Ok((
            over,
            self.exprs(
                [
                    arguments_of(&function.args)?,
                    arguments_of(&function.parameters)?,
                ]
                .concat(),
            )?,
        ))
    }

    pub(super) fn aggregate(
        &mut self,
        name: &str,
        mut arguments: Vec<Expr>,
        over: &mut AggregateClauses,
    ) -> Result<Expr> {
        let float = |planner: &mut Self, argument| {
            planner
                .coerce(argument, Type::Float64)
                .map_err(|error| error.at(name))
        };
        let has_own_order =
            name.starts_with("arg") || name.ends_with("_by") || name.starts_with("quantile");
        reject_unsupported([(
            has_own_order && !over.order.is_empty(),
            &format!("{name} with ORDER BY"),
        )])?;

        let fewer = u8::from(!name.ends_with("pop"));
        match (name, arguments.len()) {
            ("count", 0) => self.folded(Fold::Count, Expr::int(1), Type::Int64, over),
            ("count" | "uniq" | "uniqexact" | "approx_count_distinct", 1) => {
                over.distinct |= name != "count";
                self.folded(Fold::Count, arguments.remove(0), Type::Int64, over)
            }
            ("sum", 1) => {
                let is_narrow = arguments[0].fits_integer() || self.is_clickhouse();
                self.sum(
                    arguments.remove(0),
                    if is_narrow { Type::Int64 } else { WHOLE_SUM },
                    over,
                )
            }
            ("array_agg" | "grouparray" | "groupuniqarray" | "json_agg" | "jsonb_agg", 1)
            | ("json_object_agg" | "jsonb_object_agg", 2) => self.collection(name, arguments, over),
            ("quantiles", 2..) => {
                let values = arguments.remove(0);
                over.order = vec![SortKey::ascending(values.clone())];
                let quantiles = arguments
                    .into_iter()
                    .map(|share| self.percentile(name, values.clone(), share, over));
                quantiles
                    .collect::<Result<_>>()
                    .and_then(|quantiles| self.array(quantiles))
            }
            ("avg", 1) => self.average(arguments.remove(0), over),
            ("mode", 0) if over.order.len() == 1 => {
                let values = over.order[0].expr.clone();
                self.folded(Fold::Mode, values.clone(), values.ty, over)
            }
            (_, 2) if name.starts_with("regr_") => {
                let y = float(self, arguments.remove(0))?;
                let x = float(self, arguments.remove(0))?;
                self.regression(name, y, x, over)
            }
            ("bool_and" | "every" | "bool_or", 1) => {
                let condition = self.coerce_to_bool(arguments.remove(0))?;
                self.folded(
                    if name == "bool_or" {
                        Fold::Max
                    } else {
                        Fold::Min
                    },
                    condition,
                    Type::Bool,
                    over,
                )
            }
            ("min" | "max" | "any" | "any_value", 1) => {
                reject_unsupported([
                    (
                        name.starts_with("any") && !over.order.is_empty(),
                        "any_value with ORDER BY",
                    ),
                    (
                        !name.starts_with("any") && arguments[0].subtype.is_composite(),
                        "min or max of arrays",
                    ),
                ])?;
                self.folded(
                    if name == "max" { Fold::Max } else { Fold::Min },
                    arguments[0].clone(),
                    arguments[0].ty,
                    over,
                )
            }
            (_, 1) if name.starts_with("var") || name.starts_with("stddev") => {
                let variance = float(self, arguments.remove(0)).and_then(|number| {
                    self.folded(Fold::Variance(fewer), number, Type::Float64, over)
                })?;
                Ok(if name.starts_with("var") {
                    variance
                } else {
                    function_call("sqrt", Type::Float64, vec![variance])
                })
            }
            ("corr" | "covar_pop" | "covar_samp", 2) => {
                let first = float(self, arguments.remove(0))?;
                let other = float(self, arguments.remove(0))?;
                self.covariance(name, [first, other], fewer, over)
            }
            ("string_agg", 2) => {
                let ty = if arguments[0].ty == Type::Bytes && !self.is_clickhouse() {
                    Type::Bytes
                } else {
                    Type::Text
                };
                let text = self.convert(arguments.remove(0), ty)?;
                let separator = self.known(arguments.remove(0), ty)?;
                self.folded(Fold::Joined(separator.bytes().to_vec()), text, ty, over)
            }
            ("arg_min" | "argmin" | "min_by" | "arg_max" | "argmax" | "max_by", 2) => {
                let value = arguments.remove(0);
                let key = arguments.remove(0);
                over.order = vec![
                    SortKey {
                        descending: name.contains("max"),
                        ..SortKey::ascending(key.clone())
                    },
                    SortKey::ascending(value.clone()),
                ];
                self.folded(Fold::First, key, value.ty, over)
            }
            ("percentile_cont" | "percentile_disc", 1)
                if over.order.len() == 1 && !self.is_clickhouse() =>
            {
                self.percentiles(name, arguments.remove(0), over)
            }
            ("percentile_cont" | "percentile_disc", 1) if over.order.len() == 1 => {
                self.percentile(name, over.order[0].expr.clone(), arguments.remove(0), over)
            }
            (_, count @ (1 | 2))
                if name.starts_with("quantile") || name == "median" && count == 1 =>
            {
                over.order = vec![SortKey::ascending(arguments[0].clone())];
                self.percentile(
                    name,
                    arguments.remove(0),
                    arguments.pop().unwrap_or(Expr::literal(Type::Float64, 0.5)),
                    over,
                )
            }
            (_, count) => Err(wrong_count(name, count)),
        }
    }

    /// Binds an aggregate that builds an array or JSON, by joining the texts of its elements.
    fn collection(
        &mut self,
        name: &str,
        mut arguments: Vec<Expr>,
        over: &mut AggregateClauses,
    ) -> Result<Expr> {
        let value = arguments.pop().expect("the arguments were counted");
        over.distinct |= name == "groupuniqarray";
        if over.distinct && over.order.is_empty() && value.subtype != Subtype::Record {
            over.order.push(SortKey::ascending(value.clone()));
        }
        if name.contains("json") {
            let is_row = value.subtype.is_composite();
            let mut text = self.json_of(value)?.cast(Type::Text);
            let mut brackets = ["[", "]"];
            if let Some(key) = arguments.pop() {
                let key = json_key(self.convert(key, Type::Text)?);
                (text, brackets) = (
                    function_call("concat", Type::Text, vec![key, Expr::text(" : "), text]),
                    ["{ ", " }"],
                );
            }
            let separator = if is_row && brackets[0] == "[" {
                ", \n "
            } else {
                ", "
            };
            let json = enclosed(
                brackets,
                self.folded(Fold::Joined(separator.into()), text, Type::Text, over)?,
            );
            return self.convert(json, flavor(name));
        }

        // ClickHouse skips nulls, and returns an empty array for no rows.
        let skips_nulls = name != "array_agg";
        over.condition
            .extend(skips_nulls.then(|| value.clone().is_null().not()));
        let (text, ty) = element_text(value)?;
        let mut elements = self.folded(Fold::Joined(b",".into()), text, Type::Text, over)?;
        if skips_nulls {
            elements = self.coalesce(vec![elements, Expr::text("")])?;
        }
        Ok(enclosed(["{", "}"], elements).refined(ty.subtype))
    }

    /// Binds a sum. `integer_type` is the result type for integer arguments.
    fn sum(&mut self, argument: Expr, integer_type: Type, over: &AggregateClauses) -> Result<Expr> {
        let argument = match argument.ty {
            Type::Interval => argument,
            Type::Bool if self.is_clickhouse() => argument.cast(Type::Int64),
            _ => self
                .argument(argument, ParameterType::Number)
                .map_err(|error| error.at("sum or avg"))?,
        };
        let ty = match argument.ty {
            Type::Decimal(_, scale) => Type::Decimal(Type::MAX_DIGITS, scale),
            Type::Interval => Type::Interval,
            ty if ty.is_float() => Type::Float64,
            _ => integer_type,
        };
        self.folded(Fold::Sum, argument, ty, over)
    }

    fn average(&mut self, argument: Expr, over: &AggregateClauses) -> Result<Expr> {
        let digits = argument.ty.digits();
        let mut sum = self.sum(argument.clone(), WHOLE_SUM, over)?;
        let count = self.folded(Fold::Count, argument, Type::Int64, over)?;
        let count = self.call("nullif", vec![count, Expr::int(0)])?;
        if self.is_clickhouse() && sum.ty == WHOLE_SUM {
            sum = sum.cast(Type::Float64);
        }
        Ok(match digits {
            // An average is no larger than its values, which leaves more room for decimal places.
            Some((integer_digits, _)) if !sum.ty.is_float() => {
                self.as_quotient(quotient(integer_digits, sum, count))
            }
            _ => self.arithmetic(Arithmetic::Divide, sum, count)?,
        })
    }

    /// Binds a property of the least-squares line through the rows where both values are present.
    fn regression(
        &mut self,
        name: &str,
        y: Expr,
        x: Expr,
        over: &mut AggregateClauses,
    ) -> Result<Expr> {
        use Arithmetic::{Divide, Multiply, Subtract};
        let covariance = self.covariance("covar_pop", [y.clone(), x.clone()], 0, over)?;
        let mut variance =
            |of: &Expr| self.folded(Fold::Variance(0), of.clone(), Type::Float64, over);
        let variance_y = variance(&y)?;
        let variance_x = variance(&x)?;
        if !matches!(name, "regr_slope" | "regr_intercept" | "regr_r2") {
            let count = self.folded(Fold::Count, Expr::int(1), Type::Int64, over)?;
            return match name {
                "regr_count" => Ok(count),
                "regr_avgx" => self.average(x, over),
                "regr_avgy" => self.average(y, over),
                "regr_sxx" => Ok(numbers(Multiply, variance_x, count)),
                "regr_syy" => Ok(numbers(Multiply, variance_y, count)),
                _ => Ok(numbers(Multiply, covariance, count)),
            };
        }
        let slope = numbers(
            Divide,
            covariance.clone(),
            self.call("nullif", vec![variance_x, Expr::int(0)])?,
        );
        match name {
            "regr_slope" => Ok(slope),
            "regr_intercept" => Ok(numbers(
                Subtract,
                self.average(y, over)?,
                numbers(Multiply, slope, self.average(x, over)?),
            )),
            _ => {
                let explained = numbers(Multiply, slope.clone(), covariance);
                let share = numbers(
                    Divide,
                    explained,
                    self.call("nullif", vec![variance_y, Expr::int(0)])?,
                );
                // A horizontal line fits perfectly.
                self.coalesce(vec![share, Expr::int(1).only_if(slope.is_null().not())])
            }
        }
    }

    /// Binds PostgreSQL's percentile of one fraction, or of each in an array.
    fn percentiles(&mut self, name: &str, shares: Expr, over: &AggregateClauses) -> Result<Expr> {
        let values = over.order[0].expr.clone();
        if let Some(element) = shares.sql_type().element() {
            let Some(text @ Value::Text(_)) = shares.value() else {
                return Err(Error::unsupported(format!(
                    "{name} with an array that is not constant"
                )));
            };
            let shares = crate::list::read(element.ty, &text.text())?.into_iter();
            let results = shares
                .map(|share| self.percentiles(name, Expr::literal(element.ty, share), over))
                .collect::<Result<_>>()?;
            let count = self.folded(Fold::Count, values, Type::Int64, over)?;
            let has_rows = self.compare(crate::expr::Comparison::Greater, count, Expr::int(0))?;
            return Ok(self.array(results)?.only_if(has_rows));
        }

        let is_known = Expr::literal(Type::Bool, !shares.value().is_some_and(Value::is_null));
        let result = if name == "percentile_cont" && values.ty == Type::Interval {
            let share = self.fraction(name, shares)?;
            self.folded(Fold::Percentile(share), values, Type::Interval, over)?
        } else {
            self.percentile(name, values, shares, over)?
        };
        Ok(if is_known.value() == Some(&true.into()) {
            result
        } else {
            result.only_if(is_known)
        })
    }

    fn fraction(&mut self, name: &str, share: Expr) -> Result<f64> {
        match self.known(share, Type::Float64)? {
            Value::Null => Ok(0.5),
            share if (0.0..=1.0).contains(&share.float()) => Ok(share.float()),
            _ => invalid(format!(
                "the fraction argument of {name} must be between 0 and 1"
            )),
        }
    }

    fn percentile(
        &mut self,
        name: &str,
        values: Expr,
        share: Expr,
        over: &AggregateClauses,
    ) -> Result<Expr> {
        let share = self.fraction(name, share)?;
        match name {
            "percentile_disc" | "quantile_disc" => self.folded(
                Fold::DiscretePercentile(share),
                values.clone(),
                values.ty,
                over,
            ),
            // ClickHouse takes the next value when the fraction falls exactly on a boundary between values.
            "quantileexact" => self.folded(
                Fold::DiscretePercentile(share.next_up().next_up().min(1.0)),
                values.clone(),
                values.ty,
                over,
            ),
            _ => self
                .coerce(values, Type::Float64)
                .map_err(|error| error.at(name))
                .and_then(|values| {
                    self.folded(Fold::Percentile(share), values, Type::Float64, over)
                }),
        }
    }

    /// Computes the covariance from the identity var(x + y) - var(x - y) = 4 cov(x, y).
    fn covariance(
        &mut self,
        name: &str,
        [this, other]: [Expr; 2],
        fewer: u8,
        over: &mut AggregateClauses,
    ) -> Result<Expr> {
        let [sum, difference] = [Arithmetic::Add, Arithmetic::Subtract]
            .map(|op| numbers(op, this.clone(), other.clone()));
        over.condition.push(sum.clone().is_null().not());
        let mut variance = |of| self.folded(Fold::Variance(fewer), of, Type::Float64, over);
        let covariance = numbers(
            Arithmetic::Divide,
            numbers(Arithmetic::Subtract, variance(sum)?, variance(difference)?),
            Expr::int(4),
        );
        if name != "corr" {
            return Ok(covariance);
        }
        let spread = function_call(
            "sqrt",
            Type::Float64,
            vec![numbers(
                Arithmetic::Multiply,
                variance(this)?,
                variance(other)?,
            )],
        );
        Ok(numbers(
            Arithmetic::Divide,
            covariance,
            self.call("nullif", vec![spread, Expr::int(0)])?,
        ))
    }

    /// Adds a fold to the query and returns its result column.
    fn folded(
        &mut self,
        fold: Fold,
        mut argument: Expr,
        ty: Type,
        over: &AggregateClauses,
    ) -> Result<Expr> {
        if !over.condition.is_empty() {
            argument = argument.only_if(Expr::joined(Op::And, over.condition.clone()));
        }
        let is_simple = matches!(fold, Fold::Count | Fold::Sum | Fold::Min | Fold::Max);
        let mut var = self.var("", ty, fold != Fold::Count);
        var.subtype = match fold {
            Fold::First => over.order[over.order.len() - 1].expr.subtype,
            Fold::Sum if matches!(argument.subtype, Subtype::Hours | Subtype::Numeric) => {
                argument.subtype
            }
            Fold::Min | Fold::Max | Fold::Mode | Fold::DiscretePercentile(_) => argument.subtype,
            _ => Subtype::None,
        };
        if let Some(window) = &over.window {
            let is_unordered =
                matches!(fold, Fold::Variance(_) | Fold::Joined(_)) && over.order.is_empty();
            let is_supported = is_simple || is_unordered && !self.is_clickhouse();
            reject_unsupported([
                (!is_supported, "using this aggregate as a window function"),
                (over.distinct, "DISTINCT in a window function"),
            ])?;
            return self.add_window(
                var,
                window
                    .clone()
                    .with(WindowFunction::Fold(fold), vec![argument]),
            );
        }
        let own: std::collections::BTreeSet<_> = self
            .scope()
            .entries
            .iter()
            .flat_map(|entry| entry.expr.columns())
            .collect();
        let mut used = argument.columns();
        for subquery in self.scope().early_subqueries.iter_mut().rev() {
            if used.remove(&subquery.result.id) {
                used.extend(subquery.plan.outer_columns());
            }
        }
        let is_outer = !used.is_empty() && used.is_disjoint(&own);
        reject_unsupported([(
            is_outer,
            "an aggregate that references only outer query columns",
        )])?;
        let call = Aggregate {
            fold,
            argument,
            distinct: over.distinct,
            order: if is_simple {
                Vec::new()
            } else {
                over.order.clone()
            },
        };
        let known = self
            .scope()
            .aggregates
            .as_mut()
            .expect("the place was checked");
        if let Some((var, _)) = known
            .iter()
            .find(|(known, other)| known.ty == ty && *other == call)
        {
            return Ok((*var).into());
        }
        known.push((var, call));
        Ok(var.into())
    }
}
