//! The planted bugs through which one member, backup directory or key rotation harms a cluster.

/// A planted bug in a node. Several layers test for it, so the node's replicas hold it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// The cluster's data version is not recorded, so the first use of a feature needs all members.
    VersionNotRecorded,
    /// A node trusts its own wall clock.
    OwnClockTrusted,
    /// One member's full disk makes all members reject writes.
    OneFullDiskStopsAll,
    /// A member ignores the address of a leader that was added while it was down.
    NewLeaderUnknown,
    /// A removed member keeps serving its last data.
    RemovedMemberServes,
    /// Connections keep their old key until its removal cuts them.
    OldKeyCutsConnections,
    /// Retention deletes the backups of other clusters.
    ForeignBackupsDeleted,
    /// A recovery continues from the surviving member's revision.
    RecoveryRepeatsRevisions,
    /// Only a leader sends committed entries, so members without one stay apart.
    CommittedEntriesNotShared,
}
