//! An invoice or a credit note in the terms of EN 16931. Comments name the standard's business terms (BT) and groups (BG).

use crate::{Currency, Date, Number, Period};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An invoice or a credit note with all its amounts, in minor units.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Document {
    /// An invoice or a credit note (BT-3).
    pub kind: Kind,
    /// Its number (BT-1). A draft has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<String>,
    /// The day on which it is issued (BT-2).
    pub issue_date: Date,
    /// The day by which it must be paid (BT-9).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due_date: Option<Date>,
    /// The currency of all its amounts (BT-5).
    pub currency: Currency,
    /// The language of the PDF and of mail.
    #[serde(default)]
    pub language: Language,
    /// The seller (BG-4).
    pub seller: Party,
    /// The buyer (BG-7).
    pub buyer: Party,
    /// The buyer's own reference, such as a German Leitweg-ID (BT-10).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub buyer_reference: Option<String>,
    /// The number of the buyer's order (BT-13).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub order_reference: Option<String>,
    /// The invoice that a credit note corrects (BG-3).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preceding: Option<Preceding>,
    /// The day of the delivery (BT-72).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivery_date: Option<Date>,
    /// The address to which goods went (BG-15).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivery_address: Option<Address>,
    /// The days that it covers (BG-14).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub period: Option<Period>,
    /// Texts for the buyer (BT-22).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// The terms, and the account to pay into (BG-16).
    #[serde(default)]
    pub payment: Payment,
    /// The lines (BG-25).
    pub lines: Vec<Line>,
    /// Discounts and charges on the whole document (BG-20, BG-21). Each has its tax.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub adjustments: Vec<Adjustment>,
    /// The VAT for each category and rate (BG-23).
    pub taxes: Vec<TaxTotal>,
    /// The totals (BG-22).
    pub totals: Totals,
    /// The facts that only documents of other programs have. They are read and shown, and never written as XML.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub foreign: Option<Foreign>,
}

/// The facts of another program's document that decide whether to pay it, and to whom.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceForeign")]
pub struct Foreign {
    /// Its type in UNTDID 1001 unless that is 380 or 381, such as 389 for a self-billed invoice (BT-3).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub type_code: Option<String>,
    /// The name of the payee, if that is not the seller (BT-59).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payee: Option<String>,
    /// The direct debit that collects the amount (BG-19).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub direct_debit: Option<DirectDebit>,
    /// True if the amount is paid by card (BG-18).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_paid_by_card: bool,
}

/// A direct debit from the buyer's account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceDirectDebit")]
pub struct DirectDebit {
    /// The reference of the mandate (BT-89).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mandate: Option<String>,
    /// The creditor's id (BT-90).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub creditor: Option<String>,
    /// The account that is debited (BT-91).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
}

/// The kind of a document.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "InvoiceKind")]
pub enum Kind {
    /// The buyer owes its amounts (380).
    #[default]
    Invoice,
    /// The buyer is credited its amounts, which are written as positive ones (381).
    CreditNote,
}

/// A language in which documents are written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "InvoiceLanguage")]
pub enum Language {
    /// English.
    #[default]
    En,
    /// German.
    De,
    /// French.
    Fr,
}

/// A seller or a buyer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Party {
    /// The legal name (BT-27, BT-44).
    pub name: String,
    /// An identifier, such as the buyer's customer number (BT-29, BT-46).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The postal address (BG-5, BG-8).
    pub address: Address,
    /// The VAT id, with its country's letters (BT-31, BT-48).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vat_id: Option<String>,
    /// The seller's number at the tax office (BT-32).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tax_number: Option<String>,
    /// The number in a register of companies (BT-30, BT-47).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registration: Option<String>,
    /// Further legal facts about the seller, such as its directors or its capital (BT-33).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub legal: Option<String>,
    /// A person or department to ask (BT-41, BT-56).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contact: Option<String>,
    /// The mail address (BT-43, BT-58), which is also the electronic address (BT-34, BT-49).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub email: Option<String>,
    /// The telephone number (BT-42, BT-57).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phone: Option<String>,
}

/// A postal address.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "PostalAddress")]
pub struct Address {
    /// The street and the number, in up to three lines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub street: Option<String>,
    /// The postcode.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub postcode: Option<String>,
    /// The city.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub city: Option<String>,
    /// The state or province.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// The country's two letters, such as DE.
    pub country: String,
}

/// An earlier invoice.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Preceding {
    /// Its number (BT-25).
    pub number: String,
    /// The day on which it was issued (BT-26).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issue_date: Option<Date>,
}

/// The terms of payment, and the account for a bank transfer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PaymentInstructions")]
pub struct Payment {
    /// The terms in words (BT-20).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub terms: Option<String>,
    /// The text that a transfer is to carry (BT-83).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// The account, without spaces (BT-84).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub iban: Option<String>,
    /// Its bank (BT-86).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bic: Option<String>,
    /// Its holder, if that is not the seller's name (BT-85).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account_name: Option<String>,
}

