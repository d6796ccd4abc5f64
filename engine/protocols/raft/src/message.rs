use crate::Joint;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The id of a replica in its group. Zero is reserved.
pub type NodeId = u64;
/// A Raft term. It is zero before the first election.
pub type Term = u64;
/// A log index. The first entry has index 1.
pub type Index = u64;
/// A reading of the monotonic clock of the node that runs the core, in nanoseconds.
pub type Nanos = u64;

/// A log entry. An empty payload is the no-op that a leader appends at the start of its term.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    /// The term of the leader that appended it.
    pub term: Term,
    /// The log index of the entry.
    pub index: Index,
    /// The data passed to the state machine.
    pub payload: Bytes,
}

/// State that must be durable before a node acts on it (Raft §5.1, figure 2). The term and vote are required for
/// safety; `commit` is only a hint that speeds up restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HardState {
    /// The highest term seen.
    pub term: Term,
    /// The candidate that this node voted for in `term`.
    pub vote: Option<NodeId>,
    /// The highest index known to be committed.
    pub commit: Index,
}

/// The members of the group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Membership {
    /// The voting members, in ascending order.
    pub voters: Vec<NodeId>,
    /// The non-voting members that receive the log, in ascending order.
    pub learners: Vec<NodeId>,
}

/// Metadata of a snapshot, which holds the state after applying every entry up to `index`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "WrittenMeta", into = "WrittenMeta")]
pub struct SnapshotMeta {
    /// The index of the last included entry.
    pub index: Index,
    /// The term of the last included entry.
    pub term: Term,
    /// The membership as of `index`.
    pub membership: Arc<Membership>,
    /// The rest of the configuration, if it was joint.
    pub joint: Option<Arc<Joint>>,
}

/// The serialized form of [`SnapshotMeta`]. For a joint configuration, `learners` is followed by: a zero (never a valid
/// node id), 2 if `auto_leave` is set or 1 if not, the number of outgoing voters, the outgoing voters, and
/// `learners_next`.
#[derive(Clone, Serialize, Deserialize)]
struct WrittenMeta {
    index: Index,
    term: Term,
    voters: Vec<NodeId>,
    learners: Vec<NodeId>,
}

impl From<SnapshotMeta> for WrittenMeta {
    fn from(meta: SnapshotMeta) -> Self {
        let mut learners = meta.membership.learners.clone();
        if let Some(joint) = &meta.joint {
            let outgoing = joint.outgoing.len() as u64;
            learners.extend([0, 1 + u64::from(joint.auto_leave), outgoing]);
            learners.extend(joint.outgoing.iter().chain(&joint.learners_next));
        }
        WrittenMeta {
            index: meta.index,
            term: meta.term,
            voters: meta.membership.voters.clone(),
            learners,
        }
    }
}

impl From<WrittenMeta> for SnapshotMeta {
    fn from(written: WrittenMeta) -> Self {
        let mut learners = written.learners;
        let end = learners.iter().position(|id| *id == 0);
        let joint = end.and_then(|end| {
            let rest = learners.split_off(end);
            let (head, ids) = rest.split_first_chunk::<3>()?;
            let outgoing = usize::try_from(head[2]).ok()?;
            let (outgoing, next) = ids.split_at_checked(outgoing)?;
            Some(Arc::new(Joint {
                outgoing: outgoing.to_vec(),
                learners_next: next.to_vec(),
                auto_leave: head[1] == 2,
            }))
        });
        SnapshotMeta {
            index: written.index,
            term: written.term,
            membership: Arc::new(Membership {
                voters: written.voters,
                learners,
            }),
            joint,
        }
    }
}

/// A message between two replicas of one group.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Message {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The sender's term. A pre-vote request carries the term that the sender would campaign in, and a response that
    /// grants it echoes that term.
    pub term: Term,
    /// The message body.
    pub body: Body,
}

