/// A planted bug, used to check that the simulator detects it. Has an effect only with debug assertions enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// A lagging node's rooms miss updates that were merged in the meantime.
    MergedNotTold,
}

/// A planted bug in the handling of deletes, restores, revocations, partitions, acknowledgements and awareness.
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
    /// A stale read returns edits without waiting for the disk.
    ReadBeforeStored,
    /// An edit with `w=1` begins with a linearizable read.
    EditNeedsQuorum,
    /// A revocation succeeds although its proposal has failed.
    RevocationErrorIgnored,
    /// A node without a leader creates its own key for tokens.
    LocalTokenKey,
    /// The sizes in a list include the edits in the journal.
    PendingEditsListed,
    /// A version is decoded for its export, which drops the edits whose dependencies were deleted.
    UnmergedEditsDecoded,
    /// Other nodes receive awareness states only when they request them.
    AwarenessNotForwarded,
    /// Awareness states are also appended to the journal.
    AwarenessJournaled,
}
