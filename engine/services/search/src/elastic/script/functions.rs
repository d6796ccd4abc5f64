//! The operators, functions and methods of scripts.

use holdfast_fulltext::options::{excerpt, text_of};
use serde_json::Value;
use std::borrow::Cow;

/// The methods that change their target.
pub(super) const MUTATORS: [&str; 6] = ["add", "addAll", "clear", "put", "putAll", "remove"];

fn number(value: &Value) -> Result<f64, String> {
    value
        .as_f64()
        .ok_or_else(|| format!("[{}] is not a number", excerpt(&value.to_string())))
}

fn is_equal(one: &Value, other: &Value) -> bool {
    one == other || (one.is_f64() || other.is_f64()) && one.as_f64() == other.as_f64()
}

pub(super) fn cast(kind: &str, value: Value) -> Result<Value, String> {
    Ok(match kind {
        "int" | "long" if !value.is_i64() => (number(&value)? as i64).into(),
        "float" | "double" => number(&value)?.into(),
        _ => value,
    })
}

pub(super) fn binary(operator: &str, left: &Value, right: &Value) -> Result<Value, String> {
    match (operator, left.as_i64().zip(right.as_i64())) {
        ("==" | "!=", _) => Ok((is_equal(left, right) == (operator == "==")).into()),
        ("+", _) if left.is_string() || right.is_string() => Ok([left, right]
            .map(|value| text_of(value).unwrap_or_else(|| value.to_string()))
            .concat()
            .into()),
        ("<" | "<=" | ">" | ">=", whole) => {
            let order = match whole {
                Some((left, right)) => left.cmp(&right),
                None => (number(left)? + 0.0).total_cmp(&(number(right)? + 0.0)),
            };
            Ok((order.is_lt() && operator.starts_with('<')
                || order.is_gt() && operator.starts_with('>')
                || order.is_eq() && operator.ends_with('='))
            .into())
        }
        (_, Some((left, right))) => {
            let result = match operator {
                "+" => left.checked_add(right),
                "-" => left.checked_sub(right),
                "*" => left.checked_mul(right),
                "/" => left.checked_div(right),
                _ => left.checked_rem(right),
            };
            result
                .map(Value::from)
                .ok_or_else(|| format!("[{left} {operator} {right}] overflows or divides by zero"))
        }
        _ => {
            let (left, right) = (number(left)?, number(right)?);
            Ok(Value::from(match operator {
                "+" => left + right,
                "-" => left - right,
                "*" => left * right,
                "/" => left / right,
                _ => left % right,
            }))
        }
    }
}

/// Returns a member of an object, or an item or a property of a list. The values of a field in `doc` are a list.
pub(super) fn member<'a>(target: &'a Value, key: &Value) -> Result<Cow<'a, Value>, String> {
    match (target, key.as_str()) {
        (Value::Object(members), Some(name)) => {
            Ok(Cow::Borrowed(members.get(name).unwrap_or(&Value::Null)))
        }
        (Value::Array(items), Some("length")) => Ok(Cow::Owned(items.len().into())),
        (Value::Array(items), Some("empty")) => Ok(Cow::Owned(items.is_empty().into())),
        (Value::Array(items), Some("value")) => items
            .first()
            .map(Cow::Borrowed)
            .ok_or_else(|| "a document has no value in a field; check [size()] first".to_owned()),
        (Value::Array(items), None) => key
            .as_u64()
            .and_then(|index| items.get(index as usize))
            .map(Cow::Borrowed)
            .ok_or_else(|| format!("index [{key}] is out of range")),
        _ => Err(format!(
            "cannot read [{key}] of [{}]",
            excerpt(&target.to_string())
        )),
    }
}

fn unknown(target: &Value, name: &str) -> String {
    format!(
        "method [{name}] with these arguments is not supported on [{}]",
        excerpt(&target.to_string())
    )
}

