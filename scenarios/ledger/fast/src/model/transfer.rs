//! The rules of `create_transfers`, in order of precedence.

use super::{Event, MAX_TIMESTAMP, Model, Record, Reservation, SECOND, deadline, reject};
use holdfast_ledger::{Account, Transfer, TransferStatus as S};

const POST: u16 = Transfer::POST_PENDING_TRANSFER;
const VOID: u16 = Transfer::VOID_PENDING_TRANSFER;
const BALANCING: u16 = Transfer::BALANCING_DEBIT | Transfer::BALANCING_CREDIT;
const CLOSING: u16 = Transfer::CLOSING_DEBIT | Transfer::CLOSING_CREDIT;

/// The errors that depend on the current state, after which an id can never be used.
const TRANSIENT: [S; 7] = [
    S::DebitAccountNotFound,
    S::CreditAccountNotFound,
    S::PendingTransferNotFound,
    S::ExceedsCredits,
    S::ExceedsDebits,
    S::DebitAccountAlreadyClosed,
    S::CreditAccountAlreadyClosed,
];

impl Record for Transfer {
    type Status = S;
    const CREATED: S = S::Created;

    fn is_linked(&self) -> bool {
        self.flags & Transfer::LINKED != 0
    }

    fn is_imported(&self) -> bool {
        self.flags & Transfer::IMPORTED != 0
    }

    fn timestamp(&self) -> u64 {
        self.timestamp
    }

    fn create(&self, model: &mut Model, now: u64) -> Result<(S, u64), S> {
        reject(&[
            (self.flags >> 9 != 0, S::ReservedFlag),
            (self.id == 0, S::IdMustNotBeZero),
            (self.id == u128::MAX, S::IdMustNotBeIntMax),
            (model.failed_ids.contains(&self.id), S::IdAlreadyFailed),
        ])?;
        if let Some(old) = model.transfers.get(&self.id) {
            model.compare(self, old)?;
            return Ok((S::Exists, old.timestamp));
        }

        let timestamp = if self.is_imported() {
            self.timestamp
        } else {
            now
        };
        let new = Transfer { timestamp, ..*self };
        let result = if new.flags & (POST | VOID) == 0 {
            model.transfer(new, now)
        } else {
            model.resolve(new, now)
        };
        if result.is_err_and(|status| TRANSIENT.contains(&status)) {
            model.failed_ids.insert(new.id);
        }
        result.map(|()| (S::Created, timestamp))
    }
}

impl Model {
    #[rustfmt::skip]
    fn compare(&self, new: &Transfer, old: &Transfer) -> Result<(), S> {
        reject(&[
            (new.flags != old.flags, S::ExistsWithDifferentFlags),
            (new.pending_id != old.pending_id, S::ExistsWithDifferentPendingId),
            (new.timeout != old.timeout, S::ExistsWithDifferentTimeout),
        ])?;

        let pending = self.transfers.get(&old.pending_id);
        let new = pending.map_or(*new, |pending| inherit(*new, pending));
        // The amount of a balancing transfer is an upper bound.
        let is_same_amount = new.amount == old.amount || (new.flags & BALANCING != 0 && new.amount > old.amount);
        reject(&[
            (new.debit_account_id != old.debit_account_id, S::ExistsWithDifferentDebitAccountId),
            (new.credit_account_id != old.credit_account_id, S::ExistsWithDifferentCreditAccountId),
            (!is_same_amount, S::ExistsWithDifferentAmount),
            (new.user_data_128 != old.user_data_128, S::ExistsWithDifferentUserData128),
            (new.user_data_64 != old.user_data_64, S::ExistsWithDifferentUserData64),
            (new.user_data_32 != old.user_data_32, S::ExistsWithDifferentUserData32),
            (new.ledger != old.ledger, S::ExistsWithDifferentLedger),
            (new.code != old.code, S::ExistsWithDifferentCode),
        ])
    }

    /// Creates a single-phase or pending transfer.
    fn transfer(&mut self, mut new: Transfer, now: u64) -> Result<(), S> {
        let (mut debit, mut credit) = self.check_accounts(&new)?;
        if new.flags & Transfer::BALANCING_DEBIT != 0 {
            let available = debit.credits_posted.saturating_sub(debits(&debit));
            new.amount = new.amount.min(available);
        }
        if new.flags & Transfer::BALANCING_CREDIT != 0 {
            let available = credit.debits_posted.saturating_sub(credits(&credit));
            new.amount = new.amount.min(available);
        }
        check_overflows(&new, &debit, &credit, now)?;

        let is_pending = new.flags & Transfer::PENDING != 0;
        if is_pending {
            debit.debits_pending += new.amount;
            credit.credits_pending += new.amount;
        } else {
            debit.debits_posted += new.amount;
            credit.credits_posted += new.amount;
        }
        self.check_limits(&debit, &credit)?;

        if new.flags & Transfer::CLOSING_DEBIT != 0 {
            debit.flags |= Account::CLOSED;
        }
        if new.flags & Transfer::CLOSING_CREDIT != 0 {
            credit.flags |= Account::CLOSED;
        }
        if is_pending {
            self.reservations.insert(new.id, Reservation::Open);
        }
        self.record(new, None, (debit, credit));
        Ok(())
    }

