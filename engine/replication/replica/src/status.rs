//! What is told of a replica and of what was asked of it.

use crate::{Rejection, Timings};
use holdfast_host::Moment;
use holdfast_raft::{Index, NodeId, Role, Term, Waiting};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// Why a request has no outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// See [`Rejection`].
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The replica has stopped; a command that it took may have been carried out.
    #[error("the replica has stopped")]
    Stopped,
}

/// A look at a replica.
#[derive(Clone, Debug)]
pub struct Status {
    /// This replica.
    pub id: NodeId,
    /// What it is in its term.
    pub role: Role,
    /// Its term.
    pub term: Term,
    /// Who leads, when that is known.
    pub leader: Option<NodeId>,
    /// The commit index it knows.
    pub commit: Index,
    /// How far its state is.
    pub applied: Index,
    /// The first index still in its log.
    pub first_index: Index,
    /// The last index in its log.
    pub last_index: Index,
    /// The index of its newest durable snapshot, 0 without one.
    pub snapshot_index: Index,
    /// Requests waiting for their outcome.
    pub pending: usize,
    /// Client sessions remembered.
    pub sessions: usize,
    /// A hash over the whole replicated state, when it was asked for.
    pub digest: Option<u64>,
    /// What its disk has done since the start.
    pub storage: StorageStatus,
    /// What happened since the start, by kind of event.
    pub counters: BTreeMap<&'static str, u64>,
    /// The members of the group, and those that are to be, in ascending order.
    pub members: Vec<MemberStatus>,
    /// Whether a requested change of the members is under way.
    pub is_changing: bool,
    /// Why this replica takes no part yet; `None`: it does.
    pub waiting: Option<Waiting>,
    /// Whether this replica knows that it is no member of the cluster any more.
    pub is_outside: bool,
    /// True while the group rests: nothing was asked of it for long, and it costs nothing until something is.
    pub is_resting: bool,
    /// Histograms of sync and commit times.
    pub timings: Arc<Timings>,
}

impl Status {
    /// The number of entries that a member has yet to acknowledge. Only the leader knows it.
    pub fn behind(&self, member: &MemberStatus) -> Option<u64> {
        Some(self.last_index.saturating_sub(member.matched?))
    }
}

/// A member, as far as the replica knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    /// Its number.
    pub id: NodeId,
    /// Where it listens for its peers, as far as that is known.
    pub address: String,
    /// Its role in the group.
    pub role: MemberRole,
    /// Up to which index it has the log; only the leader knows, of others.
    pub matched: Option<Index>,
    /// Whether it has answered lately. Only the leader knows this of other members.
    pub answers: Option<bool>,
}

/// The role of a node in its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberRole {
    /// It votes.
    Voter,
    /// It receives the log, and does not vote yet.
    Learner,
    /// It was requested, and has not been sent anything yet.
    Coming,
    /// It is being removed, and votes until that is done.
    Leaving,
}

/// What a replica's disk has done since the start.
#[derive(Clone, Copy, Debug, Default)]
pub struct StorageStatus {
    /// Group commits.
    pub syncs: u64,
    /// Commands that they carried.
    pub commands: u64,
    /// Time that they took in all.
    pub sync_time: Duration,
    /// Time that the slowest took.
    pub slowest_sync: Duration,
    /// The end and the duration of the last sync that was slow enough to hold up clients and elections.
    pub last_slow: Option<(Moment, Duration)>,
}
