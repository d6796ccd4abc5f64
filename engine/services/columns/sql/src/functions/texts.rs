//! String functions. Positions count characters, starting at 1.

use super::definition::{Call, Function, INT, ParameterType, TEXT, function, invalid};
use crate::{
    Condition, ErrorKind, Result, SqlType,
    Type::{self, Bool, Int32, Text},
    Value,
    pattern::{Pattern, Syntax},
    value::bounded,
};

use std::collections::BTreeMap;

pub(super) const ALL: &[Function] = &[
    function("lower lcase lowerutf8", &[TEXT], Text, |c| {
        Ok(c.text(0).chars().map(lower).collect::<String>().into())
    }),
    function("upper ucase upperutf8", &[TEXT], Text, |c| {
        Ok(c.text(0).chars().map(upper).collect::<String>().into())
    }),
    function("initcap", &[TEXT], Text, initcap),
    function(
        "length char_length character_length lengthutf8",
        &[TEXT],
        Int32,
        |c| Ok(count(&c.text(0)).into()),
    ),
    function("octet_length", &[ParameterType::Any], Int32, octet_length),
    function(
        "substring substr substringutf8",
        &[TEXT, INT, INT],
        Text,
        substring,
    )
    .optional(1),
    function("left", &[TEXT, INT], Text, |c| {
        Ok(c.text(0)
            .chars()
            .take(retained_chars(c))
            .collect::<String>()
            .into())
    }),
    function("right", &[TEXT, INT], Text, |c| {
        Ok(c.text(0)
            .chars()
            .skip((count(&c.text(0)) as usize).saturating_sub(retained_chars(c)))
            .collect::<String>()
            .into())
    }),
    function("btrim trim trimboth", &[TEXT, TEXT], Text, |c| {
        Ok(c.text(0).trim_matches(trimmed(c).as_slice()).into())
    })
    .optional(1),
    function("ltrim trimleft", &[TEXT, TEXT], Text, |c| {
        Ok(c.text(0).trim_start_matches(trimmed(c).as_slice()).into())
    })
    .optional(1),
    function("rtrim trimright", &[TEXT, TEXT], Text, |c| {
        Ok(c.text(0).trim_end_matches(trimmed(c).as_slice()).into())
    })
    .optional(1),
    function("lpad", &[TEXT, INT, TEXT], Text, |c| {
        padding(c).map(|(text, padding)| (padding + &text).into())
    })
    .optional(1),
    function("rpad", &[TEXT, INT, TEXT], Text, |c| {
        padding(c).map(|(text, padding)| (text + &padding).into())
    })
    .optional(1),
    function("repeat", &[TEXT, INT], Text, repeat),
    function("reverse", &[TEXT], Text, |c| {
        Ok(c.text(0).chars().rev().collect::<String>().into())
    }),
    function("replace replaceall", &[TEXT, TEXT, TEXT], Text, replace),
    function("translate", &[TEXT, TEXT, TEXT], Text, translate),
    function("strpos instr position", &[TEXT, TEXT], Int32, |c| {
        Ok(c.text(0)
            .split_once(&*c.text(1))
            .map_or(0, |(before, _)| count(before) + 1)
            .into())
    }),
    function("starts_with startswith", &[TEXT, TEXT], Bool, |c| {
        Ok(c.values[0].bytes().starts_with(c.values[1].bytes()).into())
    }),
    function("ends_with endswith", &[TEXT, TEXT], Bool, |c| {
        Ok(c.values[0].bytes().ends_with(c.values[1].bytes()).into())
    }),
    function("contains", &[TEXT, TEXT], Bool, |c| {
        Ok(c.text(0).contains(&*c.text(1)).into())
    }),
    function("split_part", &[TEXT, TEXT, INT], Text, split_part),
    function(
        ":concatenation",
        &[ParameterType::Shown, ParameterType::Shown],
        Text,
        |c| joined(&c.values, b""),
    ),
    function("concat", &[ParameterType::Shown], Text, |c| {
        joined(&c.values, b"")
    })
    .repeating()
    .taking_nulls(),
    function("concat_ws", &[TEXT, ParameterType::Shown], Text, |c| {
        if c.values[0].is_null() {
            Ok(Value::Null)
        } else {
            joined(&c.values[1..], c.values[0].bytes())
        }
    })
    .repeating()
    .taking_nulls(),
    function("ascii", &[TEXT], Int32, |c| {
        Ok(c.text(0)
            .chars()
            .next()
            .map_or(0, |letter| letter as i64)
            .into())
    }),
    function("chr", &[INT], Text, |c| {
        u32::try_from(c.int(0))
            .ok()
            .and_then(char::from_u32)
            .map_or_else(
                || invalid(format!("invalid code point {}", c.int(0))),
                |letter| Ok(letter.to_string().into()),
            )
    }),
    function("quote_ident", &[TEXT], Text, |c| {
        Ok(quote_ident(&c.text(0)).into())
    }),
    function(":like", &[TEXT, TEXT], Bool, |c| {
        like(c, Syntax::Like(Some('\\')))
    }),
    function(":ilike", &[TEXT, TEXT], Bool, |c| {
        like(c, Syntax::LikeIgnoringCase(Some('\\')))
    }),
    function("regexp_like match", &[TEXT, TEXT, TEXT], Bool, regexp_like).optional(1),
    function("regexp_substr regexp_extract", &[TEXT, TEXT], Text, |c| {
        regexp_part(c, 0)
    })
    .making_nulls(),
    function(":substring", &[TEXT, TEXT], Text, |c| regexp_part(c, 1)).making_nulls(),
    function(
        "regexp_replace",
        &[TEXT, TEXT, TEXT, TEXT],
        Text,
        regexp_replace,
    )
    .optional(1),
    function("overlay", &[TEXT, TEXT, INT, INT], Text, overlay).optional(1),
    function("regexp_count", &[TEXT, TEXT], Int32, |c| {
        let (regex, values) = c.regex(&flagged(c, 2)?)?;
        Ok((regex.find_iter(values[0].bytes()).count() as i64).into())
    }),
    function("quote_literal", &[ParameterType::Shown], Text, |c| {
        Ok(quote_literal(&c.text(0)).into())
    }),
    function("to_hex", &[INT], Text, |c| match c.int(0) {
        number @ 0.. => Ok(format!("{number:x}").into()),
        _ => Err(crate::Error::unsupported("to_hex of a negative number")),
    }),
    function(":fit", &[TEXT, INT, TEXT], Text, fit),
    function("format_type", &[INT, INT], Text, format_type)
        .taking_nulls()
        .making_nulls(),
];

