//! The bank's statements and notifications.
//!
//! The service must match the lines that have an end-to-end id, a file id, or the unique total of a recent file. It may
//! match other lines about payouts or leave them to the operator.

use super::{
    Bank, Message, echo,
    xml::{self, Entry},
};
use crate::payouts::{
    calendar::DAY,
    catalog::Account,
    model::{AttemptId, Fact, Model, Statement, Status, StatusUpdate},
};
use holdfast_sim::draw::SeededRng;
use serde_json::{Value, json};

const OPENING_BALANCE: i64 = 100_000_000;

pub(super) enum Booking {
    /// The transfers of one file that were paid together.
    Debit(Vec<AttemptId>),
    Return {
        id: AttemptId,
        code: &'static str,
        deducted: i64,
    },
}

/// The bank's records of one account.
#[derive(Default)]
pub(super) struct Books {
    statements: u32,
    /// The total of all statements.
    turnover: i64,
    unstated: Vec<Booking>,
}

/// Builds a camt.054 or camt.052 for a payment.
pub(super) fn notification(model: &Model, rng: &mut SeededRng, id: AttemptId) -> Message {
    let account = model.rail(id).account;
    let amount = -model.order(id).amount;
    let details = xml::details(&echo(model, rng, id), amount, account.currency, None);
    let entry = Entry {
        amount,
        details,
        ..Entry::default()
    };
    let build = if rng.chance(0.5) {
        xml::camt_054
    } else {
        xml::camt_052
    };
    let text = build(&account, &entry.to_xml(account.currency, model.now / DAY));
    Message::new(text, Fact::Attempt(id, StatusUpdate::Settled))
}

impl Bank {
    pub(super) fn book(&mut self, model: &Model, id: AttemptId, booking: Booking) {
        self.books
            .entry(model.rail(id).account.id)
            .or_default()
            .unstated
            .push(booking);
    }

    pub fn has_unstated_bookings(&self, account: &Account) -> bool {
        self.books
            .get(account.id)
            .is_some_and(|books| !books.unstated.is_empty())
    }

    pub fn statement(&mut self, model: &Model, rng: &mut SeededRng, account: Account) -> Message {
        let books = self.books.entry(account.id).or_default();
        books.statements += 1;
        let opening = OPENING_BALANCE + books.turnover;
        let statement = Statement {
            account,
            number: books.statements,
            day: model.now / DAY,
            opening,
            closing: opening,
            payments: Vec::new(),
            others: Vec::new(),
        };
        let mut writer = Writer {
            model,
            rng,
            statement,
            entries: Vec::new(),
            booked: Vec::new(),
            assignments: Vec::new(),
        };
        for booking in books.unstated.drain(..) {
            match booking {
                Booking::Debit(paid) => writer.debit(&paid),
                Booking::Return { id, code, deducted } => writer.credit(id, code, deducted),
            }
        }
        writer.add_unrelated();

        books.turnover = writer.statement.closing - OPENING_BALANCE;
        let text = xml::camt_053(
            &writer.statement,
            model.now / DAY,
            &writer.booked,
            &writer.entries.concat(),
        );
        Message {
            assignments: writer.assignments,
            ..Message::new(text, Fact::Statement(writer.statement))
        }
    }
}

struct Writer<'a> {
    model: &'a Model,
    rng: &'a mut SeededRng,
    statement: Statement,
    entries: Vec<String>,
    booked: Vec<i64>,
    assignments: Vec<(String, Value)>,
}

