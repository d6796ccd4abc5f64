/// A planted bug for the simulator. It has an effect only in builds with debug assertions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// A document that is deleted while its part is being merged reappears.
    DeleteLostInMerge,
    /// A merge drops documents that earlier versions still contain.
    HistoryMergedAway,
    /// The saved state omits deletions.
    DeletionsNotSaved,
    /// The saved state omits buffered documents.
    BufferNotSaved,
    /// Searches keep using the old view after a deletion.
    ViewKept,
    /// An update does not replace a buffered document.
    BufferNotAsked,
    /// Deleted documents count in scores until they are merged away.
    DeletedCounted,
    /// The next page skips hits with the same score as the last one.
    TiesSkipped,
    /// A phrase can span two values of a field.
    ValuesJoined,
    /// A pin does not retain its version.
    PinIgnored,
    /// Top-k pruning skips documents that would have narrowly qualified.
    PrunedTooMuch,
    /// A node serves reads from its local state without contacting the leader.
    StaleRead,
}

impl Mutant {
    /// All planted bugs.
    pub const ALL: [Mutant; 12] = [
        Mutant::DeleteLostInMerge,
        Mutant::HistoryMergedAway,
        Mutant::DeletionsNotSaved,
        Mutant::BufferNotSaved,
        Mutant::ViewKept,
        Mutant::BufferNotAsked,
        Mutant::DeletedCounted,
        Mutant::TiesSkipped,
        Mutant::ValuesJoined,
        Mutant::PinIgnored,
        Mutant::PrunedTooMuch,
        Mutant::StaleRead,
    ];

    /// Returns whether this bug is planted.
    pub fn is_in(self, planted: Option<Mutant>) -> bool {
        holdfast_planted::ENABLED && planted == Some(self)
    }
}
