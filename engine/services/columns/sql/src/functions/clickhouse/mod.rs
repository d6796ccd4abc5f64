//! ClickHouse's functions that have no equivalent in PostgreSQL.

pub(crate) mod patterns;
mod values;

use super::{
    dates::field,
    definition::{
        ANY, ARRAY, Call, FLOAT, Function, INT, INTERVAL, ParameterType, TEXT, function, invalid,
    },
};
use crate::{
    Error, Result,
    Type::{Bool, Float64, Int16, Int64, Text, Timestamp},
    Value, json,
    time::{DAY, HOUR, Interval, civil, first_of},
    value::bounded,
};
use std::{collections::BTreeSet, ops::Range};

pub(super) const ALL: &[Function] = &[
    function(
        "formatdatetime",
        &[ParameterType::Moment, TEXT],
        Text,
        format_date_time,
    ),
    function(
        ":start_of_interval",
        &[ParameterType::Moment, INTERVAL, INTERVAL],
        Timestamp,
        start_of_interval,
    )
    .optional(1)
    .typed_as(0),
    function(":byte_substring", &[TEXT, INT, INT], Text, |c| {
        let bytes = c.values[0].bytes();
        valid_text(&bytes[slice(c, bytes.len())])
    })
    .optional(1),
    function(":byte_suffix", &[TEXT, INT], Text, |c| {
        let bytes = c.values[0].bytes();
        let count = usize::try_from(c.int(1).unsigned_abs()).map_or(bytes.len(), |count| count.min(bytes.len()));
        valid_text(&bytes[if c.int(1) < 0 { count } else { bytes.len() - count }..])
    }),
    function(":byte_position", &[TEXT, TEXT], Int64, |c| {
        Ok(c.text(0).find(&*c.text(1)).map_or(0, |offset| offset as i64 + 1).into())
    }),
    function(":ascii_lower", &[TEXT], Text, |c| Ok(Value::Text(c.values[0].bytes().to_ascii_lowercase()))),
    function(":ascii_upper", &[TEXT], Text, |c| Ok(Value::Text(c.values[0].bytes().to_ascii_uppercase()))),
    function(":unicode_upper", &[TEXT], Text, |c| Ok(c.text(0).to_uppercase().into())),
    // The second argument names the function that needs it.
    function(":ascii_only", &[TEXT, TEXT], Text, |c| {
        if !c.values[0].bytes().is_ascii() {
            return Err(Error::unsupported(format!("{} of text that is not ASCII", c.text(1))));
        }
        Ok(c.values[0].clone())
    }),
    function(":joined_strictly", &[TEXT, TEXT], Text, |c| {
        let separator = c.values[0].bytes();
        let parts: Vec<&[u8]> = c.values[1..].iter().map(Value::bytes).collect();
        bounded(parts.iter().map(|part| part.len() + separator.len()).sum())?;
        Ok(Value::Text(parts.join(separator)))
    })
    .repeating(),
    function(":number_text", &[ANY], Text, |c| Ok(c.types[0].show_in_clickhouse(&c.values[0]).into())),
    function(":float_quotient", &[FLOAT, FLOAT], Float64, |c| Ok((c.float(0) / c.float(1)).into())),
    function(":float_remainder", &[FLOAT, FLOAT], Float64, |c| {
        Ok((c.float(0) - (c.float(0) / c.float(1)).trunc() * c.float(1)).into())
    }),
    function(":uuid_order", &[ANY], Text, |c| {
        let (first, second) = c.values[0].bytes().split_at_checked(19).unwrap_or_default();
        Ok(Value::Text([second, first].concat()))
    }),
    function(":round_scaled", &[ParameterType::Number, INT], Float64, |c| Ok(values::round_to_digits(c, f64::round_ties_even))).typed_as(0),
    function(":trunc_scaled", &[ParameterType::Number, INT], Float64, |c| Ok(values::round_to_digits(c, f64::trunc))).typed_as(0),
    // The planner chooses the result types of these ten.
    function(":truncated_quotient", &[ANY, ANY], Int64, values::truncated_quotient),
    function(":truncated_float", &[ANY], Int64, values::truncated_float),
    function(":within_64_bits", &[ANY], Int64, values::within_64_bits),
    function(":wrapped_integer", &[ANY, ANY, ANY], Int64, values::wrapped_integer),
    function(":read_integer", &[TEXT], Int64, values::read_integer),
    function(":parse_integer", &[TEXT, ANY, ANY], Int64, |c| Ok(values::parse_integer(c))).making_nulls(),
    function(":parse_float", &[TEXT], Float64, |c| Ok(values::parse_float(c))).making_nulls(),
    function(":parse_time", &[TEXT], Timestamp, values::parse_time).making_nulls(),
    function(":json_number", &[TEXT], Float64, |c| Ok(values::json_number(c))).making_nulls(),
    function(":without_default", &[ANY], Text, |c| match &c.values[0] {
        Value::Null => Err(crate::ErrorKind::Unsupported.because(
            "the default value of an Enum or of this type is not supported; convert the value with toString",
        )),
        value => Ok(value.clone()),
    })
    .taking_nulls(),
    // The second argument counts the values in the frame of the window.
    function(":without_skipping", &[ANY, INT], Text, |c| {
        if c.values[0].is_null() && c.int(1) > 0 {
            return Err(Error::unsupported("skipping nulls in first_value or last_value"));
        }
        Ok(c.values[0].clone())
    })
    .taking_nulls()
    .typed_as(0),
    function(":json_raw", &[TEXT], Text, |c| values::compact_json(&c.text(0)).map(Value::from)),
    function(":json_string", &[TEXT], Text, values::json_string).making_nulls(),
    function(":json_flag", &[TEXT], Int16, |c| {
        let text = c.text(0);
        Ok(i64::from(text == "true" || text.parse::<i128>().is_ok_and(|number| number != 0)).into())
    }),
    // Unlike in PostgreSQL, a null element equals another.
    function(":has_all", &[ARRAY, ARRAY], Bool, |c| {
        let elements = BTreeSet::from_iter(c.list(0)?);
        Ok(c.list(1)?.iter().all(|value| elements.contains(value)).into())
    }),
    function(":has_any", &[ARRAY, ARRAY], Bool, |c| {
        let elements = BTreeSet::from_iter(c.list(0)?);
        Ok(c.list(1)?.iter().any(|value| elements.contains(value)).into())
    }),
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
    function("protocol", &[TEXT], Text, |c| Ok(protocol(&c.text(0)).into())),
    function("domain", &[TEXT], Text, |c| Ok(domain(&c.text(0)).into())),
    function("domainwithoutwww", &[TEXT], Text, |c| {
        let url = c.text(0);
        Ok(domain(&url)
            .strip_prefix("www.")
            .unwrap_or(domain(&url))
            .into())
    }),
    function("path", &[TEXT], Text, |c| Ok(path(&c.text(0)).into())),
    function("querystring", &[TEXT], Text, |c| {
        Ok(query_string(&c.text(0)).into())
    }),
    function("extracturlparameter", &[TEXT, TEXT], Text, |c| {
        let url = c.text(0);
        let rest = url.split_once(['?', '#']).unwrap_or_default().1;
        let mut parameters = rest.split(['?', '&', '#']).filter_map(|pair| pair.split_once('='));
        Ok(parameters.find(|(name, _)| *name == c.text(1)).unwrap_or_default().1.into())
    }),
    // The result is null if the text is not JSON or lacks the path.
    function(":json_find", &[TEXT, ANY], Text, |c| {
        let text = c.text(0);
        let is_json = |list: &str| json::elements(list).is_some_and(|values| values.len() == 1);
        if c.values.len() == 1 && !is_json(&format!("[{text}]")) {
            return Ok(Value::Null);
        }
        Ok(c.values[1..].iter().try_fold(text.trim_ascii(), json_member).into())
    })
    .optional(1)
    .repeating()
    .making_nulls(),
    function(":json_length", &[TEXT], Int64, |c| {
        let text = c.text(0);
        let length = json::elements(&text)
            .map(|elements| elements.len())
            .or_else(|| json::members(&text).map(|members| members.len()));
        Ok((length.unwrap_or(0) as i64).into())
    }),
];

