//! The templates of PostgreSQL's `to_char`, `to_date`, `to_timestamp` and `format`.

mod number;
mod parse;
mod time;

use super::{
    ANY, Call, Function, ParameterType, TEXT, bounded, function, invalid,
    texts::{quote_ident, quote_literal},
};
use crate::{
    Error, Result,
    Type::{Date, Int32, Text, TimestampTz},
    Value,
    input::take_while,
    time::DAY,
};

pub(super) const ALL: &[Function] = &[
    function(
        "pg::to_char",
        &[ParameterType::Number, TEXT],
        Text,
        number::to_char,
    ),
    // The first argument of these three is the session's time zone.
    function(":format_time", &[TEXT, ANY, TEXT], Text, time::to_char)
        .with_resolution(time::resolution)
        .taking_nulls()
        .making_nulls(),
    function(":parse_date", &[TEXT, TEXT, TEXT], Date, |c| {
        Ok(parse::read(&c.text(1), &c.text(2))?
            .local
            .div_euclid(DAY)
            .into())
    }),
    function(":parse_template", &[TEXT, TEXT, TEXT], TimestampTz, |c| {
        let written = parse::read(&c.text(1), &c.text(2))?;
        Ok(if written.offset.is_some() {
            written.utc()
        } else {
            c.session_zone()?.to_utc(written.local)
        }
        .into())
    }),
    function("pg:format", &[TEXT, ParameterType::Shown], Text, format)
        .optional(1)
        .repeating()
        .taking_nulls(),
];

/// The patterns of a date template. Each precedes those that it starts with.
const TIME_PATTERNS: &[&str] = &[
    "A.D.", "A.M.", "AD", "AM", "B.C.", "BC", "CC", "DAY", "DDD", "DD", "DY", "D", "FF1", "FF2",
    "FF3", "FF4", "FF5", "FF6", "FX", "HH24", "HH12", "HH", "IDDD", "ID", "IW", "IYYY", "IYY",
    "IY", "I", "J", "MI", "MM", "MONTH", "MON", "MS", "OF", "P.M.", "PM", "Q", "RM", "SSSSS",
    "SSSS", "SS", "TZH", "TZM", "TZ", "US", "WW", "W", "Y,YYY", "YYYY", "YYY", "YY", "Y",
];
const ROMAN_MONTHS: [&str; 12] = [
    "I", "II", "III", "IV", "V", "VI", "VII", "VIII", "IX", "X", "XI", "XII",
];

/// A part of a template.
#[derive(Clone, Copy)]
enum Item<'t> {
    Field(Field<'t>),
    /// A character that is no pattern.
    Plain(char),
    /// A character in double quotes.
    Quoted(char),
}

#[derive(Clone, Copy)]
struct Field<'t> {
    /// The pattern in uppercase.
    name: &'static str,
    /// The pattern as it is written, which determines the case of a word.
    written: &'t str,
    /// Whether the prefix `FM` suppresses padding.
    is_trimmed: bool,
    /// The suffix `TH` or `th`, or nothing.
    ordinal: &'t str,
}

