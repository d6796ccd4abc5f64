//! ClickHouse's regular expressions, which have RE2's syntax.

use crate::{Error, ErrorKind, ExternalFunction, Result, SqlType, Type, Value, value::bounded};
use regex::bytes::{Regex, RegexBuilder};

/// The maximum size of a compiled expression.
const MAX_COMPILED_BYTES: usize = 1 << 20;

/// Compiles an expression. In RE2, the character classes and word boundaries cover only ASCII.
fn compile(pattern: &str) -> Result<Regex> {
    let mut translated = String::new();
    let mut letters = pattern.chars();
    while let Some(letter) = letters.next() {
        match (letter, (letter == '\\').then(|| letters.next()).flatten()) {
            (_, Some('d')) => translated += "[0-9]",
            (_, Some('D')) => translated += "[^0-9]",
            (_, Some('w')) => translated += "[0-9A-Za-z_]",
            (_, Some('W')) => translated += "[^0-9A-Za-z_]",
            (_, Some('s')) => translated += r"[\t\n\f\r ]",
            (_, Some('S')) => translated += r"[^\t\n\f\r ]",
            (_, Some('b')) => translated += r"(?-u:\b)",
            (_, Some('B')) => translated += r"(?-u:\B)",
            (_, Some(bracket @ ('<' | '>'))) => translated.push(bracket),
            (_, escaped) => translated.extend([letter].into_iter().chain(escaped)),
        }
    }

    RegexBuilder::new(&translated)
        .dot_matches_new_line(true)
        .size_limit(MAX_COMPILED_BYTES)
        .build()
        .map_err(|_| {
            ErrorKind::Value.because(format!(
                "invalid regular expression \"{}\"",
                crate::excerpt(pattern)
            ))
        })
}

fn is_match(regex: &Regex, arguments: &[Value]) -> Value {
    regex.is_match(arguments[0].bytes()).into()
}

/// Returns the first group of the first match, or the whole match if there are no groups.
fn extract(regex: &Regex, arguments: &[Value]) -> Value {
    let groups = regex.captures(arguments[0].bytes());
    let group = groups.and_then(|groups| groups.get(groups.len().min(2) - 1));
    Value::Text(group.map_or(Vec::new(), |group| group.as_bytes().to_vec()))
}

fn replace_all(regex: &Regex, arguments: &[Value]) -> Result<Value> {
    let text = arguments[0].bytes();
    let mut result = Vec::new();
    let mut copied = 0;
    for groups in regex.captures_iter(text) {
        let full_match = groups.get_match();
        if full_match.is_empty() || regex.is_match(b"") {
            return Err(Error::unsupported(
                "replacing a pattern that matches an empty string",
            ));
        }
        result.extend(&text[copied..full_match.start()]);
        copied = full_match.end();

        let mut replacement = arguments[2].bytes().iter();
        while let Some(byte) = replacement.next() {
            match (*byte == b'\\').then(|| replacement.next()).flatten() {
                Some(digit @ b'0'..=b'9') => {
                    let group = groups.get(usize::from(digit - b'0'));
                    result.extend(group.map_or(&[][..], |group| group.as_bytes()));
                }
                Some(b'\\') | None => result.push(*byte),
                Some(other) => result.extend([*byte, *other]),
            }
            bounded(result.len())?;
        }
    }
    result.extend(&text[copied..]);
    Ok(Value::Text(result))
}

/// Returns the function with this name, whose second argument is a pattern. A constant one is compiled only once.
pub(crate) fn function(
    name: &str,
    pattern: Option<&Value>,
    count: usize,
) -> Result<ExternalFunction> {
    type Run = fn(&Regex, &[Value]) -> Result<Value>;
    let (result, run): (Type, Run) = match (name, count) {
        ("match" | "regexp_like" | "regexp_matches", 2) => (Type::Bool, |regex, arguments| {
            Ok(is_match(regex, arguments))
        }),
        ("regexp_extract" | "regexp_substr", 2) => {
            (Type::Text, |regex, arguments| Ok(extract(regex, arguments)))
        }
        ("regexp_replace", 3) => (Type::Text, replace_all),
        _ => return Err(Error::unsupported(format!("{name} with {count} arguments"))),
    };

    let compiled = pattern
        .map(|pattern| compile(&pattern.text()))
        .transpose()?;
    let parameters = vec![SqlType::from(Type::Text); count];
    Ok(ExternalFunction::new(
        name,
        &parameters,
        result.into(),
        move |arguments| match &compiled {
            Some(regex) => run(regex, arguments),
            None => run(&compile(&arguments[1].text())?, arguments),
        },
    ))
}
