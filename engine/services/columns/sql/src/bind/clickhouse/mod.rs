//! Binds what only ClickHouse has: its aliases, joins and functions.

mod aggregates;
mod calls;
mod casts;
mod expr;

use super::{
    Planner,
    arrays::{element_of, is_array},
    build::{function_call, typed},
    from::From,
    invalid,
    scope::{Entry, Visibility, lookup},
};
use crate::{
    Error, Name, Result, SqlType, Subtype, Type,
    expr::{Arithmetic, Comparison, Expr, Op},
    parse::{SCALAR_QUOTE, Strictness, identifiers, zero},
    plan::{JoinKind, Plan, SortKey, Unnest, Window, WindowFunction},
    time::Interval,
};
use sqlparser::ast;

fn is_listed(list: &str, name: &str) -> bool {
    list.split_whitespace().any(|listed| listed == name)
}

impl<'a> Planner<'a> {
    /// Returns whether expressions have ClickHouse's meaning in full. Default values and constraints do not record their
    /// dialect, so they keep the meaning that both dialects share.
    pub(super) fn follows_clickhouse(&self) -> bool {
        self.is_clickhouse() && !self.is_in_definition
    }

    /// Rejects a feature whose result would differ from ClickHouse's. A view that an earlier release accepted keeps working.
    fn reject(&self, feature: impl std::fmt::Display) -> Result<()> {
        if self.is_in_view {
            return Ok(());
        }
        Err(Error::unsupported(feature))
    }

    /// Joins, and fills the columns of unmatched rows.
    fn join_filled(&self, left: From, kind: JoinKind, right: From, on: Vec<Expr>) -> Result<From> {
        let entries = left.entries.iter().chain(&right.entries);
        let was_nullable: Vec<bool> = entries.map(|entry| entry.expr.nullable).collect();
        let mut joined = left.join(kind, right, on)?;
        self.fill_unmatched(&mut joined.entries, &was_nullable);
        Ok(joined)
    }

    /// Returns whether one of ClickHouse's boolean settings is on.
    fn is_on(&self, setting: &str) -> bool {
        let settings = &self.environment.settings;
        let value = settings.get(&format!("clickhouse.{setting}"));
        value.is_some_and(|value| value == "1")
    }

    /// Returns whether a table is read with `FINAL`.
    pub(super) fn is_final(&self, table: &ast::ObjectName) -> bool {
        identifiers(table).any(|part| part.quote_style == Some(SCALAR_QUOTE)) || self.is_on("final")
    }

    /// Binds a select item. Within it, its own alias refers to a column.
    pub(super) fn without_own_alias(&mut self, item: &'a ast::Expr) -> Result<Expr> {
        let is_clickhouse = self.is_clickhouse();
        let own = self
            .scope()
            .aliases
            .iter()
            .position(|(_, value)| is_clickhouse && std::ptr::eq(*value, item));
        let alias = own.map(|at| (at, self.scope().aliases.remove(at)));
        let bound = self.expr(item);
        if let Some((at, alias)) = alias {
            self.scope().aliases.insert(at, alias);
        }
        bound
    }

    /// Returns the value of an alias, which hides a column with the same name unless it is not allowed here.
    pub(super) fn alias_value(&mut self, name: &str) -> Result<Option<Expr>> {
        let has_column = !lookup(&self.scope().entries, None, name).is_empty();
        let alias = self
            .scope()
            .aliases
            .iter()
            .find(|(alias, _)| alias == name)
            .map(|(_, value)| *value);
        let Some(value) = alias.or(self.named_scalar(name).filter(|_| !has_column)) else {
            return Ok(None);
        };
        self.count_relation()?;
        match self.without_own_alias(value) {
            Err(error) if has_column && error.is_misplaced_function() => Ok(None),
            bound => bound.map(Some),
        }
    }

