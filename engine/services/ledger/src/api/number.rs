//! 128-bit integers in JSON. They are serialized as strings, because many parsers read JSON numbers as floats with 53
//! bits of precision.

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::{borrow::Cow, fmt};

/// An unsigned 128-bit integer, serialized as a decimal string. Also accepts a JSON number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Number(pub u128);

impl Number {
    pub(crate) fn is_zero(&self) -> bool {
        self.0 == 0
    }
}

impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Serialize for Number {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for Number {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Number, D::Error> {
        struct Visitor;

        impl de::Visitor<'_> for Visitor {
            type Value = Number;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(
                    "an integer: a string up to 2^128 - 1, or a JSON number up to 2^64 - 1. Amounts are in minor \
                     units: 11900 for 119.00",
                )
            }

            fn visit_u64<E: de::Error>(self, number: u64) -> Result<Number, E> {
                Ok(Number(number.into()))
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Number, E> {
                let is_number = text.bytes().all(|byte| byte.is_ascii_digit());
                let number = text.parse().ok().filter(|_| is_number);
                let unexpected = || E::invalid_value(de::Unexpected::Str(text), &self);
                number.map(Number).ok_or_else(unexpected)
            }
        }

        deserializer.deserialize_any(Visitor)
    }
}

/// A signed integer, serialized as a decimal string. Also accepts a JSON number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Signed(pub i128);

/// Maximum number of digits in a signed integer. All such values fit in 128 bits.
const MAX_DIGITS: usize = 38;

impl Serialize for Signed {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for Signed {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Signed, D::Error> {
        struct Visitor;

        impl de::Visitor<'_> for Visitor {
            type Value = Signed;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an integer of up to 38 digits")
            }

            fn visit_u64<E: de::Error>(self, number: u64) -> Result<Signed, E> {
                Ok(Signed(number.into()))
            }

            fn visit_i64<E: de::Error>(self, number: i64) -> Result<Signed, E> {
                Ok(Signed(number.into()))
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Signed, E> {
                let digits = text.strip_prefix('-').unwrap_or(text);
                let is_number = (1..=MAX_DIGITS).contains(&digits.len())
                    && digits.bytes().all(|byte| byte.is_ascii_digit());
                let number = text.parse().ok().filter(|_| is_number);
                let unexpected = || E::invalid_value(de::Unexpected::Str(text), &self);
                number.map(Signed).ok_or_else(unexpected)
            }
        }

        deserializer.deserialize_any(Visitor)
    }
}

impl JsonSchema for Signed {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Signed".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "pattern": "^-?[0-9]{1,38}$"})
    }
}

impl JsonSchema for Number {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Number".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "pattern": "^[0-9]{1,39}$"})
    }
}
