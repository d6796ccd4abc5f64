//! ClickHouse's conversions between numbers, text and JSON.

use crate::{
    Error, ErrorKind, Result, Type, Value, excerpt,
    functions::definition::{Call, invalid},
    json,
    time::DAY,
    types::power,
};

impl Type {
    /// Formats a value as ClickHouse does.
    pub fn show_in_clickhouse(self, value: &Value) -> String {
        match (self, value) {
            (_, Value::Float(number)) if number.is_nan() => "nan".into(),
            (_, Value::Float(number)) => {
                let is_plain = *number == 0.0 || (1e-6..1e21).contains(&number.abs());
                match (self, is_plain) {
                    (Type::Float32, true) => format!("{}", *number as f32),
                    (Type::Float32, false) => format!("{:e}", *number as f32),
                    (_, true) => format!("{number}"),
                    (_, false) => format!("{number:e}"),
                }
            }
            (Type::Decimal(_, 1..), _) => {
                let digits = self.show(value);
                if digits.contains('.') {
                    digits.trim_end_matches('0').trim_end_matches('.').into()
                } else {
                    digits
                }
            }
            (Type::TimestampTz, _) => Type::Timestamp.show(value),
            _ => self.show(value),
        }
    }
}

fn out_of_range(call: &Call) -> Error {
    let shown = call.types[0].show_in_clickhouse(&call.values[0]);
    ErrorKind::Range.because(format!(
        "{shown} is out of range for the type of the result"
    ))
}

pub(super) fn truncated_quotient(call: &mut Call) -> Result<Value> {
    let shift = call.result.scale() + call.types[1].scale() - call.types[0].scale();
    let factor = 10_i128.checked_pow(shift.into());
    let dividend = factor.and_then(|factor| call.values[0].int().checked_mul(factor));
    let quotient = dividend
        .ok_or_else(|| out_of_range(call))?
        .checked_div(call.values[1].int());
    quotient
        .map(Value::Int)
        .ok_or_else(|| ErrorKind::Division.because("division by zero"))
}

pub(super) fn truncated_float(call: &mut Call) -> Result<Value> {
    let factor = power(call.result.scale()) as f64;
    let unscaled = match call.types[0] {
        Type::Float32 => f64::from(call.float(0) as f32 * factor as f32),
        _ => call.float(0) * factor,
    };
    if !unscaled.is_finite() {
        return Err(out_of_range(call));
    }
    Ok(Value::Int(unscaled as i128))
}

pub(super) fn within_64_bits(call: &mut Call) -> Result<Value> {
    let number = call.values[0].int();
    if i64::try_from(number).is_err() && u64::try_from(number).is_err() {
        return Err(out_of_range(call));
    }
    Ok(Value::Int(number))
}

/// Truncates a number, and wraps it into the range that the other arguments give.
pub(super) fn wrapped_integer(call: &mut Call) -> Result<Value> {
    let min = call.values[1].int();
    let max = call.values[2].int();
    let integer = match call.values[0] {
        Value::Int(unscaled) if call.types[0].scale() == 0 => {
            return Ok(Value::Int((unscaled - min).rem_euclid(max - min + 1) + min));
        }
        Value::Int(unscaled) => Some(unscaled / power(call.types[0].scale())),
        _ => call.float(0).is_finite().then(|| call.float(0) as i128),
    };
    // The result for a fraction out of range depends on ClickHouse's processor.
    let integer = integer.filter(|integer| (min..=max).contains(integer));
    integer.map(Value::Int).ok_or_else(|| out_of_range(call))
}

pub(super) fn read_integer(call: &mut Call) -> Result<Value> {
    match call.text(0).parse() {
        Ok(number) => Ok(Value::Int(number)),
        Err(_) => invalid(format!(
            "cannot parse \"{}\" as an integer",
            excerpt(&call.text(0))
        )),
    }
}

