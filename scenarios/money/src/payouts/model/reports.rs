//! The effects of the bank's responses, and of outcomes that an operator reports.

use super::{AttemptId, CONFLICT, Hold, Model, Order, Prediction, Statement, Status};
use crate::payouts::catalog::Party;

/// The reason codes that mean that the payee's account is closed or wrong.
const ACCOUNT_CODES: [&str; 8] = ["AC01", "AC04", "AC06", "MD07", "R02", "R03", "R04", "R16"];
/// Those that concern the rail, the timing, and a second copy of a message.
const RAIL_CODES: [&str; 3] = ["CNOR", "AB05", "AM14"];
const TIMING_CODES: [&str; 2] = ["TM01", "DT01"];
const DUPLICATE_CODES: [&str; 2] = ["DU01", "AM05"];
const MAX_REROUTINGS: usize = 3;

/// A status of a transfer, with its reason code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StatusUpdate {
    Received,
    Accepted,
    Settled,
    /// The payee's bank has confirmed the credit.
    Credited,
    Rejected(Option<&'static str>),
    Returned(Option<&'static str>),
}

/// The details from notifications of change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Correction {
    pub account: Option<&'static str>,
    pub routing: Option<&'static str>,
    pub is_savings: Option<bool>,
}

impl Correction {
    pub(super) fn apply(self, payee: Party) -> Party {
        Party {
            account: self.account.unwrap_or(payee.account),
            routing: self.routing.unwrap_or(payee.routing),
            is_savings: self.is_savings.unwrap_or(payee.is_savings),
            ..payee
        }
    }
}

/// The meaning of a part of a bank response.
#[derive(Clone, Debug)]
pub(crate) enum Fact {
    Attempt(AttemptId, StatusUpdate),
    File(String, StatusUpdate),
    PartialReturn(AttemptId),
    /// The rejection of an ACH entry in the second copy of its file. The bank may still pay the first.
    RejectedCopy(AttemptId),
    Correction(AttemptId, Correction),
    Recall(AttemptId, &'static str),
    Statement(Statement),
    /// Something that matches nothing, with the text that its finding mentions.
    Unknown(String),
}

impl Model {
    pub fn read(&mut self, fact: &Fact) {
        match fact {
            Fact::Attempt(id, update) => self.report(*id, *update),
            Fact::File(file, update) => self.report_file(file, *update),
            Fact::PartialReturn(id) => {
                self.expect_finding(self.end_to_end(*id));
                self.report(*id, StatusUpdate::Settled);
            }
            Fact::RejectedCopy(id) => self.expect_finding(self.end_to_end(*id)),
            Fact::Correction(id, new) => {
                let key = self[*id].payee.key();
                let known = &mut self.notices.entry(key).or_default().correction;
                known.account = new.account.or(known.account);
                known.routing = new.routing.or(known.routing);
                known.is_savings = new.is_savings.or(known.is_savings);
                self.report(*id, StatusUpdate::Received);
            }
            Fact::Recall(id, state) => {
                if self[*id].reports.recall != Some("accepted") {
                    self[*id].reports.recall = Some(state);
                }
            }
            Fact::Statement(statement) => self.read_statement(statement),
            Fact::Unknown(subject) => self.expect_finding(subject.clone()),
        }
    }

    /// Returns the attempts that a fact is about.
    pub fn subjects(&self, fact: &Fact) -> Vec<AttemptId> {
        match fact {
            Fact::Attempt(id, _)
            | Fact::PartialReturn(id)
            | Fact::RejectedCopy(id)
            | Fact::Correction(id, _)
            | Fact::Recall(id, _) => vec![*id],
            Fact::File(file, _) => self.in_file(file),
            Fact::Statement(statement) => statement.payments.iter().map(|(id, _)| *id).collect(),
            Fact::Unknown(_) => Vec::new(),
        }
    }

