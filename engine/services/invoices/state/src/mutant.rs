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
