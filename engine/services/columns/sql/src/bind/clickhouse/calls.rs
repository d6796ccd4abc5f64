//! The functions that the ClickHouse dialect accepts. Any other is rejected, even if the PostgreSQL dialect has it.

use super::{
    super::{
        Planner,
        arguments::{arguments_of, name_of, wrong_count},
        arrays::is_array,
        build::{function_call, unit_interval},
        clauses::{check_function, has_aggregate_clauses},
    },
    aggregates::{is_aggregate, negated},
    expr::{flag, null_with, sortable},
    is_listed,
};
use crate::{
    Error, ErrorKind, Result, Type, Value, excerpt,
    expr::{Arithmetic, Expr},
    functions::clickhouse::patterns,
    statement::suggestion,
    time::Interval,
};
use sqlparser::ast;

/// ClickHouse's scalar functions, besides conversions and those with a unit of time in their name.
const SCALARS: &str = "abs acos asin atan atan2 bitand bitor bitxor cbrt ceil ceiling cos degrees exp floor gcd greatest \
    intdiv div least ln log log10 log2 mod modulo pi pow power radians randcanonical round sign sin sqrt tan trunc truncate \
    width_bucket coalesce if ifnull multiif nullif ascii char_length character_length concat concat_ws initcap instr lcase \
    left length lengthutf8 lower lowerutf8 lpad ltrim mid octet_length position regexp_extract regexp_replace regexp_substr \
    repeat replace replaceall reverse right rpad rtrim splitbychar splitbystring substr substring substringutf8 translate \
    trim trimboth trimleft trimright ucase upper upperutf8 domain domainwithoutwww extracturlparameter path protocol \
    querystring array array_position array_remove array_to_string arrayconcat arraydistinct arrayelement arrayjoin \
    arrayreverse arrayslice arraysort arraystringconcat cardinality indexof map mapkeys mapvalues unnest jsonextractbool \
    jsonextractfloat jsonextractint jsonextractraw jsonextractstring jsonextractuint jsonlength date date_diff date_part \
    date_trunc datediff datepart datetrunc day dayofmonth dayofweek dayofyear formatdatetime fromunixtimestamp hour minute \
    month now now64 quarter second today todayofmonth todayofweek todayofyear tohour tominute tomonday tomonth toquarter \
    tosecond tostartofday tostartoffifteenminutes tostartoffiveminutes tostartofhour tostartofinterval tostartofminute \
    tostartofmonth tostartofquarter tostartofweek tostartofyear tounixtimestamp toyear toyyyymm toyyyymmdd year \
    current_date current_timestamp current_user currentdatabase currentuser current_database current_schema grouping \
    localtimestamp session_user timezone user version";

/// ClickHouse's functions that return 0 or 1.
const PREDICATES: &str = "empty ends_with endswith has hasall hasany isnan isnotnull isnull jsonhas mapcontains match \
    notempty regexp_like regexp_matches starts_with startswith";

/// Functions of other dialects that ClickHouse lacks, at least with these arguments, so that they have only one meaning.
const EXTENSIONS: &str = "age array_append array_cat array_length array_lower array_ndims array_positions array_prepend \
    array_replace array_reverse array_sort array_to_json array_upper btrim chr contains current_setting decode encode \
    gen_random_uuid generate_series generate_subscripts make_date make_interval make_time make_timestamp num_nonnulls \
    num_nulls nvl parse_ident quote_ident quote_literal quote_nullable random regexp_count regexp_match \
    regexp_split_to_array regexp_split_to_table row row_to_json split_part statement_timestamp string_to_array \
    string_to_table strpos to_char to_date to_json to_jsonb to_number to_timestamp transaction_timestamp nextval currval \
    setval lastval";
const EXTENSION_PREFIXES: [&str; 3] = ["json_", "jsonb_", "pg_"];

/// Splits a name such as `addDays` into its prefix and its unit.
fn with_unit(name: &str) -> Option<(&'static str, Interval)> {
    ["tointerval", "add", "subtract"]
        .into_iter()
        .find_map(|prefix| Some((prefix, Interval::of_unit(name.strip_prefix(prefix)?)?)))
}