/// Changes the case of a letter. As in PostgreSQL, one letter never becomes two.
fn upper(letter: char) -> char {
    let mut changed = letter.to_uppercase();
    changed
        .next()
        .filter(|_| changed.next().is_none())
        .unwrap_or(letter)
}

fn lower(letter: char) -> char {
    letter.to_lowercase().next().unwrap_or(letter)
}

fn translate(call: &mut Call) -> Result<Value> {
    let mut replacements = BTreeMap::new();
    let from = call.text(1);
    let to = call.text(2);
    for (letter, replacement) in from
        .chars()
        .zip(to.chars().map(Some).chain(std::iter::repeat(None)))
    {
        replacements.entry(letter).or_insert(replacement);
    }
    let replaced = |letter| replacements.get(&letter).copied().unwrap_or(Some(letter));
    Ok(call
        .text(0)
        .chars()
        .filter_map(replaced)
        .collect::<String>()
        .into())
}

/// Quotes a name as PostgreSQL does, which also quotes letters beyond ASCII.
pub(super) fn quote_ident(name: &str) -> String {
    match crate::quote(name) {
        plain if plain == name && !name.is_ascii() => format!("\"{name}\""),
        quoted => quoted,
    }
}

fn count(text: &str) -> i64 {
    text.chars().count() as i64
}

