//! The rules of `create_accounts`, in order of precedence.

use super::{Model, Record, reject};
use holdfast_ledger::{Account, AccountStatus as S};

impl Record for Account {
    type Status = S;
    const CREATED: S = S::Created;

    fn is_linked(&self) -> bool {
        self.flags & Account::LINKED != 0
    }

    fn is_imported(&self) -> bool {
        self.flags & Account::IMPORTED != 0
    }

    fn timestamp(&self) -> u64 {
        self.timestamp
    }

    #[rustfmt::skip]
    fn create(&self, model: &mut Model, now: u64) -> Result<(S, u64), S> {
        reject(&[
            (self.reserved != 0, S::ReservedField),
            (self.flags >> 6 != 0, S::ReservedFlag),
            (self.id == 0, S::IdMustNotBeZero),
            (self.id == u128::MAX, S::IdMustNotBeIntMax),
        ])?;
        if let Some(old) = model.accounts.get(&self.id) {
            reject(&[
                (self.flags != old.flags, S::ExistsWithDifferentFlags),
                (self.user_data_128 != old.user_data_128, S::ExistsWithDifferentUserData128),
                (self.user_data_64 != old.user_data_64, S::ExistsWithDifferentUserData64),
                (self.user_data_32 != old.user_data_32, S::ExistsWithDifferentUserData32),
                (self.ledger != old.ledger, S::ExistsWithDifferentLedger),
                (self.code != old.code, S::ExistsWithDifferentCode),
            ])?;
            return Ok((S::Exists, old.timestamp));
        }

        let limits_debits = self.flags & Account::DEBITS_MUST_NOT_EXCEED_CREDITS != 0;
        let limits_credits = self.flags & Account::CREDITS_MUST_NOT_EXCEED_DEBITS != 0;
        let regresses = self.is_imported()
            && (self.timestamp <= model.newest_account() || model.is_timestamp_used(self.timestamp));
        reject(&[
            (limits_debits && limits_credits, S::FlagsAreMutuallyExclusive),
            (self.debits_pending != 0, S::DebitsPendingMustBeZero),
            (self.debits_posted != 0, S::DebitsPostedMustBeZero),
            (self.credits_pending != 0, S::CreditsPendingMustBeZero),
            (self.credits_posted != 0, S::CreditsPostedMustBeZero),
            (self.ledger == 0, S::LedgerMustNotBeZero),
            (self.code == 0, S::CodeMustNotBeZero),
            (regresses, S::ImportedEventTimestampMustNotRegress),
        ])?;

        let timestamp = if self.is_imported() { self.timestamp } else { now };
        model.accounts.insert(self.id, Account { timestamp, ..*self });
        Ok((S::Created, timestamp))
    }
}
