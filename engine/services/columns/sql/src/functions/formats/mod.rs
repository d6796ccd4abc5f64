//! The templates of PostgreSQL's `to_char`, `to_date`, `to_timestamp` and `format`.

mod number;
mod parse;
mod template;
mod time;

use super::{
    definition::{ANY, Call, Function, ParameterType, TEXT, function, invalid},
    texts::{quote_ident, quote_literal},
};
use crate::{
    Error, Result,
    Type::{Date, Int32, Text, TimestampTz},
    Value,
    input::take_while,
    time::DAY,
    value::bounded,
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
