//! A secondary index over the queryable fields.

use crate::{Account, Event, Query, Side, Transfer, list::List, positions::Positions};

/// The values of the queryable fields common to accounts and transfers. In a query, 0 matches any value.
pub type Keys = [u128; 5];

macro_rules! keys {
    ($($record:ident)*) => {$(
        impl $record {
            /// Returns the values of the fields that a [`Query`] can filter on.
            #[inline]
            pub fn keys(&self) -> Keys {
                [
                    self.user_data_128,
                    self.user_data_64.into(),
                    self.user_data_32.into(),
                    self.ledger.into(),
                    self.code.into(),
                ]
            }
        }
    )*};
}

keys!(Account Transfer);

impl Query {
    /// Returns whether a transfer matches the query's account and field values.
    pub fn has(&self, event: &Event) -> bool {
        let is_of_account = self.account.is_none_or(|(account, side)| {
            (side != Side::Credit && event.debit_account_number == account)
                || (side != Side::Debit && event.credit_account_number == account)
        });
        is_of_account && self.matches(&event.transfer.keys())
    }

    /// Returns whether a record matches the query's field values.
    pub(crate) fn matches(&self, record: &Keys) -> bool {
        let mut pairs = self.keys.iter().zip(record);
        pairs.all(|(filter, value)| *filter == 0 || filter == value)
    }
}

/// For each value of a field, the positions of the records that have it, in ascending order.
#[derive(Clone, Debug, Default)]
struct Lists {
    positions: Positions,
    lists: Vec<(u128, List)>,
    /// The most recently appended list. Consecutive records often have the same ledger and code.
    last: usize,
}

impl Lists {
    #[inline]
    fn add(&mut self, value: u128, position: u32) {
        if self.lists.get(self.last).is_none_or(|(of, _)| *of != value) {
            self.last = self.find_or_insert(value);
        }
        self.lists[self.last].1.push(position);
    }

    #[inline]
    fn find_or_insert(&mut self, value: u128) -> usize {
        let lists = &self.lists;
        let found = self
            .positions
            .find(value, |index| lists[index as usize].0 == value);
        found.map_or_else(|| self.start(value), |index| index as usize)
    }

    #[cold]
    fn start(&mut self, value: u128) -> usize {
        self.positions.insert(value, self.lists.len() as u32);
        self.lists.push((value, List::default()));
        self.lists.len() - 1
    }

    /// Returns the positions of the records with `value`, or `None` if there are none.
    fn get(&self, value: u128) -> Option<&List> {
        let holds = |index: u32| self.lists[index as usize].0 == value;
        let index = self.positions.find(value, holds)?;
        Some(&self.lists[index as usize].1)
    }
}

/// A [`Lists`] for each of the [`Keys`].
#[derive(Clone, Debug, Default)]
pub(crate) struct Fields([Lists; 5]);

impl Fields {
    /// Adds a record. Positions must be increasing.
    #[inline]
    pub(crate) fn add(&mut self, keys: &Keys, position: u32) {
        for (index, lists) in self.0.iter_mut().enumerate() {
            if keys[index] != 0 {
                lists.add(keys[index], position);
            }
        }
    }

    /// Returns the shortest list that contains every record matching `keys`.
    pub(crate) fn shortest(&self, keys: &Keys) -> Candidates<'_> {
        let mut shortest = Candidates::All;
        for (lists, key) in self.0.iter().zip(keys).filter(|(_, key)| **key != 0) {
            shortest = match (lists.get(*key), shortest) {
                (None, _) | (_, Candidates::Nothing) => return Candidates::Nothing,
                (Some(list), Candidates::Of(other)) if other.len() <= list.len() => {
                    Candidates::Of(other)
                }
                (Some(list), _) => Candidates::Of(list),
            };
        }
        shortest
    }
}

/// The candidate records that a query must scan.
pub(crate) enum Candidates<'a> {
    /// No record matches.
    Nothing,
    /// The records in one list.
    Of(&'a List),
    /// All records: no key is given.
    All,
}