    /// Returns the debit and credit accounts, if they can take part in the transfer.
    #[rustfmt::skip]
    fn check_accounts(&self, new: &Transfer) -> Result<(Account, Account), S> {
        let is_pending = new.flags & Transfer::PENDING != 0;
        reject(&[
            (new.debit_account_id == 0, S::DebitAccountIdMustNotBeZero),
            (new.debit_account_id == u128::MAX, S::DebitAccountIdMustNotBeIntMax),
            (new.credit_account_id == 0, S::CreditAccountIdMustNotBeZero),
            (new.credit_account_id == u128::MAX, S::CreditAccountIdMustNotBeIntMax),
            (new.debit_account_id == new.credit_account_id, S::AccountsMustBeDifferent),
            (new.pending_id != 0, S::PendingIdMustBeZero),
            (!is_pending && new.timeout != 0, S::TimeoutReservedForPendingTransfer),
            (!is_pending && new.flags & CLOSING != 0, S::ClosingTransferMustBePending),
            (new.ledger == 0, S::LedgerMustNotBeZero),
            (new.code == 0, S::CodeMustNotBeZero),
        ])?;

        let debit = *self.accounts.get(&new.debit_account_id).ok_or(S::DebitAccountNotFound)?;
        let credit = *self.accounts.get(&new.credit_account_id).ok_or(S::CreditAccountNotFound)?;
        let imported = new.is_imported();
        reject(&[
            (debit.ledger != credit.ledger, S::AccountsMustHaveTheSameLedger),
            (new.ledger != debit.ledger, S::TransferMustHaveTheSameLedgerAsAccounts),
            (self.regresses(new), S::ImportedEventTimestampMustNotRegress),
            (imported && new.timestamp <= debit.timestamp, S::ImportedEventTimestampMustPostdateDebitAccount),
            (imported && new.timestamp <= credit.timestamp, S::ImportedEventTimestampMustPostdateCreditAccount),
            (imported && new.timeout != 0, S::ImportedEventTimeoutMustBeZero),
            (debit.flags & Account::CLOSED != 0, S::DebitAccountAlreadyClosed),
            (credit.flags & Account::CLOSED != 0, S::CreditAccountAlreadyClosed),
        ])?;
        Ok((debit, credit))
    }

    fn regresses(&self, new: &Transfer) -> bool {
        new.is_imported()
            && (new.timestamp <= self.newest_transfer() || self.is_timestamp_used(new.timestamp))
    }

    /// Checks the accounts as they would be after a transfer.
    #[rustfmt::skip]
    fn check_limits(&self, debit: &Account, credit: &Account) -> Result<(), S> {
        let lowest = difference(debit.credits_posted, debits(debit));
        let highest = difference(credits(credit), credit.debits_posted);
        reject(&[
            (debit.flags & Account::DEBITS_MUST_NOT_EXCEED_CREDITS != 0 && lowest < 0, S::ExceedsCredits),
            (credit.flags & Account::CREDITS_MUST_NOT_EXCEED_DEBITS != 0 && highest > 0, S::ExceedsDebits),
            (lowest < self.limits(debit.id).0, S::ExceedsCredits),
            (highest > self.limits(credit.id).1, S::ExceedsDebits),
        ])
    }

