use serde_json::Value;
use std::{borrow::Cow, cmp::Ordering, fmt::Write};

/// A value in a rule. Numbers are doubles, whichever way they came: some clients can send no others.
#[derive(Clone, Debug)]
pub(crate) enum Val<'a> {
    Null,
    Bool(bool),
    Number(f64),
    Text(Cow<'a, str>),
    List(Vec<Val<'a>>),
    /// An array or an object.
    Json(&'a Value),
}

impl<'a> From<&'a Value> for Val<'a> {
    fn from(value: &'a Value) -> Val<'a> {
        match value {
            Value::Null => Val::Null,
            Value::Bool(value) => Val::Bool(*value),
            Value::Number(number) => Val::Number(number.as_f64().unwrap_or(f64::NAN)),
            Value::String(text) => Val::Text(Cow::Borrowed(text)),
            Value::Array(_) | Value::Object(_) => Val::Json(value),
        }
    }
}

impl<'a> Val<'a> {
    /// Returns true for all values but null, false, 0, and empty texts and lists.
    pub fn is_true(&self) -> bool {
        match self {
            Val::Null => false,
            Val::Bool(value) => *value,
            Val::Number(number) => *number != 0.0,
            Val::Text(text) => !text.is_empty(),
            Val::List(items) => !items.is_empty(),
            Val::Json(value) => value.as_array().is_none_or(|items| !items.is_empty()),
        }
    }

    /// The value as a number, if it is or looks like one.
    pub fn number(&self) -> Option<f64> {
        match self {
            Val::Bool(value) => Some(f64::from(u8::from(*value))),
            Val::Number(number) => Some(*number),
            Val::Text(text) => text
                .trim()
                .parse()
                .ok()
                .filter(|number: &f64| number.is_finite()),
            Val::Null | Val::List(_) | Val::Json(_) => None,
        }
    }

    pub fn text(&self) -> Option<&str> {
        match self {
            Val::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Appends the value as text. Null has none.
    pub fn write(&self, out: &mut String) {
        match self {
            Val::Null => {}
            Val::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
            Val::Number(number) => write_number(*number, out),
            Val::Text(text) => out.push_str(text),
            Val::List(_) | Val::Json(Value::Array(_)) => {
                for (at, item) in self.items().iter().enumerate() {
                    out.push_str(if at == 0 { "" } else { "," });
                    item.write(out);
                }
            }
            Val::Json(value) => {
                let _ = write!(out, "{value}");
            }
        }
    }

    /// The value as text.
    pub fn into_text(self) -> Cow<'a, str> {
        match self {
            Val::Text(text) => text,
            Val::Bool(true) => Cow::Borrowed("true"),
            Val::Bool(false) => Cow::Borrowed("false"),
            other => {
                let mut text = String::new();
                other.write(&mut text);
                text.into()
            }
        }
    }

    /// The items of a list; of anything else, none.
    pub fn items(&self) -> Cow<'_, [Val<'a>]> {
        match self {
            Val::List(items) => Cow::Borrowed(items),
            Val::Json(Value::Array(items)) => items.iter().map(Val::from).collect(),
            _ => Cow::Borrowed(&[]),
        }
    }

    pub fn is_list(&self) -> bool {
        matches!(self, Val::List(_) | Val::Json(Value::Array(_)))
    }

    /// A member of an object, or an item of a list by its number.
    pub fn member(&self, name: &str) -> Val<'a> {
        let place = || name.parse::<usize>().ok();
        match self {
            Val::Json(Value::Object(members)) => members.get(name).map(Val::from),
            Val::Json(Value::Array(items)) => place().and_then(|at| items.get(at)).map(Val::from),
            Val::List(items) => place().and_then(|at| items.get(at)).cloned(),
            _ => None,
        }
        .unwrap_or(Val::Null)
    }

    /// `===`: the same type and the same value. Lists and objects are not compared.
    pub fn is_same(&self, other: &Val<'_>) -> bool {
        match (self, other) {
            (Val::Null, Val::Null) => true,
            (Val::Bool(one), Val::Bool(other)) => one == other,
            (Val::Number(one), Val::Number(other)) => one == other,
            (Val::Text(one), Val::Text(other)) => one == other,
            _ => false,
        }
    }

    /// `==`: the same value, also if one is a text that looks like the other.
    pub fn is_like(&self, other: &Val<'_>) -> bool {
        match (self, other) {
            (Val::Text(one), Val::Text(other)) => one == other,
            _ if self.is_same(other) => true,
            _ => self.number().is_some_and(|one| Some(one) == other.number()),
        }
    }

    /// The order of two texts, or of two numbers. `None`: these cannot be compared.
    pub fn order(&self, other: &Val<'_>) -> Option<Ordering> {
        match (self, other) {
            (Val::Text(one), Val::Text(other)) => Some(one.as_ref().cmp(other.as_ref())),
            _ => self.number()?.partial_cmp(&other.number()?),
        }
    }
}

/// Writes a number as JavaScript does, which most clients of flags are written in or follow.
fn write_number(number: f64, out: &mut String) {
    let size = number.abs();
    let _ = match size {
        // Without a sign.
        0.0 => write!(out, "0"),
        1e-6..1e21 => write!(out, "{number}"),
        _ if size.is_finite() && size > 1.0 => {
            write!(out, "{}", format!("{number:e}").replace('e', "e+"))
        }
        _ => write!(out, "{number:e}"),
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(value: f64) -> Cow<'static, str> {
        Val::Number(value).into_text()
    }

    #[test]
    fn numbers_are_written_as_javascript_does() {
        for (number, written) in [
            (1.0, "1"),
            (-0.0, "0"),
            (0.1, "0.1"),
            (1e20, "100000000000000000000"),
            (1.5e21, "1.5e+21"),
            (1e-6, "0.000001"),
            (1.5e-7, "1.5e-7"),
            (-2.5, "-2.5"),
        ] {
            assert_eq!(text(number), written);
        }
    }

    #[test]
    fn what_cannot_be_compared_has_no_order() {
        let (ten, text) = (Val::Number(10.0), Val::Text("9".into()));
        assert_eq!(ten.order(&text), Some(Ordering::Greater));
        assert_eq!(Val::Text("10".into()).order(&text), Some(Ordering::Less));
        assert_eq!(Val::Null.order(&ten), None);
        assert_eq!(Val::Text("abc".into()).order(&ten), None);
        assert!(Val::Text("10".into()).is_like(&ten));
        assert!(!Val::Null.is_like(&Val::Bool(false)));
    }
}
