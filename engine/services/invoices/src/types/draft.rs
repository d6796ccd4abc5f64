//! An invoice or a credit note as a client asks for it.

use super::{
    Money, RateName,
    catalog::check_days,
    input::{check_country, check_own_id, check_unit, text_or_number, tidy},
};
use holdfast_invoice::{Address, Currency, Date, Language, Number, Period, Prices, sheet::Sheet};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The most lines of an invoice.
pub const MAX_LINES: usize = 10_000;
/// The most discounts, or charges, of a line or a document.
const MAX_ADJUSTMENTS: usize = 100;

/// An invoice to make, with prices and amounts as they are to stand on it. Members that are left out come from the customer, and then from the seller.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceDraft")]
pub struct Draft {
    /// An id of the client's choice, such as that of an order. The same request with the same id makes one invoice, however late.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "text_or_number"
    )]
    pub id: Option<String>,
    /// The id of the customer.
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
    /// The VAT of lines that name none: a percentage, the id of a rate, or a category.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tax: Option<RateName>,
    /// Prices, discounts and charges include VAT.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub prices_include_tax: bool,
    /// The date of the invoice; without it, the day on which it is finalised.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issue_date: Option<Date>,
    /// The day by which it must be paid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due_date: Option<Date>,
    /// The same in days after its date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due_days: Option<u32>,
    /// The day of the delivery; its date if it has no period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivery_date: Option<Date>,
    /// The address to which goods went.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivery_address: Option<Address>,
    /// The days that it covers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub period: Option<Period>,
    /// The buyer's own reference, such as a Leitweg-ID.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "text_or_number"
    )]
    pub buyer_reference: Option<String>,
    /// The number of the buyer's order.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "text_or_number"
    )]
    pub order_reference: Option<String>,
    /// A text for the buyer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The amount that was paid before, such as 50.00.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prepaid: Option<Number>,
    /// Rounds the amount to pay to a multiple of so many minor units, such as 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round_to: Option<u16>,
    /// The series of its number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub series: Option<String>,
    /// Finalises it at once.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub finalize: bool,
    /// Finalises it and mails it to the customer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub send: bool,
}

/// A line of a draft. Members that are left out come from its product.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceDraftLine")]
pub struct DraftLine {
    /// The id of a product. With a name and a price of its own, the line may have any article number here.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "text_or_number"
    )]
    pub product: Option<String>,
    /// The name of the item.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// A longer text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// The quantity; 1 without it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quantity: Option<Number>,
    /// The unit, such as hour or kg; pieces without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
    /// The price of one unit as it stands on the invoice, such as 19.90. It may have more decimals than the currency.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub price: Option<Number>,
    /// The VAT: a percentage, the id of a rate, or a category.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tax: Option<RateName>,
    /// The days that it covers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub period: Option<Period>,
    /// Its discounts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub discounts: Vec<DraftAdjustment>,
    /// Its charges.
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
    /// The amount as it stands on the invoice, such as 4.90.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount: Option<Number>,
    /// The VAT of one on the whole invoice. Without it, it is split between the rates of the lines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tax: Option<RateName>,
}

/// A credit note to issue. Without lines or an amount, it credits all that earlier ones have left.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CreditRequest {
    /// The id or the number of the invoice.
    pub invoice: String,
    /// An id of the client's choice. The same request with the same id makes one credit note.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "text_or_number"
    )]
    pub id: Option<String>,
    /// The amount with VAT, such as "11.90", which is split between the invoice's rates. A JSON number is minor units.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount: Option<Money>,
    /// The lines to credit, such as {"line": 2, "quantity": 1}.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lines: Vec<CreditLine>,
    /// The reason, which the credit note shows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Its date; today without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issue_date: Option<Date>,
    /// The series of its number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub series: Option<String>,
    /// Mails it to the customer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub send: bool,
}

/// A line of a credit note. If it names a line of the invoice, it has that line's price, discounts and VAT.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CreditLine {
    /// The place of the invoice's line, from 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<u32>,
    /// Its product, in place of that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub product: Option<String>,
    /// Its name, in place of that; or the name of something else.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The quantity; without it, that of the invoice's line, or 1 if a price is given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quantity: Option<Number>,
    /// Another price, with VAT if the invoice's prices had it. No discounts are taken from it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub price: Option<Number>,
    /// The VAT of something else, if the invoice has several rates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tax: Option<RateName>,
}

impl Draft {
    /// Checks what needs no records, and writes members in their usual form.
    pub(crate) fn tidy(&mut self) -> Result<(), String> {
        self.id.as_deref().map(check_own_id).transpose()?;
        check_days(self.due_days)?;
        if self.due_date.is_some() && self.due_days.is_some() {
            return Err("give `due_date` or `due_days`, not both".to_owned());
        }
        if let Some(address) = &mut self.delivery_address {
            address.country = check_country("delivery_address.country", &address.country)?;
        }
        check_period("period", "BR-29", self.period)?;
        check_adjustments("", [&self.discounts, &self.charges])?;
        tidy_lines(&mut self.lines)
    }

    /// Adds the lines of a spreadsheet, and takes over what its header says about prices.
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
    pub(crate) fn check(&self) -> Result<(), String> {
        self.id.as_deref().map(check_own_id).transpose()?;
        if self.amount.is_some() && !self.lines.is_empty() {
            return Err("give `amount` or `lines`, not both".to_owned());
        }
        check_count(self.lines.len())
    }
}

pub(super) fn tidy_lines(lines: &mut [DraftLine]) -> Result<(), String> {
    check_count(lines.len())?;
    for (at, line) in lines.iter_mut().enumerate() {
        let path = format!("lines[{at}].");
        tidy(&format!("{path}unit"), &mut line.unit, check_unit)?;
        check_period(&format!("{path}period"), "BR-30", line.period)?;
        check_adjustments(&path, [&line.discounts, &line.charges])?;
        if line
            .discounts
            .iter()
            .chain(&line.charges)
            .any(|one| one.tax.is_some())
        {
            return Err(format!(
                "`{path}tax` holds for the line's discounts and charges, too: they have no `tax` of their own"
            ));
        }
    }
    Ok(())
}

fn check_count(lines: usize) -> Result<(), String> {
    match lines > MAX_LINES {
        true => Err(format!(
            "`lines`: there may be at most {MAX_LINES}, not {lines}"
        )),
        false => Ok(()),
    }
}

fn check_period(member: &str, rule: &str, period: Option<Period>) -> Result<(), String> {
    match period.filter(|period| period.end < period.start) {
        Some(Period { start, end }) => Err(format!(
            "`{member}`: {rule}: it must not end ({end}) before it starts ({start})"
        )),
        None => Ok(()),
    }
}

fn check_adjustments(path: &str, both: [&[DraftAdjustment]; 2]) -> Result<(), String> {
    for (member, all) in ["discounts", "charges"].into_iter().zip(both) {
        if all.len() > MAX_ADJUSTMENTS {
            return Err(format!(
                "`{path}{member}`: there may be at most {MAX_ADJUSTMENTS}"
            ));
        }
        for (at, one) in all.iter().enumerate() {
            let fault = match (one.percent, one.amount) {
                (Some(percent), None) if !(Number::ZERO..=100.into()).contains(&percent) => {
                    "`percent` must be from 0 to 100"
                }
                (Some(_), None) | (None, Some(_)) => continue,
                _ => "it needs either `percent` or `amount`",
            };
            return Err(format!("`{path}{member}[{at}]`: {fault}"));
        }
    }
    Ok(())
}
