//! Money that came in at the bank.

use holdfast_invoice::{Currency, Date, Number, statement};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The state of a line of a bank statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "BankLineState")]
pub enum LineState {
    /// It is recorded as a payment.
    Matched,
    /// Somebody has to assign or dismiss it.
    Unmatched,
    /// It pays no invoice.
    Dismissed,
}

/// A line of a bank statement by which money came in, or went back for an invoice.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BankLine {
    /// Its id, which is the same whenever the line is imported.
    pub id: String,
    /// Its state.
    pub state: LineState,
    /// The day of the booking.
    pub date: Date,
    /// The amount as the bank has written it.
    pub amount: Number,
    /// The currency; the seller's if the statement names none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub currency: Option<Currency>,
    /// The name of the payer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payer: Option<String>,
    /// The payer's account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub iban: Option<String>,
    /// The text of the transfer.
    pub text: String,
    /// The numbers of the invoices that it has paid, or while it is unmatched of those that it may be for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub invoices: Vec<String>,
    /// The reason why it is unmatched.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

impl BankLine {
    pub(crate) fn unmatched(
        statement::Line {
            id,
            date,
            amount,
            currency,
            payer,
            iban,
            text,
        }: statement::Line,
    ) -> BankLine {
        BankLine {
            id,
            state: LineState::Unmatched,
            date,
            amount,
            currency,
            payer,
            iban,
            text,
            invoices: Vec::new(),
            reason: None,
        }
    }
}