pub(super) fn method(target: &Value, name: &str, arguments: &[Value]) -> Result<Value, String> {
    Ok(match (target, name, arguments) {
        (_, "equals", [other]) => (target == other).into(),
        (Value::Array(_) | Value::Object(_), "get", [key]) => member(target, key)?.into_owned(),
        (Value::Array(items), "size", []) => items.len().into(),
        (Value::Array(items), "isEmpty", []) => items.is_empty().into(),
        (Value::Array(items), "contains", [item]) => items.contains(item).into(),
        (Value::Array(items), "indexOf", [item]) => items
            .iter()
            .position(|known| known == item)
            .map_or(-1, |index| index as i64)
            .into(),
        (Value::Object(members), "size", []) => members.len().into(),
        (Value::Object(members), "isEmpty", []) => members.is_empty().into(),
        (Value::Object(members), "containsKey", [Value::String(key)]) => {
            members.contains_key(key).into()
        }
        (Value::Object(members), "getOrDefault", [Value::String(key), default]) => {
            members.get(key).unwrap_or(default).clone()
        }
        (Value::String(text), "length", []) => text.encode_utf16().count().into(),
        (Value::String(text), "isEmpty", []) => text.is_empty().into(),
        (Value::String(text), "toLowerCase", []) => text.to_lowercase().into(),
        (Value::String(text), "toUpperCase", []) => text.to_uppercase().into(),
        (Value::String(text), "trim", []) => text.trim_matches(|letter| letter <= ' ').into(),
        (Value::String(text), "contains", [Value::String(part)]) => text.contains(part).into(),
        (Value::String(text), "startsWith", [Value::String(part)]) => text.starts_with(part).into(),
        (Value::String(text), "endsWith", [Value::String(part)]) => text.ends_with(part).into(),
        (Value::String(_) | Value::Number(_) | Value::Bool(_), "toString", []) => {
            text_of(target).into()
        }
        _ => return Err(unknown(target, name)),
    })
}

pub(super) fn mutate(
    target: &mut Value,
    name: &str,
    arguments: Vec<Value>,
) -> Result<Value, String> {
    Ok(match (target, name, &arguments[..]) {
        (Value::Array(items), "add", [item])
        | (Value::Array(items), "addAll", [item @ Value::Array(_)]) => {
            items.extend_from_slice(
                item.as_array()
                    .filter(|_| name == "addAll")
                    .map_or(std::slice::from_ref(item), Vec::as_slice),
            );
            true.into()
        }
        (Value::Array(items), "remove", [index])
            if index
                .as_u64()
                .is_some_and(|index| index < items.len() as u64) =>
        {
            items.remove(number(index)? as usize)
        }
        (Value::Array(items), "clear", []) => {
            items.clear();
            Value::Null
        }
        (Value::Object(members), "put", [Value::String(key), value]) => members
            .insert(key.clone(), value.clone())
            .unwrap_or_default(),
        (Value::Object(members), "remove", [Value::String(key)]) => {
            members.remove(key).unwrap_or_default()
        }
        (Value::Object(members), "putAll", [Value::Object(added)]) => {
            members.extend(added.clone());
            Value::Null
        }
        (target, ..) => return Err(unknown(target, name)),
    })
}

pub(super) fn call(name: &str, arguments: &[Value]) -> Result<Value, String> {
    let unknown = || format!("function [{name}] with these arguments is not supported");
    if let (Some(name), [Value::Array(values)]) = (name.strip_prefix("MovingFunctions."), arguments)
    {
        let values: Vec<f64> = values.iter().filter_map(Value::as_f64).collect();
        let (all, count) = (values.iter().copied(), values.len() as f64);
        return Ok(match name {
            "min" => all.reduce(f64::min).into(),
            "max" => all.reduce(f64::max).into(),
            "sum" => (all.sum::<f64>() + 0.0).into(),
            "unweightedAvg" => (all.sum::<f64>() / count).into(),
            _ => return Err(unknown()),
        });
    }

    let numbers = arguments
        .iter()
        .map(number)
        .collect::<Result<Vec<_>, _>>()
        .map_err(|_| unknown())?;
    Ok(Value::from(match (name, &numbers[..]) {
        ("Math.round", [x]) => return Ok(((x + 0.5).floor() as i64).into()),
        ("Math.abs", [x]) => x.abs(),
        ("Math.ceil", [x]) => x.ceil(),
        ("Math.floor", [x]) => x.floor(),
        ("Math.sqrt", [x]) => x.sqrt(),
        ("Math.exp", [x]) => x.exp(),
        ("Math.log", [x]) => x.ln(),
        ("Math.log10", [x]) => x.log10(),
        ("Math.log1p", [x]) => x.ln_1p(),
        ("Math.pow", [x, y]) => x.powf(*y),
        ("Math.min", [x, y]) => x.min(*y),
        ("Math.max", [x, y]) => x.max(*y),
        ("saturation", [x, k]) => x / (k + x),
        ("sigmoid", [x, k, a]) => x.powf(*a) / (k.powf(*a) + x.powf(*a)),
        _ => return Err(unknown()),
    }))
}
