//! PostgreSQL's functions for regular expressions. The first two arguments are the text and the pattern.

use super::definition::{Call, Function, INT, TEXT, function, invalid};
use crate::{
    Result, Subtype,
    Type::{Bool, Int32, Text},
    Value, list,
    pattern::{Groups, Posix},
    value::bounded,
};
use std::{ops::Range, rc::Rc};

pub(super) const ALL: &[Function] = &[
    function("pg:regexp_like", &[TEXT, TEXT, TEXT], Bool, |c| {
        Ok(compiled(c, 2)?.is_match(&c.text(0)).into())
    })
    .optional(1),
    function("pg:regexp_count", &[TEXT, TEXT, INT, TEXT], Int32, |c| {
        let regex = compiled(c, 3)?;
        let text = c.text(0);
        let count = regex
            .matches(&text, start(c, 2)?)
            .try_fold(0i64, |count, found| found.map(|_| count + 1));
        count.map(Value::from)
    })
    .optional(2),
    function(
        "pg:regexp_instr",
        &[TEXT, TEXT, INT, INT, INT, TEXT, INT],
        Int32,
        position,
    )
    .optional(5),
    function(
        "pg:regexp_substr",
        &[TEXT, TEXT, INT, INT, TEXT, INT],
        Text,
        |c| {
            let found = occurrence(c, 4)?;
            Ok(part(&c.text(0), found))
        },
    )
    .optional(4)
    .making_nulls(),
    function("pg::substring", &[TEXT, TEXT], Text, |c| {
        let regex = compiled(c, 2)?;
        let text = c.text(0);
        let found = nth(&regex, &text, 0, 0)?;
        Ok(part(
            &text,
            found.and_then(|mut groups| groups.swap_remove(regex.groups.min(1))),
        ))
    })
    .making_nulls(),
    function(":similar_pattern", &[TEXT, TEXT], Text, similar_pattern),
    function("pg:regexp_replace", &[TEXT, TEXT, TEXT, TEXT], Text, |c| {
        let regex = compiled_for_all(c, 3)?;
        replace(c, &regex, 0, 0..max_matches(c, 3))
    })
    .optional(1),
    function(
        ":regexp_replace",
        &[TEXT, TEXT, TEXT, INT, INT, TEXT],
        Text,
        |c| {
            let regex = compiled_for_all(c, 5)?;
            let replaced = match usize::try_from(c.int_or(4, 1)) {
                Ok(0) => 0..usize::MAX,
                Ok(number) => number - 1..number,
                Err(_) => return invalid("the number of a match must not be negative"),
            };
            replace(c, &regex, start(c, 3)?, replaced)
        },
    )
    .optional(2),
    function("pg:regexp_match", &[TEXT, TEXT, TEXT], Text, |c| {
        let regex = compiled(c, 2)?;
        Ok(arrays(&regex, &c.text(0), 1)?.pop().into())
    })
    .optional(1)
    .making_nulls()
    .refined(Subtype::Array(Text)),
    function("pg::regexp_matches", &[TEXT, TEXT, TEXT], Text, |c| {
        let regex = compiled_for_all(c, 2)?;
        list::write(Text, &arrays(&regex, &c.text(0), max_matches(c, 2))?)
    })
    .optional(1),
    function("pg:regexp_split_to_array", &[TEXT, TEXT, TEXT], Text, split)
        .optional(1)
        .refined(Subtype::Array(Text)),
];

/// Compiles the pattern with the flags in this argument.
fn compiled(call: &mut Call, flags: usize) -> Result<Rc<Posix>> {
    if call.text_or(flags, "").contains('g') {
        return invalid("this function does not support the regular expression flag \"g\"");
    }
    compiled_for_all(call, flags)
}

/// Compiles the pattern of a function that accepts the flag `g`. It reuses that of the previous row if it is the same.
fn compiled_for_all(call: &mut Call, flags: usize) -> Result<Rc<Posix>> {
    let flags = call.text_or(flags, "").replace('g', "");
    if let Some((pattern, known, regex)) = &call.posix
        && *pattern == call.values[1]
        && *known == flags
    {
        return Ok(regex.clone());
    }
    let regex = Rc::new(Posix::new(&call.text(1), &flags)?);
    call.posix = Some((call.values[1].clone(), flags, regex.clone()));
    Ok(regex)
}

fn max_matches(call: &Call, flags: usize) -> usize {
    if call.text_or(flags, "").contains('g') {
        usize::MAX
    } else {
        1
    }
}

/// Converts an argument that counts from 1, and is 1 by default, to an index.
fn index(call: &Call, argument: usize) -> Result<usize> {
    match call.int_or(argument, 1) {
        number @ 1.. => Ok(number as usize - 1),
        _ => invalid("the start position and the number of a match must be positive"),
    }
}

/// Returns the byte offset of the start position in this argument.
fn start(call: &Call, argument: usize) -> Result<usize> {
    let text = call.text(0);
    let mut offsets = text
        .char_indices()
        .map(|(offset, _)| offset)
        .chain([text.len()]);
    Ok(offsets.nth(index(call, argument)?).unwrap_or(usize::MAX))
}

