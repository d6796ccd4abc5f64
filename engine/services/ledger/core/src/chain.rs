//! Linked events: the undo log, and the events withheld from the history until the chain succeeds.

use crate::{
    Account, Balances, Event, Found, History, Ledger, Outcome, Transfer,
    invariants::assert_transfer,
};
use holdfast_planted::planted;
use std::collections::BTreeMap;

/// The chain being executed. Empty between batches.
#[derive(Clone, Debug, Default)]
pub(crate) struct Chain {
    is_open: bool,
    /// The number of accounts when the chain started.
    accounts: usize,
    /// The timestamp of the newest transfer when the chain started.
    newest_transfer: u64,
    /// The index and previous state of each changed account.
    changed: Vec<(u32, Account)>,
    reservations: Vec<Reservation>,
    /// The events to append to the history if the chain succeeds.
    events: Vec<Event>,
    /// The index in `events` of each transfer, by id.
    ids: BTreeMap<u128, usize>,
}

#[derive(Clone, Debug)]
enum Reservation {
    Opened(u128),
    Closed(Transfer),
}

impl Chain {
    /// Returns whether no chain is open, and nothing is left to undo or to commit.
    pub(crate) fn is_idle(&self) -> bool {
        !self.is_open
            && self.changed.is_empty()
            && self.reservations.is_empty()
            && self.events.is_empty()
            && self.ids.is_empty()
    }

    #[cold]
    fn add(&mut self, event: Event) {
        self.ids.insert(event.transfer.id, self.events.len());
        self.events.push(event);
    }
}

impl<H: History> Ledger<H> {
    /// Starts a chain.
    pub(crate) fn open_chain(&mut self) {
        debug_assert!(self.chain.is_idle(), "the previous chain must have ended");
        self.chain.is_open = true;
        self.chain.accounts = self.accounts.all().len();
        self.chain.newest_transfer = self.newest_transfer;
    }

    /// Commits a successful chain.
    pub(crate) fn commit_chain(&mut self) {
        self.chain.is_open = false;
        self.chain.changed.clear();
        self.chain.reservations.clear();
        self.chain.ids.clear();
        let mut events = std::mem::take(&mut self.chain.events);
        events.iter().for_each(|event| self.history.append(event));
        events.clear();
        // The empty vector is put back to reuse its allocation.
        self.chain.events = events;
    }

    /// Rolls back a failed chain.
    pub(crate) fn undo_chain(&mut self) {
        self.chain.is_open = false;
        self.chain.events.clear();
        self.chain.ids.clear();
        let skipped = usize::from(planted!("rollback-incomplete"));
        // In reverse, so that an account that changed several times ends at its oldest saved state.
        for (position, account) in self.chain.changed.drain(..).skip(skipped).rev() {
            self.accounts.update(position, |changed| *changed = account);
        }
        // In reverse too: a chain can open and close the same reservation.
        for reservation in self.chain.reservations.drain(..).rev() {
            match reservation {
                Reservation::Opened(id) => _ = self.reservations.close(id),
                Reservation::Closed(transfer) => self.reservations.open(transfer),
            }
        }
        self.accounts.truncate(self.chain.accounts);
        self.newest_transfer = self.chain.newest_transfer;
    }

    /// Records the event that changed two accounts. Inside a chain, it reaches the history only on commit.
    #[inline(always)]
    pub(crate) fn record(&mut self, positions: [u32; 2], transfer: Transfer, timestamp: u64) {
        let debit = self.accounts.at(positions[0]);
        let credit = self.accounts.at(positions[1]);
        assert_transfer(&transfer, debit, credit);
        assert!(
            timestamp > self.newest_transfer,
            "an event must be later than every preceding transfer: {timestamp} after {}",
            self.newest_transfer
        );

        let event = Event {
            transfer,
            debit_account: Balances::of(debit),
            credit_account: Balances::of(credit),
            timestamp,
            debit_account_flags: debit.flags,
            credit_account_flags: credit.flags,
            debit_account_number: positions[0],
            credit_account_number: positions[1],
        };
        // Expiries do not count, so an import may be older than an expiry that has already happened.
        if !event.is_expiry() {
            self.newest_transfer = timestamp;
        }
        if self.chain.is_open {
            self.chain.add(event)
        } else {
            self.history.append(&event)
        }
    }

    #[inline(always)]
    pub(crate) fn update_account(&mut self, position: u32, change: impl FnOnce(&mut Account)) {
        if self.chain.is_open {
            self.chain
                .changed
                .push((position, *self.accounts.at(position)));
        }
        self.accounts.update(position, change);
    }

    pub(crate) fn open_reservation(&mut self, transfer: Transfer) {
        if self.chain.is_open {
            self.chain
                .reservations
                .push(Reservation::Opened(transfer.id));
        }
        self.reservations.open(transfer);
    }

    pub(crate) fn close_reservation(&mut self, id: u128) {
        let transfer = self.reservations.close(id);
        if self.chain.is_open {
            self.chain.reservations.push(Reservation::Closed(transfer));
        }
    }

    /// Looks up a transfer id in the open chain, then in the history.
    #[inline]
    pub(crate) fn find_transfer(&self, id: u128) -> Found {
        let position = self
            .chain
            .is_open
            .then(|| self.chain.ids.get(&id))
            .flatten();
        match position {
            Some(position) => Found::Transfer(self.chain.events[*position].transfer),
            None => self.history.find(id),
        }
    }

    /// Returns how a reservation ended, checking the open chain, then the history.
    pub(crate) fn outcome(&self, pending_id: u128) -> Option<Outcome> {
        let mut transfers = self.chain.events.iter().map(|event| &event.transfer);
        let end = transfers.find(|transfer| transfer.pending_id == pending_id);
        end.map_or_else(
            || self.history.outcome(pending_id),
            |end| Some(Outcome::of(end)),
        )
    }
}
