//! Decimal amounts, for ledgers whose number is the ISO 4217 code of a currency.

use super::Number;
use iso_currency::Currency;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, de::Error as _};
use serde_json::Value;
use std::{borrow::Cow, fmt::Display};

pub(super) fn currency(ledger: u32) -> Option<Currency> {
    Currency::from_numeric(u16::try_from(ledger).ok()?)
}

fn decimals(currency: Currency) -> usize {
    currency.exponent().unwrap_or(0).into()
}

/// Formats an integer in minor units as a decimal with its currency, if there is one.
pub(super) fn format(currency: Option<Currency>, minor: impl Display) -> String {
    let minor = minor.to_string();
    let Some(currency) = currency else {
        return minor;
    };
    let digits = minor.trim_start_matches('-');
    let sign = &minor[..minor.len() - digits.len()];
    let digits = format!("{digits:0>width$}", width = decimals(currency) + 1);
    let (whole, fraction) = digits.split_at(digits.len() - decimals(currency));
    let point = if fraction.is_empty() { "" } else { "." };
    format!("{sign}{whole}{point}{fraction} {}", currency.code())
}

/// A report, and the currency of its ledger.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "{T}")]
pub struct WithCurrency<T> {
    /// The report. Its amounts are in minor units.
    #[serde(flatten)]
    pub report: T,
    /// The currency, if the ledger's number is that of one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub currency: Option<String>,
    /// The number of decimals of that currency.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decimals: Option<u8>,
}

impl<T> WithCurrency<T> {
    pub(super) fn new(report: T, ledger: Option<u32>) -> WithCurrency<T> {
        let currency = ledger.and_then(currency);
        WithCurrency {
            report,
            currency: currency.map(|currency| currency.code().to_owned()),
            decimals: currency.map(|currency| decimals(currency) as u8),
        }
    }

    pub(super) fn unit(&self) -> Option<Currency> {
        Currency::from_code(self.currency.as_deref()?)
    }
}

/// An amount in a request: an integer in minor units, or a string with a decimal point or a currency in major units.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Amount {
    /// An integer, such as `11900`.
    Minor(Number),
    /// A decimal, such as `119.00` or `119 EUR`.
    Major(String),
}

/// The reason that a decimal amount cannot be converted to minor units.
#[derive(Debug, thiserror::Error)]
pub(super) enum AmountError {
    #[error("ledger {0} is not a currency, so its amounts must be integers")]
    NoCurrency(u32),
    #[error("`{text}` must be an amount in {} with at most {} decimals", currency.code(), decimals(*currency))]
    Malformed { text: String, currency: Currency },
}

impl Amount {
    /// Converts the amount to minor units of a ledger, without rounding.
    pub(super) fn minor(&self, ledger: u32) -> Result<Number, AmountError> {
        let text = match self {
            Amount::Minor(number) => return Ok(*number),
            Amount::Major(text) => text,
        };
        let currency = currency(ledger).ok_or(AmountError::NoCurrency(ledger))?;
        let code = currency.code();
        let scale = decimals(currency);
        let number = text.strip_suffix(code).map_or(&**text, str::trim_end);
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));

        let digits = format!("{whole}{fraction:0<scale$}");
        let is_valid = !whole.is_empty()
            && fraction.len() <= scale
            && digits.bytes().all(|byte| byte.is_ascii_digit());
        let minor = digits.parse().ok().filter(|_| is_valid);
        minor.map(Number).ok_or_else(|| AmountError::Malformed {
            text: text.clone(),
            currency,
        })
    }
}

impl<'de> Deserialize<'de> for Amount {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Amount, D::Error> {
        match Value::deserialize(from)? {
            Value::String(text) if text.contains('.') || text.ends_with(char::is_uppercase) => {
                Ok(Amount::Major(text))
            }
            other => Number::deserialize(other)
                .map(Amount::Minor)
                .map_err(D::Error::custom),
        }
    }
}

impl JsonSchema for Amount {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Amount".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "pattern": "^[0-9]{1,39}(\\.[0-9]{1,4})?( ?[A-Z]{3})?$"})
    }
}
