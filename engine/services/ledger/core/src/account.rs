//! Validation of new accounts, in order of precedence.

use crate::{Account, AccountStatus, CreateResult, History, Ledger, batch::Creation};

/// Returns early with the status of the first condition that is true.
macro_rules! reject {
    ($statuses:ident: $($condition:expr => $status:ident,)*) => {$(
        if $condition {
            return Err($statuses::$status);
        }
    )*};
}
pub(crate) use reject;

impl<H: History> Ledger<H> {
    pub(crate) fn create_account(&mut self, now: u64, new: &Account) -> Creation<AccountStatus> {
        reject! { AccountStatus:
            new.reserved != 0 => ReservedField,
            new.has(!Account::ALL_FLAGS) => ReservedFlag,
            new.id == 0 => IdMustNotBeZero,
            new.id == u128::MAX => IdMustNotBeIntMax,
        }
        // Before the checks of the fields, so that a reused id is reported as such, whatever else is wrong.
        if let Some(old) = self.accounts.get(new.id) {
            return compare(old, new);
        }
        let limits =
            Account::DEBITS_MUST_NOT_EXCEED_CREDITS | Account::CREDITS_MUST_NOT_EXCEED_DEBITS;
        reject! { AccountStatus:
            new.flags & limits == limits => FlagsAreMutuallyExclusive,
            new.debits_pending != 0 => DebitsPendingMustBeZero,
            new.debits_posted != 0 => DebitsPostedMustBeZero,
            new.credits_pending != 0 => CreditsPendingMustBeZero,
            new.credits_posted != 0 => CreditsPostedMustBeZero,
            new.ledger == 0 => LedgerMustNotBeZero,
            new.code == 0 => CodeMustNotBeZero,
        }
        let timestamp = if new.has(Account::IMPORTED) {
            new.timestamp
        } else {
            now
        };
        let newest = self
            .accounts
            .all()
            .last()
            .map_or(0, |account| account.timestamp);
        // Accounts are searched by timestamp, so they must stay sorted. Only an import can be out of order.
        if timestamp <= newest
            || (new.has(Account::IMPORTED) && self.history.has_event_at(timestamp))
        {
            return Err(AccountStatus::ImportedEventTimestampMustNotRegress);
        }
        self.accounts.add(Account { timestamp, ..*new });
        Ok(CreateResult {
            timestamp,
            status: AccountStatus::Created,
        })
    }
}

/// Compares a new account with the existing account that has the same id.
fn compare(old: &Account, new: &Account) -> Creation<AccountStatus> {
    reject! { AccountStatus:
        old.flags != new.flags => ExistsWithDifferentFlags,
        old.user_data_128 != new.user_data_128 => ExistsWithDifferentUserData128,
        old.user_data_64 != new.user_data_64 => ExistsWithDifferentUserData64,
        old.user_data_32 != new.user_data_32 => ExistsWithDifferentUserData32,
        old.ledger != new.ledger => ExistsWithDifferentLedger,
        old.code != new.code => ExistsWithDifferentCode,
    }
    Ok(CreateResult {
        timestamp: old.timestamp,
        status: AccountStatus::Exists,
    })
}
