//! JSON functions. They read and return `json`; the planner normalizes the results of the `jsonb` variants.

use super::definition::{ANY, Call, Function, ParameterType, TEXT, TEXTS, function, invalid};
use crate::{
    Result, SqlType,
    Type::{self, Bool, Int32, Text},
    Value,
    json::{self, Json},
    list,
    value::bounded,
};
use std::borrow::Cow;

const JSON: ParameterType = ParameterType::Type(Type::Json);

pub(super) const ALL: &[Function] = &[
    function(":jsonb", &[JSON], Type::Json, |c| {
        parsed(c, 0).map(Value::from)
    }),
    function(":canonical_json", &[JSON], Text, |c| {
        comparable(c, 0).map(Value::from)
    }),
    function(":jsonb_key", &[JSON], Type::Bytes, |c| {
        json::sort_key(&c.values[0])
    }),
    function(":to_json", &[ANY], Type::Json, |c| {
        list::in_json(c.sql_type(0), &c.values[0]).map(Value::from)
    })
    .keeping_scale()
    .taking_nulls(),
    function(":json_member", &[JSON, ANY], Type::Json, |c| {
        Ok(member_of_value(c, &c.text(0)).into())
    })
    .extracting(|c, text| member_of_value(c, text).map(Cow::Borrowed))
    .making_nulls(),
    function(":json_path", &[JSON, TEXTS], Type::Json, |c| {
        let text = c.text(0);
        Ok(c.list(1)?.iter().try_fold(&*text, step).into())
    })
    .making_nulls(),
    function(":json_field", &[JSON, TEXT], Type::Json, |c| {
        let text = c.text(0);
        let found = members(&text)?
            .into_iter()
            .rfind(|(name, _)| *name == c.text(1));
        Ok(found
            .map(|(_, value)| value)
            .filter(|value| *value != "null")
            .into())
    })
    .making_nulls(),
    function(
        "pg:jsonb_insert",
        &[JSON, TEXTS, JSON, ParameterType::Type(Bool)],
        Type::Json,
        |c| {
            let offset = usize::from(c.values.get(3) == Some(&true.into()));
            edit(c, Edit::Insert(parsed(c, 2)?, offset))
        },
    )
    .optional(1)
    .refined(crate::Subtype::Jsonb),
    function(":json_text", &[JSON], Text, |c| {
        Ok(json::unquoted(&c.text(0)))
    })
    .extracting(|_, text| json::unquoted_text(text))
    .making_nulls(),
    function(":json_scalar", &[JSON], Text, |c| {
        match json::type_name(&c.text(0)) {
            "number" | "boolean" => Ok(c.values[0].clone()),
            other => invalid(format!(
                "cannot cast a jsonb {other} to a number or boolean; use ->> to get its text"
            )),
        }
    }),
    function(":json_typeof", &[JSON], Text, |c| {
        Ok(json::type_name(&c.text(0)).into())
    }),
    function(":json_array_length", &[JSON], Int32, |c| {
        Ok((elements(&c.text(0))?.len() as i64).into())
    }),
    function(":json_elements", &[JSON], Text, |c| {
        texts(elements(&c.text(0))?)
    }),
    function(":json_keys", &[JSON], Text, |c| {
        texts(members(&c.text(0))?.into_iter().map(|(name, _)| name))
    }),
    function(":json_values", &[JSON], Text, |c| {
        texts(members(&c.text(0))?.into_iter().map(|(_, value)| value))
    }),
    function(":json_build_array", &[JSON], Type::Json, |c| {
        bounded(c.values.iter().map(|value| value.bytes().len()).sum())?;
        Ok(format!(
            "[{}]",
            c.values
                .iter()
                .map(Value::text)
                .collect::<Vec<_>>()
                .join(", ")
        )
        .into())
    })
    .optional(1)
    .repeating(),
    function(":json_object", &[TEXT], Type::Json, build_object)
        .repeating()
        .taking_nulls(),
    function(":json_key", &[ParameterType::Shown], Text, |c| {
        if c.values[0].is_null() {
            invalid("the key of a JSON object must not be null")
        } else {
            Ok(json::quoted(&c.text(0)).into())
        }
    })
    .taking_nulls(),
    function(":json_contains", &[JSON, JSON], Bool, |c| {
        // At the top level, an array contains its scalar elements.
        Ok(match (comparable(c, 0)?, comparable(c, 1)?) {
            (own @ Json::Array(_), scalar @ (Json::Literal(_) | Json::String(_))) => {
                own.contains(&Json::Array(vec![scalar]))
            }
            (own, candidate) => own.contains(&candidate),
        }
        .into())
    }),
    function(":json_has_any", &[JSON, TEXTS], Bool, |c| {
        has_keys(c).map(|found| found.contains(&true).into())
    }),
    function(":json_has_all", &[JSON, TEXTS], Bool, |c| {
        has_keys(c).map(|found| (!found.contains(&false)).into())
    }),
    function(":json_concat", &[JSON, JSON], Type::Json, concat),
    function(":json_remove", &[JSON, ANY], Type::Json, remove),
    function(":json_remove_path", &[JSON, TEXTS], Type::Json, |c| {
        edit(c, Edit::Remove)
    }),
    function(
        ":json_set",
        &[JSON, TEXTS, JSON, ParameterType::Type(Bool)],
        Type::Json,
        |c| {
            let value = parsed(c, 2)?;
            edit(
                c,
                if c.values.get(3) == Some(&false.into()) {
                    Edit::Replace(value)
                } else {
                    Edit::Put(value)
                },
            )
        },
    )
    .optional(1),
    function(":json_strip_nulls", &[JSON], Type::Json, |c| {
        parsed(c, 0)?;
        Ok(without_nulls(&c.text(0)).into())
    }),
    function(":json_pretty", &[JSON], Text, |c| {
        Ok(pretty(&parsed(c, 0)?, 0).into())
    }),
];

