//! Parsing of user-supplied request values, and validation of individual fields.

use super::ValidationError;
use holdfast_money::{Currency, MAX_AMOUNT, Number};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, de::Error as _};
use serde_json::Value;
use std::borrow::Cow;

/// The maximum id length, in bytes.
pub(super) const MAX_ID: usize = 100;
/// The reserved path segments below `/v1/invoices`.
const RESERVED: [&str; 15] = [
    "bank-lines",
    "billing",
    "customers",
    "events",
    "logo",
    "products",
    "rates",
    "seller",
    "series",
    "sheets",
    "statements",
    "subscriptions",
    "tasks",
    "validation",
    "webhooks",
];

/// An amount in a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Money {
    /// A JSON number, in minor units as in responses.
    Minor(i64),
    /// A JSON string, written as on an invoice, such as `"19.90"`.
    Major(Number),
}

impl Money {
    /// Returns the amount in minor units, which must not be negative. The error names the field.
    pub fn minor(self, currency: Currency, member: &str) -> Result<i64, ValidationError> {
        let amount = match self {
            Money::Minor(amount) => Some(amount),
            // Reject extra decimals: 1.000 may mean one thousand.
            Money::Major(number) => currency
                .exact(number)
                .filter(|_| number.0.scale() <= currency.exponent().max(2)),
        };

        amount
            .filter(|amount| (0..=MAX_AMOUNT).contains(amount))
            .ok_or_else(|| ValidationError::Amount {
                field: member.to_owned(),
                currency,
            })
    }
}

impl<'de> Deserialize<'de> for Money {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Money, D::Error> {
        match Value::deserialize(from)? {
            Value::String(text) => {
                let has_decimal_comma = text.rsplit_once(',').is_some_and(|(_, decimals)| decimals.len() < 3);
                let number = text.replace(',', ".").parse().ok().filter(|_| has_decimal_comma);
                number.map_or_else(|| text.parse(), Ok).map(Money::Major).map_err(D::Error::custom)
            }
            other => other.as_i64().map(Money::Minor).ok_or_else(|| {
                D::Error::custom("expected an integer amount in minor units, such as 1990, or a string such as \"19.90\"")
            }),
        }
    }
}

impl JsonSchema for Money {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Money".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": ["string", "integer"]})
    }
}

/// The VAT of a line: the id of a rate, a percentage such as `19`, or a category such as `reverse-charge`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct RateName(pub String);

impl<'de> Deserialize<'de> for RateName {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<RateName, D::Error> {
        match Value::deserialize(from)? {
            Value::String(text) => Ok(RateName(text.trim().to_owned())),
            Value::Number(number) => Ok(RateName(number.to_string())),
            _ => Err(D::Error::custom(
                "expected VAT as a percentage such as 19, a rate id, or a category such as reverse-charge",
            )),
        }
    }
}

impl JsonSchema for RateName {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "RateName".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": ["string", "number"]})
    }
}

/// Deserialises a string that clients may also send as an integer, such as an order number.
pub(super) fn text_or_number<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Option<String>, D::Error> {
    match Value::deserialize(from)? {
        Value::Number(number) if number.is_u64() => Ok(Some(number.to_string())),
        other => Option::deserialize(other).map_err(D::Error::custom),
    }
}

/// Validates a client-chosen id.
pub(crate) fn check_id(id: &str) -> Result<(), ValidationError> {
    let is_plain = id.trim() == id && !id.contains(char::is_control) && !matches!(id, "." | "..");
    if is_plain && (1..=MAX_ID).contains(&id.len()) {
        Ok(())
    } else {
        Err(ValidationError::Id)
    }
}

/// Validates the id of an invoice, a subscription or a payment. Ids with a colon are reserved for the service.
pub fn check_own_id(id: &str) -> Result<(), ValidationError> {
    check_id(id)?;
    if id.contains(':') || RESERVED.contains(&id) {
        Err(ValidationError::ReservedId(id.to_owned()))
    } else {
        Ok(())
    }
}

/// Validates an email address, and returns it with its domain in ASCII.
pub fn check_mail(member: &str, address: &str) -> Result<String, ValidationError> {
    let is_allowed =
        |letter: char| letter.is_ascii_alphanumeric() || ".!#$%&'*+-/=?^_`{|}~".contains(letter);
    let read = || {
        let (name, domain) = address.trim().split_once('@')?;
        let domain = url::Host::parse(domain).ok()?.to_string();
        let is_good = !name.is_empty()
            && name.chars().chain(domain.chars()).all(is_allowed)
            && address.len() <= 254;
        is_good.then(|| format!("{name}@{domain}"))
    };
    read().ok_or_else(|| ValidationError::Email {
        field: member.to_owned(),
        address: address.to_owned(),
    })
}

/// Validates a country code, and returns it in upper case.
pub(super) fn check_country(member: &str, country: &str) -> Result<String, ValidationError> {
    let code = country.trim().to_ascii_uppercase();
    if holdfast_en16931::codes::is_country(&code) {
        return Ok(code);
    }
    let hint = match code.as_str() {
        "UK" => "GB",
        "EL" => "GR",
        _ => "DE or FR",
    };
    Err(ValidationError::Country {
        field: member.to_owned(),
        country: country.to_owned(),
        hint,
    })
}

/// Checks a unit, given as a word or a code, and returns its code.
pub(super) fn check_unit(member: &str, unit: &str) -> Result<String, ValidationError> {
    let code = holdfast_invoice::unit_code(unit).unwrap_or(unit.trim());
    if holdfast_en16931::codes::is_unit(code) {
        Ok(code.to_owned())
    } else {
        Err(ValidationError::Unit {
            field: member.to_owned(),
            unit: unit.to_owned(),
        })
    }
}

/// Validates a VAT id, and returns it without spaces and dots.
pub(super) fn check_vat_id(member: &str, id: &str) -> Result<String, ValidationError> {
    let compact = id.to_ascii_uppercase().replace([' ', '.', '\u{a0}'], "");
    let has_country = compact
        .get(..2)
        .is_some_and(holdfast_en16931::codes::is_vat_prefix);
    if has_country && compact.len() > 3 {
        Ok(compact)
    } else {
        Err(ValidationError::VatId {
            field: member.to_owned(),
            id: id.to_owned(),
        })
    }
}

/// Trims a field, and replaces it with the result of `check`. An empty string is kept, because it clears the field in a
/// record.
pub(super) fn normalize_field(
    member: &str,
    value: &mut Option<String>,
    check: impl FnOnce(&str, &str) -> Result<String, ValidationError>,
) -> Result<(), ValidationError> {
    if let Some(text) = value {
        *text = match text.trim() {
            "" => String::new(),
            trimmed => check(member, trimmed)?,
        };
    }
    Ok(())
}
