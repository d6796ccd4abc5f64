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

/// The same for etcd's interface. The numbers name etcd's issues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EtcdMutant {
    /// E1: a range skips the check by a quorum (#741).
    StaleRead,
    /// E2: a transaction that only reads does so.
    StaleTxn,
    /// E3: a requested notification of progress does not wait for the watchers of its stream (#15220).
    ProgressAheadOfEvents,
    /// E4: a watcher from a revision that the node has not reached gets earlier events (#15271, #20221).
    FutureWatchGetsPast,
    /// E5: a watcher that catches up gets a revision twice (#17247).
    CatchUpRepeats,
    /// E6: a watcher behind a compaction goes on without a cancellation (#17529).
    SlowWatcherSkips,
    /// E7: a deletion at the revision of a compaction is lost (#18089).
    TombstoneSwept,
    /// E8: a transaction that reads a compacted revision fails after its earlier writes (#18667).
    TxnFailsLate,
    /// E9: a former leader proposes expiries, and they revoke leases that were renewed meanwhile (#15247).
    ExpiryIgnoresRenewal,
    /// E10: leases run on the wall clock.
    LeaseOnWallClock,
    /// E11: reading a snapshot forgets the leases of keys.
    LeaseKeysLostInSnapshot,
    /// E12: a node tracks only the leases that are granted or renewed while it leads.
    NewLeaderForgetsLeases,
    /// E13: reading a snapshot forgets that authentication is on (#14571).
    AuthLostInSnapshot,
    /// E14: only the first key of a watcher is checked against permissions.
    WatchChecksFirstKey,
    /// E15: a waiter takes a lock when the one before it goes, without looking for earlier ones.
    LockWaitsOnce,
    /// E16: catching up cuts a revision into two answers.
    RevisionSplit,
    /// E17: a file of keys leaves out a compacted deletion although an older file has the key.
    DeletionMergedAway,
    /// E18: merging files of history drops versions that are replaced, but not compacted.
    ReadableVersionMergedAway,
    /// E19: a snapshot names a file that was not synced.
    FileUnsynced,
    /// E20: a snapshot names files whose names were not synced.
    FolderUnsynced,
    /// E21: a snapshot that names files lacks the keys of the leases.
    LeaseKeysNotSaved,
}
