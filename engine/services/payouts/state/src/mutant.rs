use crate::{
    Payouts,
    command::{Applied, Command, CommandError, Done, Order},
};
use holdfast_tables::{Change, Schema, Service, SqlError};

/// A planted bug for testing the simulator. Has an effect only with debug assertions enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// P1: an attempt without a bank response counts as failed, and another rail is tried.
    SilenceIsFailure,
    /// P2: a duplicate return is booked again.
    ReturnAgain,
    /// P3: a file is written directly to the outbox, so it is delivered again if the delivery was not recorded.
    HandedInOneStep,
    /// P4: an attempt can be sent before the ledger has confirmed its reservation.
    SentUnreserved,
    /// P5: the last status report received wins, even if it is stale.
    LatestReportWins,
    /// P6: an ACH return is matched by its amount.
    ReturnByAmount,
    /// P7: the rejection of a duplicate fails the original.
    DuplicateFails,
    /// P8: a duplicate statement line is booked again.
    LineAgain,
    /// P9: a bank response is moved out of the inbox before it is in the log.
    AnswerMovedFirst,
    /// P10: a payout can be cancelled while it is in a file.
    CancelledInFile,
    /// P11: a file is dated without regard to bank holidays.
    HolidaysIgnored,
    /// P12: a payout's creator may approve it.
    MakerApproves,
}

impl Mutant {
    /// All planted bugs.
    pub const ALL: [Mutant; 12] = [
        Mutant::SilenceIsFailure,
        Mutant::ReturnAgain,
        Mutant::HandedInOneStep,
        Mutant::SentUnreserved,
        Mutant::LatestReportWins,
        Mutant::ReturnByAmount,
        Mutant::DuplicateFails,
        Mutant::LineAgain,
        Mutant::AnswerMovedFirst,
        Mutant::CancelledInFile,
        Mutant::HolidaysIgnored,
        Mutant::MakerApproves,
    ];
}

/// A planted bug in the final check before funds are sent. Has an effect only with debug assertions enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CheckMutant {
    /// P13: the check is never enabled.
    Disabled,
}

/// The service with [`CheckMutant::Disabled`].
pub struct Unchecked(pub Payouts);

impl Service for Unchecked {
    type Command = Command;
    type Outcome = Done;
    type Refusal = CommandError;

    const SCHEMA: Schema = Payouts::SCHEMA;
    const SINCE: u32 = Payouts::SINCE;

    fn apply(&self, change: &mut Change<'_>, command: Command) -> Applied<Done> {
        match command.order {
            Order::EnableChecks => Ok(Done::default()),
            _ => self.0.apply(change, command),
        }
    }

    fn restored(&self, change: &mut Change<'_>) -> Result<(), SqlError> {
        self.0.restored(change)
    }
}