impl Writer<'_> {
    fn add(&mut self, mut entry: Entry, assignment: Option<Value>) {
        entry.reference = format!("B{}X{}X", self.statement.number, self.entries.len());
        if !entry.is_pending {
            self.statement.closing += entry.amount;
            self.booked.push(entry.amount);
        }
        self.entries
            .push(entry.to_xml(self.statement.account.currency, self.model.now / DAY));
        self.assignments
            .extend(assignment.map(|request| (entry.reference, request)));
    }

    fn charge(&mut self, amount: i64) {
        let account = format!(
            "expenses:bank-fees:{}",
            self.statement.account.currency.code
        );
        self.statement.others.push((account, amount));
    }

    /// Adds a line that the operator assigns to a ledger account.
    fn add_for_account(&mut self, entry: Entry, account: String) {
        self.statement.others.push((account.clone(), -entry.amount));
        self.add(entry, Some(json!({"ledger_account": account})));
    }

    fn details(&mut self, id: AttemptId, amount: i64, code: Option<&str>) -> String {
        let end_to_end = echo(self.model, self.rng, id);
        xml::details(&end_to_end, amount, self.statement.account.currency, code)
    }

    /// Returns whether the amount alone identifies an attempt. Round amounts and their neighbours often add up to others.
    fn has_distinctive_amount(&self, id: AttemptId) -> bool {
        let amount = self.model.order(id).amount;
        let all = self.model.select(|_| true);
        let equal = all
            .iter()
            .filter(|other| self.model.order(**other).amount == amount);
        (3..97).contains(&(amount % 100)) && equal.count() == 1
    }

    fn debit(&mut self, paid: &[AttemptId]) {
        let model = self.model;
        let file = model[paid[0]].file().unwrap_or_default();
        let is_whole = model.in_file(file).len() == paid.len();
        let is_ach = model.rail(paid[0]).scheme.is_ach();
        let amount = -paid.iter().map(|id| model.order(*id).amount).sum::<i64>();
        self.statement
            .payments
            .extend(paid.iter().map(|id| (*id, StatusUpdate::Settled)));

        match self.rng.range(0, 3) {
            0 | 1
                if is_ach && is_whole && paid.iter().any(|id| self.has_distinctive_amount(*id)) =>
            {
                self.settle_ach(file, paid);
            }
            _ if is_ach => {
                let details = xml::element("TxDtls/RltdPties/Cdtr/Nm", "Various");
                let names: Vec<String> = paid.iter().map(|id| model.end_to_end(*id)).collect();
                self.add(
                    Entry {
                        amount,
                        details,
                        ..Entry::default()
                    },
                    Some(json!({"to": names})),
                );
            }
            0 if is_whole => {
                let details = xml::element("Btch/PmtInfId", file);
                self.add(
                    Entry {
                        amount,
                        details,
                        ..Entry::default()
                    },
                    None,
                );
            }
            1 => {
                let details = paid
                    .iter()
                    .map(|id| self.details(*id, -model.order(*id).amount, None))
                    .collect();
                self.add(
                    Entry {
                        amount,
                        details,
                        ..Entry::default()
                    },
                    None,
                );
            }
            _ => paid.iter().for_each(|id| self.debit_one(*id)),
        }
    }

    /// Debits an ACH file as one total, or as one for each entry class.
    fn settle_ach(&mut self, file: &str, paid: &[AttemptId]) {
        let model = self.model;
        let delivery = model[paid[0]].delivery.as_ref().expect("it is in a file");
        let is_recent =
            (0..=1).contains(&(model.now / DAY - delivery.date)) && !model.withdrawn.contains(file);
        let (companies, individuals): (Vec<_>, Vec<_>) =
            paid.iter().partition(|id| model[**id].payee.is_company);
        let batches = [&companies[..], &individuals[..]];
        let is_distinctive =
            |batch: &&[AttemptId]| batch.iter().any(|id| self.has_distinctive_amount(*id));
        let parts = if is_recent && batches.iter().all(is_distinctive) {
            &batches[..]
        } else {
            &[paid]
        };

        for part in parts {
            let entry = Entry {
                amount: -part.iter().map(|id| model.order(*id).amount).sum::<i64>(),
                text: "ACH SETTLEMENT",
                ..Entry::default()
            };
            self.add(
                entry,
                Some(if is_recent {
                    Value::Null
                } else {
                    json!({"to": [file]})
                }),
            );
        }
    }

    /// Adds a line that has the id and the amount of a paid payout, but is not about it: a customer's payment, or a debit
    /// of another account.
    fn add_false_match(&mut self) {
        let model = self.model;
        let account = self.statement.account;
        let paid = model.select(|attempt| attempt.status == Status::Settled);
        let Some(id) = (!paid.is_empty()).then(|| *self.rng.pick(&paid)) else {
            return;
        };
        let sign = if model.rail(id).account == account {
            1
        } else {
            -1
        };
        let amount = sign * model.order(id).amount;
        let entry = Entry {
            amount,
            details: self.details(id, amount, None),
            ..Entry::default()
        };
        self.add_for_account(entry, format!("income:other:{}", account.currency.code));
    }

    fn debit_one(&mut self, id: AttemptId) {
        let order = self.model.order(id);
        let charges = *self
            .rng
            .pick(&[0, 0, order.currency.max_charges(order.amount)]);
        let amount = -order.amount - charges;
        let details = self.details(id, amount, None);
        self.charge(charges);
        self.add(
            Entry {
                amount,
                details,
                ..Entry::default()
            },
            None,
        );
    }

    fn credit(&mut self, id: AttemptId, code: &'static str, deducted: i64) {
        let model = self.model;
        let order = model.order(id);
        let amount = order.amount - deducted;
        if model.rail(id).scheme.is_ach() {
            let text = if self.has_distinctive_amount(id) {
                "ACH RETURN"
            } else {
                "ACH CREDIT"
            };
            self.statement
                .payments
                .push((id, StatusUpdate::Returned(None)));
            return self.add(
                Entry {
                    amount,
                    text,
                    ..Entry::default()
                },
                Some(json!({"to": [model.end_to_end(id)]})),
            );
        }

        let entry = Entry {
            amount,
            details: self.details(id, amount, Some(code)),
            ..Entry::default()
        };
        if deducted > order.currency.max_charges(order.amount) {
            return self.add_for_account(entry, order.source());
        }
        self.statement
            .payments
            .push((id, StatusUpdate::Returned(Some(code))));
        self.charge(deducted);
        self.add(entry, None);
    }

    fn add_unrelated(&mut self) {
        let amount = self.rng.range(1, 900) as i64;
        match self.rng.range(0, 8) {
            0 => {
                let account = format!("income:interest:{}", self.statement.account.currency.code);
                self.add_for_account(
                    Entry {
                        amount,
                        text: "INTEREST",
                        ..Entry::default()
                    },
                    account,
                );
            }
            1 => {
                self.charge(amount);
                self.add(
                    Entry {
                        amount: -amount,
                        is_charge: true,
                        ..Entry::default()
                    },
                    None,
                );
            }
            2 => self.add(
                Entry {
                    amount: -amount,
                    is_pending: true,
                    ..Entry::default()
                },
                None,
            ),
            3 | 4 => self.add_false_match(),
            _ => {}
        }
    }
}
