//! A model of the service, written from its manual. It takes the JSON of a request, and predicts the result or the
//! rejection. A rejected request changes nothing.

pub mod amounts;
mod background;
mod bank;
pub mod calendar;
mod catalog;
mod compose;
mod credit;
mod customer_credit;
mod invoice;
mod lifecycle;
mod profiles;
mod reports;
mod subscriptions;

pub use background::ChargeResult;
pub use bank::{OPENING_BALANCE, Transfer};
pub use invoice::{Invoice, Mail};
pub use subscriptions::period_start;

use calendar::Day;
use holdfast_api::ProblemKind;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The collection of exchange rates.
pub const EXCHANGE_RATES: &str = "billing/exchange-rates";

/// The kind of an expected error, and its reason.
#[derive(Clone, Copy, Debug)]
pub struct Rejection(pub ProblemKind, pub &'static str);

pub type Predicted<T = ()> = Result<T, Rejection>;

pub fn invalid(reason: &'static str) -> Rejection {
    Rejection(ProblemKind::BadRequest, reason)
}

pub fn conflict(reason: &'static str) -> Rejection {
    Rejection(ProblemKind::WrongStatus, reason)
}

pub fn not_found(reason: &'static str) -> Rejection {
    Rejection(ProblemKind::NotFound, reason)
}

fn require(condition: bool, rejection: Rejection) -> Predicted {
    if condition { Ok(()) } else { Err(rejection) }
}

/// Returns a JSON string, or an empty string for any other value.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns the items of a JSON array, or none for any other value.
pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Returns the first value that is not null.
fn first<'a>(values: &[&'a Value]) -> &'a Value {
    let found = values.iter().find(|value| !value.is_null());
    found.copied().unwrap_or(&Value::Null)
}

/// The state of the service.
#[derive(Default)]
pub struct Model {
    pub today: Day,
    pub is_paused: bool,
    /// Whether customers' credit pays each new invoice.
    pub is_credit_automatic: bool,
    /// The records of each collection, such as `customers`, by id.
    pub records: BTreeMap<&'static str, BTreeMap<String, Value>>,
    /// The invoices and credit notes in the order of their creation, including deleted drafts.
    pub invoices: Vec<Invoice>,
    pub subscriptions: Vec<subscriptions::Subscription>,
    /// All transfers at the bank, oldest first.
    pub transfers: Vec<Transfer>,
    /// The currencies for which a statement with an opening balance was imported.
    opened_accounts: BTreeSet<String>,
    /// The id of each customer, with each name and IBAN that it has had.
    payers: BTreeSet<(String, String)>,
    numbering: catalog::Numbering,
}

impl Model {
    /// Runs an operation that may change one invoice, use the credit of others and create more. Reverts it if it is rejected.
    pub fn atomically<T>(
        &mut self,
        index: Option<usize>,
        operation: impl FnOnce(&mut Model) -> Predicted<T>,
    ) -> Predicted<T> {
        if index.is_some_and(|index| self.invoices[index].is_deleted) {
            return Err(not_found("the draft was deleted"));
        }
        let count = self.invoices.len();
        let numbering = self.numbering.clone();
        let changeable = index.into_iter().chain(self.overpaid());
        let saved = Vec::from_iter(changeable.map(|index| (index, self.invoices[index].clone())));

        let result = operation(self);
        if result.is_err() {
            self.invoices.truncate(count);
            self.numbering = numbering;
            for (index, invoice) in saved {
                self.invoices[index] = invoice;
            }
        }
        result
    }

    /// Returns the invoices that hold a customer's credit, oldest first.
    pub fn overpaid(&self) -> Vec<usize> {
        let indexes = 0..self.invoices.len();
        indexes
            .filter(|index| self.invoices[*index].overpaid() > 0)
            .collect()
    }

    pub fn find(&self, id: &str) -> Option<usize> {
        self.invoices.iter().position(|invoice| invoice.id == id)
    }

    /// Returns the balance of each ledger account, debits minus credits.
    pub fn balances(&self) -> BTreeMap<String, i64> {
        let mut balances = BTreeMap::new();
        for entry in self.invoices.iter().flat_map(|invoice| &invoice.entries) {
            for (account, amount) in &entry.postings {
                *balances.entry(account.clone()).or_default() += amount;
            }
        }
        for (account, amount) in self.bank_postings() {
            *balances.entry(account).or_default() += amount;
        }
        balances
    }
}
