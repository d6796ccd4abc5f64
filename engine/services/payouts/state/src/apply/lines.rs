//! Applies statement lines to attempts.

use super::{
    ApplyContext,
    dates::BankDay,
    invariants,
    matching::{Match, fit},
};
use crate::{
    fact::{BankStatus, Line, Rejection},
    rails::MAX_RECORDS,
    store::{self, Attempt, Mark},
};
use holdfast_tables::{
    SqlError,
    rejection::{Applied, conflict},
};

impl ApplyContext<'_, '_> {
    pub(super) fn read_accounts(&mut self) -> Result<(), SqlError> {
        if self.memo.accounts.is_none() {
            self.memo.accounts = Some(store::records(self.tables(), "", MAX_RECORDS)?);
        }
        Ok(())
    }

    /// Marks the attempts that a mismatched debit refers to, so that none of them is retried. A repeated line
    /// does not undo an operator's decision.
    pub(super) fn suspect(&mut self, line: &Line, is_repeated: bool) -> Result<(), SqlError> {
        for end in line.ends.iter().filter(|_| line.amount < 0) {
            if let Some(mut attempt) = store::attempt_by_end_to_end(self.tables(), end)?
                && !(is_repeated && attempt.is(Mark::Overruled))
            {
                attempt.unmark(Mark::Overruled);
                attempt.mark(Mark::Suspect);
                attempt.update(self.change)?;
                self.doubt(&attempt)?;
            }
        }
        Ok(())
    }

    /// Updates the attempts that a line matches. Returns true if any has changed.
    pub(super) fn update_line_attempts(
        &mut self,
        line: &Line,
        attempts: Vec<Attempt>,
        charges: i64,
    ) -> Result<bool, SqlError> {
        if !line.is_notification {
            invariants::assert_line(&line.id, line.amount, &attempts, charges);
        }

        let (update, mark) = if line.amount < 0 {
            (BankStatus::Settled, Mark::Debited)
        } else {
            (
                BankStatus::Returned(
                    line.returned
                        .clone()
                        .unwrap_or_else(|| Rejection::words("the bank has credited it again")),
                ),
                Mark::Credited,
            )
        };
        let day = if line.amount < 0 {
            BankDay::Debit(line.date.number())
        } else {
            BankDay::Credit(line.date.number())
        };
        let mark = (!line.is_notification).then_some(mark);
        let mut is_new = false;
        for mut attempt in attempts {
            // Only a statement is booked on the bank account, so only its date is final.
            if !line.is_notification {
                self.correct_dates(&attempt, day)?;
                self.keep_debit_day(&mut attempt, day)?;
            }
            is_new |= self.dated(Some(day), |context| {
                context.apply_status_and_mark(attempt, &update, mark)
            })?;
        }
        Ok(is_new)
    }

    /// Matches a line to the file or payouts specified by an operator.
    pub(super) fn named(&mut self, account: &str, line: &Line, names: &[String]) -> Applied<Match> {
        let elsewhere =
            |name: &str| conflict(format!("{name} does not belong to account `{account}`"));
        if let [name] = names
            && let Some(file) = store::file_by_id(self.tables(), name)?
        {
            return if file.account.id == account {
                Ok(self.match_file(&file, line)?)
            } else {
                Err(elsewhere(name))
            };
        }
        let mut attempts = Vec::new();
        for name in names {
            let attempt = store::attempt_by_end_to_end(self.tables(), name)?;
            let attempt = attempt.map_or_else(|| store::find(self.tables(), name), Ok)?;
            if self.terms(&attempt.rail)?.account.id != account {
                return Err(elsewhere(name));
            }
            attempts.push(attempt);
        }
        // The operator has identified a credit as a return, so the bank may have deducted charges.
        Ok(fit(
            attempts,
            &Line {
                returned: Some(line.returned.clone().unwrap_or_default()),
                ..line.clone()
            },
        ))
    }
}
