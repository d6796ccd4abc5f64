//! Lookups and queries.

use super::{Generator, fork, near, pick_stable};
use crate::{
    model::{MAX_TIMESTAMP, Model},
    request::{Batch, Request},
};
use holdfast_ledger::{AccountFilter, ChangeEventsFilter, QueryFilter};
use holdfast_sim::draw::Draws;

/// The probability of each way in which a filter can be invalid.
const INVALID: f64 = 0.02;

impl Generator {
    /// Generates a read of up to `batches` batches.
    pub fn read(&self, draws: &mut Draws, model: &Model, batches: u64) -> Request {
        let operation = draws.range(0, 10);
        // Change events cannot be batched, nor limited to a tenant.
        if operation == 0 && self.tenant == 0 {
            let (timestamp_min, timestamp_max) = time_range(draws, model);
            return Request(vec![Batch::GetChangeEvents(ChangeEventsFilter {
                timestamp_min,
                timestamp_max,
                limit: limit(draws),
                reserved: reserved(draws),
            })]);
        }

        let batches = (0..batches).map(|_| {
            let draws = &mut fork(draws);
            let count = draws.range(0, 12);
            match operation {
                0 | 1 => {
                    let found = (0..count).filter_map(|_| self.earlier(draws, model, 0));
                    Batch::LookupTransfers(found.map(|transfer| transfer.id).collect())
                }
                2 => Batch::LookupAccounts(
                    (0..count).map(|_| self.account_id(draws, model)).collect(),
                ),
                3 => Batch::QueryAccounts(self.query_filter(draws, model)),
                4 | 5 => Batch::QueryTransfers(self.query_filter(draws, model)),
                6 => Batch::GetAccountBalances(self.account_filter(draws, model)),
                _ => Batch::GetAccountTransfers(self.account_filter(draws, model)),
            }
        });
        Request(batches.collect())
    }

    fn query_filter(&self, draws: &mut Draws, model: &Model) -> QueryFilter {
        let share = *draws.pick(&[0.0, 0.3, 0.6]);
        let mut user_data = |bits| self.user_data(draws, bits) * u128::from(draws.chance(share));
        let mut filter = QueryFilter {
            user_data_128: user_data(128),
            user_data_64: user_data(64) as u64,
            user_data_32: user_data(32) as u32,
            code: *draws.pick(&[1, 2, 3, u16::MAX]) * u16::from(draws.chance(share)),
            limit: limit(draws),
            flags: draws.range(0, 2) as u32 | reserved_flag(draws, 1),
            reserved: reserved(draws),
            ..QueryFilter::default()
        };
        if self.tenant != 0 || draws.chance(share) {
            filter.ledger = self.first_ledger() + u32::from(draws.chance(0.2));
        }
        (filter.timestamp_min, filter.timestamp_max) = time_range(draws, model);
        filter
    }

    fn account_filter(&self, draws: &mut Draws, model: &Model) -> AccountFilter {
        let query = self.query_filter(draws, model);
        let account_id = if draws.chance(INVALID) {
            *draws.pick(&[0, u128::MAX])
        } else {
            self.account_id(draws, model)
        };
        AccountFilter {
            account_id,
            user_data_128: query.user_data_128,
            user_data_64: query.user_data_64,
            user_data_32: query.user_data_32,
            code: query.code,
            reserved: reserved(draws),
            timestamp_min: query.timestamp_min,
            timestamp_max: query.timestamp_max,
            limit: query.limit,
            flags: *draws.pick(&[0, 1, 2, 3, 3, 3, 4, 5, 6, 7, 7, 7]) | reserved_flag(draws, 3),
        }
    }
}

/// Returns bounds that are absent, or at or next to the timestamp of a record.
fn time_range(draws: &mut Draws, model: &Model) -> (u64, u64) {
    let mut bound = || {
        let time = match draws.range(0, 30) {
            0 => Some(MAX_TIMESTAMP),
            1..4 => {
                let account = pick_stable(draws, model.accounts().values(), |account| account.id);
                account.map(|account| account.timestamp)
            }
            4..14 => {
                let event = pick_stable(draws, model.events(), |event| event.timestamp.into());
                event.map(|event| event.timestamp)
            }
            _ => None,
        };
        time.map_or(0, |time| near(draws, time.into()) as u64)
    };
    let min = bound();
    let max = bound();
    match draws.range(0, 10) {
        0 => (min, min),
        2.. if max != 0 && min > max => (max, min),
        _ => (min, max),
    }
}

fn limit(draws: &mut Draws) -> u32 {
    match draws.range(0, 30) {
        0 => 0,
        1..4 => *draws.pick(&[8_188, 8_189, 8_190, u32::MAX]),
        _ => draws.magnitude(1, 300) as u32,
    }
}

fn reserved<const N: usize>(draws: &mut Draws) -> [u8; N] {
    let mut bytes = [0; N];
    bytes[draws.range(0, N as u64) as usize] = draws.chance(INVALID).into();
    bytes
}

fn reserved_flag(draws: &mut Draws, first_bit: u64) -> u32 {
    u32::from(draws.chance(INVALID)) << draws.range(first_bit, 32)
}
