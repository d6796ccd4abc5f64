/// A planted bug, used to check that the simulator detects it. Has an effect only with debug assertions enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// W1: a compaction drops the tombstones at its own revision, which a watch from that revision must still report.
    TombstoneCompacted,
    /// W2: a page of events may end within a revision, and the next page skips the rest of it.
    RevisionCut,
    /// W3: later pages of a range are read at the current revision, not the first page's.
    PageOfNow,
    /// W4: a range read stops counting keys at its limit.
    CountStopsAtLimit,
    /// W5: a transaction may put a key that it also deletes, if the deleted range is unbounded.
    OpenRangeUnchecked,
    /// W6: the failure branch of a transaction may put a key twice.
    FailureBranchUnchecked,
    /// W7: a not-equal value comparison fails for a missing key.
    MissingNeverDiffers,
    /// W8: a missing key equals the empty value.
    MissingIsEmpty,
    /// W9: a watch from a future revision resumes from the current one.
    FutureWatchGoesBack,
    /// W10: reading a snapshot drops a tombstone that is its key's only remaining version.
    LoneTombstoneDropped,
}

/// A planted bug in the etcd API. The numbers refer to etcd's issues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EtcdMutant {
    /// E1: a range read skips the quorum check (#741).
    StaleRead,
    /// E2: a read-only transaction skips the quorum check.
    StaleTxn,
    /// E3: a requested progress notification does not wait for its stream's watchers (#15220).
    ProgressAheadOfEvents,
    /// E4: a watcher from a revision that the node has not reached gets earlier events (#15271, #20221).
    FutureWatchGetsPast,
    /// E5: a watcher that catches up gets a revision twice (#17247).
    CatchUpRepeats,
    /// E6: a watcher that is behind a compaction continues instead of being cancelled (#17529).
    SlowWatcherSkips,
    /// E7: a deletion at the revision of a compaction is lost (#18089).
    TombstoneSwept,
    /// E8: a transaction that reads a compacted revision fails after its earlier writes (#18667).
    TxnFailsLate,
    /// E9: a former leader proposes expiries, which revoke leases that were renewed in the meantime (#15247).
    ExpiryIgnoresRenewal,
    /// E10: leases run on the wall clock.
    LeaseOnWallClock,
    /// E11: reading a snapshot detaches keys from their leases.
    LeaseKeysLostInSnapshot,
    /// E12: a node tracks only the leases granted or renewed while it is the leader.
    NewLeaderForgetsLeases,
    /// E13: reading a snapshot disables authentication (#14571).
    AuthLostInSnapshot,
    /// E14: only the first key of a watcher is checked against permissions.
    WatchChecksFirstKey,
    /// E15: a waiter takes the lock when its predecessor leaves, without checking for earlier waiters.
    LockWaitsOnce,
    /// E16: catch-up splits a revision across two responses.
    RevisionSplit,
    /// E17: a key file omits a compacted tombstone although an older file has the key.
    DeletionMergedAway,
    /// E18: merging history files drops versions that are superseded but not compacted.
    ReadableVersionMergedAway,
    /// E19: a snapshot references a file that was not fsynced.
    FileUnsynced,
    /// E20: a snapshot references files whose directory was not fsynced.
    FolderUnsynced,
    /// E21: a snapshot that references files omits the keys attached to leases.
    LeaseKeysNotSaved,
}
