//! The model of the HTTP API: names and transactions on top of the ledger's model, and the JSON that shows them.

use super::{
    http::without_nulls,
    time::{DAY, date, time},
};
use holdfast_ledger::{Account, Transfer};
use holdfast_ledger_fast_lane::model::{Event, Model, Reservation, deadline};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// An account type, in the order of reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Class {
    Asset,
    Liability,
    Equity,
    Income,
    Expense,
}

impl Class {
    /// The types with the first components of names that imply them.
    pub(super) const ROOTS: [(&str, Class); 7] = [
        ("assets", Class::Asset),
        ("Assets", Class::Asset),
        ("liabilities", Class::Liability),
        ("equity", Class::Equity),
        ("income", Class::Income),
        ("revenues", Class::Income),
        ("expenses", Class::Expense),
    ];

    pub(super) fn of_name(name: &str) -> Option<Class> {
        let is_root = |(root, _): &(&str, Class)| name.split(':').next() == Some(root);
        Class::ROOTS
            .into_iter()
            .find(is_root)
            .map(|(_, class)| class)
    }

    pub(super) fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

/// Returns 1 if credits increase the balance of an account of this type, and -1 if debits do.
pub(super) fn sign(class: Option<Class>) -> i128 {
    if matches!(class, Some(Class::Asset | Class::Expense)) {
        -1
    } else {
        1
    }
}

/// The metadata of a transaction.
#[derive(Clone, Debug, Default)]
pub(super) struct Description {
    pub id: String,
    /// `None` for the day of booking.
    pub day: Option<u64>,
    pub text: String,
    pub notes: BTreeMap<String, String>,
    pub ends_period: bool,
}

/// A transaction, or a standalone transfer that changes posted totals.
#[derive(Clone, Debug)]
pub(super) struct Transaction {
    pub description: Description,
    pub is_standalone: bool,
    pub events: Vec<Event>,
    pub reversed_by: Option<String>,
    pub has_rejected_reversal: bool,
}

impl Transaction {
    pub(super) fn booked_at(&self) -> u64 {
        self.events[0].timestamp
    }

    pub(super) fn day(&self) -> u64 {
        self.description.day.unwrap_or(self.booked_at() / DAY)
    }

    /// Returns the amount debited to each account, then the negated amount credited to each.
    pub(super) fn postings(&self) -> Vec<(u128, i128)> {
        let debits = self
            .events
            .iter()
            .map(|event| (event.debit.id, event.transfer.amount as i128));
        let credits = self
            .events
            .iter()
            .map(|event| (event.credit.id, -(event.transfer.amount as i128)));
        let mut postings: Vec<(u128, i128)> = Vec::new();
        for (account, amount) in debits.chain(credits) {
            match postings.iter_mut().find(|(known, _)| *known == account) {
                Some((_, sum)) => *sum += amount,
                None => postings.push((account, amount)),
            }
        }
        postings
    }
}

#[derive(Default)]
pub(super) struct Books {
    pub model: Model,
    pub names: BTreeMap<u128, (String, Option<Class>)>,
    /// In booking order.
    pub transactions: Vec<Transaction>,
    pub closed_until: Option<u64>,
}

/// Formats a number that responses omit if it is 0.
pub(super) fn nonzero(number: u128) -> Option<String> {
    (number != 0).then(|| number.to_string())
}

pub(super) fn kind(transfer: &Transfer) -> &'static str {
    match transfer.flags & !Transfer::LINKED {
        Transfer::PENDING => "pending",
        Transfer::POST_PENDING_TRANSFER => "post",
        Transfer::VOID_PENDING_TRANSFER => "void",
        _ => "final",
    }
}

impl Books {
    pub(super) fn name(&self, account: u128) -> Option<&str> {
        Some(&self.names.get(&account)?.0)
    }

    /// Returns an account's name, or else its number.
    pub(super) fn label(&self, account: u128) -> String {
        self.name(account)
            .map_or_else(|| account.to_string(), str::to_owned)
    }

    pub(super) fn class(&self, account: u128) -> Option<Class> {
        self.names.get(&account)?.1
    }

    /// Returns the id that a name or number stands for.
    pub(super) fn resolve(&self, label: &str) -> Option<u128> {
        let named = self.names.iter().find(|(_, (name, _))| name == label);
        label.parse().ok().or(named.map(|(id, _)| *id))
    }

    pub(super) fn transaction(&self, id: &str) -> Option<&Transaction> {
        self.transactions
            .iter()
            .find(|transaction| transaction.description.id == id)
    }

    /// Returns the event that created a transfer.
    pub(super) fn event(&self, id: u128) -> Option<&Event> {
        self.model
            .events()
            .iter()
            .find(|event| event.transfer.id == id)
    }

    fn balance(&self, account: &Account) -> String {
        let credit = account.credits_posted as i128 - account.debits_posted as i128;
        (credit * sign(self.class(account.id))).to_string()
    }

