//! ClickHouse's functions that have no equivalent in PostgreSQL.

use super::{ANY, ARRAY, Call, Function, INT, TEXT, Takes, dates::field, function, json::member};
use crate::{
    Error, Result,
    Type::{Text, Timestamp},
    Value, json,
    time::{DAY, Interval, civil, first_of},
};
use std::ops::Range;

pub(super) const ALL: &[Function] = &[
    function(
        "formatdatetime",
        &[Takes::Moment, TEXT],
        Text,
        format_date_time,
    ),
    function(
        ":start_of_interval",
        &[Takes::Moment, super::INTERVAL],
        Timestamp,
        start_of_interval,
    )
    .typed_as(0),
    function(":byte_substring", &[TEXT, INT, INT], Text, |c| {
        let bytes = c.values[0].bytes();
        Ok(String::from_utf8_lossy(&bytes[slice(c, bytes.len())])
            .into_owned()
            .into())
    })
    .optional(1),
    function(":char_substring", &[TEXT, INT, INT], Text, |c| {
        let letters: Vec<char> = c.text(0).chars().collect();
        Ok(letters[slice(c, letters.len())]
            .iter()
            .collect::<String>()
            .into())
    })
    .optional(1),
    function("arrayslice", &[ARRAY, INT, INT], Text, |c| {
        let mut elements = c.list(0)?;
        c.array(elements.drain(slice(c, elements.len())))
    })
    .optional(1)
    .typed_as(0),
    function("protocol", &[TEXT], Text, |c| {
        Ok(c.text(0).split_once("://").unwrap_or_default().0.into())
    }),
    function("domain", &[TEXT], Text, |c| Ok(domain(&c.text(0)).into())),
    function("domainwithoutwww", &[TEXT], Text, |c| {
        let url = c.text(0);
        Ok(domain(&url)
            .strip_prefix("www.")
            .unwrap_or(domain(&url))
            .into())
    }),
    function("path", &[TEXT], Text, |c| {
        Ok(split_url(&c.text(0)).1.split(['?', '#']).next().into())
    }),
    function("querystring", &[TEXT], Text, |c| {
        Ok(query_string(&c.text(0)).into())
    }),
    function("extracturlparameter", &[TEXT, TEXT], Text, |c| {
        let url = c.text(0);
        let mut parameters = query_string(&url)
            .split('&')
            .filter_map(|pair| pair.split_once('='));
        Ok(parameters
            .find(|(name, _)| *name == c.text(1))
            .unwrap_or_default()
            .1
            .into())
    }),
    // Indexes start at 1. The result is null if the text is not JSON or lacks the path.
    function(":json_find", &[TEXT, ANY], Text, |c| {
        let text = c.text(0);
        let found = c.values[1..]
            .iter()
            .try_fold(text.trim_ascii(), |json, key| match key {
                Value::Int(0) => None,
                Value::Int(place @ 1..) => member(json, &Value::Int(place - 1)),
                key => member(json, key),
            });
        Ok(found.into())
    })
    .optional(1)
    .repeating()
    .making_nulls(),
    function(":json_length", &[TEXT], crate::Type::Int64, |c| {
        let text = c.text(0);
        let length = json::elements(&text)
            .map(|elements| elements.len())
            .or_else(|| json::members(&text).map(|members| members.len()));
        Ok((length.unwrap_or(0) as i64).into())
    }),
];

/// Returns the range that an offset and a length select. Either counts from the end if it is negative.
fn slice(call: &Call, size: usize) -> Range<usize> {
    let (size, length) = (size as i64, call.int_or(2, i64::MAX));
    let start = match call.int(1) {
        0 => size,
        offset @ 1.. => offset - 1,
        offset => size.saturating_add(offset),
    };
    let end = if length < 0 {
        size.saturating_add(length)
    } else {
        start.saturating_add(length)
    };
    let start = start.clamp(0, size);
    start as usize..end.clamp(start, size) as usize
}

/// Splits a URL into its authority and the rest.
fn split_url(url: &str) -> (&str, &str) {
    let rest = url
        .split_once("//")
        .filter(|(scheme, _)| !scheme.contains(['/', '?']))
        .map_or(url, |(_, rest)| rest);
    rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()))
}

fn domain(url: &str) -> &str {
    let host = split_url(url).0.rsplit('@').next().unwrap_or_default();
    host.split(':')
        .next()
        .filter(|host| host.contains('.') && !host.contains(' '))
        .unwrap_or_default()
}

fn query_string(url: &str) -> &str {
    let before_fragment = url.split('#').next().unwrap_or_default();
    before_fragment.split_once('?').unwrap_or_default().1
}

fn start_of_interval(call: &mut Call) -> Result<Value> {
    let time = call.int(0);
    let (year, month, _) = civil(time.div_euclid(DAY));
    let floor = |count: i64, step: i64| count - count.rem_euclid(step);
    Ok(match Interval::unpack(call.values[1].int()) {
        Interval {
            months: months @ 1..,
            micros: 0,
        } if months % 12 == 0 => first_of(floor(year, i64::from(months / 12)), 1) * DAY,
        Interval {
            months: months @ 1..,
            micros: 0,
        } => {
            first_of(
                1900,
                floor((year - 1900) * 12 + month - 1, months.into()) + 1,
            ) * DAY
        }
        Interval {
            months: 0,
            micros: step @ ..DAY,
        } if step > 0 && step % crate::time::HOUR == 0 => {
            floor(time, DAY) + floor(time.rem_euclid(DAY), step)
        }
        Interval {
            months: 0,
            micros: step @ 1..,
        } => floor(time, step),
        _ => return super::invalid("toStartOfInterval requires a positive interval of one unit"),
    }
    .into())
}

fn format_date_time(call: &mut Call) -> Result<Value> {
    let (format, mut result) = (call.text(1), String::new());
    let format = format
        .replace("%F", "%Y-%m-%d")
        .replace("%T", "%H:%i:%S")
        .replace("%R", "%H:%i");
    let mut letters = format.chars();
    while let Some(letter) = letters.next() {
        let name = match (letter == '%').then(|| letters.next()) {
            None | Some(Some('%')) => {
                result.push(letter);
                continue;
            }
            Some(Some('Y')) => "YYYY",
            Some(Some('y')) => "YY",
            Some(Some('m')) => "MM",
            Some(Some('d')) => "DD",
            Some(Some('H')) => "HH24",
            Some(Some('I' | 'h')) => "HH12",
            Some(Some('i')) => "MI",
            Some(Some('S' | 's')) => "SS",
            Some(Some('f')) => "US",
            Some(Some('p')) => "AM",
            Some(Some('M')) => "MONTH",
            Some(Some('b')) => "MON",
            Some(Some('W')) => "DAY",
            Some(Some('a')) => "DY",
            Some(Some('j')) => "DDD",
            Some(Some('u')) => "ID",
            Some(Some('V')) => "IW",
            Some(Some('G')) => "IYYY",
            Some(Some('Q')) => "Q",
            Some(other) => {
                return Err(Error::unsupported(format!(
                    "formatDateTime format %{}",
                    other.unwrap_or(' ')
                )));
            }
        };
        let (text, width) = field(name, call.int(0)).expect("the field exists");
        let width = if text.starts_with(char::is_numeric) {
            width
        } else {
            0
        };
        result += &format!("{text:0>width$}");
    }
    Ok(result.into())
}
