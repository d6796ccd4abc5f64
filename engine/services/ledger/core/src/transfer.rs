//! Validation of new transfers, in order of precedence, and their effect on accounts.

use crate::{
    Account, CreateResult, Found, History, Ledger, MAX_TIMESTAMP, Transfer, TransferStatus,
    account::reject, batch::Creation,
};
use holdfast_planted::planted;

impl TransferStatus {
    /// Returns whether the error is transient. Such a failure burns the id; otherwise a duplicated request could fail
    /// first and succeed later.
    pub(crate) fn burns_id(self) -> bool {
        matches!(
            self,
            TransferStatus::DebitAccountNotFound
                | TransferStatus::CreditAccountNotFound
                | TransferStatus::PendingTransferNotFound
                | TransferStatus::ExceedsCredits
                | TransferStatus::ExceedsDebits
                | TransferStatus::DebitAccountAlreadyClosed
                | TransferStatus::CreditAccountAlreadyClosed
        )
    }
}

impl<H: History> Ledger<H> {
    #[inline]
    pub(crate) fn create_transfer(&mut self, now: u64, new: &Transfer) -> Creation<TransferStatus> {
        reject! { TransferStatus:
            new.has(!Transfer::ALL_FLAGS) => ReservedFlag,
            new.id == 0 => IdMustNotBeZero,
            new.id == u128::MAX => IdMustNotBeIntMax,
        }
        // Before any check that depends on the state: a retry must report `Exists`, even if the transfer would now be
        // rejected.
        match self.find_transfer(new.id) {
            Found::Nothing => {}
            Found::Burnt => return Err(TransferStatus::IdAlreadyFailed),
            Found::Transfer(old) => return self.compare(&old, new),
        }
        if new.has(Transfer::POST_PENDING_TRANSFER | Transfer::VOID_PENDING_TRANSFER) {
            self.end_pending(now, new)
        } else {
            self.begin(now, new)
        }
    }

    /// Returns whether a transfer with the same id and matching fields exists.
    pub fn has_transfer(&self, transfer: &Transfer) -> bool {
        match self.find_transfer(transfer.id) {
            Found::Transfer(old) => self.compare(&old, transfer).is_ok(),
            Found::Nothing | Found::Burnt => false,
        }
    }

    /// Compares a new transfer with the existing transfer that has the same id.
    fn compare(&self, old: &Transfer, new: &Transfer) -> Creation<TransferStatus> {
        let mut new = *new;
        // The stored transfer has its unset fields filled in from the reservation, so the retry needs the same.
        if old.flags == new.flags && old.pending_id == new.pending_id && old.pending_id != 0 {
            let Found::Transfer(pending) = self.find_transfer(old.pending_id) else {
                // The history is unreadable, so its owner will discard the ledger.
                return Err(TransferStatus::PendingTransferNotFound);
            };
            new = new.completed(&pending);
        }
        // A balancing transfer is stored with the amount that it moved, which may be less than was requested.
        let has_other_amount = if new.has(Transfer::BALANCING_DEBIT | Transfer::BALANCING_CREDIT) {
            new.amount < old.amount
        } else {
            new.amount != old.amount
        };
        reject! { TransferStatus:
            old.flags != new.flags => ExistsWithDifferentFlags,
            old.pending_id != new.pending_id => ExistsWithDifferentPendingId,
            old.timeout != new.timeout => ExistsWithDifferentTimeout,
            old.debit_account_id != new.debit_account_id => ExistsWithDifferentDebitAccountId,
            old.credit_account_id != new.credit_account_id => ExistsWithDifferentCreditAccountId,
            has_other_amount => ExistsWithDifferentAmount,
            old.user_data_128 != new.user_data_128 => ExistsWithDifferentUserData128,
            old.user_data_64 != new.user_data_64 => ExistsWithDifferentUserData64,
            old.user_data_32 != new.user_data_32 => ExistsWithDifferentUserData32,
            old.ledger != new.ledger => ExistsWithDifferentLedger,
            old.code != new.code => ExistsWithDifferentCode,
        }
        Ok(CreateResult {
            timestamp: old.timestamp,
            status: TransferStatus::Exists,
        })
    }

