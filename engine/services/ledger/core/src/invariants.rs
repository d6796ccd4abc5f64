//! The invariants of a transfer and its two accounts.

use crate::{Account, Transfer};

/// Asserts the invariants after a transfer or an expiry, before the history records it.
#[inline(always)]
pub(crate) fn assert_transfer(transfer: &Transfer, debit: &Account, credit: &Account) {
    assert!(
        debit.id != credit.id && debit.ledger == credit.ledger,
        "a transfer must be between two different accounts of the same ledger: {transfer:?}, {debit:?}, {credit:?}"
    );
    assert!(
        !debit.has(Account::DEBITS_MUST_NOT_EXCEED_CREDITS)
            || debit.debits_pending + debit.debits_posted <= debit.credits_posted,
        "debits must not exceed credits: {transfer:?}, {debit:?}"
    );
    assert!(
        !credit.has(Account::CREDITS_MUST_NOT_EXCEED_DEBITS)
            || credit.credits_pending + credit.credits_posted <= credit.debits_posted,
        "credits must not exceed debits: {transfer:?}, {credit:?}"
    );
}

#[cfg(test)]
mod tests {
    use crate::{Account, Ledger, Memory, Transfer};

    /// Returns a ledger with a limited account to debit and one to credit, after a bug has changed both.
    fn corrupted(
        change_debit: fn(&mut Account),
        change_credit: fn(&mut Account),
    ) -> Ledger<Memory> {
        let account = |id, flags| Account {
            id,
            flags,
            ledger: 1,
            code: 1,
            ..Account::default()
        };
        let accounts = [
            account(1, Account::DEBITS_MUST_NOT_EXCEED_CREDITS),
            account(2, Account::CREDITS_MUST_NOT_EXCEED_DEBITS),
        ];

        let mut ledger = Ledger::new(Memory::default());
        ledger.create_accounts(2, &accounts);
        ledger.update_account(0, change_debit);
        ledger.update_account(1, change_credit);
        ledger
    }

    #[test]
    #[should_panic(expected = "debits minus credits are -5 posted and 0 pending")]
    fn a_credit_without_a_debit_panics() {
        let mut ledger = corrupted(|debit| debit.credits_posted = 5, |_| ());
        ledger.create_transfers(3, &[]);
    }

    #[test]
    #[should_panic(
        expected = "a transfer must be between two different accounts of the same ledger"
    )]
    fn a_transfer_between_ledgers_panics() {
        let mut ledger = corrupted(|_| (), |credit| credit.ledger = 2);
        ledger.record([0, 1], Transfer::default(), 3);
    }

    #[test]
    #[should_panic(expected = "debits must not exceed credits")]
    fn an_overdraft_panics() {
        let mut ledger = corrupted(|debit| debit.debits_pending = 1, |_| ());
        ledger.record([0, 1], Transfer::default(), 3);
    }

    #[test]
    #[should_panic(expected = "credits must not exceed debits")]
    fn excess_credits_panic() {
        let mut ledger = corrupted(|_| (), |credit| credit.credits_posted = 1);
        ledger.record([0, 1], Transfer::default(), 3);
    }

    #[test]
    #[should_panic(expected = "later than every preceding transfer: 3 after 3")]
    fn a_repeated_timestamp_panics() {
        let mut ledger = corrupted(|_| (), |_| ());
        ledger.newest_transfer = 3;
        ledger.record([0, 1], Transfer::default(), 3);
    }
}
