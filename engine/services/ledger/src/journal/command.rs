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
    /// All of them, in the order of their numbers in the tables.
    pub(crate) const ALL: [Class; 5] = [
        Class::Asset,
        Class::Liability,
        Class::Equity,
        Class::Income,
        Class::Expense,
    ];

    /// Returns true if the balance of an account of this type is debits less credits.
    pub(crate) fn counts_debits(class: Option<Class>) -> bool {
        matches!(class, Some(Class::Asset | Class::Expense))
    }

    /// Guesses the type from the first part of a name, such as `assets:bank`.
    pub(crate) fn of_name(name: &str) -> Option<Class> {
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

/// A change of the words in the books.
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
    /// Describes a transaction, before its transfers are made.
    Describe(Description),
    /// Closes all periods up to a day: no other transaction can have a date in them.
    Close {
        /// The day, counted from 1970-01-01.
        day: u32,
    },
}

/// The words of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Description {
    /// The number that its transfers have in common.
    pub id: u128,
    /// The id that the client gave it.
    pub name: String,
    /// Its day in the books, counted from 1970-01-01. `None`: the day on which it is booked.
    pub day: Option<u32>,
    /// A text that says what happened.
    pub text: String,
    /// Further notes by their names.
    pub notes: BTreeMap<String, String>,
    /// True if it empties the accounts of income and expenses at the end of a period.
    pub ends_period: bool,
}

/// The reason why a [`Command`] was refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum JournalError {
    /// Another account has the name.
    #[error("the name is already used by account {0}")]
    NameTaken(u128),
    /// The account has another name.
    #[error("the account is already named `{0}`")]
    OtherName(String),
    /// The account has another type.
    #[error("the account already has the type `{}`", format!("{:?}", .0).to_lowercase())]
    OtherType(Class),
    /// There is a transaction with this id, and it is another one.
    #[error("its id has been used with another `{0}`")]
    OtherTransaction(String),
    /// The period is closed. The number is its last day.
    #[error("the books are closed")]
    Closed(u32),
    /// A period can be closed when its last day is over.
    #[error("the day has not ended yet")]
    NotOver,
}
