//! Types, conversions and operators, by Java's rules. An integer that overflows is an error instead of wrapping around.

use super::{
    Outcome, fail,
    value::{Heap, Value, View},
};
use std::cmp::Ordering;

/// The type of a variable or a cast. The numeric types come first, each before those that it widens to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Type {
    Int,
    Long,
    Float,
    Double,
    Boolean,
    /// A class other than `Object`, by name.
    Class(&'static str),
    /// `def` or `Object`.
    Any,
}

const CLASSES: [&str; 15] = [
    "ArrayList",
    "Boolean",
    "Collection",
    "Double",
    "Float",
    "HashMap",
    "Integer",
    "List",
    "Long",
    "Map",
    "Map.Entry",
    "Number",
    "Set",
    "String",
    "ZonedDateTime",
];

impl Type {
    pub fn named(name: &str) -> Option<Type> {
        Some(match name {
            "int" => Type::Int,
            "long" => Type::Long,
            "float" => Type::Float,
            "double" => Type::Double,
            "boolean" => Type::Boolean,
            "def" | "Object" => Type::Any,
            _ => Type::Class(CLASSES.into_iter().find(|class| *class == name)?),
        })
    }

    fn name(self) -> String {
        match self {
            Type::Class(name) => name.to_owned(),
            primitive => format!("{primitive:?}").to_lowercase(),
        }
    }

    pub fn is_numeric(self) -> bool {
        self <= Type::Double
    }

    /// Returns the type of a number.
    pub fn of(value: &Value) -> Option<Type> {
        match value {
            Value::Int(_) => Some(Type::Int),
            Value::Long(_) => Some(Type::Long),
            Value::Float(_) => Some(Type::Float),
            Value::Double(_) | Value::Unsigned(_) => Some(Type::Double),
            _ => None,
        }
    }

    /// Returns the value of a variable that is declared without one.
    pub fn initial(self) -> Value {
        match self {
            Type::Int => Value::Int(0),
            Type::Long => Value::Long(0),
            Type::Float => Value::Float(0.0),
            Type::Double => Value::Double(0.0),
            Type::Boolean => Value::Boolean(false),
            Type::Class(_) | Type::Any => Value::Null,
        }
    }

    /// Implements `instanceof`.
    pub fn includes(self, value: &Value) -> bool {
        match (self, value) {
            (_, Value::Null) => false,
            (Type::Class("Number"), _) => value.number().is_some(),
            (Type::Any, _)
            | (Type::Int | Type::Class("Integer"), Value::Int(_))
            | (Type::Long | Type::Class("Long"), Value::Long(_))
            | (Type::Float | Type::Class("Float"), Value::Float(_))
            | (Type::Double | Type::Class("Double"), Value::Double(_))
            | (Type::Boolean | Type::Class("Boolean"), Value::Boolean(_))
            | (Type::Class("String"), Value::Text(_))
            | (Type::Class("ZonedDateTime"), Value::Date(_))
            | (Type::Class("List" | "ArrayList" | "Collection"), Value::List(_))
            | (Type::Class("Map" | "HashMap"), Value::Map(_))
            | (Type::Class("Map.Entry"), Value::Entry(..))
            | (Type::Class("Collection"), Value::View(..))
            | (Type::Class("Set"), Value::View(_, View::Keys | View::Entries)) => true,
            _ => false,
        }
    }

    /// Converts a value as an explicit cast does, which may narrow a number.
    pub fn cast(self, value: Value) -> Outcome<Value> {
        Ok(match (self, value.integer(), value.number()) {
            (Type::Int, Some(integer), _) => Value::Int(integer as i32),
            (Type::Int, _, Some(number)) => Value::Int(number as i32),
            (Type::Long, Some(integer), _) => Value::Long(integer),
            (Type::Long, _, Some(number)) => Value::Long(number as i64),
            (Type::Float, Some(integer), _) => Value::Float(integer as f32),
            (Type::Float, _, Some(number)) => Value::Float(number as f32),
            (Type::Double, _, Some(number)) => Value::Double(number),
            (Type::Class(_) | Type::Any, ..) if value == Value::Null => value,
            _ if self.includes(&value) => value,
            _ => {
                return fail(format!(
                    "cannot cast [{}] to [{}]",
                    value.type_name(),
                    self.name()
                ));
            }
        })
    }

    /// Converts a value as an assignment does, which only widens a number.
    pub fn assign(self, value: Value) -> Outcome<Value> {
        if Type::of(&value).is_some_and(|own| own > self) {
            return fail(format!(
                "cannot assign a [{}] to a variable of type [{}] without a cast",
                value.type_name(),
                self.name()
            ));
        }
        self.cast(value)
    }
}

/// Converts the result of an operator such as `+=` back to the type of the old value.
pub(super) fn narrow(old: &Value, result: Value) -> Outcome<Value> {
    let Some(kind) = Type::of(old).filter(|_| result.number().is_some()) else {
        return Ok(result);
    };
    match result.integer() {
        Some(integer) if kind == Type::Int && i32::try_from(integer).is_err() => fail(format!(
            "[{integer}] overflows an [int]; cast to [long], and assign with [=]"
        )),
        _ => kind.cast(result),
    }
}

