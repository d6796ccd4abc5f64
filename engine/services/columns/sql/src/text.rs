//! The text representation of values, in PostgreSQL's format.

use crate::{
    Error, ErrorKind, Result, Type, Value, excerpt,
    scale::untagged,
    time::{self, Interval},
    types::power,
};
use data_encoding::HEXLOWER_PERMISSIVE;
use std::io::Write;

impl Type {
    /// Parses a value of this type.
    pub fn read(self, text: &str) -> Result<Value> {
        let trimmed = text.trim_ascii();
        let value = match self {
            Type::Text => Some(text.into()),
            _ if let Some(infinity) = self.infinity()
                && trimmed
                    .strip_prefix('-')
                    .unwrap_or(trimmed)
                    .eq_ignore_ascii_case("infinity") =>
            {
                Some(Value::Int(if trimmed.starts_with('-') {
                    -infinity
                } else {
                    infinity
                }))
            }
            Type::Json => serde_json::from_str::<serde::de::IgnoredAny>(text)
                .ok()
                .map(|_| text.into()),
            Type::Bytes => match text.strip_prefix("\\x") {
                Some(digits) => from_hex(digits).map(Value::Text),
                None => Some(text.into()),
            },
            Type::Uuid => from_hex(&trimmed.replace(['-', '{', '}'], ""))
                .and_then(|bytes| Some(Value::uuid(bytes.try_into().ok()?))),
            Type::Bool => read_bool(trimmed).map(Value::Bool),
            Type::Int16 | Type::Int32 | Type::Int64 => trimmed
                .parse::<i64>()
                .map(i128::from)
                .or_else(|_| trimmed.parse())
                .ok()
                .map(Value::Int),
            Type::Decimal(_, scale) => match Digits::read(trimmed) {
                Some(digits) => Some(Value::Int(
                    digits
                        .at_scale(scale)
                        .ok_or_else(|| self.out_of_range(text))?,
                )),
                None => None,
            },
            Type::Float32 | Type::Float64 => {
                let number = match self {
                    Type::Float32 => trimmed.parse::<f32>().map(f64::from),
                    _ => trimmed.parse(),
                };
                if number.as_ref().is_ok_and(|number| number.is_infinite())
                    && trimmed.contains(|letter: char| letter.is_ascii_digit())
                {
                    return Err(self.out_of_range(text));
                }
                number.ok().map(Value::Float)
            }
            Type::Date => {
                time::read_literal(trimmed).map(|read| read.local.div_euclid(time::DAY).into())
            }
            Type::Time => time::read_time(trimmed).map(Value::from),
            Type::Timestamp => time::read_literal(trimmed).map(|read| read.local.into()),
            Type::TimestampTz => time::read_literal(trimmed).map(|read| read.utc().into()),
            Type::Interval => Interval::read(trimmed).map(Value::from),
        };
        match value {
            Some(Value::Int(number)) if !self.holds(number) => Err(self.out_of_range(text)),
            Some(value) => Ok(value),
            None => {
                Err(ErrorKind::Value
                    .because(format!("\"{}\" is not a valid {self}", excerpt(text))))
            }
        }
    }

    pub(crate) fn out_of_range(self, description: &str) -> Error {
        ErrorKind::Range.because(format!(
            "{} is out of range for {self}",
            excerpt(description)
        ))
    }

    /// Formats a value of this type. Null produces no output.
    pub fn write(self, value: &Value, out: &mut Vec<u8>) {
        match (value, self) {
            (Value::Null, _) => {}
            (Value::Bool(value), _) => out.extend(if *value { &b"true"[..] } else { b"false" }),
            (Value::Text(bytes), Type::Bytes) => {
                out.extend(b"\\x");
                write_hex(bytes, out);
            }
            (Value::Text(bytes), _) => out.extend(bytes),
            (Value::Float(number), _) => write_float(*number, self, out),
            (Value::Int(number), _) if self.is_infinite(*number) => {
                out.extend(&b"-infinity"[usize::from(*number > 0)..])
            }
            (Value::Int(days), Type::Date) => time::write_date(*days as i64, out),
            (Value::Int(micros), Type::Time) => time::write_time(*micros as u64, out),
            (Value::Int(micros), Type::Timestamp | Type::TimestampTz) => {
                time::write_date((*micros as i64).div_euclid(time::DAY), out);
                out.push(b' ');
                time::write_time((*micros as i64).rem_euclid(time::DAY) as u64, out);
                if self == Type::TimestampTz {
                    out.extend(b"+00");
                }
            }
            (Value::Int(packed), Type::Interval) => Interval::unpack(*packed).write(out),
            (Value::Int(number), _) => write_decimal(untagged(*number), self.scale(), out),
        }
    }

    /// Formats a value of this type as a string.
    pub fn show(self, value: &Value) -> String {
        let mut out = Vec::new();
        self.write(value, &mut out);
        String::from_utf8_lossy(&out).into_owned()
    }