fn parsed(call: &Call, at: usize) -> Result<Json> {
    Json::parse(&call.text(at))
}

fn comparable(call: &Call, at: usize) -> Result<Json> {
    let mut json = parsed(call, at)?;
    json.trim_numbers();
    Ok(json)
}

fn texts(items: impl IntoIterator<Item = impl Into<Value>>) -> Result<Value> {
    list::write(Text, &items.into_iter().map(Into::into).collect::<Vec<_>>())
}

fn elements(text: &str) -> Result<Vec<&str>> {
    json::elements(text).map_or_else(
        || {
            invalid(format!(
                "expected a JSON array, found {}",
                json::type_name(text)
            ))
        },
        Ok,
    )
}

fn members(text: &str) -> Result<Vec<(String, &str)>> {
    json::members(text).map_or_else(
        || {
            invalid(format!(
                "expected a JSON object, found {}",
                json::type_name(text)
            ))
        },
        Ok,
    )
}

/// Resolves an index, which counts from the end if it is negative.
fn index(position: i128, length: usize) -> Option<usize> {
    usize::try_from(if position < 0 {
        length as i128 + position
    } else {
        position
    })
    .ok()
    .filter(|at| *at < length)
}

/// Returns an object's member for a name, or an array's element for a number.
pub(super) fn member<'j>(text: &'j str, key: &Value) -> Option<&'j str> {
    match key {
        Value::Int(position) => json::elements(text)
            .and_then(|elements| Some(elements[index(*position, elements.len())?])),
        name => json::member(text, name.bytes()),
    }
}

/// Evaluates `->` for a value, with the call's key.
fn member_of_value<'j>(call: &Call, text: &'j str) -> Option<&'j str> {
    // As in PostgreSQL, a `jsonb` scalar acts as an array with one element.
    let is_scalar = call.sql_type(0) == SqlType::JSONB && !text.starts_with(['[', '{']);
    if is_scalar && matches!(call.values[1], Value::Int(0 | -1)) {
        return Some(text);
    }
    member(text, &call.values[1])
}

/// Follows one element of a path.
fn step<'j>(text: &'j str, key: &Value) -> Option<&'j str> {
    match json::type_name(text) {
        _ if key.is_null() => None,
        "array" => member(text, &Value::Int(key.text().parse::<i64>().ok()?.into())),
        _ => member(text, key),
    }
}

/// Joins keys and values in JSON. The first two arguments are the separators after a key and between members.
fn build_object(call: &mut Call) -> Result<Value> {
    bounded(call.values.iter().map(|value| value.bytes().len()).sum())?;
    let members = call.values[2..]
        .as_chunks()
        .0
        .iter()
        .map(|[key, value]| format!("{}{}{}", key.text(), call.text(0), value.text()));
    Ok(format!("{{{}}}", members.collect::<Vec<_>>().join(&call.text(1))).into())
}

fn has_keys(call: &Call) -> Result<Vec<bool>> {
    let string = |json| {
        if let Json::String(text) = json {
            Some(text)
        } else {
            None
        }
    };
    let keys: Vec<String> = match parsed(call, 0)? {
        Json::Object(members) => members.into_iter().map(|(name, _)| name).collect(),
        Json::Array(elements) => elements.into_iter().filter_map(string).collect(),
        scalar => string(scalar).into_iter().collect(),
    };
    let requested = call.list(1)?.into_iter().filter(|name| !name.is_null());
    Ok(requested
        .map(|name| keys.iter().any(|key| key.as_bytes() == name.bytes()))
        .collect())
}

