//! Replicas with an empty log: the initial members of a new cluster, new members, and members that have lost their
//! disks.
//!
//! A replica that has lost its disk no longer knows its votes and acknowledgements, and it cannot distinguish itself
//! from a new member. A replica with an empty log therefore *queries* the others before it campaigns. If it has no
//! stored term either, it does not participate at all until one of these conditions holds:
//!
//! - Every other voter reports an empty log, and no other queried replica has a log. Nothing has ever been committed,
//!   so the group bootstraps. A minority of voters that has [left the cluster](Raft::note_cluster_members) need not report.
//! - The leader admits it. The leader first commits an entry without this replica, which proves that all committed
//!   entries are on a majority that excludes it. The admitted replica records a vote for the leader in that term.

use super::{Raft, Role};
use crate::{Body, Event, Index, Nanos, NodeId, Output, Term};
use bytes::Bytes;
use holdfast_planted::planted;

/// The reason that a replica is not yet participating.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Waiting {
    /// The members that have not responded yet, in ascending order.
    pub silent: Vec<NodeId>,
    /// Whether another replica has a log. If so, the leader must admit this replica.
    pub has_log: bool,
    /// Whether a replica with a log reported that this replica is not a member.
    pub is_unknown: bool,
    /// The leader, as reported by the other replicas.
    pub leader: Option<NodeId>,
}

/// The incarnation used in a response to a removed candidate.
pub(super) const DISMISSED: u64 = 0;

/// The state of a joining replica, including the responses that it has received.
#[derive(Clone, Debug, Default)]
pub(super) struct Joining {
    next_query: Nanos,
    /// Replicas to query in addition to the known members.
    others: Vec<NodeId>,
    /// The current members of the cluster that this group follows, if it follows one.
    cluster_members: Vec<NodeId>,
    /// Whether the group already exists, in which case this replica never bootstraps it.
    has_begun: bool,
    /// The index that the replica must reach before it campaigns. Until then, its configuration may be obsolete.
    until: Index,
    responses: Vec<JoinResponse>,
}

/// One replica's response.
#[derive(Clone, Copy, Debug)]
pub(super) struct JoinResponse {
    pub from: NodeId,
    pub term: Term,
    pub has_log: bool,
    pub is_member: bool,
    pub leader: Option<NodeId>,
}

/// A replica with an empty disk, and the index that the leader must commit before admitting it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Admission {
    node: NodeId,
    incarnation: u64,
    barrier: Index,
}

impl Raft {
    /// Makes a replica with an empty log query the others before it campaigns, and stay passive if it has no stored
    /// term either. Call this immediately after [`new`](Raft::new). Otherwise the replica participates immediately,
    /// which is safe only if no replica ever loses its disk.
    pub fn ask_first(&mut self, now: Nanos) {
        self.ask_others_first(now, Vec::new(), false);
    }

    /// Like `ask_first`, but also queries `others`, for groups whose membership may have changed since this replica was
    /// configured. If `has_begun` is true, the replica never bootstraps the group, even if it was the only initial
    /// member.
    pub fn ask_others_first(&mut self, now: Nanos, others: Vec<NodeId>, has_begun: bool) {
        let is_sole_voter = self.configuration.is_alone(self.config.id) && !has_begun;
        if self.log.last_index() == 0 && !is_sole_voter && !planted!("empty-disk-votes") {
            self.joining = Some(Joining {
                next_query: now,
                others,
                cluster_members: Vec::new(),
                has_begun,
                until: 0,
                responses: Vec::new(),
            });
        }
    }

    /// Reports the current members of the cluster to a group that follows its membership. Otherwise an initial voter that
    /// is removed from the cluster before it has started this group would keep the group from ever bootstrapping.
    pub fn note_cluster_members(&mut self, members: impl IntoIterator<Item = NodeId>) {
        if let Some(joining) = &mut self.joining {
            joining.cluster_members = members.into_iter().collect();
        }
    }

    /// Returns why the replica is not yet participating, or `None` if it is.
    pub fn waiting(&self) -> Option<Waiting> {
        let joining = self.joining.as_ref()?;
        let mut silent = self.configuration.members();
        silent.retain(|id| {
            *id != self.config.id
                && !joining
                    .responses
                    .iter()
                    .any(|response| response.from == *id)
        });
        let with_log = joining.responses.iter().filter(|response| response.has_log);
        Some(Waiting {
            silent,
            has_log: with_log.clone().count() > 0,
            is_unknown: with_log.clone().any(|response| !response.is_member),
            leader: with_log.clone().find_map(|response| response.leader),
        })
    }

    /// Returns whether the replica has neither a log nor a stored term.
    pub(super) fn is_blank(&self) -> bool {
        self.joining.is_some() && self.term == 0
    }

    pub(super) fn next_query(&self) -> Option<Nanos> {
        self.joining.as_ref().map(|joining| joining.next_query)
    }

