//! Applies bank statuses to attempts. Statuses only move an attempt forward, so their order does not matter.

use super::{AT_ONCE, ApplyContext, invariants};
use crate::{
    Mutant,
    check::Hold,
    command::{Applied, Done, PayoutSpec, separated},
    course::DAY,
    fact::{Cause, News, Refused},
    ids::SPAN,
    store::{self, Attempt, Mark, Step, select_attempts},
    types::{Notice, Reason, Record, Scheme, Status},
};
use holdfast_planted::planted;
use holdfast_tables::{SqlError, params};

/// The time allowed for a reported payment to appear on a statement. Also the default timeout for a bank response.
const RESPONSE_TIMEOUT: i64 = 5 * DAY;
/// The maximum number of automatic retries of a payout.
const MAX_REROUTINGS: usize = 3;

impl ApplyContext<'_, '_> {
    pub(super) fn set_status(&self, attempt: &mut Attempt, status: Status) {
        if self.asserts_invariants() {
            invariants::assert_transition(attempt, status);
        }
        (attempt.status, attempt.since) = (status, self.now);
    }

    /// Writes an attempt. A finished attempt keeps a due time while a statement line for it is outstanding.
    pub(super) fn save(&self, attempt: &mut Attempt) -> Result<(), SqlError> {
        let (is_debited, is_credited) = (attempt.is(Mark::Debited), attempt.is(Mark::Credited));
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
    pub(super) fn hear(&mut self, attempt: Attempt, news: &News) -> Result<bool, SqlError> {
        self.hear_and_mark(attempt, news, None)
    }

    /// Applies a bank status from a statement, recording the line with `mark`.
    pub(super) fn hear_and_mark(
        &mut self,
        mut attempt: Attempt,
        news: &News,
        mark: Option<Mark>,
    ) -> Result<bool, SqlError> {
        // The bank reported on the attempt, so it has received the file.
        if let (Status::Batched, Some(file)) = (attempt.status, attempt.file) {
            self.hand_over(&mut store::file(self.tables(), file)?)?;
            attempt = store::attempt(self.tables(), attempt.id)?.unwrap_or(attempt);
        }
        let before = (attempt.status, attempt.marks);
        mark.into_iter().for_each(|mark| attempt.mark(mark));
        if matches!(news, News::Returned(_)) {
            attempt.mark(Mark::CameBack);
        }
        self.learn(&mut attempt, news)?;
        let is_new = (attempt.status, attempt.marks) != before;
        if is_new {
            self.save(&mut attempt)?;
        }
        Ok(is_new)
    }

    fn learn(&mut self, it: &mut Attempt, news: &News) -> Result<(), SqlError> {
        if self.apply_planted_bug(it, news)? {
            return Ok(());
        }
        match (it.status, news) {
            (
                status,
                News::Rejected(Refused {
                    cause: Cause::Duplicate,
                    reason,
                }),
            ) if !planted!(self.mutant, DuplicateFails) => {
                let is_open = status < Status::Settled;
                let text = || {
                    format!(
                        "the bank refuses {} as a duplicate ({reason}). Ask whether it pays the first one, and `resolve` it if not",
                        it.end_to_end()
                    )
                };
                is_open.then(text).map(|text| self.find(text)).transpose()?;
            }
            (status, _) if status < Status::Settled => self.advance(it, news)?,
            (Status::Settled, News::Credited) => it.mark(Mark::Confirmed),
            (Status::Settled, News::Rejected(refused)) if it.is(Mark::Confirmed) => {
                self.find(format!(
                    "the bank has confirmed {} and also rejects it ({}). Ask it which is true",
                    it.end_to_end(),
                    refused.reason
                ))?;
            }
            (Status::Settled, News::Rejected(refused)) if self.course.has_checks => {
                self.dispute(it, refused)?
            }
            (Status::Settled, News::Rejected(refused)) => {
                self.book(it, Step::Return)?;
                self.book(it, Step::FeeBack)?;
                self.end(it, Status::Failed, refused)?;
            }
            (Status::Settled, News::Returned(refused)) => self.take_return(it, refused)?,
            (Status::Settled, _) => {}
            (_, News::Rejected(_) | News::Returned(_)) if it.is(Mark::EndedHere) => {
                it.unmark(Mark::EndedHere)
            }
            (_, News::Settled | News::Credited) if it.is(Mark::EndedHere) => self.revive(it)?,
            (status, _) if it.is(Mark::EndedHere) => {
                self.find(format!("the bank says that it has {}, which is {status} here. Make sure that it will not pay it", it.end_to_end()))?;
            }
            (status, News::Rejected(refused) | News::Returned(refused))
                if !it.is(Mark::Explained) && refused.reason.code.is_some() =>
            {
                self.end(it, status, refused)?;
            }
            (_, News::Settled | News::Credited)
                if !it.is(Mark::Posted) && !it.is(Mark::Contradicted) =>
            {
                it.mark(Mark::Contradicted);
                self.doubt(it)?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Books the return of a settled attempt. A return without a different reason confirms an earlier rejection.
    fn take_return(&mut self, it: &mut Attempt, refused: &Refused) -> Result<(), SqlError> {
        self.book(it, Step::Return)?;

        let code = &refused.reason.code;
        let rejection = it.more.rejection.take();
        let Some(reason) = rejection.filter(|reason| code.is_none() || *code == reason.code) else {
            return self.end(it, Status::Returned, refused);
        };
        self.book(it, Step::FeeBack)?;
        let cause = Cause::Other;
        self.end(it, Status::Failed, &Refused { reason, cause })
    }

    /// Holds a payout's later attempts if an earlier one may have been paid, and records a finding.
    pub(super) fn doubt(&mut self, it: &Attempt) -> Result<(), SqlError> {
        if !it.is_in_doubt() || !it.status.is_unpaid() {
            return Ok(());
        }
        let (name, status) = (it.end_to_end(), it.status);
        let mut text = format!(
            "{name} is {status}, and the bank also reports it as paid. Unless the money comes back, ask the bank, and `resolve` {name}"
        );
        for mut other in store::attempts_of(self.tables(), it.place())?
            .into_iter()
            .filter(|other| other.id > it.id && !other.status.is_unpaid())
        {
            if other.status < Status::Batched {
                other.needs = other.needs.max(1);
                other.more.approvals.clear();
                // The approval required here also waives this hold in the check.
                if self.course.has_checks {
                    other.more.holds.push(Hold::OutstandingDebit);
                }
                let status = other.status.min(Status::AwaitingApproval);
                self.set_status(&mut other, status);
                other.update(self.change)?;
            }
            text += &format!(". {} is {}", other.end_to_end(), other.status);
        }
        self.find(text)
    }

    /// Applies a bank status to an unfinished attempt. After a restore, the tables may still show that attempt as
    /// unsent.
    fn advance(&mut self, it: &mut Attempt, news: &News) -> Result<(), SqlError> {
        if it.status < Status::Sent {
            self.set_status(it, Status::Sent);
            (it.needs, it.due) = (0, Some(self.now + RESPONSE_TIMEOUT));
        }
        match news {
            News::Received => {}
            News::Accepted if it.status == Status::Accepted => {}
            News::Accepted => self.set_status(it, Status::Accepted),
            News::Rejected(refused) => {
                self.book(it, Step::Void)?;
                self.end(it, Status::Failed, refused)?;
            }
            News::Settled | News::Credited | News::Returned(_) => {
                self.book(it, Step::Post)?;
                self.book(it, Step::Fee)?;
                it.mark(Mark::Posted);
                self.set_status(it, Status::Settled);
                self.learn(it, news)?;
            }
        }
        Ok(())
    }

    /// Ends an attempt that the bank rejected or returned. Depending on the reason, blocks the account or reroutes the
    /// payout.
    fn end(&mut self, it: &mut Attempt, status: Status, refused: &Refused) -> Result<(), SqlError> {
        // A client that has already seen the failure may have paid by other means.
        let may_go_on = !it.status.is_unpaid()
            && !it.is_in_doubt()
            && it.is(Mark::Counts)
            && it.more.recall.is_none();
        self.set_status(it, status);
        it.more.reason = Some(refused.reason.clone());
        if refused.reason.code.is_some() {
            it.mark(Mark::Explained);
        }
        match refused.cause {
            Cause::Account => self.block_account(it, &refused.reason),
            Cause::Rail | Cause::Timing if may_go_on => {
                let ordered = store::ordered(self.tables(), it.place())?;
                self.reroute(it, &ordered, refused.cause)
            }
            _ => Ok(()),
        }
    }

    pub(super) fn block_account(&self, it: &Attempt, reason: &Reason) -> Result<(), SqlError> {
        let id = it.payee(&store::ordered(self.tables(), it.place())?).key();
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
        it: &mut Attempt,
        ordered: &store::Ordered,
        cause: Cause,
    ) -> Result<(), SqlError> {
        let attempts = store::attempts_of(self.tables(), it.place())?;
        let others = || attempts.iter().filter(|other| other.id != it.id);
        let mut avoided: Vec<&str> = others()
            .filter(|other| other.status == Status::Rerouted)
            .map(|other| other.rail.as_str())
            .collect();
        let number = attempts.len() as i64 + 1;
        if avoided.len() >= MAX_REROUTINGS
            || number == SPAN
            || others().any(|other| !other.status.is_unpaid())
        {
            return Ok(());
        }
        match cause {
            Cause::Rail => avoided.push(&it.rail),
            _ => avoided.retain(|rail| *rail != it.rail),
        }
        let spec = PayoutSpec {
            arrive_by: None,
            ..ordered.spec.clone()
        };
        let Ok(plan) = separated(
            self.planner
                .route(&spec, it.payee(ordered).clone(), &avoided),
        )?
        else {
            return Ok(());
        };
        self.set_status(it, Status::Rerouted);
        it.unmark(Mark::Counts);
        self.save(it)?;
        self.begin(
            it.place() * SPAN + number,
            (it.code.clone(), it.source.clone()),
            &spec,
            plan,
        )
    }

    /// Ends an attempt without a bank response, and releases its reservation.
    pub(super) fn end_here(
        &mut self,
        it: &mut Attempt,
        status: Status,
        reason: Option<Reason>,
    ) -> Result<(), SqlError> {
        self.book(it, Step::Void)?;
        self.give_up(it, status, reason)
    }

    /// Ends an attempt that has no reservation, without a bank response.
    pub(super) fn give_up(
        &mut self,
        it: &mut Attempt,
        status: Status,
        reason: Option<Reason>,
    ) -> Result<(), SqlError> {
        self.set_status(it, status);
        it.mark(Mark::EndedHere);
        (it.needs, it.more.reason) = (0, reason);
        self.save(it)
    }

    /// Settles an attempt that the bank paid after it had ended as unpaid, and cancels a later attempt if possible.
    pub(super) fn revive(&mut self, it: &mut Attempt) -> Result<(), SqlError> {
        let mut text = format!(
            "the bank has paid {}, which was {} here. It is settled now",
            it.end_to_end(),
            it.status
        );
        self.book(it, Step::Late)?;
        self.set_status(it, Status::Settled);
        [Mark::EndedHere, Mark::Contradicted]
            .into_iter()
            .for_each(|mark| it.unmark(mark));
        it.more.reason = None;
        [Mark::Counts, Mark::Confirmed, Mark::Posted]
            .into_iter()
            .for_each(|mark| it.mark(mark));
        for mut other in store::attempts_of(self.tables(), it.place())?
            .into_iter()
            .filter(|other| other.id != it.id)
        {
            other.unmark(Mark::Counts);
            if other.status < Status::Batched {
                self.end_here(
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
        self.find(text)
    }

    /// Settles ACH payouts whose settlement day has passed, since ACH reports only failures.
    pub(super) fn end_silence(&mut self) -> Applied<Done> {
        let is_planted = planted!(self.mutant, SilenceIsFailure);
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
            let news = match is_ach {
                true => News::Settled,
                false => News::Rejected(Refused {
                    cause: Cause::Rail,
                    ..Refused::default()
                }),
            };
            let sql = select_attempts!(
                "WHERE a.status IN (4, 5) AND a.rail = ?1 AND a.due <= ?2 ORDER BY a.status, a.due, a.id LIMIT ?3"
            );
            for attempt in self.tables().all(
                sql,
                params![rail, self.now, (AT_ONCE - count) as i64],
                Attempt::from_row,
            )? {
                count += usize::from(self.hear(attempt, &news)?);
            }
        }
        Ok(Done::counted(count))
    }
}
