//! The wrong state transitions of planted bugs.

use super::ApplyContext;
use crate::{
    command::{Order, PayoutSpec},
    fact::BankStatus,
    ids,
    interlock::{ControlState, DAY},
    store::{self, Attempt, Step},
    types::{FileState, FileVerdict, Status},
};
use holdfast_planted::planted;
use holdfast_tables::{Change, Reader, SqlError, rejection::Applied};

/// The planted bugs that the simulator's checkers must find without the help of assertions.
const UNASSERTED: [&str; 12] = [
    "silence-is-failure",
    "return-again",
    "handed-in-one-step",
    "sent-unreserved",
    "latest-report-wins",
    "return-by-amount",
    "duplicate-fails",
    "line-again",
    "answer-moved-first",
    "cancelled-in-file",
    "holidays-ignored",
    "maker-approves",
];

/// Returns false while one of [`UNASSERTED`] is selected.
pub(super) fn asserts_invariants() -> bool {
    !holdfast_planted::ENABLED || !UNASSERTED.into_iter().any(holdfast_planted::is_selected)
}

/// Changes an order or the tables incorrectly, if a bug is planted for that order.
pub(super) fn before_command(change: &mut Change<'_>, order: &mut Order, now: i64) -> Applied {
    match order {
        Order::Create { specs, .. } if planted!("payout-id-expires") => {
            for spec in specs {
                if has_expired(**change, spec, now)? {
                    spec.id = None;
                }
            }
        }
        Order::Resume if planted!("resume-skips-approval") => {
            let mut control = ControlState::read(**change)?;
            control.is_restored = false;
            control.write(change)?;
        }
        Order::ResolveFile { file, verdict } if planted!("withdrawn-file-reopened") => {
            let mut file = store::find_file(**change, file)?;
            if matches!(verdict, FileVerdict::Lost) && file.state == FileState::Withdrawn {
                file.state = FileState::Written;
                file.update(change)?;
            }
        }
        Order::HandedOver { file, .. } if planted!("resend-forgotten") => {
            let mut file = store::file(**change, *file)?;
            file.round = 0;
            file.update(change)?;
        }
        _ => {}
    }
    Ok(())
}

fn has_expired(tables: Reader<'_>, spec: &PayoutSpec, now: i64) -> Result<bool, SqlError> {
    let code = ids::code(spec.id.as_deref().unwrap_or_default());
    let Some(row_id) = store::row_id_of(tables, &code)? else {
        return Ok(false);
    };
    let attempts = store::attempts_of(tables, row_id)?;
    Ok(attempts.iter().all(|attempt| now - attempt.since > DAY))
}

impl ApplyContext<'_, '_> {
    /// Applies a status from the bank incorrectly, if a bug is planted for it. Returns whether it did.
    pub(super) fn apply_planted_bug(
        &mut self,
        attempt: &mut Attempt,
        update: &BankStatus,
    ) -> Result<bool, SqlError> {
        match (attempt.status, update) {
            (Status::Settled | Status::Failed, BankStatus::Accepted)
                if planted!("latest-report-wins") =>
            {
                self.set_status(attempt, Status::Accepted);
            }
            (Status::Returned, BankStatus::Returned(_)) if planted!("return-again") => {
                let duplicate = Attempt {
                    code: format!("{}-{}", attempt.code, self.change.index()),
                    ..attempt.clone()
                };
                self.book(&duplicate, Step::Return)?;
            }
            (Status::Sent | Status::Accepted, BankStatus::Returned(_))
                if planted!("return-skips-settlement") =>
            {
                self.book(attempt, Step::Void)?;
                self.set_status(attempt, Status::Returned);
            }
            (Status::Settled, BankStatus::Rejected(_)) if planted!("posted-reservation-voided") => {
                self.book(attempt, Step::Void)?;
                self.set_status(attempt, Status::Failed);
            }
            _ => return Ok(false),
        }
        Ok(true)
    }
}
