//! Creates ledger entries and applies the ledger's results.

use super::{ApplyContext, invariants};
use crate::{
    command::Done,
    store::{self, Attempt, Book, Entry, Step},
    types::{Reason, Status},
};
use holdfast_money::Currency;
use holdfast_tables::{SqlError, params, rejection::Applied};

pub(super) const INSERT: &str = "INSERT INTO payouts_entries (time, subject, step, debit, credit, amount, currency, attempt) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)";

/// The ledger's reason for rejecting an entry.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LedgerRejection<'a> {
    ExceedsCredits,
    DebitAccountNotFound,
    CreditAccountNotFound,
    LedgerMismatch,
    IdAlreadyFailed,
    AlreadyPosted,
    Other(&'a str),
}

impl<'a> LedgerRejection<'a> {
    /// Decodes the protocol name of a transfer status, which is how the log stores it.
    fn from_name(name: &'a str) -> Self {
        match name {
            "exceeds_credits" => Self::ExceedsCredits,
            "debit_account_not_found" => Self::DebitAccountNotFound,
            "credit_account_not_found" => Self::CreditAccountNotFound,
            "accounts_must_have_the_same_ledger"
            | "transfer_must_have_the_same_ledger_as_accounts" => Self::LedgerMismatch,
            "id_already_failed" => Self::IdAlreadyFailed,
            "pending_transfer_already_posted" => Self::AlreadyPosted,
            other => Self::Other(other),
        }
    }
}

impl ApplyContext<'_, '_> {
    /// Writes the entry for a step of an attempt.
    pub(super) fn book(&self, attempt: &Attempt, step: Step) -> Result<(), SqlError> {
        if super::planted::asserts_invariants() {
            invariants::assert_step(attempt, step);
        }

        let terms = self.terms(&attempt.rail)?;
        let source = attempt.source.as_str();
        let currency = terms.currency.code();
        let transit = Book::Transit.of(&terms.account.id);
        let fees = || Book::Fees.of(currency);
        let (debit, credit, amount) = match step {
            Step::Fee => (transit.as_str(), &*fees(), attempt.fee),
            Step::FeeBack => (&*fees(), source, attempt.fee),
            Step::Return | Step::Withdrawal => (transit.as_str(), source, attempt.amount),
            Step::Late => (source, transit.as_str(), attempt.amount),
            _ => (source, transit.as_str(), attempt.amount + attempt.fee),
        };
        if amount > 0 {
            let sequence = self.change.insert(
                INSERT,
                params![
                    self.now,
                    attempt.end_to_end(),
                    step as i64,
                    debit,
                    credit,
                    amount,
                    currency,
                    attempt.id
                ],
            )?;
            self.date_entry(attempt, step, sequence)?;
        }
        Ok(())
    }

    /// Writes an entry that debits the first account and credits the second. A negative amount reverses the direction.
    pub(super) fn shift(
        &self,
        subject: &str,
        step: Step,
        [first, second]: [&str; 2],
        (amount, currency): (i64, Currency),
    ) -> Result<(), SqlError> {
        let (debit, credit) = if amount < 0 {
            (second, first)
        } else {
            (first, second)
        };
        if amount != 0 {
            self.change.execute(
                INSERT,
                params![
                    self.now,
                    subject,
                    step as i64,
                    debit,
                    credit,
                    amount.abs(),
                    currency.code(),
                    None::<i64>
                ],
            )?;
        }
        Ok(())
    }

    pub(super) fn booked(
        &mut self,
        after: i64,
        through: i64,
        rejected: Vec<(i64, String)>,
    ) -> Applied<Done> {
        // A compare-and-set on the cursor: a duplicate or a stale worker's report must not apply its rejections again.
        if after != self.control.booked {
            return Ok(Done::default());
        }
        self.control.booked = through;
        for (sequence, status) in rejected {
            self.change.execute(
                "UPDATE payouts_entries SET is_refused = 1 WHERE sequence = ?1",
                [sequence],
            )?;
            for entry in store::entries(self.tables(), sequence - 1, 1)? {
                self.record_rejection(&entry, LedgerRejection::from_name(&status))?;
            }
        }
        // After the rejections, which have failed their attempts. Those still in `Created` therefore have a
        // reservation.
        let confirmed = "UPDATE payouts_attempts SET status = iif(needs > 0, ?4, ?5), since = ?3 \
                         WHERE id IN (SELECT attempt FROM payouts_entries WHERE sequence > ?1 AND sequence <= ?2 AND step = ?6) AND status = ?7";
        let values = [
            after,
            through,
            self.now,
            Status::AwaitingApproval as i64,
            Status::Approved as i64,
            Step::Reserve as i64,
            Status::Created as i64,
        ];
        self.change.execute(confirmed, values)?;
        Ok(Done::counted((through - after) as usize))
    }

    fn record_rejection(
        &mut self,
        entry: &Entry,
        rejection: LedgerRejection<'_>,
    ) -> Result<(), SqlError> {
        let Entry {
            debit,
            credit,
            currency,
            subject,
            ..
        } = entry;
        let amount = currency.show(entry.amount);
        let reason = match rejection {
            LedgerRejection::ExceedsCredits => format!("{debit} does not have {amount}"),
            LedgerRejection::DebitAccountNotFound => format!("the ledger has no account {debit}"),
            LedgerRejection::CreditAccountNotFound => format!("the ledger has no account {credit}"),
            LedgerRejection::LedgerMismatch => format!(
                "{debit} and {credit} must both be in the ledger {}, for {currency}",
                currency.number()
            ),
            LedgerRejection::IdAlreadyFailed => format!(
                "{debit} did not have {amount}, or one of the accounts was missing or closed"
            ),
            LedgerRejection::AlreadyPosted => "pending transfer already posted".to_owned(),
            LedgerRejection::Other(name) => name.replace('_', " "),
        };
        let attempt = entry
            .attempt
            .map(|id| store::attempt(self.tables(), id))
            .transpose()?;
        match (entry.step, attempt.flatten()) {
            (Step::Reserve, Some(mut attempt)) if attempt.status <= Status::Approved => {
                self.end_locally(&mut attempt, Status::Failed, Some(Reason::words(format!("the ledger has refused the reservation: {reason}"))))
            }
            // The attempt was cancelled before the ledger rejected the reservation.
            (Step::Reserve, Some(attempt)) if attempt.status == Status::Cancelled => Ok(()),
            // There was nothing left to release, unless the reservation was posted, which has moved money.
            (Step::Void, _) if rejection != LedgerRejection::AlreadyPosted => Ok(()),
            (step, _) => self.record_finding(format!(
                "the ledger has refused the step `{}` of {subject}: {reason}. Book {amount} by hand, with {debit} as debit and {credit} as credit",
                step.name()
            )),
        }
    }
}
