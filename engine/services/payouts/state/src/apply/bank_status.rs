//! Applies bank statuses to attempts. Statuses only move an attempt forward, so their order does not matter.

use super::{ApplyContext, BATCH_SIZE, invariants};
use crate::{
    check::Hold,
    command::{Done, PayoutSpec},
    fact::{BankStatus, Cause, Rejection},
    ids::SPAN,
    interlock::DAY,
    select_attempts,
    store::{self, Attempt, Mark, Step},
    types::{Notice, Reason, Record, Scheme, Status},
};
use holdfast_planted::planted;
use holdfast_tables::{
    SqlError, params,
    rejection::{Applied, separated},
};

/// The time allowed for a reported payment to appear on a statement. Also the default timeout for a bank response.
const RESPONSE_TIMEOUT: i64 = 5 * DAY;
/// The maximum number of automatic retries of a payout.
const MAX_REROUTINGS: usize = 3;

impl ApplyContext<'_, '_> {
    pub(super) fn set_status(&self, attempt: &mut Attempt, status: Status) {
        if super::planted::asserts_invariants() {
            invariants::assert_transition(attempt, status);
        }
        debug_assert!(
            status != Status::Settled || attempt.status == status || attempt.is(Mark::Posted),
            "an attempt settles only once its funds are posted: {}",
            attempt.end_to_end()
        );
        attempt.status = status;
        attempt.since = self.now;
    }

    /// Writes an attempt. A finished attempt keeps a due time while a statement line for it is outstanding.
    pub(super) fn save(&self, attempt: &mut Attempt) -> Result<(), SqlError> {
        let is_debited = attempt.is(Mark::Debited);
        let is_credited = attempt.is(Mark::Credited);
        let is_owed = match attempt.status {
            Status::Settled => !is_debited,
            Status::Returned => !(is_debited && is_credited),
            _ => is_debited != is_credited,
        };
        if attempt.status >= Status::Settled {
            attempt.due = (is_owed && self.terms(&attempt.rail)?.scheme != Scheme::Test)
                .then_some(attempt.since + RESPONSE_TIMEOUT);
        }
        if attempt.status != Status::Settled {
            attempt.more.rejection = None;
        }
        if attempt.status > Status::Batched && attempt.more.rejection.is_none() {
            self.release(attempt)?;
        }
        attempt.update(self.change)
    }

    /// Applies a bank status to an attempt. Returns whether the attempt changed.
    pub(super) fn apply_status(
        &mut self,
        attempt: Attempt,
        update: &BankStatus,
    ) -> Result<bool, SqlError> {
        self.apply_status_and_mark(attempt, update, None)
    }

    /// Applies a bank status from a statement, recording the line with `mark`.
    pub(super) fn apply_status_and_mark(
        &mut self,
        mut attempt: Attempt,
        update: &BankStatus,
        mark: Option<Mark>,
    ) -> Result<bool, SqlError> {
        // The bank reported on the attempt, so it has received the file.
        if let (Status::Batched, Some(file)) = (attempt.status, attempt.file) {
            self.hand_over(&mut store::file(self.tables(), file)?)?;
            // `hand_over` has changed the row in SQL, so the copy in memory is stale.
            attempt = store::attempt(self.tables(), attempt.id)?.unwrap_or(attempt);
        }
        let before = (attempt.status, attempt.marks);
        mark.into_iter().for_each(|mark| attempt.mark(mark));
        if matches!(update, BankStatus::Returned(_)) {
            attempt.mark(Mark::CameBack);
        }
        self.transition(&mut attempt, update)?;
        let is_new = (attempt.status, attempt.marks) != before;
        if is_new {
            self.save(&mut attempt)?;
        }
        Ok(is_new)
    }

