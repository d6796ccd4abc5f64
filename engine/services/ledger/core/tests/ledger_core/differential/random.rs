//! Random batches and queries. Few ids and small amounts make all kinds of events meet each other.

use holdfast_ledger::{Account, AccountFilter, BalanceLimits, QueryFilter, Transfer};
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng as _, SeedableRng as _},
};

/// More than the largest id that is drawn, but for the invalid ones.
pub const MAX_ID: u128 = 400;
const MAX_ACCOUNT: u128 = 9;

/// Draws everything from a seed.
pub struct Random {
    rng: ChaCha8Rng,
    /// The newest id of a transfer.
    newest: u128,
    /// The ids of pending transfers.
    pending: Vec<u128>,
    /// All transfers, some of which come again.
    sent: Vec<Transfer>,
}

impl Random {
    pub fn new(seed: u64) -> Self {
        let rng = ChaCha8Rng::seed_from_u64(seed);
        let newest = 0;
        let pending = Vec::new();
        let sent = Vec::new();
        Random {
            rng,
            newest,
            pending,
            sent,
        }
    }

    /// A number below `end`.
    pub fn below(&mut self, end: u64) -> u64 {
        self.rng.next_u64() % end
    }

    /// True once in `times`.
    pub fn once_in(&mut self, times: u64) -> bool {
        self.below(times) == 0
    }

    /// `usual`, or rarely one of the others.
    fn mostly<T: Copy>(&mut self, usual: T, others: &[T]) -> T {
        if self.once_in(150) {
            others[self.below(others.len() as u64) as usize]
        } else {
            usual
        }
    }

    /// A sum of flags, each of which comes once in a number of times.
    fn flags(&mut self, flags: &[(u16, u64)]) -> u16 {
        flags
            .iter()
            .filter(|(_, times)| self.once_in(*times))
            .map(|(flag, _)| flag)
            .sum()
    }

    fn old_id(&mut self) -> u128 {
        1 + u128::from(self.below(self.newest as u64 + 1))
    }

    fn account_id(&mut self) -> u128 {
        let id = 1 + u128::from(self.below(MAX_ACCOUNT as u64));
        self.mostly(id, &[0, u128::MAX, 50])
    }

    /// A time of an import: mostly a little later than `last`, and sometimes one that is taken.
    fn import_time(&mut self, last: u64) -> u64 {
        let time = (last + self.below(300)).saturating_sub(20);
        self.mostly(time, &[0, 1, u64::MAX, last + 1_000_000_000])
    }

    /// Says whether a record of a batch is imported, if the batch is an import or not.
    fn is_imported(&mut self, imports: &Import) -> bool {
        matches!(imports, Import::After(_)) != self.once_in(60)
    }

    /// An account for each id, of which few have limits.
    pub fn first_accounts(&mut self) -> Vec<Account> {
        let ids = 1..=MAX_ACCOUNT;
        let accounts = ids.map(|id| Account {
            id,
            user_data_64: self.below(2),
            ledger: self.mostly(1, &[2]),
            code: 1,
            flags: self.flags(&[(2, 10), (4, 10), (8, 2)]) % 14,
            ..Account::default()
        });
        accounts.collect()
    }

    pub fn limits(&mut self) -> BalanceLimits {
        let mut limit = |none| {
            if self.once_in(2) {
                none
            } else {
                i128::from(self.below(2_000)) - 1_000
            }
        };
        let floor = limit(i128::MIN);
        let ceiling = limit(i128::MAX);
        BalanceLimits {
            floor,
            ceiling,
            ..BalanceLimits::none(self.account_id())
        }
    }

    pub fn accounts(&mut self, imports: &Import) -> Vec<Account> {
        let count = self.below(8);
        (0..count).map(|_| self.account(imports)).collect()
    }

    fn account(&mut self, imports: &Import) -> Account {
        let mut flags = self.flags(&[(1, 6), (2, 8), (4, 8), (8, 2), (32, 30), (64, 200)]);
        let mut timestamp = self.mostly(0, &[5]);
        if self.is_imported(imports) {
            flags |= Account::IMPORTED;
            timestamp = self.import_time(imports.last());
        }
        Account {
            id: self.account_id(),
            debits_pending: self.mostly(0, &[1]),
            debits_posted: self.mostly(0, &[1]),
            credits_pending: self.mostly(0, &[1]),
            credits_posted: self.mostly(0, &[1]),
            user_data_128: self.below(2).into(),
            user_data_64: self.below(2),
            user_data_32: self.mostly(0, &[1]),
            reserved: self.mostly(0, &[1]),
            ledger: self.mostly(1, &[0, 2]),
            code: self.mostly(1, &[0, 2]),
            flags,
            timestamp,
        }
    }

    pub fn transfers(&mut self, imports: &Import) -> Vec<Transfer> {
        let count = self.below(12);
        let transfers = (0..count).map(|_| {
            if self.sent.is_empty() || !self.once_in(10) {
                self.transfer(imports)
            } else {
                self.again()
            }
        });
        let transfers: Vec<_> = transfers.collect();
        self.sent.extend(&transfers);
        transfers
    }