fn octet_length(call: &mut Call) -> Result<Value> {
    if call.types[0].is_string() {
        Ok((call.values[0].bytes().len() as i64).into())
    } else {
        Err(ErrorKind::Type.because(format!(
            "octet_length requires text or bytea, not {}",
            call.types[0]
        )))
    }
}

fn initcap(call: &mut Call) -> Result<Value> {
    let mut result = String::new();
    let mut is_within = false;
    for letter in call.text(0).chars() {
        result.push(if is_within {
            lower(letter)
        } else {
            upper(letter)
        });
        is_within = letter.is_alphanumeric();
    }
    Ok(result.into())
}

fn substring(call: &mut Call) -> Result<Value> {
    let first = call.int(1);
    let length = call.int_or(2, i64::MAX);
    if length < 0 {
        return invalid("substring length must not be negative");
    }
    let length = first
        .saturating_add(length)
        .saturating_sub(first.max(1))
        .max(0);
    Ok(call
        .text(0)
        .chars()
        .skip(first.max(1) as usize - 1)
        .take(length as usize)
        .collect::<String>()
        .into())
}

/// Returns the number of characters that `left` and `right` keep.
fn retained_chars(call: &Call) -> usize {
    usize::try_from(call.int(1))
        .unwrap_or_else(|_| (count(&call.text(0)) + call.int(1)).max(0) as usize)
}

fn trimmed(call: &Call) -> Vec<char> {
    call.text_or(1, " ").chars().collect()
}

fn padding(call: &Call) -> Result<(String, String)> {
    let length = call.int(1).max(0) as usize;
    bounded(length)?;
    let text: String = call.text(0).chars().take(length).collect();
    let padding = call
        .text_or(2, " ")
        .chars()
        .cycle()
        .take(length - count(&text) as usize)
        .collect();
    Ok((text, padding))
}

fn repeat(call: &mut Call) -> Result<Value> {
    let text = call.values[0].bytes();
    let times = call.int(1).max(0) as usize;
    bounded(text.len().saturating_mul(times))?;
    Ok(Value::Text(text.repeat(times)))
}

fn replace(call: &mut Call) -> Result<Value> {
    let text = call.text(0);
    let old = call.text(1);
    let new = call.text(2);
    if old.is_empty() {
        return Ok(call.values[0].clone());
    }
    bounded(text.matches(&*old).count() * new.len())?;
    Ok(text.replace(&*old, &new).into())
}

fn split_part(call: &mut Call) -> Result<Value> {
    let text = call.text(0);
    let separator = call.text(1);
    let number = call.int(2);
    let parts: Vec<&str> = if separator.is_empty() {
        vec![&text]
    } else {
        text.split(&*separator).collect()
    };
    let position = match number {
        0 => return invalid("split_part field position must not be zero"),
        1.. => number - 1,
        _ => parts.len() as i64 + number,
    };
    Ok(parts
        .get(position as usize)
        .copied()
        .unwrap_or_default()
        .into())
}

fn joined(values: &[Value], separator: &[u8]) -> Result<Value> {
    let parts: Vec<&[u8]> = values
        .iter()
        .filter(|value| !value.is_null())
        .map(Value::bytes)
        .collect();
    bounded(parts.iter().map(|part| part.len() + separator.len()).sum())?;
    Ok(Value::Text(parts.join(separator)))
}

fn like(call: &Call, syntax: Syntax) -> Result<Value> {
    Ok(Pattern::new(&call.text(1), syntax)?
        .is_match(call.values[0].bytes())
        .into())
}

/// Returns the regular expression in the second argument, with the flags from argument `flags` applied.
pub(super) fn flagged(call: &Call, flags: usize) -> Result<String> {
    match call.text_or(flags, "").replace(['g', 'c'], "").as_str() {
        "" => Ok(call.text(1).into_owned()),
        "i" => Ok(format!("(?i){}", call.text(1))),
        other => Err(crate::Error::unsupported(format!(
            "regular expression flag \"{other}\""
        ))),
    }
}

