//! Amounts in requests and replies.

use holdfast_money::{Currency, Number};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, de};
use std::{borrow::Cow, fmt};

/// An amount in a currency's main unit, as text: `12.50`. A JSON number is refused, since its sender may mean cents.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Amount(pub String);

impl Amount {
    /// Writes minor units.
    pub fn of(minor: i64, currency: Currency) -> Amount {
        Amount(currency.major(minor).to_string())
    }

    /// Reads it as minor units that are not negative.
    ///
    /// # Errors
    /// A message that quotes it.
    pub fn minor(&self, currency: Currency) -> Result<i64, String> {
        let (number, decimals) = (self.0.parse::<Number>()?, currency.exponent());
        // `1.250` may be meant as more than a thousand.
        if number.0.scale() > decimals {
            return Err(format!(
                "`{self}` has more than the {decimals} decimals of {currency}"
            ));
        }
        let minor = currency.exact(number).filter(|minor| *minor >= 0);
        minor.ok_or_else(|| format!("`{self}` is negative or too large"))
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<'de> Deserialize<'de> for Amount {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Amount, D::Error> {
        struct Visitor;

        impl de::Visitor<'_> for Visitor {
            type Value = Amount;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an amount as a string in major units, not cents, such as \"12.50\"")
            }

            fn visit_str<E>(self, text: &str) -> Result<Amount, E> {
                Ok(Amount(text.trim().to_owned()))
            }
        }

        from.deserialize_any(Visitor)
    }
}

impl JsonSchema for Amount {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "PayoutAmount".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "format": "decimal"})
    }
}
