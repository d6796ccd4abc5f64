/// A planted bug that checks whether the simulator detects it. Takes effect only with debug assertions enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// A duplicate request is executed again.
    RunAgain,
    /// The persisted state omits client sessions.
    SessionsNotKept,
    /// Events are timestamped with the local clock instead of the log's time.
    OwnClock,
    /// The persisted applied index is one too high.
    AppliedAhead,
    /// An id that is only on disk is treated as unused.
    OldIdsForgotten,
    /// A reservation outcome that is only on disk is lost.
    OldEndsForgotten,
    /// The index of a part of the history omits the last record.
    LastOfPartNotFound,
    /// A merge does not rebase record positions.
    PlacesNotMoved,
    /// A corrupt file is not recorded, so the next start uses it again.
    DamageNotNoted,
    /// A burnt id is lost once it is moved to disk.
    BurntIdsForgotten,
    /// Per-account limits are lost on restart.
    LimitsForgotten,
    /// The transfers of a transaction are created independently instead of atomically.
    PartsApart,
    /// A retried reversal is booked again.
    ReversedAgain,
    /// A node that regains leadership no longer expires reservations.
    ExpiryNotTakenUp,
}

impl Mutant {
    /// All planted bugs.
    pub const ALL: [Mutant; 14] = [
        Mutant::RunAgain,
        Mutant::SessionsNotKept,
        Mutant::OwnClock,
        Mutant::AppliedAhead,
        Mutant::OldIdsForgotten,
        Mutant::OldEndsForgotten,
        Mutant::LastOfPartNotFound,
        Mutant::PlacesNotMoved,
        Mutant::DamageNotNoted,
        Mutant::BurntIdsForgotten,
        Mutant::LimitsForgotten,
        Mutant::PartsApart,
        Mutant::ReversedAgain,
        Mutant::ExpiryNotTakenUp,
    ];
}
