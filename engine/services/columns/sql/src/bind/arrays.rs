//! Binds array constructors, subscripts, operators and functions.

use super::{
    Planner,
    arguments::wrong_count,
    build::{function_call, typed},
    coerce::is_untyped,
    invalid,
};
use crate::{
    Error, ErrorKind, Result, SqlType, Subtype, Type, Value,
    expr::{Comparison, Expr, Kind, Op},
    list,
    pattern::Syntax,
    plan::{Aggregate, Fold, Plan},
};
use sqlparser::ast::{self, AccessExpr, Subscript};
use std::cmp::Ordering;

/// Returns the element type of an array.
pub(super) fn element_of(array: &Expr) -> Result<SqlType> {
    let ty = array.sql_type();
    ty.element().ok_or_else(|| {
        ErrorKind::Type.because(format!("type mismatch: found {ty}, expected an array"))
    })
}

pub(super) fn is_array(expr: &Expr) -> bool {
    expr.sql_type().element().is_some()
}

/// Encloses text in brackets.
pub(super) fn enclosed([open, close]: [&str; 2], text: Expr) -> Expr {
    let joined = |this, other| function_call(":concatenation", Type::Text, vec![this, other]);
    joined(joined(Expr::text(open), text), Expr::text(close))
}

/// Returns the text of a value as an element of an array, and the type of that array.
pub(super) fn element_text(value: Expr) -> Result<(Expr, SqlType)> {
    if value.subtype.is_composite() {
        return Err(Error::unsupported(format!(
            "an array of {}",
            value.sql_type()
        )));
    }
    let ty = value.sql_type().array();
    Ok((function_call(":element_text", Type::Text, vec![value]), ty))
}

impl<'a> Planner<'a> {
    /// Builds `ARRAY[...]`. An empty one takes its type from the context.
    pub(super) fn array(&mut self, elements: Vec<Expr>) -> Result<Expr> {
        let elements = self.unify(elements)?;
        let Some(first) = elements.first() else {
            return Ok(Expr::text("{}").refined(SqlType::TEXTS.subtype));
        };
        let (_, ty) = element_text(first.clone())?;
        Ok(typed(":array", ty, elements))
    }

    /// Binds `ARRAY(SELECT ...)`.
    pub(super) fn array_of_query(&mut self, query: &'a ast::Query) -> Result<Expr> {
        let bound = self.bind_query(query)?;
        let [(_, column)] = bound.columns[..] else {
            return invalid("the subquery of ARRAY must return exactly one column");
        };
        let (argument, ty) = element_text(column.into())?;
        let call = Aggregate {
            fold: Fold::Joined(b",".into()),
            argument,
            distinct: false,
            order: Vec::new(),
        };
        let joined = self.var("", Type::Text, true);
        let plan = Plan::Aggregate(Box::new(bound.plan), Vec::new(), vec![(joined, call)]);
        let elements = self.scalar_of(plan.project(vec![(joined, joined.into())]), joined)?;
        Ok(
            enclosed(["{", "}"], self.coalesce(vec![elements, Expr::text("")])?)
                .refined(ty.subtype),
        )
    }

    /// Binds a chain of qualifiers and subscripts, such as `t.tags[1]`.
    pub(super) fn access(&mut self, root: &'a ast::Expr, chain: &'a [AccessExpr]) -> Result<Expr> {
        let name = |access: &'a AccessExpr| match access {
            AccessExpr::Dot(ast::Expr::Identifier(name)) => Some(name),
            _ => None,
        };
        let (mut value, rest) = match root {
            ast::Expr::Identifier(first) => {
                let mut parts: Vec<_> = [first]
                    .into_iter()
                    .chain(chain.iter().map_while(name))
                    .collect();
                let rest = &chain[parts.len() - 1..];
                let column = parts.pop().expect("there is a first");
                let table = (!parts.is_empty())
                    .then(|| self.table_name(parts))
                    .transpose()?;
                (self.column(table.as_ref(), column)?, rest)
            }
            other => (self.expr(other)?, chain),
        };

