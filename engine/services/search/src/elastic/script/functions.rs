//! The functions and methods of scripts, except for those that take a lambda.

use super::{
    Outcome, dates, fail,
    numbers::{self, Type},
    value::{Heap, Members, Value, View, index, key, unsupported},
};
use holdfast_fulltext::options::excerpt;

/// The classes that have static members.
pub(super) const CLASSES: [&str; 7] = [
    "Collections",
    "Double",
    "Integer",
    "Long",
    "Math",
    "MovingFunctions",
    "String",
];

pub(super) fn constant(name: &str) -> Option<Value> {
    Some(match name {
        "Math.E" => Value::Double(std::f64::consts::E),
        "Math.PI" => Value::Double(std::f64::consts::PI),
        "Integer.MAX_VALUE" => Value::Int(i32::MAX),
        "Integer.MIN_VALUE" => Value::Int(i32::MIN),
        "Long.MAX_VALUE" => Value::Long(i64::MAX),
        "Long.MIN_VALUE" => Value::Long(i64::MIN),
        "Double.MAX_VALUE" => Value::Double(f64::MAX),
        "Double.NaN" => Value::Double(f64::NAN),
        _ => return None,
    })
}

/// Reads `target[key]`. A negative index counts from the end of a list.
pub(super) fn element(heap: &Heap, target: &Value, key: &Value) -> Outcome<Value> {
    heap.scan(key)?;
    match (target, key) {
        (Value::Map(map), Value::Text(key)) => Ok(heap.member(*map, key)),
        (Value::Map(_), _) => Ok(Value::Null),
        (Value::List(list), Value::Int(position)) => {
            Ok(heap.list(*list)[from_end(heap, *list, *position)?].clone())
        }
        _ => fail(format!(
            "cannot index [{}] with [{}]",
            target.type_name(),
            key.type_name()
        )),
    }
}

pub(super) fn set_element(
    heap: &mut Heap,
    target: &Value,
    position: &Value,
    value: Value,
) -> Outcome<()> {
    match (target, position) {
        (Value::Map(map), _) => {
            let key = key(position)?;
            heap.change_map(*map, |members| drop(members.insert(key, value)))
        }
        (Value::List(list), Value::Int(position)) => {
            let position = from_end(heap, *list, *position)?;
            heap.change_list(*list, |items| items[position] = value)
        }
        _ => fail(format!(
            "cannot set a member of [{}] with a [{}] as key",
            target.type_name(),
            position.type_name()
        )),
    }
}

fn from_end(heap: &Heap, list: usize, position: i32) -> Outcome<usize> {
    let length = heap.list(list).len();
    index(
        if position < 0 {
            position + length as i32
        } else {
            position
        },
        length,
    )
}

/// Reads `target.name`, which is a member of a map, or short for a getter.
pub(super) fn property(heap: &mut Heap, target: &Value, name: &str) -> Outcome<Value> {
    let getter = match (target, name) {
        (Value::Null, _) => return fail(format!("cannot read [{name}] of [null]")),
        (Value::Map(map), _) => return Ok(heap.member(*map, name)),
        (Value::List(_), "length") => "size".to_owned(),
        (_, "empty") => "isEmpty".to_owned(),
        _ => format!("get{}{}", name[..1].to_uppercase(), &name[1..]),
    };
    method(heap, target, &getter, &[])
}

