//! Posting, voiding and expiry of reservations.

use crate::{
    Account, CreateResult, Found, History, Ledger, MAX_RESULTS, Outcome, Transfer, TransferStatus,
    account::reject, batch::Creation,
};

/// Flags of which a posting or voiding transfer has exactly one.
const KINDS: u16 = Transfer::ALL_FLAGS & !(Transfer::LINKED | Transfer::IMPORTED);

impl<H: History> Ledger<H> {
    /// Posts or voids a reservation.
    pub(crate) fn end_pending(&mut self, now: u64, new: &Transfer) -> Creation<TransferStatus> {
        reject! { TransferStatus:
            (new.flags & KINDS).count_ones() > 1 => FlagsAreMutuallyExclusive,
            new.pending_id == 0 => PendingIdMustNotBeZero,
            new.pending_id == u128::MAX => PendingIdMustNotBeIntMax,
            new.pending_id == new.id => PendingIdMustBeDifferent,
            new.timeout != 0 => TimeoutReservedForPendingTransfer,
        }
        // A reservation that is not open is still looked up, because the status must say how it ended.
        let (pending, outcome) = match self.reservations.get(new.pending_id) {
            Some(open) => (*open, None),
            None => match self.find_transfer(new.pending_id) {
                Found::Transfer(pending) => (pending, self.outcome(pending.id)),
                _ => return Err(TransferStatus::PendingTransferNotFound),
            },
        };
        let is_void = new.has(Transfer::VOID_PENDING_TRANSFER);
        let new = new.completed(&pending);
        reject! { TransferStatus:
            !pending.has(Transfer::PENDING) => PendingTransferNotPending,
            new.debit_account_id != pending.debit_account_id => PendingTransferHasDifferentDebitAccountId,
            new.credit_account_id != pending.credit_account_id => PendingTransferHasDifferentCreditAccountId,
            new.ledger != pending.ledger => PendingTransferHasDifferentLedger,
            new.code != pending.code => PendingTransferHasDifferentCode,
            new.amount > pending.amount => ExceedsPendingTransferAmount,
            is_void && new.amount < pending.amount => PendingTransferHasDifferentAmount,
            outcome == Some(Outcome::Posted) => PendingTransferAlreadyPosted,
            outcome == Some(Outcome::Voided) => PendingTransferAlreadyVoided,
            outcome == Some(Outcome::Expired) => PendingTransferExpired,
            // The deadline decides, even if `expire` has not released the reservation yet.
            pending.expires_at().is_some_and(|time| time <= now) => PendingTransferExpired,
            new.has(Transfer::IMPORTED) && self.regresses(&new) => ImportedEventTimestampMustNotRegress,
        }
        // A void must work on a closed account: voiding the closing transfer is what reopens it.
        if !is_void {
            let is_closed = |id| {
                self.accounts
                    .get(id)
                    .is_some_and(|account| account.has(Account::CLOSED))
            };
            reject! { TransferStatus:
                is_closed(pending.debit_account_id) => DebitAccountAlreadyClosed,
                is_closed(pending.credit_account_id) => CreditAccountAlreadyClosed,
            }
        }
        let timestamp = new.time(now);
        let posted = if is_void { 0 } else { new.amount };
        self.release(&pending, posted, Transfer { timestamp, ..new }, timestamp);
        Ok(CreateResult {
            timestamp,
            status: TransferStatus::Created,
        })
    }

    /// Returns the time at which the next reservation expires, if any.
    pub fn next_expiry(&self) -> Option<u64> {
        self.reservations.next_due().map(|(time, _)| time)
    }

    /// Expires the reservations that are due at `clock`, and returns their count.
    ///
    /// Expires at most [`MAX_RESULTS`] per call. While more are due, [`next_expiry`](Ledger::next_expiry) stays in the
    /// past.
    pub fn expire(&mut self, clock: u64) -> usize {
        let start = self.request_time(clock, 0);
        let count = self.reservations.count_due(start, MAX_RESULTS);
        // Each expiry is an event in the history, and needs a timestamp of its own.
        for timestamp in (start + 1..).take(count) {
            let (_, id) = self.reservations.next_due().expect("it was counted");
            let pending = *self
                .reservations
                .get(id)
                .expect("only open reservations are due");
            self.release(&pending, 0, pending, timestamp);
            self.last_timestamp = timestamp;
        }
        self.accounts.assert_balanced();
        count
    }

    /// Subtracts a reservation from the pending balances, posts `posted`, and records `reason`: a transfer, or the
    /// expired reservation itself.
    fn release(&mut self, pending: &Transfer, posted: u128, reason: Transfer, timestamp: u64) {
        debug_assert!(
            posted <= pending.amount,
            "at most the reserved amount is posted: {posted} of {pending:?}"
        );
        let positions = [pending.debit_account_id, pending.credit_account_id];
        let positions = positions.map(|id| self.accounts.position(id).expect("accounts never go"));
        let rest = |sum: u128| {
            let rest = sum.checked_sub(pending.amount);
            rest.expect("an open reservation is a part of the pending sums")
        };
        self.update_account(positions[0], |debit| {
            debit.debits_pending = rest(debit.debits_pending);
            // This cannot overflow: `posted` is at most the reserved amount, and `check_amount` has bounded the sum of
            // pending and posted.
            debit.debits_posted += posted;
            if pending.has(Transfer::CLOSING_DEBIT) {
                debit.flags &= !Account::CLOSED;
            }
        });
        self.update_account(positions[1], |credit| {
            credit.credits_pending = rest(credit.credits_pending);
            credit.credits_posted += posted;
            if pending.has(Transfer::CLOSING_CREDIT) {
                credit.flags &= !Account::CLOSED;
            }
        });
        self.close_reservation(pending.id);
        self.record(positions, reason, timestamp);
    }
}

impl Transfer {
    /// Returns a posting or voiding transfer with its unset fields filled in from `pending`.
    pub(crate) fn completed(&self, pending: &Transfer) -> Transfer {
        fn or<T: Default + PartialEq>(value: T, other: T) -> T {
            if value == T::default() { other } else { value }
        }
        // The value that means "the whole amount". It is not 0 for a post, where 0 posts nothing.
        let all = if self.has(Transfer::VOID_PENDING_TRANSFER) {
            0
        } else {
            u128::MAX
        };
        Transfer {
            debit_account_id: or(self.debit_account_id, pending.debit_account_id),
            credit_account_id: or(self.credit_account_id, pending.credit_account_id),
            amount: if self.amount == all {
                pending.amount
            } else {
                self.amount
            },
            user_data_128: or(self.user_data_128, pending.user_data_128),
            user_data_64: or(self.user_data_64, pending.user_data_64),
            user_data_32: or(self.user_data_32, pending.user_data_32),
            ledger: or(self.ledger, pending.ledger),
            code: or(self.code, pending.code),
            ..*self
        }
    }
}
