//! Transfers.

use super::{Generator, alterations, flag, fork, near, pick_stable};
use crate::model::{MAX_BATCH, MAX_TIMESTAMP, Model, SECOND};
use holdfast_ledger::{Account, Transfer};
use holdfast_sim::draw::Draws;

impl Generator {
    pub(super) fn transfers(
        &mut self,
        draws: &mut Draws,
        model: &Model,
        count: u64,
    ) -> Vec<Transfer> {
        // Only an account that is newer than all transfers can be too new for an import.
        let has_new_account = model.newest_account() > model.newest_transfer();
        let is_import = draws.chance(self.swarm.imported * if has_new_account { 5.0 } else { 1.0 });
        let start = self.sent.len();
        let mut newest = model.newest_transfer();
        for index in 1..=count {
            let draws = &mut fork(draws);
            let id = self.new_id(draws);
            let mut transfer = match self.repeated(draws, model, start) {
                Some(transfer) => transfer,
                None => {
                    let linked = self.swarm.linked * if index == count { 0.1 } else { 1.0 };
                    let linked = flag(draws, linked, Transfer::LINKED);
                    let resolution = self.resolution(draws, model, start);
                    let transfer = resolution.unwrap_or_else(|| self.payment(draws, model));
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
                transfer.timestamp = self.import_time(draws, model, newest, count);
                let side = *draws.pick(&[transfer.debit_account_id, transfer.credit_account_id]);
                let account = model
                    .accounts()
                    .get(&side)
                    .filter(|one| one.timestamp >= newest);
                if let Some(account) = account.filter(|_| draws.chance(0.6)) {
                    transfer.timestamp = near(draws, account.timestamp.into()) as u64;
                }
                transfer.timeout *= u32::from(draws.chance(0.2));
                if transfer.timestamp < self.clock {
                    newest = newest.max(transfer.timestamp);
                }
            }
            if draws.chance(self.swarm.invalid) {
                (0..alterations(draws)).for_each(|_| self.invalidate(draws, &mut transfer));
            }
            self.sent.push(transfer);
        }
        self.sent[start..].to_vec()
    }

    /// Generates a large batch, which fills pages of the history and blocks of its indexes.
    pub(crate) fn bulk(&mut self, draws: &mut Draws, model: &Model) -> Vec<Transfer> {
        let count = if draws.chance(0.05) {
            MAX_BATCH as u64
        } else {
            draws.magnitude(100, 3_000)
        };
        self.bulk_of(draws, model, count)
    }

    pub(crate) fn bulk_of(
        &mut self,
        draws: &mut Draws,
        model: &Model,
        count: u64,
    ) -> Vec<Transfer> {
        let expires = draws.chance(0.4);
        let transfer = |_| {
            let mut transfer = self.payment(draws, model);
            transfer.id = self.new_id(draws);
            transfer.amount = draws.range(0, 2).into();
            transfer.flags = if expires { Transfer::PENDING } else { 0 };
            transfer.timeout = expires.into();
            transfer
        };
        (0..count).map(transfer).collect()
    }

    /// Picks a transfer as it was sent or as it is stored. The current batch begins at `start`.
    pub(super) fn earlier(
        &self,
        draws: &mut Draws,
        model: &Model,
        start: usize,
    ) -> Option<Transfer> {
        let id = |transfer: &&Transfer| transfer.id;
        let earlier = match draws.range(0, 10) {
            0 | 1 => pick_stable(draws, &self.sent[start..], id),
            2..6 => pick_stable(draws, model.transfers().values(), id),
            _ => pick_stable(draws, &self.sent, id),
        };
        earlier.copied()
    }

    /// Sometimes returns an earlier transfer again, with up to a few different fields.
    fn repeated(&self, draws: &mut Draws, model: &Model, start: usize) -> Option<Transfer> {
        if !draws.chance(self.swarm.repeated) {
            return None;
        }
        let mut transfer = self.earlier(draws, model, start)?;
        transfer.timestamp = 0;
        transfer.flags &= !Transfer::IMPORTED;
        if draws.chance(0.6) {
            (0..alterations(draws)).for_each(|_| self.alter(draws, model, &mut transfer));
        }
        Some(transfer)
    }

    /// Sometimes returns a post or a void.
    fn resolution(&self, draws: &mut Draws, model: &Model, start: usize) -> Option<Transfer> {
        if !draws.chance(self.swarm.pending * 0.6) {
            return None;
        }
        let id = |transfer: &&Transfer| transfer.id;
        let is_pending = |transfer: &&Transfer| transfer.flags & Transfer::PENDING != 0;
        let open = model.open_reservations();
        let pending = match draws.range(0, 12) {
            0 => self.earlier(draws, model, start)?,
            1 | 2 => *pick_stable(draws, self.sent[start..].iter().filter(is_pending), id)?,
            3..6 => *pick_stable(draws, model.transfers().values().filter(is_pending), id)?,
            6 => *open.min_by_key(|open| crate::model::deadline(open).unwrap_or(u64::MAX))?,
            7 => *pick_stable(draws, open.filter(|open| open.flags & (64 | 128) != 0), id)?,
            _ => *pick_stable(draws, open, id)?,
        };

        let (flags, whole) = *draws.pick(&[
            (Transfer::POST_PENDING_TRANSFER, u128::MAX),
            (Transfer::VOID_PENDING_TRANSFER, 0),
        ]);
        let amount = match draws.range(0, 10) {
            0 => u128::MAX - whole,
            1 => pending.amount / 2,
            2..5 => near(draws, pending.amount),
            _ => whole,
        };
        let explicit = if draws.chance(0.4) {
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
        if draws.chance(0.25) {
            (0..alterations(draws)).for_each(|_| self.alter(draws, model, &mut transfer));
        }
        Some(transfer)
    }

    /// Returns a single-phase or pending transfer, without an id.
    fn payment(&self, draws: &mut Draws, model: &Model) -> Transfer {
        let swarm = &self.swarm;
        let debit_id = self.account_id(draws, model);
        let mut credit_id = self.account_id(draws, model);
        if credit_id == debit_id {
            credit_id = self.account_id(draws, model);
        }
        let account = |id| model.accounts().get(&id).copied().unwrap_or_default();
        let debit = account(debit_id);

        let mut flags = flag(draws, swarm.pending, Transfer::PENDING);
        let is_pending = flags != 0;
        let closing = swarm.closing * if is_pending { 1.0 } else { 0.1 };
        flags |= flag(draws, closing, Transfer::CLOSING_DEBIT);
        flags |= flag(draws, closing, Transfer::CLOSING_CREDIT);
        flags |= flag(draws, swarm.balancing, Transfer::BALANCING_DEBIT);
        flags |= flag(draws, swarm.balancing, Transfer::BALANCING_CREDIT);
        let expires = is_pending && draws.chance(swarm.timeout);
        Transfer {
            debit_account_id: debit_id,
            credit_account_id: credit_id,
            user_data_128: self.user_data(draws, 128),
            user_data_64: self.user_data(draws, 64) as u64,
            user_data_32: self.user_data(draws, 32) as u32,
            ledger: debit.ledger.max(self.first_ledger()),
            code: *draws.pick(&[1, 2, u16::MAX]),
            flags,
            timeout: if expires { self.timeout(draws) } else { 0 },
            amount: self.amount(draws, model, &debit, &account(credit_id)),
            ..Transfer::default()
        }
    }

    fn timeout(&self, draws: &mut Draws) -> u32 {
        if draws.chance(0.85) {
            return draws.range(1, 5) as u32;
        }
        let longest = (MAX_TIMESTAMP - self.clock) / SECOND;
        u32::try_from(near(draws, longest.into())).unwrap_or(u32::MAX)
    }

    fn amount(&self, draws: &mut Draws, model: &Model, debit: &Account, credit: &Account) -> u128 {
        let debits = debit.debits_pending + debit.debits_posted;
        let credits = credit.credits_pending + credit.credits_posted;
        if draws.chance(self.swarm.huge) {
            let total = *draws.pick(&[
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
            return near(draws, u128::MAX - total);
        }
        if draws.chance(self.swarm.boundary) {
            let usual = |limit: i128| {
                if limit.unsigned_abs() < 1 << 64 {
                    limit
                } else {
                    0
                }
            };
            let floor = usual(model.limits(debit.id).0);
            let ceiling = usual(model.limits(credit.id).1);
            let room = *draws.pick(&[
                debit
                    .credits_posted
                    .saturating_add_signed(-floor)
                    .saturating_sub(debits),
                credit
                    .debits_posted
                    .saturating_add_signed(ceiling)
                    .saturating_sub(credits),
            ]);
            return near(draws, room);
        }
        u128::from(draws.magnitude(1, 1_000) - 1)
    }

    /// Changes one field other than the id.
    fn alter(&self, draws: &mut Draws, model: &Model, transfer: &mut Transfer) {
        // In a post or void, 0 stands for the value of the pending transfer.
        let keep = draws.chance(0.8);
        match draws.range(0, 13) {
            0 => transfer.flags ^= 1 << draws.range(0, 8),
            1 => transfer.debit_account_id = self.account_id(draws, model) * u128::from(keep),
            2 => transfer.credit_account_id = self.account_id(draws, model) * u128::from(keep),
            3 | 4 => transfer.amount = near(draws, transfer.amount),
            5 => {
                transfer.amount =
                    *draws.pick(&[0, u128::MAX]) * u128::from(transfer.pending_id != 0)
            }
            6 => {
                transfer.pending_id = self.id(transfer.pending_id.wrapping_add(1) & u128::MAX >> 8)
            }
            7 => transfer.user_data_128 = self.user_data(draws, 128),
            8 => transfer.user_data_64 = self.user_data(draws, 64) as u64,
            9 => transfer.user_data_32 = self.user_data(draws, 32) as u32,
            10 => transfer.timeout ^= 1,
            11 => transfer.ledger = self.any_ledger(draws) * u32::from(keep),
            _ => transfer.code = draws.range(0, 4) as u16,
        }
    }

    fn invalidate(&self, draws: &mut Draws, transfer: &mut Transfer) {
        let reserved_id = *draws.pick(&[0, u128::MAX]);
        match draws.range(0, 15) {
            0 => transfer.flags |= 1 << draws.range(9, 16),
            1 => transfer.id = reserved_id,
            2 => transfer.debit_account_id = reserved_id,
            3 => transfer.credit_account_id = reserved_id,
            4 => transfer.credit_account_id = transfer.debit_account_id,
            5 => transfer.pending_id = reserved_id,
            6 => transfer.pending_id = transfer.id,
            7 => transfer.timeout = 1,
            8 | 9 => transfer.flags ^= 1 << draws.range(1, 8),
            10 => transfer.ledger = 0,
            11 => transfer.ledger = self.any_ledger(draws),
            12 => transfer.code = 0,
            13 if self.tenant == 0 => transfer.flags ^= Transfer::IMPORTED,
            _ => transfer.timestamp ^= 1,
        }
    }
}