    /// A transfer that was sent before, mostly with another value in one field.
    fn again(&mut self) -> Transfer {
        let index = self.below(self.sent.len() as u64) as usize;
        let mut transfer = self.sent[index];
        match self.below(12) {
            0 => transfer.debit_account_id = self.account_id(),
            1 => transfer.credit_account_id = self.account_id(),
            2 => transfer.amount = self.below(100).into(),
            3 => transfer.pending_id += 1,
            4 => transfer.user_data_128 ^= 1,
            5 => transfer.user_data_64 ^= 1,
            6 => transfer.user_data_32 ^= 1,
            7 => transfer.timeout += 1,
            8 => transfer.ledger ^= 1,
            9 => transfer.code ^= 1,
            _ => {}
        }
        transfer
    }

    fn transfer(&mut self, imports: &Import) -> Transfer {
        if !self.once_in(8) {
            self.newest += 1;
        }
        let id = if self.once_in(8) {
            self.old_id()
        } else {
            self.newest
        };
        let debit_account_id = self.account_id();
        let mut credit_account_id = self.account_id();
        if debit_account_id == credit_account_id && !self.once_in(10) {
            credit_account_id = debit_account_id % MAX_ACCOUNT + 1;
        }
        let small = self.below(100).into();
        let mut transfer = Transfer {
            id: self.mostly(id, &[0, u128::MAX]),
            debit_account_id,
            credit_account_id,
            amount: self.mostly(
                small,
                &[0, u128::MAX, u128::MAX - 60, u128::MAX / 2, 1 << 70],
            ),
            pending_id: self.mostly(0, &[1]),
            user_data_128: self.below(2).into(),
            user_data_64: self.below(3),
            user_data_32: self.below(2) as u32,
            timeout: 0,
            ledger: self.mostly(1, &[0, 2]),
            code: self.mostly(1, &[0, 2]),
            flags: self.flags(&[(1, 6), (2, 3), (16, 12), (32, 12), (512, 300)]),
            timestamp: self.mostly(0, &[7]),
        };
        if transfer.has(Transfer::PENDING) {
            transfer.timeout = self.below(4) as u32;
            transfer.flags |= self.flags(&[(64, 20), (128, 20)]);
            self.pending.push(transfer.id);
        }
        if self.once_in(4) {
            self.end(&mut transfer);
        }
        if self.is_imported(imports) {
            transfer.flags |= Transfer::IMPORTED;
            transfer.timestamp = self.import_time(imports.last());
            transfer.timeout = self.mostly(0, &[1]);
        }
        transfer
    }

    /// Makes a transfer one that posts or voids another.
    fn end(&mut self, transfer: &mut Transfer) {
        let linked = transfer.flags & Transfer::LINKED;
        let (flag, all) = if self.once_in(2) {
            (Transfer::POST_PENDING_TRANSFER, u128::MAX)
        } else {
            (Transfer::VOID_PENDING_TRANSFER, 0)
        };
        transfer.flags = linked | flag | self.flags(&[(2, 40), (4, 40), (64, 60)]);
        let index = self.below(self.pending.len() as u64 + 1) as usize;
        transfer.pending_id = match self.pending.get(index) {
            Some(id) => *id,
            None => self.old_id(),
        };
        transfer.timeout = self.mostly(0, &[1]);
        if !self.once_in(3) {
            transfer.amount = all;
        }
        if !self.once_in(8) {
            transfer.debit_account_id = 0;
            transfer.credit_account_id = 0;
        }
        if self.once_in(2) {
            transfer.ledger = 0;
            transfer.code = 0;
        }
    }

    /// A bound of a filter: mostly open, or near one of the times that there are.
    fn bound(&mut self, times: &[u64]) -> u64 {
        match times.len() as u64 {
            count if count > 0 && self.once_in(3) => {
                times[self.below(count) as usize] + self.below(2)
            }
            _ => self.mostly(0, &[u64::MAX]),
        }
    }

    pub fn query_filter(&mut self, times: &[u64]) -> QueryFilter {
        let limit = 1 + self.below(30) as u32;
        QueryFilter {
            user_data_128: self.below(2).into(),
            user_data_64: self.below(3),
            user_data_32: self.below(2) as u32,
            ledger: self.below(2) as u32,
            code: self.below(3) as u16,
            reserved: [0; 6],
            timestamp_min: self.bound(times),
            timestamp_max: self.bound(times),
            limit: self.mostly(limit, &[0]),
            flags: self.below(2) as u32,
        }
    }

    pub fn account_filter(&mut self, times: &[u64]) -> AccountFilter {
        let fields = self.query_filter(times);
        AccountFilter {
            account_id: self.account_id(),
            user_data_128: fields.user_data_128,
            user_data_64: if self.once_in(2) {
                fields.user_data_64
            } else {
                0
            },
            user_data_32: fields.user_data_32,
            code: fields.code,
            reserved: [0; 58],
            timestamp_min: fields.timestamp_min,
            timestamp_max: fields.timestamp_max,
            limit: fields.limit,
            flags: self.below(8) as u32,
        }
    }
}

/// The kind of a batch.
pub enum Import {
    /// It creates records now.
    No,
    /// It imports records, most of them later than a time.
    After(u64),
}

impl Import {
    fn last(&self) -> u64 {
        match self {
            Import::No => 1_000,
            Import::After(last) => *last,
        }
    }
}
