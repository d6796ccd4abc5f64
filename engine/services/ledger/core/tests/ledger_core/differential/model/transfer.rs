//! The rules of transfers.

use super::{LATEST, Model, Result, SECOND, end_of, first};
use holdfast_ledger::{Account, Transfer};

/// A transfer as it is stored, or why it is refused.
type Checked = std::result::Result<Transfer, &'static str>;

impl Model {
    pub fn create_transfer(&mut self, new: &Transfer, now: u64) -> Result {
        let ends = new.flags & (4 | 8) > 0;
        let status = match self.transfer(new.id) {
            _ if new.flags > 511 => "reserved_flag",
            _ if new.id == 0 => "id_must_not_be_zero",
            _ if new.id == u128::MAX => "id_must_not_be_int_max",
            Some(old) => match self.compare(&old, new) {
                Some(status) => status,
                None => return ("exists", old.timestamp),
            },
            None if self.burnt.contains(&new.id) => "id_already_failed",
            None => {
                let timestamp = if new.flags & 256 > 0 {
                    new.timestamp
                } else {
                    now
                };
                let created = if ends {
                    self.end(new, now)
                } else {
                    self.start(new, timestamp)
                };
                match created {
                    Err(status) => status,
                    Ok(transfer) => {
                        self.transfers.push(Transfer {
                            timestamp,
                            ..transfer
                        });
                        let kinds = [(2, 1), (4, 2), (8, 3)];
                        let kind = kinds
                            .iter()
                            .find(|(flag, _)| new.flags & flag > 0)
                            .map_or(0, |(_, kind)| *kind);
                        self.note(
                            &Transfer {
                                timestamp,
                                ..transfer
                            },
                            kind,
                            timestamp,
                        );
                        return ("created", timestamp);
                    }
                }
            }
        };
        (status, now)
    }

