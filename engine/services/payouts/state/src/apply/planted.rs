//! The wrong state transitions of planted bugs.

use super::ApplyContext;
use crate::{
    Mutant,
    fact::BankStatus,
    store::{Attempt, Step},
    types::Status,
};
use holdfast_planted::planted;
use holdfast_tables::SqlError;

impl ApplyContext<'_, '_> {
    /// Applies a status from the bank incorrectly, if a bug is planted for it. Returns whether it did.
    pub(super) fn apply_planted_bug(
        &mut self,
        attempt: &mut Attempt,
        update: &BankStatus,
    ) -> Result<bool, SqlError> {
        match (attempt.status, update) {
            (Status::Settled | Status::Failed, BankStatus::Accepted)
                if planted!(self.mutant, LatestReportWins) =>
            {
                self.set_status(attempt, Status::Accepted);
            }
            (Status::Returned, BankStatus::Returned(_)) if planted!(self.mutant, ReturnAgain) => {
                let duplicate = Attempt {
                    code: format!("{}-{}", attempt.code, self.change.index()),
                    ..attempt.clone()
                };
                self.book(&duplicate, Step::Return)?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }
}