    pub(super) fn query_peers(&mut self, now: Nanos) {
        let interval = self.config.heartbeat_interval;
        let Some(joining) = self.joining.as_mut().filter(|n| n.next_query <= now) else {
            return;
        };
        joining.next_query = now.saturating_add(interval);
        // The membership may have changed, so also query any leader that the known members report.
        let mut others = self.configuration.members();
        others.extend(
            joining
                .responses
                .iter()
                .filter_map(|response| response.leader),
        );
        others.extend(&joining.others);
        others.extend(&joining.cluster_members);
        others.sort_unstable();
        others.dedup();
        let incarnation = self.incarnation;
        for to in others {
            if to != self.config.id {
                self.send(to, Body::Ask { incarnation });
            }
        }
    }

    /// Responds to a query from a replica with an empty log.
    pub(super) fn handle_join_query(
        &mut self,
        now: Nanos,
        from: NodeId,
        term: Term,
        incarnation: u64,
    ) {
        let is_member = self.configuration.members().contains(&from);
        // Only a replica without a term needs admission. One that has stored a term still knows its vote.
        let is_admitted = is_member
            && term == 0
            && self.role == Role::Leader
            && self.admit(now, from, incarnation);
        let body = if is_admitted {
            Body::Admit {
                incarnation,
                until: self.log.commit,
            }
        } else {
            Body::AskResponse {
                incarnation,
                has_log: self.log.last_index() > 0,
                is_member,
                leader: self.leader,
            }
        };
        self.send(from, body);
    }

    /// Starts or continues the admission of `from`. Returns whether all committed entries are on a majority that
    /// excludes it.
    fn admit(&mut self, now: Nanos, from: NodeId, incarnation: u64) -> bool {
        let known = self.admissions.iter().find(|a| a.node == from);
        // A barrier is valid for one incarnation. A later one may have lost the disk again, with acknowledgements that
        // helped to commit that barrier.
        if let Some(known) = known.filter(|a| a.incarnation == incarnation) {
            return self.log.commit >= known.barrier;
        }
        if planted!("admitted-at-once") {
            return true;
        }
        // The barrier is a new entry, and the log must not grow during a transfer. The replica queries again.
        if self.transferee().is_some() {
            return false;
        }
        self.push(Output::Event(Event::Joining { node: from }));
        let next = self.log.last_index() + 1;
        // Its earlier acknowledgements are void, and must not count towards any further commit.
        if let Some(progress) = self.progress.iter_mut().find(|p| p.id == from) {
            progress.reset_for_empty_log(next);
        }
        // The replica ignores appends while it is blank, so only the others can commit this entry.
        self.append(vec![Bytes::new()]);
        let barrier = self.log.last_index();
        self.admissions.retain(|a| a.node != from);
        self.admissions.push(Admission {
            node: from,
            incarnation,
            barrier,
        });
        self.broadcast_append(now);
        false
    }

    pub(super) fn handle_join_response(&mut self, now: Nanos, response: JoinResponse) {
        let Some(joining) = &mut self.joining else {
            return;
        };
        joining
            .responses
            .retain(|known| known.from != response.from);
        joining.responses.push(response);
        let responses = &joining.responses;
        if joining.has_begun || responses.iter().any(|response| response.has_log) {
            return;
        }
        let own = self.config.id;
        let is_empty = |id: &NodeId| *id == own || responses.iter().any(|a| a.from == *id);
        let voters = &self.configuration.voters;
        let members = &joining.cluster_members;
        let empty_voters = voters.iter().filter(|id| is_empty(id)).count();
        // The majority guards against an outdated list of members: a committed entry would be on one of them.
        let only_removed_are_silent = members.contains(&own)
            && members.iter().all(is_empty)
            && empty_voters * 2 > voters.len();
        if voters.contains(&own) && (empty_voters == voters.len() || only_removed_are_silent) {
            let highest = responses.iter().map(|response| response.term).max();
            self.bootstrap(now, highest.unwrap_or(0));
        }
    }

    /// Bootstraps the group: no replica has a log, so nothing was ever committed. This replica may already have voted
    /// in terms up to `highest`.
    fn bootstrap(&mut self, now: Nanos, highest: Term) {
        // The vote is a placeholder. It keeps the node from granting one in a term in which it may have voted before.
        if self.term == 0 && highest > 0 {
            self.term = highest;
            self.vote = Some(self.config.id);
        }
        self.joining = None;
        self.reset_election_clock(now);
    }

    /// Handles this replica's admission by the leader of `term`.
    pub(super) fn handle_admission(
        &mut self,
        now: Nanos,
        leader: NodeId,
        term: Term,
        until: Index,
    ) {
        if self.is_blank() && term > 0 {
            self.joining
                .as_mut()
                .expect("a blank replica is joining")
                .until = until;
            self.become_follower(now, term, Some(leader));
            // The node may have voted in this term before it lost its disk. This keeps it from voting for another candidate.
            self.vote = Some(leader);
        }
    }

    /// Ends the joining state once the replica has caught up.
    pub(super) fn finish_joining(&mut self, now: Nanos) {
        let has_caught_up = |joining: &Joining| self.log.commit >= joining.until;
        if self.log.last_index() > 0 && self.joining.as_ref().is_some_and(has_caught_up) {
            self.joining = None;
            self.reset_election_clock(now);
        }
    }
}
