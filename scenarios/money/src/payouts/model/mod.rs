//! The model of the service, written from its manual. It predicts the state in which the service comes to rest after
//! each request, bank response and change of time.
//!
//! Generated ids are the only values that it learns from the service.

mod books;
mod dispatch;
mod orders;
mod reports;

pub(super) use books::{Balances, Statement};
pub(super) use reports::{Correction, Fact, StatusUpdate};

use super::{
    calendar::{Slot, date, quarter_hour},
    catalog::{Account, Currency, Party, Rail},
};
use holdfast_api::ProblemKind;
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{Index, IndexMut},
};

/// The predicted outcome of a request.
pub(super) type Prediction<T = ()> = Result<T, ProblemKind>;
pub(super) const CONFLICT: ProblemKind = ProblemKind::WrongStatus;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Status {
    #[default]
    Created,
    AwaitingApproval,
    Approved,
    Batched,
    Sent,
    Accepted,
    Settled,
    Returned,
    Failed,
    Cancelled,
    Rerouted,
}

impl Status {
    pub const NAMES: [&str; 11] = [
        "created",
        "awaiting-approval",
        "approved",
        "batched",
        "sent",
        "accepted",
        "settled",
        "returned",
        "failed",
        "cancelled",
        "rerouted",
    ];

    pub fn name(self) -> &'static str {
        Status::NAMES[self as usize]
    }

    pub fn is_unpaid(self) -> bool {
        self > Status::Settled
    }

    pub fn is_at_bank(self) -> bool {
        matches!(self, Status::Sent | Status::Accepted)
    }
}

/// A request for a payout.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Order {
    pub id: Option<String>,
    pub amount: i64,
    pub currency: Currency,
    /// Ignored if there is a recipient.
    pub payee: Party,
    pub recipient: Option<&'static str>,
    pub reference: Option<String>,
    pub source: Option<String>,
    pub rail: Option<&'static str>,
    pub is_fastest: bool,
    pub on: Option<i64>,
    pub arrive_by: Option<i64>,
    /// The index of the list that it is a row of.
    pub list: Option<usize>,
    pub run: Option<String>,
}

impl Order {
    pub fn source(&self) -> String {
        let default = || format!("liabilities:payouts:{}", self.currency.code);
        self.source.clone().unwrap_or_else(default)
    }

