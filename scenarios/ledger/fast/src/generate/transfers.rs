//! Transfers.

use super::{Generator, alterations, flag, fork, near, pick_stable};
use crate::model::{MAX_BATCH, MAX_TIMESTAMP, Model, SECOND};
use holdfast_ledger::{Account, Transfer};
use holdfast_sim::draw::SeededRng;

impl Generator {
    pub(super) fn transfers(
        &mut self,
        rng: &mut SeededRng,
        model: &Model,
        count: u64,
    ) -> Vec<Transfer> {
        // Only an account that is newer than all transfers can be too new for an import.
        let has_new_account = model.newest_account() > model.newest_transfer();
        let is_import = rng.chance(self.swarm.imported * if has_new_account { 5.0 } else { 1.0 });
        let start = self.sent.len();
        let mut newest = model.newest_transfer();
        for index in 1..=count {
            let rng = &mut fork(rng);
            let id = self.new_id(rng);
            let mut transfer = match self.repeated(rng, model, start) {
                Some(transfer) => transfer,
                None => {
                    let linked = self.swarm.linked * if index == count { 0.1 } else { 1.0 };
                    let linked = flag(rng, linked, Transfer::LINKED);
                    let resolution = self.resolution(rng, model, start);
                    let transfer = resolution.unwrap_or_else(|| self.payment(rng, model));
                    let flags = transfer.flags | linked;
                    Transfer {
                        id,
                        flags,
                        ..transfer
                    }
                }
            };
            if is_import {
                transfer.flags |= Transfer::IMPORTED;
                transfer.timestamp = self.import_time(rng, model, newest, count);
                let side = *rng.pick(&[transfer.debit_account_id, transfer.credit_account_id]);
                let account = model
                    .accounts()
                    .get(&side)
                    .filter(|account| account.timestamp >= newest);
                if let Some(account) = account.filter(|_| rng.chance(0.6)) {
                    transfer.timestamp = near(rng, account.timestamp.into()) as u64;
                }
                transfer.timeout *= u32::from(rng.chance(0.2));
                if transfer.timestamp < self.clock {
                    newest = newest.max(transfer.timestamp);
                }
            }
            if rng.chance(self.swarm.invalid) {
                (0..alterations(rng)).for_each(|_| self.invalidate(rng, &mut transfer));
            }
            self.sent.push(transfer);
        }
        self.sent[start..].to_vec()
    }

    /// Generates a large batch, which fills pages of the history and blocks of its indexes.
    pub(crate) fn bulk(&mut self, rng: &mut SeededRng, model: &Model) -> Vec<Transfer> {
        let count = if rng.chance(0.05) {
            MAX_BATCH as u64
        } else {
            rng.magnitude(100, 3_000)
        };
        let expires = rng.chance(0.4);
        let transfer = |_| {
            let mut transfer = self.payment(rng, model);
            transfer.id = self.new_id(rng);
            transfer.amount = rng.range(0, 2).into();
            transfer.flags = if expires { Transfer::PENDING } else { 0 };
            transfer.timeout = expires.into();
            transfer
        };
        (0..count).map(transfer).collect()
    }

    /// Picks a transfer as it was sent or as it is stored. The current batch begins at `start`.
    pub(super) fn earlier(
        &self,
        rng: &mut SeededRng,
        model: &Model,
        start: usize,
    ) -> Option<Transfer> {
        let id = |transfer: &&Transfer| transfer.id;
        let earlier = match rng.range(0, 10) {
            0 | 1 => pick_stable(rng, &self.sent[start..], id),
            2..6 => pick_stable(rng, model.transfers().values(), id),
            _ => pick_stable(rng, &self.sent, id),
        };
        earlier.copied()
    }