    fn transition(&mut self, attempt: &mut Attempt, update: &BankStatus) -> Result<(), SqlError> {
        if self.apply_planted_bug(attempt, update)? {
            return Ok(());
        }
        match (attempt.status, update) {
            // This arm is first: rejecting a duplicate says nothing against the original, which the bank may still pay.
            (
                status,
                BankStatus::Rejected(Rejection {
                    cause: Cause::Duplicate,
                    reason,
                }),
            ) if !planted!("duplicate-fails") => {
                let is_open = status < Status::Settled;
                let text = || {
                    format!(
                        "the bank refuses {} as a duplicate ({reason}). Ask whether it pays the first one, and `resolve` it if not",
                        attempt.end_to_end()
                    )
                };
                is_open
                    .then(text)
                    .map(|text| self.record_finding(text))
                    .transpose()?;
            }
            (status, _) if status < Status::Settled => self.advance(attempt, update)?,
            (Status::Settled, BankStatus::Credited) => attempt.mark(Mark::Confirmed),
            (Status::Settled, BankStatus::Rejected(rejection)) if attempt.is(Mark::Confirmed) => {
                self.record_finding(format!(
                    "the bank has confirmed {} and also rejects it ({}). Ask it which is true",
                    attempt.end_to_end(),
                    rejection.reason
                ))?;
            }
            (Status::Settled, BankStatus::Rejected(rejection)) if self.control.has_checks => {
                self.dispute(attempt, rejection)?
            }
            (Status::Settled, BankStatus::Rejected(rejection)) => {
                self.book(attempt, Step::Return)?;
                self.book(attempt, Step::FeeBack)?;
                self.end(attempt, Status::Failed, rejection)?;
            }
            (Status::Settled, BankStatus::Returned(rejection)) => {
                self.take_return(attempt, rejection)?
            }
            (Status::Settled, _) => {}
            // From here on, the attempt has ended as unpaid. If that was decided here, the bank now either confirms it
            // or overrules it.
            (_, BankStatus::Rejected(_) | BankStatus::Returned(_))
                if attempt.is(Mark::EndedHere) =>
            {
                attempt.unmark(Mark::EndedHere)
            }
            (_, BankStatus::Settled | BankStatus::Credited) if attempt.is(Mark::EndedHere) => {
                self.revive(attempt)?
            }
            (status, _) if attempt.is(Mark::EndedHere) => {
                self.record_finding(format!("the bank says that it has {}, which is {status} here. Make sure that it will not pay it", attempt.end_to_end()))?;
            }
            (status, BankStatus::Rejected(rejection) | BankStatus::Returned(rejection))
                if !attempt.is(Mark::Explained) && rejection.reason.code.is_some() =>
            {
                self.end(attempt, status, rejection)?;
            }
            // The bank contradicts its own rejection. Arrival order does not show which is true, so nothing is booked.
            (_, BankStatus::Settled | BankStatus::Credited)
                if !attempt.is(Mark::Posted) && !attempt.is(Mark::Contradicted) =>
            {
                attempt.mark(Mark::Contradicted);
                self.doubt(attempt)?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Books the return of a settled attempt. A return without a different reason confirms an earlier rejection.
    fn take_return(&mut self, attempt: &mut Attempt, returned: &Rejection) -> Result<(), SqlError> {
        self.book(attempt, Step::Return)?;

        let code = &returned.reason.code;
        let rejection = attempt.more.rejection.take();
        let Some(reason) = rejection.filter(|reason| code.is_none() || *code == reason.code) else {
            return self.end(attempt, Status::Returned, returned);
        };
        self.book(attempt, Step::FeeBack)?;
        let cause = Cause::Other;
        self.end(attempt, Status::Failed, &Rejection { reason, cause })
    }

    /// Holds a payout's later attempts if an earlier one may have been paid, and records a finding.
    pub(super) fn doubt(&mut self, attempt: &Attempt) -> Result<(), SqlError> {
        if !attempt.is_in_doubt() || !attempt.status.is_unpaid() {
            return Ok(());
        }
        let name = attempt.end_to_end();
        let status = attempt.status;
        let mut text = format!(
            "{name} is {status}, and the bank also reports it as paid. Unless the money comes back, ask the bank, and `resolve` {name}"
        );
        for mut other in store::attempts_of(self.tables(), attempt.payout_row_id())?
            .into_iter()
            .filter(|other| other.id > attempt.id && !other.status.is_unpaid())
        {
            // An attempt that is in a file cannot be held here. The finding names it.
            if other.status < Status::Batched {
                other.needs = other.needs.max(1);
                other.more.approvals.clear();
                // The approval required here also waives this hold in the check.
                if self.control.has_checks {
                    other.more.holds.push(Hold::OutstandingDebit);
                }
                let status = other.status.min(Status::AwaitingApproval);
                self.set_status(&mut other, status);
                other.update(self.change)?;
            }
            text += &format!(". {} is {}", other.end_to_end(), other.status);
        }
        self.record_finding(text)
    }

    /// Applies a bank status to an unfinished attempt. After a restore, the tables may still show that attempt as
    /// unsent.
    fn advance(&mut self, attempt: &mut Attempt, update: &BankStatus) -> Result<(), SqlError> {
        if attempt.status < Status::Sent {
            self.set_status(attempt, Status::Sent);
            attempt.needs = 0;
            attempt.due = Some(self.now + RESPONSE_TIMEOUT);
        }
        match update {
            BankStatus::Received => {}
            BankStatus::Accepted if attempt.status == Status::Accepted => {}
            BankStatus::Accepted => self.set_status(attempt, Status::Accepted),
            BankStatus::Rejected(rejection) => {
                self.book(attempt, Step::Void)?;
                self.end(attempt, Status::Failed, rejection)?;
            }
            BankStatus::Settled | BankStatus::Credited | BankStatus::Returned(_) => {
                self.book(attempt, Step::Post)?;
                self.book(attempt, Step::Fee)?;
                attempt.mark(Mark::Posted);
                self.set_status(attempt, Status::Settled);
                // A return can overtake the settlement. It is applied as both, so the entries are the same in either
                // order.
                self.transition(attempt, update)?;
            }
        }
        Ok(())
    }

    /// Ends an attempt that the bank rejected or returned. Depending on the reason, blocks the account or reroutes the
    /// payout.
    fn end(
        &mut self,
        attempt: &mut Attempt,
        status: Status,
        rejection: &Rejection,
    ) -> Result<(), SqlError> {
        // A client that has already seen the failure may have paid by other means.
        let may_reroute = !attempt.status.is_unpaid()
            && !attempt.is_in_doubt()
            && attempt.is(Mark::Counts)
            && attempt.more.recall.is_none();
        self.set_status(attempt, status);
        attempt.more.reason = Some(rejection.reason.clone());
        if rejection.reason.code.is_some() {
            attempt.mark(Mark::Explained);
        }
        match rejection.cause {
            Cause::Account => self.block_account(attempt, &rejection.reason),
            Cause::Rail | Cause::Timing if may_reroute => {
                let ordered = store::ordered(self.tables(), attempt.payout_row_id())?;
                self.reroute(attempt, &ordered, rejection.cause)
            }
            _ => Ok(()),
        }
    }

    pub(super) fn block_account(&self, attempt: &Attempt, reason: &Reason) -> Result<(), SqlError> {
        let id = attempt
            .payee(&store::ordered(self.tables(), attempt.payout_row_id())?)
            .key();
        let notice = store::record(self.tables(), &id)?.unwrap_or_default();
        let notice = Notice {
            id,
            blocked: Some(reason.to_string()),
            ..notice
        };
        store::write_note(self.change, Notice::KIND, &notice.id, &notice)
    }

    /// Starts another attempt if a rail is available. It needs no new approval, since the payee and amount are
    /// unchanged.
    fn reroute(
        &mut self,
        attempt: &mut Attempt,
        ordered: &store::Ordered,
        cause: Cause,
    ) -> Result<(), SqlError> {
        let attempts = store::attempts_of(self.tables(), attempt.payout_row_id())?;
        let others = || attempts.iter().filter(|other| other.id != attempt.id);
        let mut avoided: Vec<&str> = others()
            .filter(|other| other.status == Status::Rerouted)
            .map(|other| other.rail.as_str())
            .collect();
        let number = attempts.len() as i64 + 1;
        if avoided.len() >= MAX_REROUTINGS
            || number == SPAN
            // Another attempt that is open or paid could pay the payee twice.
            || others().any(|other| !other.status.is_unpaid())
        {
            return Ok(());
        }
        match cause {
            Cause::Rail => avoided.push(&attempt.rail),
            _ => avoided.retain(|rail| *rail != attempt.rail),
        }
        let spec = PayoutSpec {
            arrive_by: None,
            ..ordered.spec.clone()
        };
        let Ok(plan) = separated(self.planner.route(
            &spec,
            attempt.payee(ordered).clone(),
            &avoided,
        ))?
        else {
            return Ok(());
        };
        self.set_status(attempt, Status::Rerouted);
        attempt.unmark(Mark::Counts);
        // Saved before `begin`, whose check reads this payout's attempts from the tables.
        self.save(attempt)?;
        self.begin(
            attempt.payout_row_id() * SPAN + number,
            (attempt.code.clone(), attempt.source.clone()),
            &spec,
            plan,
        )
    }

    /// Ends an attempt without a bank response, and releases its reservation.
    pub(super) fn end_and_void(
        &mut self,
        attempt: &mut Attempt,
        status: Status,
        reason: Option<Reason>,
    ) -> Result<(), SqlError> {
        self.book(attempt, Step::Void)?;
        self.end_locally(attempt, status, reason)
    }

    /// Ends an attempt that has no reservation, without a bank response.
    pub(super) fn end_locally(
        &mut self,
        attempt: &mut Attempt,
        status: Status,
        reason: Option<Reason>,
    ) -> Result<(), SqlError> {
        self.set_status(attempt, status);
        attempt.mark(Mark::EndedHere);
        attempt.needs = 0;
        attempt.more.reason = reason;
        self.save(attempt)
    }

    /// Settles an attempt that the bank paid after it had ended as unpaid, and cancels a later attempt if possible.
    pub(super) fn revive(&mut self, attempt: &mut Attempt) -> Result<(), SqlError> {
        let mut text = format!(
            "the bank has paid {}, which was {} here. It is settled now",
            attempt.end_to_end(),
            attempt.status
        );
        // The reservation has ended, so this is a direct debit of the source instead of a post.
        let day = self.late_payment_day(attempt);
        self.dated(day, |context| context.book(attempt, Step::Late))?;
        [Mark::Counts, Mark::Confirmed, Mark::Posted]
            .into_iter()
            .for_each(|mark| attempt.mark(mark));
        self.set_status(attempt, Status::Settled);
        [Mark::EndedHere, Mark::Contradicted]
            .into_iter()
            .for_each(|mark| attempt.unmark(mark));
        attempt.more.reason = None;
        for mut other in store::attempts_of(self.tables(), attempt.payout_row_id())?
            .into_iter()
            .filter(|other| other.id != attempt.id)
        {
            other.unmark(Mark::Counts);
            if other.status < Status::Batched {
                self.end_and_void(
                    &mut other,
                    Status::Cancelled,
                    Some(Reason::words("the bank has paid an earlier attempt")),
                )?;
                continue;
            }
            if !other.status.is_unpaid() {
                text += &format!(
                    ". {} is {}, too: ask the bank to get that money back",
                    other.end_to_end(),
                    other.status
                );
            }
            other.update(self.change)?;
        }
        self.record_finding(text)
    }

    /// Settles ACH payouts whose settlement day has passed, since ACH reports only failures.
    pub(super) fn settle_unreported(&mut self) -> Applied<Done> {
        let is_planted = planted!("silence-is-failure");
        let rails = self
            .planner
            .rails
            .values()
            .filter(|terms| terms.scheme.is_ach() || is_planted);
        let mut count = 0;
        for (rail, is_ach) in rails
            .map(|terms| (terms.rail.id.clone(), terms.scheme.is_ach()))
            .collect::<Vec<_>>()
        {
            let update = if is_ach {
                BankStatus::Settled
            } else {
                BankStatus::Rejected(Rejection {
                    cause: Cause::Rail,
                    ..Rejection::default()
                })
            };
            let sql = select_attempts!(
                "WHERE a.status IN (?4, ?5) AND a.rail = ?1 AND a.due <= ?2 ORDER BY a.status, a.due, a.id LIMIT ?3"
            );
            for attempt in self.tables().all(
                sql,
                params![
                    rail,
                    self.now,
                    (BATCH_SIZE - count) as i64,
                    Status::Sent as i64,
                    Status::Accepted as i64
                ],
                Attempt::from_row,
            )? {
                count += usize::from(self.apply_status(attempt, &update)?);
            }
        }
        Ok(Done::counted(count))
    }
}
