/// A planted bug in a [`Document`](crate::Document), modelled on bugs in real CRDT engines. Has an effect only with
/// debug assertions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// Orders concurrent inserts at one position by arrival.
    OrderOfArrival,
    /// Ignores right origins when ordering concurrent inserts.
    RightIgnored,
    /// Drops a deletion that arrives before the units it deletes.
    DeletionsDropped,
    /// Drops an update whose dependencies are missing.
    LateDropped,
    /// Skips a whole run if its beginning is already known.
    OverlapSkipped,
    /// Lets the value of a map member that arrives last win.
    LastComerWins,
    /// Omits the first missing unit when encoding a diff.
    ShortDifference,
    /// Extends a deletion to the end of the run in which it ends.
    WrongRange,
    /// Makes all authors of a counter, flag, register or set write the same member.
    SharedMembers,
    /// Leaves cycles in a tree unrepaired.
    CirclesLeft,
}

impl Mutant {
    /// All planted bugs.
    pub const ALL: [Mutant; 10] = [
        Mutant::OrderOfArrival,
        Mutant::RightIgnored,
        Mutant::DeletionsDropped,
        Mutant::LateDropped,
        Mutant::OverlapSkipped,
        Mutant::LastComerWins,
        Mutant::ShortDifference,
        Mutant::WrongRange,
        Mutant::SharedMembers,
        Mutant::CirclesLeft,
    ];
}
