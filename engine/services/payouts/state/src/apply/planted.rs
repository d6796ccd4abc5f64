//! The wrong state transitions of planted bugs.

use super::ApplyContext;
use crate::{
    Mutant,
    fact::News,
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
        news: &News,
    ) -> Result<bool, SqlError> {
        match (attempt.status, news) {
            (Status::Settled | Status::Failed, News::Accepted)
                if planted!(self.mutant, LatestReportWins) =>
            {
                self.set_status(attempt, Status::Accepted);
            }
            (Status::Returned, News::Returned(_)) if planted!(self.mutant, ReturnAgain) => {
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
