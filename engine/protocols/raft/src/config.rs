use crate::{Membership, Nanos, NodeId};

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
        }
    }

    pub(crate) fn validate(&self) -> Result<(), ConfigError> {
        let membership = &self.membership;
        let ids = || membership.voters.iter().chain(&membership.learners);
        if self.id == 0 || ids().any(|id| *id == 0) {
            return Err(ConfigError::ZeroId);
        }
        let ascending = |ids: &[NodeId]| ids.windows(2).all(|pair| pair[0] < pair[1]);
        if !ascending(&membership.voters) || !ascending(&membership.learners) {
            return Err(ConfigError::Invalid(
                "voters and learners must be in ascending order, without duplicates",
            ));
        }
        if membership
            .voters
            .iter()
            .any(|id| membership.learners.contains(id))
        {
            return Err(ConfigError::Invalid(
                "a node cannot be both a voter and a learner",
            ));
        }

        if self.heartbeat_interval == 0 {
            return Err(ConfigError::Invalid(
                "the heartbeat interval must not be zero",
            ));
        }
        if self.election_timeout <= self.heartbeat_interval {
            return Err(ConfigError::Invalid(
                "the election timeout must be longer than the heartbeat interval",
            ));
        }
        if self.max_inflight_messages == 0 {
            return Err(ConfigError::Invalid(
                "max_inflight_messages must be at least 1",
            ));
        }

        if self.lease_reads && !self.check_quorum {
            return Err(ConfigError::Invalid(
                "lease reads require check_quorum, which stops followers from voting during a lease",
            ));
        }
        if self.max_clock_drift_ppm >= 1_000_000 {
            return Err(ConfigError::Invalid(
                "max_clock_drift_ppm must be less than 1000000",
            ));
        }
        Ok(())
    }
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