    fn compare(&self, old: &Transfer, new: &Transfer) -> Option<&'static str> {
        let ends = new.flags & (4 | 8) > 0;
        let pending = self.transfer(old.pending_id).unwrap_or_default();
        let other_user_data = |new: u128, old: u128, pending: u128| {
            if ends && new == 0 {
                old != pending
            } else {
                old != new
            }
        };
        let other_amount = match new.flags {
            flags if flags & (16 | 32) > 0 => new.amount < old.amount,
            flags if flags & 4 > 0 && new.amount == u128::MAX => old.amount != pending.amount,
            flags if flags & 8 > 0 && new.amount == 0 => old.amount != pending.amount,
            _ => new.amount != old.amount,
        };
        let other = |new: u128, old: u128| new != old && !(ends && new == 0);
        let checks = [
            (old.flags != new.flags, "exists_with_different_flags"),
            (
                old.pending_id != new.pending_id,
                "exists_with_different_pending_id",
            ),
            (old.timeout != new.timeout, "exists_with_different_timeout"),
            (
                other(new.debit_account_id, old.debit_account_id),
                "exists_with_different_debit_account_id",
            ),
            (
                other(new.credit_account_id, old.credit_account_id),
                "exists_with_different_credit_account_id",
            ),
            (other_amount, "exists_with_different_amount"),
            (
                other_user_data(new.user_data_128, old.user_data_128, pending.user_data_128),
                "exists_with_different_user_data_128",
            ),
            (
                other_user_data(
                    new.user_data_64.into(),
                    old.user_data_64.into(),
                    pending.user_data_64.into(),
                ),
                "exists_with_different_user_data_64",
            ),
            (
                other_user_data(
                    new.user_data_32.into(),
                    old.user_data_32.into(),
                    pending.user_data_32.into(),
                ),
                "exists_with_different_user_data_32",
            ),
            (
                other(new.ledger.into(), old.ledger.into()),
                "exists_with_different_ledger",
            ),
            (
                other(new.code.into(), old.code.into()),
                "exists_with_different_code",
            ),
        ];
        first(&checks)
    }

    /// Tells whether an imported transfer comes too late.
    fn regresses(&self, new: &Transfer) -> bool {
        let newest = self
            .transfers
            .iter()
            .map(|transfer| transfer.timestamp)
            .max()
            .unwrap_or(0);
        new.flags & 256 > 0 && (new.timestamp <= newest || self.is_taken(new.timestamp))
    }

    fn end(&self, new: &Transfer, now: u64) -> Checked {
        let others = [2, 4, 8, 16, 32, 64, 128]
            .iter()
            .filter(|flag| new.flags & **flag > 0);
        let checks = [
            (others.count() > 1, "flags_are_mutually_exclusive"),
            (new.pending_id == 0, "pending_id_must_not_be_zero"),
            (
                new.pending_id == u128::MAX,
                "pending_id_must_not_be_int_max",
            ),
            (new.pending_id == new.id, "pending_id_must_be_different"),
            (new.timeout > 0, "timeout_reserved_for_pending_transfer"),
        ];
        first(&checks).map_or(Ok(()), Err)?;
        let pending = self
            .transfer(new.pending_id)
            .ok_or("pending_transfer_not_found")?;
        let amount = match (new.amount, new.flags & 8 > 0) {
            (0, true) | (u128::MAX, false) => pending.amount,
            (amount, _) => amount,
        };
        let transfer = Transfer { amount, ..*new };
        let rejection =
            misfit(&transfer, &pending).or_else(|| self.obstacle(&transfer, &pending, now));
        rejection.map_or(Ok(()), Err)?;
        let or = |own: u128, other: u128| if own == 0 { other } else { own };
        Ok(Transfer {
            debit_account_id: pending.debit_account_id,
            credit_account_id: pending.credit_account_id,
            ledger: pending.ledger,
            code: pending.code,
            user_data_128: or(new.user_data_128, pending.user_data_128),
            user_data_64: or(new.user_data_64.into(), pending.user_data_64.into()) as u64,
            user_data_32: or(new.user_data_32.into(), pending.user_data_32.into()) as u32,
            ..transfer
        })
    }

    /// Names the reason why a reservation cannot be ended now.
    fn obstacle(&self, new: &Transfer, pending: &Transfer, now: u64) -> Option<&'static str> {
        let ending = self.ending(pending.id);
        let has_run_out = pending.timeout > 0 && end_of(pending) <= now;
        let is_closed = |id| {
            new.flags & 4 > 0
                && self
                    .account(id)
                    .is_some_and(|account| account.flags & 32 > 0)
        };
        first(&[
            (ending.is_some(), ending.unwrap_or_default()),
            (has_run_out, "pending_transfer_expired"),
            (
                self.regresses(new),
                "imported_event_timestamp_must_not_regress",
            ),
            (
                is_closed(pending.debit_account_id),
                "debit_account_already_closed",
            ),
            (
                is_closed(pending.credit_account_id),
                "credit_account_already_closed",
            ),
        ])
    }

    /// Names the limit of an account's own that an amount breaks.
    fn beyond(&self, amount: u128, debit: &Account, credit: &Account) -> Option<&'static str> {
        let none = (i128::MIN, i128::MAX);
        let limits = |account: &Account| self.limits.get(&account.id).copied().unwrap_or(none);
        let less = |sum: u128, other: u128| {
            let signed = |sum| i128::try_from(sum).unwrap_or(i128::MAX);
            signed(sum) - signed(other)
        };
        let lowest = less(
            debit.credits_posted,
            debit.debits_posted + debit.debits_pending + amount,
        );
        let highest = less(
            credit.credits_posted + credit.credits_pending + amount,
            credit.debits_posted,
        );
        first(&[
            (lowest < limits(debit).0, "exceeds_credits"),
            (highest > limits(credit).1, "exceeds_debits"),
        ])
    }

    fn start(&self, new: &Transfer, timestamp: u64) -> Checked {
        wrong_field(new).map_or(Ok(()), Err)?;
        let debit = self
            .account(new.debit_account_id)
            .ok_or("debit_account_not_found")?;
        let credit = self
            .account(new.credit_account_id)
            .ok_or("credit_account_not_found")?;
        let is_before =
            |account: &Account| new.flags & 256 > 0 && new.timestamp <= account.timestamp;
        let checks = [
            (
                debit.ledger != credit.ledger,
                "accounts_must_have_the_same_ledger",
            ),
            (
                debit.ledger != new.ledger,
                "transfer_must_have_the_same_ledger_as_accounts",
            ),
            (
                self.regresses(new),
                "imported_event_timestamp_must_not_regress",
            ),
            (
                is_before(&debit),
                "imported_event_timestamp_must_postdate_debit_account",
            ),
            (
                is_before(&credit),
                "imported_event_timestamp_must_postdate_credit_account",
            ),
            (
                new.flags & 256 > 0 && new.timeout > 0,
                "imported_event_timeout_must_be_zero",
            ),
            (debit.flags & 32 > 0, "debit_account_already_closed"),
            (credit.flags & 32 > 0, "credit_account_already_closed"),
        ];
        first(&checks).map_or(Ok(()), Err)?;
        let mut transfer = Transfer { timestamp, ..*new };
        if new.flags & 16 > 0 {
            let debits = debit.debits_posted + debit.debits_pending;
            transfer.amount = transfer
                .amount
                .min(debit.credits_posted.saturating_sub(debits));
        }
        if new.flags & 32 > 0 {
            let credits = credit.credits_posted + credit.credits_pending;
            transfer.amount = transfer
                .amount
                .min(credit.debits_posted.saturating_sub(credits));
        }
        let broken = broken_limit(&transfer, &debit, &credit);
        broken
            .or_else(|| self.beyond(transfer.amount, &debit, &credit))
            .map_or(Ok(transfer), Err)
    }
}

