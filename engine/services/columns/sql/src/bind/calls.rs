//! Binds function calls.

use super::{
    Planner,
    arguments::{arguments_of, name_of, wrong_count},
    build::{function_call, random_from, unit_interval},
    clauses::{check_function, has_aggregate_clauses},
    coerce::{is_untyped, narrowest},
};
use crate::{
    Error, ErrorKind, ExternalFunction, Result, SqlType, Subtype, Type, Value,
    expr::{Arithmetic, Comparison, Expr, Op},
    functions::{Function, ParameterType},
    statement::suggestion,
    time::Interval,
};
use sqlparser::ast::{self, FunctionArg, FunctionArgExpr, FunctionArguments};
use std::sync::Arc;

impl<'a> Planner<'a> {
    pub(super) fn function(&mut self, function: &'a ast::Function) -> Result<Expr> {
        check_function(function)?;
        let name = name_of(function);
        if let Some(result) = self.aggregate_or_window(&name, function)? {
            return Ok(result);
        }
        if has_aggregate_clauses(function) {
            return Err(
                ErrorKind::NoFunction.because(format!("aggregate function {name} does not exist"))
            );
        }
        if let ("make_interval", FunctionArguments::List(list)) = (&*name, &function.args) {
            return self.make_interval(&list.args);
        }
        if let ("array", FunctionArguments::Subquery(query)) = (&*name, &function.args) {
            return self.array_of_query(query);
        }
        if let Some(value) = self.variadic_call(&name, &function.args)? {
            return Ok(value);
        }
        let arguments = self.exprs(arguments_of(&function.args)?)?;
        self.set_in_select(&name, &arguments)?
            .map_or_else(|| self.call(&name, arguments), Ok)
    }

    fn make_interval(&mut self, arguments: &'a [FunctionArg]) -> Result<Expr> {
        const UNITS: [&str; 7] = ["years", "months", "weeks", "days", "hours", "mins", "secs"];
        let mut sum = Expr::literal(Type::Interval, 0).refined(Subtype::Hours);
        for (at, argument) in arguments.iter().enumerate() {
            let (unit, amount) = match argument {
                FunctionArg::Unnamed(amount) => (UNITS.get(at), amount),
                FunctionArg::Named {
                    name,
                    arg,
                    operator: _,
                } => (UNITS.iter().find(|unit| **unit == self.fold(name)), arg),
                FunctionArg::ExprNamed { .. } => (None, &FunctionArgExpr::Wildcard),
            };
            let (Some(unit), FunctionArgExpr::Expr(amount)) =
                (unit.and_then(|unit| Interval::of_unit(unit)), amount)
            else {
                return Err(Error::unsupported(format!("argument {argument}")));
            };
            let amount = self.expr(amount)?;
            let part = self.arithmetic(Arithmetic::Multiply, unit_interval(unit), amount)?;
            sum = self.arithmetic(Arithmetic::Add, sum, part)?;
        }
        Ok(sum)
    }

    /// Binds a call to a function of the catalogue.
    pub(super) fn external(
        &mut self,
        function: ExternalFunction,
        arguments: Vec<Expr>,
    ) -> Result<Expr> {
        let argument = |(argument, ty): (Expr, &SqlType)| {
            if ty.subtype.is_oid() || argument.subtype.is_object_name() {
                self.convert(argument, *ty)
            } else {
                self.coerce(argument, *ty)
            }
        };
        let arguments: Result<_> = arguments
            .into_iter()
            .zip(&function.parameters)
            .map(argument)
            .collect();
        let ty = function.result.ty;
        let arguments = arguments.map_err(|error| error.at(&function.name))?;
        Ok(Expr::call(Op::External(Arc::new(function)), ty, arguments))
    }

    fn random(&mut self) -> Expr {
        let call_site = self.var("", Type::Float64, false).id as u64;
        random_from(self.environment.seed.wrapping_add(call_site << 44))
    }

