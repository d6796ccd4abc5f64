/// A bug that the simulator plants, to find out whether it would find it. Has an effect only where debug assertions are on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// W1: a compaction forgets deletions of its own revision, which a watch from there on must still tell.
    TombstoneCompacted,
    /// W2: a page of events may end within a revision, and the next one begins with the revision after it.
    RevisionCut,
    /// W3: later pages of a range are as of now, not as of the first page.
    PageOfNow,
    /// W4: a range read stops counting keys at its limit.
    CountStopsAtLimit,
    /// W5: a transaction may put a key that it also deletes, if the deleted range has no end.
    OpenRangeUnchecked,
    /// W6: the failure branch of a transaction may put a key twice.
    FailureBranchUnchecked,
    /// W7: a missing key does not differ from any value.
    MissingNeverDiffers,
    /// W8: a missing key equals the empty value.
    MissingIsEmpty,
    /// W9: a watch from a future revision goes on from the present one.
    FutureWatchGoesBack,
    /// W10: reading a snapshot drops a deletion that is the only version left of its key.
    LoneTombstoneDropped,
}

impl Mutant {
    pub(crate) fn is_in(self, planted: Option<Mutant>) -> bool {
        cfg!(debug_assertions) && planted == Some(self)
    }
}