fn valid_text(bytes: &[u8]) -> Result<Value> {
    match str::from_utf8(bytes) {
        Ok(text) => Ok(text.into()),
        Err(_) => invalid("the result would split a UTF-8 character; use substringUTF8"),
    }
}

/// Returns the range that an offset and a length select. Either counts from the end if it is negative.
fn slice(call: &Call, size: usize) -> Range<usize> {
    let size = size as i64;
    let length = call.int_or(2, i64::MAX);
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

/// Returns the first member with a name, or the member or element at an index, which starts at 1 or counts from the end.
fn json_member<'j>(json: &'j str, key: &Value) -> Option<&'j str> {
    let Value::Int(index) = key else {
        let mut members = json::members(json)?.into_iter();
        return members
            .find(|(name, _)| name.as_bytes() == key.bytes())
            .map(|(_, value)| value);
    };
    let values = json::elements(json).or_else(|| {
        Some(
            json::members(json)?
                .into_iter()
                .map(|(_, value)| value)
                .collect(),
        )
    })?;
    let index = if *index < 0 {
        values.len() as i128 + index
    } else {
        index - 1
    };
    values.get(usize::try_from(index).ok()?).copied()
}

fn protocol(url: &str) -> &str {
    let (scheme, rest) = url.split_once(':').unwrap_or_default();
    let is_scheme = scheme
        .chars()
        .all(|letter| letter.is_ascii_alphanumeric() || "+-.".contains(letter));
    // A digit starts a port.
    let has_rest = rest.starts_with(|first: char| !first.is_ascii_digit());
    if is_scheme && has_rest { scheme } else { "" }
}