/// A category of VAT (BT-118).
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "TaxCategory")]
pub enum Category {
    /// A standard or reduced rate above 0 (S).
    #[default]
    Standard,
    /// A rate of 0 (Z).
    Zero,
    /// Exempt from VAT (E).
    Exempt,
    /// The buyer owes the VAT (AE).
    ReverseCharge,
    /// Goods for a business in another country of the EU (K).
    IntraCommunity,
    /// Goods that leave the EU (G).
    Export,
    /// Not subject to VAT (O).
    OutsideScope,
    /// The tax of the Canary Islands, IGIC (L).
    CanaryIslands,
    /// The tax of Ceuta and Melilla, IPSI (M).
    CeutaMelilla,
}

impl Category {
    /// All categories.
    pub const ALL: [Category; 9] = [
        Category::Standard,
        Category::Zero,
        Category::Exempt,
        Category::ReverseCharge,
        Category::IntraCommunity,
        Category::Export,
        Category::OutsideScope,
        Category::CanaryIslands,
        Category::CeutaMelilla,
    ];

    /// Its code in UNTDID 5305.
    pub fn code(self) -> &'static str {
        ["S", "Z", "E", "AE", "K", "G", "O", "L", "M"][self as usize]
    }

    /// Returns true if its rate may be above 0.
    pub fn has_rate(self) -> bool {
        use Category::*;
        matches!(self, Standard | CanaryIslands | CeutaMelilla)
    }
}

/// A category of VAT with its rate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Tax {
    /// The category.
    pub category: Category,
    /// The rate in percent (BT-119).
    pub percent: Number,
    /// The reason why no VAT is charged (BT-120). Only the totals have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The same as a code, such as VATEX-EU-AE (BT-121).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason_code: Option<String>,
}

impl Tax {
    /// The category and the rate. VAT is rounded once for each such pair.
    pub fn key(&self) -> (Category, Number) {
        (self.category, self.percent)
    }
}

/// The VAT of one category and rate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TaxTotal {
    /// The category and the rate.
    pub tax: Tax,
    /// The amount on which it is charged (BT-116).
    pub taxable: i64,
    /// The VAT (BT-117).
    pub amount: i64,
}

/// A line of a document.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceLine")]
pub struct Line {
    /// The name of the item (BT-153).
    pub name: String,
    /// A longer text about it (BT-154).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// The seller's id of the product (BT-155).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub product: Option<String>,
    /// The quantity (BT-129), which may be negative.
    pub quantity: Number,
    /// Its unit as a code of UN/ECE recommendation 20, such as C62 for pieces or HUR for hours (BT-130).
    pub unit: String,
    /// The price of one unit without VAT, in the currency's main unit (BT-146). It is never negative.
    pub price: Number,
    /// The days that it covers (BG-26).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub period: Option<Period>,
    /// Its discounts and charges (BG-27, BG-28).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub adjustments: Vec<Adjustment>,
    /// Its VAT (BG-30).
    pub tax: Tax,
    /// Its amount without VAT, after its discounts and charges (BT-131).
    pub amount: i64,
    /// Price and amount with VAT, if prices were given so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gross: Option<Gross>,
}

/// The price and the amount of a line with VAT.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Gross {
    /// The price of one unit.
    pub price: Number,
    /// The amount after the line's discounts and charges.
    pub amount: i64,
}

/// A discount or a charge.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Adjustment {
    /// True for a charge, false for a discount.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_charge: bool,
    /// The reason. Without one, it is called a discount or a charge.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The percentage, if it was given as one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub percent: Option<Number>,
    /// The amount of which it is that percentage, without VAT.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base: Option<i64>,
    /// The amount without VAT.
    pub amount: i64,
    /// The amount with VAT, if prices were given so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gross: Option<i64>,
    /// Its VAT. One on a line has the line's, and none here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tax: Option<Tax>,
}

impl Adjustment {
    /// Returns 1 for a charge and -1 for a discount.
    pub fn sign(&self) -> i64 {
        if self.is_charge { 1 } else { -1 }
    }
}

/// The totals of a document.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceTotals")]
pub struct Totals {
    /// The sum of the lines (BT-106).
    pub lines: i64,
    /// The sum of the document's discounts (BT-107).
    pub discounts: i64,
    /// The sum of its charges (BT-108).
    pub charges: i64,
    /// The total without VAT (BT-109).
    pub net: i64,
    /// The VAT (BT-110).
    pub tax: i64,
    /// The total with VAT (BT-112).
    pub total: i64,
    /// The amount that was paid before (BT-113).
    pub prepaid: i64,
    /// The amount that is added to round what is payable (BT-114).
    pub rounding: i64,
    /// The amount to pay (BT-115).
    pub payable: i64,
}