    /// Posts or voids a pending transfer.
    #[rustfmt::skip]
    fn resolve(&mut self, new: Transfer, now: u64) -> Result<(), S> {
        let is_post = new.flags & POST != 0;
        let is_void = new.flags & VOID != 0;
        let has_other_kind = new.flags & (Transfer::PENDING | BALANCING | CLOSING) != 0;
        reject(&[
            ((is_post && is_void) || has_other_kind, S::FlagsAreMutuallyExclusive),
            (new.pending_id == 0, S::PendingIdMustNotBeZero),
            (new.pending_id == u128::MAX, S::PendingIdMustNotBeIntMax),
            (new.pending_id == new.id, S::PendingIdMustBeDifferent),
            (new.timeout != 0, S::TimeoutReservedForPendingTransfer),
        ])?;

        let pending = *self.transfers.get(&new.pending_id).ok_or(S::PendingTransferNotFound)?;
        let state = self.reservation(pending.id).ok_or(S::PendingTransferNotPending)?;
        let new = inherit(new, &pending);
        let is_closed = |id| self.accounts[&id].flags & Account::CLOSED != 0;
        reject(&[
            (new.debit_account_id != pending.debit_account_id, S::PendingTransferHasDifferentDebitAccountId),
            (new.credit_account_id != pending.credit_account_id, S::PendingTransferHasDifferentCreditAccountId),
            (new.ledger != pending.ledger, S::PendingTransferHasDifferentLedger),
            (new.code != pending.code, S::PendingTransferHasDifferentCode),
            (new.amount > pending.amount, S::ExceedsPendingTransferAmount),
            (is_void && new.amount != pending.amount, S::PendingTransferHasDifferentAmount),
            (state == Reservation::Posted, S::PendingTransferAlreadyPosted),
            (state == Reservation::Voided, S::PendingTransferAlreadyVoided),
            (state == Reservation::Expired, S::PendingTransferExpired),
            (deadline(&pending).is_some_and(|deadline| now >= deadline), S::PendingTransferExpired),
            (self.regresses(&new), S::ImportedEventTimestampMustNotRegress),
            (is_post && is_closed(pending.debit_account_id), S::DebitAccountAlreadyClosed),
            (is_post && is_closed(pending.credit_account_id), S::CreditAccountAlreadyClosed),
        ])?;

        let state = if is_post { Reservation::Posted } else { Reservation::Voided };
        let (mut debit, mut credit) = self.release(&pending, state);
        if is_post {
            debit.debits_posted += new.amount;
            credit.credits_posted += new.amount;
        }
        self.record(new, None, (debit, credit));
        Ok(())
    }

    pub(super) fn release_expired(&mut self, id: u128, timestamp: u64) {
        let pending = self.transfers[&id];
        let accounts = self.release(&pending, Reservation::Expired);
        self.record(pending, Some(timestamp), accounts);
        self.last_timestamp = timestamp;
    }

    /// Ends a reservation. Returns its accounts without it.
    fn release(&mut self, pending: &Transfer, state: Reservation) -> (Account, Account) {
        self.reservations.insert(pending.id, state);
        let mut debit = self.accounts[&pending.debit_account_id];
        let mut credit = self.accounts[&pending.credit_account_id];
        debit.debits_pending -= pending.amount;
        credit.credits_pending -= pending.amount;
        if pending.flags & Transfer::CLOSING_DEBIT != 0 {
            debit.flags &= !Account::CLOSED;
        }
        if pending.flags & Transfer::CLOSING_CREDIT != 0 {
            credit.flags &= !Account::CLOSED;
        }
        (debit, credit)
    }

    fn record(
        &mut self,
        transfer: Transfer,
        expired_at: Option<u64>,
        accounts: (Account, Account),
    ) {
        let (debit, credit) = accounts;
        self.accounts.insert(debit.id, debit);
        self.accounts.insert(credit.id, credit);
        self.transfers.insert(transfer.id, transfer);
        self.events.push(Event {
            timestamp: expired_at.unwrap_or(transfer.timestamp),
            is_expiry: expired_at.is_some(),
            transfer,
            debit,
            credit,
        });
    }
}

#[rustfmt::skip]
fn check_overflows(new: &Transfer, debit: &Account, credit: &Account, now: u64) -> Result<(), S> {
    let is_pending = new.flags & Transfer::PENDING != 0;
    let headroom = u128::MAX - new.amount;
    reject(&[
        (is_pending && debit.debits_pending > headroom, S::OverflowsDebitsPending),
        (is_pending && credit.credits_pending > headroom, S::OverflowsCreditsPending),
        (debit.debits_posted > headroom, S::OverflowsDebitsPosted),
        (credit.credits_posted > headroom, S::OverflowsCreditsPosted),
        (debits(debit) > headroom, S::OverflowsDebits),
        (credits(credit) > headroom, S::OverflowsCredits),
        (u64::from(new.timeout) * SECOND > MAX_TIMESTAMP - now, S::OverflowsTimeout),
    ])
}

/// Fills in the fields that a post or void leaves to its pending transfer.
fn inherit(mut new: Transfer, pending: &Transfer) -> Transfer {
    macro_rules! if_zero {
        ($($field:ident),*) => {$(
            if new.$field == 0 {
                new.$field = pending.$field;
            }
        )*};
    }
    if_zero!(debit_account_id, credit_account_id, ledger, code);
    if_zero!(user_data_128, user_data_64, user_data_32);

    let whole_amount = if new.flags & POST != 0 { u128::MAX } else { 0 };
    if new.amount == whole_amount {
        new.amount = pending.amount;
    }
    new
}

fn debits(account: &Account) -> u128 {
    account.debits_pending + account.debits_posted
}

fn credits(account: &Account) -> u128 {
    account.credits_pending + account.credits_posted
}

/// Returns `left - right`, saturated.
fn difference(left: u128, right: u128) -> i128 {
    let distance = i128::try_from(left.abs_diff(right));
    if left >= right {
        distance.unwrap_or(i128::MAX)
    } else {
        distance.map_or(i128::MIN, |distance| -distance)
    }
}