/// Returns the host. As in ClickHouse, it ends at the first colon, so a URL with a password has none.
fn domain(url: &str) -> &str {
    let after_scheme = url
        .split_once("//")
        .filter(|(scheme, _)| !scheme.contains(['/', '?']));
    let rest = after_scheme.map_or(url, |(_, rest)| rest);
    let authority = rest.split([':', '/', '?', '#']).next().unwrap_or_default();
    let host = authority.rsplit('@').next().unwrap_or_default();
    if host.contains('.') && !host.ends_with('.') && !host.contains(' ') {
        host
    } else {
        ""
    }
}

fn path(url: &str) -> &str {
    let from_slash = |text: &'_ str| text.find('/').unwrap_or(text.len());
    let mut rest = &url[from_slash(url)..];
    if let Some(host) = rest.strip_prefix("//") {
        rest = &host[from_slash(host)..];
    }
    rest.split(['?', '#']).next().unwrap_or_default()
}

fn query_string(url: &str) -> &str {
    let rest = url.split_once('?').unwrap_or_default().1;
    rest.split('#').next().unwrap_or_default()
}

/// Rounds a time down to a multiple of an interval. The origin depends on the unit, which is the optional third argument.
fn start_of_interval(call: &mut Call) -> Result<Value> {
    const FIRST_MONDAY: i64 = 4 * DAY;
    let time = call.int(0);
    let step = Interval::unpack(call.values[1].int());
    let unit = call
        .values
        .get(2)
        .map_or(step, |unit| Interval::unpack(unit.int()));
    let (year, month, _) = civil(time.div_euclid(DAY));
    let floor = |count: i64, step: i64| count - count.rem_euclid(step);

    let start = match (i64::from(step.months), step.micros) {
        (months @ 1.., 0) if unit.months == 12 => {
            first_of(floor(year, (months / 12).max(1)), 1) * DAY
        }
        (months @ 1.., 0) => {
            first_of(1900, floor((year - 1900) * 12 + month - 1, months) + 1) * DAY
        }
        (0, micros @ 1..) if unit.micros == 7 * DAY => {
            floor(time - FIRST_MONDAY, micros) + FIRST_MONDAY
        }
        (0, micros @ 1..) if unit.micros == HOUR => {
            floor(time, DAY) + floor(time.rem_euclid(DAY), micros)
        }
        (0, micros @ 1..) => floor(time, micros),
        _ => return invalid("toStartOfInterval requires a positive interval of one unit"),
    };
    Ok(start.into())
}

fn format_date_time(call: &mut Call) -> Result<Value> {
    let format = call.text(1);
    let mut result = String::new();
    let expand = |part: &str| {
        part.replace("%F", "%Y-%m-%d")
            .replace("%T", "%H:%i:%S")
            .replace("%R", "%H:%i")
    };
    let format = Vec::from_iter(format.split("%%").map(expand)).join("%%");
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
