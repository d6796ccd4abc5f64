use crate::{Membership, Nanos, NodeId};
use serde::{Deserialize, Serialize};

/// Settings of a replica. All replicas must use the same values, except for `id`.
#[derive(Clone, Debug)]
pub struct Config {
    /// The id of this replica.
    pub id: NodeId,
    /// The initial membership, used if neither the log nor a snapshot contains one.
    pub membership: Membership,
    /// Minimum time without a leader before a follower campaigns. The actual timeout is chosen at random between this
    /// value (inclusive) and twice this value (exclusive).
    pub election_timeout: Nanos,
    /// Interval between a leader's heartbeats. Should be well below `election_timeout`.
    pub heartbeat_interval: Nanos,
    /// Maximum number of unacknowledged append messages per follower.
    pub max_inflight_messages: usize,
    /// Maximum unacknowledged payload bytes per follower.
    pub max_inflight_bytes: u64,
    /// Maximum payload bytes in one append message. A single entry is sent even if it is larger.
    pub max_append_bytes: u64,
    /// Maximum uncommitted payload bytes in the leader's log. Proposals beyond this limit are rejected.
    pub max_uncommitted_bytes: u64,
    /// Maximum payload bytes in one [`Output::Apply`](crate::Output::Apply).
    pub max_apply_bytes: u64,
    /// Maximum number of reads awaiting confirmation by a quorum. Further reads are rejected.
    pub max_pending_reads: usize,
    /// Whether a node must win a pre-vote before it starts an election (§9.6).
    pub pre_vote: bool,
    /// Whether a leader steps down after an election timeout without contact with a quorum, and followers with an
    /// active leader ignore vote requests (§6.2, §4.2.3).
    pub check_quorum: bool,
    /// Whether a leader that holds a lease serves reads without contacting a quorum. Requires `check_quorum`.
    pub lease_reads: bool,
    /// Maximum drift rate between two nodes' monotonic clocks, in parts per million. Leases are shortened accordingly.
    pub max_clock_drift_ppm: u32,
    /// The planted bug to enable. Has an effect only in builds with debug assertions.
    pub mutant: Option<Mutant>,
}

impl Config {
    /// Creates the default settings for replica `id` of a group with these initial `voters`, in ascending order.
    ///
    /// The election timeout is 1 s and the heartbeat interval 100 ms. Pre-vote and the quorum check are enabled, and
    /// lease reads are disabled.
    pub fn new(id: NodeId, voters: Vec<NodeId>) -> Self {
        Config {
            id,
            membership: Membership {
                voters,
                learners: Vec::new(),
            },
            election_timeout: 1_000_000_000,
            heartbeat_interval: 100_000_000,
            max_inflight_messages: 128,
            max_inflight_bytes: 16 << 20,
            max_append_bytes: 1 << 20,
            max_uncommitted_bytes: 64 << 20,
            max_apply_bytes: 4 << 20,
            max_pending_reads: 4096,
            pre_vote: true,
            check_quorum: true,
            lease_reads: false,
            max_clock_drift_ppm: 500,
            mutant: None,
        }
    }

    pub(crate) fn check(&self) -> Result<(), ConfigError> {
        let membership = &self.membership;
        let ids = || membership.voters.iter().chain(&membership.learners);
        if self.id == 0 || ids().any(|id| *id == 0) {
            return Err(ConfigError::ZeroId);
        }
        let ascending = |ids: &[NodeId]| ids.windows(2).all(|pair| pair[0] < pair[1]);
        let checks = [
            (
                ascending(&membership.voters) && ascending(&membership.learners),
                "voters and learners must be in ascending order, without duplicates",
            ),
            (
                !membership
                    .voters
                    .iter()
                    .any(|id| membership.learners.contains(id)),
                "a node cannot be both a voter and a learner",
            ),
            (
                self.heartbeat_interval > 0,
                "the heartbeat interval must not be zero",
            ),
            (
                self.election_timeout > self.heartbeat_interval,
                "the election timeout must be longer than the heartbeat interval",
            ),
            (
                self.max_inflight_messages > 0,
                "max_inflight_messages must be at least 1",
            ),
            (
                !self.lease_reads || self.check_quorum,
                "lease reads require check_quorum, which stops followers from voting during a lease",
            ),
            (
                self.max_clock_drift_ppm < 1_000_000,
                "max_clock_drift_ppm must be less than 1000000",
            ),
        ];
        match checks.into_iter().find(|(holds, _)| !holds) {
            Some((_, reason)) => Err(ConfigError::Invalid(reason)),
            None => Ok(()),
        }
    }
}

/// Planted bugs, modeled on known bugs in consensus implementations, that the simulator must find.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Mutant {
    /// R1: an entry of an older term is committed by counting replicas (Raft §5.4.2, figure 8).
    CommitOldTermByCounting,
    /// R3: a vote is granted before the term and vote are durable.
    VoteBeforeSync,
    /// R7: a follower truncates its log on every append, even without a conflict.
    TruncateWithoutConflict,
    /// R8: the follower acknowledges its own last index instead of the last entry that the append covered.
    AcknowledgeLastIndex,
    /// R9: appended entries are acknowledged before they are durable.
    AcknowledgeBeforeSync,
    /// R11: reads are served before the leader has committed an entry of its own term.
    ReadBeforeCommitInTerm,
    /// H1: a leader appends a forwarded proposal twice if the network duplicates it.
    ProposalTakenTwice,
    /// Similar to R12: the response to a read from before a restart is accepted for a new read with the same id.
    ReadNamesReused,
    /// R13: a lease lasts a full election timeout on the leader's clock, with no margin for clock drift.
    LeaseWithoutDriftMargin,
    /// The commit index persisted with the term and vote is ahead of the durable log.
    CommitHintAheadOfDisk,
    /// M21: a replica that has lost its disk votes as if it had never voted.
    EmptyDiskVotes,
    /// M22: a replica that has lost its disk is admitted before the other replicas have every entry that it had
    /// acknowledged.
    AdmittedAtOnce,
    /// In a joint configuration, a majority of the new voters commits without a majority of the old ones.
    OldMajorityIgnored,
    /// M23: a membership change starts before the previous one is applied.
    ChangesOverlap,
    /// M24: a restarted replica uses the configuration in its snapshot and ignores later ones in its log.
    ChangeForgotten,
    /// R14: a leader keeps its lease after sending `TimeoutNow` to another node.
    LeaseOutlivesOrder,
    /// R2: a candidate that starts a new election still counts the votes from its previous term.
    VotesKept,
    /// R12: a read is confirmed by heartbeats that were sent before it began.
    ReadJoinsRound,
    /// R15: rejected proposals count towards the limit of uncommitted bytes.
    RefusedBytesCounted,
}

/// An error from validating a [`Config`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// Node id 0 is reserved.
    #[error("node id 0 is reserved")]
    ZeroId,
    /// A setting has an invalid value.
    #[error("{0}")]
    Invalid(&'static str),
}
