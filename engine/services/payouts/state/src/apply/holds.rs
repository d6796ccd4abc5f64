//! Holds attempts that fail the [check](crate::check) or have conflicting bank reports.
//!
//! This module has no effect before [`Order::EnableChecks`](crate::command::Order::EnableChecks), so that older
//! replicas and replays of older logs reach the same state.

use super::ApplyContext;
use crate::{
    check::{self, Hold},
    command::{Done, Reservations},
    fact::{BankStatus, Cause, Rejection},
    select_attempts,
    store::{self, Attempt, FileRow, Mark, Ordered, kind},
    types::{Outcome, Reason, Status},
};
use holdfast_planted::planted;
use holdfast_tables::{SqlError, rejection::Applied};
use std::collections::BTreeSet;

/// The maximum number of payouts indexed per bill. The oldest is evicted first.
const MAX_PER_BILL: usize = 16;
/// The number of existing attempts that are indexed when the checks are enabled.
const INDEXED_AT_UPGRADE: i64 = 20_000;
const CLOSED: &str = "its reservation was voided or posted directly in the ledger";

/// The result of the check before an attempt is put into a file.
pub(super) enum Admission {
    Passed,
    /// The attempt is held or has failed.
    Stopped,
    /// The proposer did not look up the reservation, so the attempt waits for the next command.
    Unverified,
}

impl ApplyContext<'_, '_> {
    pub(super) fn enable_checks(&mut self) -> Applied<Done> {
        if std::mem::replace(&mut self.control.has_checks, true) {
            return Ok(Done::default());
        }

        self.index_recent_bills()?;
        Ok(Done::counted(1))
    }

    pub(super) fn index_recent_bills(&self) -> Result<(), SqlError> {
        let sql = select_attempts!("ORDER BY a.id DESC LIMIT ?1");
        let latest = self
            .tables()
            .all(sql, [INDEXED_AT_UPGRADE], Attempt::from_row)?;
        // Oldest first, because each bill's list evicts from the front.
        for attempt in latest.iter().rev() {
            self.index_bill(
                attempt,
                &store::ordered(self.tables(), attempt.payout_row_id())?,
            )?;
        }
        Ok(())
    }

    fn index_bill(&self, attempt: &Attempt, ordered: &Ordered) -> Result<(), SqlError> {
        for key in check::bill_keys(&ordered.spec, attempt.payee(ordered), &self.control) {
            let mut row_ids: Vec<i64> =
                store::note(self.tables(), kind::BILL, &key)?.unwrap_or_default();
            row_ids.retain(|row_id| *row_id != attempt.payout_row_id());
            row_ids.push(attempt.payout_row_id());
            if row_ids.len() > MAX_PER_BILL {
                row_ids.remove(0);
            }
            store::write_note(self.change, kind::BILL, &key, &row_ids)?;
        }
        Ok(())
    }

    /// Checks a new attempt, so that the client sees a hold immediately.
    pub(super) fn check_new(&self, attempt: &mut Attempt) -> Result<(), SqlError> {
        if !self.control.has_checks {
            return Ok(());
        }

        let ordered = store::ordered(self.tables(), attempt.payout_row_id())?;
        let failures = check::failures(self.tables(), attempt, &ordered)?;
        self.hold(attempt, failures)?;
        self.index_bill(attempt, &ordered)
    }

    /// Checks an approved attempt before it is put into a file.
    pub(super) fn admit(
        &mut self,
        mut attempt: Attempt,
        reservations: &Reservations,
    ) -> Result<Admission, SqlError> {
        if !self.control.has_checks {
            return Ok(Admission::Passed);
        }
        let is_closed = reservations.closed.contains(&attempt.id);
        let is_open = reservations.open.contains(&attempt.id) || planted!("sent-unreserved");
        if !is_closed && !is_open {
            return Ok(Admission::Unverified);
        }

        if is_closed {
            // A reservation cannot be reopened. A retry creates a new one.
            let name = attempt.end_to_end();
            self.end_locally(&mut attempt, Status::Failed, Some(Reason::words(CLOSED)))?;
            self.record_finding(format!(
                "{name} was not sent: {CLOSED}. If it is still owed, `engine payouts retry {name}` reserves it again"
            ))?;
            return Ok(Admission::Stopped);
        }

        let ordered = store::ordered(self.tables(), attempt.payout_row_id())?;
        let failures = check::failures(self.tables(), &attempt, &ordered)?;
        Ok(if self.hold(&mut attempt, failures)? {
            Admission::Stopped
        } else {
            Admission::Passed
        })
    }

