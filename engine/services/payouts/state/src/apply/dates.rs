//! Gives ledger entries their accounting dates.
//!
//! The first report of a payment often has no date, and its entry cannot wait for the statement. Such an entry gets the
//! expected date. A booked transfer is immutable, so a statement with another date causes a pair of corrections.

use super::ApplyContext;
use crate::{
    interlock::DAY,
    store::{self, Attempt, Entry, Mark, Step},
    types::FileState,
};
use holdfast_tables::{SqlError, params};

/// The data version from which an unpaid attempt keeps the day of its debit. The log records the version, so every replica
/// switches at the same command.
const DEBIT_DAY_SINCE: u32 = 32;

/// The day on which the bank says that it moved money, in days since 1970.
#[derive(Clone, Copy, Debug)]
pub(super) enum BankDay {
    Debit(i64),
    Credit(i64),
}

impl BankDay {
    fn covers(self, step: Step) -> bool {
        match self {
            BankDay::Debit(_) => matches!(step, Step::Post | Step::Fee | Step::Late),
            BankDay::Credit(_) => matches!(step, Step::Return | Step::FeeBack),
        }
    }
}

impl ApplyContext<'_, '_> {
    pub(super) fn today(&self) -> i64 {
        self.now / DAY
    }

    /// Runs `apply`, and dates the entries that it writes by the bank's day, if there is one.
    pub(super) fn dated<T>(
        &mut self,
        day: Option<BankDay>,
        apply: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let outer = std::mem::replace(&mut self.bank_day, day);
        let result = apply(self);
        self.bank_day = outer;
        result
    }

    /// Records the accounting date of a new entry.
    pub(super) fn date_entry(
        &self,
        attempt: &Attempt,
        step: Step,
        sequence: i64,
    ) -> Result<(), SqlError> {
        // A reservation and its release change no posted balance.
        if !self.control.is_upgraded || matches!(step, Step::Reserve | Step::Void) {
            return Ok(());
        }

        let is_debit = matches!(step, Step::Post | Step::Fee | Step::Late);
        let day = match (self.bank_day, is_debit) {
            (Some(BankDay::Debit(day)), true) | (Some(BankDay::Credit(day)), false) => day,
            // A return also proves the payment, which cannot be later.
            (Some(BankDay::Credit(day)), true) => self.expected_day(attempt)?.min(day),
            (None, true) => self.expected_day(attempt)?,
            (_, false) => self.today(),
        };
        let sql = "INSERT INTO payouts_dates VALUES (?1, ?2, ?3, ?3)";
        self.change
            .execute(sql, [attempt.id, sequence, day])
            .map(drop)
    }

    /// Returns the day on which the bank was to pay an attempt, or today if that is earlier.
    pub(super) fn expected_day(&self, attempt: &Attempt) -> Result<i64, SqlError> {
        let Some(file_id) = attempt.file else {
            return Ok(self.today());
        };
        if let Some((_, day)) = self
            .memo
            .expected_day
            .get()
            .filter(|(id, _)| *id == file_id)
        {
            return Ok(day);
        }

        let file = store::file(self.tables(), file_id)?;
        let mut day = file.date().number();
        // A file that left after its date cannot have been paid before it left.
        if file.state == FileState::HandedOver {
            day = day.max(file.since / DAY);
        }
        let day = day.min(self.today());
        self.memo.expected_day.set(Some((file_id, day)));
        Ok(day)
    }

    /// Returns the day for the entries that cancel a payment which never happened: that of the payment, so that no
    /// period contains it.
    pub(super) fn cancellation_day(&self, attempt: &Attempt) -> Result<Option<BankDay>, SqlError> {
        let entries = self.correctable_entries(attempt)?.into_iter();
        let payment = entries
            .rev()
            .find(|(entry, _)| matches!(entry.step, Step::Post | Step::Late));
        Ok(payment.map(|(_, day)| BankDay::Credit(day)))
    }

    /// Keeps the day of a statement's debit of an unpaid attempt, which has no entry to date until it is resolved.
    pub(super) fn keep_debit_day(
        &self,
        attempt: &mut Attempt,
        stated: BankDay,
    ) -> Result<(), SqlError> {
        if let BankDay::Debit(day) = stated
            && attempt.status.is_unpaid()
            && self.tables().version()? >= DEBIT_DAY_SINCE
        {
            attempt.more.debit_day = Some(day);
        }
        Ok(())
    }

    /// Returns the day for a payment of an attempt that had ended as unpaid.
    pub(super) fn late_payment_day(&self, attempt: &mut Attempt) -> Option<BankDay> {
        let stated = attempt.more.debit_day.take();
        // The line may have been unmatched since.
        let stated = stated.filter(|_| attempt.is(Mark::Debited));
        stated.map(BankDay::Debit).or(self.bank_day)
    }

    /// Excludes the entries written so far from corrections.
    pub(super) fn freeze_dates(&self, attempt: &Attempt) -> Result<(), SqlError> {
        if self.control.is_upgraded {
            let sql = "UPDATE payouts_dates SET effective_day = NULL WHERE attempt = ?1";
            self.change.execute(sql, [attempt.id])?;
        }
        Ok(())
    }

    /// Reads the entries of an attempt that may be corrected, each with its effective day.
    fn correctable_entries(&self, attempt: &Attempt) -> Result<Vec<(Entry, i64)>, SqlError> {
        if !self.control.is_upgraded {
            return Ok(Vec::new());
        }

        let sql = "SELECT e.*, d.effective_day FROM payouts_dates d CROSS JOIN payouts_entries e USING (sequence) \
                   WHERE d.attempt = ?1 AND d.effective_day IS NOT NULL AND NOT e.is_refused ORDER BY d.sequence";
        self.tables().all(sql, [attempt.id], |row| {
            Ok((Entry::from_row(row)?, row.get(10)?))
        })
    }

    /// Moves the earlier entries of a payment or a return to the day of its statement line.
    pub(super) fn correct_dates(&self, attempt: &Attempt, stated: BankDay) -> Result<(), SqlError> {
        let (BankDay::Debit(new_day) | BankDay::Credit(new_day)) = stated;
        for (entry, old_day) in self.correctable_entries(attempt)? {
            if old_day == new_day || !stated.covers(entry.step) {
                continue;
            }

            // A line can be unmatched and replaced by another, so each correction needs transfer ids of its own.
            let sql = "SELECT count(*) FROM payouts_dates WHERE attempt = ?1";
            let count: i64 = self.tables().one(sql, [attempt.id], |row| row.get(0))?;
            let subject = format!("{} {} {count}", entry.subject, entry.step.name());

            // The source is credited first, because it may forbid an overdraft.
            let mut pair = [
                (Step::Unbook, [&entry.credit, &entry.debit], old_day),
                (Step::Rebook, [&entry.debit, &entry.credit], new_day),
            ];
            if entry.credit == attempt.source {
                pair.reverse();
            }
            for (step, [debit, credit], day) in pair {
                let values = params![
                    self.now,
                    subject,
                    step as i64,
                    debit,
                    credit,
                    entry.amount,
                    entry.currency.code(),
                    attempt.id
                ];
                let sequence = self.change.insert(super::booking::INSERT, values)?;
                let sql = "INSERT INTO payouts_dates VALUES (?1, ?2, ?3, NULL)";
                self.change.execute(sql, [attempt.id, sequence, day])?;
            }

            let sql =
                "UPDATE payouts_dates SET effective_day = ?3 WHERE attempt = ?1 AND sequence = ?2";
            self.change
                .execute(sql, [attempt.id, entry.sequence, new_day])?;
        }
        Ok(())
    }
}