pub(super) fn method(
    heap: &mut Heap,
    target: &Value,
    name: &str,
    arguments: &[Value],
) -> Outcome<Value> {
    // The first argument may be a key or a text to search for, and an entry looks up its own key.
    if let Some(first) = arguments.first() {
        heap.scan(first)?;
    }
    if matches!(target, Value::Entry(..)) {
        heap.scan(target)?;
    }

    match (target, name, arguments) {
        (Value::Null, ..) => fail(format!("cannot call [{name}] on [null]")),
        (_, "equals", [other]) => heap.equals(target, other).map(Value::Boolean),
        (_, "compareTo", [other]) => numbers::compare(heap, target, other).map(Value::Int),
        (_, "toString", []) => heap.new_text(&heap.text(target)?),
        (Value::Text(text), ..) => text_method(heap, text, name, arguments),
        (Value::Date(date), ..) => dates::method(*date, name, arguments),
        (Value::Weekday(day), "getValue", []) => Ok(Value::Int(*day)),
        (Value::List(list), ..) => list_method(heap, *list, name, arguments),
        (Value::Map(map), ..) => map_method(heap, *map, name, arguments),
        (Value::View(map, _), "size" | "isEmpty", []) => map_method(heap, *map, name, arguments),
        (Value::View(..), "contains", [item]) => Ok(Value::Boolean(
            heap.find(&heap.items(target)?, item)?.is_some(),
        )),
        (Value::Entry(_, key), "getKey", []) => Ok(Value::Text(key.clone())),
        (Value::Entry(map, key), "getValue", []) => Ok(heap.member(*map, key)),
        (Value::Entry(map, key), "setValue", [value]) => map_method(
            heap,
            *map,
            "put",
            &[Value::Text(key.clone()), value.clone()],
        ),
        (_, "intValue", []) => Type::Int.cast(target.clone()),
        (_, "longValue", []) => Type::Long.cast(target.clone()),
        (_, "floatValue", []) => Type::Float.cast(target.clone()),
        (_, "doubleValue", []) => Type::Double.cast(target.clone()),
        _ => unsupported(target.type_name(), name, arguments),
    }
}

fn list_method(heap: &mut Heap, list: usize, name: &str, arguments: &[Value]) -> Outcome<Value> {
    let length = heap.list(list).len();
    Ok(match (name, arguments) {
        ("size", []) => Value::count(length),
        ("isEmpty", []) => Value::Boolean(length == 0),
        ("get", [Value::Int(position)]) => heap.list(list)[index(*position, length)?].clone(),
        // The shortcut `value` is meant for the values of a field in `doc`.
        ("getValue", []) => match heap.list(list).first() {
            Some(first) => first.clone(),
            None => return fail("a document has no value in a field; check [size()] first"),
        },
        ("contains", [item]) => Value::Boolean(heap.find(heap.list(list), item)?.is_some()),
        ("indexOf", [item]) => Value::position(heap.find(heap.list(list), item)?),
        ("add", [item]) => {
            heap.change_list(list, |items| items.push(item.clone()))?;
            Value::Boolean(true)
        }
        ("add", [Value::Int(position), item]) => {
            let position = index(*position, length + 1)?;
            heap.spend(length - position)?;
            heap.change_list(list, |items| items.insert(position, item.clone()))?;
            Value::Null
        }
        ("set", [Value::Int(position), item]) => {
            let position = index(*position, length)?;
            heap.change_list(list, |items| {
                std::mem::replace(&mut items[position], item.clone())
            })?
        }
        ("remove", [Value::Int(position)]) => {
            let position = index(*position, length)?;
            heap.spend(length - position)?;
            heap.change_list(list, |items| items.remove(position))?
        }
        ("addAll", [collection]) => {
            let added = heap.items(collection)?;
            heap.change_list(list, |items| items.extend_from_slice(&added))?;
            Value::Boolean(!added.is_empty())
        }
        ("removeAll" | "retainAll", [collection]) => {
            let others = heap.items(collection)?;
            let mut retained = Vec::new();
            for item in heap.items(&Value::List(list))? {
                if heap.find(&others, &item)?.is_some() == (name == "retainAll") {
                    retained.push(item);
                }
            }
            let is_changed = retained.len() != length;
            heap.change_list(list, |items| *items = retained)?;
            Value::Boolean(is_changed)
        }
        ("clear", []) => heap.change_list(list, Vec::clear).map(|()| Value::Null)?,
        _ => return unsupported("List", name, arguments),
    })
}

