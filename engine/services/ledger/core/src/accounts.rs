//! All accounts, in memory.

use crate::{
    Account, Query, Transfer,
    fields::{Candidates, Fields},
    positions::Positions,
};
use std::hint::black_box;

/// All accounts in timestamp order, and the totals that must balance.
#[derive(Clone, Debug, Default)]
pub(crate) struct Accounts {
    all: Vec<Account>,
    ids: Positions,
    /// Indexes only completed batches, because a failed chain removes its accounts.
    fields: Fields,
    indexed: usize,
    /// Debits minus credits, summed over all accounts.
    differences: Differences,
}

impl Accounts {
    pub(crate) fn heap_bytes(&self) -> usize {
        size_of_val(&*self.all) + self.ids.heap_bytes()
    }

    pub(crate) fn all(&self) -> &[Account] {
        &self.all
    }

    #[inline]
    pub(crate) fn position(&self, id: u128) -> Option<u32> {
        self.ids
            .find(id, |position| self.all[position as usize].id == id)
    }

    /// Prefetches the accounts of `transfers` into the CPU cache.
    ///
    /// Uses two loops so that the loads in each are independent and overlap. Dependent loads would run serially.
    #[inline]
    pub(crate) fn touch(&self, transfers: &[Transfer]) {
        let mut seen = 0;
        for transfer in transfers {
            seen ^= self.ids.touch(transfer.debit_account_id)
                ^ self.ids.touch(transfer.credit_account_id);
        }
        for transfer in transfers {
            for id in [transfer.debit_account_id, transfer.credit_account_id] {
                let account = self.ids.guess(id).map(|position| self.at(position));
                seen ^= account.map_or(0, |account| account.id as u64 ^ u64::from(account.ledger));
            }
        }
        black_box(seen);
    }

    #[inline]
    pub(crate) fn at(&self, position: u32) -> &Account {
        &self.all[position as usize]
    }

    pub(crate) fn get(&self, id: u128) -> Option<&Account> {
        self.position(id).map(|position| self.at(position))
    }

    /// Adds an account that is newer than all others.
    pub(crate) fn add(&mut self, account: Account) {
        debug_assert!(
            self.position(account.id).is_none(),
            "an account id must be new: {}",
            account.id
        );
        let position = u32::try_from(self.all.len()).expect("fewer accounts than 32 bits count");
        self.ids.insert(account.id, position);
        self.add_difference(Differences::default(), Differences::of(&account));
        self.all.push(account);
    }

    /// Truncates to the first `count` accounts. The removed ones must not belong to a completed batch.
    pub(crate) fn truncate(&mut self, count: usize) {
        debug_assert!(
            count >= self.indexed,
            "an indexed account must not be removed: {count} of {} remain",
            self.indexed
        );
        while self.all.len() > count {
            let account = self.all.pop().expect("there are more than count");
            self.ids.remove(account.id, self.all.len() as u32);
            self.add_difference(Differences::of(&account), Differences::default());
        }
    }

    /// Changes an account.
    #[inline(always)]
    pub(crate) fn update(&mut self, position: u32, change: impl FnOnce(&mut Account)) {
        let account = &mut self.all[position as usize];
        let before = Differences::of(account);
        change(account);
        let after = Differences::of(account);
        self.add_difference(before, after);
    }

    #[inline(always)]
    fn add_difference(&mut self, before: Differences, after: Differences) {
        let sums = &mut self.differences;
        // A difference can be negative, and the total can exceed 128 bits. Modulo 2^128, a balanced ledger still sums
        // to zero.
        sums.posted = sums
            .posted
            .wrapping_add(after.posted)
            .wrapping_sub(before.posted);
        sums.pending = sums
            .pending
            .wrapping_add(after.pending)
            .wrapping_sub(before.pending);
    }

    /// Returns whether total debits equal total credits, both posted and pending.
    pub(crate) fn is_balanced(&self) -> bool {
        self.differences == Differences::default()
    }

    /// Asserts at the end of a request that it has conserved money.
    pub(crate) fn assert_balanced(&self) {
        assert!(
            self.is_balanced(),
            "the ledger is out of balance: debits minus credits are {} posted and {} pending",
            self.differences.posted.cast_signed(),
            self.differences.pending.cast_signed()
        );
    }

    /// Completes a batch: indexes its accounts for queries and returns them.
    pub(crate) fn finish(&mut self) -> &[Account] {
        let new = self.indexed..self.all.len();
        for position in new.clone() {
            self.fields.add(&self.all[position].keys(), position as u32);
        }
        self.indexed = self.all.len();
        &self.all[new]
    }

    /// Returns the accounts that match a query, in its order and up to its limit.
    pub(crate) fn query(&self, query: &Query) -> Vec<Account> {
        let from = self
            .all
            .partition_point(|account| account.timestamp < *query.times.start());
        let to = self
            .all
            .partition_point(|account| account.timestamp <= *query.times.end());
        let positions: Box<dyn Iterator<Item = usize>> = match self.fields.shortest(&query.keys) {
            Candidates::Nothing => return Vec::new(),
            Candidates::Of(list) => Box::new(list.within(from..to, query.order)),
            Candidates::All => query.order.walk(from..to),
        };
        let accounts = positions.map(|position| &self.all[position]);
        let matching = accounts.filter(|account| query.matches(&account.keys()));
        matching.take(query.limit).copied().collect()
    }

    /// Returns whether an account has exactly this timestamp.
    pub(crate) fn has_timestamp(&self, timestamp: u64) -> bool {
        let found = self
            .all
            .binary_search_by_key(&timestamp, |account| account.timestamp);
        found.is_ok()
    }
}

/// Debits minus credits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Differences {
    posted: u128,
    pending: u128,
}

impl Differences {
    #[inline(always)]
    fn of(account: &Account) -> Self {
        Differences {
            posted: account.debits_posted.wrapping_sub(account.credits_posted),
            pending: account.debits_pending.wrapping_sub(account.credits_pending),
        }
    }
}
