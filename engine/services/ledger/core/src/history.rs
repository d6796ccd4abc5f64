//! The storage trait for data that grows without bound and need not fit in memory.

use crate::{Account, Query, Transfer};
use std::ops::RangeInclusive;

/// The four balance totals of an account.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Balances {
    /// Pending (reserved) debits.
    pub debits_pending: u128,
    /// Posted debits.
    pub debits_posted: u128,
    /// Pending (reserved) credits.
    pub credits_pending: u128,
    /// Posted credits.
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

/// A balance change: a transfer, or the expiry of a reservation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Event {
    /// The transfer, or the pending transfer that expired.
    pub transfer: Transfer,
    /// The debit account's balances right after the event.
    pub debit_account: Balances,
    /// The credit account's balances right after the event.
    pub credit_account: Balances,
    /// The event's timestamp: the transfer's own, or a later one for an expiry.
    pub timestamp: u64,
    /// The debit account's flags right after the event.
    pub debit_account_flags: u16,
    /// The credit account's flags right after the event.
    pub credit_account_flags: u16,
    /// The number of the debit account: its zero-based index in creation order.
    pub debit_account_number: u32,
    /// The number of the credit account.
    pub credit_account_number: u32,
}

impl Event {
    /// Returns the balances of one of the two accounts right after the event.
    pub fn balances_of(&self, account_id: u128) -> Balances {
        if self.transfer.debit_account_id == account_id {
            self.debit_account
        } else {
            self.credit_account
        }
    }

    /// Returns whether the event is the expiry of a reservation.
    #[inline]
    pub fn is_expiry(&self) -> bool {
        self.timestamp != self.transfer.timestamp
    }
}

/// The result of looking up a transfer id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// The id is unused.
    Nothing,
    /// The id belongs to this transfer.
    Transfer(Transfer),
    /// The id is burnt: a transfer with it failed with a transient error, and it cannot be reused.
    Burnt,
}

/// The way a reservation ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// A transfer posted it.
    Posted,
    /// A transfer voided it.
    Voided,
    /// It expired.
    Expired,
}

impl Outcome {
    /// Returns the outcome that a posting or voiding transfer gives its reservation.
    pub fn of(end: &Transfer) -> Self {
        if end.has(Transfer::POST_PENDING_TRANSFER) {
            Outcome::Posted
        } else {
            Outcome::Voided
        }
    }
}

/// Stores all transfers with the resulting balances, and serves queries on them.
///
/// The history is append-only. Transfers are appended in timestamp order, and so are expiries; an imported transfer may
/// be older than a previously appended expiry. Event timestamps are unique.
///
/// Lookup results determine the ledger's behavior, so they must depend only on what was appended. After a read error, a
/// history returns [`Found::Burnt`] for every id, and its owner must discard the ledger: a replica that continued would
/// diverge from the others.
pub trait History {
    /// Adds an account that events can refer to. Accounts are numbered consecutively from 0.
    fn add_account(&mut self, id: u128);

    /// Adds an event.
    fn append(&mut self, event: &Event);

    /// Marks an unused id as permanently unusable.
    fn burn(&mut self, id: u128);

    /// Looks up a transfer id.
    fn find(&self, id: u128) -> Found;

    /// Returns how a pending transfer ended, or `None` while it is open.
    fn outcome(&self, pending_id: u128) -> Option<Outcome>;

    /// Returns whether an event has exactly this timestamp.
    fn has_event_at(&self, timestamp: u64) -> bool;

    /// Calls `show` for each transfer that matches a query, in its order and up to its limit. Expiries are excluded.
    fn transfers(&self, query: &Query, show: &mut dyn FnMut(&Event));

    /// Calls `show` for the first `limit` events in `times`, in timestamp order.
    fn events(&self, times: RangeInclusive<u64>, limit: usize, show: &mut dyn FnMut(&Event));

    /// Returns a hash of the content. Equal histories have equal digests.
    fn digest(&self) -> u64;

    /// Hints that the ids of these transfers will be looked up next.
    fn expect(&self, _transfers: &[Transfer]) {}
}
