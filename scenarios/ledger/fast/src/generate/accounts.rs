//! Accounts and their limits.

use super::{Generator, MAIN_ACCOUNTS, alterations, flag, fork, pick_stable};
use crate::model::Model;
use holdfast_ledger::{Account, BalanceLimits};
use holdfast_sim::draw::SeededRng;

impl Generator {
    /// Generates the accounts that exist before the first step.
    pub fn main_accounts(&self, rng: &mut SeededRng) -> Vec<Account> {
        let account = |number| Account {
            ledger: self.first_ledger(),
            ..self.valid_account(rng, self.id(number))
        };
        (1..=MAIN_ACCOUNTS).map(account).collect()
    }

    pub(super) fn accounts(
        &mut self,
        rng: &mut SeededRng,
        model: &Model,
        count: u64,
    ) -> Vec<Account> {
        let is_import = rng.chance(self.swarm.imported);
        let mut batch: Vec<Account> = Vec::new();
        for index in 1..=count {
            let rng = &mut fork(rng);
            let mut account = self.account(rng, model, &batch);
            let linked = self.swarm.linked * if index == count { 0.1 } else { 1.0 };
            account.flags |= flag(rng, linked, Account::LINKED);
            if is_import {
                let newest = batch
                    .last()
                    .map_or(model.newest_account(), |last| last.timestamp);
                account.flags |= Account::IMPORTED;
                account.timestamp = self.import_time(rng, model, newest, count);
            }
            if rng.chance(2.0 * self.swarm.invalid) {
                (0..alterations(rng)).for_each(|_| self.invalidate_account(rng, &mut account));
            }
            batch.push(account);
        }
        batch
    }

    fn account(&mut self, rng: &mut SeededRng, model: &Model, batch: &[Account]) -> Account {
        let id = self.new_id(rng);
        let known = model.accounts().values().chain(batch);
        let old = pick_stable(rng, known, |account| account.id);
        let Some(old) = old.filter(|_| rng.chance(0.4)) else {
            // Transfers refer to the ids after the main accounts even before they exist.
            let id = match rng.range(0, 10) {
                0..3 => self.id(MAIN_ACCOUNTS + u128::from(rng.range(1, 4))),
                3 if self.tenant == 0 => u128::MAX - 1,
                _ => id,
            };
            let mut account = self.valid_account(rng, id);
            account.flags |= flag(rng, self.swarm.closing, Account::CLOSED);
            return account;
        };

        let mut account = Account {
            debits_pending: 0,
            debits_posted: 0,
            credits_pending: 0,
            credits_posted: 0,
            timestamp: 0,
            ..*old
        };
        for _ in 0..rng.range(0, 3) {
            match rng.range(0, 6) {
                0 => account.flags ^= *rng.pick(&[2, 4, 8, 32]),
                1 => account.user_data_128 ^= 1 << rng.range(0, 128),
                2 => account.user_data_64 ^= 1 << rng.range(0, 64),
                3 => account.user_data_32 ^= 1 << rng.range(0, 32),
                4 => account.ledger = self.any_ledger(rng),
                _ => account.code ^= 1 << rng.range(0, 16),
            }
        }
        account
    }

    fn valid_account(&self, rng: &mut SeededRng, id: u128) -> Account {
        let rules = [
            0,
            0,
            Account::DEBITS_MUST_NOT_EXCEED_CREDITS,
            Account::CREDITS_MUST_NOT_EXCEED_DEBITS,
        ];
        Account {
            id,
            user_data_128: self.user_data(rng, 128),
            user_data_64: self.user_data(rng, 64) as u64,
            user_data_32: self.user_data(rng, 32) as u32,
            ledger: self.first_ledger() + u32::from(rng.chance(0.4)),
            code: *rng.pick(&[1, 2, u16::MAX]),
            flags: *rng.pick(&rules) | flag(rng, 0.6, Account::HISTORY),
            ..Account::default()
        }
    }

    fn invalidate_account(&self, rng: &mut SeededRng, account: &mut Account) {
        match rng.range(0, 13) {
            0 => account.reserved = 1,
            1 => account.flags |= 1 << rng.range(6, 16),
            2 => account.id = 0,
            3 => account.id = u128::MAX,
            4 => account.flags |= 2 | 4,
            5 => account.debits_pending = 1,
            6 => account.debits_posted = 1,
            7 => account.credits_pending = 1,
            8 => account.credits_posted = 1,
            9 => account.ledger = 0,
            10 => account.code = 0,
            11 if self.tenant == 0 => account.flags ^= Account::IMPORTED,
            _ => account.timestamp ^= 1,
        }
    }

    pub(super) fn any_ledger(&self, rng: &mut SeededRng) -> u32 {
        self.first_ledger() + rng.range(0, 3) as u32
    }

    /// Picks an account id. A few do not exist.
    pub(super) fn account_id(&self, rng: &mut SeededRng, model: &Model) -> u128 {
        let main = self.id(rng.range(1, MAIN_ACCOUNTS as u64 + 1).into());
        let accounts = model.accounts().values();
        match rng.range(0, 20) {
            0 => self.id(MAIN_ACCOUNTS + u128::from(rng.range(1, 5))),
            1 => accounts
                .max_by_key(|account| account.timestamp)
                .map_or(main, |account| account.id),
            2 | 3 => {
                pick_stable(rng, accounts, |account| account.id).map_or(main, |account| account.id)
            }
            _ => main,
        }
    }

    pub(crate) fn limits(&self, rng: &mut SeededRng, model: &Model) -> BalanceLimits {
        let mut limit = |none| match rng.range(0, 12) {
            0..5 => none,
            5 => 0,
            6 => *rng.pick(&[i128::MIN + 1, i128::MAX - 1, -1, 1]),
            _ => i128::from(rng.range(0, 4_000)) - 2_000,
        };
        BalanceLimits {
            floor: limit(i128::MIN),
            ceiling: limit(i128::MAX),
            account_id: self.account_id(rng, model),
            reserved: [0; 16],
        }
    }
}