    pub(super) fn account_json(&self, account: &Account) -> Value {
        let class = self.class(account.id);
        let (min, max) = self.model.limits(account.id);
        let min = (min != i128::MIN).then(|| (min * sign(class)).to_string());
        let max = (max != i128::MAX).then(|| (max * sign(class)).to_string());
        let (floor, ceiling) = if sign(class) > 0 {
            (min, max)
        } else {
            (max, min)
        };
        let rule = match (account.flags, sign(class)) {
            (0, _) => "any",
            (Account::DEBITS_MUST_NOT_EXCEED_CREDITS, 1)
            | (Account::CREDITS_MUST_NOT_EXCEED_DEBITS, -1) => "no-overdraft",
            _ => "no-overpayment",
        };
        without_nulls(json!({
            "id": account.id.to_string(),
            "name": self.name(account.id),
            "type": class.map(Class::name),
            "balance": self.balance(account),
            "debits_posted": account.debits_posted.to_string(),
            "credits_posted": account.credits_posted.to_string(),
            "debits_pending": nonzero(account.debits_pending),
            "credits_pending": nonzero(account.credits_pending),
            "ledger": account.ledger,
            "code": account.code,
            "rule": rule,
            "floor": floor,
            "ceiling": ceiling,
            "user_data_128": nonzero(account.user_data_128),
            "user_data_64": (account.user_data_64 != 0).then_some(account.user_data_64),
            "user_data_32": (account.user_data_32 != 0).then_some(account.user_data_32),
            "opened_at": time(account.timestamp),
        }))
    }

    /// Shows a transfer as lists do, without the state of its reservation.
    pub(super) fn transfer_json(&self, event: &Event) -> Value {
        let transfer = &event.transfer;
        without_nulls(json!({
            "id": transfer.id.to_string(),
            "kind": kind(transfer),
            "debit_account_id": event.debit.id.to_string(),
            "credit_account_id": event.credit.id.to_string(),
            "debit_account": self.name(event.debit.id),
            "credit_account": self.name(event.credit.id),
            "amount": transfer.amount.to_string(),
            "debit_balance": self.balance(&event.debit),
            "credit_balance": self.balance(&event.credit),
            "expires_at": deadline(transfer).map(time),
            "pending_id": nonzero(transfer.pending_id),
            "ledger": transfer.ledger,
            "code": transfer.code,
            "user_data_128": nonzero(transfer.user_data_128),
            "created_at": time(transfer.timestamp),
        }))
    }

    pub(super) fn transfer_with_state_json(&self, id: u128) -> Option<Value> {
        let mut transfer = self.transfer_json(self.event(id)?);
        transfer["state"] = json!(self.model.reservation(id).map(|state| match state {
            Reservation::Open => "open",
            Reservation::Posted => "posted",
            Reservation::Voided => "voided",
            Reservation::Expired => "ran-out",
        }));
        Some(without_nulls(transfer))
    }

    pub(super) fn change_json(&self, event: &Event) -> Value {
        without_nulls(json!({
            "at": time(event.timestamp),
            "ran_out": event.is_expiry.then_some(true),
            "transfer": self.transfer_json(event),
        }))
    }

    pub(super) fn statement_json(&self, event: &Event, account: u128) -> Value {
        let transfer = &event.transfer;
        let (other, direction) = if event.debit.id == account {
            (event.credit.id, -1)
        } else {
            (event.debit.id, 1)
        };
        let posted = if matches!(kind(transfer), "final" | "post") {
            transfer.amount as i128
        } else {
            0
        };
        let has_transfer = |entry: &&Transaction| {
            entry
                .events
                .iter()
                .any(|part| part.transfer.id == transfer.id)
        };
        let transaction = self
            .transactions
            .iter()
            .find(has_transfer)
            .filter(|entry| !entry.is_standalone);
        without_nulls(json!({
            "created_at": time(transfer.timestamp),
            "id": transfer.id.to_string(),
            "kind": kind(transfer),
            "other_account_id": other.to_string(),
            "other_account": self.name(other),
            "transaction": transaction.map(|entry| &entry.description.id),
            "description": transaction.map(|entry| &entry.description.text),
            "change": (posted * direction * sign(self.class(account))).to_string(),
            "amount": transfer.amount.to_string(),
            "balance": self.balance(event.account(account)),
        }))
    }

    /// Shows a transaction as the journal does, without its reversal.
    pub(super) fn journal_json(&self, transaction: &Transaction) -> Value {
        let postings = transaction.postings().into_iter().map(|(id, amount)| {
            let mut accounts = transaction
                .events
                .iter()
                .flat_map(|event| [&event.debit, &event.credit]);
            let account = accounts
                .rfind(|account| account.id == id)
                .expect("it has a posting");
            without_nulls(json!({
                "account": self.label(id),
                "ledger": account.ledger,
                "debit": (amount > 0).then(|| amount.to_string()),
                "credit": (amount < 0).then(|| (-amount).to_string()),
                "balance": self.balance(account),
            }))
        });
        let Description {
            id,
            text,
            notes,
            ends_period,
            ..
        } = &transaction.description;
        without_nulls(json!({
            "id": id,
            "date": date(transaction.day()),
            "description": (!text.is_empty()).then_some(text),
            "notes": (!notes.is_empty()).then_some(notes),
            "postings": postings.collect::<Vec<_>>(),
            "booked_at": time(transaction.booked_at()),
            "ends_period": ends_period.then_some(true),
        }))
    }

    pub(super) fn transaction_json(&self, id: &str) -> Option<Value> {
        let transaction = self.transaction(id)?;
        let mut json = self.journal_json(transaction);
        json["reversed_by"] = json!(transaction.reversed_by);
        Some(without_nulls(json))
    }
}
