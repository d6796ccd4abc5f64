//! Currencies, exact decimal numbers, and rounding.

use rust_decimal::{Decimal, RoundingStrategy, prelude::ToPrimitive};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::{borrow::Cow, fmt, str::FromStr};

/// The maximum amount, in minor units. JavaScript represents every integer up to it exactly.
pub const MAX_AMOUNT: i64 = 999_999_999_999_999;

/// An ISO 4217 currency that has a minor unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Currency(iso_currency::Currency);

impl Currency {
    /// The euro.
    pub const EUR: Currency = Currency(iso_currency::Currency::EUR);
    /// The US dollar.
    pub const USD: Currency = Currency(iso_currency::Currency::USD);

    /// Returns the three-letter code.
    pub fn code(self) -> &'static str {
        self.0.code()
    }

    /// Returns the ISO 4217 numeric code.
    pub fn number(self) -> u16 {
        self.0.numeric()
    }

    /// Returns the number of decimal places of the minor unit.
    pub fn exponent(self) -> u32 {
        self.0.exponent().map_or(0, u32::from)
    }

    /// Converts minor units to major units: 1990 becomes 19.90.
    pub fn major(self, amount: i64) -> Number {
        Number(Decimal::new(amount, self.exponent()))
    }

    /// Rounds a number to minor units. Returns `None` beyond [`MAX_AMOUNT`].
    pub fn round(self, number: Number) -> Option<i64> {
        let unit = Decimal::from(10_i64.pow(self.exponent()));
        whole(number.0.checked_mul(unit)?)
    }

    /// Converts a number to minor units. Returns `None` if it has more decimal places than the currency, or is too
    /// large.
    pub fn exact(self, number: Number) -> Option<i64> {
        self.round(number)
            .filter(|amount| self.major(*amount) == number)
    }

    /// Formats an amount for messages, such as `19.90 EUR`.
    pub fn show(self, amount: i64) -> String {
        format!("{} {self}", self.major(amount))
    }
}

impl FromStr for Currency {
    type Err = String;

    fn from_str(text: &str) -> Result<Currency, String> {
        iso_currency::Currency::from_code(&text.trim().to_ascii_uppercase())
            .filter(|currency| currency.exponent().is_some())
            .map(Currency)
            .ok_or_else(|| {
                format!("`{text}` is not a valid ISO 4217 currency code, such as EUR (BR-CL-04)")
            })
    }
}

impl fmt::Display for Currency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.code())
    }
}

/// Implements serde and the JSON schema for a type that is serialized as a string.
macro_rules! as_text {
    ($type:ty, $schema:tt) => {
        impl serde::Serialize for $type {
            fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                to.collect_str(self)
            }
        }

        impl<'de> serde::Deserialize<'de> for $type {
            fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                let text = <String as serde::Deserialize>::deserialize(from)?;
                text.parse().map_err(serde::de::Error::custom)
            }
        }

        impl schemars::JsonSchema for $type {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> std::borrow::Cow<'static, str> {
                stringify!($type).into()
            }

            fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
                schemars::json_schema!($schema)
            }
        }
    };
}
pub(crate) use as_text;

as_text!(Currency, {"type": "string", "pattern": "^[A-Za-z]{3}$"});

/// An exact decimal number: a quantity, a price or a percentage. It is serialized as a JSON string; a JSON number is
/// also accepted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Number(pub Decimal);

impl Number {
    /// Zero.
    pub const ZERO: Number = Number(Decimal::ZERO);
    /// One.
    pub const ONE: Number = Number(Decimal::ONE);

    /// Returns the number without trailing zeros after the decimal point.
    #[must_use]
    pub fn trimmed(self) -> Number {
        Number(self.0.normalize())
    }

    /// Multiplies by `part / whole`, and rounds to `decimals` places. Returns `None` if the result is too large, or
    /// `total` is 0.
    pub fn share(self, part: i64, total: i64, decimals: u32) -> Option<Number> {
        let share = self.0.checked_mul(part.into())?.checked_div(total.into())?;
        Some(Number(rounded(share, decimals)).trimmed())
    }
}

impl std::ops::Neg for Number {
    type Output = Number;

    fn neg(self) -> Number {
        Number(Decimal::ZERO - self.0)
    }
}

impl From<i64> for Number {
    fn from(integer: i64) -> Number {
        Number(integer.into())
    }
}

impl FromStr for Number {
    type Err = String;

    fn from_str(text: &str) -> Result<Number, String> {
        let digits = text.trim();
        let is_plain = digits.bytes().all(|b| b"0123456789.+-".contains(&b));
        let number = Decimal::from_str_exact(digits).ok().filter(|_| is_plain);
        number.map(Number).ok_or_else(|| {
            format!("`{text}` is not a valid number: expected a decimal point and at most 28 digits, such as 1234.50")
        })
    }
}

impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Serialize for Number {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Number {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Number, D::Error> {
        struct Visitor;

        impl de::Visitor<'_> for Visitor {
            type Value = Number;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a number such as 19.99, or a string containing one")
            }

            fn visit_i64<E>(self, number: i64) -> Result<Number, E> {
                Ok(number.into())
            }

            fn visit_u64<E>(self, number: u64) -> Result<Number, E> {
                Ok(Number(number.into()))
            }

            // The shortest representation of the double reproduces the input, up to 15 significant digits.
            fn visit_f64<E: de::Error>(self, number: f64) -> Result<Number, E> {
                self.visit_str(&number.to_string())
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Number, E> {
                text.parse().map_err(E::custom)
            }
        }

        from.deserialize_any(Visitor)
    }
}

impl JsonSchema for Number {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Decimal".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": ["string", "number"], "format": "decimal"})
    }
}

/// Rounds to `decimals` places, half away from zero.
pub fn rounded(number: Decimal, decimals: u32) -> Decimal {
    number.round_dp_with_strategy(decimals, RoundingStrategy::MidpointAwayFromZero)
}

/// Rounds to an integer amount. Returns `None` beyond [`MAX_AMOUNT`].
pub fn whole(number: Decimal) -> Option<i64> {
    let amount = rounded(number, 0).to_i64();
    amount.filter(|amount| amount.unsigned_abs() <= MAX_AMOUNT.unsigned_abs())
}

/// Splits an amount by weights so that the parts sum to it exactly. Leftover units go to the parts with the largest
/// remainders; ties favour earlier parts. If all weights are 0, the first part gets everything.
pub fn allocate(amount: i64, weights: &[u64]) -> Vec<i64> {
    let size = u128::from(amount.unsigned_abs());
    let total: u128 = weights.iter().copied().map(u128::from).sum();
    if total == 0 {
        let parts = (0..weights.len()).map(|at| if at == 0 { amount } else { 0 });
        return parts.collect();
    }
    let product = |at: usize| size * u128::from(weights[at]);
    let mut parts: Vec<u128> = (0..weights.len()).map(|at| product(at) / total).collect();
    let mut order: Vec<usize> = (0..weights.len()).collect();
    order.sort_by_key(|at| std::cmp::Reverse(product(*at) % total));
    let left = size - parts.iter().sum::<u128>();
    for at in order.into_iter().take(left as usize) {
        parts[at] += 1;
    }
    let signed = |part: u128| (part as i128 * i128::from(amount.signum())) as i64;
    parts.into_iter().map(signed).collect()
}