/// Returns the pattern at the start of a template. It is in one case, except that a name may be capitalized.
fn pattern<'t>(template: &'t str, patterns: &[&'static str]) -> Option<Field<'t>> {
    let initial = template.bytes().next()?.to_ascii_uppercase();
    let mut candidates = patterns.iter().filter(|name| name.as_bytes()[0] == initial);
    candidates.find_map(|name| {
        let written = template
            .get(..name.len())
            .filter(|written| written.eq_ignore_ascii_case(name))?;
        let lowercase_from = usize::from(matches!(*name, "DAY" | "DY" | "MONTH" | "MON"));
        let is_valid = written == *name
            || !written[lowercase_from..].contains(|letter: char| letter.is_ascii_uppercase());
        is_valid.then_some(Field {
            name,
            written,
            is_trimmed: false,
            ordinal: "",
        })
    })
}

/// Returns a pattern of a date template with its prefix and suffix, and their total length.
fn time_field(template: &str) -> Option<(Field<'_>, usize)> {
    let prefix = if ["FM", "fm", "TM", "tm"]
        .iter()
        .any(|prefix| template.starts_with(prefix))
    {
        2
    } else {
        0
    };
    let Some(field) = pattern(&template[prefix..], TIME_PATTERNS) else {
        // A prefix without a pattern is a field without a name, which is rejected.
        return (prefix > 0).then_some((
            Field {
                name: "",
                written: "",
                is_trimmed: true,
                ordinal: "",
            },
            prefix,
        ));
    };
    let end = prefix + field.name.len();
    let ordinal = template
        .get(end..end + 2)
        .filter(|suffix| matches!(*suffix, "TH" | "th"))
        .unwrap_or_default();
    Some((
        Field {
            is_trimmed: prefix > 0,
            ordinal,
            ..field
        },
        end + ordinal.len(),
    ))
}

/// Splits a template. `field` recognizes the pattern at the start of a text, and returns it with its length.
fn items(mut template: &str, field: fn(&str) -> Option<(Field<'_>, usize)>) -> Vec<Item<'_>> {
    let mut items = Vec::new();
    let mut is_quoted = false;
    while !template.is_empty() {
        if let Some((field, length)) = field(template).filter(|_| !is_quoted) {
            items.push(Item::Field(field));
            template = &template[length..];
            continue;
        }
        let mut letters = template.chars();
        let letter = match letters.next() {
            Some('\\') if is_quoted || letters.as_str().starts_with('"') => {
                letters.next().or(Some('\\'))
            }
            Some('"') => {
                is_quoted = !is_quoted;
                None
            }
            letter => letter,
        };
        items.extend(letter.map(if is_quoted { Item::Quoted } else { Item::Plain }));
        template = letters.as_str();
    }
    items
}

/// Returns the English suffix of an ordinal number, in the case of its pattern.
fn ordinal_suffix(digits: &str, pattern: &str) -> String {
    let suffix = match digits.as_bytes() {
        _ if pattern.is_empty() => "",
        [.., b'1', _] => "th",
        [.., b'1'] => "st",
        [.., b'2'] => "nd",
        [.., b'3'] => "rd",
        _ => "th",
    };
    if pattern == "TH" {
        suffix.to_uppercase()
    } else {
        suffix.into()
    }
}

/// Returns the argument of `format` at a position, or else the one after the `last` that was used.
fn format_argument<'v>(
    values: &'v [Value],
    position: Option<usize>,
    last: &mut usize,
) -> Result<&'v Value> {
    *last = position.unwrap_or(*last + 1);
    values
        .get(*last)
        .filter(|_| *last > 0)
        .map_or_else(|| invalid("too few arguments for format"), Ok)
}

/// Consumes the `n$` that selects an argument of `format`.
fn format_position(rest: &mut &str) -> Option<usize> {
    let mut after = *rest;
    let position = take_while(&mut after, |letter| letter.is_ascii_digit())
        .parse()
        .ok()?;
    *rest = after.strip_prefix('$')?;
    Some(position)
}

/// Replaces each `%[position$][-][width]type`.
fn format(call: &mut Call) -> Result<Value> {
    if call.values[0].is_null() {
        return Ok(Value::Null);
    }
    let template = call.text(0);
    let mut rest = &*template;
    let mut result = String::new();
    let mut last = 0;
    while let Some((before, after)) = rest.split_once('%') {
        result += before;
        if let Some(after) = after.strip_prefix('%') {
            result.push('%');
            rest = after;
            continue;
        }

        rest = after;
        let position = format_position(&mut rest);
        let has_flag = !take_while(&mut rest, |letter| letter == '-').is_empty();
        let width = if let Some(after) = rest.strip_prefix('*') {
            rest = after;
            match format_argument(&call.values, format_position(&mut rest), &mut last)? {
                Value::Null => 0,
                width => Int32.read(&width.text())?.int(),
            }
        } else {
            match take_while(&mut rest, |letter| letter.is_ascii_digit()) {
                "" => 0,
                digits => Int32.read(digits)?.int(),
            }
        };

        let kind = rest.chars().next().unwrap_or(' ');
        if !matches!(kind, 's' | 'I' | 'L') {
            return Err(Error::unsupported(format!("format specifier %{kind}")));
        }
        rest = &rest[1..];
        let text = match (kind, format_argument(&call.values, position, &mut last)?) {
            ('I', Value::Null) => return invalid("an identifier must not be null"),
            ('I', value) => quote_ident(&value.text()),
            ('L', Value::Null) => "NULL".into(),
            ('L', value) => quote_literal(&value.text()),
            (_, value) => value.text().into_owned(),
        };
        let missing = (width.unsigned_abs() as usize).saturating_sub(text.chars().count());
        bounded(result.len() + text.len() + missing)?;
        let padding = " ".repeat(missing);
        result.extend(if has_flag || width < 0 {
            [text, padding]
        } else {
            [padding, text]
        });
    }
    Ok((result + rest).into())
}
