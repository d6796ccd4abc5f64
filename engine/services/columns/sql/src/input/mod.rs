//! The input syntax of PostgreSQL, for the types in which it goes beyond that of [`Type::read`].

mod datetime;
pub(crate) mod interval;
mod scan;

pub(crate) use datetime::Zone;
pub(crate) use scan::take_while;

use crate::{ErrorKind, Result, SessionZone, Type, Value, excerpt, text::from_hex};

/// Returns whether [`SessionZone::read_postgres`] differs from [`Type::read`] for a type.
pub(crate) fn has_own_syntax(ty: Type) -> bool {
    ty.is_timestamp() || matches!(ty, Type::Date | Type::Time | Type::Interval | Type::Bytes)
}

impl SessionZone {
    /// Parses a value as [`read`](Self::read) does, in all the forms that PostgreSQL accepts.
    pub fn read_postgres(&self, ty: Type, text: &str) -> Result<Value> {
        let value = match ty {
            _ if !has_own_syntax(ty) => return ty.read(text),
            Type::Bytes => match text.strip_prefix("\\x") {
                Some(digits) => from_hex(&digits.split_ascii_whitespace().collect::<String>()),
                None => unescape_bytes(text),
            }
            .map(Value::Text),
            Type::Interval => interval::read(text, None).and_then(interval::Parts::value),
            _ => {
                // The common forms have a faster parser, which does not round fractions of a microsecond.
                let fraction = text.split_once('.').map_or("", |(_, fraction)| fraction);
                if fraction.bytes().take_while(u8::is_ascii_digit).count() <= 6
                    && let Ok(value) = self.read(ty, text)
                {
                    return Ok(value);
                }
                datetime::read(text, ty, self).map(Value::from)
            }
        };
        match value {
            Some(Value::Int(number)) if !ty.holds(number) => Err(ty.out_of_range(text)),
            Some(value) => Ok(value),
            None => {
                Err(ErrorKind::Value.because(format!("\"{}\" is not a valid {ty}", excerpt(text))))
            }
        }
    }
}

/// Decodes the escape format of `bytea`, in which a backslash precedes another or three octal digits.
pub(crate) fn unescape_bytes(text: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    loop {
        let (byte, length) = match rest {
            [] => return Some(bytes),
            [b'\\', b'\\', ..] => (b'\\', 2),
            [
                b'\\',
                high @ b'0'..=b'3',
                middle @ b'0'..=b'7',
                low @ b'0'..=b'7',
                ..,
            ] => ((high - b'0') << 6 | (middle - b'0') << 3 | (low - b'0'), 4),
            [b'\\', ..] => return None,
            [byte, ..] => (*byte, 1),
        };
        bytes.push(byte);
        rest = &rest[length..];
    }
}