pub(super) fn parse_integer(call: &Call) -> Value {
    let range = call.values[1].int()..=call.values[2].int();
    let text = call.text(0);
    let has_valid_sign = *range.start() < 0 || !text.starts_with('-');
    let number = text
        .parse()
        .ok()
        .filter(|number| has_valid_sign && range.contains(number));
    number.map_or(Value::Null, Value::Int)
}

pub(super) fn parse_float(call: &Call) -> Value {
    match call.result {
        Type::Float32 => call.text(0).parse::<f32>().ok().map(f64::from).into(),
        _ => call.text(0).parse::<f64>().ok().into(),
    }
}

/// Parses a date or a time. Other text that starts with a year is an error, because ClickHouse guesses at some formats.
pub(super) fn parse_time(call: &mut Call) -> Result<Value> {
    let text = call.text(0);
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    if digits < 4 {
        return Ok(Value::Null);
    }
    if !["YYYY-MM-DD".len(), "YYYY-MM-DD hh:mm:ss".len()].contains(&text.len()) {
        return Err(Error::unsupported(format!(
            "the format of the time \"{text}\""
        )));
    }

    let time = Type::TimestampTz.read(&text)?.int() as i64;
    Ok(match call.result {
        Type::Date => time.div_euclid(DAY).into(),
        _ => time.into(),
    })
}

/// Rounds a float after scaling it, so the error of the multiplication affects the result.
pub(super) fn round_to_digits(call: &Call, round: fn(f64) -> f64) -> Value {
    let narrowed = |number: f64| match call.result {
        Type::Float32 => f64::from(number as f32),
        _ => number,
    };
    let digits = call.int(1).clamp(-19, 19) as i32;
    let factor = narrowed(10_f64.powi(digits.abs()));
    let result = if digits < 0 {
        round(narrowed(call.float(0) / factor)) * factor
    } else {
        round(narrowed(call.float(0) * factor)) / factor
    };
    narrowed(result).into()
}

/// Writes JSON as ClickHouse's parser does: without spaces, and with numbers and strings in their shortest form.
pub(super) fn compact_json(text: &str) -> Result<String> {
    let mut compact = String::new();
    let mut rest = text.trim_ascii();
    while let Some(first) = rest.chars().next() {
        let mut is_escaped = false;
        let length = match first {
            '"' => rest[1..]
                .find(|letter| {
                    let is_end = letter == '"' && !is_escaped;
                    is_escaped = letter == '\\' && !is_escaped;
                    is_end
                })
                .map_or(rest.len(), |end| end + 2),
            '-' | '0'..='9' => rest
                .find(|letter: char| !letter.is_ascii_digit() && !"+-.eE".contains(letter))
                .unwrap_or(rest.len()),
            _ => first.len_utf8(),
        };

        let (token, after) = rest.split_at(length);
        match token.parse::<f64>() {
            Ok(number) if token.contains(['.', 'e', 'E']) => {
                compact += &Type::Float64.show_in_clickhouse(&number.into());
            }
            _ if token.contains("\\u") || token.contains("\\/") => {
                return Err(Error::unsupported("raw JSON with the escapes \\u or \\/"));
            }
            _ => compact += token,
        }
        rest = after.trim_ascii_start();
    }
    Ok(compact)
}

pub(super) fn json_string(call: &mut Call) -> Result<Value> {
    let text = call.text(0);
    if text.starts_with('"') || text == "null" {
        return Ok(json::unquoted(&text));
    }
    compact_json(&text).map(Value::from)
}

/// Reads a JSON number, which may be in a string. The result is null if it is something else or out of range.
pub(super) fn json_number(call: &Call) -> Value {
    let value = json::unquoted(&call.text(0));
    let text = value.text();
    let float = text.parse::<f64>().ok();
    if call.result == Type::Float64 {
        return float.into();
    }

    let integer = text.parse::<i128>().ok();
    let integer = integer.or(float
        .filter(|float| float.is_finite())
        .map(|float| float as i128));
    let integer = integer.filter(|integer| match call.result {
        Type::Int64 => i64::try_from(*integer).is_ok(),
        _ => u64::try_from(*integer).is_ok(),
    });
    integer.map_or(Value::Null, Value::Int)
}