/// Returns the unit in which an interval is written. `toStartOfInterval` aligns a week differently from seven days.
fn written_unit(written: &ast::Expr) -> Option<Interval> {
    match written {
        ast::Expr::Nested(inner) => written_unit(inner),
        ast::Expr::Function(function) => with_unit(&name_of(function)).map(|(_, unit)| unit),
        ast::Expr::Interval(interval) => match (&interval.leading_field, &*interval.value) {
            (Some(unit), _) => Interval::of_unit(&unit.to_string()),
            (None, ast::Expr::Value(text)) => {
                Interval::of_unit(text.value.clone().into_string()?.split_once(' ')?.1.trim())
            }
            (None, _) => None,
        },
        _ => None,
    }
}

impl<'a> Planner<'a> {
    pub(super) fn clickhouse_call(&mut self, function: &'a ast::Function) -> Result<Expr> {
        let name = name_of(function);
        if function.over.is_some() {
            let result = if is_aggregate(&name) {
                self.function(function)?
            } else {
                self.clickhouse_window(&name, function)?
            };
            for (_, window) in self.scope().windows.iter_mut().flatten() {
                for key in &mut window.order {
                    key.expr = sortable(key.expr.clone());
                }
            }
            return Ok(result);
        }
        if is_aggregate(&name) {
            return self.function(function);
        }

        let is_extension = is_listed(EXTENSIONS, &name)
            || EXTENSION_PREFIXES
                .iter()
                .any(|prefix| name.starts_with(prefix));
        let is_usual = !has_aggregate_clauses(function)
            && !matches!(function.args, ast::FunctionArguments::Subquery(_));
        let is_scalar =
            is_listed(SCALARS, &name) || is_listed(PREDICATES, &name) || with_unit(&name).is_some();
        if is_extension || is_scalar && !is_usual {
            return self.function(function);
        }

        check_function(function)?;
        let written = arguments_of(&function.args)?;
        if is_scalar {
            let mut arguments = self.exprs(written.iter().copied())?;
            if let ("tostartofinterval", [_, interval]) = (&*name, &written[..]) {
                match written_unit(interval) {
                    Some(unit) => arguments.push(Expr::literal(Type::Interval, unit)),
                    None => self.reject("toStartOfInterval without a literal unit")?,
                }
            }
            return self.scalar_call(&name, arguments);
        }
        if let (Some(target), [value], true) = (name.strip_prefix("to"), &written[..], is_usual) {
            let value = self.expr(value)?;
            if let Some(converted) = self.conversion(target, value.clone())? {
                return Ok(converted);
            }
            if self.is_in_view {
                return self.call(&name, vec![value]);
            }
        }

        if self.is_in_view {
            return self.function(function);
        }
        let known = SCALARS
            .split_whitespace()
            .chain(PREDICATES.split_whitespace());
        Err(ErrorKind::NoFunction.because(format!(
            "function {} with {} arguments is not supported{}",
            excerpt(&function.name.to_string()),
            written.len(),
            suggestion(known, &name)
        )))
    }

    pub(super) fn scalar_call(&mut self, name: &str, arguments: Vec<Expr>) -> Result<Expr> {
        for family in [
            Self::number_function,
            Self::text_function,
            Self::clickhouse_time_function,
            Self::list_function,
        ] {
            if let Some(result) = family(self, name, &arguments)? {
                return Ok(if is_listed(PREDICATES, name) {
                    flag(result)
                } else {
                    result
                });
            }
        }

        let result = match self.set_in_select(name, &arguments)? {
            Some(element) => {
                self.mark_as_element(&element);
                element
            }
            None => self.call(name, arguments)?,
        };
        Ok(if is_listed(PREDICATES, name) {
            flag(result)
        } else {
            result
        })
    }

