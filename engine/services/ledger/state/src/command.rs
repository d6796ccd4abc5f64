//! The journal's commands and errors.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The type of an account in a balance sheet or an income statement.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum Class {
    /// An asset, such as money in a bank. Debits increase it.
    Asset,
    /// A liability. Credits increase it.
    Liability,
    /// Owners' equity. Credits increase it.
    Equity,
    /// Revenue and other income. Credits increase it.
    Income,
    /// An expense. Debits increase it.
    Expense,
}

impl Class {
    /// All types, in the order of their codes in the tables.
    pub const ALL: [Class; 5] = [
        Class::Asset,
        Class::Liability,
        Class::Equity,
        Class::Income,
        Class::Expense,
    ];

    /// Returns whether the balance of this account type is debits minus credits.
    pub fn counts_debits(class: Option<Class>) -> bool {
        matches!(class, Some(Class::Asset | Class::Expense))
    }

    /// Infers the type from the first segment of a name, such as `assets:bank`.
    pub fn of_name(name: &str) -> Option<Class> {
        let first = name.split(':').next().unwrap_or_default();
        match &*first.to_lowercase() {
            "asset" | "assets" => Some(Class::Asset),
            "liability" | "liabilities" => Some(Class::Liability),
            "equity" => Some(Class::Equity),
            "income" | "incomes" | "revenue" | "revenues" => Some(Class::Income),
            "expense" | "expenses" => Some(Class::Expense),
            _ => None,
        }
    }
}

/// A command that changes the ledger's metadata.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Names an account.
    Name {
        /// The account's id.
        id: u128,
        /// Its name.
        name: String,
        /// Its type.
        class: Option<Class>,
    },
    /// Records a transaction's description, before its transfers are created.
    Describe(Description),
    /// Closes all periods through a day, so that no new transaction can be dated in them.
    Close {
        /// The last closed day, in days since 1970-01-01.
        day: u32,
    },
}

/// The metadata of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Description {
    /// The transaction number, shared by its transfers.
    pub id: u128,
    /// The client-assigned id.
    pub name: String,
    /// The accounting date in days since 1970-01-01, or `None` for the date of booking.
    pub day: Option<u32>,
    /// The description text.
    pub text: String,
    /// Key-value metadata.
    pub notes: BTreeMap<String, String>,
    /// Whether this is a closing entry, which zeroes the income and expense accounts.
    pub ends_period: bool,
}

/// The reason that a [`Command`] was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum JournalError {
    /// Another account has the name.
    #[error("the name is already used by account {0}")]
    NameTaken(u128),
    /// The account already has a different name.
    #[error("the account is already named `{0}`")]
    OtherName(String),
    /// The account already has a different type.
    #[error("the account already has the type `{}`", format!("{:?}", .0).to_lowercase())]
    OtherType(Class),
    /// A different transaction with this id already exists.
    #[error("its id has been used with another `{0}`")]
    OtherTransaction(String),
    /// The period is closed. Holds the last closed day.
    #[error("the books are closed")]
    Closed(u32),
    /// The last day of the period has not ended yet.
    #[error("the day has not ended yet")]
    NotOver,
}
