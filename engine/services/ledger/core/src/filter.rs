//! Query filters in wire format, and their validated form, [`Query`].

use crate::{MAX_RESULTS, MAX_TIMESTAMP, fields::Keys, records::record};
use std::ops::RangeInclusive;

record! {
    /// A filter for the transfers or balances of one account. A field that is 0 is ignored.
    AccountFilter 128 {
        /// The account.
        account_id: u128,
        /// Matches the transfer's `user_data_128`.
        user_data_128: u128,
        /// Matches the transfer's `user_data_64`.
        user_data_64: u64,
        /// Matches the transfer's `user_data_32`.
        user_data_32: u32,
        /// Matches the transfer's `code`.
        code: u16,
        /// Must be zero.
        reserved: [u8; 58],
        /// The minimum timestamp, or 0 for no bound.
        timestamp_min: u64,
        /// The maximum timestamp, or 0 for no bound.
        timestamp_max: u64,
        /// Maximum number of results.
        limit: u32,
        /// A bitmask of the flags below.
        flags: u32,
    }
}

impl AccountFilter {
    /// Selects transfers that debit the account.
    pub const DEBITS: u32 = 1;
    /// Selects transfers that credit the account.
    pub const CREDITS: u32 = 2;
    /// Sorts results newest first.
    pub const REVERSED: u32 = 4;

    /// Converts the filter to a query on account number `account`. Returns `None` if it is invalid.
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
        let data_64 = self.user_data_64.into();
        let data_32 = self.user_data_32.into();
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
    /// A filter for accounts or transfers. A field that is 0 is ignored.
    QueryFilter 64 {
        /// Matches the record's `user_data_128`.
        user_data_128: u128,
        /// Matches the record's `user_data_64`.
        user_data_64: u64,
        /// Matches the record's `user_data_32`.
        user_data_32: u32,
        /// Matches the record's `ledger`.
        ledger: u32,
        /// Matches the record's `code`.
        code: u16,
        /// Must be zero.
        reserved: [u8; 6],
        /// The minimum timestamp, or 0 for no bound.
        timestamp_min: u64,
        /// The maximum timestamp, or 0 for no bound.
        timestamp_max: u64,
        /// Maximum number of results.
        limit: u32,
        /// 0, or the flag below.
        flags: u32,
    }
}

impl QueryFilter {
    /// Sorts results newest first.
    pub const REVERSED: u32 = 1;

    /// Converts the filter to a query. Returns `None` if it is invalid.
    pub fn query(&self) -> Option<Query> {
        if self.flags & !Self::REVERSED != 0 || self.reserved != [0; 6] {
            return None;
        }
        let data_64 = self.user_data_64.into();
        let data_32 = self.user_data_32.into();
        let ledger = self.ledger.into();
        let code = self.code.into();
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
    /// A filter for change events, which are returned in timestamp order.
    ChangeEventsFilter 64 {
        /// The minimum timestamp, or 0 for no bound.
        timestamp_min: u64,
        /// The maximum timestamp, or 0 for no bound.
        timestamp_max: u64,
        /// Maximum number of results.
        limit: u32,
        /// Must be zero.
        reserved: [u8; 44],
    }
}

impl ChangeEventsFilter {
    /// Returns the timestamp range and the result limit, or `None` if the filter is invalid.
    pub(crate) fn query(&self) -> Option<(RangeInclusive<u64>, usize)> {
        let times = times(self.timestamp_min, self.timestamp_max)?;
        let limit = limit(self.limit, crate::MAX_CHANGE_EVENTS)?;
        (self.reserved == [0; 44]).then_some((times, limit))
    }
}

/// The side of a transfer that an account is on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The account is debited.
    Debit,
    /// The account is credited.
    Credit,
    /// Either side.
    Either,
}

/// The order of results.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// Ascending timestamp order.
    OldestFirst,
    /// Descending timestamp order.
    NewestFirst,
}

/// A validated filter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Query {
    /// The number of the account to match, and its side.
    pub account: Option<(u32, Side)>,
    /// The values of user_data_128, user_data_64, user_data_32, ledger and code, or 0 for any.
    pub keys: Keys,
    /// The range of creation timestamps.
    pub times: RangeInclusive<u64>,
    /// Maximum number of results.
    pub limit: usize,
    /// The order of results.
    pub order: Order,
}

fn times(min: u64, max: u64) -> Option<RangeInclusive<u64>> {
    let max = if max == 0 { MAX_TIMESTAMP } else { max };
    (min <= max && max <= MAX_TIMESTAMP).then_some(min..=max)
}

fn limit(limit: u32, max: usize) -> Option<usize> {
    (limit > 0).then(|| max.min(limit as usize))
}

fn order(reversed: u32) -> Order {
    match reversed {
        0 => Order::OldestFirst,
        _ => Order::NewestFirst,
    }
}