    /// Joins, and keeps only the matches that the strictness selects.
    pub(super) fn join_strictly(
        &mut self,
        mut left: From,
        (kind, strictness): (JoinKind, Strictness),
        mut right: From,
        mut on: Vec<Expr>,
    ) -> Result<From> {
        if strictness == Strictness::All {
            return self.join_filled(left, kind, right, on);
        }
        let of_left = left.plan.ids();
        let of_right = right.plan.ids();
        let mut conditions = Vec::new();
        on.iter()
            .for_each(|condition| condition.clone().split(&Op::And, &mut conditions));
        let mut left_keys = Vec::new();
        let mut right_keys = Vec::new();
        let mut inequalities = Vec::new();
        // Comparisons of floats come with a test for NaN.
        conditions.retain(|condition| {
            !condition
                .bound()
                .is_some_and(|(.., value)| value.float().is_nan())
        });
        for condition in &conditions {
            match condition.comparison_between(&of_left, &of_right) {
                Some((this, Comparison::Equal, other)) => {
                    left_keys.push(this.clone());
                    right_keys.push(other.clone());
                }
                Some(inequality) if inequality.1 != Comparison::NotEqual => {
                    inequalities.push(inequality)
                }
                _ => {
                    return invalid(
                        "the conditions of ANY JOIN and ASOF JOIN must compare a value of each side",
                    );
                }
            }
        }

        match (strictness, &inequalities[..]) {
            (Strictness::Any, []) => {
                right.plan = self.first_of_each(right.plan, right_keys, Vec::new(), 0..1);
                if kind == JoinKind::Inner {
                    left.plan = self.first_of_each(left.plan, left_keys, Vec::new(), 0..1);
                }
            }
            // A right row is the closest one until the next row matches too.
            (Strictness::AsOf, &[(time, comparison, start)]) => {
                let descending = matches!(comparison, Comparison::Less | Comparison::LessOrEqual);
                let order = vec![SortKey {
                    descending,
                    ..SortKey::ascending(start.clone())
                }];
                let window = Window::row_number(right_keys, order).with(
                    WindowFunction::Shifted(1),
                    vec![start.clone(), Expr::null(start.ty)],
                );
                let next = self.var("", start.ty, true);
                right.plan = Plan::Window(Box::new(right.plan), next, Box::new(window));
                let is_before_next = Expr::test(
                    Op::Compare(comparison.negated()),
                    vec![time.clone(), next.into()],
                );
                on.push(Expr::test(
                    Op::Or,
                    vec![is_before_next, Expr::from(next).is_null()],
                ));
            }
            _ => {
                return invalid(
                    "ASOF JOIN requires exactly one inequality, and ANY JOIN allows none",
                );
            }
        }
        self.join_filled(left, kind, right, on)
    }

    /// Binds `ARRAY JOIN column [AS alias]`.
    pub(super) fn array_join(
        &mut self,
        mut left: From,
        written: &'a ast::TableFactor,
        is_outer: bool,
    ) -> Result<From> {
        let ast::TableFactor::Table {
            name,
            alias,
            args: None,
            ..
        } = written
        else {
            return Err(Error::unsupported("ARRAY JOIN of an expression"));
        };
        let Name {
            schema: table,
            table: column,
        } = self.table_name(identifiers(name))?;
        let table = (!table.is_empty()).then(|| Name::new("", &table));
        let [at] = lookup(&left.entries, table.as_ref(), &column)[..] else {
            return invalid(format!(
                "ARRAY JOIN requires exactly one column named {name}"
            ));
        };

        let array = left.entries[at].expr.clone();
        let ty = element_of(&array)?;
        let element = self.var(&column, ty.ty, true);
        left.plan = Plan::Unnest(Box::new(Unnest {
            input: left.plan,
            arrays: vec![(element, array)],
            number: None,
            is_outer,
        }));
        self.mark_as_element(&element.into());
        let expr = if is_outer {
            self.or_zero(element.into())?
        } else {
            element.into()
        };
        match alias {
            Some(alias) => left.entries.push(Entry {
                table: Name::new("", ""),
                name: self.fold(&alias.name),
                expr,
                visibility: Visibility::Hidden,
            }),
            None => left.entries[at].expr = expr,
        }
        Ok(left)
    }

    /// Replaces null with the default value of the type.
    fn or_zero(&mut self, value: Expr) -> Result<Expr> {
        let zero = Expr::literal(Type::Text, zero(value.sql_type()));
        self.coalesce(vec![value, zero])
    }

    /// Binds `array[index]`. A negative index counts from the end, and one out of range gives the default value.
    pub(super) fn element_or_zero(&mut self, array: Expr, index: Expr) -> Result<Expr> {
        let ty = element_of(&array)?;
        let index = self.coerce(index, Type::Int64)?;
        let slice = function_call("arrayslice", Type::Text, vec![array, index, Expr::int(1)]);
        let is_missing = self.compare(
            Comparison::Equal,
            function_call("cardinality", Type::Int32, vec![slice.clone()]),
            Expr::int(0),
        )?;
        let zero = self.convert(Expr::literal(Type::Text, zero(ty)), ty)?;
        self.case(
            vec![(is_missing, zero)],
            typed(":array_element", ty, vec![slice, Expr::int(1)]),
        )
    }