/// Names the reason why a transfer can never end a reservation.
fn misfit(new: &Transfer, pending: &Transfer) -> Option<&'static str> {
    let differs = |new: u128, old: u128| new != 0 && new != old;
    let other_debit_account = differs(new.debit_account_id, pending.debit_account_id);
    let other_credit_account = differs(new.credit_account_id, pending.credit_account_id);
    let is_less = new.flags & 8 > 0 && new.amount < pending.amount;
    first(&[
        (pending.flags & 2 == 0, "pending_transfer_not_pending"),
        (
            other_debit_account,
            "pending_transfer_has_different_debit_account_id",
        ),
        (
            other_credit_account,
            "pending_transfer_has_different_credit_account_id",
        ),
        (
            differs(new.ledger.into(), pending.ledger.into()),
            "pending_transfer_has_different_ledger",
        ),
        (
            differs(new.code.into(), pending.code.into()),
            "pending_transfer_has_different_code",
        ),
        (
            new.amount > pending.amount,
            "exceeds_pending_transfer_amount",
        ),
        (is_less, "pending_transfer_has_different_amount"),
    ])
}

/// Names the first wrong field of a transfer that neither posts nor voids.
fn wrong_field(new: &Transfer) -> Option<&'static str> {
    let is_pending = new.flags & 2 > 0;
    first(&[
        (
            new.debit_account_id == 0,
            "debit_account_id_must_not_be_zero",
        ),
        (
            new.debit_account_id == u128::MAX,
            "debit_account_id_must_not_be_int_max",
        ),
        (
            new.credit_account_id == 0,
            "credit_account_id_must_not_be_zero",
        ),
        (
            new.credit_account_id == u128::MAX,
            "credit_account_id_must_not_be_int_max",
        ),
        (
            new.debit_account_id == new.credit_account_id,
            "accounts_must_be_different",
        ),
        (new.pending_id != 0, "pending_id_must_be_zero"),
        (
            new.timeout > 0 && !is_pending,
            "timeout_reserved_for_pending_transfer",
        ),
        (
            new.flags & (64 | 128) > 0 && !is_pending,
            "closing_transfer_must_be_pending",
        ),
        (new.ledger == 0, "ledger_must_not_be_zero"),
        (new.code == 0, "code_must_not_be_zero"),
    ])
}

/// Names the reason why the accounts cannot take the amount.
fn broken_limit(new: &Transfer, debit: &Account, credit: &Account) -> Option<&'static str> {
    let is_pending = new.flags & 2 > 0;
    let debits = debit.debits_posted + debit.debits_pending;
    let credits = credit.credits_posted + credit.credits_pending;
    let overflows = |sum: u128| new.amount > u128::MAX - sum;
    let is_over = |sum: u128, limit: u128| overflows(sum) || sum + new.amount > limit;
    first(&[
        (
            is_pending && overflows(debit.debits_pending),
            "overflows_debits_pending",
        ),
        (
            is_pending && overflows(credit.credits_pending),
            "overflows_credits_pending",
        ),
        (overflows(debit.debits_posted), "overflows_debits_posted"),
        (overflows(credit.credits_posted), "overflows_credits_posted"),
        (overflows(debits), "overflows_debits"),
        (overflows(credits), "overflows_credits"),
        (
            new.timestamp + u64::from(new.timeout) * SECOND > LATEST,
            "overflows_timeout",
        ),
        (
            debit.flags & 2 > 0 && is_over(debits, debit.credits_posted),
            "exceeds_credits",
        ),
        (
            credit.flags & 4 > 0 && is_over(credits, credit.debits_posted),
            "exceeds_debits",
        ),
    ])
}
