//! Generates requests that reach every result code: valid events, boundary values, and near-duplicates of earlier events.

mod accounts;
mod queries;
mod transfers;

use crate::{
    model::{MAX_TIMESTAMP, Model},
    request::{Batch, Request},
};
use holdfast_ledger::Transfer;
use holdfast_sim::draw::{Domain, SeededRng, draw};

/// The number of accounts that exist from the start, and take part in most transfers.
const MAIN_ACCOUNTS: u128 = 6;

/// The probabilities of a seed's features. Each is 0 in some seeds.
#[derive(Clone, Debug)]
struct Swarm {
    linked: f64,
    pending: f64,
    timeout: f64,
    balancing: f64,
    closing: f64,
    imported: f64,
    repeated: f64,
    invalid: f64,
    /// Of an amount that reaches an account's limit.
    boundary: f64,
    /// Of an amount near the maximum.
    huge: f64,
    /// Of an id that is not greater than the earlier ones.
    unordered: f64,
    /// Of user data that needs all its bits.
    wide: f64,
    max_batch: u64,
}

/// The source of one client's requests.
#[derive(Clone, Debug)]
pub struct Generator {
    swarm: Swarm,
    /// The client's number if it shares the ledger with others, or else 0. It determines its ids and ledgers.
    tenant: u8,
    /// The transfers as they were sent, including those that failed.
    sent: Vec<Transfer>,
    step: u32,
    /// The number of ids that the current step has used.
    used_ids: u32,
    clock: u64,
}

impl Generator {
    /// Creates a generator with a random subset of features. With a `tenant` other than 0, the results of its requests do
    /// not depend on other clients.
    pub fn new(rng: &mut SeededRng, tenant: u8) -> Generator {
        let max_batch = *rng.pick(&[1, 4, 12, 12, 40]);
        let mut rate = |rates: &[f64]| *rng.pick(rates);
        let swarm = Swarm {
            linked: rate(&[0.0, 0.1, 0.2, 0.6]),
            pending: rate(&[0.0, 0.3, 0.4, 0.7]),
            timeout: rate(&[0.0, 0.5, 0.5, 0.9]),
            balancing: rate(&[0.0, 0.05, 0.3]),
            closing: rate(&[0.0, 0.0, 0.02, 0.1]),
            imported: rate(&[0.0, 0.0, 0.1, 0.6]) * f64::from(tenant == 0),
            repeated: rate(&[0.05, 0.15, 0.4]),
            invalid: rate(&[0.0, 0.03, 0.1, 0.4]),
            boundary: rate(&[0.0, 0.1, 0.4]),
            huge: rate(&[0.0, 0.0, 0.05, 0.3]),
            unordered: rate(&[0.0, 0.3, 1.0]),
            wide: rate(&[0.0, 0.1, 0.5]),
            max_batch,
        };
        Generator {
            swarm,
            tenant,
            sent: Vec::new(),
            step: 0,
            used_ids: 0,
            clock: 0,
        }
    }

    /// Starts a step. New ids derive from its number, and imported timestamps from `clock`.
    pub fn begin_step(&mut self, number: u32, clock: u64) {
        self.step = number;
        self.used_ids = 0;
        self.clock = clock;
    }

    /// Generates a request that creates accounts or transfers, in `batches` batches.
    pub fn write(&mut self, rng: &mut SeededRng, model: &Model, batches: u64) -> Request {
        let creates_accounts = rng.chance(0.2);
        let batches = (0..batches).map(|_| {
            let count = rng.range(1, self.swarm.max_batch + 1) * u64::from(rng.chance(0.98));
            if creates_accounts {
                Batch::CreateAccounts(self.accounts(rng, model, count.min(6)))
            } else {
                Batch::CreateTransfers(self.transfers(rng, model, count))
            }
        });
        Request(batches.collect())
    }

    /// Returns the first of the client's three ledgers.
    pub fn first_ledger(&self) -> u32 {
        u32::from(self.tenant) * 10_000 + 1
    }

    fn id(&self, number: u128) -> u128 {
        u128::from(self.tenant) << 120 | number
    }

    fn new_id(&mut self, rng: &mut SeededRng) -> u128 {
        self.used_ids += 1;
        let number = (u128::from(self.step) + 1) * 10_000 + u128::from(self.used_ids);
        if rng.chance(self.swarm.unordered) {
            self.id(u128::from(rng.bits() >> rng.range(0, 64)) << 48 | number)
        } else {
            self.id(number)
        }
    }

    /// Returns user data of at most `bits` bits. There are few distinct values, so that queries match several records.
    fn user_data(&self, rng: &mut SeededRng, bits: u32) -> u128 {
        let small = u128::from(rng.range(0, 3));
        if rng.chance(self.swarm.wide) {
            let width = bits.min(*rng.pick(&[32, 64, 128]));
            ((u128::MAX >> (128 - width)) - 1).wrapping_add(small) & (u128::MAX >> (128 - bits))
        } else {
            small
        }
    }

    /// Returns the timestamp of an imported event. Most are valid, which means just after `newest`.
    fn import_time(&self, rng: &mut SeededRng, model: &Model, newest: u64, count: u64) -> u64 {
        let batch_time = model.request_time(self.clock, count as usize);
        match rng.range(0, 20) {
            0 => *rng.pick(&[0, 1, MAX_TIMESTAMP, MAX_TIMESTAMP + 1]),
            1 => batch_time - rng.range(0, 2),
            2 => newest,
            3 | 4 => near(rng, model.newest_account().into()) as u64,
            5 => model.newest_transfer(),
            6 | 7 => model.events().last().map_or(1, |event| event.timestamp),
            8..12 => newest + 1,
            _ => newest.max(model.newest_account()) + rng.range(1, 3),
        }
    }
}

/// Returns a stream of its own for one event, so that the event's choices do not shift those of the next.
fn fork(rng: &mut SeededRng) -> SeededRng {
    SeededRng::new(rng.bits(), Domain::Workload, 0)
}

/// Picks a random item. Removing other items does not change the choice, so failures survive shrinking.
pub fn pick_stable<T>(
    rng: &mut SeededRng,
    items: impl IntoIterator<Item = T>,
    id: impl Fn(&T) -> u128,
) -> Option<T> {
    let salt = rng.bits();
    let rank = |item: &T| draw(salt, Domain::Workload, 0, id(item) as u64);
    items.into_iter().min_by_key(rank)
}

/// Returns `value` or one of its neighbours.
fn near(rng: &mut SeededRng, value: u128) -> u128 {
    value.saturating_add_signed(*rng.pick(&[-1, 0, 0, 1]))
}

fn flag(rng: &mut SeededRng, chance: f64, flag: u16) -> u16 {
    if rng.chance(chance) { flag } else { 0 }
}

/// Returns the number of fields to alter. Several at once test the precedence of errors.
fn alterations(rng: &mut SeededRng) -> u64 {
    *rng.pick(&[1, 1, 1, 2, 2, 4])
}
