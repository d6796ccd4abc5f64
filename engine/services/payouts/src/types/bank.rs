//! Files to and from banks, lines of statements, and findings.

use super::{Amount, Format};
use holdfast_money::{Currency, Date};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The state of a file for a bank. The tables have its number.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "PayoutFileState")]
pub enum FileState {
    /// Its payouts are fixed.
    Cut = 0,
    /// Its bytes are fixed, and have not left.
    Written = 1,
    /// It is being handed over, and may have arrived.
    Staged = 2,
    /// It was put into the outbox, or somebody has taken it.
    HandedOver = 3,
    /// An operator has said that the bank will never pay it.
    Withdrawn = 4,
}

/// The fate of a file, as an operator has learned it from the bank.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "PayoutFileVerdict")]
pub enum FileVerdict {
    /// The bank has it.
    Arrived,
    /// The bank has paid all of it that has not failed.
    Settled,
    /// The bank never got it. The same bytes are handed over again.
    Lost,
    /// The bank will never pay it. Its payouts fail.
    Withdrawn,
}

/// A file for a bank.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutFile")]
pub struct File {
    /// Its id, which is the message's id in ISO 20022.
    pub id: String,
    /// Its state.
    pub state: FileState,
    /// Its name, which holds the beginning of its SHA-256, once it is written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Its rail.
    pub rail: String,
    /// Its format.
    pub format: Format,
    /// The number of its payouts.
    pub payouts: u32,
    /// Their sum.
    pub total: Amount,
    /// The currency.
    pub currency: Currency,
    /// The day that it asks the bank to pay on.
    pub date: Date,
    /// The time at which it was cut.
    pub created: String,
}

/// A file from a bank, and its effect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutAnswer")]
pub struct Answer {
    /// A hash of its bytes.
    pub id: String,
    /// Its name.
    pub name: String,
    /// Its format, such as camt.053.
    pub format: String,
    /// The time at which it was read.
    pub read: String,
    /// The number of statuses, returns, corrections, lines and balances in it.
    pub facts: u32,
    /// The number of those that have changed something.
    pub new: u32,
    /// The number of those that need a person: `unmatched` lists the lines, and `findings` the others.
    pub unmatched: u32,
    /// The records that were not used, each with its field and the rule that it breaks.
    pub faults: Vec<String>,
}

/// A line of a statement that matches no payout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutBankLine")]
pub struct BankLine {
    /// Its id.
    pub id: String,
    /// Our account.
    pub account: String,
    /// The day of the booking.
    pub date: Date,
    /// The amount, negative if money went out.
    pub amount: Amount,
    /// The currency.
    pub currency: Currency,
    /// The other party.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Its references and texts.
    pub text: String,
    /// It is from a notification. Only lines of statements are booked.
    pub is_notification: bool,
    /// The reason why it does not match.
    pub why: String,
    /// The payouts and files that it may be for, the most likely first.
    pub candidates: Vec<Candidate>,
}

/// A payout or a file that a line may be for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutCandidate")]
pub struct Candidate {
    /// The attempt's end-to-end id, or the file's id.
    pub id: String,
    /// Its amount.
    pub amount: Amount,
    /// The things that agree.
    pub agrees: Vec<String>,
}

/// Something that a person must look at.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutFinding")]
pub struct Finding {
    /// Its number.
    pub id: i64,
    /// The time at which it was found.
    pub time: String,
    /// The matter, and the remedy.
    pub text: String,
}

/// The books of an account beside its statements.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutReconciliation")]
pub struct Reconciliation {
    /// Our account.
    pub account: String,
    /// Its currency.
    pub currency: Currency,
    /// The day of the latest statement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub date: Option<Date>,
    /// The closing balance of that statement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bank: Option<Amount>,
    /// The account's balance in the ledger.
    pub books: Amount,
    /// The two are equal.
    pub agrees: bool,
    /// Returns less payouts that banks have reported, and that no statement shows yet.
    pub in_transit: Amount,
    /// Money that went out less money that came in, in lines that match nothing.
    pub suspense: Amount,
}