fn part(text: &str, range: Option<Range<usize>>) -> Value {
    range.map(|range| &text[range]).into()
}

fn nth(regex: &Posix, text: &str, start: usize, index: usize) -> Result<Option<Groups>> {
    let found = regex
        .matches(text, start)
        .take(index + 1)
        .enumerate()
        .find(|(number, found)| *number == index || found.is_err());
    found
        .map(|(_, found)| regex.captures(text, found?))
        .transpose()
}

/// Finds the match of `regexp_substr` or `regexp_instr`. The number of a group follows the flags.
fn occurrence(call: &mut Call, flags: usize) -> Result<Option<Range<usize>>> {
    let regex = compiled(call, flags)?;
    let group = match usize::try_from(call.int_or(flags + 1, 0)) {
        Ok(1) if regex.groups == 0 => 0,
        Ok(group) => group,
        Err(_) => return invalid("the number of a group must not be negative"),
    };
    let found = nth(&regex, &call.text(0), start(call, 2)?, index(call, 3)?)?;
    Ok(found.and_then(|groups| groups.get(group).cloned().flatten()))
}

fn position(call: &mut Call) -> Result<Value> {
    let found = occurrence(call, 5)?;
    let offset = match call.int_or(4, 0) {
        0 => found.map(|found| found.start),
        1 => found.map(|found| found.end),
        _ => return invalid("the end option of regexp_instr must be 0 or 1"),
    };
    Ok(offset
        .map_or(0, |offset| {
            call.text(0)[..offset].chars().count() as i64 + 1
        })
        .into())
}

/// Replaces the matches with these indexes.
fn replace(call: &Call, regex: &Posix, start: usize, indexes: Range<usize>) -> Result<Value> {
    let text = call.text(0);
    let replacement = call.text(2);
    let mut result = String::new();
    let mut copied = 0;
    for (index, found) in regex.matches(&text, start).take(indexes.end).enumerate() {
        let found = found?;
        if index < indexes.start {
            continue;
        }
        result += &text[copied..found.start];
        copied = found.end;

        let groups = if replacement.contains('\\') {
            regex.captures(&text, found.clone())?
        } else {
            Vec::new()
        };
        let mut letters = replacement.chars();
        while let Some(letter) = letters.next() {
            match (letter == '\\').then(|| letters.next()).flatten() {
                Some(digit @ '1'..='9') => {
                    let group = groups.get(digit as usize - '0' as usize).cloned().flatten();
                    result += &text[group.unwrap_or_default()];
                }
                Some('&') => result += &text[found.clone()],
                Some('\\') | None => result.push(letter),
                Some(other) => result.extend([letter, other]),
            }
            bounded(result.len())?;
        }
    }
    Ok((result + &text[copied..]).into())
}

/// Returns an array of the capture groups of each match, or of the whole match if there are no groups.
fn arrays(regex: &Posix, text: &str, max_matches: usize) -> Result<Vec<Value>> {
    let array = |found: Result<Range<usize>>| {
        let groups = regex
            .captures(text, found?)?
            .into_iter()
            .skip(regex.groups.min(1));
        list::write(
            Text,
            &groups.map(|group| part(text, group)).collect::<Vec<_>>(),
        )
    };
    regex
        .matches(text, 0)
        .take(max_matches)
        .map(array)
        .collect()
}

fn split(call: &mut Call) -> Result<Value> {
    let regex = compiled(call, 2)?;
    let text = call.text(0);
    let mut parts = Vec::new();
    let mut start = 0;
    for found in regex.matches(&text, 0) {
        let found = found?;
        // An empty match is ignored at either end, and directly after another match.
        if found.end > start && found.start < text.len() {
            parts.push(text[start..found.start].into());
            start = found.end;
        }
    }
    parts.push(text[start..].into());
    list::write(Text, &parts)
}

/// Converts the pattern and the escape character of `SUBSTRING ... SIMILAR` to a regular expression. Its group is the part
/// between the escaped quotes.
fn similar_pattern(call: &mut Call) -> Result<Value> {
    let pattern = call.text(0);
    let escape = call.text(1);
    if escape.chars().count() > 1 {
        return invalid("ESCAPE requires a string of at most one character");
    }
    let mut separators = ["){1,1}?(", "){1,1}(?:"].into_iter();
    let mut result = "^(?:".to_owned();
    let mut is_in_class = false;
    let mut letters = pattern.chars();
    while let Some(letter) = letters.next() {
        match letter {
            _ if escape.starts_with(letter) => match letters.next() {
                Some('"') if !is_in_class => match separators.next() {
                    Some(separator) => result += separator,
                    None => {
                        return invalid("a SIMILAR pattern may contain at most two escaped quotes");
                    }
                },
                next => result.extend(next.into_iter().flat_map(|next| ['\\', next])),
            },
            '\\' => result += r"\\",
            '%' if !is_in_class => result += ".*",
            '_' if !is_in_class => result.push('.'),
            '(' if !is_in_class => result += "(?:",
            '.' | '^' | '$' if !is_in_class => result.extend(['\\', letter]),
            _ => {
                is_in_class = letter == '[' || is_in_class && letter != ']';
                result.push(letter);
            }
        }
    }
    Ok((result + ")$").into())
}