    fn number_function(&mut self, name: &str, arguments: &[Expr]) -> Result<Option<Expr>> {
        Ok(Some(match (name, arguments) {
            ("mod" | "modulo", [left, right]) => {
                self.clickhouse_arithmetic(Arithmetic::Remainder, left.clone(), right.clone())?
            }
            ("round" | "trunc" | "truncate", [number, digits]) if number.ty.is_float() => {
                let function = if name == "round" {
                    ":round_scaled"
                } else {
                    ":trunc_scaled"
                };
                self.call(function, vec![number.clone(), digits.clone()])?
            }
            ("greatest" | "least", [_, ..]) => {
                arguments
                    .iter()
                    .try_for_each(|value| self.check_extreme(value))?;
                let mut values = arguments.to_vec();
                if values.len() > 1 {
                    values = self.unify(values.into_iter().map(flag).collect())?;
                }
                // NaN is the largest value for the executor, but ClickHouse prefers any other.
                if name == "greatest" && values[0].ty.is_float() {
                    negated(self.call("least", values.into_iter().map(negated).collect())?)
                } else {
                    self.call(name, values)?
                }
            }
            // ClickHouse ignores the types after a value that cannot be null.
            ("coalesce" | "ifnull", [first, ..]) if first.ty.is_number() && !first.nullable => {
                first.clone()
            }
            ("log" | "log10", [_, _]) => return Err(Error::unsupported("a logarithm with a base")),
            _ => return Ok(None),
        }))
    }

    fn text_function(&mut self, name: &str, arguments: &[Expr]) -> Result<Option<Expr>> {
        let all = arguments.to_vec();
        let is_empty = |text: &Expr| text.value() == Some(&Value::from(""));
        Ok(Some(match (name, arguments) {
            ("octet_length", _) => self.call("length", all)?,
            ("concat", [_, _, ..]) if arguments.iter().all(is_array) => {
                self.call("arrayconcat", all)?
            }
            ("concat", [first, rest @ ..]) => {
                let mut text = self.convert_to_text(first.clone())?;
                for next in rest {
                    let next = self.convert_to_text(next.clone())?;
                    text = function_call(":concatenation", Type::Text, vec![text, next]);
                }
                text
            }
            ("concat_ws", [_, _, ..]) => {
                let texts = all.into_iter().map(|value| self.convert_to_text(value));
                function_call(
                    ":joined_strictly",
                    Type::Text,
                    texts.collect::<Result<_>>()?,
                )
            }
            ("lower" | "lcase", _) => self.call(":ascii_lower", all)?,
            ("upper" | "ucase", _) => self.call(":ascii_upper", all)?,
            ("upperutf8", _) => self.call(":unicode_upper", all)?,
            ("position", _) => self.call(":byte_position", all)?,
            ("instr", [_, _]) => {
                let texts = all
                    .into_iter()
                    .map(|text| self.call(":ascii_lower", vec![text]));
                function_call(":byte_position", Type::Int64, texts.collect::<Result<_>>()?)
            }
            ("left", [text, length]) => self.call(
                ":byte_substring",
                vec![text.clone(), Expr::int(1), length.clone()],
            )?,
            ("right", _) => self.call(":byte_suffix", all)?,
            ("reverse", [array]) if is_array(array) => self.call("arrayreverse", all)?,
            ("lpad" | "rpad", [_, _, padding]) | ("splitbystring", [padding, _])
                if is_empty(padding) =>
            {
                self.reject(format!("{name} with an empty string"))?;
                return Ok(None);
            }
            // ClickHouse applies these to bytes, which agrees only for ASCII.
            ("ascii" | "initcap" | "lpad" | "rpad" | "reverse" | "translate", _) => {
                let checked = all.into_iter().map(|value| match value.ty {
                    Type::Text => {
                        function_call(":ascii_only", Type::Text, vec![value, Expr::text(name)])
                    }
                    _ => value,
                });
                self.call(name, checked.collect())?
            }
            ("length" | "empty" | "notempty", [value]) if value.ty == Type::Uuid => {
                self.reject(format!("{name} of a UUID"))?;
                return Ok(None);
            }
            (
                "match" | "regexp_like" | "regexp_matches" | "regexp_extract" | "regexp_substr"
                | "regexp_replace",
                [_, pattern, ..],
            ) => {
                let constant = pattern.value().filter(|pattern| !pattern.is_null());
                let function = patterns::function(name, constant, arguments.len())?;
                let is_nullable = arguments.iter().any(|argument| argument.nullable);
                let mut result = self.external(function, all)?;
                result.nullable = is_nullable;
                result
            }
            _ => return Ok(None),
        }))
    }