    fn is_row_without_id(&self) -> bool {
        self.list.is_some() && self.id.is_none()
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Payout {
    pub order: Order,
    pub id: String,
    /// The start of its end-to-end ids.
    pub code: String,
    pub maker: usize,
    pub attempts: Vec<Attempt>,
    /// The attempt whose status is the payout's.
    pub current: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Hold {
    OtherAttemptPaid,
    Blocked,
    RecipientChanged,
    Duplicate,
    NotReserved,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Attempt {
    pub status: Status,
    pub payee: Party,
    pub rail: &'static str,
    pub fee: i64,
    pub slot: Slot,
    pub approval: Approval,
    /// Whether the ledger holds or has posted its reservation.
    pub is_reserved: bool,
    pub delivery: Option<Delivery>,
    pub reports: Reports,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Approval {
    pub missing: usize,
    approved_by: Vec<usize>,
    /// The user who must not approve.
    maker: Option<usize>,
    rules: Vec<&'static str>,
    pub is_on_hold: bool,
    /// The reasons for which it was held. An approval waives them.
    holds: BTreeSet<Hold>,
}

/// An attempt's place in a file.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Delivery {
    pub file: Option<String>,
    pub trace: Option<String>,
    /// The requested execution date.
    pub date: i64,
    /// The payee, after notifications of change.
    pub payee: Party,
    /// The seconds from the handover until the bank's response is overdue, or until ACH counts as settled.
    timeout: i64,
    pub is_handed_over: bool,
}

/// The bank's and the operator's reports on an attempt.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Reports {
    /// The time at which a response is overdue.
    pub deadline: i64,
    code: Option<&'static str>,
    recall: Option<&'static str>,
    /// The rejection of a settled attempt.
    pub dispute: Option<&'static str>,
    /// Whether it ended as unpaid without the bank saying so.
    pub has_ended_locally: bool,
    pub was_settled: bool,
    is_confirmed: bool,
    /// Whether it was reported as paid after its rejection.
    is_contradicted: bool,
    has_come_back: bool,
    is_debited: bool,
    is_credited: bool,
}

impl Attempt {
    pub fn is_in_doubt(&self) -> bool {
        self.reports.is_contradicted && !self.reports.has_come_back
    }

    fn may_be_paid(&self) -> bool {
        !self.status.is_unpaid() || self.is_in_doubt()
    }

    pub fn file(&self) -> Option<&str> {
        self.delivery.as_ref()?.file.as_deref()
    }
}

/// The indexes of a payout and of one of its attempts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AttemptId(pub usize, pub usize);

#[derive(Clone, Debug)]
pub(super) struct Rule {
    pub currency: Currency,
    pub above: i64,
    pub approvals: usize,
    pub approvers: Vec<usize>,
    pub rejects: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Notice {
    pub is_blocked: bool,
    pub correction: Correction,
}

/// An imported list.
#[derive(Clone, Debug)]
pub(super) struct List {
    pub id: String,
    pub rows: Vec<Order>,
}

#[derive(Default)]
pub(super) struct Model {
    pub now: i64,
    /// The API key ids of the users.
    pub users: Vec<String>,
    pub accounts: Vec<Account>,
    pub rails: BTreeMap<&'static str, Rail>,
    pub rules: BTreeMap<&'static str, Rule>,
    pub recipients: BTreeMap<&'static str, Party>,
    pub notices: BTreeMap<String, Notice>,
    pub payouts: Vec<Payout>,
    pub lists: Vec<List>,
    pub is_paused: bool,
    /// Whether files cannot reach the outbox.
    pub is_outbox_down: bool,
    /// The code of a payout that the bank has reported after a restore, and that the backup lacks.
    pub forgotten: Option<&'static str>,
    pub withdrawn: BTreeSet<String>,
    /// The recalls that the bank has yet to receive, with their reason codes.
    pub recalls: Vec<(AttemptId, &'static str)>,
    /// The ids that a finding must mention, each with whether a check has seen that finding.
    pub findings: BTreeMap<String, bool>,
    /// The initial funds of each source that cannot be overdrawn.
    pub funds: BTreeMap<String, i64>,
    /// The statements that were read, by account and number.
    pub statements: BTreeMap<(&'static str, u32), Statement>,
    /// The total sent per rail and banking day.
    sent: BTreeMap<(&'static str, i64), i64>,
}

impl Index<AttemptId> for Model {
    type Output = Attempt;

    fn index(&self, id: AttemptId) -> &Attempt {
        &self.payouts[id.0].attempts[id.1]
    }
}

impl IndexMut<AttemptId> for Model {
    fn index_mut(&mut self, id: AttemptId) -> &mut Attempt {
        &mut self.payouts[id.0].attempts[id.1]
    }
}

impl Model {
    /// Returns the attempts that satisfy `filter`, oldest payout first.
    pub fn select(&self, filter: impl Fn(&Attempt) -> bool) -> Vec<AttemptId> {
        let all = (0..self.payouts.len()).flat_map(|payout| self.attempts(payout));
        all.filter(|id| filter(&self[*id])).collect()
    }

    fn attempts(&self, payout: usize) -> impl Iterator<Item = AttemptId> + use<> {
        (0..self.payouts[payout].attempts.len()).map(move |attempt| AttemptId(payout, attempt))
    }

    pub fn current(&self, payout: usize) -> AttemptId {
        AttemptId(payout, self.payouts[payout].current)
    }

    pub fn order(&self, id: AttemptId) -> &Order {
        &self.payouts[id.0].order
    }

    pub fn rail(&self, id: AttemptId) -> &Rail {
        &self.rails[self[id].rail]
    }

    pub fn end_to_end(&self, id: AttemptId) -> String {
        format!("{}-A{}", self.payouts[id.0].code, id.1 + 1)
    }

    pub fn in_file(&self, file: &str) -> Vec<AttemptId> {
        self.select(|attempt| attempt.file() == Some(file))
    }

    fn expect_finding(&mut self, subject: String) {
        self.findings.entry(subject).or_default();
    }

    /// Returns the predictable fields of a payout, as the API shows them.
    pub fn view(&self, index: usize) -> Value {
        let payout = &self.payouts[index];
        let order = &payout.order;
        let current = &payout.attempts[payout.current];
        let attempts = self.attempts(index).map(|id| self.attempt_view(id));
        let account = match current.payee.iban_country() {
            Some(_) => "iban",
            None => "account_number",
        };
        json!({
            "id": payout.id,
            "status": current.status.name(),
            "amount": order.currency.format(order.amount),
            "currency": order.currency.code,
            "payee": {"name": current.payee.name, account: current.payee.account},
            "recipient": order.recipient,
            "reference": order.reference,
            "source": order.source(),
            "list": order.list.map(|list| &self.lists[list].id),
            "maker": self.users[payout.maker],
            "attempts": Vec::from_iter(attempts),
        })
    }

    fn attempt_view(&self, id: AttemptId) -> Value {
        let attempt = &self[id];
        let approvers = attempt
            .approval
            .approved_by
            .iter()
            .map(|user| &self.users[*user]);
        let mut view = json!({
            "end_to_end": self.end_to_end(id),
            "status": attempt.status.name(),
            "rail": attempt.rail,
            "fee": self.order(id).currency.format(attempt.fee),
            "approvals_missing": attempt.approval.missing,
            "approved_by": Vec::from_iter(approvers),
            "departs": (attempt.status < Status::Batched).then(|| quarter_hour(attempt.slot.departs)),
            "arrives": date(attempt.slot.arrives),
            "recall": attempt.reports.recall,
            "is_debited": attempt.reports.is_debited,
            "is_credited": attempt.reports.is_credited,
        });
        if attempt.status.is_unpaid() {
            view["reason"] = json!({"code": attempt.reports.code});
        } else if !attempt.approval.is_on_hold
            && attempt.reports.dispute.is_none()
            && attempt.reports.recall.is_none()
        {
            view["reason"] = Value::Null;
        }
        if attempt.delivery.is_none() || attempt.file().is_some() {
            view["file"] = attempt.file().into();
        }
        view
    }
}
