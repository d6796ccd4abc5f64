//! Lookups and queries.

use super::{Generator, fork, near, pick_stable};
use crate::{
    model::{MAX_TIMESTAMP, Model},
    request::{Batch, Request},
};
use holdfast_ledger::{AccountFilter, ChangeEventsFilter, QueryFilter};
use holdfast_sim::draw::SeededRng;

/// The probability of each way in which a filter can be invalid.
const INVALID: f64 = 0.02;

impl Generator {
    /// Generates a read of up to `batches` batches.
    pub fn read(&self, rng: &mut SeededRng, model: &Model, batches: u64) -> Request {
        let operation = rng.range(0, 10);
        // Change events cannot be batched, nor limited to a tenant.
        if operation == 0 && self.tenant == 0 {
            let (timestamp_min, timestamp_max) = time_range(rng, model);
            return Request(vec![Batch::GetChangeEvents(ChangeEventsFilter {
                timestamp_min,
                timestamp_max,
                limit: limit(rng),
                reserved: reserved(rng),
            })]);
        }

        let batches = (0..batches).map(|_| {
            let rng = &mut fork(rng);
            let count = rng.range(0, 12);
            match operation {
                0 | 1 => {
                    let found = (0..count).filter_map(|_| self.earlier(rng, model, 0));
                    Batch::LookupTransfers(found.map(|transfer| transfer.id).collect())
                }
                2 => {
                    Batch::LookupAccounts((0..count).map(|_| self.account_id(rng, model)).collect())
                }
                3 => Batch::QueryAccounts(self.query_filter(rng, model)),
                4 | 5 => Batch::QueryTransfers(self.query_filter(rng, model)),
                6 => Batch::GetAccountBalances(self.account_filter(rng, model)),
                _ => Batch::GetAccountTransfers(self.account_filter(rng, model)),
            }
        });
        Request(batches.collect())
    }

    fn query_filter(&self, rng: &mut SeededRng, model: &Model) -> QueryFilter {
        let share = *rng.pick(&[0.0, 0.3, 0.6]);
        let mut user_data = |bits| self.user_data(rng, bits) * u128::from(rng.chance(share));
        let mut filter = QueryFilter {
            user_data_128: user_data(128),
            user_data_64: user_data(64) as u64,
            user_data_32: user_data(32) as u32,
            code: *rng.pick(&[1, 2, 3, u16::MAX]) * u16::from(rng.chance(share)),
            limit: limit(rng),
            flags: rng.range(0, 2) as u32 | reserved_flag(rng, 1),
            reserved: reserved(rng),
            ..QueryFilter::default()
        };
        if self.tenant != 0 || rng.chance(share) {
            filter.ledger = self.first_ledger() + u32::from(rng.chance(0.2));
        }
        (filter.timestamp_min, filter.timestamp_max) = time_range(rng, model);
        filter
    }

    fn account_filter(&self, rng: &mut SeededRng, model: &Model) -> AccountFilter {
        let query = self.query_filter(rng, model);
        let account_id = if rng.chance(INVALID) {
            *rng.pick(&[0, u128::MAX])
        } else {
            self.account_id(rng, model)
        };
        AccountFilter {
            account_id,
            user_data_128: query.user_data_128,
            user_data_64: query.user_data_64,
            user_data_32: query.user_data_32,
            code: query.code,
            reserved: reserved(rng),
            timestamp_min: query.timestamp_min,
            timestamp_max: query.timestamp_max,
            limit: query.limit,
            flags: *rng.pick(&[0, 1, 2, 3, 3, 3, 4, 5, 6, 7, 7, 7]) | reserved_flag(rng, 3),
        }
    }
}

/// Returns bounds that are absent, or at or next to the timestamp of a record.
fn time_range(rng: &mut SeededRng, model: &Model) -> (u64, u64) {
    let mut bound = || {
        let time = match rng.range(0, 30) {
            0 => Some(MAX_TIMESTAMP),
            1..4 => {
                let account = pick_stable(rng, model.accounts().values(), |account| account.id);
                account.map(|account| account.timestamp)
            }
            4..14 => {
                let event = pick_stable(rng, model.events(), |event| event.timestamp.into());
                event.map(|event| event.timestamp)
            }
            _ => None,
        };
        time.map_or(0, |time| near(rng, time.into()) as u64)
    };
    let min = bound();
    let max = bound();
    match rng.range(0, 10) {
        0 => (min, min),
        2.. if max != 0 && min > max => (max, min),
        _ => (min, max),
    }
}

fn limit(rng: &mut SeededRng) -> u32 {
    match rng.range(0, 30) {
        0 => 0,
        1..4 => *rng.pick(&[8_188, 8_189, 8_190, u32::MAX]),
        _ => rng.magnitude(1, 300) as u32,
    }
}

fn reserved<const N: usize>(rng: &mut SeededRng) -> [u8; N] {
    let mut bytes = [0; N];
    bytes[rng.range(0, N as u64) as usize] = rng.chance(INVALID).into();
    bytes
}

fn reserved_flag(rng: &mut SeededRng, first_bit: u64) -> u32 {
    u32::from(rng.chance(INVALID)) << rng.range(first_bit, 32)
}
