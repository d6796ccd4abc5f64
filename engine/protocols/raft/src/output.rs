use crate::{Entry, HardState, Index, Message, NodeId, Role, SnapshotMeta, Term};

/// An action for the host to perform. Outputs must be processed in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Send this message. It can be sent immediately and may be lost.
    Send(Message),
    /// Make this durable after all earlier writes, then call [`Raft::handle_persisted`](crate::Raft::handle_persisted).
    Persist(Persist),
    /// Apply these entries in order, then call [`Raft::handle_applied`](crate::Raft::handle_applied). They are
    /// committed and locally durable.
    Apply(Vec<Entry>),
    /// The read identified by `context` is linearizable once `index` is applied.
    ReadReady {
        /// As in [`Raft::read`](crate::Raft::read).
        context: u64,
        /// The read index.
        index: Index,
    },
    /// The leader rejected the forwarded proposal with this number. It was not appended to any log and never will be.
    ProposalRejected {
        /// As in [`Proposal::Forwarded`](crate::Proposal::Forwarded).
        number: u64,
    },
    /// The leader rejected the read identified by `context`.
    ReadRejected {
        /// As in [`Raft::read`](crate::Raft::read).
        context: u64,
    },
    /// An event for tracing or metrics.
    Event(Event),
}

/// One write to storage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Persist {
    /// The sequence number of the write. It increases by one with each write.
    pub id: u64,
    /// Term, vote and commit index, when term or vote changed.
    pub hard_state: Option<HardState>,
    /// A snapshot that replaces the log. Its data is already durable.
    pub snapshot: Option<SnapshotMeta>,
    /// Entries to append. They replace all existing entries from the first one's index onwards.
    pub entries: Vec<Entry>,
    /// Messages that must not be sent until this write and all earlier ones are durable.
    pub after: Vec<Message>,
}

/// An informational event. It does not change any state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// The role or the term changed.
    Role {
        /// The new role.
        role: Role,
        /// The new term.
        term: Term,
    },
    /// The known leader changed.
    Leader {
        /// The leader, or `None` if none is known.
        leader: Option<NodeId>,
        /// The current term.
        term: Term,
    },
    /// The commit index advanced.
    Commit {
        /// The new commit index.
        index: Index,
    },
    /// Entries that conflicted with the leader's log were replaced.
    Conflict {
        /// The index of the first replaced entry.
        index: Index,
    },
    /// A follower needs a snapshot.
    SnapshotNeeded {
        /// The follower's id.
        to: NodeId,
        /// The snapshot's index.
        index: Index,
    },
    /// A read was served under the leader's lease.
    LeaseRead,
    /// A heartbeat round confirmed pending reads.
    QuorumRead {
        /// The number of reads confirmed.
        reads: usize,
    },
    /// A read was forwarded to the leader.
    ReadForwarded,
    /// A leadership transfer started.
    Transfer {
        /// The target of the transfer.
        to: NodeId,
    },
    /// This node received `TimeoutNow` from the leader.
    CampaignOrdered,
    /// The leader lost contact with a quorum and stepped down.
    LostQuorum,
    /// A member has not responded to the leader for an election timeout.
    Silent {
        /// The member's id.
        node: NodeId,
    },
    /// An unresponsive member is responding again.
    Responsive {
        /// The member's id.
        node: NodeId,
    },
    /// This replica has been removed from the group.
    Dismissed,
    /// The leader's log conflicts with an entry that this replica has committed. The host must stop the replica
    /// permanently.
    Contradiction {
        /// The entry's index.
        index: Index,
    },
    /// The configuration changed. See [`Raft::configuration`](crate::Raft::configuration).
    GroupChanged,
    /// A member needs a snapshot, but none is available to send. The host should take one.
    SnapshotRequested,
    /// A member is new or has lost its disk. It is admitted once the other members have all committed entries.
    Joining {
        /// The member's id.
        node: NodeId,
    },
    /// A follower has lost entries that it had acknowledged.
    Forgot {
        /// The follower's id.
        node: NodeId,
        /// The follower's previous match index.
        had: Index,
        /// An upper bound on the follower's current match index.
        has: Index,
    },
    /// The replica quiesced. See [`Raft::rest_after`](crate::Raft::rest_after).
    Rests,
    /// A request woke a quiesced replica.
    Woke,
}

impl Event {
    /// Returns the event's name for use in counters.
    pub fn name(&self) -> &'static str {
        match self {
            Event::Role { .. } => "role_changes",
            Event::Leader { .. } => "leader_changes",
            Event::Commit { .. } => "commits",
            Event::Conflict { .. } => "conflicts",
            Event::SnapshotNeeded { .. } => "snapshots_needed",
            Event::LeaseRead => "lease_reads",
            Event::QuorumRead { .. } => "quorum_reads",
            Event::ReadForwarded => "forwarded_reads",
            Event::Transfer { .. } => "transfers",
            Event::CampaignOrdered => "ordered_campaigns",
            Event::LostQuorum => "lost_quorums",
            Event::Silent { .. } => "members_silent",
            Event::Responsive { .. } => "members_back",
            Event::Dismissed => "dismissals",
            Event::Contradiction { .. } => "contradictions",
            Event::GroupChanged => "group_changes",
            Event::SnapshotRequested => "snapshots_wanted",
            Event::Joining { .. } => "newcomers",
            Event::Forgot { .. } => "logs_forgotten",
            Event::Rests => "rests",
            Event::Woke => "wakes",
        }
    }
}
