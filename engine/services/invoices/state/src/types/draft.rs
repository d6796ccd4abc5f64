//! Requests to create an invoice or a credit note.

use super::{
    Money, RateName, ValidationError,
    catalog::check_days,
    input::{check_country, check_own_id, check_unit, normalize_field, text_or_number},
};
use holdfast_invoice::{Address, Language, Prices, sheet::Sheet};
use holdfast_money::{Currency, Date, Number, Period};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The maximum number of lines per invoice.
pub const MAX_LINES: usize = 10_000;
/// The maximum number of discounts, and of charges, per line or document.
const MAX_ADJUSTMENTS: usize = 100;

/// An invoice to create, with prices and amounts written as they will appear on it. Omitted fields default to the
/// customer's values, then the seller's.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceDraft")]
pub struct Draft {
    /// A client-chosen id, such as an order id. Repeating the request with the same id, at any later time, creates only
    /// one invoice.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "text_or_number"
    )]
    pub id: Option<String>,
    /// The customer id.
    pub customer: String,
    /// The lines.
    #[serde(default)]
    pub lines: Vec<DraftLine>,
    /// Discounts on the whole invoice.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub discounts: Vec<DraftAdjustment>,
    /// Charges on the whole invoice, such as shipping.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub charges: Vec<DraftAdjustment>,
    /// The currency.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub currency: Option<Currency>,
    /// The language.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub language: Option<Language>,
    /// The default VAT for lines: a percentage, a rate id, or a category.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tax: Option<RateName>,
    /// Whether prices, discounts and charges include VAT.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub prices_include_tax: bool,
    /// The invoice date. Defaults to the date of finalisation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issue_date: Option<Date>,
    /// The due date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due_date: Option<Date>,
    /// The due date as a number of days after the invoice date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due_days: Option<u32>,
    /// The delivery date. Defaults to the invoice date if no period is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivery_date: Option<Date>,
    /// The delivery address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivery_address: Option<Address>,
    /// The invoicing period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub period: Option<Period>,
    /// The buyer reference, such as a Leitweg-ID.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "text_or_number"
    )]
    pub buyer_reference: Option<String>,
    /// The buyer's purchase order number.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "text_or_number"
    )]
    pub order_reference: Option<String>,
    /// A note to the buyer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The prepaid amount, such as 50.00.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prepaid: Option<Number>,
    /// Rounds the amount due to a multiple of this many minor units, such as 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round_to: Option<u16>,
    /// The invoice number series.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub series: Option<String>,
    /// Finalises the invoice immediately.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub finalize: bool,
    /// Finalises the invoice and emails it to the customer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub send: bool,
}

/// A line of a draft. Omitted fields default to the product's values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceDraftLine")]
pub struct DraftLine {
    /// The product id. If the line has its own name and price, this can be any article number.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "text_or_number"
    )]
    pub product: Option<String>,
    /// The item name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The description.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// The quantity. Defaults to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quantity: Option<Number>,
    /// The unit, such as hour or kg. Defaults to pieces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
    /// The unit price as it appears on the invoice, such as 19.90. It may have more decimals than the currency.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub price: Option<Number>,
    /// The VAT: a percentage, a rate id, or a category.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tax: Option<RateName>,
    /// The invoicing period of the line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub period: Option<Period>,
    /// Discounts on this line.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub discounts: Vec<DraftAdjustment>,
    /// Charges on this line.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub charges: Vec<DraftAdjustment>,
}

/// A discount or a charge: a percentage or an amount.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceDraftAdjustment")]
pub struct DraftAdjustment {
    /// The reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The percentage of the line, or of all lines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub percent: Option<Number>,
    /// The amount as it appears on the invoice, such as 4.90.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount: Option<Number>,
    /// The VAT of an invoice-level discount or charge. By default, the amount is split across the VAT rates of the
    /// lines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tax: Option<RateName>,
}

/// A credit note to issue. Without lines or an amount, it credits everything that has not been credited yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CreditRequest {
    /// The invoice id or number.
    pub invoice: String,
    /// A client-chosen id. Repeating the request with the same id creates only one credit note.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "text_or_number"
    )]
    pub id: Option<String>,
    /// The amount including VAT, such as "11.90", split across the invoice's VAT rates. A JSON number is in minor
    /// units.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount: Option<Money>,
    /// The lines to credit, such as {"line": 2, "quantity": 1}.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lines: Vec<CreditLine>,
    /// The reason, shown on the credit note.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The issue date. Defaults to today.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issue_date: Option<Date>,
    /// The number series.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub series: Option<String>,
    /// Emails the credit note to the customer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub send: bool,
}

