//! The part of the Protocol Buffers encoding that the messages of flagd and URLFrontier use.

use serde_json::{Value, json};

const VARINT: u64 = 0;
const FIXED64: u64 = 1;
const BYTES: u64 = 2;

fn varint(mut number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
    bytes
}

/// Encodes a field that holds a string or a message.
pub fn field(number: u64, bytes: &[u8]) -> Vec<u8> {
    [
        varint(number << 3 | BYTES),
        varint(bytes.len() as u64),
        bytes.to_vec(),
    ]
    .concat()
}

/// Encodes a field that holds an integer or a boolean.
pub fn scalar(number: u64, value: u64) -> Vec<u8> {
    [varint(number << 3 | VARINT), varint(value)].concat()
}

/// Encodes an object as a `google.protobuf.Struct`.
pub fn encode_struct(object: &Value) -> Vec<u8> {
    let entry = |(name, value): (&String, &Value)| {
        field(
            1,
            &[field(1, name.as_bytes()), field(2, &encode_value(value))].concat(),
        )
    };
    object
        .as_object()
        .into_iter()
        .flatten()
        .flat_map(entry)
        .collect()
}

fn encode_value(value: &Value) -> Vec<u8> {
    match value {
        Value::Null => scalar(1, 0),
        Value::Number(number) => {
            let bytes = number.as_f64().unwrap_or_default().to_le_bytes();
            [varint(2 << 3 | FIXED64), bytes.to_vec()].concat()
        }
        Value::String(text) => field(3, text.as_bytes()),
        Value::Bool(value) => scalar(4, (*value).into()),
        Value::Object(_) => field(5, &encode_struct(value)),
        Value::Array(items) => {
            let items = items.iter().flat_map(|item| field(1, &encode_value(item)));
            field(6, &Vec::from_iter(items))
        }
    }
}

/// A decoded field: a scalar's bits, or the bytes of a string or message.
#[derive(Clone, Copy)]
pub struct Field<'a> {
    /// The field number.
    pub number: u64,
    /// The value of a scalar.
    pub bits: u64,
    /// The contents of a string or message.
    pub bytes: &'a [u8],
}

fn take_varint(bytes: &mut &[u8]) -> Option<u64> {
    let length = bytes.iter().position(|byte| *byte < 0x80)? + 1;
    let digits = bytes.split_off(..length)?.iter().rev();
    Some(digits.fold(0, |number, byte| number << 7 | u64::from(byte & 0x7f)))
}

/// Returns the fields of a message, up to the first malformed one.
pub fn fields(mut message: &[u8]) -> impl Iterator<Item = Field<'_>> {
    std::iter::from_fn(move || {
        let tag = take_varint(&mut message)?;
        let (bits, bytes) = match tag & 7 {
            VARINT => (take_varint(&mut message)?, &[][..]),
            FIXED64 => (
                u64::from_le_bytes(message.split_off(..8)?.try_into().ok()?),
                &[][..],
            ),
            _ => {
                let length = take_varint(&mut message)? as usize;
                (0, message.split_off(..length)?)
            }
        };
        let number = tag >> 3;
        Some(Field {
            number,
            bits,
            bytes,
        })
    })
}

/// Returns the first field with this number.
pub fn find(message: &[u8], number: u64) -> Option<Field<'_>> {
    fields(message).find(|field| field.number == number)
}

impl Field<'_> {
    /// Decodes a string.
    pub fn string(self) -> Value {
        String::from_utf8_lossy(self.bytes).into()
    }

    /// Decodes a Boolean.
    pub fn boolean(self) -> Value {
        (self.bits != 0).into()
    }

    /// Decodes a double. A whole number becomes an integer, as it is written in the flag files.
    pub fn double(self) -> Value {
        let number = f64::from_bits(self.bits);
        if number.fract() == 0.0 {
            json!(number as i64)
        } else {
            json!(number)
        }
    }

    /// Decodes a `google.protobuf.Struct`.
    pub fn object(self) -> Value {
        decode_map(self.bytes, decode_value)
    }
}

/// Decodes the map with string keys in field 1 of a message.
pub fn decode_map(message: &[u8], decode: fn(&[u8]) -> Value) -> Value {
    let entries = fields(message).filter(|field| field.number == 1);
    let entries = entries.filter_map(|entry| {
        let name = String::from_utf8_lossy(find(entry.bytes, 1)?.bytes);
        Some((name, decode(find(entry.bytes, 2)?.bytes)))
    });
    entries.collect()
}

fn decode_value(message: &[u8]) -> Value {
    fields(message)
        .next()
        .map_or(Value::Null, |field| match field.number {
            2 => field.double(),
            3 => field.string(),
            4 => field.boolean(),
            5 => field.object(),
            6 => fields(field.bytes)
                .map(|item| decode_value(item.bytes))
                .collect(),
            _ => Value::Null,
        })
}
