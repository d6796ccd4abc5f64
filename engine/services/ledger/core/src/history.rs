//! The trait for everything that grows without end: it need not lie in memory.

use crate::{Account, Query, Transfer};
use std::ops::RangeInclusive;

/// The four sums of an account.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Balances {
    /// Debits that are reserved.
    pub debits_pending: u128,
    /// Debits that are final.
    pub debits_posted: u128,
    /// Credits that are reserved.
    pub credits_pending: u128,
    /// Credits that are final.
    pub credits_posted: u128,
}

impl Balances {
    #[inline]
    pub(crate) fn of(account: &Account) -> Self {
        Balances {
            debits_pending: account.debits_pending,
            debits_posted: account.debits_posted,
            credits_pending: account.credits_pending,
            credits_posted: account.credits_posted,
        }
    }
}

/// A change of balances: a transfer, or the end of a reservation that ran out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Event {
    /// The transfer, or the pending transfer that ran out.
    pub transfer: Transfer,
    /// The debit account's balances right after the event.
    pub debit_account: Balances,
    /// The credit account's balances right after the event.
    pub credit_account: Balances,
    /// The time of the event: the transfer's own, or a later one if it ran out.
    pub timestamp: u64,
    /// The debit account's flags right after the event.
    pub debit_account_flags: u16,
    /// The credit account's flags right after the event.
    pub credit_account_flags: u16,
    /// The number of the debit account: how many were created before it.
    pub debit_account_number: u32,
    /// The number of the credit account.
    pub credit_account_number: u32,
}

impl Event {
    /// The balances of one of its two accounts right after the event.
    pub fn balances_of(&self, account_id: u128) -> Balances {
        match self.transfer.debit_account_id == account_id {
            true => self.debit_account,
            false => self.credit_account,
        }
    }

    /// Tells whether a reservation ran out.
    #[inline]
    pub fn is_expiry(&self) -> bool {
        self.timestamp != self.transfer.timestamp
    }
}

/// The fate of an id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// No transfer has had it.
    Nothing,
    /// It belongs to a transfer.
    Transfer(Transfer),
    /// A transfer with it failed for a reason that may pass. No later one may have it.
    Burnt,
}

/// The end of a reservation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// A transfer made it final.
    Posted,
    /// A transfer gave it up.
    Voided,
    /// It ran out.
    Expired,
}

impl Outcome {
    /// The end that a transfer put to the reservation that it names.
    pub fn of(end: &Transfer) -> Self {
        match end.has(Transfer::POST_PENDING_TRANSFER) {
            true => Outcome::Posted,
            false => Outcome::Voided,
        }
    }
}

/// Keeps all transfers with the balances after them, and answers questions about them.
///
/// Nothing that was added changes or goes. Transfers come in order of time, and so do expiries; an imported transfer may be
/// older than an expiry that came before it. No two events have the same time.
///
/// Its answers decide what the ledger does. So they depend only on what was added. A history that cannot be read answers every
/// question about an id with [`Found::Burnt`], and its owner gives the ledger up: a replica that went on would no longer be equal
/// to the others.
pub trait History {
    /// Adds an account that events can name: the first one has the number 0, the next one 1, and so on.
    fn add_account(&mut self, id: u128);

    /// Adds an event.
    fn append(&mut self, event: &Event);

    /// Adds an id that no transfer has and none may have.
    fn burn(&mut self, id: u128);

    /// Looks for an id.
    fn find(&self, id: u128) -> Found;

    /// The end of the reservation that a pending transfer made; `None` while it is open.
    fn outcome(&self, pending_id: u128) -> Option<Outcome>;

    /// Tells whether there is an event with exactly this time.
    fn has_event_at(&self, timestamp: u64) -> bool;

    /// Shows the transfers that a query asks for, in its order, and no more than its limit. Expiries are not among them.
    fn transfers(&self, query: &Query, show: &mut dyn FnMut(&Event));

    /// Shows the first `limit` events between two times, in order of time.
    fn events(&self, times: RangeInclusive<u64>, limit: usize, show: &mut dyn FnMut(&Event));

    /// A hash of everything that was added. Histories with the same content have the same.
    fn digest(&self) -> u64;

    /// Says which transfers come next: a hint that their ids will be asked for.
    fn expect(&self, _transfers: &[Transfer]) {}
}
