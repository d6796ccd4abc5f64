//! Imported bank statement lines.

use holdfast_money::{Currency, Date, Number};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The state of a bank statement line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "BankLineState")]
pub enum LineState {
    /// Recorded as a payment.
    Matched,
    /// Must be assigned or dismissed manually.
    Unmatched,
    /// Dismissed as not an invoice payment.
    Dismissed,
}

/// A bank statement line for an incoming payment or an invoice refund.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BankLine {
    /// The line id, which is the same on every import.
    pub id: String,
    /// The state.
    pub state: LineState,
    /// The booking date.
    pub date: Date,
    /// The amount as stated by the bank.
    pub amount: Number,
    /// The currency. Defaults to the seller's if the statement has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub currency: Option<Currency>,
    /// The name of the payer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payer: Option<String>,
    /// The payer's account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub iban: Option<String>,
    /// The remittance information.
    pub text: String,
    /// The numbers of the matched invoices, or of the candidate invoices while the line is unmatched.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub invoices: Vec<String>,
    /// The reason why the line is unmatched.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}
