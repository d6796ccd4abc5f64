//! The fields that data version 20 adds to the seller, customers and rates, and exchange rates.
//!
//! The API and the tables have the fields of [`Seller`], [`Customer`] and [`TaxRate`] and these in one object.

use super::{Customer, Record, Seller, TaxRate, ValidationError, input::normalize_field};
use holdfast_invoice::{Category, Paper, Profile};
use holdfast_money::{Currency, Date, Number};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, de::Error as _};
use std::collections::BTreeMap;

/// The maximum number of taxes in one rate.
const MAX_PARTS: usize = 8;
/// The maximum length of a tax's name, an account number and a bank code, in characters.
const MAX_NAME: usize = 40;

/// Deserialises flattened fields, and names the invalid one in an error.
fn with_path<'de, D: Deserializer<'de>, T: Deserialize<'de>>(from: D) -> Result<T, D::Error> {
    serde_path_to_error::deserialize(from).map_err(|error| match error.path().iter().next() {
        Some(_) => D::Error::custom(error),
        None => error.into_inner(),
    })
}

macro_rules! record {
    ($(#[$doc:meta])* $name:ident($schema:literal): $base:ident + $options:ident) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[serde(deny_unknown_fields)]
        #[schemars(rename = $schema)]
        pub struct $name {
            /// The fields of all data versions.
            #[serde(flatten, deserialize_with = "with_path")]
            pub base: $base,
            /// The fields that need data version 20.
            #[serde(flatten, deserialize_with = "with_path")]
            pub options: $options,
        }

        impl Record for $name {
            const KIND: &'static str = $base::KIND;

            fn id(&self) -> &str {
                self.base.id()
            }

            fn tidy(&mut self) -> Result<(), String> {
                self.base.tidy()?;
                Ok(self.normalize_options()?)
            }

            fn lack(&self) -> Option<&'static str> {
                self.conflict().or(self.base.lack())
            }

            fn needs_upgrade(&self) -> bool {
                self.options != $options::default()
            }
        }
    };
}

record! {
    /// The company that issues the invoices, and its defaults.
    SellerRecord("InvoiceSeller"): Seller + SellerOptions
}

record! {
    /// A customer. Later changes do not affect finalised invoices.
    CustomerRecord("InvoiceCustomer"): Customer + CustomerOptions
}

record! {
    /// A named tax rate.
    RateRecord("TaxRate"): TaxRate + RateOptions
}

/// The seller's settings for other countries and for Peppol.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SellerOptions {
    /// The Peppol participant id with its scheme, such as 9930:DE123456789.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peppol_id: Option<String>,
    /// The paper size. Defaults to the usual one in the seller's country.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub paper: Option<Paper>,
    /// The name of the tax, such as GST. Defaults to the usual one in the seller's country.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tax_name: Option<String>,
    /// The currency in which VAT is declared, such as EUR. Invoices in other currencies also state their VAT in it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tax_currency: Option<String>,
    /// The national number of the account that customers pay into.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account_number: Option<String>,
    /// The ABA routing number of that account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routing_number: Option<String>,
    /// The sort code of that account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sort_code: Option<String>,
    /// Any other national bank code of that account, such as a BSB or an IFSC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bank_code: Option<String>,
}

/// A customer's settings for e-invoices.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CustomerOptions {
    /// The profile that the customer requires. Finalising demands its fields, and emails have it attached as UBL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub e_invoice: Option<Profile>,
    /// The Peppol participant id with its scheme, such as 0208:0123456749.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peppol_id: Option<String>,
}

/// The taxes of a stacked rate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RateOptions {
    /// The named taxes that make up the rate, in percent of the net amount, such as GST=5 and QST=9.975.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parts: Option<BTreeMap<String, Number>>,
}

fn check_peppol_id(field: &str, id: &str) -> Result<String, ValidationError> {
    let id = id.trim_start_matches("iso6523-actorid-upis::");
    let checked =
        check_line(id, 100).ok_or("it must be one line of at most 100 characters".to_owned());
    checked
        .and_then(|id| holdfast_en16931::check_participant_id(&id).map(|()| id))
        .map_err(|reason| ValidationError::invalid(field, reason))
}

fn check_line(text: &str, max_length: usize) -> Option<String> {
    let is_valid = text.chars().count() <= max_length && !text.contains(char::is_control);
    is_valid.then(|| text.to_owned())
}

fn check_name(field: &str, text: &str) -> Result<String, ValidationError> {
    check_line(text, MAX_NAME).ok_or_else(|| {
        ValidationError::unmet(
            field,
            format!("be one line of at most {MAX_NAME} characters"),
        )
    })
}

/// Returns a code of `count` digits without its separators.
fn digits(text: &str, count: usize) -> Option<String> {
    let digits = text.replace([' ', '-'], "");
    (digits.len() == count && digits.bytes().all(|byte| byte.is_ascii_digit())).then_some(digits)
}