    pub(super) fn call(&mut self, name: &str, mut arguments: Vec<Expr>) -> Result<Expr> {
        if let Some(function) = self.catalog.function(name, arguments.len()) {
            return self.external(function, arguments);
        }
        if self.is_clickhouse()
            && let Some(value) = self.clickhouse_function(name, &arguments)?
        {
            return Ok(value);
        }
        if !self.is_clickhouse()
            && let Some(value) = self.postgres_function(name, &arguments)?
        {
            return Ok(value);
        }
        for family in [
            Self::system_function,
            Self::array_function,
            Self::json_function,
        ] {
            if let Some(value) = family(self, name, &arguments)? {
                return Ok(value);
            }
        }
        match (name, arguments.len()) {
            ("coalesce" | "ifnull" | "nvl", 1..) => self.coalesce(arguments),
            ("nullif", 2) => self.reusing(arguments.remove(0), |planner, value| {
                let other = arguments.remove(0);
                // As in PostgreSQL, a decimal or float on the right widens the result.
                let is_promoted = !planner.follows_clickhouse()
                    && value.ty.is_number()
                    && other.ty.is_number()
                    && !other.ty.is_integer();
                let null = Expr::null(if is_promoted { other.ty } else { Type::Text });
                let is_same = planner.compare(Comparison::Equal, value.clone(), other)?;
                planner.case(vec![(is_same, null)], value)
            }),
            ("row", _) => self.row(arguments),
            ("num_nulls" | "num_nonnulls", 1..) => {
                arguments
                    .into_iter()
                    .try_fold(Expr::literal(Type::Int32, 0), |sum, value| {
                        let counts = if name == "num_nulls" {
                            value.is_null()
                        } else {
                            value.is_null().not()
                        };
                        self.arithmetic(Arithmetic::Add, sum, counts.cast(Type::Int32))
                    })
            }
            ("quote_nullable", 1) => self
                .listed("quote_literal", arguments)
                .and_then(|quoted| self.coalesce(vec![quoted, Expr::text("NULL")])),
            ("greatest" | "least", 1..)
                if arguments.iter().any(|value| value.subtype.is_composite()) =>
            {
                Err(Error::unsupported(format!("{name} of arrays")))
            }
            ("grouping", _) => self.grouping_call(arguments),
            ("if" | "multiif", count @ 3..) if count % 2 == 1 => {
                let otherwise = arguments.remove(count - 1);
                let branches = arguments
                    .chunks(2)
                    .map(|branch| Ok((self.coerce_to_bool(branch[0].clone())?, branch[1].clone())))
                    .collect::<Result<_>>()?;
                self.case(branches, otherwise)
            }
            ("isnull", 1) => Ok(arguments.remove(0).is_null()),
            ("isnotnull", 1) => Ok(arguments.remove(0).is_null().not()),
            ("mod" | "modulo", 2) => self.arithmetic(
                Arithmetic::Remainder,
                arguments.remove(0),
                arguments.remove(0),
            ),
            ("div" | "intdiv", 2) => {
                let sides = arguments
                    .into_iter()
                    .map(|side| self.coerce(side, Type::Int64))
                    .collect::<Result<_>>()?;
                Ok(Expr::call(
                    Op::Arithmetic(Arithmetic::Divide),
                    Type::Int64,
                    sides,
                ))
            }
            ("greatest" | "least", 1..) => self
                .unify(arguments)
                .and_then(|arguments| self.listed(name, arguments)),
            ("random" | "randcanonical", 0) => Ok(self.random()),
            ("gen_random_uuid", 0) => Ok(function_call(
                ":uuid",
                Type::Uuid,
                vec![self.random(), self.random(), self.random()],
            )),
            ("date_part" | "datepart", 2) => match self.known(arguments.remove(0), Type::Text)? {
                Value::Null => Err(Error::unsupported("date_part with a non-constant unit")),
                unit if self.is_clickhouse() => self.extract(&unit.text(), arguments.remove(0)),
                unit => Ok(self
                    .extract(&unit.text(), arguments.remove(0))?
                    .cast(Type::Float64)),
            },
            ("date_trunc" | "datetrunc", 2) if self.is_zoned(arguments[1].ty) => {
                arguments.insert(0, Expr::text(self.zone.name()));
                self.listed(":trunc_local", arguments)
            }
            ("date_trunc", 3) => {
                let zone = self.known(arguments.remove(2), Type::Text)?;
                let time = self.coerce(arguments.remove(1), Type::TimestampTz)?;
                self.listed(
                    ":trunc_local",
                    vec![Expr::literal(Type::Text, zone), arguments.remove(0), time],
                )
            }
            ("date_bin", 3) if arguments[1..].iter().any(|time| self.is_zoned(time.ty)) => {
                for time in &mut arguments[1..] {
                    *time = self.coerce(time.clone(), Type::TimestampTz)?;
                }
                self.listed(name, arguments)
            }
            ("to_char", 2) if arguments[0].ty.is_number() => self.listed(":to_char", arguments),
            ("age", 1) => {
                let today = self.call("today", Vec::new())?;
                self.call(name, vec![today, arguments.remove(0)])
            }
            ("age" | "to_char" | "date_diff" | "datediff", _) => {
                let arguments = arguments
                    .into_iter()
                    .map(|argument| self.local(argument))
                    .collect();
                self.listed(name, arguments)
            }
            ("to_date" | "to_timestamp", 2) => {
                let local = self.listed(":to_timestamp", arguments)?;
                self.convert(
                    local,
                    if name == "to_date" {
                        Type::Date
                    } else {
                        Type::TimestampTz
                    },
                )
            }
            ("timezone", 2) if arguments[1].ty != Type::Timestamp => {
                let time = self.coerce(arguments.remove(1), Type::TimestampTz)?;
                self.listed(":to_local", vec![arguments.remove(0), time])
            }
            ("timezone", 2) => self.listed(":to_utc", arguments),
            ("length", 1) if self.is_clickhouse() || arguments[0].ty == Type::Bytes => {
                self.listed("octet_length", arguments)
            }
            ("log", 1) if self.is_clickhouse() => self.listed("ln", arguments),
            ("concat", 2..) if self.is_clickhouse() => {
                let first = arguments.remove(0);
                arguments.into_iter().try_fold(first, |text, next| {
                    self.listed(":concatenation", vec![text, next])
                })
            }
            ("md5" | "sha256" | "format", _) if self.is_clickhouse() => {
                Err(Error::unsupported(format!("function {name}")))
            }
            ("round", count @ (1 | 2))
                if arguments[0].ty.is_float() && (count == 1 || self.is_clickhouse()) =>
            {
                self.listed(":round_to_even", arguments)
            }
            // PostgreSQL has none of these for integers. It converts them, so dividing the result keeps its fraction.
            ("round" | "trunc" | "floor" | "ceil" | "ceiling", count @ (1 | 2))
                if arguments[0].ty.is_integer() && !self.is_clickhouse() =>
            {
                let number = arguments.remove(0);
                let ty = match narrowest(&number).digits() {
                    Some((integer_digits, _)) if count == 2 => Type::decimal(integer_digits, 0),
                    _ => Type::Float64,
                };
                arguments.insert(0, number.cast(ty));
                self.listed(name, arguments)
            }
            ("sign", 1) if !self.is_clickhouse() => {
                let ty = if matches!(arguments[0].ty, Type::Decimal(..)) {
                    Type::decimal(1, 0)
                } else {
                    Type::Float64
                };
                Ok(self.listed(name, arguments)?.cast(ty))
            }
            (_, 1) if let Some(result) = self.shorthand(name, &arguments[0])? => Ok(result),
            _ => self.listed(name, arguments),
        }
    }

