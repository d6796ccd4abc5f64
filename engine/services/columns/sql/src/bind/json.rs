//! Binds JSON operators and functions, and row values. A `jsonb` function is the `json` function with a normalized result.

use super::{
    Planner,
    arrays::is_array,
    build::{function_call, typed},
    coerce::is_untyped,
    invalid,
    scope::Visibility,
};
use crate::{Name, Result, SqlType, Subtype, Type, expr::Expr};

/// Builds an object from alternating keys and values in JSON.
fn object(separators: [&str; 2], members: Vec<Expr>) -> Expr {
    let arguments = separators.map(Expr::text).into_iter().chain(members);
    Expr {
        nullable: false,
        ..function_call(":json_object", Type::Json, arguments.collect())
    }
}

pub(super) fn json_key(key: Expr) -> Expr {
    function_call(":json_key", Type::Text, vec![key])
}

impl Planner<'_> {
    /// Converts a value to JSON. A null becomes `null`.
    pub(super) fn json_of(&mut self, value: Expr) -> Result<Expr> {
        let value = match value.subtype {
            Subtype::Hours => self.convert(value, Type::Text)?,
            Subtype::Char(_) => self.for_client(value)?,
            subtype if subtype.is_oid() => self.convert(value, Type::Text)?,
            _ if self.is_zoned(value.ty) => self.in_zone(":json_local", Type::Text, vec![value]),
            _ => value,
        };
        Ok(Expr {
            nullable: false,
            ..function_call(":to_json", Type::Json, vec![value])
        })
    }

    /// Builds a row value from named fields.
    pub(super) fn record(&mut self, fields: Vec<(String, Expr)>) -> Result<Expr> {
        let mut members = Vec::new();
        for (name, value) in fields {
            members.extend([json_key(Expr::text(&name)), self.json_of(value)?]);
        }
        Ok(object([":", ","], members).refined(Subtype::Record))
    }

    /// Builds `ROW(...)`.
    pub(super) fn row(&mut self, values: Vec<Expr>) -> Result<Expr> {
        self.record(
            (1..)
                .map(|number| format!("f{number}"))
                .zip(values)
                .collect(),
        )
    }

    /// Binds the name of a table as the value of its row. Returns `None` if no such table is in scope.
    pub(super) fn whole_row(&mut self, table: &str) -> Result<Option<Expr>> {
        let table = Name::new("", table);
        let fields = self.scopes.iter().rev().map(|scope| {
            let own = scope.entries.iter().filter(|entry| {
                entry.visibility != Visibility::Hidden && entry.belongs_to(&table, str::eq)
            });
            own.map(|entry| (entry.name.clone(), entry.expr.clone()))
                .collect::<Vec<_>>()
        });
        let fields = { fields }.find(|fields| !fields.is_empty());
        let Some(fields) = fields else {
            return Ok(None);
        };
        let row = self.record(fields)?;

        // An outer join that finds no row makes the whole value null.
        Ok(Some(
            match self
                .row_marker(&table)
                .filter(|marker| marker.nullable && !self.is_clickhouse())
            {
                Some(marker) => row.only_if(marker.is_null().not()),
                None => row,
            },
        ))
    }

    /// Converts an operand. A string literal is `jsonb`, and text in a column is parsed as `json`.
    fn json_operand(&mut self, json: Expr) -> Result<Expr> {
        match json.subtype {
            Subtype::Jsonb => Ok(json),
            _ if is_untyped(&json) => self.convert(json, SqlType::JSONB),
            _ => self.convert(json, Type::Json),
        }
    }

    /// Binds `->`.
    pub(super) fn json_member(&mut self, json: Expr, key: Expr) -> Result<Expr> {
        let json = self.json_operand(json)?;
        let key = if key.ty.is_integer() {
            key
        } else {
            self.coerce(key, Type::Text)?
        };
        Ok(typed(":json_member", json.sql_type(), vec![json, key]))
    }

    fn json_path(&mut self, json: Expr, path: Expr) -> Result<Expr> {
        let json = self.json_operand(json)?;
        Ok(typed(
            ":json_path",
            json.sql_type(),
            vec![json, self.coerce(path, SqlType::TEXTS)?],
        ))
    }

    /// Binds an operator if it applies to JSON.
    pub(super) fn json_operator(
        &mut self,
        symbol: &str,
        left: &Expr,
        right: &Expr,
    ) -> Result<Option<Expr>> {
        let json = left.clone();
        let other = right.clone();
        let is_json = left.ty == Type::Json;
        let is_jsonb_pair = [left, right]
            .iter()
            .all(|side| side.ty == Type::Json || is_untyped(side))
            && [left, right]
                .iter()
                .any(|side| side.subtype == Subtype::Jsonb);
        let text = |json| function_call(":json_text", Type::Text, vec![json]);
        Ok(Some(match symbol {
            "->" => self.json_member(json, other)?,
            "->>" => text(self.json_member(json, other)?),
            "#>" => self.json_path(json, other)?,
            "#>>" => text(self.json_path(json, other)?),
            "@>" if !is_array(left) && !is_array(right) => {
                self.call(":json_contains", vec![json, other])?
            }
            "<@" if !is_array(left) && !is_array(right) => {
                self.call(":json_contains", vec![other, json])?
            }
            "?" => {
                let key = self.coerce(other, Type::Text)?;
                let keys =
                    typed(":array", SqlType::TEXTS, vec![key.clone()]).only_if(key.is_null().not());
                self.call(":json_has_any", vec![json, keys])?
            }
            "?|" => self.call(":json_has_any", vec![json, other])?,
            "?&" => self.call(":json_has_all", vec![json, other])?,
            "#-" => self
                .call(":json_remove_path", vec![json, other])?
                .refined(Subtype::Jsonb),
            "||" if is_jsonb_pair => self
                .call(":json_concat", vec![json, other])?
                .refined(Subtype::Jsonb),
            "-" if is_json => {
                let key = match is_array(&other) {
                    true => self.coerce(other, SqlType::TEXTS)?,
                    false if other.ty.is_integer() => other,
                    false => self.coerce(other, Type::Text)?,
                };
                self.call(":json_remove", vec![json, key])?
                    .refined(Subtype::Jsonb)
            }
            _ => return Ok(None),
        }))
    }

    /// Binds a function whose name contains `json` or `jsonb`.
    pub(super) fn json_function(&mut self, name: &str, arguments: &[Expr]) -> Result<Option<Expr>> {
        if !name.contains("json") || name.starts_with(':') {
            return Ok(None);
        }
        let mut arguments = arguments.to_vec();
        let result = match (name.replace("jsonb", "json").as_str(), &arguments[..]) {
            ("to_json" | "row_to_json" | "array_to_json", [value]) => self
                .json_of(value.clone())?
                .only_if(value.clone().is_null().not()),
            ("json_build_array", _) => {
                let elements = arguments
                    .into_iter()
                    .map(|value| self.json_of(value))
                    .collect::<Result<_>>()?;
                function_call(":json_build_array", Type::Json, elements)
            }
            ("json_build_object", _) if arguments.len() % 2 == 1 => {
                return invalid(format!("{name} requires pairs of keys and values"));
            }
            ("json_build_object", _) => {
                let member = |(at, value)| {
                    if at % 2 == 0 {
                        self.convert(value, Type::Text).map(json_key)
                    } else {
                        self.json_of(value)
                    }
                };
                object(
                    [" : ", ", "],
                    arguments
                        .into_iter()
                        .enumerate()
                        .map(member)
                        .collect::<Result<_>>()?,
                )
            }
            (plain @ ("json_extract_path" | "json_extract_path_text"), [_, _, ..]) => {
                let path = arguments
                    .drain(1..)
                    .map(|key| self.coerce(key, Type::Text))
                    .collect::<Result<_>>()?;
                let json = self.convert(arguments.remove(0), flavor(name))?;
                let symbol = if plain.ends_with("text") { "#>>" } else { "#>" };
                return self.json_operator(symbol, &json, &typed(":array", SqlType::TEXTS, path));
            }
            (
                plain @ ("json_typeof" | "json_array_length" | "json_strip_nulls" | "json_pretty"
                | "json_set"),
                _,
            ) => self.call(&format!(":{plain}"), arguments)?,
            _ => return Ok(None),
        };
        Ok(Some(if result.ty == Type::Json {
            self.convert(result.refined(Subtype::None), flavor(name))?
        } else {
            result
        }))
    }
}

/// Returns the JSON type that a function's name refers to.
pub(super) fn flavor(name: &str) -> SqlType {
    if name.contains("jsonb") {
        SqlType::JSONB
    } else {
        Type::Json.into()
    }
}