/// A line of a credit note. If it refers to an invoice line, it inherits that line's price, discounts and VAT.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CreditLine {
    /// The position of the invoice line, starting at 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<u32>,
    /// Selects the invoice line by product instead of by position.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub product: Option<String>,
    /// Selects the invoice line by name, or names an item that is not on the invoice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The quantity. Defaults to the invoiced quantity, or to 1 if a price is given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quantity: Option<Number>,
    /// A different price, including VAT if the invoice's prices did. No discounts are applied to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub price: Option<Number>,
    /// The VAT of an item that is not on the invoice, if the invoice has several rates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tax: Option<RateName>,
}

impl Draft {
    /// Runs the checks that need no stored records, and normalises the fields.
    pub fn normalize(&mut self) -> Result<(), ValidationError> {
        self.id.as_deref().map(check_own_id).transpose()?;
        check_days(self.due_days)?;
        if self.due_date.is_some() && self.due_days.is_some() {
            return Err(ValidationError::Exclusive("due_date", "due_days"));
        }
        if let Some(address) = &mut self.delivery_address {
            address.country = check_country("delivery_address.country", &address.country)?;
        }
        check_period("period", "BR-29", self.period)?;
        check_adjustments("", [&self.discounts, &self.charges])?;
        normalize_lines(&mut self.lines)
    }

    /// Adds the lines of a spreadsheet, and adopts its currency and whether prices include VAT.
    pub fn add_sheet(&mut self, sheet: Sheet) {
        self.prices_include_tax |= sheet.prices == Some(Prices::Gross);
        self.currency = self.currency.or(sheet.currency);
        self.lines.extend(sheet.rows.into_iter().map(|row| {
            let discount = |percent, amount| DraftAdjustment {
                percent,
                amount,
                ..DraftAdjustment::default()
            };
            let by_percent = row
                .discount_percent
                .map(|percent| discount(Some(percent), None));
            let by_amount = row
                .discount_amount
                .map(|amount| discount(None, Some(amount)));
            DraftLine {
                product: row.product,
                name: row.name,
                description: row.description,
                quantity: Some(row.quantity),
                unit: row.unit,
                price: row.price,
                tax: row.tax.map(RateName),
                discounts: by_percent.into_iter().chain(by_amount).collect(),
                ..DraftLine::default()
            }
        }));
    }
}

impl CreditRequest {
    /// Validates the request.
    pub fn check(&self) -> Result<(), ValidationError> {
        self.id.as_deref().map(check_own_id).transpose()?;
        if self.amount.is_some() && !self.lines.is_empty() {
            return Err(ValidationError::Exclusive("amount", "lines"));
        }
        check_count(self.lines.len())
    }
}

pub(super) fn normalize_lines(lines: &mut [DraftLine]) -> Result<(), ValidationError> {
    check_count(lines.len())?;
    for (at, line) in lines.iter_mut().enumerate() {
        let path = format!("lines[{at}].");
        normalize_field(&format!("{path}unit"), &mut line.unit, check_unit)?;
        check_period(&format!("{path}period"), "BR-30", line.period)?;
        check_adjustments(&path, [&line.discounts, &line.charges])?;
        if line
            .discounts
            .iter()
            .chain(&line.charges)
            .any(|adjustment| adjustment.tax.is_some())
        {
            return Err(ValidationError::AdjustmentTax { line: path });
        }
    }
    Ok(())
}

fn check_count(lines: usize) -> Result<(), ValidationError> {
    if lines > MAX_LINES {
        Err(ValidationError::TooManyLines(lines))
    } else {
        Ok(())
    }
}

fn check_period(
    member: &str,
    rule: &'static str,
    period: Option<Period>,
) -> Result<(), ValidationError> {
    match period.filter(|period| period.end < period.start) {
        Some(Period { start, end }) => Err(ValidationError::Period {
            field: member.to_owned(),
            rule,
            start,
            end,
        }),
        None => Ok(()),
    }
}

fn check_adjustments(path: &str, both: [&[DraftAdjustment]; 2]) -> Result<(), ValidationError> {
    for (member, all) in ["discounts", "charges"].into_iter().zip(both) {
        if all.len() > MAX_ADJUSTMENTS {
            return Err(ValidationError::TooMany {
                field: format!("{path}{member}"),
                limit: MAX_ADJUSTMENTS,
            });
        }
        for (at, adjustment) in all.iter().enumerate() {
            let fault = match (adjustment.percent, adjustment.amount) {
                (Some(percent), None) if !(Number::ZERO..=100.into()).contains(&percent) => {
                    "`percent` must be from 0 to 100"
                }
                (Some(_), None) | (None, Some(_)) => continue,
                _ => "specify either `percent` or `amount`",
            };
            return Err(ValidationError::invalid(
                &format!("{path}{member}[{at}]"),
                fault,
            ));
        }
    }
    Ok(())
}