    pub fn describe(&self, facts: &[Fact]) -> String {
        let describe = |fact: &Fact| {
            let kind = match fact {
                Fact::Attempt(_, update) => format!("{update:?}"),
                Fact::File(file, update) => format!("{update:?} for file {file}"),
                Fact::PartialReturn(_) => "a partial return".to_owned(),
                Fact::RejectedCopy(_) => "the rejection of a second copy".to_owned(),
                Fact::Correction(_, correction) => format!("{correction:?}"),
                Fact::Recall(_, state) => format!("recall {state}"),
                Fact::Statement(statement) => {
                    format!("statement {} of {}", statement.number, statement.account.id)
                }
                Fact::Unknown(subject) => format!("a mismatched status for {subject}"),
            };
            let names: Vec<String> = self
                .subjects(fact)
                .into_iter()
                .map(|id| self.end_to_end(id))
                .collect();
            format!("{kind} [{}]", names.join(", "))
        };
        Vec::from_iter(facts.iter().map(describe)).join("; ")
    }

    fn read_statement(&mut self, statement: &Statement) {
        let key = (statement.account.id, statement.number);
        if self.statements.insert(key, statement.clone()).is_some() {
            return;
        }
        for (id, update) in &statement.payments {
            let reports = &mut self[*id].reports;
            match update {
                StatusUpdate::Returned(_) => reports.is_credited = true,
                _ => reports.is_debited = true,
            }
            self.report(*id, *update);
        }
    }

    pub fn report_file(&mut self, file: &str, mut update: StatusUpdate) {
        let attempts = self.in_file(file);
        if let StatusUpdate::Rejected(Some(code)) = update {
            if DUPLICATE_CODES.contains(&code) {
                update = StatusUpdate::Received;
                self.expect_finding(file.to_owned());
            } else if attempts.iter().any(|id| self[*id].reports.was_settled) {
                return self.expect_finding(file.to_owned());
            }
        }

        // The status of a file excludes the transfers that the bank has rejected, unless it has rejected all.
        let is_for_all = update == StatusUpdate::Settled
            && attempts.iter().all(|id| self[*id].status.is_unpaid());
        for id in attempts {
            if self[id].status < Status::Settled || self[id].reports.has_ended_locally || is_for_all
            {
                self.report(id, update);
            }
        }
    }

    pub(super) fn report(&mut self, id: AttemptId, update: StatusUpdate) {
        let status = self[id].status;
        if matches!(update, StatusUpdate::Rejected(Some(code)) if DUPLICATE_CODES.contains(&code)) {
            if status < Status::Settled {
                self.expect_finding(self.end_to_end(id));
            }
            return;
        }

        self[id].reports.has_come_back |= matches!(update, StatusUpdate::Returned(_));
        match (status, update) {
            (Status::Settled, _) => self.report_on_settled(id, update),
            _ if status.is_unpaid() => self.report_on_unpaid(id, update),
            (_, StatusUpdate::Received) => {}
            (_, StatusUpdate::Accepted) => self[id].status = Status::Accepted,
            (_, StatusUpdate::Rejected(code)) => {
                self.end(id, Status::Failed, code);
                self.reroute(id, code.unwrap_or_default());
            }
            (_, StatusUpdate::Settled | StatusUpdate::Credited | StatusUpdate::Returned(_)) => {
                self[id].status = Status::Settled;
                self[id].reports.was_settled = true;
                self.report_on_settled(id, update);
            }
        }
    }

    fn report_on_settled(&mut self, id: AttemptId, update: StatusUpdate) {
        let reports = &mut self[id].reports;
        match update {
            StatusUpdate::Credited => reports.is_confirmed = true,
            StatusUpdate::Rejected(_) if reports.is_confirmed => {
                self.expect_finding(self.end_to_end(id))
            }
            StatusUpdate::Rejected(code) => {
                reports.dispute = reports.dispute.or(code);
                self.block_if_unusable(id, code);
            }
            // A return without a reason of its own confirms the rejection.
            StatusUpdate::Returned(code) => match reports.dispute.take() {
                Some(rejection) if code.is_none_or(|code| code == rejection) => {
                    reports.code = Some(rejection);
                    self[id].status = Status::Failed;
                }
                _ => self.end(id, Status::Returned, code),
            },
            StatusUpdate::Received | StatusUpdate::Accepted | StatusUpdate::Settled => {}
        }
    }