fn map_method(heap: &mut Heap, map: usize, name: &str, arguments: &[Value]) -> Outcome<Value> {
    let found = match arguments.first() {
        Some(Value::Text(key)) => heap.map(map).get(key).cloned(),
        _ => None,
    };
    Ok(match (name, arguments) {
        ("size", []) => Value::count(heap.map(map).len()),
        ("isEmpty", []) => Value::Boolean(heap.map(map).is_empty()),
        ("keySet", []) => Value::View(map, View::Keys),
        ("values", []) => Value::View(map, View::Values),
        ("entrySet", []) => Value::View(map, View::Entries),
        ("containsKey", [_]) => Value::Boolean(found.is_some()),
        ("containsValue", [_]) => {
            method(heap, &Value::View(map, View::Values), "contains", arguments)?
        }
        ("get", [_]) => found.unwrap_or(Value::Null),
        ("getOrDefault", [_, default]) => found.unwrap_or(default.clone()),
        ("put" | "putIfAbsent", [key, value]) => {
            let old = found.unwrap_or(Value::Null);
            if name == "put" || old == Value::Null {
                set_element(heap, &Value::Map(map), key, value.clone())?;
            }
            old
        }
        ("remove", [Value::Text(key)]) => heap
            .change_map(map, |members| members.remove(key))?
            .unwrap_or(Value::Null),
        ("putAll", [Value::Map(other)]) => {
            let added = heap.map(*other).clone();
            heap.spend_items(added.len())?;
            heap.spend(added.keys().map(|key| key.len()).sum())?;
            heap.change_map(map, |members| members.extend(added))?;
            Value::Null
        }
        ("clear", []) => heap.change_map(map, Members::clear).map(|()| Value::Null)?,
        _ => return unsupported("Map", name, arguments),
    })
}

/// Returns a part of a text. Positions count UTF-16 code units.
fn substring(heap: &Heap, text: &str, start: i32, end: Option<i32>) -> Outcome<Value> {
    let units: Vec<u16> = text.encode_utf16().collect();
    let end = end.map_or(Ok(units.len()), |end| index(end, units.len() + 1))?;
    match String::from_utf16(&units[index(start, end + 1)?..end]) {
        Ok(part) => heap.new_text(&part),
        Err(_) => fail("[substring] would split a character"),
    }
}

fn text_method(heap: &mut Heap, text: &str, name: &str, arguments: &[Value]) -> Outcome<Value> {
    heap.spend(text.len())?;
    let units = |bytes: usize| text[..bytes].encode_utf16().count();
    Ok(match (name, arguments) {
        ("length", []) => Value::count(units(text.len())),
        ("isEmpty", []) => Value::Boolean(text.is_empty()),
        ("toLowerCase", []) => heap.new_text(&text.to_lowercase())?,
        ("toUpperCase", []) => heap.new_text(&text.to_uppercase())?,
        ("trim", []) => heap.new_text(text.trim_matches(|letter| letter <= ' '))?,
        ("contains", [Value::Text(part)]) => Value::Boolean(text.contains(&**part)),
        ("startsWith", [Value::Text(part)]) => Value::Boolean(text.starts_with(&**part)),
        ("endsWith", [Value::Text(part)]) => Value::Boolean(text.ends_with(&**part)),
        ("indexOf", [Value::Text(part)]) => Value::position(text.find(&**part).map(units)),
        ("lastIndexOf", [Value::Text(part)]) => Value::position(text.rfind(&**part).map(units)),
        ("equalsIgnoreCase", [Value::Text(other)]) => {
            Value::Boolean(text.to_lowercase() == other.to_lowercase())
        }
        ("substring", [Value::Int(start)]) => substring(heap, text, *start, None)?,
        ("substring", [Value::Int(start), Value::Int(end)]) => {
            substring(heap, text, *start, Some(*end))?
        }
        ("replace", [Value::Text(old), Value::Text(new)]) => {
            heap.spend(text.matches(&**old).count().saturating_mul(new.len()))?;
            heap.new_text(&text.replace(&**old, new))?
        }
        ("splitOnToken", [Value::Text(token)]) if !token.is_empty() => {
            let parts = text
                .split(&**token)
                .map(|part| heap.new_text(part))
                .collect::<Outcome<_>>()?;
            heap.new_list(parts)?
        }
        _ => return unsupported("String", name, arguments),
    })
}

fn parse<T: std::str::FromStr>(heap: &Heap, text: &str) -> Outcome<T> {
    heap.spend(text.len())?;
    text.parse()
        .or_else(|_| fail(format!("[{}] is not a number of this type", excerpt(text))))
}