    /// Binds the shorthand functions for casts and date parts, most of which come from ClickHouse.
    fn shorthand(&mut self, name: &str, argument: &Expr) -> Result<Option<Expr>> {
        let argument = argument.clone();
        let bare = name.strip_prefix("to").unwrap_or(name);
        let ty = match bare {
            "date" | "date32" => Type::Date,
            "datetime" if argument.ty.is_number() => {
                return self
                    .listed("to_timestamp", vec![argument])
                    .map(|time| Some(time.cast(Type::Timestamp)));
            }
            "datetime" => Type::Timestamp,
            "string" => Type::Text,
            "float32" | "float64" | "uuid" => crate::parse_type(bare)?,
            "int8" | "int16" | "int32" | "int64" | "uint8" | "uint16" | "uint32" | "uint64" => {
                let integer = match argument.ty {
                    ty if ty.is_number() => self.listed("trunc", vec![argument])?,
                    ty if ty.is_timestamp() => self.call("tounixtimestamp", vec![argument])?,
                    Type::Date => self.arithmetic(
                        Arithmetic::Subtract,
                        argument,
                        Expr::literal(Type::Date, 0),
                    )?,
                    _ => argument,
                };
                return self.convert(integer, Type::Int64).map(Some);
            }
            "year" | "quarter" | "month" | "hour" | "minute" | "day" | "dayofyear" => {
                return self.extract(bare, argument).map(Some);
            }
            "dayofmonth" => return self.extract("day", argument).map(Some),
            "dayofweek" => return self.extract("isodow", argument).map(Some),
            "second" | "unixtimestamp" => {
                let seconds =
                    self.extract(if bare == "second" { bare } else { "epoch" }, argument)?;
                return self
                    .listed("floor", vec![seconds])
                    .map(|seconds| Some(seconds.cast(Type::Int64)));
            }
            "yyyymm" | "yyyymmdd" => {
                return self
                    .call("to_char", vec![argument, Expr::text(bare)])
                    .map(|digits| Some(digits.cast(Type::Int32)));
            }
            // Weeks begin on Sunday.
            "startofweek" => {
                let day = self.convert(argument, Type::Date)?;
                let next = self.arithmetic(Arithmetic::Add, day, Expr::int(1))?;
                let monday = self.call("tomonday", vec![next])?;
                return self
                    .arithmetic(Arithmetic::Subtract, monday, Expr::int(1))
                    .map(Some);
            }
            "startofyear" | "startofquarter" | "startofmonth" | "monday" | "startofday"
            | "startofhour" | "startofminute" => {
                let unit = bare.strip_prefix("startof").unwrap_or("week");
                let start = self.call("date_trunc", vec![Expr::text(unit), argument])?;
                return Ok(Some(if matches!(unit, "day" | "hour" | "minute") {
                    start
                } else {
                    self.convert(start, Type::Date)?
                }));
            }
            _ => return Ok(None),
        };
        self.convert(argument, ty).map(Some)
    }

