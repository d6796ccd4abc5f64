//! The wrong state transitions of planted bugs.

use super::ApplyContext;
use crate::{
    Mutant,
    fact::BankStatus,
    guarantee_mutant::GuaranteeMutant,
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
        let bug = self.guarantee_mutant;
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
            (Status::Sent | Status::Accepted, BankStatus::Returned(_))
                if planted!(bug, GuaranteeMutant::ReturnSkipsSettlement) =>
            {
                self.book(attempt, Step::Void)?;
                self.set_status(attempt, Status::Returned);
            }
            (Status::Settled, BankStatus::Rejected(_))
                if planted!(bug, GuaranteeMutant::PostedReservationVoided) =>
            {
                self.book(attempt, Step::Void)?;
                self.set_status(attempt, Status::Failed);
            }
            _ => return Ok(false),
        }
        Ok(true)
    }
}
