//! The planted bugs.

use crate::{
    Invoices,
    command::{Applied, Command, CommandError, Order, Outcome},
};
use holdfast_tables::{Change, Effect, Schema, Service, SqlError};

/// A planted bug for measuring the simulator. Active only with debug assertions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// I1: a draft consumes a number of its series.
    NumberAtDraft,
    /// I2: finalising an invoice again assigns it a new number.
    FinalizedAgain,
    /// I3: each attempt to book an entry uses a different ledger id.
    EntryIdByAttempt,
    /// I4: an entry without a response counts as booked, and later leaders do not verify it.
    SilenceIsBooked,
    /// I5: a payment that the provider reports twice is recorded twice.
    ProviderEventAgain,
    /// I6: a charge without a response counts as declined.
    SilenceIsDeclined,
    /// I7: a charge is prepared and confirmed in one attempt, so a retry creates a second charge.
    ChargedInOneStep,
    /// I8: a subscription that is created again bills its periods again.
    SubscribedAgain,
    /// I9: a reimported bank statement line is matched again.
    StatementLineAgain,
    /// I10: a webhook counts as delivered regardless of the response.
    HookNotRetried,
    /// I11: a webhook payload contains the invoice as it was before the event.
    HookBeforeChange,
    /// I12: a task does not wait for earlier tasks of its invoice.
    TasksOvertake,
    /// I13: a credit note is checked against the invoice, ignoring earlier credit notes.
    CreditsForgotten,
    /// I14: every clock is trusted.
    ClockBelieved,
}

impl Mutant {
    /// All planted bugs.
    pub const ALL: [Mutant; 14] = [
        Mutant::NumberAtDraft,
        Mutant::FinalizedAgain,
        Mutant::EntryIdByAttempt,
        Mutant::SilenceIsBooked,
        Mutant::ProviderEventAgain,
        Mutant::SilenceIsDeclined,
        Mutant::ChargedInOneStep,
        Mutant::SubscribedAgain,
        Mutant::StatementLineAgain,
        Mutant::HookNotRetried,
        Mutant::HookBeforeChange,
        Mutant::TasksOvertake,
        Mutant::CreditsForgotten,
        Mutant::ClockBelieved,
    ];
}

/// A planted bug in the check before a card is charged. Active only with debug assertions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CheckMutant {
    /// I15: a prepared charge is confirmed without the check.
    Disabled,
}

/// A planted bug against one of the manual's guarantees. Active only with debug assertions.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum GuaranteeMutant {
    /// I16: each attempt to send an email has a different `Message-ID`.
    MessageIdByAttempt,
    /// I17: each attempt to call a webhook has a different `webhook-id`.
    HookIdByAttempt,
    /// I18: a refund is subtracted from the sum of the payments.
    RefundReducesPaid,
    /// I19: voiding the latest invoice of a series frees its number.
    VoidNumberReissued,
    /// I20: `resume` also restarts the emails that were sent.
    SentMailRestarted,
    /// I21: an invoice's id makes a request idempotent only until its issue date has passed.
    IdExpires,
    /// I22: a repeated request writes its draft again, even over a finalised invoice.
    FinalizedReplaced,
    /// I23: finalising or sending a void invoice opens it again.
    VoidReopened,
    /// I24: the part of a payment that exceeds the open amount is dropped.
    OverpaymentDropped,
}

/// The service with a [`GuaranteeMutant`]. Some of them change the tables after a command, where no assertion sees it, so
/// that only a scenario's checks can find the bug.
pub struct Mutated(pub Invoices, pub GuaranteeMutant);

impl Service for Mutated {
    type Command = Command;
    type Outcome = Outcome;
    type Refusal = CommandError;

    const SCHEMA: Schema = Invoices::SCHEMA;
    const SINCE: u32 = Invoices::SINCE;

    fn apply(&self, change: &mut Change<'_>, command: Command) -> Applied<Outcome> {
        let is_affected = matches!(
            (self.1, &command.order),
            (GuaranteeMutant::RefundReducesPaid, Order::Refund(_))
                | (GuaranteeMutant::SentMailRestarted, Order::Resume)
        );
        let outcome = self.0.apply_with(change, command, Some(self.1))?;
        if is_affected {
            self.1.corrupt(change, outcome.place)?;
        }
        Ok(outcome)
    }

    fn performed(
        &self,
        change: &mut Change<'_>,
        effect: Effect,
        result: &[u8],
    ) -> Result<(), SqlError> {
        self.0.performed(change, effect, result)
    }

    fn buried(
        &self,
        change: &mut Change<'_>,
        effect: Effect,
        reason: &str,
    ) -> Result<(), SqlError> {
        self.0.buried(change, effect, reason)
    }

    fn restored(&self, change: &mut Change<'_>) -> Result<(), SqlError> {
        self.0.restored(change)
    }
}

impl GuaranteeMutant {
    fn corrupt(self, change: &Change<'_>, invoice_row_id: i64) -> Result<(), SqlError> {
        match self {
            GuaranteeMutant::RefundReducesPaid => {
                let sql = "UPDATE invoices
                           SET summary = json_set(summary, '$.paid', (summary ->> 'paid') - (summary ->> 'refunded'), '$.refunded', 0)
                           WHERE place = ?1";
                change.execute(sql, [invoice_row_id])?;
            }
            GuaranteeMutant::SentMailRestarted => {
                let sql = "UPDATE invoices_tasks SET state = 'waiting', retry_at = 0, body = json_set(body, '$.state', 'waiting')
                           WHERE state = 'done' AND lane = 'mail'";
                change.execute(sql, [])?;
            }
            _ => {}
        }
        Ok(())
    }
}
