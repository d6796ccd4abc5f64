//! Preprocesses ClickHouse SQL before it is parsed.

use holdfast_sql::{ErrorKind, Result};
use std::collections::BTreeMap;

/// Returns the offset after the quoted string or comment that starts at `at`, or `None` if none starts there.
fn end_of_quoted(sql: &[u8], at: usize) -> Option<usize> {
    let after = |mark: &[u8]| {
        memchr::memmem::find(&sql[at + 2..], mark)
            .map_or(sql.len(), |found| at + 2 + found + mark.len())
    };
    match sql[at..] {
        [b'-', b'-', ..] => Some(after(b"\n")),
        [b'/', b'*', ..] => Some(after(b"*/")),
        [quote @ (b'\'' | b'"' | b'`'), ..] => {
            let mut end = at + 1;
            while sql.get(end).is_some_and(|byte| *byte != quote) {
                end += if sql[end] == b'\\' { 2 } else { 1 };
            }
            Some(sql.len().min(end + 1))
        }
        _ => None,
    }
}

/// For `INSERT ... FORMAT name`, returns the offsets at which the SQL ends and the data begins.
pub(super) fn end_of_insert(sql: &[u8]) -> Option<(usize, usize)> {
    let mut at = 0;
    let mut words = 0;
    let mut depth = 0;
    let mut follows_format = false;
    while at < sql.len() {
        let length = sql[at..]
            .iter()
            .take_while(|byte| byte.is_ascii_alphanumeric() || **byte == b'_')
            .count();
        if length == 0 {
            depth += i32::from(sql[at] == b'(') - i32::from(sql[at] == b')');
            follows_format &= sql[at].is_ascii_whitespace();
            at = end_of_quoted(sql, at).unwrap_or(at + 1);
            continue;
        }
        let is = |word: &str| sql[at..at + length].eq_ignore_ascii_case(word.as_bytes());
        if words == 0 && !is("insert") || depth == 0 && (is("values") || is("select")) {
            return None;
        }
        at += length;
        words += 1;
        if follows_format {
            let spaces = sql[at..]
                .iter()
                .take_while(|byte| b" \t\r".contains(byte))
                .count();
            return Some((
                at,
                at + spaces + usize::from(sql.get(at + spaces) == Some(&b'\n')),
            ));
        }
        follows_format =
            depth == 0 && words > 2 && sql[at - length..at].eq_ignore_ascii_case(b"format");
    }
    None
}

/// Replaces each `{name:Type}` with the value of `param_name`, as a constant of that type.
pub(super) fn with_parameters(sql: &str, parameters: &BTreeMap<String, String>) -> Result<String> {
    let mut result = String::new();
    let mut done = 0;
    let mut at = 0;
    while at < sql.len() {
        let placeholder = (sql.as_bytes()[at] == b'{')
            .then(|| sql[at + 1..].split_once('}'))
            .flatten();
        let Some((inner, (name, ty))) =
            placeholder.and_then(|(inner, _)| Some((inner, inner.split_once(':')?)))
        else {
            at = end_of_quoted(sql.as_bytes(), at).unwrap_or(at + 1);
            continue;
        };
        let value = parameters
            .get(&format!("param_{}", name.trim()))
            .ok_or_else(|| {
                ErrorKind::Invalid.because(format!("no value supplied for parameter {name}"))
            })?;
        result += &sql[done..at];
        result += &constant(value, ty.trim())?;
        (at, done) = (at + inner.len() + 2, at + inner.len() + 2);
        if result.len() > super::MAX_SQL_BYTES {
            break;
        }
    }
    Ok(result + &sql[done..])
}

/// Quotes a value as a string literal. Its special characters are already backslash-escaped.
fn quoted(value: &str) -> String {
    let mut text = String::from("'");
    let mut letters = value.chars();
    while let Some(letter) = letters.next() {
        match letter {
            '\\' => text.extend(['\\', letters.next().unwrap_or('\\')]),
            '\'' => text += "\\'",
            _ => text.push(letter),
        }
    }
    text + "'"
}

fn constant(value: &str, ty: &str) -> Result<String> {
    if let Some(element) = ty
        .strip_prefix("Array(")
        .and_then(|ty| ty.strip_suffix(')'))
        .filter(|element| !element.starts_with("Array"))
    {
        let list = value
            .trim()
            .strip_prefix('[')
            .and_then(|list| list.strip_suffix(']'))
            .ok_or_else(|| {
                ErrorKind::Value.because("an array must be enclosed in square brackets")
            })?;
        let mut items = Vec::new();
        let mut start = 0;
        let mut at = 0;
        while at <= list.len() && !list.trim().is_empty() {
            if list.as_bytes().get(at).is_none_or(|byte| *byte == b',') {
                let item = list[start..at].trim();
                items.push(constant(
                    item.strip_prefix('\'')
                        .and_then(|item| item.strip_suffix('\''))
                        .unwrap_or(if item == "NULL" { "\\N" } else { item }),
                    element,
                )?);
                start = at + 1;
            }
            at = (list.as_bytes().get(at) == Some(&b'\''))
                .then(|| end_of_quoted(list.as_bytes(), at))
                .flatten()
                .unwrap_or(at + 1);
        }
        // An array is rendered as a list for `IN`.
        return Ok(if items.is_empty() {
            format!("(SELECT CAST(NULL AS {element}) WHERE false)")
        } else {
            format!("({})", items.join(", "))
        });
    }
    Ok(match (ty, value) {
        ("Identifier", _) => format!("`{}`", value.replace('`', "``")),
        (_, "\\N") => format!("CAST(NULL AS {ty})"),
        _ if ty.contains("DateTime") && value.parse::<f64>().is_ok() => {
            format!("CAST(to_timestamp({value}) AS {ty})")
        }
        _ => format!("CAST({} AS {ty})", quoted(value)),
    })
}
