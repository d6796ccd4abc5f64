//! The content of an invoice that [`Document`] has no fields for.

use crate::{Category, Document, Tax, TaxTotal};
use holdfast_money::{Currency, Number, whole};
use rust_decimal::Decimal;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Settings of a document for sellers outside the euro area, and for the profiles of e-invoices.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Supplement {
    /// The paper size. Defaults to the usual one in the seller's country.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub paper: Option<Paper>,
    /// The name of the seller's tax. Defaults to the usual one in the seller's country.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tax_name: Option<String>,
    /// The standard rates that have a name or consist of several taxes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rates: Vec<NamedRate>,
    /// The currency in which VAT is accounted for (BT-6), and its units for one unit of the document's currency.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exchange: Option<(Currency, Number)>,
    /// The number of an account that has no IBAN (BT-84).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account_number: Option<String>,
    /// The account's ABA routing number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub routing_number: Option<String>,
    /// The account's sort code.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sort_code: Option<String>,
    /// Any other national code of the account's bank.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bank_code: Option<String>,
    /// The profile that the buyer requires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub profile: Option<Profile>,
    /// The seller's Peppol participant id, as `scheme:id` (BT-34).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seller_peppol_id: Option<String>,
    /// The buyer's Peppol participant id, as `scheme:id` (BT-49).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub buyer_peppol_id: Option<String>,
    /// The collection method (BT-81). It can change after the invoice is issued, so it is not stored with the document.
    #[serde(skip)]
    pub collection: Collection,
}

impl Supplement {
    /// Returns whether nothing is set.
    pub fn is_empty(&self) -> bool {
        *self == Supplement::default()
    }

    /// Returns the name and the parts of a rate, if it has any.
    pub fn rate(&self, tax: &Tax) -> Option<&NamedRate> {
        NamedRate::find(&self.rates, tax)
    }

    /// Returns the total VAT in the accounting currency (BT-111), unless there is none or it is too large.
    pub fn converted_tax(&self, document: &Document) -> Option<(Currency, i64)> {
        let (currency, rate) = self.exchange?;
        let tax = document.currency.major(document.totals.tax);
        let amount = currency.round(Number(tax.0.checked_mul(rate.0)?))?;
        Some((currency, amount))
    }
}

/// The way in which an invoice is paid.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "InvoiceCollection")]
pub enum Collection {
    /// The buyer transfers the amount to the seller's account.
    #[default]
    Transfer,
    /// The seller charges the buyer's card or bank account through a payment provider.
    Automatic,
}

/// A paper size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "InvoicePaper")]
pub enum Paper {
    /// 210 × 297 mm.
    A4,
    /// 8.5 × 11 inches.
    Letter,
}

impl Paper {
    /// Returns the usual paper size in a country.
    pub fn of(country: &str) -> Paper {
        match country {
            "US" | "CA" | "MX" | "PR" | "PH" | "CL" | "CO" | "CR" | "GT" | "PA" | "VE" => {
                Paper::Letter
            }
            _ => Paper::A4,
        }
    }
}

/// The specification that an e-invoice follows (BT-24).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "InvoiceProfile")]
pub enum Profile {
    /// The European standard itself.
    #[default]
    En16931,
    /// XRechnung 3.0, which German public buyers require.
    XRechnung,
    /// Peppol BIS Billing 3.0.
    Peppol,
}

impl Profile {
    pub(crate) fn specification(self) -> &'static str {
        match self {
            Profile::En16931 => "urn:cen.eu:en16931:2017",
            Profile::XRechnung => {
                "urn:cen.eu:en16931:2017#compliant#urn:xeinkauf.de:kosit:xrechnung_3.0"
            }
            Profile::Peppol => {
                "urn:cen.eu:en16931:2017#compliant#urn:fdc:peppol.eu:2017:poacc:billing:3.0"
            }
        }
    }

    /// Returns the business process (BT-23).
    pub(crate) fn process(self) -> Option<&'static str> {
        (self != Profile::En16931).then_some("urn:fdc:peppol.eu:2017:poacc:billing:01:1.0")
    }
}

/// Returns the name of the tax on sales in a country that does not call it VAT.
///
/// Replicas use the set of these countries to decide whether an invoice may be issued, so changing it needs a new data
/// version.
pub fn sales_tax_name(country: &str) -> Option<&'static str> {
    match country {
        "US" | "PR" | "GU" | "VI" | "PK" => Some("Sales tax"),
        "AU" | "IN" | "JE" | "MV" | "NZ" | "PG" | "SG" => Some("GST"),
        "MY" => Some("SST"),
        "CA" | "JP" | "BR" | "HK" | "MO" | "BM" | "KY" | "GG" | "GI" | "KW" | "QA" => Some("Tax"),
        _ => None,
    }
}

/// A standard rate that is booked under a name, or that consists of several taxes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedRate {
    /// The rate in percent: the sum of the parts, if there are any.
    pub percent: Number,
    /// The name under which the tax is booked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The name and the percentage of each tax. All apply to the net amount.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parts: Vec<(String, Number)>,
}

impl NamedRate {
    /// Creates a rate.
    pub fn new(percent: Number, name: Option<String>, parts: Vec<(String, Number)>) -> NamedRate {
        NamedRate {
            percent,
            name,
            parts,
        }
    }

    /// Finds the rate of a tax.
    pub fn find<'a>(rates: &'a [NamedRate], tax: &Tax) -> Option<&'a NamedRate> {
        let mut rates = rates.iter();
        rates.find(|rate| (Category::Standard, rate.percent) == tax.key())
    }

    /// Returns each part's tax on an amount, rounded separately.
    pub(crate) fn taxes_on(&self, taxable: i64) -> Vec<i64> {
        let tax = |percent: &Number| {
            let product = Decimal::from(taxable).checked_mul(percent.0)?;
            whole(product / Decimal::ONE_HUNDRED)
        };
        let parts = self.parts.iter();
        parts
            .map(|(_, percent)| tax(percent).unwrap_or(0))
            .collect()
    }

    /// Returns the name, the percentage and the amount of each part. The amounts add up to the total's: the largest
    /// part takes the rounding difference of gross prices and credit notes.
    pub fn split(&self, total: &TaxTotal) -> Vec<(&str, Number, i64)> {
        let amounts = self.taxes_on(total.taxable);
        let difference = total.amount - amounts.iter().sum::<i64>();
        let parts = self.parts.iter().zip(amounts);
        let mut parts =
            Vec::from_iter(parts.map(|((name, percent), amount)| (&**name, *percent, amount)));
        if let Some((_, _, amount)) = parts.iter_mut().max_by_key(|(_, percent, _)| *percent) {
            *amount += difference;
        }
        parts
    }
}