impl SellerRecord {
    fn normalize_options(&mut self) -> Result<(), ValidationError> {
        let options = &mut self.options;
        normalize_field("peppol_id", &mut options.peppol_id, check_peppol_id)?;
        normalize_field("tax_name", &mut options.tax_name, check_name)?;
        normalize_field("account_number", &mut options.account_number, check_name)?;
        normalize_field("bank_code", &mut options.bank_code, check_name)?;
        normalize_field("tax_currency", &mut options.tax_currency, |field, code| {
            let currency = code.parse::<Currency>().ok();
            let currency = currency.filter(|currency| currency.exponent() <= 2);
            currency
                .map(|currency| currency.to_string())
                .ok_or_else(|| {
                    ValidationError::unmet(
                        field,
                        "be a currency with at most two decimals, such as EUR",
                    )
                })
        })?;
        normalize_field("sort_code", &mut options.sort_code, |field, code| {
            let code =
                digits(code, 6).ok_or_else(|| ValidationError::unmet(field, "have six digits"))?;
            Ok(format!("{}-{}-{}", &code[..2], &code[2..4], &code[4..]))
        })?;
        normalize_field(
            "routing_number",
            &mut options.routing_number,
            |field, code| {
                let has_checksum = |code: &String| {
                    let terms = code.bytes().zip([3, 7, 1].into_iter().cycle());
                    let sum: u32 = terms
                        .map(|(digit, weight)| u32::from(digit - b'0') * weight)
                        .sum();
                    sum.is_multiple_of(10)
                };
                let code = digits(code, 9).filter(has_checksum);
                code.ok_or_else(|| {
                    ValidationError::unmet(field, "have nine digits and a correct check digit")
                })
            },
        )
    }

    fn conflict(&self) -> Option<&'static str> {
        let options = &self.options;
        let codes = [
            &options.routing_number,
            &options.sort_code,
            &options.bank_code,
        ];
        match codes.into_iter().flatten().count() {
            2.. => Some("set only one of `routing_number`, `sort_code` and `bank_code`"),
            1 if options.account_number.is_none() => {
                Some("a bank's code needs an `account_number`")
            }
            _ => None,
        }
    }
}

impl CustomerRecord {
    fn normalize_options(&mut self) -> Result<(), ValidationError> {
        normalize_field("peppol_id", &mut self.options.peppol_id, check_peppol_id)
    }

    fn conflict(&self) -> Option<&'static str> {
        let options = &self.options;
        (options.e_invoice == Some(Profile::Peppol) && options.peppol_id.is_none()).then_some(
            "`peppol_id`: PEPPOL-EN16931-R010: Peppol needs the customer's participant id",
        )
    }
}

impl RateRecord {
    /// Returns the sum of the parts, if there are any.
    fn sum(&self) -> Option<Number> {
        let percents = self.options.parts.iter().flat_map(BTreeMap::values);
        percents
            .copied()
            .reduce(|sum, percent| Number(sum.0 + percent.0))
    }

    fn normalize_options(&mut self) -> Result<(), ValidationError> {
        let parts = self.options.parts.iter().flatten();
        if parts.clone().count() > MAX_PARTS {
            return Err(ValidationError::TooMany {
                field: "parts".to_owned(),
                limit: MAX_PARTS,
            });
        }
        for (name, percent) in parts {
            if !check_name("parts", name)?.contains(char::is_alphanumeric) {
                return Err(ValidationError::invalid(
                    "parts",
                    "each tax needs a name, as in GST=5",
                ));
            }
            if *percent <= Number::ZERO || *percent > 100.into() {
                return Err(ValidationError::invalid(
                    "parts",
                    format!("{name} must be above 0 and at most 100 percent"),
                ));
            }
        }
        self.base.percent = self.base.percent.or(self.sum());
        Ok(())
    }

    fn conflict(&self) -> Option<&'static str> {
        let rate = &self.base;
        if rate.percent != Some(self.sum()?) {
            Some("`percent` must be the sum of the rate's `parts`")
        } else if rate.changes.iter().flatten().next().is_some() {
            Some(
                "a rate with `parts` cannot have `changes`: add another rate for the new percentages",
            )
        } else if rate.category.unwrap_or_default() != Category::Standard {
            Some("a rate with `parts` must have the `category` standard")
        } else {
            None
        }
    }
}

/// An exchange rate, for stating VAT in the seller's `tax_currency`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceExchangeRate")]
pub struct ExchangeRate {
    /// The invoice's currency, the tax currency and the first day of the rate, such as USD-EUR-2027-01-01.
    pub id: String,
    /// The units of the second currency for one unit of the first, such as 0.92.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<Number>,
}

impl ExchangeRate {
    /// Returns the id of a rate. The ids of one pair sort by date.
    pub(crate) fn id_of(from: Currency, to: Currency, day: Date) -> String {
        format!("{from}-{to}-{day}")
    }
}

impl Record for ExchangeRate {
    const KIND: &'static str = "exchange-rate";

    fn id(&self) -> &str {
        &self.id
    }

    fn tidy(&mut self) -> Result<(), String> {
        let canonical = || {
            let (from, rest) = self.id.split_once('-')?;
            let (to, day) = rest.split_once('-')?;
            Some(ExchangeRate::id_of(
                from.parse().ok()?,
                to.parse().ok()?,
                day.parse().ok()?,
            ))
        };
        if canonical().is_some_and(|id| id == self.id) {
            Ok(())
        } else {
            Err("`id` must be two currencies and a date, such as USD-EUR-2027-01-01".to_owned())
        }
    }

    fn lack(&self) -> Option<&'static str> {
        let is_valid = self.rate.is_some_and(|rate| rate > Number::ZERO);
        (!is_valid).then_some("`rate` must be above 0")
    }

    fn needs_upgrade(&self) -> bool {
        true
    }
}
