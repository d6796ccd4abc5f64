//! The bugs that the simulator can plant in a replica.

use serde::{Deserialize, Serialize};

/// A planted bug in the replica or one of the crates below it. Has an effect only in builds with debug assertions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Mutant {
    /// A bug in the Raft core.
    Raft(holdfast_raft::Mutant),
    /// A bug in the log or the hard state register.
    Log(holdfast_log::Mutant),
    /// R17: the applied index is saved separately from the data, so an entry is applied again after a crash.
    AppliedIndexBehindState,
    /// R18: the session table is missing from snapshots, so that a retry is applied again.
    SessionsNotInSnapshot,
    /// M5: a snapshot lists the group's initial members instead of the current ones.
    FoundersInSnapshot,
    /// M6: a replica that has a log but has lost its term and vote starts as if it had never voted.
    LostVoteForgiven,
    /// M7: a replica that has its term and vote but has lost its log starts as if it had never acknowledged any entry.
    LostLogForgiven,
    /// M8: a recovered replica accepts peers whose data predates the recovery.
    RecoveryNotTold,
    /// M9: a recovered node participates without checking for members that are still running.
    RecoveryUnconfirmed,
    /// M10: the monotonic clock stops while the machine is suspended, so a lease lasts too long. Planted in the
    /// simulated machine.
    SuspendedTimeNotCounted,
    /// M11: a leader assumes that members it has never contacted support membership changes.
    AbleUnasked,
    /// M12: a replica sends no data id, so it accepts data from another cluster with the same name and initial
    /// members.
    BirthNotTold,
    /// M13: a replica sends no data directory id, so a replaced directory can rejoin.
    FolderNotTold,
    /// M14: a replica that was excluded by a recovery does not remember this after a restart.
    RefusalForgotten,
    /// M15: the data directory id of a member that was removed and added again is not requested, so it never becomes a
    /// voter.
    FolderNotAsked,
    /// M16: the member addresses in the snapshot are not read at startup.
    AddressesNotRead,
    /// M18: a new leader uses a directory id that it learned before the member lost its disk.
    FoldersFromHearsay,
    /// M17: a node with an empty directory and no list of members bootstraps a cluster immediately. Planted in the
    /// node.
    BegunAtOnce,
    /// M19: a member's in-flight messages are lost when its data directory id is requested again.
    MessagesCutOff,
    /// R19: a command whose outcome is too large to cache is not recorded at all, so a retry is applied again.
    LargeOutcomeForgotten,
    /// G8: a peer's connection is routed to the group that started first, regardless of the group that it specifies.
    GroupUnnamed,
    /// Not a bug: emulates version 1, which ignores membership commands.
    VersionOne,
}

impl Mutant {
    /// Returns the bug to plant in the Raft core, if any.
    pub fn raft(self) -> Option<holdfast_raft::Mutant> {
        match self {
            Mutant::Raft(mutant) => Some(mutant),
            _ => None,
        }
    }

    /// Returns the bug to plant in the log, if any.
    pub fn log(self) -> Option<holdfast_log::Mutant> {
        match self {
            Mutant::Log(mutant) => Some(mutant),
            _ => None,
        }
    }
}
