/// A planted bug, used to check that the simulator detects it. Has an effect only with debug assertions enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// A lagging node's rooms miss updates that were merged in the meantime.
    MergedNotTold,
}

/// A planted bug in the handling of deletes, restores, revocations, acknowledgements and awareness.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LifecycleMutant {
    /// Each edit of a deleted generation is checked alone, so some are merged and others dropped.
    EditsMergedSingly,
    /// Only an update's own units show that it comes from a deleted document, and not those of its client's copy.
    CopyNotChecked,
    /// Positions of the change feed stay valid across a restore.
    FeedIgnoresRestore,
    /// A token outlives the API key that issued it.
    IssuerNotChecked,
    /// An edit that needs a majority is reported as saved once one node has stored it.
    SavedBeforeCommit,
    /// A room broadcasts edits without waiting for the disk.
    ShownBeforeStored,
    /// Silent clients never expire.
    SilentClientsRemain,
}