    /// Sometimes returns an earlier transfer again, with up to a few different fields.
    fn repeated(&self, rng: &mut SeededRng, model: &Model, start: usize) -> Option<Transfer> {
        if !rng.chance(self.swarm.repeated) {
            return None;
        }
        let mut transfer = self.earlier(rng, model, start)?;
        transfer.timestamp = 0;
        transfer.flags &= !Transfer::IMPORTED;
        if rng.chance(0.6) {
            (0..alterations(rng)).for_each(|_| self.alter(rng, model, &mut transfer));
        }
        Some(transfer)
    }

    /// Sometimes returns a post or a void.
    fn resolution(&self, rng: &mut SeededRng, model: &Model, start: usize) -> Option<Transfer> {
        if !rng.chance(self.swarm.pending * 0.6) {
            return None;
        }
        let id = |transfer: &&Transfer| transfer.id;
        let is_pending = |transfer: &&Transfer| transfer.flags & Transfer::PENDING != 0;
        let open = model.open_reservations();
        let pending = match rng.range(0, 12) {
            0 => self.earlier(rng, model, start)?,
            1 | 2 => *pick_stable(rng, self.sent[start..].iter().filter(is_pending), id)?,
            3..6 => *pick_stable(rng, model.transfers().values().filter(is_pending), id)?,
            6 => *open.min_by_key(|open| crate::model::deadline(open).unwrap_or(u64::MAX))?,
            7 => *pick_stable(rng, open.filter(|open| open.flags & (64 | 128) != 0), id)?,
            _ => *pick_stable(rng, open, id)?,
        };

        let (flags, full_amount) = *rng.pick(&[
            (Transfer::POST_PENDING_TRANSFER, u128::MAX),
            (Transfer::VOID_PENDING_TRANSFER, 0),
        ]);
        let amount = match rng.range(0, 10) {
            0 => u128::MAX - full_amount,
            1 => pending.amount / 2,
            2..5 => near(rng, pending.amount),
            _ => full_amount,
        };
        let explicit = if rng.chance(0.4) {
            pending
        } else {
            Transfer::default()
        };
        let mut transfer = Transfer {
            pending_id: pending.id,
            flags,
            amount,
            timeout: 0,
            timestamp: 0,
            ..explicit
        };
        if rng.chance(0.25) {
            (0..alterations(rng)).for_each(|_| self.alter(rng, model, &mut transfer));
        }
        Some(transfer)
    }

    /// Returns a single-phase or pending transfer, without an id.
    fn payment(&self, rng: &mut SeededRng, model: &Model) -> Transfer {
        let swarm = &self.swarm;
        let debit_id = self.account_id(rng, model);
        let mut credit_id = self.account_id(rng, model);
        if credit_id == debit_id {
            credit_id = self.account_id(rng, model);
        }
        let account = |id| model.accounts().get(&id).copied().unwrap_or_default();
        let debit = account(debit_id);

        let mut flags = flag(rng, swarm.pending, Transfer::PENDING);
        let is_pending = flags != 0;
        let closing = swarm.closing * if is_pending { 1.0 } else { 0.1 };
        flags |= flag(rng, closing, Transfer::CLOSING_DEBIT);
        flags |= flag(rng, closing, Transfer::CLOSING_CREDIT);
        flags |= flag(rng, swarm.balancing, Transfer::BALANCING_DEBIT);
        flags |= flag(rng, swarm.balancing, Transfer::BALANCING_CREDIT);
        let expires = is_pending && rng.chance(swarm.timeout);
        Transfer {
            debit_account_id: debit_id,
            credit_account_id: credit_id,
            user_data_128: self.user_data(rng, 128),
            user_data_64: self.user_data(rng, 64) as u64,
            user_data_32: self.user_data(rng, 32) as u32,
            ledger: debit.ledger.max(self.first_ledger()),
            code: *rng.pick(&[1, 2, u16::MAX]),
            flags,
            timeout: if expires { self.timeout(rng) } else { 0 },
            amount: self.amount(rng, model, &debit, &account(credit_id)),
            ..Transfer::default()
        }
    }