fn regexp_like(call: &mut Call) -> Result<Value> {
    let (regex, values) = call.regex(&flagged(call, 2)?)?;
    Ok(regex.is_match(values[0].bytes()).into())
}

/// Returns the first match, or the given capture group if the expression has one.
fn regexp_part(call: &mut Call, group: usize) -> Result<Value> {
    let (regex, values) = call.regex(&flagged(call, 2)?)?;
    let found = regex
        .captures(values[0].bytes())
        .and_then(|groups| groups.get(group.min(groups.len() - 1)));
    Ok(found
        .map(|found| String::from_utf8_lossy(found.as_bytes()).into_owned())
        .into())
}

fn regexp_replace(call: &mut Call) -> Result<Value> {
    let limit = if call.text_or(3, "").contains('g') {
        usize::MAX
    } else {
        1
    };
    let (regex, values) = call.regex(&flagged(call, 3)?)?;
    let text = values[0].bytes();
    let mut result = Vec::new();
    let mut done = 0;
    for groups in regex.captures_iter(text).take(limit) {
        let full_match = groups.get_match();
        result.extend(&text[done..full_match.start()]);
        done = full_match.end();
        let mut written = values[2].bytes().iter();
        while let Some(byte) = written.next() {
            match (*byte == b'\\').then(|| written.next()).flatten() {
                Some(digit @ b'0'..=b'9') => result.extend(
                    groups
                        .get(usize::from(digit - b'0'))
                        .map_or(&[][..], |group| group.as_bytes()),
                ),
                Some(b'&') => result.extend(full_match.as_bytes()),
                Some(b'\\') | None => result.push(*byte),
                Some(other) => result.extend([*byte, *other]),
            }
            bounded(result.len())?;
        }
    }
    result.extend(&text[done..]);
    Ok(String::from_utf8_lossy(&result).into_owned().into())
}

fn overlay(call: &mut Call) -> Result<Value> {
    let text = call.text(0);
    let new = call.text(1);
    let start = call.int(2);
    if start < 1 {
        return invalid("the position of overlay must be positive");
    }
    let end = (start - 1)
        .saturating_add(call.int_or(3, count(&new)))
        .max(0);
    let before = text.chars().take(start as usize - 1);
    Ok(before
        .chain(new.chars())
        .chain(text.chars().skip(end as usize))
        .collect::<String>()
        .into())
}

/// Fits text to a maximum length. Only spaces may be removed. The third argument names the type.
fn fit(call: &mut Call) -> Result<Value> {
    let text = call.text(0);
    match text.char_indices().nth(call.int(1) as usize) {
        None => Ok(call.values[0].clone()),
        Some((end, _)) if text[end..].bytes().all(|byte| byte == b' ') => Ok(text[..end].into()),
        Some(_) => Err(Condition::StringTooLong.error(format!("for type {}", call.text(2)))),
    }
}

/// Quotes text as a string literal.
pub(super) fn quote_literal(text: &str) -> String {
    let prefix = if text.contains('\\') { "E" } else { "" };
    format!(
        "{prefix}'{}'",
        text.replace('\\', "\\\\").replace('\'', "''")
    )
}

fn format_type(call: &mut Call) -> Result<Value> {
    let modifier = if call.values[1].is_null() {
        -1
    } else {
        call.int(1) as i32
    };
    Ok(match SqlType::of_oid(call.int(0) as u32, modifier) {
        Some(ty) if modifier < 0 => ty
            .to_string()
            .replace(&Type::NUMERIC.to_string(), "numeric")
            .into(),
        Some(ty) => ty.to_string().into(),
        None if call.values[0] == Value::Int(0) => "-".into(),
        None => Value::Null,
    })
}