/// The body of a [`Message`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Body {
    /// Requests a vote (RequestVote) or a pre-vote (Ongaro's dissertation §9.6).
    Vote {
        /// Index of the candidate's last entry.
        last_index: Index,
        /// Term of the candidate's last entry.
        last_term: Term,
        /// Whether this is a pre-vote, which does not change the receiver's state.
        pre: bool,
        /// Whether the election is part of a leadership transfer (§3.10). If so, the receiver ignores the current
        /// leader's lease.
        transfer: bool,
    },
    /// The response to [`Body::Vote`].
    VoteReply {
        /// As in the request.
        pre: bool,
        /// Whether the vote is granted.
        granted: bool,
    },
    /// Replicates entries (AppendEntries). Without entries, it probes for the index at which the logs match.
    Append {
        /// Index of the entry before the first of `entries`.
        prev_index: Index,
        /// Term of that entry.
        prev_term: Term,
        /// The leader's commit index.
        commit: Index,
        /// Consecutive entries from `prev_index + 1`.
        entries: Vec<Entry>,
    },
    /// Acknowledges that the follower has durably stored the leader's log up to `matched`.
    Appended {
        /// The highest index known to match the leader's log.
        matched: Index,
    },
    /// Rejects an append because the follower has no entry that matches its `prev_index` and `prev_term`.
    AppendRejected {
        /// `prev_index` of the append.
        prev_index: Index,
        /// The highest index at which the logs may match.
        hint_index: Index,
        /// The follower's term at `hint_index`.
        hint_term: Term,
    },
    /// Resets the follower's election timer, propagates the commit index, and requests the acknowledgement that
    /// confirms reads.
    Heartbeat {
        /// The leader's commit index, capped at the receiver's match index.
        commit: Index,
        /// The heartbeat round, which increases within a term. Zero if the heartbeat is not used to confirm reads.
        round: u64,
    },
    /// The response to [`Body::Heartbeat`].
    HeartbeatReply {
        /// As in the request.
        round: u64,
    },
    /// Requests that the receiver install a snapshot, because the entries that it needs have been compacted. The data
    /// is transferred outside the core. The host notifies the receiving core once it is complete and durable
    /// ([`handle_snapshot_received`](crate::Raft::handle_snapshot_received)).
    Snapshot {
        /// The snapshot's metadata.
        meta: SnapshotMeta,
    },
    /// Forwards proposals from a follower to the leader. The leader ignores duplicates of this message.
    Propose {
        /// The sender's incarnation: a random id chosen at each start.
        incarnation: u64,
        /// A sequence number within the incarnation, starting at 1.
        number: u64,
        /// One payload per entry.
        payloads: Vec<Bytes>,
    },
    /// Requests from the leader an index at which a follower's read is linearizable.
    ReadIndex {
        /// The sender's incarnation. Read ids are unique only within an incarnation.
        incarnation: u64,
        /// The sender's id for the read.
        context: u64,
    },
    /// The response to [`Body::ReadIndex`].
    ReadIndexReply {
        /// As in the request.
        incarnation: u64,
        /// As in the request.
        context: u64,
        /// Once the receiver has applied this index, the read is linearizable.
        index: Index,
    },
    /// Requests that the leader transfer leadership to `to`.
    TransferLeader {
        /// The target of the transfer.
        to: NodeId,
    },
    /// Instructs the target of a leadership transfer to start an election immediately (§3.10).
    TimeoutNow,
    /// Rejects a `Propose` because the leader is overloaded or is transferring leadership. The proposal will never be
    /// applied.
    ProposalRejected {
        /// As in `Propose`.
        incarnation: u64,
        /// As in `Propose`.
        number: u64,
    },
    /// Rejects a `ReadIndex` because too many reads are pending.
    ReadRejected {
        /// As in `ReadIndex`.
        incarnation: u64,
        /// As in `ReadIndex`.
        context: u64,
    },
    /// Sent by a replica with an empty log to find out whether any other replica has a log. Term 0 means that the
    /// sender has no hard state either and must be admitted.
    Ask {
        /// The sender's incarnation. Responses to an earlier incarnation are ignored.
        incarnation: u64,
    },
    /// The response to `Ask`, and to a vote request from a candidate that has been removed from the group.
    AskResponse {
        /// As in `Ask`, or zero in a response to a candidate.
        incarnation: u64,
        /// Whether the sender has a log.
        has_log: bool,
        /// Whether the receiver is a member in the sender's configuration.
        is_member: bool,
        /// The leader, if the sender knows one. It may not be in the receiver's configuration.
        leader: Option<NodeId>,
    },
    /// Admits a replica with an empty disk. The leader has ensured that safety no longer depends on votes or
    /// acknowledgements that the receiver may have lost.
    Admit {
        /// As in `Ask`.
        incarnation: u64,
        /// An index at or above every entry committed so far.
        until: Index,
    },
    /// A heartbeat to an up-to-date follower of an idle group. It instructs the follower to quiesce until the next
    /// request.
    Rest {
        /// The index of the leader's last entry, which is committed.
        last: Index,
        /// That entry's term.
        last_term: Term,
        /// As in `Heartbeat`.
        round: u64,
    },
}