    /// Returns the keys of a map for 0, and its values for 1.
    fn map_part(&mut self, map: Expr, part: usize) -> Result<Expr> {
        let Subtype::Map(key, value) = map.subtype else {
            return invalid(format!(
                "type mismatch: found {}, expected a map",
                map.sql_type()
            ));
        };
        Ok(typed(
            ":map_part",
            SqlType::from([key, value][part]).array(),
            vec![map, Expr::int(part as i64)],
        ))
    }

    pub(super) fn map_value(&mut self, map: Expr, key: Expr) -> Result<Expr> {
        let keys = self.map_part(map.clone(), 0)?;
        let values = self.map_part(map, 1)?;
        let index = self.index_of(keys, key)?;
        self.element_or_zero(values, index)
    }

    fn index_of(&mut self, array: Expr, value: Expr) -> Result<Expr> {
        self.call("array_position", vec![array, value])
            .and_then(|position| self.or_zero(position))
    }

    fn map(&mut self, arguments: &[Expr]) -> Result<Expr> {
        let mut part =
            |first| self.unify(arguments.iter().skip(first).step_by(2).cloned().collect());
        let keys = part(0)?;
        let values = part(1)?;
        let subtype = match (keys.first(), values.first()) {
            _ if keys.len() != values.len() => {
                return invalid("map requires pairs of keys and values");
            }
            (Some(key), Some(value))
                if !key.subtype.is_composite() && !value.subtype.is_composite() =>
            {
                Subtype::Map(key.ty, value.ty)
            }
            (None, None) => {
                return Ok(Expr::text("{}").refined(Subtype::Map(Type::Text, Type::Text)));
            }
            _ => return Err(Error::unsupported("a map of arrays or maps")),
        };
        Ok(typed(
            ":map",
            Type::Text.with(subtype),
            keys.into_iter()
                .zip(values)
                .flat_map(<[Expr; 2]>::from)
                .collect(),
        ))
    }

