//! The core's timeouts and limits, the consistency of reads, and the reasons for rejecting a request.

use holdfast_raft::{Config, Nanos};

/// The settings of a replica.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The settings of the Raft core.
    pub raft: Config,
    /// Maximum payload size of one command, in bytes.
    pub max_command_bytes: usize,
    /// Maximum number of pending requests. Further requests are rejected.
    pub max_pending: usize,
    /// The time after which a pending request fails with [`Rejection::TimedOut`].
    pub request_timeout: Nanos,
    /// The snapshot interval in entries: a snapshot is taken at every multiple of this value. Must be above zero.
    pub snapshot_entries: u64,
    /// The number of applied payload bytes that triggers a snapshot.
    pub snapshot_bytes: u64,
    /// The number of entries retained in the log after a snapshot, for slightly lagging followers.
    pub keep_entries: u64,
    /// The payload bytes up to which a leader retains entries that a follower still needs. This avoids sending a follower
    /// one snapshot after another. Above this size, only `keep_entries` applies. A started replica keeps them on disk, also
    /// for a follower that stalls while catching up, and adds the size of the last snapshot that it sent. A bare
    /// [`Replica`](crate::Replica) keeps them in memory, and only for responsive followers.
    pub hold_bytes: u64,
    /// The timeout after which an unacknowledged snapshot chunk is resent.
    pub snapshot_retry: Nanos,
    /// Maximum snapshot bytes in flight to one follower, rounded up to a whole chunk. At least one chunk is always
    /// allowed.
    pub snapshot_window: u64,
}

/// The consistency level of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Consistency {
    /// The read sees every write that any replica acknowledged before the read began.
    Linearizable,
    /// The read sees this replica's local state, which may be out of date.
    Stale,
}

/// The reason that a request failed or has an unknown outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum Rejection {
    /// No leader is known. The request was not executed.
    #[error(
        "no leader: an election is in progress or no quorum is reachable; see `engine cluster status`"
    )]
    NoLeader,
    /// This replica is no longer a member of the cluster. The request was not executed.
    #[error("this node is no longer a member of the cluster: send the request to another node")]
    NotMember,
    /// The leader changed before the request was committed. The request was not executed.
    #[error("the leader changed before the request was committed")]
    LeaderChanged,
    /// A limit was reached. The request was not executed.
    #[error("too many pending requests")]
    Overloaded,
    /// The command is larger than [`Settings::max_command_bytes`]. It was not executed.
    #[error("the command is too large")]
    TooLarge,
    /// The request timed out. It may have been executed, or may be executed later.
    #[error("the request timed out; the command may have been applied")]
    TimedOut,
}

impl Rejection {
    /// Returns whether it is certain that the request was not executed and never will be.
    pub fn is_definite(self) -> bool {
        self != Rejection::TimedOut
    }
}
