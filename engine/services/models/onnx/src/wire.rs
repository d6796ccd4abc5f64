//! A zero-copy reader for the Protocol Buffers wire format.

use holdfast_tensor::ModelError;
use holdfast_varint as varint;

/// Returns the error for a truncated or corrupt message.
pub fn broken() -> ModelError {
    ModelError::Malformed("the file seems to be a truncated or corrupt ONNX model".into())
}

/// The value of one field.
#[derive(Clone, Copy)]
enum Field<'a> {
    Number(u64),
    /// Length-delimited bytes, or a fixed-width number.
    Bytes(&'a [u8]),
}

fn field<'a>(rest: &mut &'a [u8]) -> Option<(u64, Field<'a>)> {
    let tag = varint::read(rest).filter(|tag| tag >> 3 != 0)?;
    let length = match tag & 7 {
        0 => return Some((tag >> 3, Field::Number(varint::read(rest)?))),
        1 => 8,
        2 => usize::try_from(varint::read(rest)?).ok()?,
        5 => 4,
        _ => return None,
    };
    Some((tag >> 3, Field::Bytes(rest.split_off(..length)?)))
}

/// Reads a name, which must be UTF-8.
pub fn text(bytes: &[u8]) -> Result<&str, ModelError> {
    str::from_utf8(bytes).map_err(|_| broken())
}

/// A message whose top-level fields are validated. Nested messages are validated when they are read.
#[derive(Clone, Copy, Default)]
pub struct Message<'a>(&'a [u8]);

impl<'a> Message<'a> {
    /// Checks that the bytes are a sequence of fields.
    pub fn new(bytes: &'a [u8]) -> Result<Self, ModelError> {
        let mut rest = bytes;
        while !rest.is_empty() {
            field(&mut rest).ok_or_else(broken)?;
        }
        Ok(Message(bytes))
    }

    /// Returns the encoded message.
    pub fn encoded(self) -> &'a [u8] {
        self.0
    }

    /// Yields each field with its number and its encoding.
    fn encoded_fields(self) -> impl Iterator<Item = (u64, Field<'a>, &'a [u8])> {
        let mut rest = self.0;
        std::iter::from_fn(move || {
            let before = rest;
            let (number, value) = field(&mut rest)?;
            Some((number, value, &before[..before.len() - rest.len()]))
        })
    }

    /// Appends all fields but those with these numbers.
    pub fn copy_except(self, numbers: &[u64], out: &mut Vec<u8>) {
        let retained = self
            .encoded_fields()
            .filter(|field| !numbers.contains(&field.0));
        retained.for_each(|(_, _, encoded)| out.extend(encoded));
    }

    /// Returns a copy in which each message in the field `number` is replaced.
    pub fn map(
        self,
        number: u64,
        replace: &mut dyn FnMut(Message<'a>) -> Result<Vec<u8>, ModelError>,
    ) -> Result<Vec<u8>, ModelError> {
        let mut out = Vec::new();
        for (found, value, encoded) in self.encoded_fields() {
            match value {
                Field::Bytes(bytes) if found == number => {
                    put_bytes(&mut out, number, replace(Message::new(bytes)?)?)
                }
                _ => out.extend(encoded),
            }
        }
        Ok(out)
    }

    fn fields(self, number: u64) -> impl Iterator<Item = Field<'a>> {
        let mut rest = self.0;
        std::iter::from_fn(move || field(&mut rest))
            .filter_map(move |(found, value)| (found == number).then_some(value))
    }

    /// Returns every value of a bytes, string, message or float field.
    pub fn all(self, number: u64) -> impl Iterator<Item = &'a [u8]> {
        self.fields(number).filter_map(|value| match value {
            Field::Bytes(bytes) => Some(bytes),
            Field::Number(_) => None,
        })
    }

    /// Returns a bytes field.
    pub fn bytes(self, number: u64) -> Option<&'a [u8]> {
        self.all(number).next()
    }

    /// Returns a string field; empty if it is absent.
    pub fn text(self, number: u64) -> Result<&'a str, ModelError> {
        text(self.bytes(number).unwrap_or_default())
    }

    /// Returns a message field.
    pub fn message(self, number: u64) -> Result<Option<Message<'a>>, ModelError> {
        self.bytes(number).map(Message::new).transpose()
    }

    /// Returns an integer field.
    pub fn int(self, number: u64) -> Option<i64> {
        self.fields(number).find_map(|value| match value {
            Field::Number(value) => Some(value as i64),
            Field::Bytes(_) => None,
        })
    }

    /// Returns a repeated field of integers, packed or not.
    pub fn ints(self, number: u64) -> Result<Vec<i64>, ModelError> {
        let mut all = Vec::new();
        for value in self.fields(number) {
            match value {
                Field::Number(value) => all.push(value as i64),
                Field::Bytes(mut rest) => {
                    while !rest.is_empty() {
                        all.push(varint::read(&mut rest).ok_or_else(broken)? as i64);
                    }
                }
            }
        }
        Ok(all)
    }

    /// Returns the bytes of a repeated field of floats, packed or not.
    pub fn joined(self, number: u64) -> Vec<u8> {
        let mut all = Vec::new();
        self.all(number).for_each(|part| all.extend(part));
        all
    }
}

/// Appends an integer field.
pub fn put_int(out: &mut Vec<u8>, number: u64, value: i64) {
    varint::write(out, number << 3);
    varint::write(out, value as u64);
}

/// Appends a string, bytes or message field.
pub fn put_bytes(out: &mut Vec<u8>, number: u64, content: impl AsRef<[u8]>) {
    varint::write(out, number << 3 | 2);
    varint::write(out, content.as_ref().len() as u64);
    out.extend(content.as_ref());
}