    fn report_on_unpaid(&mut self, id: AttemptId, update: StatusUpdate) {
        let reports = &self[id].reports;
        match update {
            StatusUpdate::Settled | StatusUpdate::Credited if reports.has_ended_locally => {
                self.settle_late(id)
            }
            _ if reports.has_ended_locally => self.expect_finding(self.end_to_end(id)),
            StatusUpdate::Rejected(code) | StatusUpdate::Returned(code)
                if reports.code.is_none() =>
            {
                self.end(id, self[id].status, code)
            }
            StatusUpdate::Settled | StatusUpdate::Credited
                if !reports.was_settled && !reports.is_contradicted =>
            {
                self.contradict(id)
            }
            _ => {}
        }
    }

    fn contradict(&mut self, id: AttemptId) {
        self[id].reports.is_contradicted = true;
        if !self[id].is_in_doubt() {
            return;
        }

        self.expect_finding(self.end_to_end(id));
        for later in self.attempts(id.0).skip(id.1 + 1) {
            if self[later].status < Status::Batched {
                self[later].require_approval();
                self[later].approval.holds.insert(Hold::OtherAttemptPaid);
            }
        }
    }

    /// Returns whether the attempt can be settled after it has ended. The manual does not say who then bears the fee, or
    /// an overdraft.
    pub fn can_settle_late(&self, id: AttemptId) -> bool {
        self[id].fee == 0 && self.order(id).source.is_none()
    }

    fn settle_late(&mut self, id: AttemptId) {
        for other in self.attempts(id.0) {
            if self[other].status < Status::Batched {
                self.end_locally(other, Status::Cancelled);
            }
        }
        self.payouts[id.0].current = id.1;
        self.expect_finding(self.end_to_end(id));

        let attempt = &mut self[id];
        attempt.status = Status::Settled;
        attempt.reports.has_ended_locally = false;
        attempt.reports.is_contradicted = false;
        attempt.reports.was_settled = true;
        attempt.reports.is_confirmed = true;
    }

    fn end(&mut self, id: AttemptId, status: Status, code: Option<&'static str>) {
        self[id].status = status;
        self[id].reports.code = code;
        self.block_if_unusable(id, code);
    }

    fn block_if_unusable(&mut self, id: AttemptId, code: Option<&str>) {
        if code.is_some_and(|code| ACCOUNT_CODES.contains(&code)) {
            let key = self[id].payee.key();
            self.notices.entry(key).or_default().is_blocked = true;
        }
    }

    fn reroute(&mut self, id: AttemptId, code: &str) {
        let rerouted = self
            .attempts(id.0)
            .filter(|other| self[*other].status == Status::Rerouted);
        let mut avoided: Vec<&str> = rerouted.map(|other| self[other].rail).collect();
        let may_continue = avoided.len() < MAX_REROUTINGS
            && self.can_try_again(id.0)
            && self.current(id.0) == id
            && self[id].reports.recall.is_none();
        match code {
            _ if !may_continue => return,
            _ if RAIL_CODES.contains(&code) => avoided.push(self[id].rail),
            _ if TIMING_CODES.contains(&code) => avoided.retain(|rail| *rail != self[id].rail),
            _ => return,
        }

        let order = Order {
            on: None,
            arrive_by: None,
            ..self.order(id).clone()
        };
        if let Ok(attempt) = self.route(&order, self[id].payee, &avoided) {
            self[id].status = Status::Rerouted;
            self.start(id.0, attempt);
        }
    }

    /// Applies the outcome that an operator has learned from the bank.
    pub fn resolve(&mut self, id: AttemptId, outcome: Status) -> Prediction {
        let status = self[id].status;
        let is_in_doubt = self[id].is_in_doubt();
        let reports = &mut self[id].reports;
        match outcome {
            Status::Settled if is_in_doubt => self.settle_late(id),
            _ if is_in_doubt => reports.has_come_back = true,
            Status::Settled if reports.dispute.take().is_some() => reports.is_confirmed = true,
            Status::Failed if reports.dispute.is_some() => {
                self.report(id, StatusUpdate::Returned(None))
            }
            _ if outcome == status => {}
            Status::Settled if status.is_at_bank() => self.report(id, StatusUpdate::Settled),
            Status::Failed if status.is_at_bank() => self.end_locally(id, Status::Failed),
            Status::Returned if status.is_at_bank() || status == Status::Settled => {
                reports.dispute = None;
                self.report(id, StatusUpdate::Returned(None));
            }
            _ => return Err(CONFLICT),
        }
        Ok(())
    }
}
