use crate::wire::{MAX_DEPTH, Malformed, Reader, put_buffer, put_number};
use serde_json::{Map, Number, Value, json};

/// A JavaScript value: any JSON value, plus a few other types.
#[derive(Clone, Debug, PartialEq)]
pub enum Any {
    /// `undefined`
    Undefined,
    /// `null`
    Null,
    /// `true` or `false`
    Bool(bool),
    /// A 64-bit floating-point number, as in JavaScript.
    Number(f64),
    /// A `bigint`, within the range that Yjs encodes.
    BigInt(i64),
    /// A string.
    Text(String),
    /// A `Uint8Array`.
    Bytes(Vec<u8>),
    /// An array.
    Array(Vec<Any>),
    /// An object, with its members in encoding order.
    Object(Vec<(String, Any)>),
}

const UNDEFINED: u8 = 127;
const NULL: u8 = 126;
const INTEGER: u8 = 125;
const SINGLE: u8 = 124;
const DOUBLE: u8 = 123;
const BIGINT: u8 = 122;
const FALSE: u8 = 121;
const TRUE: u8 = 120;
const TEXT: u8 = 119;
const OBJECT: u8 = 118;
const ARRAY: u8 = 117;
const BYTES: u8 = 116;

/// The largest number that is encoded as an integer.
const MAX_INTEGER: f64 = 2_147_483_647.0;

impl Any {
    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Any, Malformed> {
        Any::read_in(reader, 0)
    }

    fn read_in(reader: &mut Reader<'_>, depth: usize) -> Result<Any, Malformed> {
        if depth > MAX_DEPTH {
            return Err(Malformed::TooDeep);
        }
        let eight = |reader: &mut Reader<'_>| {
            let bytes = reader.bytes(8)?;
            Ok(bytes.try_into().expect("eight bytes"))
        };
        Ok(match reader.byte()? {
            UNDEFINED => Any::Undefined,
            NULL => Any::Null,
            INTEGER => Any::Number(read_integer(reader)?),
            SINGLE => {
                let bytes = reader.bytes(4)?.try_into().expect("four bytes");
                Any::Number(f32::from_be_bytes(bytes).into())
            }
            DOUBLE => Any::Number(f64::from_be_bytes(eight(reader)?)),
            BIGINT => Any::BigInt(i64::from_be_bytes(eight(reader)?)),
            FALSE => Any::Bool(false),
            TRUE => Any::Bool(true),
            TEXT => Any::Text(reader.text()?.to_owned()),
            BYTES => Any::Bytes(reader.buffer()?.to_owned()),
            ARRAY => {
                let count = reader.count()?;
                let values = (0..count).map(|_| Any::read_in(reader, depth + 1));
                Any::Array(values.collect::<Result<_, _>>()?)
            }
            OBJECT => {
                let count = reader.count()?;
                let members = (0..count).map(|_| {
                    let key = reader.text()?.to_owned();
                    Ok((key, Any::read_in(reader, depth + 1)?))
                });
                Any::Object(members.collect::<Result<_, _>>()?)
            }
            number => {
                return Err(Malformed::Unknown {
                    what: "value",
                    number: number.into(),
                });
            }
        })
    }

    /// Skips a value without constructing it.
    pub(crate) fn skip(reader: &mut Reader<'_>) -> Result<(), Malformed> {
        Any::skip_in(reader, 0)
    }

    fn skip_in(reader: &mut Reader<'_>, depth: usize) -> Result<(), Malformed> {
        if depth > MAX_DEPTH {
            return Err(Malformed::TooDeep);
        }
        match reader.byte()? {
            UNDEFINED | NULL | FALSE | TRUE => {}
            INTEGER => drop(read_integer(reader)?),
            SINGLE => drop(reader.bytes(4)?),
            DOUBLE | BIGINT => drop(reader.bytes(8)?),
            TEXT => drop(reader.text()?),
            BYTES => drop(reader.buffer()?),
            ARRAY => {
                for _ in 0..reader.count()? {
                    Any::skip_in(reader, depth + 1)?;
                }
            }
            OBJECT => {
                for _ in 0..reader.count()? {
                    reader.text()?;
                    Any::skip_in(reader, depth + 1)?;
                }
            }
            number => {
                return Err(Malformed::Unknown {
                    what: "value",
                    number: number.into(),
                });
            }
        }
        Ok(())
    }

    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        match self {
            Any::Undefined => out.push(UNDEFINED),
            Any::Null => out.push(NULL),
            Any::Bool(value) => out.push(if *value { TRUE } else { FALSE }),
            Any::Number(number) => write_number(out, *number),
            Any::BigInt(number) => {
                out.push(BIGINT);
                out.extend_from_slice(&number.to_be_bytes());
            }
            Any::Text(text) => {
                out.push(TEXT);
                put_buffer(out, text.as_bytes());
            }
            Any::Bytes(bytes) => {
                out.push(BYTES);
                put_buffer(out, bytes);
            }
            Any::Array(values) => {
                out.push(ARRAY);
                put_number(out, values.len() as u64);
                for value in values {
                    value.write(out);
                }
            }
            Any::Object(members) => {
                out.push(OBJECT);
                put_number(out, members.len() as u64);
                for (key, value) in members {
                    put_buffer(out, key.as_bytes());
                    value.write(out);
                }
            }
        }
    }

    /// Converts the value to JSON. A value that JSON cannot represent becomes a single-member object, such as
    /// `{"$bytes": "aGk="}`, which converts back to the original.
    pub fn to_json(&self) -> Value {
        match self {
            Any::Undefined => json!({"$undefined": true}),
            Any::Null => Value::Null,
            Any::Bool(value) => Value::Bool(*value),
            Any::Number(number) => number_to_json(*number),
            Any::BigInt(number) => json!({"$bigint": number.to_string()}),
            Any::Text(text) => Value::String(text.clone()),
            Any::Bytes(bytes) => {
                json!({"$bytes": base64::Engine::encode(&base64::prelude::BASE64_STANDARD, bytes)})
            }
            Any::Array(values) => values.iter().map(Any::to_json).collect(),
            Any::Object(members) => {
                let members = members
                    .iter()
                    .map(|(key, value)| (key.clone(), value.to_json()));
                Value::Object(members.collect::<Map<_, _>>())
            }
        }
    }
}