    /// Moves or reserves an amount.
    #[inline]
    fn begin(&mut self, now: u64, new: &Transfer) -> Creation<TransferStatus> {
        check_fields(new)?;
        let debit_position = self.accounts.position(new.debit_account_id);
        let debit_position = debit_position.ok_or(TransferStatus::DebitAccountNotFound)?;
        let credit_position = self.accounts.position(new.credit_account_id);
        let credit_position = credit_position.ok_or(TransferStatus::CreditAccountNotFound)?;
        let debit = self.accounts.at(debit_position);
        let credit = self.accounts.at(credit_position);
        reject! { TransferStatus:
            debit.ledger != credit.ledger && !planted!("credit-ledger-unchecked")
                => AccountsMustHaveTheSameLedger,
            debit.ledger != new.ledger => TransferMustHaveTheSameLedgerAsAccounts,
        }
        if new.has(Transfer::IMPORTED) {
            reject! { TransferStatus:
                self.regresses(new) => ImportedEventTimestampMustNotRegress,
                new.timestamp <= debit.timestamp => ImportedEventTimestampMustPostdateDebitAccount,
                new.timestamp <= credit.timestamp => ImportedEventTimestampMustPostdateCreditAccount,
                new.timeout != 0 => ImportedEventTimeoutMustBeZero,
            }
        }
        reject! { TransferStatus:
            debit.has(Account::CLOSED) => DebitAccountAlreadyClosed,
            credit.has(Account::CLOSED) => CreditAccountAlreadyClosed,
        }
        let amount = balanced(new, debit, credit);
        if planted!("reserved-debits-ignored") {
            let mut unreserved = *debit;
            if debit.has(Account::DEBITS_MUST_NOT_EXCEED_CREDITS) {
                unreserved.debits_pending = 0;
            }
            check_amount(new, amount, now, &unreserved, credit)?;
        } else {
            check_amount(new, amount, now, debit, credit)?;
        }
        if !self.limits.is_empty() {
            self.limits.check(amount, debit, credit)?;
        }
        let timestamp = new.time(now);

        // All checks are above. Outside a chain there is no undo log, so nothing may fail from here on.
        let (pending, posted) = if new.has(Transfer::PENDING) {
            (amount, 0)
        } else {
            (0, amount)
        };
        self.update_account(debit_position, |debit| {
            debit.debits_pending += pending;
            debit.debits_posted += posted;
            if new.has(Transfer::CLOSING_DEBIT) {
                debit.flags |= Account::CLOSED;
            }
        });
        self.update_account(credit_position, |credit| {
            credit.credits_pending += pending;
            credit.credits_posted += posted;
            if new.has(Transfer::CLOSING_CREDIT) {
                credit.flags |= Account::CLOSED;
            }
        });
        let created = Transfer {
            amount,
            timestamp,
            ..*new
        };
        if new.has(Transfer::PENDING) {
            self.open_reservation(created);
        }
        // Last, because the event carries the resulting balances.
        self.record([debit_position, credit_position], created, timestamp);
        Ok(CreateResult {
            timestamp,
            status: TransferStatus::Created,
        })
    }

    /// Returns whether an imported transfer is not newer than all other transfers, or shares its timestamp with another
    /// event.
    pub(crate) fn regresses(&self, new: &Transfer) -> bool {
        let time = new.timestamp;
        time <= self.newest_transfer
            || self.accounts.has_timestamp(time)
            || self.history.has_event_at(time)
    }
}

impl Transfer {
    /// Returns the creation timestamp: its own if imported, otherwise `now`.
    #[inline]
    pub(crate) fn time(&self, now: u64) -> u64 {
        if self.has(Transfer::IMPORTED) {
            self.timestamp
        } else {
            now
        }
    }
}

/// Runs the checks that do not depend on the accounts.
#[inline]
fn check_fields(new: &Transfer) -> Result<(), TransferStatus> {
    let is_pending = new.has(Transfer::PENDING);
    reject! { TransferStatus:
        new.debit_account_id == 0 => DebitAccountIdMustNotBeZero,
        new.debit_account_id == u128::MAX => DebitAccountIdMustNotBeIntMax,
        new.credit_account_id == 0 => CreditAccountIdMustNotBeZero,
        new.credit_account_id == u128::MAX => CreditAccountIdMustNotBeIntMax,
        new.debit_account_id == new.credit_account_id => AccountsMustBeDifferent,
        new.pending_id != 0 => PendingIdMustBeZero,
        new.timeout != 0 && !is_pending => TimeoutReservedForPendingTransfer,
        new.has(Transfer::CLOSING_DEBIT | Transfer::CLOSING_CREDIT) && !is_pending => ClosingTransferMustBePending,
        new.ledger == 0 => LedgerMustNotBeZero,
        new.code == 0 => CodeMustNotBeZero,
    }
    Ok(())
}

/// Returns the amount, capped at the available balance for a balancing transfer.
#[inline]
fn balanced(new: &Transfer, debit: &Account, credit: &Account) -> u128 {
    let mut amount = new.amount;
    if new.has(Transfer::BALANCING_DEBIT) {
        // Reserved debits count as spent, but reserved credits not as received, because they may still be voided.
        let debits = debit.debits_posted + debit.debits_pending;
        amount = amount.min(debit.credits_posted.saturating_sub(debits));
    }
    if new.has(Transfer::BALANCING_CREDIT) {
        let credits = credit.credits_posted + credit.credits_pending;
        amount = amount.min(credit.debits_posted.saturating_sub(credits));
    }
    amount
}

/// Checks that the totals stay within 128 bits and within the accounts' limits.
#[inline]
fn check_amount(
    new: &Transfer,
    amount: u128,
    now: u64,
    debit: &Account,
    credit: &Account,
) -> Result<(), TransferStatus> {
    let overflows = |sum: u128| sum.checked_add(amount).is_none();
    if new.has(Transfer::PENDING) {
        reject! { TransferStatus:
            overflows(debit.debits_pending) => OverflowsDebitsPending,
            overflows(credit.credits_pending) => OverflowsCreditsPending,
        }
    }
    // These sums cannot overflow: all earlier transfers passed the same checks.
    let debits = debit.debits_pending + debit.debits_posted;
    let credits = credit.credits_pending + credit.credits_posted;
    reject! { TransferStatus:
        overflows(debit.debits_posted) => OverflowsDebitsPosted,
        overflows(credit.credits_posted) => OverflowsCreditsPosted,
        overflows(debits) => OverflowsDebits,
        overflows(credits) => OverflowsCredits,
        now + new.duration() > MAX_TIMESTAMP => OverflowsTimeout,
        // Pending debits count against the limit and pending credits do not count towards it. The limit then holds
        // however the reservations end, so posting needs no check.
        debit.has(Account::DEBITS_MUST_NOT_EXCEED_CREDITS) && debits + amount > debit.credits_posted
            => ExceedsCredits,
        credit.has(Account::CREDITS_MUST_NOT_EXCEED_DEBITS) && credits + amount > credit.debits_posted
            => ExceedsDebits,
    }
    Ok(())
}
