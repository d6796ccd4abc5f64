//! A replica's role, status, latencies and request errors.

mod timings;

pub use timings::{Latencies, Timings};

use crate::Rejection;
use holdfast_host::Moment;
use holdfast_raft::{Index, NodeId, Role, Term, Waiting};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// The reason that a request has no outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// See [`Rejection`].
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The replica has stopped. A command that it had accepted may have been applied.
    #[error("the replica has stopped")]
    Stopped,
}

/// The status of a replica.
#[derive(Clone, Debug)]
pub struct Status {
    /// The id of this replica.
    pub id: NodeId,
    /// The current role.
    pub role: Role,
    /// The current term.
    pub term: Term,
    /// The leader, if known.
    pub leader: Option<NodeId>,
    /// The highest index known to be committed.
    pub commit: Index,
    /// The last applied index.
    pub applied: Index,
    /// The first index still in the log.
    pub first_index: Index,
    /// The last log index.
    pub last_index: Index,
    /// The index of the latest durable snapshot, or 0 if there is none.
    pub snapshot_index: Index,
    /// The number of pending requests.
    pub pending: usize,
    /// The number of client sessions.
    pub sessions: usize,
    /// A hash of the whole replicated state, if requested.
    pub digest: Option<u64>,
    /// Disk statistics since startup.
    pub storage: StorageStatus,
    /// Event counts since startup, by event name.
    pub counters: BTreeMap<&'static str, u64>,
    /// The current and joining members of the group, in ascending order.
    pub members: Vec<MemberStatus>,
    /// Whether a membership change is in progress.
    pub is_changing: bool,
    /// The reason that this replica is not yet participating, or `None` if it is.
    pub waiting: Option<Waiting>,
    /// Whether this replica knows that it is no longer a member of the cluster.
    pub is_outside: bool,
    /// Whether the group is quiesced because it has been idle.
    pub is_resting: bool,
    /// Histograms of fsync and commit latency.
    pub timings: Arc<Timings>,
}

impl Status {
    /// Returns the number of entries that a member has not yet acknowledged. Available only on the leader.
    pub fn behind(&self, member: &MemberStatus) -> Option<u64> {
        Some(self.last_index.saturating_sub(member.matched?))
    }
}

/// A replica's view of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    /// The member's node id.
    pub id: NodeId,
    /// The member's peer address, or an empty string if it is unknown.
    pub address: String,
    /// The member's role in the group.
    pub role: MemberRole,
    /// The member's match index. Available only on the leader, and only for other members.
    pub matched: Option<Index>,
    /// Whether the member has responded recently. Available only on the leader, and only for other members.
    pub is_responsive: Option<bool>,
}

/// The role of a node in its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberRole {
    /// The node is a voter.
    Voter,
    /// The node receives the log but does not vote yet.
    Learner,
    /// Adding the node was requested, but replication to it has not started.
    Coming,
    /// The node is being removed, and votes until the removal completes.
    Leaving,
}

/// A replica's disk statistics since startup.
#[derive(Clone, Copy, Debug, Default)]
pub struct StorageStatus {
    /// The number of group commits.
    pub syncs: u64,
    /// The number of store commands in those group commits.
    pub commands: u64,
    /// The total duration of the group commits.
    pub sync_time: Duration,
    /// The duration of the slowest group commit.
    pub slowest_sync: Duration,
    /// The end time and duration of the last fsync that was slow enough to delay clients and elections.
    pub last_slow: Option<(Moment, Duration)>,
}

/// A replica's role status in its group. See [`DiskHandle::standing`](crate::DiskHandle::standing).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Standing {
    /// The id of this replica.
    pub id: NodeId,
    /// The current term.
    pub term: Term,
    /// Whether this replica is the leader of that term and has applied all entries committed by earlier leaders.
    pub leads: bool,
    /// The leader, if known.
    pub leader: Option<NodeId>,
    /// Whether the group accepts membership changes and new groups: its leader has reached every member once.
    pub accepts_changes: bool,
    /// Whether this replica is the only member.
    pub is_alone: bool,
    /// The [data id](crate::Members::data_id), or zero while it is unknown.
    pub data_id: u64,
}
