//! Per-account minimum and maximum balances, in addition to the limits set by account flags.

use crate::{
    Account, History, Ledger, TransferStatus, account::reject, digest::Digest, records::record,
};
use std::collections::BTreeMap;

record! {
    /// The minimum and maximum balance of an account. The balance is credits minus debits, including pending amounts
    /// that could violate the limit.
    BalanceLimits 64 {
        /// The account.
        account_id: u128,
        /// The minimum balance after a debit, or `i128::MIN` for no limit.
        floor: i128,
        /// The maximum balance after a credit, or `i128::MAX` for no limit.
        ceiling: i128,
        /// Reserved; zero.
        reserved: [u8; 16],
    }
}

impl BalanceLimits {
    /// Returns a record that sets no limits on an account.
    pub fn none(account_id: u128) -> Self {
        BalanceLimits {
            account_id,
            floor: i128::MIN,
            ceiling: i128::MAX,
            reserved: [0; 16],
        }
    }
}

/// Returns true if `sum` is at most `other + more`.
fn is_at_most(sum: u128, other: u128, more: i128) -> bool {
    if more >= 0 {
        sum <= other.saturating_add(more.unsigned_abs())
    } else {
        other
            .checked_sub(more.unsigned_abs())
            .is_some_and(|max| sum <= max)
    }
}

/// The limits by account.
#[derive(Clone, Debug, Default)]
pub(crate) struct Limits(BTreeMap<u128, BalanceLimits>);

impl Limits {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns all limits in account id order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &BalanceLimits> {
        self.0.values()
    }

    pub(crate) fn set(&mut self, limits: BalanceLimits) {
        // A record without limits is not stored, so that the digest and the snapshot are as if it had never been set.
        if limits == BalanceLimits::none(limits.account_id) {
            self.0.remove(&limits.account_id);
        } else {
            self.0.insert(limits.account_id, limits);
        };
    }

    /// Adds the limits to a state digest. An empty set leaves the digest unchanged.
    pub(crate) fn add_to(&self, digest: &mut Digest) {
        self.iter()
            .for_each(|limits| digest.add(&limits.to_bytes()));
    }

    /// Checks a transfer of `amount` against the limits. The resulting totals must fit in 128 bits.
    #[cold]
    pub(crate) fn check(
        &self,
        amount: u128,
        debit: &Account,
        credit: &Account,
    ) -> Result<(), TransferStatus> {
        let falls_below = |limits: &BalanceLimits| {
            let debits = debit.debits_pending + debit.debits_posted + amount;
            // The first test also guards the negation, which would overflow for `i128::MIN`.
            limits.floor != i128::MIN && !is_at_most(debits, debit.credits_posted, -limits.floor)
        };
        let rises_above = |limits: &BalanceLimits| {
            let credits = credit.credits_pending + credit.credits_posted + amount;
            limits.ceiling != i128::MAX
                && !is_at_most(credits, credit.debits_posted, limits.ceiling)
        };
        reject! { TransferStatus:
            self.0.get(&debit.id).is_some_and(falls_below) => ExceedsCredits,
            self.0.get(&credit.id).is_some_and(rises_above) => ExceedsDebits,
        }
        Ok(())
    }
}

impl<H: History> Ledger<H> {
    /// Sets an account's balance limits for future transfers. A balance already outside the limits is unchanged.
    /// Returns false if the account is not found.
    pub fn limit(&mut self, limits: BalanceLimits) -> bool {
        let is_known = self.accounts.get(limits.account_id).is_some();
        if is_known {
            self.limits.set(limits);
        }
        is_known
    }

    /// Returns all configured limits in account id order.
    pub fn limits(&self) -> impl Iterator<Item = &BalanceLimits> {
        self.limits.iter()
    }

    /// Returns the limits of an account.
    pub fn limits_of(&self, account_id: u128) -> BalanceLimits {
        let known = self.limits.0.get(&account_id).copied();
        known.unwrap_or_else(|| BalanceLimits::none(account_id))
    }
}
