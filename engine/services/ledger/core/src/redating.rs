//! Moves the accounts and events that a wrong clock has dated in the future back to the present.

use crate::{Account, Balances, Event, History, Ledger, MAX_TIMESTAMP, Transfer};
use std::collections::BTreeMap;

/// The number of events that are counted at once.
const PAGE: usize = 1 << 13;

/// A copy of a ledger in progress. The accounts and events that are later than a given time keep their order, and get
/// consecutive timestamps that end at that time. Everything else is unchanged.
///
/// Pass each of [`next_events`](Self::next_events) through [`redate`](Self::redate) into a new history, then call
/// [`finish`](Self::finish).
#[derive(Debug)]
pub struct Redating {
    /// The number of accounts that get a new timestamp.
    pub future_accounts: usize,
    /// The number of transfers and expiries that get a new timestamp.
    pub future_events: usize,
    time: u64,
    /// The last timestamp that was assigned.
    assigned: u64,
    /// The original timestamp of the last event that was copied.
    copied: u64,
    newest_transfer: u64,
    accounts: Vec<Account>,
    /// The index of the first account that is still in the future.
    next_account: usize,
    /// The reservations that are open after the copied events, with their new timestamps.
    open: BTreeMap<u128, Transfer>,
    /// The sums of the copied events, by account number.
    balances: Vec<Balances>,
}

impl Redating {
    /// Returns `None` if one of the timestamps that would be assigned is in use.
    pub fn new<H: History>(ledger: &Ledger<H>, time: u64) -> Option<Redating> {
        let accounts = ledger.accounts.all().to_vec();
        let next_account = accounts.partition_point(|account| account.timestamp <= time);
        let future_accounts = accounts.len() - next_account;
        let future_events = count_after(&ledger.history, time);

        let assigned = time.checked_sub((future_accounts + future_events) as u64)?;
        let last_account = accounts[..next_account].last();
        // The new timestamps are `assigned + 1..=time`. A record that is already in that range would share one.
        if last_account.is_some_and(|account| account.timestamp > assigned)
            || count_after(&ledger.history, assigned) > future_events
        {
            return None;
        }

        Some(Redating {
            future_accounts,
            future_events,
            time,
            assigned,
            copied: 0,
            newest_transfer: 0,
            balances: vec![Balances::default(); accounts.len()],
            accounts,
            next_account,
            open: BTreeMap::new(),
        })
    }

    /// Returns the ids of all accounts, by number.
    pub fn account_ids(&self) -> impl Iterator<Item = u128> {
        self.accounts.iter().map(|account| account.id)
    }

    /// Returns the next `limit` events of the original, or none at the end.
    pub fn next_events(&self, history: &impl History, limit: usize) -> Vec<Event> {
        let mut events = Vec::new();
        let times = self.copied + 1..=MAX_TIMESTAMP;
        history.events(times, limit, &mut |event| events.push(*event));
        events
    }

    /// Returns the next event with its new timestamp.
    pub fn redate(&mut self, mut event: Event) -> Event {
        assert!(event.timestamp > self.copied, "events must be in order");
        let is_expiry = event.is_expiry();
        self.copied = event.timestamp;
        if event.timestamp > self.time {
            // Accounts and events share one sequence, so that each account stays older than its transfers.
            self.redate_accounts_until(event.timestamp);
            self.assigned += 1;
            event.timestamp = self.assigned;
        }

        let transfer = &mut event.transfer;
        let mut reserved = 0;
        let mut released = 0;
        let mut posted = 0;
        if is_expiry {
            let pending = self.close(transfer.id);
            // An expiry carries its reservation, whose timestamp may have changed too.
            transfer.timestamp = pending.timestamp;
            released = pending.amount;
        } else {
            transfer.timestamp = event.timestamp;
            self.newest_transfer = event.timestamp;
            if transfer.pending_id != 0 {
                released = self.close(transfer.pending_id).amount;
            }
            if transfer.has(Transfer::PENDING) {
                self.open.insert(transfer.id, *transfer);
                reserved = transfer.amount;
            } else if !transfer.has(Transfer::VOID_PENDING_TRANSFER) {
                posted = transfer.amount;
            }
        }

        // Expiries and imported transfers can be in another order than the one in which they were applied.
        let pending = |sum: u128| sum.wrapping_add(reserved).wrapping_sub(released);
        let debit = &mut self.balances[event.debit_account_number as usize];
        debit.debits_pending = pending(debit.debits_pending);
        debit.debits_posted += posted;
        let credit = &mut self.balances[event.credit_account_number as usize];
        credit.credits_pending = pending(credit.credits_pending);
        credit.credits_posted += posted;
        event
    }

    /// Returns the copy of `original`, whose new history is `history`.
    ///
    /// # Panics
    /// Panics if the copied events do not add up to the original's balances and open reservations.
    pub fn finish<H: History, G: History>(mut self, original: &Ledger<H>, history: G) -> Ledger<G> {
        self.redate_accounts_until(MAX_TIMESTAMP);
        assert_eq!(self.assigned, self.time, "each record is re-dated once");
        let balances = original.accounts.all().iter().map(Balances::of);
        assert!(
            balances.eq(self.balances),
            "re-dating must not change a balance"
        );
        let undated = |transfer: &Transfer| Transfer {
            timestamp: 0,
            ..*transfer
        };
        let reservations = original.reservations.iter().map(undated);
        assert!(
            reservations.eq(self.open.values().map(undated)),
            "re-dating must not change the open reservations"
        );

        let mut ledger = Ledger {
            limits: original.limits.clone(),
            last_timestamp: original.last_timestamp.min(self.time),
            newest_transfer: self.newest_transfer,
            ..Ledger::new(history)
        };
        for account in self.accounts {
            ledger.accounts.add(account);
        }
        ledger.accounts.finish();
        ledger.accounts.assert_balanced();
        for transfer in self.open.into_values() {
            ledger.reservations.open(transfer);
        }
        ledger
    }

    fn close(&mut self, id: u128) -> Transfer {
        let pending = self.open.remove(&id);
        pending.expect("only an open reservation ends")
    }

    fn redate_accounts_until(&mut self, timestamp: u64) {
        while let Some(account) = self.accounts.get_mut(self.next_account)
            && account.timestamp <= timestamp
        {
            self.assigned += 1;
            account.timestamp = self.assigned;
            self.next_account += 1;
        }
    }
}

/// Counts the events that are later than `time`.
fn count_after(history: &impl History, mut time: u64) -> usize {
    let mut count = 0;
    loop {
        let before = count;
        history.events(time + 1..=MAX_TIMESTAMP, PAGE, &mut |event| {
            time = event.timestamp;
            count += 1;
        });
        if count == before {
            return count;
        }
    }
}