/// The largest integer up to which all integers are exactly representable.
pub(crate) const MAX_EXACT: f64 = 9_007_199_254_740_991.0;

fn number_to_json(number: f64) -> Value {
    let is_whole = number.fract() == 0.0 && number.abs() <= MAX_EXACT;
    let is_minus_zero = number == 0.0 && number.is_sign_negative();
    let plain = if is_whole && !is_minus_zero {
        Some(Number::from(number as i64))
    } else {
        Number::from_f64(number).filter(|_| !is_minus_zero)
    };
    match plain {
        Some(number) => Value::Number(number),
        None if is_minus_zero => json!({"$number": "-0"}),
        None => json!({"$number": number.to_string()}),
    }
}

impl From<&Value> for Any {
    fn from(value: &Value) -> Any {
        match value {
            Value::Null => Any::Null,
            Value::Bool(value) => Any::Bool(*value),
            Value::Number(number) => match number.as_i64() {
                Some(integer) if integer.unsigned_abs() > MAX_EXACT as u64 => Any::BigInt(integer),
                _ => Any::Number(number.as_f64().unwrap_or(f64::NAN)),
            },
            Value::String(text) => Any::Text(text.clone()),
            Value::Array(values) => Any::Array(values.iter().map(Any::from).collect()),
            Value::Object(members) => special(members).unwrap_or_else(|| {
                let members = members.iter();
                let members = members.map(|(key, value)| (key.clone(), Any::from(value)));
                Any::Object(members.collect())
            }),
        }
    }
}

/// Decodes a non-JSON value from the object that [`Any::to_json`] writes for it.
fn special(object: &Map<String, Value>) -> Option<Any> {
    let (kind, value) = object.iter().next().filter(|_| object.len() == 1)?;
    match (&kind[..], value) {
        ("$undefined", Value::Bool(true)) => Some(Any::Undefined),
        ("$bigint", Value::String(number)) => number.parse().ok().map(Any::BigInt),
        ("$number", Value::String(number)) => number.parse().ok().map(Any::Number),
        ("$bytes", Value::String(bytes)) => {
            let bytes = base64::Engine::decode(&base64::prelude::BASE64_STANDARD, bytes);
            bytes.ok().map(Any::Bytes)
        }
        _ => None,
    }
}

impl From<f64> for Any {
    fn from(number: f64) -> Any {
        Any::Number(number)
    }
}

impl From<bool> for Any {
    fn from(value: bool) -> Any {
        Any::Bool(value)
    }
}

impl From<&str> for Any {
    fn from(text: &str) -> Any {
        Any::Text(text.to_owned())
    }
}

/// Reads a signed varint: the sign and six bits in the first byte, and seven bits in each later byte. Negative zero is
/// representable.
fn read_integer(reader: &mut Reader<'_>) -> Result<f64, Malformed> {
    let first = reader.byte()?;
    let mut number = u64::from(first & 0x3f);
    let mut shift = 6;
    let mut last = first;
    while last & 0x80 != 0 {
        if shift > 55 {
            return Err(Malformed::TooLarge);
        }
        last = reader.byte()?;
        number |= u64::from(last & 0x7f) << shift;
        shift += 7;
    }
    let number = number as f64;
    Ok(if first & 0x40 == 0 { number } else { -number })
}

/// Writes a number in the same encoding as Yjs: as an integer if possible, otherwise as a 32-bit float if that is
/// lossless, otherwise as a 64-bit float.
fn write_number(out: &mut Vec<u8>, number: f64) {
    if number.fract() == 0.0 && number.abs() <= MAX_INTEGER {
        out.push(INTEGER);
        let sign = if number.is_sign_negative() { 0x40 } else { 0 };
        let mut rest = number.abs() as u64;
        let more = |rest: u64| if rest > 0 { 0x80 } else { 0 };
        out.push(sign | (rest & 0x3f) as u8 | more(rest >> 6));
        rest >>= 6;
        while rest > 0 {
            out.push((rest & 0x7f) as u8 | more(rest >> 7));
            rest >>= 7;
        }
    } else if f64::from(number as f32) == number {
        out.push(SINGLE);
        out.extend_from_slice(&(number as f32).to_be_bytes());
    } else {
        out.push(DOUBLE);
        out.extend_from_slice(&number.to_be_bytes());
    }
}
