/// A bug that is planted to measure the simulator. Has an effect only where debug assertions are on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// I1: a draft takes a number of its series.
    NumberAtDraft,
    /// I2: an invoice that is finalised again gets another number.
    FinalizedAgain,
    /// I3: each attempt at an entry has another id in the ledger.
    EntryIdByAttempt,
    /// I4: an entry without an answer counts as booked, and no later leader looks for it.
    SilenceIsBooked,
    /// I5: a payment that the provider reports again is recorded again.
    ProviderEventAgain,
    /// I6: a charge without an answer counts as declined.
    SilenceIsDeclined,
    /// I7: a charge is prepared and confirmed in one attempt, so the next attempt makes another.
    ChargedInOneStep,
    /// I8: a subscription that is created again bills its periods again.
    SubscribedAgain,
    /// I9: a line of a bank statement that comes again is matched again.
    StatementLineAgain,
    /// I10: a webhook counts as delivered whatever the answer.
    HookNotRetried,
    /// I11: a webhook has the invoice as it was before the event.
    HookBeforeChange,
    /// I12: a task does not wait for the earlier ones of its invoice.
    TasksOvertake,
    /// I13: a credit note is compared with the invoice, and earlier ones are forgotten.
    CreditsForgotten,
    /// I14: every clock is believed.
    ClockBelieved,
}

impl Mutant {
    /// Every bug.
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

/// A planted bug in the check before a card is charged. Has an effect only where debug assertions are on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CheckMutant {
    /// I15: a prepared charge is confirmed without the check.
    Disabled,
}
