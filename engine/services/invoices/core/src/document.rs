//! An invoice or a credit note, modelled on EN 16931. Comments cite the standard's business terms (BT) and groups (BG).

use holdfast_money::{Currency, Date, Number, Period};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An invoice or a credit note. All amounts are in minor units.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Document {
    /// The document type: invoice or credit note (BT-3).
    pub kind: Kind,
    /// The document number (BT-1). A draft has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<String>,
    /// The issue date (BT-2).
    pub issue_date: Date,
    /// The due date (BT-9).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due_date: Option<Date>,
    /// The currency of all amounts (BT-5).
    pub currency: Currency,
    /// The language of the PDF and of emails.
    #[serde(default)]
    pub language: Language,
    /// The seller (BG-4).
    pub seller: Party,
    /// The buyer (BG-7).
    pub buyer: Party,
    /// The buyer reference, such as a German Leitweg-ID (BT-10).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub buyer_reference: Option<String>,
    /// The buyer's purchase order number (BT-13).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub order_reference: Option<String>,
    /// The invoice that a credit note corrects (BG-3).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preceding: Option<Preceding>,
    /// The delivery date (BT-72).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivery_date: Option<Date>,
    /// The delivery address (BG-15).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivery_address: Option<Address>,
    /// The invoicing period (BG-14).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub period: Option<Period>,
    /// Notes to the buyer (BT-22).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// The payment terms and instructions (BG-16).
    #[serde(default)]
    pub payment: Payment,
    /// The lines (BG-25).
    pub lines: Vec<Line>,
    /// Document-level discounts and charges (BG-20, BG-21), each with its VAT.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub adjustments: Vec<Adjustment>,
    /// The VAT breakdown by category and rate (BG-23).
    pub taxes: Vec<TaxTotal>,
    /// The totals (BG-22).
    pub totals: Totals,
    /// Fields that only third-party documents have. They are parsed and displayed, but never written as XML.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub foreign: Option<Foreign>,
}

/// Fields of a third-party document that determine whether to pay it, and to whom.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceForeign")]
pub struct Foreign {
    /// The UNTDID 1001 type code if it is not 380 or 381, such as 389 for a self-billed invoice (BT-3).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub type_code: Option<String>,
    /// The payee name, if different from the seller (BT-59).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payee: Option<String>,
    /// The direct debit that collects the amount (BG-19).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub direct_debit: Option<DirectDebit>,
    /// Whether the amount is paid by card (BG-18).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_paid_by_card: bool,
}

/// A direct debit from the buyer's account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceDirectDebit")]
pub struct DirectDebit {
    /// The mandate reference (BT-89).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mandate: Option<String>,
    /// The creditor identifier (BT-90).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub creditor: Option<String>,
    /// The debited account (BT-91).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
}

/// The document type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "InvoiceKind")]
pub enum Kind {
    /// An invoice: the buyer owes the amounts (380).
    #[default]
    Invoice,
    /// A credit note: the amounts, written as positive numbers, are credited to the buyer (381).
    CreditNote,
}

/// A document language.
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
    /// The VAT id, including the country prefix (BT-31, BT-48).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vat_id: Option<String>,
    /// The seller's tax registration number (BT-32).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tax_number: Option<String>,
    /// The company registration number (BT-30, BT-47).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registration: Option<String>,
    /// Additional legal information about the seller, such as directors or share capital (BT-33).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub legal: Option<String>,
    /// The contact person or department (BT-41, BT-56).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contact: Option<String>,
    /// The email address (BT-43, BT-58), also used as the electronic address (BT-34, BT-49).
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
    /// The street and house number, in up to three lines.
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
    /// The two-letter country code, such as DE.
    pub country: String,
}

/// A reference to a preceding invoice.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Preceding {
    /// The invoice number (BT-25).
    pub number: String,
    /// The issue date (BT-26).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issue_date: Option<Date>,
}

