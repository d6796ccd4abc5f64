//! The indexes of an in-memory history by account and by field.
//!
//! A query first adds the transfers that are missing from the indexes that it needs. A history that is written to disk
//! before anyone queries it therefore costs no indexing.

use crate::{
    Order, Query, Side,
    events::{Events, unpack},
    fields::{Candidates, Fields},
    list::List,
};
use std::{
    iter,
    ops::Range,
    sync::{PoisonError, RwLock, RwLockReadGuard},
};

#[derive(Debug, Default)]
pub(crate) struct LazyIndexes(RwLock<Indexes>);

#[derive(Clone, Debug, Default)]
pub(crate) struct Indexes {
    /// For each account, its transfers as `2 * index`, plus 1 for a credit.
    of_account: Vec<List>,
    /// The number of transfers in `of_account`.
    by_account: usize,
    fields: Fields,
    /// The number of transfers in `fields`.
    by_field: usize,
}

impl Clone for LazyIndexes {
    fn clone(&self) -> Self {
        LazyIndexes(RwLock::new(self.read().clone()))
    }
}

impl LazyIndexes {
    /// Returns the indexes, with all `transfers` in those that `query` needs.
    pub(crate) fn for_query(
        &self,
        query: &Query,
        transfers: &Events,
    ) -> RwLockReadGuard<'_, Indexes> {
        let indexes = self.read();
        let lacks_accounts = query.account.is_some() && indexes.by_account < transfers.len();
        let lacks_fields = query.keys != [0; 5] && indexes.by_field < transfers.len();
        if !lacks_accounts && !lacks_fields {
            return indexes;
        }
        drop(indexes);

        let mut indexes = self.0.write().unwrap_or_else(PoisonError::into_inner);
        if lacks_accounts {
            indexes.add_accounts(transfers);
        }
        if lacks_fields {
            indexes.add_fields(transfers);
        }
        drop(indexes);
        self.read()
    }

    /// Estimates the memory of the index by account.
    pub(crate) fn heap_bytes(&self) -> usize {
        let indexes = self.read();
        size_of_val(&*indexes.of_account) + 2 * indexes.by_account * size_of::<u32>()
    }

    fn read(&self) -> RwLockReadGuard<'_, Indexes> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Indexes {
    fn add_accounts(&mut self, transfers: &Events) {
        for position in self.by_account..transfers.len() {
            let (debit, credit) = transfers.accounts(position);
            let accounts = debit.max(credit) as usize + 1;
            if self.of_account.len() < accounts {
                self.of_account.resize_with(accounts, List::default);
            }
            self.of_account[debit as usize].push(position as u32 * 2);
            self.of_account[credit as usize].push(position as u32 * 2 + 1);
        }
        self.by_account = transfers.len();
    }

    fn add_fields(&mut self, transfers: &Events) {
        for position in self.by_field..transfers.len() {
            let event = unpack(transfers.packed(position), |_| 0);
            self.fields.add(&event.transfer.keys(), position as u32);
        }
        self.by_field = transfers.len();
    }

    /// Returns the indexes in `range` of the transfers that may match a query, in its order.
    pub(crate) fn positions(
        &self,
        query: &Query,
        range: Range<usize>,
    ) -> Box<dyn Iterator<Item = usize> + '_> {
        let count = |account: u32| self.of_account.get(account as usize).map_or(0, List::len);
        match (self.fields.shortest(&query.keys), query.account) {
            (Candidates::Nothing, _) => Box::new(iter::empty()),
            (Candidates::Of(list), Some((account, _))) if list.len() < count(account) => {
                Box::new(list.within(range, query.order))
            }
            (_, Some((account, side))) => {
                Box::new(self.positions_of(account, side, range, query.order))
            }
            (Candidates::Of(list), None) => Box::new(list.within(range, query.order)),
            (Candidates::All, None) => query.order.walk(range),
        }
    }

    /// Returns the indexes in `range` of the transfers that involve an account.
    fn positions_of(
        &self,
        account: u32,
        side: Side,
        range: Range<usize>,
        order: Order,
    ) -> impl Iterator<Item = usize> {
        let list = self.of_account.get(account as usize).into_iter();
        list.flat_map(move |list| list.within(range.start * 2..range.end * 2, order))
            .filter(move |entry| match side {
                Side::Debit => entry % 2 == 0,
                Side::Credit => entry % 2 == 1,
                Side::Either => true,
            })
            .map(|entry| entry / 2)
    }
}