    fn timeout(&self, rng: &mut SeededRng) -> u32 {
        if rng.chance(0.85) {
            return rng.range(1, 5) as u32;
        }
        let longest = (MAX_TIMESTAMP - self.clock) / SECOND;
        u32::try_from(near(rng, longest.into())).unwrap_or(u32::MAX)
    }

    fn amount(
        &self,
        rng: &mut SeededRng,
        model: &Model,
        debit: &Account,
        credit: &Account,
    ) -> u128 {
        let debits = debit.debits_pending + debit.debits_posted;
        let credits = credit.credits_pending + credit.credits_posted;
        if rng.chance(self.swarm.huge) {
            let total = *rng.pick(&[
                debit.debits_pending,
                debit.debits_posted,
                debits,
                credit.credits_pending,
                credit.credits_posted,
                credits,
                u128::MAX / 2,
                u128::MAX - u128::from(u64::MAX),
                u128::MAX - u128::from(u32::MAX),
            ]);
            return near(rng, u128::MAX - total);
        }
        if rng.chance(self.swarm.boundary) {
            let usual = |limit: i128| {
                if limit.unsigned_abs() < 1 << 64 {
                    limit
                } else {
                    0
                }
            };
            let floor = usual(model.limits(debit.id).0);
            let ceiling = usual(model.limits(credit.id).1);
            let headroom = *rng.pick(&[
                debit
                    .credits_posted
                    .saturating_add_signed(-floor)
                    .saturating_sub(debits),
                credit
                    .debits_posted
                    .saturating_add_signed(ceiling)
                    .saturating_sub(credits),
            ]);
            return near(rng, headroom);
        }
        u128::from(rng.magnitude(1, 1_000) - 1)
    }

    /// Changes one field other than the id.
    fn alter(&self, rng: &mut SeededRng, model: &Model, transfer: &mut Transfer) {
        // In a post or void, 0 stands for the value of the pending transfer.
        let keep = rng.chance(0.8);
        match rng.range(0, 13) {
            0 => transfer.flags ^= 1 << rng.range(0, 8),
            1 => transfer.debit_account_id = self.account_id(rng, model) * u128::from(keep),
            2 => transfer.credit_account_id = self.account_id(rng, model) * u128::from(keep),
            3 | 4 => transfer.amount = near(rng, transfer.amount),
            5 => {
                transfer.amount = *rng.pick(&[0, u128::MAX]) * u128::from(transfer.pending_id != 0)
            }
            6 => {
                transfer.pending_id = self.id(transfer.pending_id.wrapping_add(1) & u128::MAX >> 8)
            }
            7 => transfer.user_data_128 = self.user_data(rng, 128),
            8 => transfer.user_data_64 = self.user_data(rng, 64) as u64,
            9 => transfer.user_data_32 = self.user_data(rng, 32) as u32,
            10 => transfer.timeout ^= 1,
            11 => transfer.ledger = self.any_ledger(rng) * u32::from(keep),
            _ => transfer.code = rng.range(0, 4) as u16,
        }
    }

    fn invalidate(&self, rng: &mut SeededRng, transfer: &mut Transfer) {
        let reserved_id = *rng.pick(&[0, u128::MAX]);
        match rng.range(0, 15) {
            0 => transfer.flags |= 1 << rng.range(9, 16),
            1 => transfer.id = reserved_id,
            2 => transfer.debit_account_id = reserved_id,
            3 => transfer.credit_account_id = reserved_id,
            4 => transfer.credit_account_id = transfer.debit_account_id,
            5 => transfer.pending_id = reserved_id,
            6 => transfer.pending_id = transfer.id,
            7 => transfer.timeout = 1,
            8 | 9 => transfer.flags ^= 1 << rng.range(1, 8),
            10 => transfer.ledger = 0,
            11 => transfer.ledger = self.any_ledger(rng),
            12 => transfer.code = 0,
            13 if self.tenant == 0 => transfer.flags ^= Transfer::IMPORTED,
            _ => transfer.timestamp ^= 1,
        }
    }
}