        for access in rest {
            value = match access {
                AccessExpr::Subscript(Subscript::Index { index }) => self
                    .expr(index)
                    .and_then(|index| self.subscript(value, index))?,
                AccessExpr::Subscript(Subscript::Slice {
                    lower_bound,
                    upper_bound,
                    stride: None,
                }) => {
                    let mut bound = |written: &'a Option<ast::Expr>, default| {
                        let bound = written
                            .as_ref()
                            .map_or(Ok(Expr::int(default)), |bound| self.expr(bound))?;
                        self.coerce(bound, Type::Int64)
                    };
                    let lower = bound(lower_bound, i64::MIN)?;
                    let upper = bound(upper_bound, i64::MAX)?;
                    typed(
                        ":array_slice",
                        element_of(&value)?.array(),
                        vec![value, lower, upper],
                    )
                }
                AccessExpr::Dot(ast::Expr::Identifier(field))
                    if value.subtype == Subtype::Expanded
                        && ["x", "n"].contains(&&*self.fold(field)) =>
                {
                    let member = self
                        .json_member(value.refined(Subtype::None), Expr::text(&self.fold(field)))?;
                    function_call(":json_text", Type::Text, vec![member]).cast(Type::Int32)
                }
                other => {
                    return Err(Error::unsupported(format!(
                        "the field or subscript {other}"
                    )));
                }
            };
        }
        Ok(value)
    }

    pub(super) fn subscript(&mut self, value: Expr, index: Expr) -> Result<Expr> {
        match value.subtype {
            Subtype::Jsonb => {
                // A subscript is an element of a path: it is a name or an index, depending on the value.
                let path = typed(
                    ":array",
                    SqlType::TEXTS,
                    vec![self.convert(index, Type::Text)?],
                );
                Ok(typed(":json_path", SqlType::JSONB, vec![value, path]))
            }
            Subtype::Map(..) => self.map_value(value, index),
            _ if self.is_clickhouse() => self.element_or_zero(value, index),
            // The catalogue's names are text here. In PostgreSQL, their first character has the subscript 0.
            Subtype::None
                if value.ty == Type::Text
                    && matches!(&index.kind, Kind::Literal(crate::Value::Int(0))) =>
            {
                self.call("left", vec![value, Expr::int(1)])
            }
            _ => Ok(typed(
                ":array_element",
                element_of(&value)?,
                vec![value, self.coerce(index, Type::Int64)?],
            )),
        }
    }

    /// Converts an array and some values, so that they have a common element type.
    pub(super) fn with_element_type(
        &mut self,
        array: Expr,
        values: Vec<Expr>,
    ) -> Result<Vec<Expr>> {
        let element = if is_untyped(&array) {
            Type::Text.into()
        } else {
            element_of(&array)?
        };
        // Unlike a literal, a column has a fixed type.
        let sample = Expr {
            kind: Kind::Operand(0),
            ..Expr::null(element.ty).refined(element.subtype)
        };
        let ty = self.common_type(
            values
                .iter()
                .chain((!is_untyped(&array)).then_some(&sample)),
        )?;
        if ty.subtype.is_composite() {
            return Err(Error::unsupported(format!("an array of {ty}")));
        }
        let array = if element.ty == ty.ty && is_array(&array) {
            array
        } else {
            self.convert(array, ty.array())?
        };
        [Ok(array)]
            .into_iter()
            .chain(values.into_iter().map(|value| self.convert(value, ty)))
            .collect()
    }

    /// Binds an operator if one of its operands is an array.
    pub(super) fn array_operator(
        &mut self,
        symbol: &str,
        left: &Expr,
        right: &Expr,
    ) -> Result<Option<Expr>> {
        let left = left.clone();
        let right = right.clone();
        let name = match symbol {
            _ if !is_array(&left) && !is_array(&right) => return Ok(None),
            "||" if !is_array(&right) && !is_untyped(&right) => "array_append",
            "||" if !is_array(&left) && !is_untyped(&left) => "array_prepend",
            "||" => "array_cat",
            "@>" => "hasall",
            "<@" => return self.array_operator("@>", &right, &left),
            "&&" => "hasany",
            _ => return Ok(None),
        };
        self.array_function(name, &[left, right])
    }

    /// Binds the functions whose result type depends on their element type.
    pub(super) fn array_function(
        &mut self,
        name: &str,
        arguments: &[Expr],
    ) -> Result<Option<Expr>> {
        let like_first = |name, arguments: Vec<Expr>| {
            Ok::<_, Error>(typed(name, element_of(&arguments[0])?.array(), arguments))
        };
        Ok(Some(match (name, arguments) {
            ("array_cat" | "arrayconcat" | "hasall" | "hasany", [_, _]) => {
                let arrays = self.unify(arguments.to_vec())?;
                element_of(&arrays[0])?;
                match name {
                    "hasall" => function_call(":array_contains", Type::Bool, arrays),
                    "hasany" => function_call(":array_overlaps", Type::Bool, arrays),
                    _ => like_first(":array_cat", arrays)?,
                }
            }
            ("array_append", [array, value]) | ("array_prepend", [value, array]) => {
                let mut arrays = self.with_element_type(array.clone(), vec![value.clone()])?;
                let value = arrays.split_off(1);
                arrays.insert(
                    usize::from(name == "array_append"),
                    typed(":array", value[0].sql_type().array(), value),
                );
                like_first(":array_cat", arrays)?
            }
            ("array_remove", [array, values @ ..]) | ("array_replace", [array, values @ ..]) => {
                if values.len() != if name == "array_remove" { 1 } else { 2 } {
                    return Err(wrong_count(name, arguments.len()));
                }
                let arguments = self.with_element_type(array.clone(), values.to_vec())?;
                like_first(
                    if values.len() == 1 {
                        ":array_remove"
                    } else {
                        ":array_replace"
                    },
                    arguments,
                )?
            }
            ("array_positions" | "array_position", [array, value]) => {
                let arguments = self.with_element_type(array.clone(), vec![value.clone()])?;
                let positions = typed(
                    ":array_positions",
                    SqlType::from(Type::Int32).array(),
                    arguments,
                );
                if name == "array_positions" {
                    positions
                } else {
                    function_call(":array_element", Type::Int32, vec![positions, Expr::int(1)])
                }
            }
            _ => return Ok(None),
        }))
    }

    /// Binds `value op ANY (array)`.
    pub(super) fn any_element(
        &mut self,
        value: Expr,
        comparison: Comparison,
        array: Expr,
    ) -> Result<Expr> {
        if let Some(elements) = self.constant_elements(&array)? {
            return self.reusing(value, |planner, value| match comparison {
                Comparison::Equal => planner.among(value, elements),
                _ => {
                    let tests = elements
                        .into_iter()
                        .map(|element| planner.compare(comparison, value.clone(), element));
                    Ok(Expr::joined(Op::Or, tests.collect::<Result<_>>()?))
                }
            });
        }
        let orders = [Ordering::Less, Ordering::Equal, Ordering::Greater];
        let bits = (0..)
            .zip(orders)
            .map(|(bit, order)| i64::from(comparison.holds(order)) << bit)
            .sum();
        let mut arguments = self.with_element_type(array, vec![value])?;
        arguments.push(Expr::int(bits));
        Ok(function_call(":array_any", Type::Bool, arguments))
    }

    /// Builds a test for each pattern of a constant array, as in `LIKE ANY (...)`.
    pub(super) fn match_each(
        &mut self,
        text: Expr,
        patterns: Expr,
        syntax: Syntax,
    ) -> Result<Vec<Expr>> {
        let patterns = self.coerce(patterns, SqlType::TEXTS)?;
        let patterns = match self.constant_elements(&patterns)? {
            Some(patterns) => patterns,
            None if patterns.columns().is_empty() && !patterns.is_random() => {
                vec![Expr::null(Type::Text)]
            }
            None => {
                return Err(Error::unsupported(
                    "ANY or ALL with patterns that are not constant",
                ));
            }
        };
        patterns
            .into_iter()
            .map(|pattern| self.matches(text.clone(), pattern, syntax))
            .collect()
    }

    /// Returns the elements of a constant array. Those of a string literal take their type from the context.
    fn constant_elements(&self, array: &Expr) -> Result<Option<Vec<Expr>>> {
        let Some(text @ Value::Text(_)) = array.value() else {
            return Ok(None);
        };
        let element = if is_untyped(array) {
            Type::Text.into()
        } else {
            element_of(array)?
        };
        let literal = |value| Expr::literal(element.ty, value).refined(element.subtype);
        Ok(Some(
            list::read(element.ty, &text.text())?
                .into_iter()
                .map(literal)
                .collect(),
        ))
    }
}