/// Calls a function, a static method or a constructor, whose name is `new` and its class.
pub(super) fn call(heap: &mut Heap, name: &str, arguments: &[Value]) -> Outcome<Value> {
    match (name, arguments) {
        ("new ArrayList", []) => heap.new_list(Vec::new()),
        ("new ArrayList", [collection]) => heap.new_list(heap.items(collection)?),
        ("new HashMap", []) => heap.new_map(Members::new()),
        ("new HashMap", [Value::Map(map)]) => heap.new_map(heap.map(*map).clone()),
        ("Integer.parseInt", [Value::Text(text)]) => parse(heap, text).map(Value::Int),
        ("Long.parseLong", [Value::Text(text)]) => parse(heap, text).map(Value::Long),
        ("Double.parseDouble", [Value::Text(text)]) => parse(heap, text.trim()).map(Value::Double),
        ("String.valueOf", [value]) => heap.new_text(&heap.text(value)?),
        ("String.join", [Value::Text(separator), collection]) => {
            let items = heap.items(collection)?;
            heap.spend(separator.len().saturating_mul(items.len()))?;
            let texts = items
                .into_iter()
                .map(|item| heap.text(&Type::Class("String").cast(item)?));
            heap.new_text(&texts.collect::<Outcome<Vec<_>>>()?.join(separator))
        }
        (_, [values @ Value::List(_)]) if name.starts_with("MovingFunctions.") => {
            moving_function(name, &heap.items(values)?).map_or_else(|| unknown(name, arguments), Ok)
        }
        _ => {
            let numbers: Option<Vec<f64>> = arguments.iter().map(Value::number).collect();
            numbers
                .and_then(|numbers| numeric_function(name, &numbers))
                .map_or_else(|| unknown(name, arguments), Ok)
        }
    }
}

fn unknown(name: &str, arguments: &[Value]) -> Outcome<Value> {
    let types: Vec<&str> = arguments.iter().map(Value::type_name).collect();
    fail(format!(
        "function [{name}({})] is not supported",
        types.join(", ")
    ))
}

fn moving_function(name: &str, values: &[Value]) -> Option<Value> {
    let numbers = values.iter().filter_map(Value::number);
    Some(Value::Double(match name {
        "MovingFunctions.min" => numbers.fold(f64::NAN, f64::min),
        "MovingFunctions.max" => numbers.fold(f64::NAN, f64::max),
        "MovingFunctions.sum" => numbers.sum::<f64>() + 0.0,
        "MovingFunctions.unweightedAvg" => numbers.sum::<f64>() / values.len() as f64,
        _ => return None,
    }))
}

fn numeric_function(name: &str, numbers: &[f64]) -> Option<Value> {
    Some(Value::Double(match (name, numbers) {
        ("Double.isNaN", [x]) => return Some(Value::Boolean(x.is_nan())),
        ("Math.round", [x]) => {
            let rounded = if x - x.floor() >= 0.5 {
                x.ceil()
            } else {
                x.floor()
            };
            return Some(Value::Long(rounded as i64));
        }
        ("Math.abs", [x]) => x.abs(),
        ("Math.ceil", [x]) => x.ceil(),
        ("Math.floor", [x]) => x.floor(),
        ("Math.sqrt", [x]) => x.sqrt(),
        ("Math.exp", [x]) => x.exp(),
        ("Math.log", [x]) => x.ln(),
        ("Math.log10", [x]) => x.log10(),
        ("Math.log1p", [x]) => x.ln_1p(),
        ("Math.pow", [x, y]) => x.powf(*y),
        ("Math.min" | "Math.max", [x, y]) if x.is_nan() || y.is_nan() => f64::NAN,
        ("Math.min", [x, y]) => x.min(*y),
        ("Math.max", [x, y]) => x.max(*y),
        ("saturation", [x, k]) => x / (k + x),
        ("sigmoid", [x, k, a]) => x.powf(*a) / (k.powf(*a) + x.powf(*a)),
        _ => return None,
    }))
}