    pub(super) fn extract(&mut self, unit: &str, time: Expr) -> Result<Expr> {
        let time = if is_untyped(&time) {
            self.convert(time, Type::Timestamp)?
        } else {
            time
        };
        if !matches!(
            time.ty,
            Type::Date | Type::Time | Type::Timestamp | Type::TimestampTz | Type::Interval
        ) {
            return Err(ErrorKind::Type.because(format!(
                "a value of type {} has no field {}",
                time.ty,
                unit.to_lowercase()
            )));
        }
        if !self.is_clickhouse() {
            return self.extract_field(unit.trim_matches('\''), time);
        }
        let unit = unit.trim_matches('\'').to_lowercase();
        let unit = if Interval::of_unit(&unit).is_some() {
            unit.trim_end_matches('s')
        } else {
            &unit
        };
        let time = if unit == "epoch" {
            time
        } else {
            self.local(time)
        };
        self.listed(
            if matches!(unit, "second" | "millisecond" | "epoch") {
                ":extract_seconds"
            } else {
                ":extract"
            },
            vec![Expr::text(unit), time],
        )
    }

    /// Binds a call to a function in the table of built-in scalar functions.
    pub(super) fn listed(&mut self, name: &str, arguments: Vec<Expr>) -> Result<Expr> {
        let own = (!self.is_clickhouse()).then(|| Function::find(&format!("pg:{name}")));
        let Some(function) = own.flatten().or_else(|| Function::find(name)) else {
            let names = Function::all()
                .filter(|function| !function.is_internal() && function.name() != name)
                .map(Function::name)
                .chain(super::aggregates::NAMES.split(' '));
            return Err(ErrorKind::NoFunction.because(format!(
                "function {} is not supported{}",
                crate::excerpt(name),
                suggestion(names, name)
            )));
        };
        let count = arguments.len();
        let takes = function.takes;
        if count + function.optional < takes.len() || count > takes.len() && !function.repeats {
            return Err(wrong_count(function.name(), count));
        }
        let argument = |(at, argument): (usize, Expr)| {
            self.argument(argument, takes[at.min(takes.len() - 1)])
                .map_err(|error| error.at(function.name()))
        };
        let arguments = arguments
            .into_iter()
            .enumerate()
            .map(argument)
            .collect::<Result<Vec<_>>>()?;
        let ty = match (
            function.result.unwrap_or_else(|at| arguments[at].ty),
            function.name(),
        ) {
            (Type::Decimal(precision, scale), "round" | "trunc" | "floor" | "ceil") => {
                let digits = arguments.get(1).map_or(Some(0), |digits| {
                    digits.value().map(|digits| digits.int().clamp(0, 30) as u8)
                });
                Type::decimal(precision - scale + 1, digits.unwrap_or(scale))
            }
            (ty, "round" | "abs") if ty.is_integer() => Type::Int64,
            (ty, _) => ty,
        };
        Ok(Expr::call(Op::Function(function), ty, arguments))
    }

    pub(super) fn argument(&mut self, argument: Expr, takes: ParameterType) -> Result<Expr> {
        match takes {
            // An interval keeps its subtype, which `:times` passes on.
            ParameterType::Type(Type::Interval) if argument.ty == Type::Interval => Ok(argument),
            ParameterType::Type(ty) => self.coerce(argument, ty),
            ParameterType::Number if argument.ty.is_number() => Ok(argument),
            ParameterType::Number => self.coerce(argument, Type::Float64),
            ParameterType::Moment if argument.ty.is_timestamp() => Ok(argument),
            ParameterType::Moment => self.coerce(argument, Type::Timestamp),
            ParameterType::Shown => self.convert(argument, Type::Text),
            ParameterType::Any => Ok(argument),
            ParameterType::Array => super::arrays::element_of(&argument).map(|_| argument),
            ParameterType::Texts => self.coerce(argument, SqlType::TEXTS),
        }
    }
}