    /// Checks the attempts of a file before it is handed over. Returns true if none is held.
    pub(super) fn admit_file(
        &self,
        file: &FileRow,
        unreserved: &BTreeSet<i64>,
    ) -> Result<bool, SqlError> {
        if !self.control.has_checks {
            return Ok(true);
        }

        let mut is_on_hold = false;
        for mut attempt in self.attempts_in(file)? {
            // Only attempts that have not left can be held.
            if attempt.status != Status::Batched {
                continue;
            }
            let ordered = store::ordered(self.tables(), attempt.payout_row_id())?;
            let mut failures = check::failures(self.tables(), &attempt, &ordered)?;
            if unreserved.contains(&attempt.id) {
                failures.push((Hold::NotReserved, CLOSED.to_owned()));
            }
            // No early exit, so that the operator sees all holds of the file at once.
            is_on_hold |= self.hold(&mut attempt, failures)?;
        }
        Ok(!is_on_hold)
    }

    /// Holds an attempt for the failures that no operator has waived. Returns true if it is held.
    fn hold(
        &self,
        attempt: &mut Attempt,
        mut failures: Vec<(Hold, String)>,
    ) -> Result<bool, SqlError> {
        // `holds` outlives a release, so a failure that is listed there without the mark has been waived.
        if !attempt.is(Mark::OnHold) {
            failures.retain(|(hold, _)| !attempt.more.holds.contains(hold));
        }
        if failures
            .iter()
            .all(|(hold, _)| attempt.more.holds.contains(hold))
        {
            return Ok(attempt.is(Mark::OnHold));
        }

        let (holds, texts): (Vec<Hold>, Vec<String>) = failures.into_iter().unzip();
        attempt.more.holds.retain(|hold| !holds.contains(hold));
        attempt.more.holds.extend(holds);
        attempt.needs = attempt.needs.max(1);
        // Earlier approvals were given without knowledge of this failure.
        attempt.more.approvals.clear();
        if attempt.status == Status::Approved {
            self.set_status(attempt, Status::AwaitingApproval);
        }
        self.mark_on_hold(attempt, texts.join("; "))?;
        attempt.update(self.change)?;
        Ok(true)
    }

    fn mark_on_hold(&self, attempt: &mut Attempt, reason: String) -> Result<(), SqlError> {
        store::write_note(
            self.change,
            kind::HOLD_REASON,
            &attempt.id.to_string(),
            &reason,
        )?;
        attempt.mark(Mark::OnHold);
        attempt.more.reason = Some(Reason::words(reason));
        Ok(())
    }

    /// Releases an attempt's hold and clears its alarm. The caller must write the attempt.
    pub(super) fn release(&self, attempt: &mut Attempt) -> Result<(), SqlError> {
        if attempt.is(Mark::OnHold) {
            store::delete_note(self.change, kind::HOLD_REASON, &attempt.id.to_string())?;
            attempt.unmark(Mark::OnHold);
            attempt.needs = 0;
            if !attempt.status.is_unpaid() {
                attempt.more.reason = None;
            }
        }
        Ok(())
    }

    /// Records the rejection of a settled attempt. It may apply to a second copy of the file, so the attempt stays
    /// settled and its source is not credited until the funds are returned or an operator resolves it.
    pub(super) fn dispute(
        &self,
        attempt: &mut Attempt,
        rejection: &Rejection,
    ) -> Result<(), SqlError> {
        if rejection.cause == Cause::Account {
            self.block_account(attempt, &rejection.reason)?;
        }
        attempt.more.rejection = Some(rejection.reason.clone());
        let reason = format!(
            "the bank has reported it as paid, and also rejects it ({})",
            rejection.reason
        );
        self.mark_on_hold(attempt, reason)
    }

    /// Resolves a dispute with the outcome given by an operator.
    pub(super) fn end_dispute(
        &mut self,
        mut attempt: Attempt,
        outcome: Outcome,
        reason: Reason,
    ) -> Result<bool, SqlError> {
        if outcome != Outcome::Failed {
            attempt.more.rejection = None;
        }
        if outcome == Outcome::Settled {
            attempt.mark(Mark::Confirmed);
            return self.save(&mut attempt).map(|()| true);
        }

        let day = if outcome == Outcome::Failed && !attempt.is(Mark::Debited) {
            self.cancellation_day(&attempt)?
        } else {
            None
        };
        let cause = Cause::Other;
        let update = BankStatus::Returned(Rejection { reason, cause });
        self.dated(day, |context| context.apply_status(attempt, &update))
    }
}
