//! A lowest and a highest balance for single accounts, beside the limits that an account's flags set.

use crate::{
    Account, History, Ledger, TransferStatus, account::refuse, digest::Digest, records::record,
};
use std::collections::BTreeMap;

record! {
    /// The lowest and the highest balance of an account. A balance is credits less debits, reserved amounts included where they could
    /// break the limit.
    BalanceLimits 64 {
        /// The account.
        account_id: u128,
        /// The lowest balance to which a debit may lead. `i128::MIN`: there is none.
        floor: i128,
        /// The highest balance to which a credit may lead. `i128::MAX`: there is none.
        ceiling: i128,
        /// 0.
        reserved: [u8; 16],
    }
}

impl BalanceLimits {
    /// No limits for an account.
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
    match more >= 0 {
        true => sum <= other.saturating_add(more.unsigned_abs()),
        false => other
            .checked_sub(more.unsigned_abs())
            .is_some_and(|most| sum <= most),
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

    /// All of them in order of the accounts' ids.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &BalanceLimits> {
        self.0.values()
    }

    pub(crate) fn set(&mut self, limits: BalanceLimits) {
        match limits == BalanceLimits::none(limits.account_id) {
            true => self.0.remove(&limits.account_id),
            false => self.0.insert(limits.account_id, limits),
        };
    }

    /// Adds them to a digest of the state. Without any, it stays the same.
    pub(crate) fn add_to(&self, digest: &mut Digest) {
        self.iter()
            .for_each(|limits| digest.add(&limits.to_bytes()));
    }

    /// Checks a transfer of an amount. The sums with it fit into 128 bits.
    #[cold]
    pub(crate) fn check(
        &self,
        amount: u128,
        debit: &Account,
        credit: &Account,
    ) -> Result<(), TransferStatus> {
        let falls_below = |limits: &BalanceLimits| {
            let debits = debit.debits_pending + debit.debits_posted + amount;
            limits.floor != i128::MIN && !is_at_most(debits, debit.credits_posted, -limits.floor)
        };
        let rises_above = |limits: &BalanceLimits| {
            let credits = credit.credits_pending + credit.credits_posted + amount;
            limits.ceiling != i128::MAX
                && !is_at_most(credits, credit.debits_posted, limits.ceiling)
        };
        refuse! { TransferStatus:
            self.0.get(&debit.id).is_some_and(falls_below) => ExceedsCredits,
            self.0.get(&credit.id).is_some_and(rises_above) => ExceedsDebits,
        }
        Ok(())
    }
}

impl<H: History> Ledger<H> {
    /// Limits the balance of an account for the transfers that come. A balance beyond a new limit stays as it is. Returns false if there
    /// is no such account.
    pub fn limit(&mut self, limits: BalanceLimits) -> bool {
        let is_known = self.accounts.get(limits.account_id).is_some();
        if is_known {
            self.limits.set(limits);
        }
        is_known
    }

    /// All limits that were set, in order of the accounts' ids.
    pub fn limits(&self) -> impl Iterator<Item = &BalanceLimits> {
        self.limits.iter()
    }

    /// The limits of an account.
    pub fn limits_of(&self, account_id: u128) -> BalanceLimits {
        let known = self.limits.0.get(&account_id).copied();
        known.unwrap_or_else(|| BalanceLimits::none(account_id))
    }
}
