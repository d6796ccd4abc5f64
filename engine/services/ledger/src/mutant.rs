/// A bug that the simulator plants, to find out whether it would find it. Has an effect only where debug assertions are on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// A request that is sent again is carried out again.
    RunAgain,
    /// The state on the disk leaves the sessions of clients out.
    SessionsNotKept,
    /// Events have the time of this node's clock, not that of the log.
    OwnClock,
    /// The state on the disk says that it has one command more than it has.
    AppliedAhead,
    /// An id that is on the disk only is taken for a new one.
    OldIdsForgotten,
    /// The end of a reservation that is on the disk only is forgotten.
    OldEndsForgotten,
    /// The index of a part of the history leaves out the last record.
    LastOfPartNotFound,
    /// Merged indexes keep the places that records have within their parts.
    PlacesNotMoved,
    /// A damaged file is not noted, so that the next start works with it again.
    DamageNotNoted,
    /// The id of a transfer that can never be made is forgotten once it is on the disk.
    BurntIdsForgotten,
    /// A replica that starts again has no limits of single accounts.
    LimitsForgotten,
    /// The transfers of a transaction are made one by one, whatever becomes of the others.
    PartsApart,
    /// A reversal that is sent again is booked again.
    ReversedAgain,
    /// A node that has lost its office ends no reservations when it leads again.
    ExpiryNotTakenUp,
}

impl Mutant {
    /// All of them.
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