    /// Parses a number, and returns it with the narrowest standard type that holds it as written.
    pub fn read_number(text: &str) -> Result<(Type, Value)> {
        let text = text.trim_ascii();
        let ty = match (text.parse::<i64>(), Digits::read(text)) {
            (Ok(number), _) if i32::try_from(number).is_ok() => Type::Int32,
            (Ok(_), _) => Type::Int64,
            (_, Some(digits)) if !text.contains(['e', 'E']) => {
                digits.exact_type().unwrap_or(Type::Float64)
            }
            _ => Type::Float64,
        };
        Ok((ty, ty.read(text)?))
    }
}

impl Value {
    /// Creates a UUID from its bytes.
    pub fn uuid(bytes: [u8; 16]) -> Value {
        let mut text = Vec::with_capacity(36);
        for part in [0..4, 4..6, 6..8, 8..10, 10..16] {
            text.extend((part.start > 0).then_some(b'-'));
            write_hex(&bytes[part], &mut text);
        }
        Value::Text(text)
    }

    /// Returns the bytes of a UUID.
    pub fn uuid_bytes(&self) -> [u8; 16] {
        from_hex(&self.text().replace('-', ""))
            .and_then(|bytes| bytes.try_into().ok())
            .unwrap_or_default()
    }
}

fn read_bool(text: &str) -> Option<bool> {
    let is_among = |words: [&str; 6]| words.iter().any(|word| word.eq_ignore_ascii_case(text));
    if is_among(["true", "t", "yes", "y", "on", "1"]) {
        Some(true)
    } else {
        is_among(["false", "f", "no", "n", "off", "0"]).then_some(false)
    }
}

pub(crate) fn from_hex(digits: &str) -> Option<Vec<u8>> {
    HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).ok()
}

fn write_hex(bytes: &[u8], out: &mut Vec<u8>) {
    let start = out.len();
    out.resize(start + 2 * bytes.len(), 0);
    HEXLOWER_PERMISSIVE.encode_mut(bytes, &mut out[start..]);
}

fn write_float(number: f64, ty: Type, out: &mut Vec<u8>) {
    let is_plain = number == 0.0 || (1e-4..1e15).contains(&number.abs());
    let _ = match (ty, is_plain) {
        _ if number.is_nan() => write!(out, "NaN"),
        _ if number.is_infinite() => write!(out, "{}Infinity", if number < 0.0 { "-" } else { "" }),
        (Type::Float32, true) => write!(out, "{}", number as f32),
        (Type::Float32, false) => write!(out, "{:e}", number as f32),
        (_, true) => write!(out, "{number}"),
        (_, false) => write!(out, "{number:e}"),
    };
}

fn write_decimal(number: i128, scale: u8, out: &mut Vec<u8>) {
    out.extend((number < 0).then_some(b'-'));
    let width = usize::from(scale) + 1;
    let _ = write!(out, "{:0width$}", number.unsigned_abs());
    if scale > 0 {
        out.insert(out.len() - usize::from(scale), b'.');
    }
}

/// The components of a decimal literal.
struct Digits<'a> {
    is_negative: bool,
    whole: &'a str,
    fraction: &'a str,
    exponent: i16,
}

impl Digits<'_> {
    fn read(text: &str) -> Option<Digits<'_>> {
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let leading = |text: &str| text.bytes().take_while(u8::is_ascii_digit).count();
        let (whole, rest) = unsigned.split_at(leading(unsigned));
        let (fraction, rest) = rest
            .strip_prefix('.')
            .map_or(("", rest), |rest| rest.split_at(leading(rest)));
        let exponent = match rest {
            "" => 0,
            _ => rest.strip_prefix(['e', 'E'])?.parse().ok()?,
        };
        (whole.len() + fraction.len() > 0).then_some(Digits {
            is_negative: text.starts_with('-'),
            whole,
            fraction,
            exponent,
        })
    }

    fn exact_type(&self) -> Option<Type> {
        let whole = self.whole.trim_start_matches('0').len();
        let scale = self.fraction.len();
        (whole + scale <= usize::from(Type::MAX_DIGITS))
            .then(|| Type::decimal(whole as u8, scale as u8))
    }

    /// Converts to an integer at this scale, rounding half away from zero. Returns `None` if there are too many digits.
    fn at_scale(&self, scale: u8) -> Option<i128> {
        let retained = self.whole.len() as i64 + i64::from(self.exponent) + i64::from(scale);
        let Ok(retained) = usize::try_from(retained) else {
            return Some(0);
        };
        let mut digits = self
            .whole
            .bytes()
            .chain(self.fraction.bytes())
            .map(|digit| i128::from(digit - b'0'));
        let mut number = 0;
        for _ in 0..retained {
            if number >= power(Type::MAX_DIGITS - 1) {
                return None;
            }
            number = number * 10 + digits.next().unwrap_or(0);
        }
        number += i128::from(digits.next() >= Some(5));
        Some(if self.is_negative { -number } else { number })
    }
}
