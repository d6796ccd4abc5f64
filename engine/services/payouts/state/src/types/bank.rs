//! Payment files, bank responses, statement lines and findings.

use super::{Amount, Format};
use crate::view::plain;
use holdfast_money::{Currency, Date};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The state of a payment file. It is stored as its number.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "PayoutFileState")]
pub enum FileState {
    /// The set of payouts is fixed.
    Cut = 0,
    /// The content is written, but has not been sent.
    Written = 1,
    /// Delivery is in progress; the bank may have received the file.
    Staged = 2,
    /// Placed in the outbox, or taken for manual upload.
    HandedOver = 3,
    /// An operator has confirmed that the bank will never execute the file.
    Withdrawn = 4,
}

/// The outcome of a payment file, as confirmed by an operator with the bank.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "PayoutFileVerdict")]
pub enum FileVerdict {
    /// The bank received the file.
    Arrived,
    /// The bank paid all payouts in the file that have not failed.
    Settled,
    /// The bank never received the file. The same content is delivered again.
    Lost,
    /// The bank will never execute the file. Its payouts fail.
    Withdrawn,
}

/// A payment file for a bank.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutFile")]
pub struct File {
    /// The file id, which is the message id in ISO 20022.
    pub id: String,
    /// The state.
    pub state: FileState,
    /// The file name, which contains a prefix of its SHA-256. Set once the file is written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The rail.
    pub rail: String,
    /// The format.
    pub format: Format,
    /// The number of payouts.
    pub payouts: u32,
    /// The total amount.
    pub total: Amount,
    /// The currency.
    pub currency: Currency,
    /// The requested execution date.
    pub date: Date,
    /// The time at which the file was created.
    pub created: String,
}

/// A bank response file and the result of importing it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutAnswer")]
pub struct ImportedResponse {
    /// A hash of the content.
    pub id: String,
    /// The file name.
    pub name: String,
    /// The format, such as camt.053.
    pub format: String,
    /// The time at which the file was imported.
    pub read: String,
    /// The number of records in the file: statuses, returns, corrections, lines and balances.
    pub facts: u32,
    /// The number of records that caused a change.
    pub new: u32,
    /// The number of records that need manual review: `unmatched` lists the lines, and `findings` the others.
    pub unmatched: u32,
    /// The skipped records, each with the field and the rule that it violates.
    pub faults: Vec<String>,
}

/// A bank statement line that matches no payout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutBankLine")]
pub struct BankLine {
    /// The line id.
    pub id: String,
    /// The id of your bank account.
    pub account: String,
    /// The booking date.
    pub date: Date,
    /// The amount, negative for a debit.
    pub amount: Amount,
    /// The currency.
    pub currency: Currency,
    /// The counterparty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The references and remittance information.
    pub text: String,
    /// Whether the line is from a notification rather than a statement. Only statement lines are booked.
    pub is_notification: bool,
    /// The reason why the line is unmatched.
    #[serde(rename = "why")]
    pub reason: String,
    /// The candidate payouts and files, most likely first.
    pub candidates: Vec<Candidate>,
}

/// A payout or a file that may match a line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutCandidate")]
pub struct Candidate {
    /// The attempt's end-to-end id, or the file id.
    pub id: String,
    /// The amount.
    pub amount: Amount,
    /// The attributes that match.
    pub agrees: Vec<String>,
}

/// A problem that needs manual review.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutFinding")]
pub struct Finding {
    /// The finding number.
    pub id: i64,
    /// The time at which the problem was detected.
    pub time: String,
    /// The problem and its remedy.
    pub text: String,
}

/// The reconciliation of an account's ledger balance with its bank statements.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutReconciliation")]
pub struct Reconciliation {
    /// The id of your bank account.
    pub account: String,
    /// The currency.
    pub currency: Currency,
    /// The date of the latest statement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub date: Option<Date>,
    /// The closing balance of that statement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bank: Option<Amount>,
    /// The account's balance in the ledger.
    pub books: Amount,
    /// Whether the two balances are equal.
    pub agrees: bool,
    /// Returns minus payouts that the bank has reported but that no statement shows yet.
    pub in_transit: Amount,
    /// The suspense balance: outgoing minus incoming amounts of unmatched lines.
    pub suspense: Amount,
}

impl ImportedResponse {
    /// Formats the result as human-readable text.
    pub fn text(&self) -> String {
        let head = format!(
            "{}: {}, {} records, {} new, {} unmatched\n",
            plain(&self.name),
            self.format,
            self.facts,
            self.new,
            self.unmatched
        );
        let head = if self.unmatched > 0 {
            head + "    `engine payouts unmatched` and `findings` list the unmatched records\n"
        } else {
            head
        };
        self.faults.iter().fold(head, |text, fault| {
            text + &format!("    skipped: {}\n", plain(fault))
        })
    }
}