fn concat(call: &mut Call) -> Result<Value> {
    bounded(call.values.iter().map(|value| value.bytes().len()).sum())?;
    let elements = |json| {
        if let Json::Array(elements) = json {
            elements
        } else {
            vec![json]
        }
    };
    Ok(match (parsed(call, 0)?, parsed(call, 1)?) {
        (Json::Object(this), Json::Object(other)) => Json::object([this, other].concat()),
        (this, other) => Json::Array([elements(this), elements(other)].concat()),
    }
    .into())
}

fn remove(call: &mut Call) -> Result<Value> {
    let keys = match call.sql_type(1) {
        SqlType::TEXTS => call.list(1)?,
        _ => vec![call.values[1].clone()],
    };
    let mut json = parsed(call, 0)?;
    match (&mut json, &call.values[1]) {
        (Json::Array(elements), Value::Int(position)) => drop(index(*position, elements.len()).map(|at| elements.remove(at))),
        (Json::Array(elements), _) => elements.retain(|element| !matches!(element, Json::String(text) if keys.contains(&text.as_str().into()))),
        (Json::Object(members), Value::Text(_)) => members.retain(|(name, _)| !keys.contains(&name.as_str().into())),
        _ => return invalid("cannot delete from a JSON scalar, or by index from an object"),
    }
    Ok(json.into())
}

/// A change at the end of a path.
enum Edit {
    Remove,
    Replace(Json),
    /// Replaces the value, or adds it if it is missing.
    Put(Json),
    /// Adds a member, or an element at this offset from the one in the path.
    Insert(Json, usize),
}

fn edit(call: &Call, change: Edit) -> Result<Value> {
    let mut json = parsed(call, 0)?;
    if matches!(json, Json::Literal(_) | Json::String(_)) {
        return invalid("cannot change a path in a JSON scalar");
    }
    edit_at(&mut json, &call.list(1)?, change)?;
    Ok(json.into())
}

fn edit_at(json: &mut Json, path: &[Value], change: Edit) -> Result<()> {
    let [key, rest @ ..] = path else {
        return Ok(());
    };
    match json {
        _ if key.is_null() => return invalid("a JSON path must not contain null"),
        Json::Object(members) => match (
            members.iter().position(|(name, _)| *name == key.text()),
            rest,
            change,
        ) {
            (Some(at), [], Edit::Remove) => drop(members.remove(at)),
            (Some(at), [], Edit::Replace(value) | Edit::Put(value)) => members[at].1 = value,
            (Some(_), [], Edit::Insert(..)) => {
                return invalid("cannot replace an existing key; use jsonb_set");
            }
            (Some(at), _, change) => edit_at(&mut members[at].1, rest, change)?,
            (None, [], Edit::Put(value) | Edit::Insert(value, _)) => {
                members.push((key.text().into_owned(), value));
                *json = Json::object(std::mem::take(members));
            }
            _ => {}
        },
        Json::Array(elements) => {
            let position = Int32.read(&key.text())?.int();
            match (index(position, elements.len()), rest, change) {
                (Some(at), [], Edit::Remove) => drop(elements.remove(at)),
                (Some(at), [], Edit::Replace(value) | Edit::Put(value)) => elements[at] = value,
                (Some(at), [], Edit::Insert(value, offset)) => elements.insert(at + offset, value),
                (Some(at), _, change) => edit_at(&mut elements[at], rest, change)?,
                (None, [], Edit::Put(value) | Edit::Insert(value, _)) => {
                    elements.insert(if position < 0 { 0 } else { elements.len() }, value)
                }
                _ => {}
            }
        }
        _ => {}
    }
    Ok(())
}

/// Removes the members that are null, at every level. The depth must have been checked.
fn without_nulls(text: &str) -> String {
    if let Some(members) = json::members(text) {
        let retained = members.into_iter().filter(|(_, value)| *value != "null");
        let retained: Vec<_> = retained
            .map(|(name, value)| format!("{}:{}", json::quoted(&name), without_nulls(value)))
            .collect();
        return format!("{{{}}}", retained.join(","));
    }
    json::elements(text).map_or(text.to_owned(), |elements| {
        format!(
            "[{}]",
            elements
                .into_iter()
                .map(without_nulls)
                .collect::<Vec<_>>()
                .join(",")
        )
    })
}

fn pretty(json: &Json, depth: usize) -> String {
    let (open, items, close): (_, Vec<String>, _) = match json {
        Json::Array(elements) => (
            '[',
            elements
                .iter()
                .map(|element| pretty(element, depth + 1))
                .collect(),
            ']',
        ),
        Json::Object(members) => (
            '{',
            members
                .iter()
                .map(|(name, value)| {
                    format!("{}: {}", json::quoted(name), pretty(value, depth + 1))
                })
                .collect(),
            '}',
        ),
        scalar => return scalar.to_string(),
    };
    let indent = "    ".repeat(depth);
    let lines: Vec<String> = items
        .iter()
        .map(|item| format!("\n{indent}    {item}"))
        .collect();
    format!("{open}{}\n{indent}{close}", lines.join(","))
}
