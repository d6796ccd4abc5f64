//! The planted bugs that violate the invariants which the code asserts.

/// A planted bug, used to check that the simulator detects it. Has an effect only with debug assertions enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InvariantMutant {
    /// The rollback of a chain skips its first change of an account.
    RollbackIncomplete,
    /// Reserved debits do not count against an account's credits.
    ReservedDebitsIgnored,
    /// Timestamps follow a clock that has stepped back.
    ClockStepFollowed,
    /// A request is executed although its number skips one.
    RequestGapAccepted,
    /// Only the debit account must be in the transfer's ledger.
    CreditLedgerUnchecked,
}