    /// Binds a call in the ClickHouse dialect, if its meaning there is special.
    pub(super) fn clickhouse_function(
        &mut self,
        name: &str,
        arguments: &[Expr],
    ) -> Result<Option<Expr>> {
        let all = arguments.to_vec();
        let is_nonzero = |planner: &mut Self, number| {
            planner.compare(Comparison::NotEqual, number, Expr::int(0))
        };
        Ok(Some(match (name, arguments) {
            ("substring" | "substr" | "mid", _) => self.call(":byte_substring", all)?,
            ("substringutf8", _) => self.call(":char_substring", all)?,
            ("array", _) => self.array(all)?,
            ("map", _) => self.map(arguments)?,
            ("mapkeys" | "mapvalues", [map]) => {
                self.map_part(map.clone(), usize::from(name == "mapvalues"))?
            }
            ("length", [map]) if matches!(map.subtype, Subtype::Map(..)) => self
                .map_part(map.clone(), 0)
                .and_then(|keys| self.call("cardinality", vec![keys]))?,
            ("length", [array]) if is_array(array) => self.call("cardinality", all)?,
            ("notempty", [_]) => self
                .call("length", all)
                .and_then(|length| is_nonzero(self, length))?,
            ("empty", [_]) => self.call("notempty", all)?.not(),
            ("mapcontains", [map, key]) => self
                .map_part(map.clone(), 0)
                .and_then(|keys| self.call("has", vec![keys, key.clone()]))?,
            ("has", [array, value]) => self
                .index_of(array.clone(), value.clone())
                .and_then(|index| is_nonzero(self, index))?,
            ("indexof", [array, value]) => self.index_of(array.clone(), value.clone())?,
            ("arrayelement", [value, index]) => self.subscript(value.clone(), index.clone())?,
            ("arraystringconcat", [array]) => {
                self.call("array_to_string", vec![array.clone(), Expr::text("")])?
            }
            ("arraystringconcat", [_, _]) => self.call("array_to_string", all)?,
            ("splitbychar" | "splitbystring", [separator, text]) => {
                // An empty text has one part.
                let is_empty = self.compare(Comparison::Equal, text.clone(), Expr::text(""))?;
                let parts = self.call("string_to_array", vec![text.clone(), separator.clone()])?;
                self.case(vec![(is_empty, Expr::text("{\"\"}"))], parts)?
            }
            ("tostartofinterval", [_, _]) => self.call(":start_of_interval", all)?,
            ("tostartoffiveminutes", [time]) => self.call(
                ":start_of_interval",
                vec![time.clone(), Expr::text("5 minutes")],
            )?,
            ("tostartoffifteenminutes", [time]) => self.call(
                ":start_of_interval",
                vec![time.clone(), Expr::text("15 minutes")],
            )?,
            ("jsonhas", [_, ..]) => self.call(":json_find", all)?.is_null().not(),
            ("jsonlength", [_, ..]) => {
                let found = self.call(":json_find", all)?;
                self.call(":json_length", vec![found])
                    .and_then(|length| self.or_zero(length))?
            }
            (_, [_, ..]) if let Some(kind) = name.strip_prefix("jsonextract") => {
                return self.json_extract(kind, all);
            }
            (_, [text])
                if let Some(ty) = name
                    .strip_suffix("ornull")
                    .or(name.strip_suffix("orzero"))
                    .and_then(|name| name.strip_prefix("to")) =>
            {
                let ty = crate::parse_type(if ty == "int8" { "int16" } else { ty })?;
                let value = Expr::call(
                    Op::TryCast,
                    ty,
                    vec![self.coerce(text.clone(), Type::Text)?],
                );
                if name.ends_with("ornull") {
                    value
                } else {
                    self.or_zero(value)?.only_if(text.clone().is_null().not())
                }
            }
            (_, [count])
                if let Some(unit) = name.strip_prefix("tointerval").and_then(Interval::of_unit) =>
            {
                self.arithmetic(
                    Arithmetic::Multiply,
                    Expr::literal(Type::Interval, unit),
                    count.clone(),
                )?
            }
            (_, [time, count])
                if let Some(unit) = name
                    .strip_prefix("add")
                    .or(name.strip_prefix("subtract"))
                    .and_then(Interval::of_unit) =>
            {
                let span = self.arithmetic(
                    Arithmetic::Multiply,
                    Expr::literal(Type::Interval, unit),
                    count.clone(),
                )?;
                let result = self.arithmetic(
                    if name.starts_with("add") {
                        Arithmetic::Add
                    } else {
                        Arithmetic::Subtract
                    },
                    time.clone(),
                    span,
                )?;
                if time.ty == Type::Date && unit.micros % crate::time::DAY == 0 {
                    result.cast(Type::Date)
                } else {
                    result
                }
            }
            _ => return Ok(None),
        }))
    }

    fn json_extract(&mut self, kind: &str, arguments: Vec<Expr>) -> Result<Option<Expr>> {
        let json = self.call(":json_find", arguments)?;
        let text = function_call(":json_text", Type::Text, vec![json.clone()]);
        let value = match kind {
            "raw" => json,
            "string" => text.only_if(function_call(
                "starts_with",
                Type::Bool,
                vec![json, Expr::text("\"")],
            )),
            "bool" => self.compare(Comparison::Equal, json, Expr::text("true"))?,
            "float" => Expr::call(Op::TryCast, Type::Float64, vec![text]),
            "int" | "uint" => {
                let integer = self.call(
                    "trunc",
                    vec![Expr::call(Op::TryCast, Type::NUMERIC, vec![text])],
                )?;
                Expr::call(Op::TryCast, Type::Int64, vec![integer])
            }
            _ => return Ok(None),
        };
        self.or_zero(value).map(Some)
    }

    /// Binds arithmetic that treats a timestamp as a number of seconds.
    pub(super) fn in_seconds(
        &mut self,
        op: Arithmetic,
        left: &Expr,
        right: &Expr,
    ) -> Result<Option<Expr>> {
        let left = left.clone();
        let right = right.clone();
        Ok(Some(match op {
            _ if !left.ty.is_timestamp() => return Ok(None),
            Arithmetic::Add | Arithmetic::Subtract if right.ty.is_number() => {
                let seconds = self.call("tointervalsecond", vec![right])?;
                self.arithmetic(op, left, seconds)?
            }
            Arithmetic::Subtract if right.ty.is_timestamp() => {
                let left = self.extract("epoch", left)?;
                let right = self.extract("epoch", right)?;
                self.arithmetic(op, left, right)?
            }
            _ => return Ok(None),
        }))
    }
}