    fn clickhouse_time_function(&mut self, name: &str, arguments: &[Expr]) -> Result<Option<Expr>> {
        let all = arguments.to_vec();
        let unit_of = |unit: &Expr| Interval::of_unit(&unit.value()?.text());
        Ok(Some(match (name, arguments) {
            ("fromunixtimestamp", [seconds]) => self
                .convert_to_time(seconds.clone(), 0)?
                .cast(Type::TimestampTz),
            ("tostartofinterval", [time, _, _]) => {
                let start = self.call(":start_of_interval", all)?;
                if time.ty == Type::Date {
                    start.cast(Type::Date)
                } else {
                    start
                }
            }
            ("date_trunc" | "datetrunc", [unit, _]) => {
                let is_date = unit_of(unit)
                    .is_some_and(|unit| unit.months > 0 || unit.micros > crate::time::DAY);
                let start = self.call(name, all)?;
                if is_date {
                    start.cast(Type::Date)
                } else {
                    start
                }
            }
            ("date_trunc" | "datetrunc", _) | ("timezone", [_, ..]) => {
                self.reject(format!("{name} with a time zone"))?;
                return Ok(None);
            }
            ("date_part" | "datepart", [unit, time]) => {
                let unit = self.known(unit.clone(), Type::Text)?.text().to_lowercase();
                match unit.trim_end_matches('s') {
                    "second" => self.call("tosecond", vec![time.clone()])?,
                    "epoch" => self.call("tounixtimestamp", vec![time.clone()])?,
                    "millisecond" | "microsecond" | "dayofweek" => {
                        self.reject(format!("extracting the {unit}"))?;
                        return Ok(None);
                    }
                    _ => return Ok(None),
                }
            }
            (_, [time @ .., count]) if let Some((prefix, unit)) = with_unit(name) => {
                let count = self.coerce(count.clone(), Type::Int64)?;
                let span = self.arithmetic(Arithmetic::Multiply, unit_interval(unit), count)?;
                match (prefix, time) {
                    ("tointerval", []) => span,
                    ("add", [time]) => {
                        self.clickhouse_arithmetic(Arithmetic::Add, time.clone(), span)?
                    }
                    ("subtract", [time]) => {
                        self.clickhouse_arithmetic(Arithmetic::Subtract, time.clone(), span)?
                    }
                    _ => return Err(wrong_count(name, arguments.len())),
                }
            }
            _ => return Ok(None),
        }))
    }

    /// Binds the functions of arrays and JSON.
    fn list_function(&mut self, name: &str, arguments: &[Expr]) -> Result<Option<Expr>> {
        let all = arguments.to_vec();
        let null_with_any = |result| {
            arguments
                .iter()
                .fold(result, |result, argument| null_with(argument, result))
        };
        Ok(Some(match (name, arguments) {
            ("hasall" | "hasany", [this, other]) if is_array(this) && is_array(other) => {
                let function = if name == "hasall" {
                    ":has_all"
                } else {
                    ":has_any"
                };
                function_call(function, Type::Bool, self.unify(all)?)
            }
            ("arraystringconcat" | "array_to_string", [array, ..]) => {
                let element = array.sql_type().element().map(|element| element.ty);
                if element.is_some_and(|ty| !ty.is_string() && !ty.is_integer()) {
                    self.reject(format!("{name} of values that are not strings or integers"))?;
                }
                return Ok(None);
            }
            ("arrayslice", [_, bounds @ ..]) if bounds.iter().any(|bound| bound.nullable) => {
                self.reject("arraySlice with a Nullable offset or length")?;
                return Ok(None);
            }
            ("jsonhas" | "jsonlength", [_, ..]) => null_with_any(self.call(name, all)?),
            (_, [_, ..]) if let Some(kind) = name.strip_prefix("jsonextract") => {
                let (function, ty) = match kind {
                    "raw" => (":json_raw", Type::Text.into()),
                    "string" => (":json_string", Type::Text.into()),
                    "bool" => (":json_flag", Type::Int16.into()),
                    "float" => (":json_number", Type::Float64.into()),
                    "int" => (":json_number", Type::Int64.into()),
                    _ => (":json_number", crate::SqlType::UINT64),
                };
                let found = self.call(":json_find", all)?;
                let value = function_call(function, ty.ty, vec![found]).refined(ty.subtype);
                null_with_any(self.or_zero(value)?)
            }
            _ => return Ok(None),
        }))
    }
}