/// Converts two numbers to the wider of their types.
fn promote(left: &Value, right: &Value) -> Option<(Value, Value)> {
    let kind = Type::of(left)?.max(Type::of(right)?);
    kind.cast(left.clone())
        .ok()
        .zip(kind.cast(right.clone()).ok())
}

/// Orders two numbers of one type. NaN has no order.
fn order(left: &Value, right: &Value) -> Option<Ordering> {
    match left.integer().zip(right.integer()) {
        Some((left, right)) => Some(left.cmp(&right)),
        None => left.number()?.partial_cmp(&right.number()?),
    }
}

pub(super) fn negate(value: &Value) -> Outcome<Value> {
    match *value {
        Value::Float(number) => Ok(Value::Float(-number)),
        Value::Double(number) => Ok(Value::Double(-number)),
        _ => arithmetic("-", &Value::Int(0), value),
    }
}

pub(super) fn binary(heap: &Heap, operator: &str, left: &Value, right: &Value) -> Outcome<Value> {
    if operator == "+" && (matches!(left, Value::Text(_)) || matches!(right, Value::Text(_))) {
        return heap.new_text(&(heap.text(left)? + &heap.text(right)?));
    }
    let order = || promote(left, right).map(|(left, right)| order(&left, &right));
    let result = match operator {
        "+" | "-" | "*" | "/" | "%" => return arithmetic(operator, left, right),
        "===" | "!==" => {
            heap.scan(left)?;
            (left == right) == (operator == "===")
        }
        "==" | "!=" => {
            let is_equal = match order() {
                Some(order) => order == Some(Ordering::Equal),
                None => heap.equals(left, right)?,
            };
            is_equal == (operator == "==")
        }
        _ => match order() {
            None => return inapplicable(operator, left, right),
            Some(None) => false,
            Some(Some(Ordering::Less)) => operator.starts_with('<'),
            Some(Some(Ordering::Equal)) => operator.ends_with('='),
            Some(Some(Ordering::Greater)) => operator.starts_with('>'),
        },
    };
    Ok(Value::Boolean(result))
}

fn inapplicable(operator: &str, left: &Value, right: &Value) -> Outcome<Value> {
    fail(format!(
        "cannot apply [{operator}] to [{}] and [{}]",
        left.type_name(),
        right.type_name()
    ))
}

fn arithmetic(operator: &str, left: &Value, right: &Value) -> Outcome<Value> {
    let Some((left, right)) = promote(left, right) else {
        return inapplicable(operator, left, right);
    };
    if let Some((first, other)) = left.integer().zip(right.integer()) {
        let result = match operator {
            "+" => first.checked_add(other),
            "-" => first.checked_sub(other),
            "*" => first.checked_mul(other),
            "/" => first.checked_div(other),
            _ => first.checked_rem(other),
        };
        return match (result, left) {
            (None, _) => fail(format!(
                "[{first} {operator} {other}] overflows or divides by zero"
            )),
            (Some(result), Value::Long(_)) => Ok(Value::Long(result)),
            (Some(result), _) => i32::try_from(result).map(Value::Int).or_else(|_| {
                fail(format!(
                    "[{first} {operator} {other}] overflows an [int]; cast an operand to [long]"
                ))
            }),
        };
    }

    let [first, other] = [&left, &right].map(|value| value.number().unwrap_or(f64::NAN));
    let result = match operator {
        "+" => first + other,
        "-" => first - other,
        "*" => first * other,
        "/" => first / other,
        _ => first % other,
    };
    // For these operators, rounding a `double` gives the same result as calculating with `float`.
    Ok(match left {
        Value::Float(_) => Value::Float(result as f32),
        _ => Value::Double(result),
    })
}

/// Implements `compareTo`, which requires two values of one type.
pub(super) fn compare(heap: &Heap, left: &Value, other: &Value) -> Outcome<i32> {
    Ok(match (left, other) {
        (Value::Text(left), Value::Text(other)) => {
            heap.spend(left.len() + other.len())?;
            let mut units = left.encode_utf16().zip(other.encode_utf16());
            match units.find(|(left, other)| left != other) {
                Some((left, other)) => i32::from(left) - i32::from(other),
                None => left.encode_utf16().count() as i32 - other.encode_utf16().count() as i32,
            }
        }
        (Value::Int(left), Value::Int(other)) => left.cmp(other) as i32,
        (Value::Long(left), Value::Long(other)) | (Value::Date(left), Value::Date(other)) => {
            left.cmp(other) as i32
        }
        (Value::Float(left), Value::Float(other)) => left.total_cmp(other) as i32,
        (Value::Double(left), Value::Double(other)) => left.total_cmp(other) as i32,
        (Value::Boolean(left), Value::Boolean(other)) => left.cmp(other) as i32,
        _ => {
            return fail(format!(
                "cannot compare [{}] with [{}]",
                left.type_name(),
                other.type_name()
            ));
        }
    })
}