/// The payment terms and bank transfer details.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PaymentInstructions")]
pub struct Payment {
    /// The payment terms as text (BT-20).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub terms: Option<String>,
    /// The remittance information to include in the transfer (BT-83).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// The IBAN, without spaces (BT-84).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub iban: Option<String>,
    /// The BIC (BT-86).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bic: Option<String>,
    /// The account holder, if different from the seller's name (BT-85).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account_name: Option<String>,
}

/// A VAT category (BT-118).
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "TaxCategory")]
pub enum Category {
    /// A standard or reduced rate above 0 (S).
    #[default]
    Standard,
    /// Zero-rated (Z).
    Zero,
    /// Exempt from VAT (E).
    Exempt,
    /// Reverse charge: the buyer is liable for the VAT (AE).
    ReverseCharge,
    /// Intra-Community supply of goods to a business in another EU country (K).
    IntraCommunity,
    /// Export of goods outside the EU (G).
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

    /// Returns the UNTDID 5305 code.
    pub fn code(self) -> &'static str {
        ["S", "Z", "E", "AE", "K", "G", "O", "L", "M"][self as usize]
    }

    /// Returns whether the rate may be above 0.
    pub fn has_rate(self) -> bool {
        use Category::*;
        matches!(self, Standard | CanaryIslands | CeutaMelilla)
    }
}

/// A VAT category and rate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Tax {
    /// The category.
    pub category: Category,
    /// The rate in percent (BT-119).
    pub percent: Number,
    /// The VAT exemption reason (BT-120). Set only in the VAT breakdown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The VAT exemption reason code, such as VATEX-EU-AE (BT-121).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason_code: Option<String>,
}

impl Tax {
    /// Returns the category and the rate. VAT is rounded once per such pair.
    pub fn key(&self) -> (Category, Number) {
        (self.category, self.percent)
    }
}

/// The VAT total for one category and rate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TaxTotal {
    /// The category and the rate.
    pub tax: Tax,
    /// The taxable amount (BT-116).
    pub taxable: i64,
    /// The VAT amount (BT-117).
    pub amount: i64,
}

/// A line item.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceLine")]
pub struct Line {
    /// The item name (BT-153).
    pub name: String,
    /// The item description (BT-154).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// The seller's product id (BT-155).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub product: Option<String>,
    /// The quantity (BT-129), which may be negative.
    pub quantity: Number,
    /// The unit code from UN/ECE Recommendation 20, such as C62 for pieces or HUR for hours (BT-130).
    pub unit: String,
    /// The unit price excluding VAT, in major currency units (BT-146). Never negative.
    pub price: Number,
    /// The invoicing period of the line (BG-26).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub period: Option<Period>,
    /// Line-level discounts and charges (BG-27, BG-28).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub adjustments: Vec<Adjustment>,
    /// The VAT category and rate (BG-30).
    pub tax: Tax,
    /// The net line amount, after discounts and charges (BT-131).
    pub amount: i64,
    /// The price and amount including VAT, if prices were entered including VAT.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gross: Option<Gross>,
}

/// The price and amount of a line including VAT.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Gross {
    /// The unit price.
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
    /// The reason. Without one, it is labelled as a discount or a charge.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The percentage, if it was given as one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub percent: Option<Number>,
    /// The base amount for the percentage, excluding VAT.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base: Option<i64>,
    /// The amount excluding VAT.
    pub amount: i64,
    /// The amount including VAT, if prices were entered including VAT.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gross: Option<i64>,
    /// The VAT category and rate. Absent at line level, where the line's VAT applies.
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
    /// The sum of document-level discounts (BT-107).
    pub discounts: i64,
    /// The sum of document-level charges (BT-108).
    pub charges: i64,
    /// The total excluding VAT (BT-109).
    pub net: i64,
    /// The total VAT (BT-110).
    pub tax: i64,
    /// The total including VAT (BT-112).
    pub total: i64,
    /// The prepaid amount (BT-113).
    pub prepaid: i64,
    /// The rounding amount added to the amount due (BT-114).
    pub rounding: i64,
    /// The amount due (BT-115).
    pub payable: i64,
}
