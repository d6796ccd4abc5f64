//! Amounts in requests and replies.

use holdfast_money::{Currency, Number};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, de};
use std::{borrow::Cow, fmt};

/// An amount in major currency units, as a string: `12.50`. A JSON number is rejected, since the sender may mean cents.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Amount(pub String);

impl Amount {
    /// Formats an amount given in minor units.
    pub fn of(minor: i64, currency: Currency) -> Amount {
        Amount(currency.major(minor).to_string())
    }

    /// Parses the amount into non-negative minor units.
    ///
    /// # Errors
    /// Returns a message that quotes the amount.
    pub fn minor(&self, currency: Currency) -> Result<i64, String> {
        let number = self.0.parse::<Number>()?;
        let decimals = currency.exponent();
        // In `1.250`, the point may be meant as a thousands separator.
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
