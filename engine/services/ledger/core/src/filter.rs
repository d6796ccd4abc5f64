//! The filters of queries as clients send them, and as a [`Query`] once they are found valid.

use crate::{MAX_RESULTS, MAX_TIMESTAMP, fields::Keys, records::record};
use std::ops::RangeInclusive;

record! {
    /// Asks for transfers or balances of one account. A field that is 0 asks for nothing.
    AccountFilter 128 {
        /// The account.
        account_id: u128,
        /// The transfer's value.
        user_data_128: u128,
        /// The transfer's value.
        user_data_64: u64,
        /// The transfer's value.
        user_data_32: u32,
        /// The transfer's value.
        code: u16,
        /// 0.
        reserved: [u8; 58],
        /// The earliest time, or 0.
        timestamp_min: u64,
        /// The latest time, or 0.
        timestamp_max: u64,
        /// The largest number of results.
        limit: u32,
        /// A sum of the flags below.
        flags: u32,
    }
}

impl AccountFilter {
    /// Asks for transfers that debit the account.
    pub const DEBITS: u32 = 1;
    /// Asks for transfers that credit the account.
    pub const CREDITS: u32 = 2;
    /// Asks for the newest first.
    pub const REVERSED: u32 = 4;

    /// Makes a query of it, for an account with the number `account`; `None` if it is invalid.
    pub fn query(&self, account: u32) -> Option<Query> {
        let side = match self.flags & !Self::REVERSED {
            Self::DEBITS => Side::Debit,
            Self::CREDITS => Side::Credit,
            3 => Side::Either,
            _ => return None,
        };
        if self.account_id == 0 || self.account_id == u128::MAX || self.reserved != [0; 58] {
            return None;
        }
        let (data_64, data_32) = (self.user_data_64.into(), self.user_data_32.into());
        Some(Query {
            account: Some((account, side)),
            keys: [self.user_data_128, data_64, data_32, 0, self.code.into()],
            times: times(self.timestamp_min, self.timestamp_max)?,
            limit: limit(self.limit, MAX_RESULTS)?,
            order: order(self.flags & Self::REVERSED),
        })
    }
}

record! {
    /// Asks for accounts or transfers. A field that is 0 asks for nothing.
    QueryFilter 64 {
        /// The record's value.
        user_data_128: u128,
        /// The record's value.
        user_data_64: u64,
        /// The record's value.
        user_data_32: u32,
        /// The record's value.
        ledger: u32,
        /// The record's value.
        code: u16,
        /// 0.
        reserved: [u8; 6],
        /// The earliest time, or 0.
        timestamp_min: u64,
        /// The latest time, or 0.
        timestamp_max: u64,
        /// The largest number of results.
        limit: u32,
        /// 0, or the flag below.
        flags: u32,
    }
}

impl QueryFilter {
    /// Asks for the newest first.
    pub const REVERSED: u32 = 1;

    /// Makes a query of it; `None` if it is invalid.
    pub fn query(&self) -> Option<Query> {
        if self.flags & !Self::REVERSED != 0 || self.reserved != [0; 6] {
            return None;
        }
        let (data_64, data_32) = (self.user_data_64.into(), self.user_data_32.into());
        let (ledger, code) = (self.ledger.into(), self.code.into());
        Some(Query {
            account: None,
            keys: [self.user_data_128, data_64, data_32, ledger, code],
            times: times(self.timestamp_min, self.timestamp_max)?,
            limit: limit(self.limit, MAX_RESULTS)?,
            order: order(self.flags),
        })
    }
}

record! {
    /// Asks for changes in order of time.
    ChangeEventsFilter 64 {
        /// The earliest time, or 0.
        timestamp_min: u64,
        /// The latest time, or 0.
        timestamp_max: u64,
        /// The largest number of results.
        limit: u32,
        /// 0.
        reserved: [u8; 44],
    }
}

impl ChangeEventsFilter {
    /// The times that it asks for, and the largest number of results; `None` if it is invalid.
    pub(crate) fn query(&self) -> Option<(RangeInclusive<u64>, usize)> {
        let times = times(self.timestamp_min, self.timestamp_max)?;
        let limit = limit(self.limit, crate::MAX_CHANGE_EVENTS)?;
        (self.reserved == [0; 44]).then_some((times, limit))
    }
}

/// The side on which an account takes part in a transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// It is debited.
    Debit,
    /// It is credited.
    Credit,
    /// One of both.
    Either,
}

/// The order of results.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// In order of time.
    OldestFirst,
    /// Against the order of time.
    NewestFirst,
}

/// A valid filter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Query {
    /// The number of an account that takes part, and its side.
    pub account: Option<(u32, Side)>,
    /// The values of user_data_128, user_data_64, user_data_32, ledger and code, or 0 for any.
    pub keys: Keys,
    /// The times between which the records were created.
    pub times: RangeInclusive<u64>,
    /// The largest number of results.
    pub limit: usize,
    /// Their order.
    pub order: Order,
}

fn times(min: u64, max: u64) -> Option<RangeInclusive<u64>> {
    let max = if max == 0 { MAX_TIMESTAMP } else { max };
    (min <= max && max <= MAX_TIMESTAMP).then_some(min..=max)
}

fn limit(limit: u32, most: usize) -> Option<usize> {
    (limit > 0).then(|| most.min(limit as usize))
}

fn order(reversed: u32) -> Order {
    match reversed {
        0 => Order::OldestFirst,
        _ => Order::NewestFirst,
    }
}
