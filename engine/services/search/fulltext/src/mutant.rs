/// A bug that the simulator plants. Has an effect only where debug assertions are on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// A document that is deleted while its part is merged comes back.
    DeleteLostInMerge,
    /// A merge drops documents that earlier versions still have.
    HistoryMergedAway,
    /// The saved state leaves deletions out.
    DeletionsNotSaved,
    /// The saved state leaves out the documents that are in no part yet.
    BufferNotSaved,
    /// Searches go on with the old view after a deletion.
    ViewKept,
    /// An update does not replace a document that is in no part yet.
    BufferNotAsked,
    /// Deleted documents count in scores until they are merged away.
    DeletedCounted,
    /// The next page skips hits with the same score as the last one.
    TiesSkipped,
    /// A phrase can span two values of a field.
    ValuesJoined,
    /// A pin does not keep its version.
    PinIgnored,
    /// The search for the best hits skips documents that would have won narrowly.
    PrunedTooMuch,
    /// A node answers from what it has, without asking the leader.
    StaleRead,
}

impl Mutant {
    /// All of them.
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

    /// True if this bug is planted.
    pub fn is_in(self, planted: Option<Mutant>) -> bool {
        holdfast_planted::ENABLED && planted == Some(self)
    }
}
